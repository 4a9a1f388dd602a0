"""Recorded incidents as ablation test cases. They are loaded once and scored repeatedly.

Diagnosis cases are given the start time of the fault. Detection cases need the whole recording, so
only as many are loaded as ``MAX_RECORDS`` allows, shortest first within each data set.
"""

from collections.abc import Iterator, Sequence
from functools import lru_cache, partial
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording
from lab.evaluation import ground_truth, replay, single_series, warning_measures
from lab.evaluation.ablation.trials import CaseScorer as Right
from lab.evaluation.ground_truth import EvaluationMeasure, LabeledRecording, ReportedResult
from lab.evaluation.method_types import (
    DiagnosisAnswer,
    DiagnosisQuery,
    EvaluationMethod,
    ReplayAlarm,
    ReplayForecast,
)

MAX_RECORDS = 600_000
"""Maximum number of samples, spans and log lines that are kept in memory for replay."""
ALARM_THRESHOLD = 5.0
"""Anomaly score (-log10 of a probability) at which a sample of a single series is an alarm."""
_CAUSE_MEASURES = tuple(
    it for it in ground_truth.MEASURES["cause"] if it.name in ("AC@1", "change", "left quiet")
)
_DETECTION_MEASURES = tuple(
    it for it in (*ground_truth.MEASURES["detection"], *warning_measures.MEASURES) if it.leads
)


class _DiagnosisReached(Exception):
    """Raised to stop a replay at the point of diagnosis and capture its inputs."""

    def __init__(self, history: History, question: DiagnosisQuery) -> None:
        super().__init__()
        self.history, self.question = history, question


class _NullDetector:
    """A detector that never reports anything."""

    scores: Sequence[float] = ()

    def __init__(self, recording: TelemetryRecording) -> None:
        """Ignore ``recording``."""

    def advance(
        self, now_s: float, points: Sequence[RecordedItem]
    ) -> Sequence[ReplayAlarm | ReplayForecast]:
        """Ignore the records and report nothing."""
        return ()


def _ask(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
    raise _DiagnosisReached(history, question)


_QUERY_RECORDER = EvaluationMethod("asking", "records the diagnosis queries", _NullDetector, _ask)


class _LoadedRecording(NamedTuple):
    case: LabeledRecording
    batches: Sequence[tuple[float, list[RecordedItem]]]


@lru_cache(maxsize=1)
def _questions(directory: Path) -> Sequence[tuple[LabeledRecording, _DiagnosisReached]]:
    found = []
    for case in ground_truth.read(directory):
        if case.truth.rows is not None or case.recording.limits:
            continue
        fault_start_s = None if case.recording.page is not None else case.truth.start
        try:
            replay.play(case.recording, _QUERY_RECORDER, fault_start_s)
        except _DiagnosisReached as diagnosis_point:
            found.append((case, diagnosis_point))
    return found


@lru_cache(maxsize=1)
def _playable(directory: Path) -> Sequence[_LoadedRecording]:
    """Load the recordings that test detection or forecasting, up to ``MAX_RECORDS``."""
    of_sets: dict[str, list[tuple[int, LabeledRecording]]] = {}
    for case in ground_truth.read(directory):
        if case.recording.page is None:
            size = sum(it.stat().st_size for it in case.recording.directory.iterdir())
            of_sets.setdefault(case.set_name, []).append((size, case))
    found = []
    for cases in of_sets.values():
        left = MAX_RECORDS // len(of_sets)
        for _, case in sorted(cases, key=lambda it: (it[0], it[1].recording.id)):
            batches = list(replay.batches(case.recording.points()))
            left -= sum(len(points) for _, points in batches)
            if left < 0:
                break
            found.append(_LoadedRecording(case, batches))
    return found


def diagnosis_cases(directory: Path) -> Iterator[tuple[str, Right]]:
    """Yield an ablation test case for the diagnosis of each recording in the given directory.

    A case scores whether the right service and the right change are blamed, and whether nothing is
    blamed when there is no fault.
    """
    from lab.evaluation.own_detector import own_diagnosis

    def right(case: LabeledRecording, diagnosis_point: _DiagnosisReached) -> float:
        found = own_diagnosis(diagnosis_point.history, diagnosis_point.question)
        ranking = tuple(ground_truth.ReportedSuspect(it.service, it.score) for it in found.ranking)
        result = ReportedResult(case.recording.id, ranking=ranking, culprit_ref=found.culprit_ref)
        return _mean_score(case, result, _CAUSE_MEASURES)

    for case, diagnosis_point in _questions(directory):
        yield case.recording.id, partial(right, case, diagnosis_point)


def detection_cases(directory: Path) -> Iterator[tuple[str, Right]]:
    """Yield an ablation test case for anomaly detection on each recording in the given directory.

    A case scores timely detection, forecasts and the absence of false alarms.
    """
    from lab.evaluation.methods import OWN

    def right(it: _LoadedRecording) -> float:
        line = replay.play(it.case.recording, OWN, batches_of=it.batches)
        result = msgspec.convert(msgspec.to_builtins(line), ReportedResult)
        series = single_series.series_of(it.case, result)
        return (
            _series_f1(series)
            if series is not None
            else _mean_score(it.case, result, _DETECTION_MEASURES)
        )

    for it in _playable(directory):
        yield it.case.recording.id, partial(right, it)


def _mean_score(
    case: LabeledRecording, result: ReportedResult, measures: Sequence[EvaluationMeasure]
) -> float:
    """Return a result's mean score over the quality measures that apply to its recording."""
    parts = [part for it in measures if (part := it.part(case, result)) is not None]
    # A zero denominator means no fault and no alarm, which is correct.
    shares = [part.above / part.below if part.below else 1.0 for part in parts]
    return sum(shares) / len(shares) if shares else 1.0


def _series_f1(series: single_series.ScoredSeries) -> float:
    """Return the F1 score of the alarms in a single series."""
    above_threshold = series.scores >= ALARM_THRESHOLD
    hits = sum(
        bool(above_threshold[max(low, series.first) : high + 1].any())
        for low, high in series.windows
    )
    false, _ = single_series.false_alarms(series, ALARM_THRESHOLD)
    wrong = false + len(series.windows) - hits
    return 2.0 * hits / (2.0 * hits + wrong) if hits + wrong else 1.0
