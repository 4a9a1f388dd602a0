"""A schedule that lets a periodic loop skip its work while nothing happens. No I/O."""

IDLE_INTERVAL_MS = 1_000
"""The work is still done this often, because some results depend on time alone."""
EARLY_MS = 100
"""Work that is due this soon is done now, because the loop's next iteration may be far off."""


class IdleSchedule:
    """Decides in which iterations a loop does its work. All times are monotonic."""

    def __init__(self) -> None:
        self._due_ms = 0
        self._busy_until_ms = 0

    def wake(self, now_ms: int, for_ms: int = 0) -> None:
        """Make the work due in the next iteration, and in every iteration during ``for_ms``."""
        self._due_ms = now_ms
        self._busy_until_ms = max(self._busy_until_ms, now_ms + for_ms)

    def is_busy(self, now_ms: int) -> bool:
        """Check whether the work is due in every iteration."""
        return now_ms < self._busy_until_ms

    def interval_ms(self, now_ms: int) -> int:
        """Return how long the work may be skipped if nothing happens."""
        return IDLE_INTERVAL_MS

    def take_turn(self, now_ms: int) -> bool:
        """Return whether the work is due now. If it is, record it as done."""
        if self._busy_until_ms <= now_ms < self._due_ms:
            return False
        self._due_ms = now_ms + self.interval_ms(now_ms) - EARLY_MS
        return True
