"""Conversion of declared and inferred counters to per-second rates. No I/O.

Live sources declare their counters, but third-party recordings do not. A metric is inferred to be a
counter if it has a Prometheus counter suffix (``_total``, ``_count``, ``_sum``, ``_bucket``) and
does not decrease. A later decrease is a reset, after which the value itself is the increase, as in
Prometheus. ``Rates`` converts a stream of samples, and ``as_rate_series`` a whole series.
"""

import re
from array import array

import numpy as np
from msgspec.structs import replace

from engine.observe.telemetry.history import MetricSeries
from engine.observe.telemetry.records import MetricKind, MetricPoint

MIN_SAMPLES = 5
"""Number of non-decreasing samples needed to infer a counter. These samples are withheld."""
_TOTAL = re.compile(r"(?:^|[_.])(?:total|count|sum|bucket)(?:$|[.{])", re.IGNORECASE)
MAX_SIGNALS = 50_000
MAX_RESETS_SHARE = 0.05
"""Maximum share of a counter's samples that are resets. A reset must drop by more than half."""


class _Total:
    """The state of one service's metric whose name suggests a counter."""

    __slots__ = ("at_s", "is_gauge", "seen", "value")

    def __init__(self, point: MetricPoint) -> None:
        self.at_s, self.value = point.t, point.value
        self.seen = 1
        self.is_gauge = False


class Rates:
    """Converts counter samples to rates. Other samples pass through unchanged."""

    def __init__(self) -> None:
        self._is_total: dict[str, bool] = {}
        self._totals: dict[tuple[str, str], _Total] = {}

    def of(self, point: MetricPoint) -> MetricPoint | None:
        """Return the metric sample ``point``, converted to a per-second rate if it is a counter.

        Return None for the first few samples of a possible counter, until its type is known.
        """
        if point.kind is MetricKind.COUNTER:
            return self._of_total(point)
        named = self._is_total.get(point.metric)
        if named is None:
            named = self._is_total[point.metric] = _TOTAL.search(point.metric) is not None
        return self._of_total(point) if named else point

    def _of_total(self, point: MetricPoint) -> MetricPoint | None:
        key = (point.service, point.metric)
        total = self._totals.get(key)
        if total is None:
            if len(self._totals) >= MAX_SIGNALS:
                return point
            self._totals[key] = _Total(point)
            return None
        if total.is_gauge:
            return point
        fell, rise = point.value < total.value, point.value - total.value
        passed_s = point.t - total.at_s
        total.at_s, total.value = point.t, point.value
        total.seen += 1
        if total.seen <= MIN_SAMPLES:
            total.is_gauge = fell
            return point if fell else None
        if passed_s <= 0.0:
            return None
        return replace(point, value=(point.value if fell else rise) / passed_s)


def as_rate_series(metric: str, series: MetricSeries) -> MetricSeries:
    """Return ``series`` as per-second rates if it is a counter, or else unchanged."""
    is_total = series.is_counter or _TOTAL.search(metric) is not None
    if not is_total or len(series.values) <= MIN_SAMPLES:
        return series
    values = np.array(series.values)
    rises, passed_s = np.diff(values), np.diff(np.array(series.times_s))
    fell = rises < 0.0
    resets = int(np.count_nonzero(fell))
    is_reset = values[1:][fell] < values[:-1][fell] / 2.0
    if resets > MAX_RESETS_SHARE * len(values) or not is_reset.all() or values.min() < 0.0:
        return series
    kept = passed_s > 0.0
    increases = np.where(fell, values[1:], rises)
    found = MetricSeries()
    found.times_s = array("d", np.array(series.times_s)[1:][kept].tobytes())
    found.values = array("d", (increases[kept] / passed_s[kept]).tobytes())
    return found
