"""Merging of replicas' counters into one series per service, by summing their increases. No I/O.

Each replica reports its own total. Treated as one series, the values would jump between replicas
and hide both rates and faults.
"""

from collections.abc import Sequence

import msgspec

from engine.observe.telemetry.records import MetricKind, MetricPoint

MAX_SERIES = 100_000
"""Maximum number of per-process series. Further points are passed through unchanged and counted."""
ENDED_S = 900.0
"""At the series limit, processes without samples for this long are dropped."""


class ReplicaSums:
    """Sums the counters of a service's replicas. A single process's values are unchanged."""

    def __init__(self) -> None:
        self.dropped = 0
        """Number of points that were not summed because of ``MAX_SERIES``."""
        self._totals: dict[tuple[str, str], tuple[float, float]] = {}
        """Latest timestamp and total, by service and metric."""
        self._last: dict[tuple[str, str, str], tuple[float, float]] = {}
        """Latest timestamp and value, by service, metric and process."""
        self._since_s: dict[tuple[str, str], float] = {}
        """Time of the first sample, by service and process."""

    def summed(self, points: Sequence[MetricPoint]) -> list[MetricPoint]:
        """Return the points sorted by time, with counters and deltas replaced by the service's total."""
        return [self._summed(point) for point in sorted(points, key=lambda point: point.t)]

    def _summed(self, point: MetricPoint) -> MetricPoint:
        if point.kind is MetricKind.DELTA:
            return self._added(point)
        if point.kind is not MetricKind.COUNTER or not point.source:
            return point
        process = (point.service, point.metric, point.source)
        last = self._last.get(process)
        if last is None and not self._has_room(point.t):
            self.dropped += 1
            return point
        self._last[process] = (point.t, point.value)
        since_s = self._since_s.setdefault((point.service, point.source), point.t)
        at_s, total = self._totals.get((point.service, point.metric), (point.t, None))
        if total is None:
            total = point.value
        elif last is not None:
            total += point.value - last[1] if point.value >= last[1] else point.value
        elif since_s < point.t:
            # A new series of a known process, such as its first error, counts from 0.
            total += point.value
        at_s = max(at_s, point.t)
        self._totals[point.service, point.metric] = (at_s, total)
        return msgspec.structs.replace(point, t=at_s, value=total, source="")

    def _added(self, point: MetricPoint) -> MetricPoint:
        """Convert a delta to a cumulative counter, which can be resampled at any interval."""
        key = (point.service, point.metric)
        if key not in self._totals and len(self._totals) >= MAX_SERIES:
            self.dropped += 1
            return point
        at_s, total = self._totals.get(key, (point.t, 0.0))
        at_s, total = max(at_s, point.t), total + point.value
        self._totals[key] = (at_s, total)
        return msgspec.structs.replace(
            point, t=at_s, value=total, kind=MetricKind.COUNTER, source=""
        )

    def _has_room(self, now_s: float) -> bool:
        if len(self._last) >= MAX_SERIES:
            over_s = now_s - ENDED_S
            self._last = {key: last for key, last in self._last.items() if last[0] >= over_s}
            speaking = {(service, source) for service, _, source in self._last}
            counted = {(service, metric) for service, metric, _ in self._last}
            self._since_s = {key: at for key, at in self._since_s.items() if key in speaking}
            self._totals = {key: total for key, total in self._totals.items() if key in counted}
        return len(self._last) < MAX_SERIES
