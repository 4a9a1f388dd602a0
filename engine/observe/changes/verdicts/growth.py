"""Finds steady growth in a service's use of a resource, in bounded space. No I/O."""

from itertools import pairwise

import msgspec
from msgspec.structs import replace

from engine.observe.changes.model import UsageTrend

MAX_POINTS = 48
"""When a series has this many points, neighbours are merged, so that it covers hours or days."""
SEGMENTS = 4
MIN_POINTS = 2 * SEGMENTS
FIRST_STEP_MS = 2_000
LEVELLING = 0.5
"""Growth is steady if each segment adds at least this share of the mean increase."""


class UsageSeries(msgspec.Struct):
    """The usage of one resource since some moment, such as a deployment."""

    trend: UsageTrend = UsageTrend()
    first_ms: int = 0
    step_ms: int = FIRST_STEP_MS
    points: list[tuple[int, int]] = []
    """The start of each step of the current process, with the lowest reading in that step."""

    def restart(self) -> None:
        """Begin a new series for a new process. The largest growth so far is kept."""
        self.points, self.step_ms = [], FIRST_STEP_MS

    def add(self, at_ms: int, used: int) -> None:
        """Add a reading. The lowest readings count, because garbage is collected between them."""
        self.first_ms = self.first_ms or at_ms
        if self.points and at_ms - self.points[-1][0] < self.step_ms:
            self.points[-1] = (self.points[-1][0], min(used, self.points[-1][1]))
        else:
            self.points.append((at_ms, used))
        if len(self.points) >= MAX_POINTS:
            pairs = zip(self.points[::2], self.points[1::2], strict=True)
            self.points = [(first[0], min(first[1], second[1])) for first, second in pairs]
            self.step_ms = (at_ms - self.points[0][0]) // len(self.points)
        trend = self.trend
        growth, growth_ms = self._steady_growth()
        if growth > trend.growth:
            trend = replace(trend, growth=growth, growth_ms=growth_ms)
        self.trend = replace(
            trend,
            peak=max(trend.peak, used),
            span_ms=at_ms - self.first_ms,
            is_growing=growth > 0,
        )

    def _steady_growth(self) -> tuple[int, int]:
        """Return the amount and duration of growth that has lasted until now, or zeros.

        The first fifth of the process's life is left out, because it loads code and fills caches.
        """
        points = self.points[len(self.points) // 5 :]
        if len(points) < MIN_POINTS:
            return 0, 0
        size = len(points) // SEGMENTS
        points = points[-size * SEGMENTS :]
        lows = [
            min(used for _, used in points[at : at + size]) for at in range(0, len(points), size)
        ]
        rises = [later - earlier for earlier, later in pairwise(lows)]
        if min(rises) <= 0 or min(rises) < LEVELLING * sum(rises) / len(rises):
            return 0, 0
        return sum(rises), points[-size][0] - points[0][0]
