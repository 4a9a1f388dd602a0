"""A schedule that lets a periodic loop skip its work while nothing happens. No I/O."""

IDLE_INTERVAL_MS = 1_000
"""The work is still done this often, because some results depend on time alone."""


class IdleSchedule:
    """Decides in which iterations a loop does its work. All times are monotonic."""

    def __init__(self) -> None:
        self._due_ms = 0
        self._busy_until_ms = 0

    def wake(self, now_ms: int, for_ms: int = 0) -> None:
        """Make the work due in the next iteration, and in every iteration during ``for_ms``."""
        self._due_ms = now_ms
        self._busy_until_ms = max(self._busy_until_ms, now_ms + for_ms)

    def take_turn(self, now_ms: int) -> bool:
        """Return whether the work is due now. If it is, record it as done."""
        if self._busy_until_ms <= now_ms < self._due_ms:
            return False
        self._due_ms = now_ms + IDLE_INTERVAL_MS
        return True
