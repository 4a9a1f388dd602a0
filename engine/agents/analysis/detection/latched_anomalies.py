"""Latching that keeps a confirmed metric anomaly active until the metric improves. No I/O.

The baseline covers 15 minutes. After some minutes a fault becomes part of it, and the service would
look healthy although nothing has changed. A confirmed anomaly is therefore compared with the
metric's value at confirmation.
"""

from collections.abc import Container
from typing import NamedTuple

from engine.agents.analysis.detection.bursts import MAX_BURST_BINS
from engine.agents.analysis.detection.detector import DetectedAnomaly
from engine.agents.analysis.detection.impact_filter import ImpactFilter
from engine.agents.analysis.diagnosis.families import MetricCategory
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.records import MetricPoint

RELEASE_SHARE = 0.6
"""An anomaly is released when its metric falls below this share of the value at confirmation."""
MAX_LATCHED_S = MAX_BURST_BINS * BIN_S
"""Time after which a latched anomaly becomes the new baseline, as for requests."""
STALE_AFTER_S = 60.0
"""An anomaly expires if no new data confirms it for this long."""
MAX_ACTIVE_ANOMALIES = 64


class _LatchedLevel(NamedTuple):
    """A latched anomaly and the metric value that later samples are compared with."""

    anomaly: DetectedAnomaly
    since_s: float
    last_seen_s: float
    believed: float | None = None
    """Severity of the first sample after confirmation, or None until that sample arrives."""


class LatchedAnomalies:
    """Sample filter that wraps ``ImpactFilter`` and tracks the metrics of confirmed anomalies."""

    def __init__(self, harm: ImpactFilter) -> None:
        self._harm = harm
        self._levels: dict[tuple[str, str], _LatchedLevel] = {}

    def wants(self, metric: str) -> bool:
        """Check whether the metric with this name should be scored."""
        return self._harm.wants(metric)

    def of(self, point: MetricPoint, *, is_rate: bool) -> MetricPoint | None:
        """Return the metric sample that the anomaly detector should score, or None to skip the sample."""
        judged = self._harm.of(point, is_rate=is_rate)
        if judged is not None and self._levels:
            self._compare(judged)
        return judged

    def _compare(self, point: MetricPoint) -> None:
        signal = (point.service, point.metric)
        level = self._levels.get(signal)
        if level is None:
            return
        is_share_of_good = self._harm.measure(point.metric) is MetricCategory.AVAILABILITY
        bad = 1.0 - point.value if is_share_of_good else point.value
        believed = bad if level.believed is None else level.believed
        if bad < RELEASE_SHARE * believed:
            del self._levels[signal]
        else:
            self._levels[signal] = level._replace(last_seen_s=point.t, believed=believed)

    def forget(self, keep: Container[str] = ()) -> None:
        """Release all latched anomalies, except those of the services in ``keep``."""
        self._levels = {signal: it for signal, it in self._levels.items() if signal[0] in keep}

    def hold(self, anomaly: DetectedAnomaly, now_s: float) -> None:
        """Keep a newly confirmed metric anomaly active ("latched") until the metric improves."""
        signal = (anomaly.service, anomaly.signal)
        if signal not in self._levels and len(self._levels) < MAX_ACTIVE_ANOMALIES:
            self._levels[signal] = _LatchedLevel(anomaly, now_s, now_s)

    def active_anomalies(self, now_s: float) -> list[DetectedAnomaly]:
        """Drop expired anomalies and return those that are still latched."""
        self._levels = {
            signal: level
            for signal, level in self._levels.items()
            if now_s - level.since_s <= MAX_LATCHED_S and now_s - level.last_seen_s <= STALE_AFTER_S
        }
        return [level.anomaly for level in self._levels.values()]
