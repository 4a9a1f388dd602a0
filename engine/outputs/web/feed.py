"""The web server's connection to the engine's stream, which is open only while a browser needs it."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Hashable
from contextlib import suppress
from typing import Any, NamedTuple, cast

from engine.core.clock import Clock
from engine.stream.connection import LinkEvent, ReconnectPending, ReplyReceived, StateReceived
from engine.stream.link import ConnectionTarget, NotConnected, StreamLink, StreamSubscription
from engine.stream.queries import QueryFailed, QuerySource
from engine.stream.state import ScreenState
from engine.stream.wire import CommandReply, SignedCommand

LINGER_S = 20.0
"""How long the connection stays open after its last use, so that the next page loads at once."""
FIRST_ANSWER_TIMEOUT_S = 3.0
"""How long a page waits for its first state or answer. Live updates deliver what comes later."""
REPLY_TIMEOUT_S = 12.0
STALE_AFTER_S = 5.0
"""The age at which the state is out of date. The engine sends one every second."""
MAX_CACHED_ANSWERS = 64


class AnswerPendingError(QueryFailed):
    """The engine is still working on its first answer to a query."""


class _CachedAnswer(NamedTuple):
    newest: asyncio.Task[Any]
    previous: asyncio.Task[Any] | None
    requested_s: float


class EngineFeed:
    """The engine's newest state, its answers to queries and its replies to signed commands."""

    def __init__(self, find: Callable[[], ConnectionTarget], clock: Clock) -> None:
        """Store the function that returns the engine's address. No connection is opened yet."""
        self._clock = clock
        self._find = find
        self._link = self._new_link()
        self._task: asyncio.Task[None] | None = None
        self._is_closing = False
        self._used_s = self._received_s = 0.0
        self._state: ScreenState | None = None
        self._failure = ""
        self._settled = asyncio.Event()
        """Set once the connection has delivered a state or has failed."""
        self._replies: dict[str, list[asyncio.Future[CommandReply]]] = {}
        self._answers: dict[Hashable, _CachedAnswer] = {}

    @property
    def queries(self) -> QuerySource:
        """The engine's query methods, for use with ``ask``."""
        return self._link.queries

    @property
    def warning(self) -> str:
        """Why the state is missing or out of date, or an empty string if it is current."""
        age_s = self._now_s() - self._received_s
        age = f" The data on this page is {age_s:.0f} s old." if self._state is not None else ""
        if self._failure:
            return f"The engine is unreachable: {self._failure}.{age}"
        if self._state is None or age_s > STALE_AFTER_S:
            return f"The engine is not responding.{age}"
        return ""

    async def state(self) -> ScreenState | None:
        """Return the newest state, connecting first if necessary. See ``warning`` for its age."""
        self._used_s = self._now_s()
        if self._task is None or self._task.done() or self._is_closing:
            self._state, self._failure, self._is_closing = None, "", False
            self._settled.clear()
            self._link = self._new_link()  # A used link would resume, and send no first state.
            self._task = asyncio.create_task(self._follow_while_used())
        with suppress(TimeoutError):
            async with asyncio.timeout(FIRST_ANSWER_TIMEOUT_S):
                await self._settled.wait()
        self._settled.set()  # Only the first request waits for an engine that hangs.
        return self._state

    async def ask[Query: Hashable, Answer](
        self, method: Callable[[Query], Awaitable[Answer]], query: Query, max_age_s: float
    ) -> Answer:
        """Return the answer of a method of ``queries``. All browsers share it for ``max_age_s``.

        While a slow answer is being renewed, the previous one is returned.

        Raises:
            QueryFailed: The engine has no answer, or has not sent its first one yet.
        """

        async def answer() -> Answer | QueryFailed:
            try:
                return await method(query)
            except QueryFailed as error:
                return error

        cached, now_s = self._answers.pop(query, None), self._now_s()
        if cached is None or _is_due(cached, now_s, max_age_s):
            # An answer that nobody has renewed for long must not be shown as current.
            is_recent = cached is not None and now_s - cached.requested_s < max_age_s + LINGER_S
            previous = cached.newest if cached is not None and is_recent else None
            cached = _CachedAnswer(asyncio.create_task(answer()), previous, now_s)
        self._answers[query] = cached
        if len(self._answers) > MAX_CACHED_ANSWERS:
            self._answers.pop(next(iter(self._answers)))
        wait_s = FIRST_ANSWER_TIMEOUT_S if cached.previous is None else 0.2
        await asyncio.wait([cached.newest], timeout=max(0.0, cached.requested_s + wait_s - now_s))
        finished = cached.newest if cached.newest.done() else cached.previous
        if finished is None:
            raise AnswerPendingError("the engine has not answered yet")
        if isinstance(found := finished.result(), QueryFailed):
            raise QueryFailed(str(found))
        return cast("Answer", found)

    async def send(self, command: SignedCommand) -> CommandReply:
        """Relay a signed command to the engine unchanged, and return the engine's reply."""
        await self.state()
        reply: asyncio.Future[CommandReply] = asyncio.get_running_loop().create_future()
        self._replies.setdefault(command.id, []).append(reply)
        try:
            async with asyncio.timeout(REPLY_TIMEOUT_S):
                await self._link.send(command)
                return await reply
        except NotConnected as error:
            return CommandReply(command.id, False, str(error))
        except TimeoutError:
            reason = "the engine did not reply: the command may or may not have arrived"
            return CommandReply(command.id, False, reason)
        finally:
            self._replies[command.id].remove(reply)
            if not self._replies[command.id]:
                del self._replies[command.id]

    async def close(self) -> None:
        """Close the connection. The next use opens it again."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    def _new_link(self) -> StreamLink:
        subscription = StreamSubscription(hz=2)
        return StreamLink(self._find, self._receive, self._clock, random.Random(), subscription)

    async def _follow_while_used(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            following = tasks.create_task(self._link.run())
            while (left_s := self._used_s + LINGER_S - self._now_s()) > 0:  # noqa: ASYNC110 -- a deadline that moves
                await asyncio.sleep(left_s)
            self._is_closing = True  # The next use must not wait for a connection that is ending.
            following.cancel()

    def _receive(self, event: LinkEvent) -> None:
        match event:
            case StateReceived(snapshot):
                self._state, self._received_s, self._failure = snapshot.state, self._now_s(), ""
                self._settled.set()
            case ReconnectPending(reason):
                self._failure = reason
                self._settled.set()
            case ReplyReceived(reply):
                for waiting in self._replies.get(reply.id, ()):
                    if not waiting.done():
                        waiting.set_result(reply)
            case _:
                pass

    def _now_s(self) -> float:
        return self._clock.monotonic_ns() / 1e9


def _is_due(cached: _CachedAnswer, now_s: float, max_age_s: float) -> bool:
    """Check whether an answer should be renewed. A failure is kept for one second at most."""
    if not cached.newest.done():
        return False
    has_failed = isinstance(cached.newest.result(), QueryFailed)
    return now_s - cached.requested_s >= (min(1.0, max_age_s) if has_failed else max_age_s)
