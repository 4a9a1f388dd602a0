"""The collector that keeps the map of this machine current."""

import time
from collections import deque
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.mapping.coverage import site_gaps, unmapped_servers
from engine.observe.checks.mapping.externals import UNRESPONSIVE
from engine.observe.checks.mapping.read.services import ServiceReader, Sockets, SocketSample
from engine.observe.checks.model import CollectorStatus
from engine.observe.checks.stored_value import StoredValue
from engine.observe.host import identity
from engine.observe.topology.builder import MapMemory, build_map, is_external
from engine.observe.topology.model import Connection, Host, Omission, SystemMap
from engine.observe.topology.readings import Network

INTERVAL_S, DEEP_INTERVAL_S, MAX_INTERVAL_S = 10.0, 3.0, 30.0
PAUSE_FACTOR = 200
"""The pause is this multiple of a run's CPU time, and a tenth of that during an incident."""
MAX_SAMPLES, MAX_LEFT_OUT = 256, 128

MapExtension = Callable[[SystemMap], CollectorResult]
"""Adds a cluster's sites and pods to a machine's map, and reports what it cannot read."""


class MapCollector(Collector):
    """Builds the map, on which the other collectors rely."""

    name = "map"
    checks = ()
    interval_s, deep_interval_s = INTERVAL_S, DEEP_INTERVAL_S
    timeout_s = 20.0
    runs_first = is_expensive = True

    def __init__(
        self,
        declared: Sequence[Connection] = (),
        state_dir: Path | None = None,
        cluster: Callable[[], MapExtension | None] | None = None,
        with_flows: Collection[str] = (),
    ) -> None:
        """Start from the map in ``state_dir``."""
        self._cluster, self._with_flows = cluster, with_flows
        self._extension: MapExtension | None = None
        self._extended: object = None
        self._declared = declared
        self._file = StoredValue(state_dir, "map.json", MapMemory)
        self._memory: MapMemory | None = None
        self.left_out = tuple[Omission, ...]()
        """What runs on the machine, and is not monitored."""
        self._reader = ServiceReader()
        self._samples: deque[Sockets] = deque(maxlen=MAX_SAMPLES)

    @property
    def memory(self) -> MapMemory | None:
        """The result of the latest run, or None before the first."""
        return self._memory

    def sample(
        self, services: Sequence[ServiceTarget], only: Collection[str] | None = None
    ) -> None:
        """Look at the current connections, for the next run. Many last only as long as a request."""
        self._samples.append(SocketSample(services, only).sockets)

    def prepare(self) -> None:
        """Take the cluster's current objects."""
        self._extension = self._cluster() if self._cluster else None

    def collect(self, context: CheckContext) -> CollectorResult:
        """Read the services, and return the map."""
        began_s, now_ms = time.thread_time(), context.now_ms
        earlier = [self._samples.popleft() for _ in range(len(self._samples))]
        current = SocketSample(context.services)
        readings, machine = self._reader.read(
            context.services, current, earlier, now_ms, has_peers=bool(context.peers.hosts)
        )
        wanted = {(it.name, callee) for it in context.services for callee in it.calls}
        declared = [it for it in self._declared if (it.caller, it.callee) in wanted]
        before = self._memory or self._file.load()
        self._memory = build_map(
            readings,
            machine,
            Host(identity.uname().nodename),
            declared,
            before,
            now_ms,
            context.peers,
        )
        system_map = self._memory.system_map
        calls = [it for it in system_map.connections if not is_external(it.callee)]
        stable = (system_map.sites, calls, self._memory.endpoints, self._memory.settings)
        self._file.save(self._memory, stable, now_ms)
        added = self._extension(system_map) if self._extension else CollectorResult()
        delay_s = min(MAX_INTERVAL_S, PAUSE_FACTOR * (time.thread_time() - began_s))
        self.deep_interval_s = max(DEEP_INTERVAL_S, delay_s / 10)
        # What has just changed may still be starting, and may not listen yet.
        is_settled = before.system_map.services == system_map.services
        if added.system_map is not None:
            system_map = added.system_map
            is_settled &= self._extended == (system_map.sites, system_map.services)
            self._extended = system_map.sites, system_map.services
        self.interval_s = max(INTERVAL_S, delay_s) if is_settled else self.deep_interval_s
        checked = [it.name for it in context.services if it.health_url.startswith("http")]
        # An instance monitors only the chosen services, and lists the other processes by itself.
        unmapped = unmapped_servers(
            readings,
            system_map,
            (*checked, *self._with_flows),
            machine if context.once else Network(),
        )
        return CollectorResult(
            unavailable=tuple(
                CollectorStatus(
                    name=f"connections of {it.name}",
                    checks=(UNRESPONSIVE.id,),
                    service=it.name,
                    error=it.error,
                    permission="root",
                )
                for it in readings
                if it.error
            )
            + added.unavailable
            + tuple(site_gaps((*system_map.omissions, *unmapped))),
            system_map=replace(
                system_map, omissions=(*system_map.omissions, *self.left_out[:MAX_LEFT_OUT])
            ),
        )
