"""Detection of slow calls, slow operations, failures and missing calls in traces. No I/O.

Each span is counted as a good or bad observation (``engine.agents.analysis.detection.persistence``). A
span is slow if it far exceeds the latency baseline of its operation or of its caller-callee pair,
so absolute speed does not matter. All calls to a service are counted together: a service is slow
when all its callers wait, and a caller is not slow just because one of its callees is.
"""

from collections import deque
from collections.abc import Sequence
from math import log

import numpy as np
import numpy.typing as npt

from engine.agents.analysis.detection.bursts import HALVE_COUNTS_AFTER
from engine.agents.analysis.detection.cusum_table import FAILED, MAX_KINDS, CusumKey, CusumTable
from engine.agents.analysis.detection.persistence import MIN_OBSERVATIONS
from engine.core.stats.sample import NORMAL_MAD
from engine.observe.telemetry.records import TraceSpan
from engine.observe.telemetry.span_join import Edge, Operation, SpanJoin

MAX_DURATIONS = 400
RELEARN_EVERY = 20
SPREADS = 4.0
MIN_FACTOR_LOG = 0.7
"""Natural logarithm of the minimum factor (2) by which a slow call exceeds the baseline."""
MIN_SPREAD = 0.1
_SMALL_MS = 2.0
"""Added to every duration, because shorter durations are dominated by clock error."""
USUAL_SHARE = 0.5
"""A call can count as missing only if at least this share of an operation's requests makes it."""
LATE_IN, LATE_OUT = "calls to it are late", "calls from it are late"
LATE_WORK, MISSING = "work is late", "calls are missing"


class _LatencyBaseline:
    """Latency baseline of one operation or caller-callee pair, as the logarithm of milliseconds."""

    __slots__ = ("durations", "late_from", "seen")

    def __init__(self) -> None:
        self.durations: deque[float] = deque(maxlen=MAX_DURATIONS)
        self.late_from = float("inf")
        self.seen = 0

    def is_late(self, duration_ms: float) -> bool | None:
        """Record a duration and return whether it is slow, or None if there is no baseline yet."""
        duration = log(duration_ms + _SMALL_MS)
        if self.seen >= MIN_OBSERVATIONS and (self.seen - MIN_OBSERVATIONS) % RELEARN_EVERY == 0:
            known = np.fromiter(self.durations, float, len(self.durations))
            middle = _sort_and_median(known)
            spread = NORMAL_MAD * _sort_and_median(np.abs(known - middle)) + MIN_SPREAD
            self.late_from = middle + SPREADS * spread + MIN_FACTOR_LOG
        self.durations.append(duration)
        self.seen += 1
        return duration > self.late_from if self.seen > MIN_OBSERVATIONS else None


def _sort_and_median(values: npt.NDArray[np.float64]) -> float:
    """Sort ``values`` in place and return the median. Faster than numpy's for a few hundred values."""
    values.sort()
    half = len(values) // 2
    return float(values[half] if len(values) % 2 else (values[half - 1] + values[half]) / 2.0)


class _CalleeCounts:
    """How often the requests to one operation call each downstream service."""

    __slots__ = ("entries", "made")

    def __init__(self) -> None:
        self.entries = 0.0
        self.made: dict[str, float] = {}

    def count(self, called: set[str]) -> None:
        """Count the callees of one request. Older requests gradually lose weight."""
        self.entries += 1.0
        for callee in called:
            self.made[callee] = self.made.get(callee, 0.0) + 1.0
        if self.entries > HALVE_COUNTS_AFTER:
            self.entries /= 2.0
            self.made = {callee: made / 2.0 for callee, made in self.made.items()}


class RequestMonitor:
    """Checks trace spans for slow, failed and missing calls, and counts them for detection.

    Spans must be added in order of end time.
    """

    def __init__(self, rows: CusumTable) -> None:
        self._rows = rows
        self._join = SpanJoin(self)
        self._usual: dict[Edge | Operation, _LatencyBaseline] = {}
        self._calls: dict[Operation, _CalleeCounts] = {}
        self._overflowed = 0

    @property
    def dropped(self) -> int:
        """Number of spans dropped because they could not be linked into a trace or exceeded a limit.

        The limit is ``MAX_KINDS`` distinct operations.
        """
        return self._join.dropped + self._overflowed

    def add(self, span: TraceSpan) -> None:
        """Add one trace span to be checked for slow, failed and missing calls."""
        self._join.add(span)

    def record_transit(self, edge: Edge, span: TraceSpan, own_ms: float, *, failed: bool) -> None:
        """Record whether a call spent unusually long in transit between caller and callee."""
        late = self._is_late(edge, own_ms)
        if late is not None:
            self._rows.add(span.end_s, CusumKey(edge.callee, LATE_IN), wrong=late)
            self._rows.add(span.end_s, CusumKey(edge.caller, LATE_OUT), wrong=late)

    def record_work(
        self, operation: Operation, span: TraceSpan, own_ms: float | None, *, failed: bool
    ) -> None:
        """Record whether an operation failed and whether it was slow.

        ``own_ms`` is the operation's duration without its downstream calls, or None if unknown.
        """
        late = None if own_ms is None else self._is_late(operation, own_ms)
        if late is not None:
            self._rows.add(span.end_s, CusumKey(operation.service, LATE_WORK), wrong=late)
        self._rows.add(
            span.end_s, CusumKey(operation.service, FAILED, operation.name), wrong=failed
        )

    def record_entry(self, operation: Operation, span: TraceSpan, called: Sequence[str]) -> None:
        """Record whether an incoming request skipped a downstream service that it usually calls.

        ``called`` lists the services that this request did call.
        """
        kind = self._calls.get(operation)
        if kind is None:
            if len(self._calls) >= MAX_KINDS:
                self._overflowed += 1
                return
            kind = self._calls[operation] = _CalleeCounts()
        now = set(called)
        for callee, made in kind.made.items():
            if kind.entries >= MIN_OBSERVATIONS and made >= USUAL_SHARE * kind.entries:
                row = CusumKey(operation.service, MISSING, f"{operation.name} to {callee}")
                self._rows.add(span.end_s, row, wrong=callee not in now)
        kind.count(now)

    def _is_late(self, kind: Edge | Operation, own_ms: float) -> bool | None:
        usual = self._usual.get(kind)
        if usual is None:
            if len(self._usual) >= MAX_KINDS:
                self._overflowed += 1
                return None
            usual = self._usual[kind] = _LatencyBaseline()
        return usual.is_late(own_ms)
