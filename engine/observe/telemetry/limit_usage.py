"""Usage of a limited resource, taken from all series of its metric. No I/O.

Prometheus adds ``instance`` and ``job`` labels, and OTLP gauges have attributes, so one limited
metric can arrive as several series. The series with the highest usage counts.
"""

from collections.abc import Mapping
from typing import Protocol

from engine.core.types import SignalKind
from engine.observe.telemetry.records import MetricKind, MetricPoint

STALE_AFTER_S = 120.0
"""A series without samples for this long is dropped, because its process has probably exited."""
MAX_SERIES = 1_000
"""Maximum number of series per limit. Further series are ignored."""


class ResourceLimitSpec(Protocol):
    """A configured limit for a metric (``engine.config.loader.MetricLimitConfig``)."""

    @property
    def kind(self) -> SignalKind:
        """The type of resource that is limited."""
        ...

    @property
    def limit(self) -> float:
        """The value at which the resource is exhausted."""
        ...


class LimitUsage:
    """Tracks how close each metric that has a configured limit is to that limit."""

    def __init__(self, bounds: Mapping[tuple[str, str], ResourceLimitSpec]) -> None:
        """Create a tracker for the given resource limits, keyed by service and metric."""
        self._bounds = bounds
        self._shares: dict[tuple[str, str], dict[tuple[str, str], tuple[float, float]]] = {}
        """Time and share of the latest sample, by limit and then by series and process."""

    @property
    def met(self) -> frozenset[tuple[str, str]]:
        """The (service, metric) pairs that have a configured limit and have received samples."""
        return frozenset(self._shares)

    def take(self, point: MetricPoint) -> tuple[SignalKind, float] | None:
        """Record a metric sample, and return its resource type and the fraction of its limit in use.

        If the metric has several series, the highest usage counts. Return None if it has no limit.
        """
        if not self._bounds or point.kind is not MetricKind.GAUGE:
            return None
        names = (point.metric, point.metric.partition("{")[0])
        limit = next(
            ((point.service, it) for it in names if (point.service, it) in self._bounds), None
        )
        if limit is None:
            return None
        bound, known = self._bounds[limit], self._shares.get(limit, {})
        known = {key: it for key, it in known.items() if it[0] > point.t - STALE_AFTER_S}
        series = (point.metric, point.source)
        if series in known or len(known) < MAX_SERIES:
            known[series] = (point.t, point.value / bound.limit)
        self._shares[limit] = known
        return bound.kind, max(share for _, share in known.values())
