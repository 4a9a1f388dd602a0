"""Counting of calls between services from request metrics. No I/O.

A counter's increase between two samples is spread over one sampling period, starting at its
arrival. The counts therefore keep moving between samples, whatever the source's period or clock
offset.
"""

from collections import deque
from collections.abc import Callable, Sequence, Sized
from math import inf
from typing import NamedTuple

from engine.core.types import ServiceName
from engine.observe.telemetry.calls import metric_dialects
from engine.observe.telemetry.calls.callees import Callees
from engine.observe.telemetry.calls.metric_dialects import (
    CallMetricPart,
    CallSeries,
    ReportingSide,
    first_label,
)
from engine.observe.telemetry.calls.outcomes import failed
from engine.observe.telemetry.calls.playout import LinkCounters, SourceLiveness
from engine.observe.telemetry.records import MetricKind, MetricPoint
from engine.observe.telemetry.service_names import ServiceNames

MAX_SERIES = 100_000
"""Maximum number of series, and of sources, tracked. At the limit, inactive ones are dropped."""
ENDED_MS = 900_000
MAX_CACHED_SERIES = 200_000
"""Maximum number of parsed series names in the cache."""
SILENT_PERIODS = 3
MIN_PERIOD_MS = 1_000
SLACK_MS = 500
"""Allowance for jitter. A tenth of the period is added, up to ``MAX_SLACK_MS`` in total."""
MAX_SLACK_MS = 2_000


