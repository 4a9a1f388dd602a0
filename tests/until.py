"""Helpers that wait for a condition with a deadline, which tests use instead of sleeping."""

import asyncio
import time
from collections.abc import Callable

LONGEST_TURN_S = 1.0
"""Maximum time counted between two polls, so that a stalled machine does not use up a deadline."""


class Patience:
    """A timeout in seconds, in which a stall of the machine counts as one second."""

    def __init__(self, seconds: float) -> None:
        self._left_s = seconds
        self._looked_s = time.monotonic()

    def is_over(self) -> bool:
        """Check whether the time is used up. Call this repeatedly."""
        now_s = time.monotonic()
        self._left_s -= min(now_s - self._looked_s, LONGEST_TURN_S)
        self._looked_s = now_s
        return self._left_s <= 0


def _no_more() -> object:
    return ""


async def until(
    condition: Callable[[], object],
    deadline_s: float = 30.0,
    state: Callable[[], object] = _no_more,
) -> None:
    """Run the event loop until ``condition()`` holds, or fail with ``state()`` at the deadline."""
    patience = Patience(deadline_s)
    while not condition():
        assert not patience.is_over(), f"not within {deadline_s} s: {condition} {state()}"
        await asyncio.sleep(0.005)


def wait_until(condition: Callable[[], object], deadline_s: float = 30.0) -> None:
    """Wait without an event loop until ``condition()`` holds, or fail at the deadline."""
    patience = Patience(deadline_s)
    while not condition():
        assert not patience.is_over(), f"not within {deadline_s} s: {condition}"
        time.sleep(0.02)
