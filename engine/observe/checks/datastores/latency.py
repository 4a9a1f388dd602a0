"""The checks for a store, or a network path to it, that is much slower than usual. No I/O."""

from collections import deque
from collections.abc import Sequence
from statistics import median_low

import msgspec

from engine.core.quantities import format_duration
from engine.core.types import FaultKind
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import Check, CheckFinding, CheckRole, FindingSeverity
from engine.observe.checks.wording import listed

MAX_SAMPLES = 120
MIN_SAMPLES = 3
MIN_FACTOR = 5
"""How many times the usual time a reading must take to count as slow."""
RECOVERY_MS = 30_000
"""A critical finding becomes a warning only after this long below its threshold."""

RESPONSE_TIME = Check(
    id="datastore.response_time",
    title="A data store responds much more slowly than usual",
    why="A user's request usually makes many queries, and each query adds to the delay.",
    condition="This check reports a data store if, for 15 s, a trivial query takes at least 5 times "
    "as long as usual. The finding is a warning if the trivial query takes at least 250 "
    "ms, and critical if it takes at least 1 s.",
    unit="milliseconds",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.SLOW,
)
NETWORK_DELAY = Check(
    id="datastore.network_delay",
    title="The network between a data store and its callers is slow",
    why="Every query is delayed, although the store itself is healthy.",
    condition="This check reads the kernel's round-trip time for the connections from monitored "
    "services to a data store. The data store is reported if the round-trip time stays at "
    "5 times its usual value or more for 10 s. The finding is a warning if a round trip "
    "takes at least 60 ms, and critical if it takes at least 100 ms.",
    unit="milliseconds",
    permission="root access if the data store runs in a container",
    fault=FaultKind.SLOW,
)


class Thresholds(msgspec.Struct, frozen=True):
    """The latencies that cause a warning or a critical finding, and how long they must last."""

    warning_ms: int
    critical_ms: int
    lasting_ms: int


RESPONSE_THRESHOLDS = Thresholds(250, 1_000, 15_000)
NETWORK_THRESHOLDS = Thresholds(60, 100, 10_000)
"""Above the 40 ms that a delayed acknowledgement adds to a round trip."""


class LatencyHistory:
    """The baseline of one latency measurement, and how long the latency has been above that baseline."""

    def __init__(self, thresholds: Thresholds) -> None:
        self._thresholds = thresholds
        self._usual: deque[float] = deque(maxlen=MAX_SAMPLES)
        self._recent: deque[float] = deque(maxlen=MIN_SAMPLES)
        self._slow_since_ms: int | None = None
        self._high_ms: int | None = None
        """When the time was last at its critical level."""

    @property
    def usual_ms(self) -> float:
        return median_low(self._usual) if self._usual else 0.0

    @property
    def recent_ms(self) -> int:
        """The median of the last readings, which ignores a single outlier."""
        return int(median_low(self._recent))

    @property
    def baseline_ms(self) -> float | None:
        """The usual time, once it has been learned."""
        return self.usual_ms if len(self._usual) >= MIN_SAMPLES else None

    def restore(self, baseline_ms: float | None) -> None:
        """Continue with the baseline of an earlier process."""
        if baseline_ms is not None:
            self._usual.extend([baseline_ms] * MIN_SAMPLES)

    def accept(self) -> None:
        """Learn a new baseline from the next readings."""
        self._usual.clear()

    def observe(self, value_ms: float, now_ms: int) -> FindingSeverity | None:
        """Record a latency, and return a severity if the latency has been high for long enough."""
        self._recent.append(value_ms)
        slow_ms = max(self._thresholds.warning_ms, MIN_FACTOR * self.usual_ms)
        if len(self._usual) < MIN_SAMPLES or self.recent_ms < slow_ms:
            self._usual.append(value_ms)
            self._slow_since_ms = self._high_ms = None
            return None
        if self._slow_since_ms is None:
            self._slow_since_ms = now_ms
        if now_ms - self._slow_since_ms < self._thresholds.lasting_ms:
            return None
        # A time that passes the warning range on its way back to normal must not notify again.
        if self.recent_ms >= self._thresholds.critical_ms:
            self._high_ms = now_ms
        is_critical = self._high_ms is not None and now_ms - self._high_ms < RECOVERY_MS
        return FindingSeverity.CRITICAL if is_critical else FindingSeverity.WARNING


def response_findings(
    store: Store, history: LatencyHistory, elapsed_ms: float, now_ms: int, *, once: bool = False
) -> list[CheckFinding]:
    """Record the time of a trivial query, and return a finding if the store is slow."""
    severity = history.observe(elapsed_ms, now_ms)
    usual = f", instead of the usual {history.usual_ms:.1f} ms"
    if once and elapsed_ms >= RESPONSE_THRESHOLDS.critical_ms:
        severity, usual = FindingSeverity.WARNING, ""
    if severity is None:
        return []
    summary = (
        f"{store.service} takes {format_duration(history.recent_ms)} for a trivial query{usual}."
    )
    return [
        store.finding(
            RESPONSE_TIME, severity, summary, command="vmstat 1 5", value=history.recent_ms
        )
    ]


def network_findings(
    store: Store,
    history: LatencyHistory,
    round_trips: Sequence[tuple[str, float]],
    pid: int,
    now_ms: int,
) -> list[CheckFinding]:
    """Record the round-trip times of busy connections, and return a finding if they are slow.

    ``round_trips`` has the calling service and the milliseconds for each connection to process ``pid``.
    """
    if not round_trips:
        return []
    severity = history.observe(median_low(it for _, it in round_trips), now_ms)
    if severity is None:
        return []
    callers = sorted(name for name, it in round_trips if it >= NETWORK_THRESHOLDS.warning_ms)
    return [
        store.finding(
            NETWORK_DELAY,
            severity,
            f"A network round trip between {store.service} and {listed(callers) or 'its callers'} "
            f"takes {format_duration(history.recent_ms)}, instead of the usual {history.usual_ms:.1f} ms.",
            command=f"sudo nsenter -t {pid:d} -n sh -c 'ss -ti; tc -s qdisc'",
            value=history.recent_ms,
            affected=callers,
        )
    ]
