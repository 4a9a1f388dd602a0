"""Keeps a part that changes all the time from flooding the change log and the ledger. No I/O."""

STREAK_GAP_MS = 1_200_000
"""Differences that are less than this apart form a streak, unless the service restarts or reloads."""
FREE_STREAK = 10
"""Later differences of a streak are recorded only after the part has stayed the same for a while."""
FIRST_QUIET_MS = 8_000
"""That time. It doubles with each further difference."""
VOLATILE_STREAK = 18
MAX_PER_HOUR = 60
"""The limit for a part that changes with every restart of a service, as in a crash loop."""
_HOUR_MS = 3_600_000


class ChangeRate:
    """How often one part has differed from its previous reading, and has been recorded."""

    def __init__(self) -> None:
        self._streak = 0
        self._differed_ms = 0
        self._recorded_ms: list[int] = []

    @property
    def is_volatile(self) -> bool:
        """Whether the part seems to be data that a program rewrites, rather than configuration."""
        return self._streak >= VOLATILE_STREAK

    def note_difference(self, now_ms: int) -> None:
        """Count a reading that differs from the previous one."""
        is_streak = 0 <= now_ms - self._differed_ms < STREAK_GAP_MS
        self._streak = self._streak + 1 if is_streak else 1
        self._differed_ms = now_ms

    def note_deployment(self) -> None:
        """End the streak, because the service restarted or reloaded. A volatile part stays volatile."""
        if not self.is_volatile:
            self._streak = 0

    def note_recorded(self, now_ms: int) -> None:
        """Count an entry in the change log."""
        self._recorded_ms = [*self._recorded_ms[1 - MAX_PER_HOUR :], now_ms]
        if now_ms - self._differed_ms >= STREAK_GAP_MS:
            self._streak = 0

    def allows(self, now_ms: int) -> bool:
        """Check whether the newest difference may be recorded now."""
        if sum(0 <= now_ms - it < _HOUR_MS for it in self._recorded_ms) >= MAX_PER_HOUR:
            return False
        if self._streak <= FREE_STREAK:
            return True
        doublings = min(self._streak, VOLATILE_STREAK) - FREE_STREAK - 1
        quiet_ms = STREAK_GAP_MS if self.is_volatile else FIRST_QUIET_MS << doublings
        return not 0 <= now_ms - self._differed_ms < quiet_ms
