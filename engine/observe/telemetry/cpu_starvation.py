"""Detection of CPU starvation of an agent that shares a machine with its fleet. No I/O.

If the agent waits for CPU, so do the services next to it. Their latency is then not a fault of any
service, and a restart would not help.
"""

from collections import deque

STARVED_WAIT_MS = 60
"""Average CPU wait per scrape round at which the machine counts as starved.

A request passes through a dozen processes, so this wait delays it by nearly a second. Typical
values are 5 to 45 ms on two busy CPUs, and 75 to 240 ms when the shop and fifteen agents start on
one CPU.
"""
MIN_ROUNDS = 3
MAX_ROUNDS = 32
LOOKBACK_MS = 12_500
"""Averaging window, equal to the window of request counts that detection uses."""


class CpuStarvation:
    """Tracks how long this process waited for a CPU in recent scrape rounds."""

    def __init__(self) -> None:
        """Start without data, which counts as not starved."""
        self._waits: deque[tuple[int, float]] = deque(maxlen=MAX_ROUNDS)

    def note(self, at_ms: int, waited_ms: float) -> None:
        """Record that this process waited ``waited_ms`` for a CPU in the scrape that ended at ``at_ms``."""
        self._waits.append((at_ms, waited_ms))

    def is_short(self, now_ms: int) -> bool:
        """Check whether the recent average CPU wait indicates starvation."""
        waits = [waited_ms for at_ms, waited_ms in self._waits if at_ms >= now_ms - LOOKBACK_MS]
        return len(waits) >= MIN_ROUNDS and sum(waits) >= STARVED_WAIT_MS * len(waits)
