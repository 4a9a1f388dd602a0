"""Numenta Anomaly Benchmark (NAB) scores for single series, in sample and held out. No I/O.

An alarm in a labeled window earns more the earlier it comes. Alarms outside windows and missed
windows cost points (Lavin & Ahmad, ICMLA 2015). A detector that never alarms scores 0, and a
perfect one scores 100. NAB chooses the threshold on the series that it scores. Because series of
one kind are similar, each kind is also scored here with a threshold chosen on the other kinds.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.evaluation.single_series import ScoredSeries

Floats = NDArray[np.float64]


class NabProfile(NamedTuple):
    """A NAB cost profile: the cost of a false alarm and a miss, relative to a perfect detection."""

    name: str
    false_alarm: float
    miss: float


PROFILES = (
    NabProfile("standard", 0.11, 1.0),
    NabProfile("few false alarms", 0.22, 1.0),
    NabProfile("few misses", 0.11, 2.0),
)


class NabScoreCurve(NamedTuple):
    """The raw NAB score of a set of series at every threshold."""

    thresholds: Floats
    """Thresholds in descending order. The first is above all anomaly scores."""
    earned: Floats
    windows: int
    silent: float
    """The raw score of a detector that never alarms."""

    def at(self, threshold: float) -> float:
        """Return the raw score if every anomaly score of at least ``threshold`` raises an alarm."""
        return float(self.earned[np.count_nonzero(self.thresholds >= threshold) - 1])

    @property
    def best(self) -> tuple[float, float]:
        """The highest raw score and the threshold that achieves it."""
        best_index = int(self.earned.argmax())
        return float(self.earned[best_index]), float(self.thresholds[best_index])


class NabScore(NamedTuple):
    """A detector's NAB score as a percentage of a perfect detector's."""

    in_sample: float
    left_out: float | None
    """The held-out score, or None if all series are of the same kind."""


def nab_score_curve(all_series: Sequence[ScoredSeries], profile: NabProfile) -> NabScoreCurve:
    """Return the combined raw score of the series at every threshold."""
    steps = [_steps(series, profile) for series in all_series]
    windows = sum(step.windows for step in steps)
    scores = np.concatenate([np.full(1, np.inf), *(step.scores for step in steps)])
    gains = np.concatenate([np.full(1, -profile.miss * windows), *(step.gains for step in steps)])
    order = np.argsort(-scores, kind="stable")
    scores = scores[order]
    earned = np.cumsum(gains[order])
    # Samples with equal scores cross the threshold together.
    ends = np.flatnonzero(np.append(scores[1:] != scores[:-1], True))
    return NabScoreCurve(scores[ends], earned[ends], windows, -profile.miss * windows)


def compute_nab_score(
    variants: Sequence[Mapping[str, Sequence[ScoredSeries]]], profile: NabProfile
) -> NabScore:
    """Return a detector's Numenta Anomaly Benchmark (NAB) score, both in-sample and held-out.

    Each of the detector's ``variants`` maps a kind of series to the scored series of that kind. The
    best variant and threshold are chosen on all series for the in-sample score, and only on the
    other kinds for the held-out score.
    """
    every = [nab_score_curve([s for each in v.values() for s in each], profile) for v in variants]
    windows, silent = every[0].windows, every[0].silent
    in_sample = _share(max(each.best[0] for each in every), windows, silent)
    if len(variants[0]) < 2:
        return NabScore(in_sample, None)
    earned = 0.0
    for kind in variants[0]:
        chosen_on = [
            nab_score_curve(
                [s for name, each in v.items() if name != kind for s in each], profile
            ).best
            for v in variants
        ]
        best_index = max(range(len(variants)), key=lambda number: chosen_on[number][0])
        earned += nab_score_curve(variants[best_index][kind], profile).at(chosen_on[best_index][1])
    return NabScore(in_sample, _share(earned, windows, silent))


def _share(earned: float, perfect: int, silent: float) -> float:
    return 100.0 * (earned - silent) / (perfect - silent) if perfect else 0.0


class _Steps(NamedTuple):
    scores: Floats
    gains: Floats
    """The change in raw score when the threshold drops to each sample's anomaly score."""
    windows: int


def _steps(series: ScoredSeries, profile: NabProfile) -> _Steps:
    rows = np.arange(len(series.scores))
    gains = np.full(len(rows), -profile.false_alarm)
    windows = 0
    for low, high in series.windows:
        width = high - low + 1
        if width > 1:
            behind = (rows[high + 1 :] - high) / (width - 1)
            gains[high + 1 :] = profile.false_alarm * _scaled_sigmoid(behind)
    for low, high in series.windows:
        inside = rows[max(low, series.first) : high + 1]
        if not len(inside):
            continue
        windows += 1
        weights = _scaled_sigmoid((inside - high - 1) / (high - low + 1)) / _scaled_sigmoid(
            np.full(1, -1.0)
        )
        loudest_first = np.argsort(-series.scores[inside], kind="stable")
        reached = np.maximum.accumulate(np.append(-profile.miss, weights[loudest_first]))
        gains[inside[loudest_first]] = np.diff(reached)
    return _Steps(series.scores[series.first :], gains[series.first :], windows)


def _scaled_sigmoid(position: Floats) -> Floats:
    """Apply NAB's scaled sigmoid: about 1 at -1, 0 at 0, and -1 for large positive values."""
    return np.where(
        position > 3.0, -1.0, 2.0 / (1.0 + np.exp(5.0 * np.minimum(position, 3.0))) - 1.0
    )
