"""A method that reports all anomalies with their strength, for tuning the threshold. No I/O."""

from collections.abc import Sequence

from engine.analysis.detection.detector import Detector
from engine.telemetry.history import History
from engine.telemetry.recording import Recording, Told
from lab.evaluation.method_types import Alarm, Answer, Question
from lab.evaluation.own_detector import LOOK_EVERY_S

LEAST_STRENGTH = 0.7
"""Weaker anomalies are not reported. A strength of 1 opens an incident."""


class Signs:
    """A detector that reports every anomaly instead of opening incidents."""

    scores: Sequence[float] = ()

    def __init__(self, recording: Recording) -> None:
        self._detector = Detector(
            recording.services, recording.calls, recording.step_s, enough=LEAST_STRENGTH
        )
        self._looked_s = float("-inf")

    def advance(self, now_s: float, points: Sequence[Told]) -> Sequence[Alarm]:
        """Ingest the records and return the current anomalies, with their strength as the score."""
        for point in points:
            self._detector.take(point)
        signs = list(self._detector.metrics_off())
        if now_s - self._looked_s >= LOOK_EVERY_S:
            self._looked_s = now_s
            signs += self._detector.going_wrong(now_s)
        return [Alarm(now_s, s.service, s.signal, s.strength, s.since_s) for s in signs]


def undiagnosed(history: History, question: Question) -> Answer:
    """Return an empty diagnosis, because an anomaly is not yet an incident."""
    return Answer()
