"""Reads an engine's current UI state, for CLI commands."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from engine.stream.connection import LinkEvent, ReconnectPending, StateReceived
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine
from engine.stream.state import ScreenState

__all__ = ["read_state"]

TIMEOUT_S = 5.0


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
