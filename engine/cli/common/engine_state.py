"""Reads an engine's current UI state, for CLI commands."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, suppress

from engine.stream.connection import LinkEvent, ReconnectPending, StateReceived
from engine.stream.link import EngineUnavailable, StreamLink
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine
from engine.stream.state import ScreenState

TIMEOUT_S = 5.0


@asynccontextmanager
async def connected_link(
    engine: EngineLocator | RemoteEngine,
) -> AsyncGenerator[tuple[StreamLink, ScreenState]]:
    """Yield a link for queries, with the first state that it has received.

    Raises:
        EngineUnavailable: The engine has sent no state. The message gives the reason.
    """
    first: asyncio.Future[ScreenState] = asyncio.get_running_loop().create_future()
    reason = "no response"

    def take(event: LinkEvent) -> None:
        nonlocal reason
        if isinstance(event, ReconnectPending):
            reason = event.reason
        if isinstance(event, StateReceived) and event.snapshot.state.swarm and not first.done():
            first.set_result(event.snapshot.state)

    link = engine.link(take)
    following = asyncio.create_task(link.run())
    try:
        await asyncio.wait([first], timeout=TIMEOUT_S)
        if not first.done():
            raise EngineUnavailable(reason)
        yield link, first.result()
    finally:
        following.cancel()
        await asyncio.wait([following])


async def read_state(
    engine: EngineLocator | RemoteEngine, until: Callable[[ScreenState], bool] = lambda _: True
) -> tuple[ScreenState | None, str]:
    """Wait until the engine sends a UI state that satisfies the given predicate.

    Returns:
        A pair. The first item is that state, or the newest one on timeout, or None if none arrived.
        The second is the last connection error.
    """
    newest: ScreenState | None = None
    reason, done = "", asyncio.Event()

    def take(event: LinkEvent) -> None:
        nonlocal newest, reason
        if isinstance(event, ReconnectPending):
            reason = event.reason
        elif isinstance(event, StateReceived) and event.snapshot.state.swarm and not done.is_set():
            newest = event.snapshot.state
            if until(newest):
                done.set()

    following = asyncio.create_task(engine.link(take).run())
    try:
        with suppress(TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                await done.wait()
    finally:
        following.cancel()
        await asyncio.wait([following])
    return newest, reason
