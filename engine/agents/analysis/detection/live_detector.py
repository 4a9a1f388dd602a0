"""Anomaly detection for a live fleet: the active anomalies and their probabilities. No I/O.

This wraps the detector that is used on recordings, with two differences. Scores are capped just
above the confirmation threshold, so two healthy time bins clear an anomaly. An anomaly is confirmed
only when a false alarm is much less likely than a real fault.
"""

from collections.abc import Iterable, Sequence
from math import exp, log

from engine.agents.analysis.detection.cusum_table import ERROR_LOG_SPIKE, FAILED
from engine.agents.analysis.detection.detector import MIN_STEP_S, AnomalyDetector, DetectedAnomaly
from engine.agents.analysis.detection.impact_filter import ImpactFilter
from engine.agents.analysis.detection.latched_anomalies import (
    MAX_ACTIVE_ANOMALIES,
    STALE_AFTER_S,
    LatchedAnomalies,
)
from engine.agents.analysis.detection.metric_groups import GroupOutliers
from engine.agents.analysis.detection.persistence import FALSE_ALARMS_PER_SERVICE_DAY, THRESHOLD
from engine.agents.analysis.detection.requests import MISSING
from engine.agents.analysis.diagnosis.families import MetricCategory
from engine.core.types import SignalKind
from engine.observe.telemetry.active_anomalies import ActiveAnomaly
from engine.observe.telemetry.history import History
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan

EVALUATE_EVERY_S = 1.0
FAULTS_PER_SERVICE_DAY = 0.01
"""Assumed rate of real faults: one per service every 100 days."""
CONFIRMATION_ODDS = 19.0
"""Odds that a confirmed anomaly is real (95 %)."""
CONFIRM_REQUESTS_NATS = THRESHOLD + log(
    CONFIRMATION_ODDS * FALSE_ALARMS_PER_SERVICE_DAY / FAULTS_PER_SERVICE_DAY
)
"""Score that confirms a request or log anomaly: 16.2 nats, or seven almost entirely bad bins."""
CONFIRM_METRICS_NATS = 12.0
"""Score that confirms a metric anomaly. Reaching it takes at least five steps.

A simulated healthy fleet with varying latency and error bursts of up to two minutes exceeded it
0.004 times per service-day.
"""
HEADROOM_NATS = 1.5
"""Scores are capped this many nats above the confirmation threshold."""
ROW_PARTS_PER_EVALUATION = 2

_Key = tuple[str, str, str]
_KINDS = {FAILED: SignalKind.ERRORS, MISSING: SignalKind.TRAFFIC, ERROR_LOG_SPIKE: SignalKind.LOGS}


class _CappedScore:
    """The score of one anomaly, with an upper limit so that it falls quickly on recovery."""

    __slots__ = ("anomaly", "confirmed_s", "nats", "raw_nats")

    def __init__(self, anomaly: DetectedAnomaly) -> None:
        self.anomaly = anomaly
        self.raw_nats = self.nats = 0.0
        self.confirmed_s = 0.0

    def update(self, anomaly: DetectedAnomaly, max_nats: float) -> None:
        """Update this capped score by how much the anomaly's raw score has changed since the previous call.

        The capped score stays between 0 and the given maximum.
        """
        self.nats = min(max_nats, max(0.0, self.nats + anomaly.nats - self.raw_nats))
        self.raw_nats, self.anomaly = anomaly.nats, anomaly


