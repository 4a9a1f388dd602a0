"""The collector that probes the ports of the fleet's other machines."""

from collections.abc import Callable
from pathlib import Path

from engine.core.clock import Clock
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult
from engine.observe.checks.network.catalogue import CHECK_IDS
from engine.observe.checks.network.read.connect import probe_ports
from engine.observe.checks.network.targets import probe_targets
from engine.observe.checks.reachability import MAX_PROBES, PathProbe, ProbeOutcome
from engine.observe.checks.stored_value import StoredValue
from engine.observe.host.clock import HostClock
from engine.observe.topology.builder import MapMemory
from engine.observe.topology.proxy.model import Address

INTERVAL_S, FAILING_INTERVAL_S, ALONE_INTERVAL_S = 3.0, 0.5, 10.0
TIMEOUT_S = 1.5
"""Long enough for the kernel to repeat a lost packet once."""
UNREACHED_RETRY_MS = 300_000
"""An address that has never answered is probably closed on purpose, and is rarely tried again."""


class NetworkCollector(Collector):
    """Reports which ports of other machines this one can reach. The agents compare the reports."""

    name = "network"
    checks = tuple(sorted(CHECK_IDS))
    interval_s, deep_interval_s = INTERVAL_S, 1.0

    def __init__(
        self,
        memory: Callable[[], MapMemory | None],
        state_dir: Path | None = None,
        clock: Clock | None = None,
    ) -> None:
        """Probe the remote addresses in the map's ``memory``."""
        self._memory, self._clock = memory, clock or HostClock()
        self._file = StoredValue(state_dir, "reached.json", list[str])
        self._reached: dict[str, None] | None = None
        self._tried_ms: dict[Address, int] = {}
        self._failures: dict[Address, tuple[ProbeOutcome, int]] = {}

    def collect(self, context: CheckContext) -> CollectorResult:
        """Probe each address once, and return the state of those that have ever been reached."""
        if not context.peers.hosts:
            self.interval_s = self.deep_interval_s = ALONE_INTERVAL_S
            return CollectorResult(empty_reason="no other node")
        reached = self._reached = self._reached or dict.fromkeys(self._file.load())
        now_ms = context.now_ms
        targets = probe_targets(self._memory() or MapMemory(), context.peers, reached, now_ms)
        self._tried_ms = {
            at: at_ms
            for at, at_ms in self._tried_ms.items()
            if 0 <= now_ms - at_ms < UNREACHED_RETRY_MS
        }
        due = [it for it in targets if str(it) in reached or it not in self._tried_ms]
        began_ms = self._monotonic_ms()
        outcomes = probe_ports(due, TIMEOUT_S)
        for address, outcome in outcomes.items():
            if outcome is ProbeOutcome.CONNECTED:
                reached[str(address)] = None
            elif outcome is ProbeOutcome.NO_ANSWER:  # A service that is starting refuses.
                self._tried_ms[address] = now_ms
        kept = list(reached)[-4 * MAX_PROBES :]
        self._reached = dict.fromkeys(kept)
        self._file.save(kept, kept, now_ms)
        before = self._failures
        self._failures = {
            at: before[at] if at in before and before[at][0] is it else (it, began_ms)
            for at, it in outcomes.items()
            if it is not ProbeOutcome.CONNECTED and str(at) in reached
        }
        ended_ms = self._monotonic_ms()
        is_new = any(ended_ms - since_ms < 30_000 for _, since_ms in self._failures.values())
        self.interval_s = FAILING_INTERVAL_S if is_new else INTERVAL_S
        self.deep_interval_s = 1.0
        return CollectorResult(
            paths=tuple(
                PathProbe(
                    node=targets[at].node,
                    service=targets[at].service,
                    address=str(at),
                    outcome=it,
                    failing_ms=ended_ms - self._failures[at][1] if at in self._failures else 0,
                    callers=targets[at].callers,
                )
                for at, it in outcomes.items()
                if str(at) in reached
            )
        )

    def _monotonic_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000
