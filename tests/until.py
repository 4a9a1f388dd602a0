"""Helpers that wait for a condition with a deadline, which tests use instead of sleeping."""

import asyncio
import time
from collections.abc import Callable

MAX_POLL_GAP_S = 1.0
"""Maximum time counted between two polls, so that a stalled machine does not use up a deadline."""


class StallTolerantTimeout:
    """A timeout in seconds, in which a stall of the machine counts as one second."""

    def __init__(self, seconds: float) -> None:
        self._left_s = seconds
        self._checked_s = time.monotonic()

    def is_over(self) -> bool:
        """Check whether the time is used up. Call this repeatedly."""
        now_s = time.monotonic()
        self._left_s -= min(now_s - self._checked_s, MAX_POLL_GAP_S)
        self._checked_s = now_s
        return self._left_s <= 0


def _no_more() -> object:
    return ""


async def until(
    condition: Callable[[], object],
    deadline_s: float = 30.0,
    state: Callable[[], object] = _no_more,
) -> None:
    """Run the event loop until ``condition()`` holds, or fail with ``state()`` at the deadline."""
    timeout = StallTolerantTimeout(deadline_s)
    while not condition():
        assert not timeout.is_over(), f"not within {deadline_s} s: {condition} {state()}"
        await asyncio.sleep(0.005)


def wait_until(condition: Callable[[], object], deadline_s: float = 30.0) -> None:
    """Wait without an event loop until ``condition()`` holds, or fail at the deadline."""
    timeout = StallTolerantTimeout(deadline_s)
    while not condition():
        assert not timeout.is_over(), f"not within {deadline_s} s: {condition}"
        time.sleep(0.02)
