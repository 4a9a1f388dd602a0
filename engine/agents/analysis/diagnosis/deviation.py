"""Two-sided deviation of each metric from its baseline in a time window. Vectorised, no I/O.

The baseline is the median of the earlier samples. The scale on each side is the larger of the
median absolute deviation and the distance to the outer 2.5 %, so a spiky signal needs a larger
spike. The scale has a floor relative to the signal's size, so a constant signal does not get an
infinite score. The result has no unit. Compare BARO (FSE 2024), which only considers increases.
"""

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from engine.core.stats.sample import NORMAL_MAD
from engine.observe.telemetry.history import MetricSeries

MIN_BASELINE_SAMPLES = 8
"""Minimum number of samples for a baseline."""
MAX_BASELINE_SAMPLES = 1_024
RELATIVE_FLOOR = 0.05
"""Minimum scale as a share of the median."""
RANGE_FLOOR = 0.02
"""Minimum scale as a share of the largest value. Caps the score when a constant signal changes."""
_NORMAL_TAIL = 1.96

Floats = NDArray[np.float64]


class Deviation(NamedTuple):
    """How far a metric rose above and fell below its baseline in the period under analysis.

    Both distances are at least 0.
    """

    up: float
    """Scales above the baseline. Uses the second largest sample, because the largest may be noise."""
    down: float
    up_amount: float
    """Mean excess over the baseline in the window, in the signal's unit."""
    down_amount: float
    baseline: float
    now: float
    """Median in the analysis window."""


class AnalysisWindow(NamedTuple):
    """The time range to diagnose. Earlier samples form the baseline."""

    from_s: float
    to_s: float
    focus_s: float | None = None
    """Time of the page, if there was one."""

    @property
    def with_lead(self) -> AnalysisWindow:
        """This time range, extended backwards to twice its length.

        The longer range includes the start of the fault even if the alert fired late.
        """
        return self._replace(from_s=2.0 * self.from_s - self.to_s)


class SplitSeries(NamedTuple):
    """A metric's samples, split into those before and those within the period under analysis."""

    before: Floats
    during: Floats
    focus: int = -1
    """Index in ``during`` of the sample that triggered the page, or -1."""


def split_series(
    series: MetricSeries, from_s: float, to_s: float, focus_s: float | None = None
) -> SplitSeries:
    """Split a metric series into its baseline samples and the samples from ``from_s`` to ``to_s``.

    The baseline is the last ``MAX_BASELINE_SAMPLES`` samples before ``from_s``. ``focus_s`` is the
    time of the alert. The sample that triggered the alert is marked, so that it is not dismissed as
    noise.
    """
    times = np.frombuffer(series.times_s, dtype=np.float64)
    values = np.frombuffer(series.values, dtype=np.float64)
    first, last = np.searchsorted(times, from_s), np.searchsorted(times, to_s, side="right")
    focus = -1
    if focus_s is not None:
        focus = int(np.searchsorted(times, focus_s, side="right")) - 1 - int(first)
        focus = focus if 0 <= focus < last - first else -1
    before = values[max(0, int(first) - MAX_BASELINE_SAMPLES) : first]
    return SplitSeries(before.copy(), values[first:last].copy(), focus)


def deviations(
    cuts: Iterable[SplitSeries], relative_floor: float = RELATIVE_FLOOR
) -> list[Deviation | None]:
    """Return how far each of the given metric series deviates from its baseline.

    The result for a series is None if it has too few baseline samples, or no samples in the period
    under analysis.
    """
    listed = list(cuts)
    found: list[Deviation | None] = [None] * len(listed)
    alike: dict[tuple[int, int, int], list[int]] = {}
    for index, each in enumerate(listed):
        if len(each.before) >= MIN_BASELINE_SAMPLES and len(each.during):
            alike.setdefault((len(each.before), len(each.during), each.focus), []).append(index)
    for (_, _, focus), indexes in alike.items():
        before = np.stack([listed[index].before for index in indexes])
        during = np.stack([listed[index].during for index in indexes])
        rows = _batch_deviations(before, during, focus, relative_floor)
        for index, deviation in zip(indexes, rows, strict=True):
            found[index] = deviation
    return found


def _batch_deviations(
    before: Floats, during: Floats, focus: int, relative_floor: float
) -> list[Deviation]:
    """Compute the deviation from the baseline for many metric series at once.

    Each matrix row is one series. ``before`` holds the baseline samples, and ``during`` the samples
    under analysis.
    """
    ordered = np.sort(before, axis=1)
    baseline = np.median(ordered, axis=1)
    spread = NORMAL_MAD * np.median(np.abs(before - baseline[:, None]), axis=1)
    low, high = (_quantile(ordered, q) for q in (0.025, 0.975))
    largest = np.maximum(np.abs(before).max(axis=1), np.abs(during).max(axis=1))
    floor = np.maximum(relative_floor * np.abs(baseline), RANGE_FLOOR * largest)
    floor = np.maximum(np.maximum(floor, spread), np.finfo(np.float64).tiny * 1e10)
    scale_up = np.maximum(floor, (high - baseline) / _NORMAL_TAIL)
    scale_down = np.maximum(floor, (baseline - low) / _NORMAL_TAIL)
    off = during - baseline[:, None]
    ups, downs = np.maximum(off, 0.0), np.maximum(-off, 0.0)
    rows = zip(
        _typical_peak(ups, focus) / scale_up,
        _typical_peak(downs, focus) / scale_down,
        ups.mean(axis=1),
        downs.mean(axis=1),
        baseline,
        np.median(during, axis=1),
        strict=True,
    )
    return [Deviation(*map(float, row)) for row in rows]


def _quantile(ordered: Floats, share: float) -> Floats:
    """Return the quantile of each sorted row, by linear interpolation."""
    position = share * (ordered.shape[1] - 1)
    below = int(position)
    above = min(below + 1, ordered.shape[1] - 1)
    weight = position - below
    quantile: Floats = ordered[:, below] * (1 - weight) + ordered[:, above] * weight
    return quantile


def _typical_peak(rows: Floats, focus: int) -> Floats:
    """Return the peak of each matrix row, ignoring the largest value, which may be noise.

    The peak is the second largest value, or half the value if a row has only one. Column ``focus``
    (-1 for none) holds the sample that triggered the alert, which is used instead if it is larger.
    """
    if focus >= 0:
        paged: Floats = np.maximum(_typical_peak(rows, -1), rows[:, focus])
        return paged
    if rows.shape[1] == 1:
        half: Floats = rows[:, 0] / 2
        return half
    second: Floats = np.partition(rows, -2, axis=1)[:, -2]
    return second
