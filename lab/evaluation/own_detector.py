"""The engine's anomaly detection and forecasting, adapted to run on a recording."""

from collections.abc import Iterable, Mapping, Sequence

from engine.agents.analysis.burn_rate import BurnRate
from engine.agents.analysis.detection.detector import METRIC_THRESHOLD_NATS as METRIC_THRESHOLD_NATS
from engine.agents.analysis.detection.detector import AnomalyDetector, DetectedAnomaly
from engine.agents.analysis.detection.incidents import IncidentGrouper
from engine.agents.analysis.diagnosis.culprit import blame
from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.agents.analysis.diagnosis.finding import find_root_cause
from engine.agents.analysis.diagnosis.onset import onset_s
from engine.agents.analysis.diagnosis.ranking import EVIDENCE_WEIGHTS
from engine.core.stats.anomaly_score import AnomalyScorer, PeakScoreFilter
from engine.core.stats.time_to_limit import TimeToLimitForecaster
from engine.observe.fleet.manifest import Slo
from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.records_to_observations import is_link_metric
from lab.evaluation.fleet import FleetDetector
from lab.evaluation.method_types import (
    DiagnosisAnswer,
    DiagnosisQuery,
    RankedService,
    ReplayAlarm,
    ReplayForecast,
)

SINGLE_SERIES_THRESHOLD = 5.0
"""Alarm threshold for a single series: the combined anomaly score, as -log10 of a probability."""
CHECK_EVERY_S = 5.0
BURNING = "error budget"
MAX_ENTRY_SERVICES = 200
"""Maximum number of entry services that are tracked. Each error budget uses about 70 kB."""


class ErrorBudgetTracker:
    """The error budgets of all services that receive external requests.

    A request is a root span and belongs to the service that received it. It is good if it did not
    fail and met the SLO's latency. Recordings contain no SLO, so the replay must be given one.
    """

    def __init__(self, slo: Slo) -> None:
        self._slo = slo
        self._budgets: dict[str, BurnRate] = {}
        self.dropped = 0
        """Number of requests ignored because ``MAX_ENTRY_SERVICES`` services were already tracked."""

    def add(self, span: TraceSpan) -> None:
        """Count ``span`` if it is a root span. Spans must arrive in order of their end time."""
        if span.parent_id:
            return
        budget = self._budgets.get(span.service)
        if budget is None:
            if len(self._budgets) >= MAX_ENTRY_SERVICES:
                self.dropped += 1
                return
            budget = self._budgets[span.service] = BurnRate(self._slo.availability_permille)
        is_bad = span.error or span.duration_ms > self._slo.latency_ms
        budget.add(span.end_s, int(not is_bad), int(is_bad))

    def paging(self) -> list[tuple[str, float]]:
        """Return the services whose burn rate is high enough to page, each with that rate."""
        found = []
        for service, budget in self._budgets.items():
            pages = [burning.burn for burning in budget.burning() if burning.rule.page]
            if pages:
                found.append((service, pages[0]))
        return found


class SingleSeriesDetector:
    """A detector for a single series that scores each sample against the series' own history."""

    def __init__(self) -> None:
        self._scorer, self._excursions = AnomalyScorer(), PeakScoreFilter()
        self.scores: list[float] = []

    def take(self, point: MetricPoint) -> ReplayAlarm | None:
        """Score one sample, and return an alarm if it is a new peak that reaches the threshold."""
        score = self._excursions.new(self._scorer.score(point.value))
        self.scores.append(score)
        if score < SINGLE_SERIES_THRESHOLD:
            return None
        return ReplayAlarm(point.t, point.service, point.metric, score)


class MultiServiceDetector:
    """A detector that correlates the metrics, spans and logs of many services into incidents."""

    def __init__(self, recording: TelemetryRecording) -> None:
        self._detector = AnomalyDetector(recording.services, recording.calls, recording.step_s)
        self._incidents = IncidentGrouper(recording.calls, recording.step_s)
        self._error_budgets = ErrorBudgetTracker(recording.slo) if recording.slo else None
        self._checked_s = float("-inf")
        self.history: History | None = None
        """The history that feeds this detector, or None if records are passed in directly."""

    def read_along(self, history: History) -> None:
        """Read telemetry from the given shared store, which has already parsed the logs and spans."""
        self._detector.read_along(history)
        self.history = history

    def take(self, point: RecordedItem) -> None:
        """Add one telemetry record to the data that this detector analyzes."""
        if self.history is None:
            self._detector.take(point)
        if self._error_budgets is not None and isinstance(point, TraceSpan):
            self._error_budgets.add(point)

    def poll(self, now_s: float) -> list[ReplayAlarm]:
        """Evaluate the data ingested so far and return the newly opened incidents."""
        opened = self._opened(now_s, self._detector.metrics_off())
        if now_s - self._checked_s >= CHECK_EVERY_S:
            self._checked_s = now_s
            burning = self._error_budgets.paging() if self._error_budgets is not None else []
            for service, burn in burning:
                if self._incidents.opens(now_s, service):
                    opened.append(ReplayAlarm(now_s, service, BURNING, burn))
            opened += self._opened(now_s, self._detector.going_wrong(now_s))
        return opened

    def _opened(self, now_s: float, anomalies: Iterable[DetectedAnomaly]) -> list[ReplayAlarm]:
        return [
            ReplayAlarm(now_s, anomaly.service, anomaly.signal, anomaly.nats, anomaly.since_s)
            for anomaly in anomalies
            if self._incidents.opens(now_s, anomaly.service)
        ]


