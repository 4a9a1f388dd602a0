"""Replay of one recording through a detection and diagnosis method.

Time is simulated, and the method never sees a record before its arrival time. Diagnosis runs once,
some minutes after the first incident begins.
"""

import time
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording, known_at_s
from engine.observe.telemetry.records import MetricPoint
from lab.evaluation.method_types import (
    DiagnosingDetector,
    DiagnosisAnswer,
    DiagnosisQuery,
    EvaluationMethod,
    HistoryFedDetector,
    ReplayAlarm,
    ReplayDetector,
    ReplayForecast,
)

BATCH_S = 5.0
"""Seconds of records that are delivered together, like a scrape or an export."""
SETTLE_S = 300.0
SETTLE_STEPS = 5
"""Diagnosis runs after ``SETTLE_S`` or this many steps, whichever is longer, or at the end of the recording."""


class EvaluationResultLine(msgspec.Struct, omit_defaults=False):
    """The result for one recording, as one line of the results file."""

    recording: str
    alarms: list[dict[str, str | float]]
    ranking: list[dict[str, str | float]]
    confidence: float
    culprit_ref: str | None
    detect_cpu_us_per_point: float
    diagnose_cpu_ms: float | None
    scores: list[float] | msgspec.UnsetType = msgspec.UNSET
    warnings: list[dict[str, str | float]] | msgspec.UnsetType = msgspec.UNSET


def play(
    recording: TelemetryRecording,
    method: EvaluationMethod,
    fault_start_s: float | None = None,
    batches_of: Iterable[tuple[float, list[RecordedItem]]] | None = None,
) -> EvaluationResultLine:
    """Replay a recording through a detection and diagnosis method, and return the result.

    Optionally, the method is given the start time of the fault, and preloaded batches of records
    replace the recording's files.

    Raises:
        engine.core.codec.Malformed: A file of the recording is damaged.
    """
    replay = _Replay(recording, method, fault_start_s)
    for now_s, points in batches_of or batches(recording.points()):
        replay.take(now_s, points)
    replay.end()
    return replay.line()


def batches(points: Iterator[RecordedItem]) -> Iterator[tuple[float, list[RecordedItem]]]:
    """Group telemetry records into batches of ``BATCH_S`` seconds by arrival time.

    Yield each batch, oldest first, with the arrival time of its last record.
    """
    batch: list[RecordedItem] = []
    batch_index, newest_s = None, 0.0
    for point in points:
        at_s = known_at_s(point)
        if batch_index is not None and at_s // BATCH_S != batch_index:
            yield newest_s, batch
            batch = []
        batch_index, newest_s = at_s // BATCH_S, at_s
        batch.append(point)
    if batch:
        yield newest_s, batch


class _Replay:
    """The state of one replay."""

    def __init__(
        self, recording: TelemetryRecording, method: EvaluationMethod, fault_start_s: float | None
    ) -> None:
        self._recording = recording
        self._history = History(recording.services, recording.calls, recording.changes)
        self._detector: ReplayDetector = method.watch(recording)
        own = self._detector
        if isinstance(own, HistoryFedDetector):
            own.read_along(self._history)
        self._diagnose = own.diagnose if isinstance(own, DiagnosingDetector) else method.diagnose
        self._fault_start_s = fault_start_s
        self._alarms: list[ReplayAlarm] = []
        self._forecasts: list[ReplayForecast] = []
        self._answer: DiagnosisAnswer | None = None
        self._noticed_s = float("-inf")
        self._points = self._samples = 0
        self._detect_ns = self._diagnose_ns = 0

    def take(self, now_s: float, points: Sequence[RecordedItem]) -> None:
        """Pass a batch of telemetry records to the detector. If the diagnosis is due, run it first."""
        due_s = self._due_s()
        if due_s is not None and now_s > due_s:
            self._ask(max(due_s, self._noticed_s))
        began_ns = time.process_time_ns()
        for point in points:
            self._history.add(point)
        self._record_alarms(self._detector.advance(now_s, points))
        self._detect_ns += time.process_time_ns() - began_ns
        self._points += len(points)
        self._samples += sum(type(point) is MetricPoint for point in points)

    def _record_alarms(self, alerts: Sequence[ReplayAlarm | ReplayForecast]) -> None:
        for word in alerts:
            if isinstance(word, ReplayAlarm):
                if not self._alarms:
                    self._noticed_s = word.at_s
                self._alarms.append(word)
            else:
                self._forecasts.append(word)

    def _began_s(self) -> float | None:
        """Return the best known start time of the incident to diagnose, or None if there is none."""
        if self._fault_start_s is not None:
            return self._fault_start_s
        if self._recording.page is not None:
            return self._recording.page.at_s
        if not self._alarms:
            return None
        first = self._alarms[0]
        return first.at_s if first.since_s is None else first.since_s

    def _is_onset_known(self) -> bool:
        """Check whether the incident's start time is that of the fault itself rather than of its detection."""
        if self._fault_start_s is not None:
            return True
        return self._recording.page is None and self._alarms[0].since_s is not None

    def _due_s(self) -> float | None:
        began_s = self._began_s()
        if began_s is None or self._answer is not None:
            return None
        return began_s + max(SETTLE_S, SETTLE_STEPS * self._recording.step_s)

    def _ask(self, now_s: float) -> None:
        began_s = self._began_s()
        assert began_s is not None
        page = self._recording.page
        question = DiagnosisQuery(began_s, now_s, self._is_onset_known(), page, tuple(self._alarms))
        began_ns = time.process_time_ns()
        self._answer = self._diagnose(self._history, question)
        self._diagnose_ns = time.process_time_ns() - began_ns

    def end(self) -> None:
        """Finish the replay, and run the diagnosis if it has not run yet."""
        end_s = self._recording.end_s
        self._record_alarms(self._detector.advance(end_s, ()))
        if self._began_s() is not None and self._answer is None:
            self._ask(end_s)

    def line(self) -> EvaluationResultLine:
        """Return the alarms, diagnosis and timings as a result line."""
        answer = self._answer or DiagnosisAnswer()
        scores = list(self._detector.scores)
        assert len(scores) in (0, self._samples), "one score for each sample"
        return EvaluationResultLine(
            recording=self._recording.id,
            alarms=[
                {"t": a.at_s, "service": a.service, "metric": a.metric, "score": a.score}
                for a in self._alarms
            ],
            ranking=[{"service": r.service, "score": r.score} for r in answer.ranking],
            confidence=answer.confidence,
            culprit_ref=answer.culprit_ref,
            detect_cpu_us_per_point=self._detect_ns / 1_000 / max(1, self._points),
            diagnose_cpu_ms=self._diagnose_ns / 1e6 if self._answer is not None else None,
            scores=scores if scores and self._has_one_series() else msgspec.UNSET,
            warnings=[
                {"t": f.at_s, "service": f.service, "metric": f.metric, "eta_s": f.eta_s}
                for f in self._forecasts
            ]
            if self._recording.limits
            else msgspec.UNSET,
        )

    def _has_one_series(self) -> bool:
        return self._history.series_count == 1
