"""Selection of the metrics that justify a page: latency, availability and failures. No I/O.

Resource usage and traffic leave their baseline every night on healthy systems. They are used for
diagnosis, and for forecasts where there is a limit. Counters of time and of successes follow
traffic, so they are ignored too. Failure counts get an offset, so that a few failures against a
baseline of zero are not an anomaly.
"""

import re

from msgspec.structs import replace

from engine.agents.analysis.detection.cusum_table import MAX_KINDS
from engine.agents.analysis.diagnosis.families import MetricCategory, family
from engine.observe.telemetry.records import MetricPoint

NEGLIGIBLE_FAILURES = 10.0
"""Number of failures per step that is negligible, whatever the baseline."""
SMALL_SHARE = 0.05
_SHARE = re.compile(r"ratio|share|rate|fraction|percent|pct", re.IGNORECASE)
_UNIT = re.compile(r"(?<![a-z])(?:(?:milli)?seconds|(?:up)?time|ms)(?![a-z])", re.IGNORECASE)
"""Words that appear in the names of timestamps and ages as well as of latencies."""
_IMPACT_MEASURES = frozenset(
    {MetricCategory.LATENCY, MetricCategory.AVAILABILITY, MetricCategory.FAILURES}
)


class ImpactFilter:
    """Sample filter that keeps only metrics of user impact. Caches each metric's classification."""

    def __init__(self, step_s: float) -> None:
        self._step_s = step_s
        self._measures: dict[str, MetricCategory] = {}

    def wants(self, metric: str) -> bool:
        """Check whether the metric's name indicates latency, availability or failures."""
        return self.measure(metric) in _IMPACT_MEASURES

    def of(self, point: MetricPoint, *, is_rate: bool) -> MetricPoint | None:
        """Return the metric sample that the detector should score, or None to skip the sample.

        ``is_rate`` is true if the value is a counter's per-second rate.
        """
        match self.measure(point.metric):
            case MetricCategory.LATENCY:
                return None if is_rate else point
            case MetricCategory.AVAILABILITY:
                return point if not is_rate and 0.0 <= point.value <= 1.0 else None
            case MetricCategory.FAILURES if is_rate:
                return replace(point, value=point.value + NEGLIGIBLE_FAILURES / self._step_s)
            case MetricCategory.FAILURES:
                few = SMALL_SHARE if _SHARE.search(point.metric) else NEGLIGIBLE_FAILURES
                return replace(point, value=point.value + few)
            case _:
                return None

    def measure(self, metric: str) -> MetricCategory:
        """Classify a metric by the words in its name."""
        found = self._measures.get(metric)
        if found is None:
            if len(self._measures) >= MAX_KINDS:
                self._measures.clear()
            found = self._measures[metric] = family(_UNIT.sub("", metric)).measure
        return found
