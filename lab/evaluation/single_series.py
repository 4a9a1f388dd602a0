"""False alarm rates of detectors on recordings that have a single metric. No I/O.

Detectors are compared at equal recall, so their own thresholds do not matter.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.evaluation.ground_truth import MERGE_S, LabeledRecording, ReportedResult

RECALLS = (0.5, 0.7, 0.8, 0.9)
PROBATION, MAX_PROBATION = 0.15, 750
"""Fraction and maximum number of initial rows that NAB does not score (Lavin & Ahmad, ICMLA 2015)."""


class ScoredSeries(NamedTuple):
    """A detector's anomaly scores for one metric series, with the periods labeled as true anomalies."""

    step_s: float
    scores: NDArray[np.float64]
    windows: tuple[tuple[int, int], ...]

    @property
    def first(self) -> int:
        """Index of the first sample that counts in the evaluation. Earlier samples are for warm-up."""
        return min(int(PROBATION * len(self.scores)), MAX_PROBATION)


def series_of(case: LabeledRecording, result: ReportedResult | None) -> ScoredSeries | None:
    """Return a detector's anomaly scores for a single-metric recording, with the true anomalies.

    Return None if the recording has no labeled anomaly periods or the detector's result has no scores.
    """
    if case.truth.rows is None or result is None or not result.scores:
        return None
    return ScoredSeries(case.recording.step_s, np.asarray(result.scores), case.truth.rows)


def by_kind(
    cases: Sequence[LabeledRecording], lines: Mapping[str, ReportedResult]
) -> dict[str, list[ScoredSeries]]:
    """Return the anomaly scores of all single-metric recordings, grouped by kind of fault."""
    found: dict[str, list[ScoredSeries]] = {}
    for case in cases:
        series = series_of(case, lines.get(case.recording.id))
        if series is not None:
            found.setdefault(case.kind, []).append(series)
    return found


def threshold_for(all_series: Sequence[ScoredSeries], recall: float) -> float:
    """Return the highest alarm threshold that detects the fraction ``recall`` of the true anomalies."""
    peaks = sorted(
        (
            float(series.scores[max(low, series.first) : high + 1].max(initial=-np.inf))
            for series in all_series
            for low, high in series.windows
        ),
        reverse=True,
    )
    wanted = max(1, int(np.ceil(recall * len(peaks))))
    return peaks[wanted - 1]


def false_alarms(series: ScoredSeries, threshold: float) -> tuple[int, float]:
    """Return the number of false alarms in a metric series, and the number of normal days in it.

    An alarm is false if it is outside the periods labeled as anomalies. Alarms within five minutes
    of each other count as one.
    """
    above_threshold = series.scores >= threshold
    above_threshold[: series.first] = False
    outside_windows = np.ones(len(above_threshold), dtype=bool)
    outside_windows[: series.first] = False
    for low, high in series.windows:
        outside_windows[low : high + 1] = False
    alarm_indexes = np.flatnonzero(above_threshold & outside_windows)
    apart = max(1.0, MERGE_S / series.step_s)
    count = int(len(alarm_indexes) > 0) + int(np.count_nonzero(np.diff(alarm_indexes) > apart))
    return count, float(np.count_nonzero(outside_windows)) * series.step_s / 86_400