class OwnDetector:
    """The engine's detection and forecasting for one recording."""

    def __init__(self, recording: TelemetryRecording) -> None:
        self._fleet = FleetDetector(recording) if recording.fleet is not None else None
        """The agents' live logic, used if our own recorder made the recording from a live fleet."""
        # A single service with one series has no peers, so it is compared only with its own
        # history.
        is_lone = len(recording.services) == 1 and self._fleet is None
        self._lone = SingleSeriesDetector() if is_lone else None
        self._name: tuple[str, str] | None = None
        self._system = MultiServiceDetector(recording)
        self._recording = recording
        self._runways = {
            (limit.service, limit.metric): TimeToLimitForecaster(limit.limit, is_above=limit.above)
            for limit in recording.limits
        }

    @property
    def scores(self) -> Sequence[float]:
        """The anomaly score of each sample for a single series. Empty if there are several series."""
        return self._lone.scores if self._lone else ()

    def read_along(self, history: History) -> None:
        """Read telemetry from the given shared store, if the detector for this recording can use it.

        Recordings of a live fleet or of a single metric have detectors that keep their own data.
        """
        if self._fleet is None and self._lone is None:
            self._system.read_along(history)

    def advance(
        self, now_s: float, points: Sequence[RecordedItem]
    ) -> Sequence[ReplayAlarm | ReplayForecast]:
        """Ingest the records and return the resulting alarms and forecasts."""
        alerts: list[ReplayAlarm | ReplayForecast] = []
        for point in points:
            if isinstance(point, MetricPoint):
                alerts += self._of_one(point)
                # Fleet recordings from earlier releases can be recognized only by their metric
                # names.
                if (
                    self._fleet is None
                    and point.metric[:5] == "link_"
                    and is_link_metric(point.metric)
                ):
                    self._fleet, self._lone = FleetDetector(self._recording), None
                    if self._system.history is not None:
                        self._system.history.set_subscriber(None)
            if self._fleet is not None:
                alerts += self._fleet.take(point)
            elif self._lone is None:
                self._system.take(point)
        if self._fleet is not None or self._lone is not None:
            return alerts
        return [*alerts, *self._system.poll(now_s)]

    def diagnose(self, history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
        """Return the root cause diagnosis for the recording.

        For a recording of a live fleet, this is the diagnosis that an agent reached during the
        replay, if any. Otherwise it is computed from all telemetry in ``history``.
        """
        fleet_answer = self._fleet.answer if self._fleet is not None else None
        return fleet_answer or own_diagnosis(history, question)

    def _of_one(self, point: MetricPoint) -> list[ReplayAlarm | ReplayForecast]:
        name = (point.service, point.metric)
        runway = self._runways.get(name)
        crossing = runway.step(point.t, point.value) if runway else None
        alerts: list[ReplayAlarm | ReplayForecast] = []
        if crossing is not None:
            alerts.append(ReplayForecast(point.t, *name, crossing.left_s))
        self._name = self._name or name
        if name != self._name:
            self._lone = None
        alarm = self._lone.take(point) if self._lone else None
        return [*alerts, alarm] if alarm is not None else alerts


def watch(recording: TelemetryRecording) -> OwnDetector:
    """Create a new detector for ``recording``."""
    return OwnDetector(recording)


def own_diagnosis(
    history: History,
    question: DiagnosisQuery,
    weights: Mapping[EvidenceKind, float] = EVIDENCE_WEIGHTS,
) -> DiagnosisAnswer:
    """Diagnose the root cause with the engine's own method."""
    found = find_root_cause(
        history,
        question.since_s,
        question.now_s,
        question.page,
        is_onset_known=question.is_fault_start,
        weights=weights,
    )
    began_s = onset_s(history, found.ranking.suspects, question.page, found.stretch)
    return DiagnosisAnswer(
        tuple(RankedService(suspect.service, suspect.score) for suspect in found.ranking.suspects),
        found.confidence,
        blame(history, found.ranking, question.page, began_s).ref,
    )
