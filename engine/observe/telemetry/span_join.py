"""Links each trace span to its parent, and calculates the span's self time. No I/O.

A span is reported when it ends, so a child span arrives before its parent and waits in a bounded
buffer. A span's self time is its duration minus the duration of its children. If the span called
another service, its self time is called a *gap*: time lost in the network, in the called service's
queue or in the caller. The self time of any other span is called *work*.

A span whose parent belongs to another service is called an *entry*. This module records which
services an entry calls, directly or through other spans of its own service. Later entries for the
same operation are expected to call the same services.
"""

from collections import OrderedDict, deque
from collections.abc import Sequence
from typing import NamedTuple, Protocol

from engine.observe.telemetry.records import TraceSpan

GRACE_S = 5.0
"""How long a span is kept after its end, because clock skew and exporters can delay children."""
MAX_WAITING = 100_000
"""Maximum number of buffered spans, and of parents being waited for."""
MAX_DEPTH = 100
"""Maximum trace depth that is processed children first. Deeper spans are processed as they come."""
MAX_CHILDREN = 256
"""Maximum number of children processed per span. A span with more is a batch operation."""


class Operation(NamedTuple):
    """A named operation of one service."""

    service: str
    name: str


class Edge(NamedTuple):
    """A caller and callee pair in the call graph."""

    caller: str
    callee: str


class SpanListener(Protocol):
    """Receives each span once its children are known."""

    def record_transit(self, edge: Edge, span: TraceSpan, own_ms: float, *, failed: bool) -> None:
        """Record that ``span`` made a call from one service to another, as given by ``edge``.

        ``own_ms`` is the time that the call took outside the callee, for example in the network.
        """
        ...

    def record_work(
        self, operation: Operation, span: TraceSpan, own_ms: float | None, *, failed: bool
    ) -> None:
        """Record the time ``own_ms`` that a span spent outside its children, and whether it failed.

        ``own_ms`` is None if the span called other services. ``failed`` excludes errors that a
        child explains.
        """
        ...

    def record_entry(self, operation: Operation, span: TraceSpan, called: Sequence[str]) -> None:
        """Record that ``span`` is an incoming request that led to calls to the given services."""
        ...


class _PendingSpan:
    """A span that is waiting for its parent or children."""

    __slots__ = ("calls", "end_s", "settled", "span")

    def __init__(self, span: TraceSpan) -> None:
        self.span = span
        self.end_s = span.end_s
        self.settled = False
        self.calls: list[str] = []
        """The services called by this span or by its descendants in the same service."""


class SpanJoin:
    """Matches spans with their parents and reports them to a listener. Add them in order of end time."""

    def __init__(self, listener: SpanListener) -> None:
        self.listeners = [listener]
        """The listeners."""
        self.dropped = 0
        """Number of child spans dropped because the parent never arrived or had too many children."""
        self._waiting: OrderedDict[tuple[str, str], list[_PendingSpan]] = OrderedDict()
        self._ended: deque[_PendingSpan] = deque()
        self._newest_s = float("-inf")

    def add(self, span: TraceSpan) -> None:
        """Add a finished span. It is reported five seconds later, so that its child spans can arrive."""
        kept = _PendingSpan(span)
        self._newest_s = max(self._newest_s, kept.end_s)
        self._ended.append(kept)
        if span.parent_id:
            self._await_parent(kept)
        over_s = self._newest_s - GRACE_S
        while len(self._ended) > MAX_WAITING or self._ended[0].end_s < over_s:
            self._settle(self._ended.popleft(), 0)

    def _settle(self, kept: _PendingSpan, depth: int) -> None:
        """Report a span to the listeners, after its children."""
        if kept.settled:
            return
        kept.settled = True
        span = kept.span
        taken_ms, others, is_below = 0.0, [], False
        for child in self._waiting.pop((span.trace_id, span.span_id), ()):
            called = child.span
            taken_ms += called.duration_ms
            is_below = is_below or called.error
            if depth < MAX_DEPTH:
                self._settle(child, depth + 1)
            if called.service == span.service:
                kept.calls += child.calls
            else:
                others.append(called)
                kept.calls.append(called.service)
                self._entered(child)
        del kept.calls[MAX_CHILDREN:]
        own_ms = max(0.0, span.duration_ms - taken_ms)
        failed = span.error and not is_below
        operation = Operation(span.service, span.name)
        for listener in self.listeners:
            for called in others:
                edge = Edge(span.service, called.service)
                listener.record_transit(edge, span, own_ms / len(others), failed=called.error)
            listener.record_work(operation, span, None if others else own_ms, failed=failed)
        if not span.parent_id:
            self._entered(kept)

    def _await_parent(self, kept: _PendingSpan) -> None:
        key = (kept.span.trace_id, kept.span.parent_id)
        waiting = self._waiting.setdefault(key, [])
        if len(waiting) >= MAX_CHILDREN:
            self.dropped += 1
            return
        waiting.append(kept)
        if len(self._waiting) > MAX_WAITING:
            self.dropped += len(self._waiting.popitem(last=False)[1])

    def _entered(self, child: _PendingSpan) -> None:
        operation = Operation(child.span.service, child.span.name)
        for listener in self.listeners:
            listener.record_entry(operation, child.span, child.calls)
