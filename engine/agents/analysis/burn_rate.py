"""Multiwindow burn-rate alerts on an error budget, at O(1) per sample. No I/O.

This follows "Multiwindow, Multi-Burn-Rate Alerts" in The Site Reliability Workbook (Beyer et al.,
2018), chapter 5, table 5-8. The long window shows that the burn is significant, and the short one
that it is ongoing. If the history is shorter than a window, the missing part counts as error-free
at the traffic seen so far, so that ten bad seconds of a new service are not treated as a bad hour.
"""

from array import array
from typing import NamedTuple

MINUTE_S = 60


class BurnRateRule(NamedTuple):
    """One alert rule: a burn rate threshold with its long and short windows."""

    page: bool
    """Whether the rule pages. Otherwise it creates a ticket."""
    factor: float
    """The threshold, as a multiple of the sustainable burn rate."""
    long_min: int
    short_min: int


RULES = tuple(
    # The short window is a twelfth of the long one.
    BurnRateRule(page=page, factor=factor, long_min=60 * hours, short_min=5 * hours)
    for page, factor, hours in ((True, 14.4, 1), (True, 6.0, 6), (False, 3.0, 24), (False, 1.0, 72))
)
MAX_WINDOW_MIN = max(rule.long_min for rule in RULES)


class FiringBurnRateRule(NamedTuple):
    """A rule that is firing now."""

    rule: BurnRateRule
    burn: float
    """The burn rate over the long window."""


class BurnRate:
    """Tracks the error budget burn of one SLO.

    ``availability_permille`` is the share of requests that must succeed, in thousandths.
    """

    def __init__(self, availability_permille: int) -> None:
        self._budget = (1_000 - availability_permille) / 1_000
        self._good = array("q", [0] * (MAX_WINDOW_MIN + 1))
        self._bad = array("q", [0] * (MAX_WINDOW_MIN + 1))
        """Ring buffers of the cumulative counts at the end of each minute."""
        self._first_min: int | None = None
        self._now_min = 0
        self.late_dropped = 0
        """Number of samples dropped because they were older than the newest minute."""

    def add(self, at_s: float, good: int, bad: int) -> None:
        """Add the request counts for the Unix second ``at_s``. Samples must arrive in order."""
        minute = int(at_s // MINUTE_S)
        if self._first_min is None:
            self._first_min = self._now_min = minute
        if minute < self._now_min:
            self.late_dropped += 1
            return
        size = len(self._good)
        totals = self._good[self._now_min % size], self._bad[self._now_min % size]
        for passed in range(max(self._now_min + 1, minute - size + 1), minute + 1):
            self._good[passed % size], self._bad[passed % size] = totals
        self._now_min = minute
        self._good[minute % size] += good
        self._bad[minute % size] += bad

    def burn(self, minutes: int) -> float:
        """Return the burn rate over the last ``minutes``, or 0.0 if there were no requests.

        A rate of 1.0 uses up the budget exactly over the SLO period.
        """
        if self._first_min is None or self._budget <= 0:
            return 0.0
        seen = min(minutes, self._now_min - self._first_min + 1)
        good, bad = self._since(self._good, seen), self._since(self._bad, seen)
        if good + bad == 0:
            return 0.0
        return bad / (good + bad) / self._budget * (seen / minutes)

    def bad(self, minutes: int) -> int:
        """Return the number of bad requests in the last ``minutes``."""
        return 0 if self._first_min is None else self._since(self._bad, minutes)

    def _since(self, totals: array[int], minutes: int) -> int:
        assert self._first_min is not None
        size, before = len(totals), self._now_min - minutes
        # The count before the first minute is 0.
        earlier = totals[before % size] if before >= self._first_min else 0
        return totals[self._now_min % size] - earlier

    def burning(self) -> tuple[FiringBurnRateRule, ...]:
        """Return the rules that are firing, most urgent first."""
        return tuple(
            FiringBurnRateRule(rule, self.burn(rule.long_min))
            for rule in RULES
            if self.burn(rule.long_min) >= rule.factor and self.burn(rule.short_min) >= rule.factor
        )
