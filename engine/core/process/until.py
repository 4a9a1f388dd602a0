"""A helper that runs a coroutine until an event is set."""

import asyncio
from collections.abc import Coroutine


async def run_until_event(event: asyncio.Event, work: Coroutine[None, None, object]) -> None:
    """Run ``work`` until ``event`` is set, then clear the event. Re-raise any error from ``work``."""
    working, waiting = asyncio.ensure_future(work), asyncio.ensure_future(event.wait())
    try:
        await asyncio.wait((working, waiting), return_when=asyncio.FIRST_COMPLETED)
        if not waiting.done():
            await working
            await waiting
    finally:
        for task in (working, waiting):
            task.cancel()
        done = await asyncio.gather(working, waiting, return_exceptions=True)
    event.clear()
    if isinstance(done[0], Exception):
        raise done[0]
