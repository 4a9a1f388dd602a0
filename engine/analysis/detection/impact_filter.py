"""Selection of the metrics that justify a page: latency, availability and failures. No I/O.

Resource usage and traffic leave their baseline every night on healthy systems. They are used for
diagnosis, and for forecasts where there is a limit. Counters of time and of successes follow
traffic, so they are ignored too. Failure counts get an offset, so that a few failures against a
baseline of zero are not an anomaly.
"""

import re

from msgspec.structs import replace

from engine.analysis.detection.cusum_table import MOST_KINDS
from engine.analysis.diagnosis.families import Measure, family
from engine.telemetry.records import Point

FEW_FAILURES = 10.0
"""Number of failures per step that is negligible, whatever the baseline."""
SMALL_SHARE = 0.05
_SHARE = re.compile(r"ratio|share|rate|fraction|percent|pct", re.IGNORECASE)
_UNIT = re.compile(r"(?<![a-z])(?:(?:milli)?seconds|(?:up)?time|ms)(?![a-z])", re.IGNORECASE)
"""Words that appear in the names of timestamps and ages as well as of latencies."""
_HARM = frozenset({Measure.LATENCY, Measure.AVAILABILITY, Measure.FAILURES})


class Harm:
    """Sample filter that keeps only metrics of user impact. Caches each metric's classification."""

    def __init__(self, step_s: float) -> None:
        self._step_s = step_s
        self._measures: dict[str, Measure] = {}

    def wants(self, metric: str) -> bool:
        """Check whether the metric's name indicates latency, availability or failures."""
        return self.measure(metric) in _HARM

    def of(self, point: Point, *, is_rate: bool) -> Point | None:
        """Return the sample to score, or None. ``is_rate`` marks a counter's per-second rate."""
        match self.measure(point.metric):
            case Measure.LATENCY:
                return None if is_rate else point
            case Measure.AVAILABILITY:
                return point if not is_rate and 0.0 <= point.value <= 1.0 else None
            case Measure.FAILURES if is_rate:
                return replace(point, value=point.value + FEW_FAILURES / self._step_s)
            case Measure.FAILURES:
                few = SMALL_SHARE if _SHARE.search(point.metric) else FEW_FAILURES
                return replace(point, value=point.value + few)
            case _:
                return None

    def measure(self, metric: str) -> Measure:
        """Classify a metric by the words in its name."""
        found = self._measures.get(metric)
        if found is None:
            if len(self._measures) >= MOST_KINDS:
                self._measures.clear()
            found = self._measures[metric] = family(_UNIT.sub("", metric)).measure
        return found
