"""An evaluation method that reports every anomaly with its score, to tune the threshold. No I/O."""

from collections.abc import Sequence

from engine.agents.analysis.detection.detector import AnomalyDetector
from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording
from lab.evaluation.method_types import DiagnosisAnswer, DiagnosisQuery, ReplayAlarm
from lab.evaluation.own_detector import CHECK_EVERY_S

MIN_STRENGTH = 0.7
"""Weaker anomalies are not reported. A strength of 1 opens an incident."""


class AnomalyReporter:
    """A detector that reports every anomaly instead of opening incidents."""

    scores: Sequence[float] = ()

    def __init__(self, recording: TelemetryRecording) -> None:
        self._detector = AnomalyDetector(
            recording.services, recording.calls, recording.step_s, enough=MIN_STRENGTH
        )
        self._checked_s = float("-inf")

    def advance(self, now_s: float, points: Sequence[RecordedItem]) -> Sequence[ReplayAlarm]:
        """Ingest the telemetry records and return an alarm for each current anomaly.

        An alarm's score is the anomaly's score as a multiple of the threshold for an incident.
        """
        for point in points:
            self._detector.take(point)
        anomalies = list(self._detector.metrics_off())
        if now_s - self._checked_s >= CHECK_EVERY_S:
            self._checked_s = now_s
            anomalies += self._detector.going_wrong(now_s)
        return [ReplayAlarm(now_s, s.service, s.signal, s.strength, s.since_s) for s in anomalies]


def no_diagnosis(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
    """Return an empty diagnosis, because an anomaly is not yet an incident."""
    return DiagnosisAnswer()
