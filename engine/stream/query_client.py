"""The two query sources of a UI client: a live engine's stream, and a recording."""

import asyncio
import itertools
import time
from abc import ABC, abstractmethod
from collections.abc import Callable

import msgspec
from websockets.asyncio.client import ClientConnection
from websockets.exceptions import ConnectionClosed

from engine.stream.pace import TokenBucket
from engine.stream.queries import (
    ChangeDetails,
    ChangeList,
    ChangeQuery,
    ChangesQuery,
    DiagnosticQuery,
    Diagnostics,
    HistoryQuery,
    IncidentDetails,
    IncidentHistory,
    IncidentQuery,
    LogPage,
    LogQuery,
    Query,
    QueryFailed,
    ServiceDetails,
    ServiceQuery,
)
from engine.stream.recording import StreamRecording
from engine.stream.state import ScreenState
from engine.stream.wire import (
    MAX_PENDING_QUERIES,
    MAX_QUERY_BYTES,
    QUERIES_PER_SECOND,
    QUERY_BURST,
    QueryAnswer,
    QueryRequest,
    encode_message,
)

ANSWER_TIMEOUT_S = 35.0
"""How long a query may take, including its wait for a turn. The engine gives up after 30 s."""
_RATE_MARGIN = 0.8
"""The client's share of the engine's rate limit. Network delays make queries arrive in bunches."""


class _QueryMethods(ABC):
    """The methods of ``DiagnosticSource``, implemented by one method that handles every query."""

    @abstractmethod
    async def _ask[Result: msgspec.Struct](self, query: Query, result: type[Result]) -> Result:
        """Return the answer to ``query``, which has the type ``result``."""

    async def service(self, query: ServiceQuery) -> ServiceDetails:
        """Return a service's routes, replicas, findings and permitted actions."""
        return await self._ask(query, ServiceDetails)

    async def log(self, query: LogQuery) -> LogPage:
        """Return a service's newest log lines."""
        return await self._ask(query, LogPage)

    async def changes(self, query: ChangesQuery) -> ChangeList:
        """Return the newest entries of the change log."""
        return await self._ask(query, ChangeList)

    async def change(self, query: ChangeQuery) -> ChangeDetails:
        """Return a change with its diff."""
        return await self._ask(query, ChangeDetails)

    async def history(self, query: HistoryQuery) -> IncidentHistory:
        """Return past incidents, with the mean time to recovery and the availability."""
        return await self._ask(query, IncidentHistory)

    async def incident(self, query: IncidentQuery) -> IncidentDetails:
        """Return an open or closed incident."""
        return await self._ask(query, IncidentDetails)

    async def diagnose(self, query: DiagnosticQuery) -> Diagnostics:
        """Return the answer to a diagnostic query."""
        return await self._ask(query, Diagnostics)


class LiveQueries(_QueryMethods):
    """A ``QuerySource`` that asks the engine over a ``StreamLink``'s connection.

    Any number of tasks may use it at once. Queries wait for their turn, so that the client stays
    within the engine's limits.
    """

    def __init__(self) -> None:
        self._connection: ClientConnection | None = None
        self._ids = itertools.count(1)
        self._pending: dict[int, asyncio.Future[QueryAnswer]] = {}
        self._slots = asyncio.Semaphore(MAX_PENDING_QUERIES)
        self._rate = TokenBucket(
            QUERIES_PER_SECOND * _RATE_MARGIN, QUERY_BURST * _RATE_MARGIN, time.monotonic()
        )

    def connect(self, connection: ClientConnection) -> None:
        """Use a new connection."""
        self._connection = connection

    def disconnect(self) -> None:
        """Fail all pending queries, because the connection is lost."""
        self._connection = None
        for number in list(self._pending):
            self.receive(QueryAnswer(number, error="the connection to the engine was lost"))

    def receive(self, answer: QueryAnswer) -> None:
        """Pass an answer to the task that waits for it, and free the query's slot."""
        if (waiting := self._pending.pop(answer.id, None)) is not None:
            self._slots.release()
            if not waiting.done():
                waiting.set_result(answer)

    async def _ask[Result: msgspec.Struct](self, query: Query, result: type[Result]) -> Result:
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT_S):
                answer = await self._exchange(query)
        except TimeoutError:
            raise QueryFailed(
                f"the engine did not answer within {ANSWER_TIMEOUT_S:.0f} s"
            ) from None
        if answer.error:
            raise QueryFailed(answer.error)
        try:
            return msgspec.json.decode(answer.result, type=result)
        except msgspec.DecodeError as error:
            raise QueryFailed(f"the engine's answer is invalid: {error}") from None

    async def _exchange(self, query: Query) -> QueryAnswer:
        try:
            encoded = msgspec.json.encode(query)
        except UnicodeError:
            raise QueryFailed("the query contains text that is not valid Unicode") from None
        if len(encoded) > MAX_QUERY_BYTES:
            raise QueryFailed(f"the query has {len(encoded)} bytes; the limit is {MAX_QUERY_BYTES}")
        while not self._rate.take(time.monotonic()):  # noqa: ASYNC110 -- tokens come with time
            await asyncio.sleep(1 / QUERIES_PER_SECOND)
        # A cancelled query keeps its slot until the answer arrives, because the engine still counts it.
        await self._slots.acquire()
        number = next(self._ids)
        waiting: asyncio.Future[QueryAnswer] = asyncio.get_running_loop().create_future()
        self._pending[number] = waiting
        if error := await self._send(QueryRequest(number, msgspec.Raw(encoded))):
            self.receive(QueryAnswer(number, error=error))
        return await waiting

    async def _send(self, request: QueryRequest) -> str:
        """Send a query to the engine. Return the reason if it cannot be sent."""
        if self._connection is None:
            return "not connected to the engine"
        try:
            await self._connection.send(encode_message(request), text=True)
        except ConnectionClosed:
            return "the connection to the engine was lost"
        return ""


class ReplayQueries(_QueryMethods):
    """A ``QuerySource`` that answers from a recording, at the time of the state that ``shown`` returns."""

    def __init__(self, recording: StreamRecording, shown: Callable[[], ScreenState]) -> None:
        self._answers = recording.answers
        self._shown = shown

    async def _ask[Result: msgspec.Struct](self, query: Query, result: type[Result]) -> Result:
        if self._answers is None:
            raise QueryFailed("this recording has only the displayed states, without further data")
        answer = await asyncio.to_thread(self._answers.answer, query, self._shown())
        assert isinstance(answer, result), "each kind of query has one type of answer"
        return answer
