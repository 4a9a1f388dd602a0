"""Request counts and durations of one route or upstream, in bounded time bins. No I/O."""

from array import array
from bisect import bisect_right
from collections import deque
from itertools import pairwise

import msgspec

FINE_BIN_MS, FINE_BINS = 10_000, 90
COARSE_BIN_MS, COARSE_BINS = 600_000, 144
"""Bins that contain requests are kept: at least 15 minutes in fine bins and a day in coarse ones."""
LATENCY_BOUNDS_MS = (10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000)
"""The upper bounds of the histogram's buckets. One more bucket holds the longer durations."""

_START, _REQUESTS, _FAILED, _SLOW, _INTERNAL, _REJECTED, _DURATION, _HISTOGRAM = range(8)
_WIDTH = _HISTOGRAM + len(LATENCY_BOUNDS_MS) + 1


class TrafficSummary(msgspec.Struct, frozen=True, kw_only=True):
    """The users' requests in a period."""

    requests: int = 0
    failed: int = 0
    slow: int = 0
    """Requests that succeeded, but took longer than the SLO allows."""
    duration_ms: int = 0
    histogram: tuple[int, ...] = ()
    """Requests with a known duration, in the buckets of ``LATENCY_BOUNDS_MS``."""
    internal_errors: int = 0
    """The failed requests that got HTTP 500, which shows that the application is running."""
    rejected: int = 0
    """Further requests, not in ``requests``, that got a 4xx response on a route that has worked."""

    def percentile_ms(self, share: float) -> int | None:
        """Return the bucket bound below which ``share`` of the durations lie, or None without any.

        Durations beyond the last bound are reported as twice that bound.
        """
        remaining = share * sum(self.histogram)
        for count, bound in zip(
            self.histogram, (*LATENCY_BOUNDS_MS, 2 * LATENCY_BOUNDS_MS[-1]), strict=False
        ):
            remaining -= count
            if count and remaining <= 0:
                return bound
        return None


class TrafficHistory:
    """The requests of one route or upstream over time."""

    def __init__(self) -> None:
        self._fine: deque[array[int]] = deque(maxlen=FINE_BINS)
        self._coarse: deque[array[int]] = deque(maxlen=COARSE_BINS)

    def add(
        self,
        at_ms: int,
        counts: tuple[int, int, int],
        durations_ms: list[int],
        weight: float = 1,
        internal_errors: int = 0,
        rejected: int = 0,
    ) -> None:
        """Add the ``counts`` of all, failed and slow requests. Each stands for ``weight`` requests."""
        row = [0, *counts, internal_errors, rejected, sum(durations_ms), *_histogram(durations_ms)]
        for bins, width_ms in ((self._fine, FINE_BIN_MS), (self._coarse, COARSE_BIN_MS)):
            start_ms = at_ms - at_ms % width_ms
            if not bins or bins[-1][_START] < start_ms:
                bins.append(array("q", [start_ms] + [0] * (_WIDTH - 1)))
            current = bins[-1]
            for index, value in enumerate(row):
                if value:
                    current[index] += round(value * weight)

    def between(self, start_ms: int, end_ms: int) -> TrafficSummary:
        """Sum the bins that start at or after ``start_ms`` and before ``end_ms``.

        Adjacent periods never share a bin. A period that starts before the oldest fine bin is
        summed from the coarse bins.
        """
        is_fine = len(self._fine) < FINE_BINS or self._fine[0][_START] <= start_ms
        bins = self._fine if is_fine else self._coarse
        chosen = [it for it in bins if start_ms <= it[_START] < end_ms]
        if not chosen:
            return TrafficSummary()
        sums = [sum(column) for column in zip(*chosen, strict=True)]
        return TrafficSummary(
            requests=sums[_REQUESTS],
            failed=sums[_FAILED],
            slow=sums[_SLOW],
            duration_ms=sums[_DURATION],
            histogram=tuple(sums[_HISTOGRAM:]),
            internal_errors=sums[_INTERNAL],
            rejected=sums[_REJECTED],
        )


def _histogram(durations_ms: list[int]) -> list[int]:
    ordered = sorted(durations_ms)
    ends = (0, *[bisect_right(ordered, it) for it in LATENCY_BOUNDS_MS], len(ordered))
    return [end - start for start, end in pairwise(ends)]
