"""Counting of calls between services from spans that arrive late and out of order. No I/O.

A call may have a client span, a server span or both, and is counted once. SDKs send spans in
batches, so each span is held for a while after its end (``engine.observe.telemetry.calls.lateness``). A
span that arrives even later is counted on arrival.
"""

import heapq
from collections import OrderedDict
from collections.abc import Iterator
from typing import NamedTuple

from engine.core.types import ServiceName
from engine.observe.telemetry.calls.callees import Callees
from engine.observe.telemetry.calls.lateness import SpanWaitTime
from engine.observe.telemetry.records import SpanKind, TraceSpan
from engine.observe.telemetry.service_names import ServiceNames

RETENTION_MS = 30_000
"""How long a span is kept in case its parent or child arrives later."""
MAX_KEPT = 200_000
_CLIENT_KINDS = frozenset({SpanKind.CLIENT, SpanKind.PRODUCER})
_SERVER_KINDS = frozenset({SpanKind.SERVER, SpanKind.CONSUMER})

Key = tuple[str, str]
"""A (trace ID, span ID) pair."""


class TracedCall(NamedTuple):
    """One call from one service to another."""

    caller: str
    callee: ServiceName
    failed: bool
    duration_ms: float
    is_reported_by_caller: bool


class _BufferedSpan:
    """A span that is kept while its parent or child may still arrive."""

    __slots__ = ("arrived_ms", "is_lost", "service", "span")

    def __init__(self, span: TraceSpan, service: ServiceName, arrived_ms: int) -> None:
        self.span = span
        self.service = service
        self.arrived_ms = arrived_ms
        self.is_lost = False
        """Whether the span's callee was unknown when the span was processed."""


class SpanCalls:
    """Joins client and server spans into calls, counting each call once."""

    def __init__(self, names: ServiceNames, callees: Callees) -> None:
        self.unknown = 0
        """Number of spans from, and calls to, services that are not in the manifest."""
        self.dropped = 0
        """Number of spans dropped early because the buffer was full."""
        self.lateness = SpanWaitTime()
        """The adaptive waiting time for late spans."""
        self._names = names
        self._callees = callees
        self._kept: OrderedDict[Key, _BufferedSpan] = OrderedDict()
        self._below: dict[Key, ServiceName] = {}
        """The service of each span's child span."""
        self._ended: list[tuple[int, int, _BufferedSpan]] = []
        """Heap of the spans that are not yet due, ordered by end time."""
        self._count = 0

    def add(self, span: TraceSpan, now_ms: int) -> None:
        """Add one trace span, to be paired with its counterpart into a call. Spans may arrive in any order."""
        service = self._names.match(span.service)
        if service is None:
            self.unknown += 1
            return
        kept = _BufferedSpan(span, service, now_ms)
        key = (span.trace_id, span.span_id)
        if key in self._kept:
            return  # Duplicate: an exporter resends its batch if it gets no response.
        self._kept[key] = kept
        if span.parent_id and (span.kind in _CLIENT_KINDS or span.kind in _SERVER_KINDS):
            self._below[span.trace_id, span.parent_id] = service
        if span.kind is not SpanKind.INTERNAL:
            self._count += 1
            # Clamp the end time, so that a fast sender clock does not delay the span.
            end_ms = min(round(span.end_s * 1_000), now_ms)
            self.lateness.record(now_ms - end_ms)
            heapq.heappush(self._ended, (end_ms, self._count, kept))

    def due(self, now_ms: int) -> Iterator[TracedCall]:
        """Yield the calls between services whose spans have waited long enough for their counterparts."""
        self.lateness.pass_to(now_ms)
        over_ms = now_ms - self.lateness.wait_ms
        while self._ended and self._ended[0][0] <= over_ms:
            _, _, kept = heapq.heappop(self._ended)
            call = (
                self._made(kept, now_ms)
                if kept.span.kind in _CLIENT_KINDS
                else self._answered(kept)
            )
            if call is not None:
                yield call
        self._forget(now_ms)

    def _made(self, kept: _BufferedSpan, now_ms: int) -> TracedCall | None:
        """Return the call that a client span represents, or None."""
        span, caller = kept.span, kept.service
        callee = self._below.get((span.trace_id, span.span_id))
        if callee == caller:
            return None  # Nested client libraries: the inner span is the real call.
        if callee is not None:
            if span.peer:
                self._callees.learn(caller, span.peer, callee, now_ms)
        else:
            callee = self._callees.find(caller, span.peer, span.peer_names, now_ms)
        if callee is None:
            kept.is_lost = True
            self.unknown += 1
            return None
        return _call(caller, callee, span, is_reported_by_caller=True)

    def _answered(self, kept: _BufferedSpan) -> TracedCall | None:
        """Return the call that a server span represents, unless a client span already counts it."""
        span, callee = kept.span, kept.service
        parent = self._kept.get((span.trace_id, span.parent_id)) if span.parent_id else None
        if parent is None:
            if span.parent_id and span.kind not in _SERVER_KINDS:
                return None  # Most likely internal work of the same service.
            caller = self._callees.infer_caller(callee)
            return _call(caller, callee, span, is_reported_by_caller=False)
        if parent.service == callee:
            return None
        if parent.span.kind not in _CLIENT_KINDS:
            return _call(parent.service, callee, span, is_reported_by_caller=False)
        if not parent.is_lost:
            return None
        parent.is_lost = False
        self.unknown -= 1
        return _call(parent.service, callee, parent.span, is_reported_by_caller=True)

    def _forget(self, now_ms: int) -> None:
        while self._kept:
            key = next(iter(self._kept))
            is_old = self._kept[key].arrived_ms < now_ms - RETENTION_MS
            if not is_old and len(self._kept) <= MAX_KEPT:
                return
            self.dropped += not is_old
            span = self._kept.pop(key).span
            self._below.pop((span.trace_id, span.parent_id), None)


def _call(
    caller: str, callee: ServiceName, span: TraceSpan, *, is_reported_by_caller: bool
) -> TracedCall:
    failed = span.error if span.failed is None else span.failed
    return TracedCall(caller, callee, failed, span.duration_ms, is_reported_by_caller)
