"""Request counters for each caller-callee pair, derived from spans and metrics. No I/O.

They are for fleets without proxies. Detection and diagnosis read each pair's counters every second.
These counters look the same as a proxy's, except that they are delayed by ``lag_ms``.
"""

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.calls.callees import Callees
from engine.observe.telemetry.calls.from_metrics import MetricCalls
from engine.observe.telemetry.calls.from_spans import SpanCalls, TracedCall
from engine.observe.telemetry.calls.playout import (
    CALLEE_SPANS,
    CALLER_SPANS,
    LinkCounters,
    SourceLiveness,
)
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import LinkObservation
from engine.observe.telemetry.service_names import ServiceNames

SPANS_SILENT_MS = 30_000
"""Counts from spans become stale if no span arrives for this long."""
MAX_WAITING = 200_000
"""Maximum number of records buffered between two readings."""


class CallMeter:
    """Counts the calls between services from their spans and request metrics.

    Pass it all spans and metric points, and read it about four times per second.
    """

    def __init__(self, manifest: Manifest, names: ServiceNames | None = None) -> None:
        names = names or ServiceNames.of(manifest.service)
        callees = Callees(manifest, names)
        self._latency_ms = manifest.slo.latency_ms
        self._links: dict[tuple[str, ServiceName], LinkCounters] = {}
        self._spans = SpanCalls(names, callees)
        self._metrics = MetricCalls(names, callees, self._latency_ms, self._link)
        self._pulse = SourceLiveness()
        self._waiting: list[TraceSpan | MetricPoint] = []
        self._overflowed = 0
        self._read_s = 0

    @property
    def unknown(self) -> int:
        """Number of spans, calls and samples of services that are not in the manifest."""
        return self._spans.unknown + self._metrics.unknown

    @property
    def dropped(self) -> int:
        """Number of spans and samples dropped because of size limits."""
        return self._overflowed + self._spans.dropped + self._metrics.dropped

    def take(self, record: TraceSpan | MetricPoint) -> None:
        """Buffer one span or metric point until the call counters are next read."""
        if len(self._waiting) >= MAX_WAITING:
            self._overflowed += 1
        else:
            self._waiting.append(record)

    def readings(self, now_ms: int) -> list[LinkObservation]:
        """Process the buffered spans and metrics, and return the counters of each caller-callee pair.

        Counters are returned once per second. If invoked again within that second, this method
        returns an empty list.
        """
        waiting, self._waiting = self._waiting, []
        for record in waiting:
            if isinstance(record, TraceSpan):
                self._spans.add(record, now_ms)
                self._pulse.until_ms = now_ms + SPANS_SILENT_MS
        for call in self._spans.due(now_ms):
            self._count(call)
        self._pulse.lag_ms = self._spans.lateness.wait_ms
        self._metrics.take(
            [record for record in waiting if isinstance(record, MetricPoint)], now_ms
        )
        if now_ms // 1_000 <= self._read_s:
            return []
        self._read_s = now_ms // 1_000
        found: list[tuple[LinkObservation, bool]] = []
        named: set[str] = set()
        for link in self._links.values():
            seen = link.reading(now_ms)
            if seen is not None:
                found.append((seen, link.is_counted_by_metrics))
                named.update({seen.callee} if seen.caller else ())
        # Drop a service's own total if per-caller counts exist, because it would count calls twice.
        return [
            seen
            for seen, by_metrics in found
            if seen.caller or seen.callee not in named or not by_metrics
        ]

    def _count(self, call: TracedCall) -> None:
        link = self._link(call.caller, call.callee)
        who = (CALLER_SPANS if call.is_reported_by_caller else CALLEE_SPANS,)
        link.outcomes.track(who, self._pulse).add(1, call.failed)
        is_late = call.duration_ms > self._latency_ms
        link.times.track(who, self._pulse).add(is_late, call.duration_ms)

    def _link(self, caller: str, callee: ServiceName) -> LinkCounters:
        counters = self._links.get((caller, callee))
        if counters is None:
            counters = self._links[caller, callee] = LinkCounters(caller, callee)
        return counters
