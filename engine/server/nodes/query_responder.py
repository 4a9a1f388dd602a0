"""Answers the engine's queries on a node, with data that is redacted here."""

import asyncio
import time
from collections import deque
from contextlib import suppress
from functools import partial

import msgspec
import structlog

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.signing import KeyFileError
from engine.reports.incidents.views.log_tail import LogTails
from engine.server.diagnostics.diagnostic_socket import MachineReader
from engine.server.nodes.engine_link import EngineLink
from engine.server.nodes.membership import NodeCredentials
from engine.server.nodes.query_protocol import (
    MAX_PENDING,
    POLL_S,
    NodeQuery,
    PollReply,
    QueryPoll,
    QueryResult,
    pack,
)
from engine.stream.link import EngineUnavailable
from engine.stream.pace import TokenBucket
from engine.stream.queries import Diagnostics, LogPage, LogQuery, QueryFailed

RETRY_S, REJECTED_RETRY_S, MIN_POLL_GAP_S = 3.0, 30.0, 0.05
QUERIES_PER_SECOND, QUERY_BURST = 10.0, 40.0
READ_TIMEOUT_S = 20.0
OPTED_OUT = (
    "it does not share this, because its settings have share_diagnostics = false in [checks]"
)

log = structlog.get_logger()


class QueryResponder:
    """Keeps a node's newest log lines, and answers queries about them and about the machine."""

    def __init__(
        self, reader: MachineReader, logged: set[str], clock: Clock, *, is_shared: bool
    ) -> None:
        """``logged`` has the services whose logs are read. Without ``is_shared``, nothing is answered."""
        self._reader, self._logged, self._clock, self._is_shared = reader, logged, clock, is_shared
        self._logs = LogTails(first_number=1_000 * clock.unix_ms())
        self._rate = TokenBucket(QUERIES_PER_SECOND, QUERY_BURST, time.monotonic())
        self.suspects: tuple[str, ...] = ()
        """The services of this node that an open incident concerns."""

    def add_line(self, service: str, level: str, _template: str, text: str, _stack: str) -> None:
        """Keep a log line that the node has just read."""
        if self._is_shared:
            self._logs.add(service, level, text, self._clock.unix_ms())

    async def answer(self, encoded: bytes) -> LogPage | Diagnostics:
        """Return the answer to a query in JSON.

        Raises:
            QueryFailed: The node has opted out, is busy, or cannot answer the query.
        """
        if not self._is_shared:
            raise QueryFailed(OPTED_OUT)
        if not self._rate.take(time.monotonic()):
            raise QueryFailed("too many queries; wait a second")
        try:
            query: NodeQuery = msgspec.json.decode(encoded, type=NodeQuery)
        except msgspec.DecodeError:
            raise QueryFailed("its release does not know this query; upgrade the node") from None
        if isinstance(query, LogQuery):
            return self._logs.page(query) or LogPage(empty_reason=self._why_no_lines(query.service))
        try:
            return await asyncio.wait_for(self._reader.answer(query), READ_TIMEOUT_S)
        except TimeoutError:
            raise QueryFailed(f"the query took more than {READ_TIMEOUT_S:.0f} s") from None

    def _why_no_lines(self, service: str) -> str:
        if service in self._logged:
            return f"the log of {service} is followed, but has had no line since its node started"
        return f"no log is read for {service}; add a [[log]] section for it to its node's settings"

    async def run(self, credentials: NodeCredentials) -> None:
        """Poll the engine for queries and answer them, until cancelled."""
        received = deque[str](maxlen=8 * MAX_PENDING)
        async with asyncio.TaskGroup() as tasks:
            while True:
                delay_s = MIN_POLL_GAP_S
                try:
                    link = EngineLink(credentials)
                    poll = partial(
                        QueryPoll, received=tuple(received), is_suspected=bool(self.suspects)
                    )
                    reply = await link.send(poll, POLL_S + 10)
                    wanted = msgspec.json.decode(reply, type=PollReply)
                    queries, self.suspects = wanted.queries, wanted.suspects
                    for key in list(queries)[:MAX_PENDING]:
                        received.append(key)
                        tasks.create_task(self._reply(link, key, bytes(queries[key])))
                except EngineUnavailable, OSError:
                    delay_s, self.suspects = RETRY_S, ()
                except (Malformed, KeyFileError, msgspec.DecodeError) as error:
                    log.info("queries_not_fetched", why=str(error))
                    delay_s, self.suspects = REJECTED_RETRY_S, ()
                await asyncio.sleep(delay_s)

    async def _reply(self, link: EngineLink, key: str, encoded: bytes) -> None:
        packed, error = b"", ""
        try:
            packed = pack(await self.answer(encoded))
        except QueryFailed as failure:
            error = str(failure)[:1_000]
        except Exception:  # This process also executes fixes, which a query must not disturb.
            log.exception("diagnostic_query_failed")
            error = "the query failed; the node's log has the details"
        with suppress(EngineUnavailable, Malformed, OSError):  # The engine reports the timeout.
            await link.send(partial(QueryResult, id=key, packed=packed, error=error))
