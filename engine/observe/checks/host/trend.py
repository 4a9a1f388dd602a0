"""Forecast of when a resource runs out, from the history of its free amount. No I/O."""

from collections import deque
from itertools import pairwise

PARTS = 4
"""A window is cut into this many parts. A leak raises the lowest usage in each. A burst or a cycle does not."""
SAMPLES_PER_WINDOW = 24
MIN_RATE_SHARE = 0.2
"""Growth is not steady if its slowest part has less than this share of the median rate."""


class Trend:
    """The free amount of one resource during a sliding time window."""

    def __init__(self, window_ms: int, min_span_ms: int = 0) -> None:
        """Create a trend that needs samples over ``min_span_ms``, by default half the window."""
        self._window_ms = window_ms
        self._min_span_ms = min_span_ms or window_ms // 2
        self._samples: deque[tuple[int, int]] = deque(maxlen=SAMPLES_PER_WINDOW + 1)

    def add(self, now_ms: int, free: int) -> None:
        """Record the free amount. Samples closer together than the window needs are skipped."""
        if self._samples and now_ms < self._samples[-1][0]:
            self._samples.clear()  # The clock was set back.
        if not self._samples or (
            now_ms - self._samples[-1][0] >= self._window_ms // SAMPLES_PER_WINDOW
        ):
            self._samples.append((now_ms, free))
        while len(self._samples) > PARTS + 1 and now_ms - self._samples[1][0] >= self._window_ms:
            self._samples.popleft()

    def ms_until_empty(self, free: int) -> int | None:
        """Estimate the time until the resource runs out. Return None if it levels off first or is not falling."""
        if not (rates := self._rates()):
            return None
        # A rate that shrinks by the same factor in each part has a finite sum.
        factor = max(after / before for before, after in pairwise(rates))
        part_ms = (self._samples[-1][0] - self._samples[0][0]) / PARTS
        if factor < 1 and rates[-1] * part_ms * factor**2 / (1 - factor) < free:
            return None
        return round(free / sorted(rates)[1])

    def loss_per_ms(self) -> float:
        """Return how fast the free amount falls, or 0 unless it fell steadily."""
        return sorted(rates)[1] if (rates := self._rates()) else 0.0

    def _rates(self) -> list[float]:
        """Return the loss per millisecond from each part to the next, or nothing if it is not steady."""
        samples, count = list(self._samples), len(self._samples)
        if count <= PARTS or samples[-1][0] - samples[0][0] < self._min_span_ms:
            return []
        parts = (samples[count * it // PARTS : count * (it + 1) // PARTS] for it in range(PARTS))
        marks = [max(reversed(it), key=lambda sample: sample[1]) for it in parts]
        rates = [(a[1] - b[1]) / (b[0] - a[0]) for a, b in pairwise(marks)]
        slowest, median, _ = sorted(rates)
        is_falling = samples[-1][1] < marks[-1][1] and samples[0][1] > marks[1][1]
        return rates if is_falling and slowest > max(0, MIN_RATE_SHARE * median) else []