class LiveDetector:
    """Anomaly detector for a live fleet (``engine.observe.telemetry.active_anomalies.AnomalySource``)."""

    def __init__(self, services: Sequence[str], calls: Iterable[tuple[str, str]]) -> None:
        self._harm = ImpactFilter(MIN_STEP_S)
        self._held = LatchedAnomalies(self._harm)
        self._detector = AnomalyDetector(services, calls, MIN_STEP_S, self._held)
        self._requests: dict[_Key, _CappedScore] = {}
        self._metrics: dict[int, dict[_Key, _CappedScore]] = {}
        """Scores from the latest row of samples, by service group."""
        self._checked_s = float("-inf")
        self._active_anomalies: list[ActiveAnomaly] = []

    @property
    def dropped(self) -> int:
        """Number of records dropped because of volume or cardinality limits."""
        return self._detector.dropped

    def read_along(self, history: History) -> None:
        """Subscribe to all telemetry that ``history`` receives from now on."""
        self._detector.read_along(history)

    def take(self, record: MetricPoint | LogRecord | TraceSpan, times: int = 1) -> None:
        """Feed one telemetry record to the detector directly, instead of through a ``History`` subscription.

        For a log line, ``times`` is the number of repeats.
        """
        self._detector.take(record, times)

    def follow(self, services: Sequence[str], calls: Iterable[tuple[str, str]]) -> None:
        """Make the detector monitor the given services from now on. Those that remain keep their state."""
        self._detector.follow(services, calls)
        names = frozenset(services)
        for group, scores in self._metrics.items():
            self._metrics[group] = {key: it for key, it in scores.items() if key[0] in names}
        self._held.forget(keep=names)
        self._checked_s = float("-inf")

    def active_anomalies(self, now_s: float) -> Sequence[ActiveAnomaly]:
        """Return the active anomalies, most likely first. The result is cached for one second."""
        if 0.0 <= now_s - self._checked_s < EVALUATE_EVERY_S:
            return self._active_anomalies
        self._checked_s = now_s
        # Score only a few row parts per call to avoid blocking. Rows arrive many calls apart.
        for judged in self._detector.metrics_judged(ROW_PARTS_PER_EVALUATION):
            self._ingest_metrics(judged, now_s)
        self._update_request_scores(now_s)
        found = [
            ActiveAnomaly(
                strength.anomaly.service,
                _KINDS.get(strength.anomaly.signal, SignalKind.LATENCY),
                "",
                _likelihood(strength.nats, CONFIRM_REQUESTS_NATS),
                strength.anomaly.since_s,
            )
            for strength in self._requests.values()
            if now_s - strength.confirmed_s <= STALE_AFTER_S
        ]
        found += self._of_metrics(now_s)
        found.sort(key=lambda anomaly: (-anomaly.likelihood, anomaly.service, anomaly.kind))
        self._active_anomalies = found[:MAX_ACTIVE_ANOMALIES]
        return self._active_anomalies

    def _ingest_metrics(self, judged: GroupOutliers, now_s: float) -> None:
        """Replace the anomaly scores of a group of services with those of its latest metric samples."""
        before = self._metrics.get(judged.group, {})
        scores: dict[_Key, _CappedScore] = {}
        for outlier in judged.standouts:
            anomaly = self._detector.sign_of(outlier, judged.at_s)
            # The score belongs to the service, whichever metric deviates most.
            key = (anomaly.service, "", "")
            scores[key] = strength = before.get(key) or _CappedScore(anomaly)
            strength.update(anomaly, CONFIRM_METRICS_NATS + HEADROOM_NATS)
            strength.confirmed_s = now_s
            if strength.nats >= CONFIRM_METRICS_NATS:
                self._held.hold(anomaly, now_s)
        self._metrics[judged.group] = scores

    def _update_request_scores(self, now_s: float) -> None:
        """Update the scores of request and log anomalies, which change with each new time bin."""
        scores: dict[_Key, _CappedScore] = {}
        for anomaly in self._detector.going_wrong(now_s):
            key = (anomaly.service, anomaly.signal, anomaly.detail)
            if key in scores:
                continue  # Sorted by score, so a duplicate is weaker.
            scores[key] = strength = self._requests.get(key) or _CappedScore(anomaly)
            if anomaly.nats != strength.raw_nats:
                strength.confirmed_s = now_s
            strength.update(anomaly, CONFIRM_REQUESTS_NATS + HEADROOM_NATS)
        self._requests = scores

    def _of_metrics(self, now_s: float) -> list[ActiveAnomaly]:
        nats = [
            (anomaly, CONFIRM_METRICS_NATS + HEADROOM_NATS)
            for anomaly in self._held.active_anomalies(now_s)
        ]
        held = {anomaly.service for anomaly, _ in nats}
        nats += [
            (strength.anomaly, strength.nats)
            for strengths in self._metrics.values()
            for strength in strengths.values()
            if now_s - strength.confirmed_s <= STALE_AFTER_S
            and strength.anomaly.service not in held
        ]
        return [self._of_metric(anomaly, each) for anomaly, each in nats]

    def _of_metric(self, anomaly: DetectedAnomaly, nats: float) -> ActiveAnomaly:
        is_slow = self._harm.measure(anomaly.signal) is MetricCategory.LATENCY
        kind = SignalKind.LATENCY if is_slow else SignalKind.ERRORS
        likelihood = _likelihood(nats, CONFIRM_METRICS_NATS)
        return ActiveAnomaly(anomaly.service, kind, anomaly.signal, likelihood, anomaly.since_s)


def _likelihood(nats: float, sure: float) -> float:
    """Convert an anomaly score to the probability that the anomaly is real.

    The confirmation threshold (``sure``) is the score that maps to 95 %.
    """
    return 1.0 / (1.0 + exp(sure - nats) / CONFIRMATION_ODDS)
