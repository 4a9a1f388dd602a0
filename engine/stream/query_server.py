"""The server side of read-only queries: limits each client's queries and sends the answers."""

import asyncio
import time
from dataclasses import dataclass, field

import msgspec
import structlog

from engine.core.net.access import AccessScope
from engine.core.redacted_fields import redact_fields
from engine.stream.client import ConnectedClient
from engine.stream.pace import TokenBucket
from engine.stream.queries import (
    Query,
    QueryFailed,
    QuerySource,
    answer_query,
    reads_monitored_system,
)
from engine.stream.wire import (
    MAX_ANSWER_BYTES,
    MAX_PENDING_QUERIES,
    MAX_QUERY_BYTES,
    QUERIES_PER_SECOND,
    QUERY_BURST,
    QueryAnswer,
    QueryRequest,
    encode_message,
)

QUERY_TIMEOUT_S = 30.0
MAX_TOTAL_PER_SECOND = 100.0
"""Maximum rate of the queries of all clients together, which protects the engine's other work."""
MAX_UNSENT_BYTES = MAX_PENDING_QUERIES * MAX_ANSWER_BYTES
"""Size of a client's write buffer above which the client gets errors instead of results."""

_decoder = msgspec.json.Decoder(Query)
log = structlog.get_logger()


@dataclass(slots=True)
class _ClientQueries:
    rate: TokenBucket
    running: set[asyncio.Task[None]] = field(default_factory=set[asyncio.Task[None]])


class QueryServer:
    """Runs the queries of UI clients against a ``QuerySource``, each in its own task."""

    def __init__(self, source: QuerySource) -> None:
        self._source = source
        self._clients: dict[ConnectedClient, _ClientQueries] = {}
        self._total = TokenBucket(MAX_TOTAL_PER_SECOND, 2 * MAX_TOTAL_PER_SECOND, time.monotonic())

    def submit(self, client: ConnectedClient, request: QueryRequest) -> None:
        """Start to answer a client's query. Every query gets exactly one answer."""
        now_s = time.monotonic()
        if client not in self._clients:
            rate = TokenBucket(QUERIES_PER_SECOND, QUERY_BURST, now_s)
            self._clients[client] = _ClientQueries(rate)
        own = self._clients[client]
        own.running = {task for task in own.running if not task.done()}
        if (
            len(own.running) >= MAX_PENDING_QUERIES
            or client.pending() > MAX_UNSENT_BYTES
            or not own.rate.take(now_s)
            or not self._total.take(now_s)
        ):
            _send(client, QueryAnswer(request.id, error="too many queries; wait a second"))
        else:
            own.running.add(asyncio.create_task(self._answer(client, request)))

    def forget(self, client: ConnectedClient) -> None:
        """Cancel the queries of a client that has disconnected."""
        if (own := self._clients.pop(client, None)) is not None:
            for task in own.running:
                task.cancel()

    async def _answer(self, client: ConnectedClient, request: QueryRequest) -> None:
        try:
            result = await self._result(request.query, client.peer.grant.scope)
            answer = QueryAnswer(request.id, msgspec.Raw(result))
        except QueryFailed as error:
            answer = QueryAnswer(request.id, error=str(error))
        except (
            Exception
        ):  # A defect in one view must not stop the engine or leave a client waiting.
            log.exception("query_failed")
            answer = QueryAnswer(
                request.id, error="the query failed; the engine's log has the details"
            )
        _send(client, answer)

    async def _result(self, encoded: msgspec.Raw, scope: AccessScope) -> bytes:
        if len(encoded) > MAX_QUERY_BYTES:
            raise QueryFailed(f"the query has {len(encoded)} bytes; the limit is {MAX_QUERY_BYTES}")
        try:
            query: Query = _decoder.decode(encoded)
        except (msgspec.DecodeError, UnicodeError) as error:
            raise QueryFailed(f"invalid query: {error}") from None
        if scope < AccessScope.OPERATOR and reads_monitored_system(query):
            raise QueryFailed(
                "this query reads the monitored system, which a viewer token may not do; use a "
                "token with the scope operator"
            )
        try:
            async with asyncio.timeout(QUERY_TIMEOUT_S):
                answer = await answer_query(self._source, query)
        except TimeoutError:
            raise QueryFailed(f"the query took more than {QUERY_TIMEOUT_S:.0f} s") from None
        result = msgspec.json.encode(redact_fields(answer))
        if len(result) > MAX_ANSWER_BYTES:
            raise QueryFailed(
                f"the answer has {len(result)} bytes; the limit is {MAX_ANSWER_BYTES}; ask for less"
            )
        return result


def _send(client: ConnectedClient, answer: QueryAnswer) -> None:
    client.peer.send(encode_message(redact_fields(answer)), text=True)