class MetricSampleClock(SourceLiveness):
    """The sampling schedule of one metric of one process, whose series are sampled together."""

    __slots__ = ("begin_ms", "end_ms", "last_seen_ms", "newest_ms", "period_ms", "reaches")

    def __init__(self, at_ms: int, now_ms: int) -> None:
        super().__init__()
        self.newest_ms = at_ms
        self.last_seen_ms = now_ms
        self.period_ms = 0
        """Interval between samples, or 0 before the second sample."""
        self.begin_ms = self.end_ms = now_ms
        """The interval over which the latest sample's increase is spread."""
        self.reaches: deque[int] = deque(maxlen=8)
        """For recent samples, the age of the previous sample when each one arrived."""

    def sampled(self, at_ms: int, now_ms: int) -> None:
        """Record that a sample taken at ``at_ms`` arrived at ``now_ms``, and update the sampling period."""
        if at_ms <= self.newest_ms:
            return
        passed_ms = max(MIN_PERIOD_MS, at_ms - self.newest_ms)
        if not self.period_ms or passed_ms <= SILENT_PERIODS * self.period_ms:
            self.period_ms = passed_ms
            if now_ms != self.last_seen_ms:
                self.reaches.append(now_ms - self.newest_ms)
                self._follow()
        self.begin_ms = max(now_ms, self.end_ms)
        self.end_ms = max(self.begin_ms + MIN_PERIOD_MS, at_ms + self.lag_ms)
        self.newest_ms, self.last_seen_ms = at_ms, now_ms
        self.until_ms = now_ms + SILENT_PERIODS * self.period_ms

    def _follow(self) -> None:
        """Adjust the delay with which calls are counted, so that the next sample arrives just in time."""
        needed_ms = max(self.reaches)
        slack_ms = min(MAX_SLACK_MS, SLACK_MS + self.period_ms // 10)
        if not needed_ms <= self.lag_ms <= needed_ms + 2 * slack_ms:
            self.lag_ms = needed_ms + slack_ms


class _Series(NamedTuple):
    """The parsed meaning of one request metric series."""

    call_series: CallSeries
    failed: bool | None
    bound_ms: float
    """For a histogram bucket, its upper bound on the duration."""
    source: tuple[str, ...]
    """Identifies the series' source within its service."""

    @property
    def is_whole(self) -> bool:
        """Whether this is the ``+Inf`` bucket, which counts every call."""
        return self.call_series.part is CallMetricPart.BUCKET and self.bound_ms == inf


class MetricCalls:
    """Derives the call counts between each pair of services from their request metrics."""

    def __init__(
        self,
        names: ServiceNames,
        callees: Callees,
        latency_ms: int,
        link: Callable[[str, ServiceName], LinkCounters],
    ) -> None:
        """Create the tracker. Calls that take longer than ``latency_ms`` count as slow.

        The given function (``link``) returns the counters for a caller and a callee.
        """
        self.unknown = 0
        """Number of samples about services that are not in the manifest."""
        self.dropped = 0
        """Number of samples dropped because of ``MAX_SERIES``."""
        self._names = names
        self._callees = callees
        self._latency_ms = latency_ms
        self._link = link
        self._read: dict[str, _Series | None] = {}
        self._sources: dict[tuple[str, ...], MetricSampleClock] = {}
        self._last: dict[tuple[str, str, str], tuple[float, int]] = {}
        """The last value and its arrival time, by service, series and source."""
        self._bounds: dict[tuple[str, str], float] = {}
        """The smallest bucket bound at or above the latency limit, by service and metric."""

    def take(self, points: Sequence[MetricPoint], now_ms: int) -> None:
        """Add newly received metric ``points`` to the counts of calls between services."""
        known = [(point, series) for point in points if (series := self._series(point))]
        for point, series in known:
            if self._latency_ms <= series.bound_ms < inf:
                key = (point.service, series.call_series.name)
                self._bounds[key] = min(series.bound_ms, self._bounds.get(key, inf))
        for point, series in known:
            self._sample(point, series, now_ms)

    def _series(self, point: MetricPoint) -> _Series | None:
        """Return the parsed name and labels of a point's series, or None if it is no request counter."""
        if point.kind is MetricKind.GAUGE:
            return None
        if point.metric not in self._read:
            if len(self._read) >= MAX_CACHED_SERIES:
                self._read.clear()
            call_series = metric_dialects.read(point.metric)
            self._read[point.metric] = (
                None if call_series is None else _describe_series(point.metric, call_series)
            )
        return self._read[point.metric]

    def _sample(self, point: MetricPoint, series: _Series, now_ms: int) -> None:
        call_series = series.call_series
        bound_ms = self._bounds.get((point.service, call_series.name))
        if call_series.part is CallMetricPart.BUCKET and series.bound_ms not in (bound_ms, inf):
            return
        link = self._ends(point, call_series, now_ms)
        if link is None:
            self.unknown += 1
            return
        source = self._source(point, series, now_ms)
        more = None if source is None else self._increase(point, series, source, now_ms)
        if source is None or more is None:
            return
        counters, begin_ms, end_ms = self._link(*link), source.begin_ms, source.end_ms
        if call_series.part is CallMetricPart.CALLS or series.is_whole:
            # Prefer series with a status label to those that only count calls.
            who = (call_series.side, series.failed is None, call_series.priority, series.is_whole)
            bad = more if series.failed else 0.0
            counters.outcomes.track(who, source).grow(more, bad, begin_ms, end_ms)
        if call_series.part is CallMetricPart.CALLS or (series.is_whole and bound_ms is None):
            return
        late = (
            0.0 if call_series.part is CallMetricPart.TIME else more if series.is_whole else -more
        )
        busy_ms = more * call_series.to_ms if call_series.part is CallMetricPart.TIME else 0.0
        track = counters.times.track((call_series.side, call_series.priority), source)
        track.grow(late, busy_ms, begin_ms, end_ms)

    def _source(self, point: MetricPoint, series: _Series, now_ms: int) -> MetricSampleClock | None:
        """Return the sampling schedule of the process that reported ``point``, updated with its time.

        Return None if too many such schedules are tracked already.
        """
        key, at_ms = (point.service, point.source, *series.source), round(point.t * 1_000)
        source = self._sources.get(key)
        if source is None:
            if not self._has_room(self._sources, now_ms):
                return None
            source = self._sources[key] = MetricSampleClock(at_ms, now_ms)
        source.sampled(at_ms, now_ms)
        return source

    def _increase(
        self, point: MetricPoint, series: _Series, source: MetricSampleClock, now_ms: int
    ) -> float | None:
        """Return a series' increase since its last sample, or None if the interval is unknown."""
        if point.kind is MetricKind.DELTA:
            return max(0.0, point.value) if source.period_ms else None
        key = (point.service, point.metric, point.source)
        last = self._last.get(key)
        if last is None and not self._has_room(self._last, now_ms):
            return None
        self._last[key] = (point.value, now_ms)
        if last is None:
            # A new series of a known source, such as its first error, counts from 0.
            return point.value if source.period_ms else None
        if point.value >= last[0]:
            return point.value - last[0]
        # A restarted process counts from 0. A sum over processes drops when one exits, but the
        # remainder was already counted.
        return point.value if point.source or len(series.source) > 1 else 0.0

    def _has_room(self, kept: Sized, now_ms: int) -> bool:
        """Check whether the given table of tracked series or senders has room for another entry.

        If the table is full, the inactive entries are dropped first.
        """
        if len(kept) < MAX_SERIES:
            return True
        over_ms = now_ms - ENDED_MS
        for key in [key for key, last in self._last.items() if last[1] < over_ms]:
            del self._last[key]
        for name in [name for name, each in self._sources.items() if each.last_seen_ms < over_ms]:
            del self._sources[name]
        self.dropped += len(kept) >= MAX_SERIES
        return len(kept) < MAX_SERIES

    def _ends(
        self, point: MetricPoint, call_series: CallSeries, now_ms: int
    ) -> tuple[str, ServiceName] | None:
        """Return a series' caller and callee, or None if the callee is not in the manifest."""
        labels, service = call_series.labels, self._names.match(point.service)
        if call_series.name.startswith("istio_"):
            callee = (
                self._names.match_host(first_label(labels, metric_dialects.DESTINATIONS)) or service
            )
            caller = self._names.match_host(first_label(labels, metric_dialects.SOURCES))
            if callee is None or callee == caller:
                return None
            return caller or self._callees.infer_caller(callee), callee
        if service is None:
            return None
        if call_series.side is ReportingSide.CALLEE:
            return self._callees.only_caller(service), service
        host, port = (
            first_label(labels, metric_dialects.HOSTS),
            first_label(labels, metric_dialects.PORTS),
        )
        peer = f"{host}:{port}" if host and port and ":" not in host else host
        others = tuple(labels[key] for key in metric_dialects.PEERS if labels.get(key))
        callee = self._callees.find(service, peer, others, now_ms)
        return None if callee is None else (service, callee)


def _describe_series(text: str, call_series: CallSeries) -> _Series:
    bound = call_series.labels.get("le", "")
    try:
        bound_ms = (
            float(bound) * call_series.to_ms if call_series.part is CallMetricPart.BUCKET else inf
        )
    except ValueError:
        bound_ms = -1.0
    replica = [
        call_series.labels[key] for key in metric_dialects.REPLICAS if key in call_series.labels
    ]
    # The parts of a metric may be queried separately, at different times.
    return _Series(
        call_series, failed(call_series.labels), bound_ms, (text.partition("{")[0], *replica)
    )
