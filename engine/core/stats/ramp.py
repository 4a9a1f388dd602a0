"""Detection of a ramp: a steady trend in a signal that was constant before. No I/O.

For each of several candidate start times, spaced geometrically, the history is fitted with a
constant followed by a straight line. The start time with the least squared error wins (two-phase
regression, Hinkley 1969). With running sums each candidate takes a few additions, so all of them
cost one small numpy operation.
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from engine.core.stats.normal_range import WARM_UP

HISTORY_SAMPLES = 360
"""Number of samples that are analysed, covering the ramp and the level before it."""
AGES: NDArray[np.int64] = np.unique(np.round(8 * 1.15 ** np.arange(25)).astype(np.int64))
MIN_BEFORE_SHARE = 0.5
"""Minimum history before a ramp, as a fraction of its age. At least ``WARM_UP`` samples are always needed."""
_CAPACITY = 2_048


@dataclass(frozen=True, slots=True)
class Ramp:
    """A trend fitted to a signal: a constant level followed by a straight line.

    Values are in the signal's unit, and times are counted in samples.
    """

    age: int
    usual: float
    """Mean before the ramp."""
    usual_spread: float
    """Standard deviation before the ramp."""
    slope: float
    slope_error: float
    early_slope: float
    late_slope: float
    begin: float
    """The line's value at its start. If it is far from ``usual``, the change was a step and not a ramp."""
    end: float
    """The line's value at the newest sample."""
    bent_end: float
    """The newest sample's value on a line fitted to the later half only, for a curved ramp."""
    explained: float
    """Fraction of the variance that the fit explains."""


class RampFitter:
    """Finds where a signal's recent history changes from a constant level to a linear trend."""

    def __init__(self) -> None:
        self._values = np.zeros(_CAPACITY)
        self._smooth = np.zeros(_CAPACITY)
        # Prefix sums of the values, of value times index, and of the squared values.
        self._sums = np.zeros((3, _CAPACITY + 1))
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def add(self, value: float) -> None:
        """Add the signal's next sample to the history in which trends are detected."""
        if self._count == _CAPACITY:
            self._forget()
        index = self._count
        self._values[index] = value
        newest = self._values[max(0, index - 3) : index + 1]
        # Equivalent to ``mean``, whose checks cost more than summing four values.
        self._smooth[index] = np.add.reduce(newest) / len(newest)
        self._sums[:, index + 1] = self._sums[:, index] + (value, value * index, value * value)
        self._count += 1

    def _forget(self) -> None:
        kept = self._values[_CAPACITY - HISTORY_SAMPLES - 1 :].copy()
        self._smooth[: len(kept)] = self._smooth[_CAPACITY - HISTORY_SAMPLES - 1 :]
        self._values[: len(kept)] = kept
        indexes = np.arange(len(kept))
        for row, terms in enumerate((kept, kept * indexes, kept * kept)):
            self._sums[row, 1 : len(kept) + 1] = np.cumsum(terms)
        self._count = len(kept)

    @property
    def _first(self) -> int:
        return max(0, self._count - 1 - HISTORY_SAMPLES)

    def is_lowest(self) -> bool:
        """Check whether the signal is at a new low, comparing moving averages of four samples."""
        older = self._smooth[self._first : self._count - 12]
        return bool(len(older)) and bool(self._smooth[self._count - 1] < older.min())

    def turned_back(self, age: int) -> float:
        """Return how far the signal has rebounded from its lowest point in the last ``age`` samples.

        The signal is smoothed with a moving average of four samples.
        """
        since = self._smooth[self._count - 1 - age : self._count]
        return float(since[-1] - since.min())

    def before(self, age: int) -> NDArray[np.float64]:
        """Return the samples from before a trend that began ``age`` samples ago."""
        return self._values[self._first : self._count - age]

    def since(self, age: int) -> NDArray[np.float64]:
        """Return the samples since the start of a trend that began ``age`` samples ago."""
        return self._values[self._count - 1 - age : self._count]

    def falling(self) -> Ramp | None:
        """Fit a constant level followed by a linear trend to the signal's history.

        Returns the best fit if its trend is downward, otherwise None.
        """
        last, first = self._count - 1, self._first
        min_before = np.maximum(WARM_UP, MIN_BEFORE_SHARE * AGES)
        ages = AGES[AGES + min_before <= last - first]
        if not len(ages):
            return None
        slope, middle, rest = self._lines(last - ages, last)
        usual, spread = self._levels(first, last - ages)
        best = int(np.argmin(spread + rest))
        if slope[best] >= 0.0:
            return None
        age = int(ages[best])
        _, total = self._levels(first, np.array([last + 1]))
        early, _, _ = self._lines(np.array([last - age]), last - age + age // 2)
        late, late_middle, _ = self._lines(np.array([last - age // 2]), last)
        deviations = (age + 1.0) * (age * (age + 2.0)) / 12.0
        return Ramp(
            age=age,
            usual=float(usual[best]),
            usual_spread=float(np.sqrt(spread[best] / (last - age - first))),
            slope=float(slope[best]),
            slope_error=float(np.sqrt(rest[best] / max(1, age - 1) / deviations)),
            early_slope=float(early[0]),
            late_slope=float(late[0]),
            begin=float(middle[best] - slope[best] * age / 2.0),
            end=float(middle[best] + slope[best] * age / 2.0),
            bent_end=float(late_middle[0] + late[0] * (age // 2) / 2.0),
            explained=1.0 - float(spread[best] + rest[best]) / max(float(total[0]), 1e-300),
        )

    def _lines(
        self, begins: NDArray[np.int64], end: int
    ) -> tuple[NDArray[np.float64], NDArray[np.float64], NDArray[np.float64]]:
        """Fit a straight line to the samples from each of the given start indexes to one end index.

        Returns the lines' slopes, their values at the midpoint and their squared errors.
        """
        count = end - begins + 1.0
        total, crossed, squares = (row[end + 1] - row[begins] for row in self._sums)
        middle = total / count
        deviations = count * (count * count - 1.0) / 12.0
        slope = (crossed - begins * total - (count - 1.0) / 2.0 * total) / deviations
        rest = squares - count * middle * middle - slope * slope * deviations
        return slope, middle, np.maximum(rest, 0.0)

    def _levels(
        self, begin: int, ends: NDArray[np.int64]
    ) -> tuple[NDArray[np.float64], NDArray[np.float64]]:
        """Return the mean and the squared error of the samples from one start index to each given end index."""
        count = ends - begin
        mean = (self._sums[0, ends] - self._sums[0, begin]) / count
        squares = self._sums[2, ends] - self._sums[2, begin]
        return mean, np.maximum(squares - count * mean * mean, 0.0)
