"""Simple published detectors that serve as baselines for the engine's detector."""

from collections import deque
from collections.abc import Sequence

import numpy as np

from engine.agents.analysis.detection.incidents import IncidentGrouper
from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording
from engine.observe.telemetry.records import MetricPoint
from lab.evaluation.baselines.events import spans_and_logs
from lab.evaluation.method_types import DiagnosisQuery, ReplayAlarm, ReplayForecast

EWMA_WEIGHT = 0.01
MIN_Z, MIN_METRICS = 8.0, 2
"""The setting used in docs/design/detection.md: two metrics of a service with a z-score above eight."""
WARM_UP = 20
SPANS_MIN_Z = 10.0
"""Tuned on the Nezha Train-Ticket data set."""
SPANS_WARM_UP_S, SPANS_CHECK_EVERY_S, SPANS_WINDOW_S = 300.0, 30.0, 120.0
LINE_SAMPLES, HORIZON_SAMPLES = 90, 60
"""Window length and forecast horizon of ``predict_linear`` in samples, tuned on the episodes."""


class _Average:
    """Exponentially weighted mean and mean absolute deviation of one signal."""

    def __init__(self) -> None:
        self.mean = self.spread = 0.0
        self.seen = 0

    def z(self, value: float) -> float:
        """Return the z-score of ``value``, then update the estimates with it."""
        off = value - self.mean
        z = off / (1.4826 * self.spread + 0.02 * abs(self.mean) + 1e-9) if self.seen else 0.0
        rate = max(EWMA_WEIGHT, 1.0 / (self.seen + 1))
        self.mean += rate * off
        self.spread += rate * (abs(off) - self.spread)
        self.seen += 1
        return z


class EwmaZ:
    """A detector based on the deviation from an exponentially weighted mean (Roberts 1959)."""

    def __init__(
        self,
        recording: TelemetryRecording,
        min_z: float = MIN_Z,
        min_metrics: int = MIN_METRICS,
    ) -> None:
        self._min_z, self._min_metrics = min_z, min_metrics
        self._signals: dict[tuple[str, str], _Average] = {}
        self._incidents = IncidentGrouper((), recording.step_s)
        self._is_lone = len(recording.services) == 1
        self._scores: list[float] = []

    @property
    def scores(self) -> Sequence[float]:
        """The absolute z-score of each sample if the recording has a single series, else empty."""
        return self._scores if self._is_lone else ()

    def advance(
        self, now_s: float, points: Sequence[RecordedItem]
    ) -> Sequence[ReplayAlarm | ReplayForecast]:
        """Return an alarm if enough metrics of one service are anomalous at the same time."""
        outliers: dict[str, list[tuple[float, str]]] = {}
        for point in points:
            if not isinstance(point, MetricPoint):
                continue
            signal = self._signals.setdefault((point.service, point.metric), _Average())
            z = abs(signal.z(point.value))
            self._scores.append(z)
            self._is_lone = self._is_lone and len(self._signals) == 1
            if signal.seen > WARM_UP and z > self._min_z:
                outliers.setdefault(point.service, []).append((z, point.metric))
        wanted = 1 if self._is_lone else self._min_metrics
        for service, found in outliers.items():
            if len(found) >= wanted and self._incidents.opens(now_s, service):
                z, metric = max(found)
                return [ReplayAlarm(now_s, service, metric, z)]
        return ()


class SpansLogsZ:
    """A detector that compares the last two minutes of spans and error logs with the past.

    It runs twice a minute.
    """

    scores: Sequence[float] = ()

    def __init__(self, recording: TelemetryRecording) -> None:
        self._history = History(recording.services, recording.calls)
        self._incidents = IncidentGrouper((), recording.step_s)
        self._checked_s = float("-inf")

    def advance(
        self, now_s: float, points: Sequence[RecordedItem]
    ) -> Sequence[ReplayAlarm | ReplayForecast]:
        """Return an alarm for the most anomalous service if its score reaches the threshold."""
        for point in points:
            if not isinstance(point, MetricPoint):
                self._history.add(point)
        began_s = self._history.spans_from_s
        if began_s is None or now_s - began_s < SPANS_WARM_UP_S:
            return ()
        if now_s - self._checked_s < SPANS_CHECK_EVERY_S:
            return ()
        self._checked_s = now_s
        question = DiagnosisQuery(now_s - SPANS_WINDOW_S, now_s, is_fault_start=True)
        first = next(iter(spans_and_logs(self._history, question).ranking), None)
        if first is None or first.score < SPANS_MIN_Z:
            return ()
        if not self._incidents.opens(now_s, first.service):
            return ()
        return [ReplayAlarm(now_s, first.service, "spans and logs", first.score)]


class PredictLinear:
    """Prometheus' ``predict_linear``: extrapolation of a least-squares fit to recent samples."""

    scores: Sequence[float] = ()

    def __init__(self, recording: TelemetryRecording) -> None:
        self._step_s = recording.step_s
        self._limits = {(limit.service, limit.metric): limit for limit in recording.limits}
        self._past: dict[tuple[str, str], deque[float]] = {}

    def advance(
        self, now_s: float, points: Sequence[RecordedItem]
    ) -> Sequence[ReplayAlarm | ReplayForecast]:
        """Return a forecast for each series whose trend reaches its limit within the horizon."""
        forecasts = []
        for point in points:
            if not isinstance(point, MetricPoint):
                continue
            name = (point.service, point.metric)
            limit = self._limits.get(name)
            if limit is None:
                continue
            past = self._past.setdefault(name, deque(maxlen=LINE_SAMPLES))
            past.append(point.value)
            if len(past) < LINE_SAMPLES:
                continue
            offsets = np.arange(LINE_SAMPLES) - (LINE_SAMPLES - 1)
            slope, level = np.polyfit(offsets, np.asarray(past), 1)
            towards = slope if limit.above else -slope
            headroom = (limit.limit - level) * (1.0 if limit.above else -1.0)
            if towards > 0.0 < headroom <= towards * HORIZON_SAMPLES:
                eta_s = float(headroom / towards) * self._step_s
                forecasts.append(ReplayForecast(point.t, *name, eta_s))
        return forecasts
