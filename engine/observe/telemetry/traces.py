"""Statistics from traces, in 15-second time bins: requests, calls and their durations. No I/O."""

from collections.abc import Sequence
from typing import NamedTuple

from engine.observe.telemetry.bins import Binned
from engine.observe.telemetry.records import TraceSpan
from engine.observe.telemetry.span_join import Edge, Operation, SpanJoin

MAX_KEYS = 20_000
"""Maximum number of distinct keys in each table."""


class OperationCall(NamedTuple):
    """A call from an operation's incoming request to another service."""

    operation: Operation
    callee: str


class TraceStatistics:
    """Counts and durations of the operations and calls in traces. Add spans in order of end time."""

    def __init__(self) -> None:
        self.join = SpanJoin(self)
        self._overflowed = 0
        self.work: dict[Operation, Binned] = {}
        """Self time of each operation. Errors are those not explained by a child's error."""
        self.gaps: dict[Edge, Binned] = {}
        """Transit time of the calls on each edge. Errors are failed calls."""
        self.entries: dict[Operation, Binned] = {}
        """Number of incoming requests to each operation from outside its service."""
        self.calls: dict[OperationCall, Binned] = {}
        """Number of calls that each operation's requests made to each callee."""

    @property
    def dropped(self) -> int:
        """Number of spans dropped because they could not be joined or exceeded ``MAX_KEYS``."""
        return self.join.dropped + self._overflowed

    def add(self, span: TraceSpan) -> None:
        """Add a finished span. It is counted five seconds later, so that its child spans can arrive."""
        self.join.add(span)

    def record_transit(self, edge: Edge, span: TraceSpan, own_ms: float, *, failed: bool) -> None:
        """Count one call between two services, with the time ``own_ms`` spent outside the callee."""
        self._count(self.gaps, edge, span, own_ms, failed=failed)

    def record_work(
        self, operation: Operation, span: TraceSpan, own_ms: float | None, *, failed: bool
    ) -> None:
        """Count one run of ``operation``, with the time ``own_ms`` spent outside its child spans."""
        self._count(self.work, operation, span, own_ms, failed=failed)

    def record_entry(self, operation: Operation, span: TraceSpan, called: Sequence[str]) -> None:
        """Count one incoming request and its downstream calls."""
        self._count(self.entries, operation, span, None, failed=span.error)
        for callee in called:
            self._count(self.calls, OperationCall(operation, callee), span, None, failed=False)

    def _count[KeyT: (Operation, Edge, OperationCall)](
        self,
        kept: dict[KeyT, Binned],
        key: KeyT,
        span: TraceSpan,
        ms: float | None,
        *,
        failed: bool,
    ) -> None:
        binned = kept.get(key)
        if binned is None:
            if len(kept) >= MAX_KEYS:
                self._overflowed += 1
                return
            binned = kept[key] = Binned()
        binned.add(span.end_s, ms, error=failed)
