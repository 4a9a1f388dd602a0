"""The part of the actuator's monitoring that continues while discovery changes the fleet."""

import asyncio
from collections.abc import Iterator, Sequence
from functools import cached_property, partial

from engine.config.loader import EngineSettings, manifest_of, settings_of
from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.clock import Clock
from engine.core.limitation import Limitation
from engine.core.paths import DataPaths
from engine.observe.checks.collector import Collector, ServiceTarget
from engine.observe.checks.mapping.collectors import MapCollector, MapExtension
from engine.observe.checks.model import CollectorStatus
from engine.observe.checks.runner import CheckScheduler
from engine.observe.checks.synthetic.collectors import STATE_DIRECTORY
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.fleet.manifest import Manifest, ReportedFleetStatus
from engine.observe.platforms.cluster_maps import CLUSTER_MAPS, ClusterMap
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.topology.announcements import announcement_of
from engine.observe.topology.model import DISCOVERY_SUBJECT, Connection, Omission
from engine.observe.topology.peers import Announcement
from engine.observe.topology.references import References, references_in
from engine.observe.walk.cloud import CLOUD_COLLECTORS
from engine.observe.walk.model import WalkedService
from engine.remediation.resources.bindings import (
    LocalBinding,
    in_cloud,
    is_process_without_port,
    on_this_machine,
)
from engine.remediation.resources.reader import ServiceStateReader
from engine.server.checks.check_service import run_checks, service_targets
from engine.server.checks.peer_exchange import PeerExchange
from engine.server.checks.session_processes import SessionProcesses
from engine.server.delivery.evidence_recorder import EvidenceRecorder
from engine.server.walks.walked_services import monitored_services


class MachineMonitor:
    """Runs the direct checks across fleets, so that their baselines, forecasts and onsets survive."""

    def __init__(self, paths: DataPaths, clock: Clock, evidence: EvidenceRecorder | None) -> None:
        self._paths, self._clock, self._evidence = paths, clock, evidence
        self._current: tuple[Manifest, EngineSettings, ServiceStateReader] | None = None
        self._started_with: object = None
        self._sessions = SessionProcesses(paths.actuator / STATE_DIRECTORY)
        self._streams: list[AccessLogStream] = []
        self._checks: CheckScheduler | None = None
        self._task: asyncio.Task[None] | None = None
        self.exchange = PeerExchange(paths.actuator / STATE_DIRECTORY, clock, self._announcement)

    @property
    def status(self) -> ReportedFleetStatus:
        """The latest state of the monitored services."""
        return self._current[2].status if self._current else ReportedFleetStatus(())

    @property
    def connections(self) -> Sequence[Connection]:
        """The connections in the latest map of the system."""
        found = self._checks.report.system_map if self._checks else None
        return found.connections if found else ()

    @property
    def references(self) -> References | None:
        """What the services currently route to and call, or None if there is no map."""
        memory = it.memory if (it := self._map_collector()) else None
        return None if memory is None else references_in(memory, self._clock.unix_ms())

    def show_scan(self, omissions: tuple[Omission, ...], failure: str) -> None:
        """Add what discovery has left out to the map, and why its scan has failed to the report."""
        if self._checks is not None:
            status = CollectorStatus(name=DISCOVERY_SUBJECT, checks=())
            self._checks.other_gaps = (status.because(Limitation(failure)),) if failure else ()
        if it := self._map_collector():
            it.left_out = omissions

    def _announcement(self) -> Announcement | None:
        memory = it.memory if (it := self._map_collector()) else None
        if memory is None or self._checks is None:
            return None
        return announcement_of(memory, {it.service for it in self._checks.report.traffic})

    def _is_stop(self, service: str, seen: ObservedState) -> bool:
        """Check whether a process in a terminal has ended, and nothing is known to use it."""
        if not self._sessions.has_ended(service, seen):
            return False
        references = self.references
        return references is None or not references.needed({service}, deleted=())

    def _map_collector(self) -> MapCollector | None:
        found = self._checks.collector(MapCollector.name) if self._checks else None
        return found if isinstance(found, MapCollector) else None

    async def follow(
        self,
        settings: EngineSettings,
        fleet: Manifest | None,
        reader: ServiceStateReader,
        streams: Sequence[AccessLogStream],
    ) -> CheckScheduler | None:
        """Check the services of ``fleet`` from now on. The checks restart only for edited settings."""
        AWS_SECRETS.add(settings.secret_references("checks"))
        manifest, previous = manifest_of(self._paths, fleet), self._current
        if previous is not None:
            reader.continue_from(previous[2])
        listed = settings_of(self._paths)
        discovered = {spec.name for spec in manifest.service if spec.found}
        discovered -= listed.resources.keys() if listed else set()
        self._sessions.follow(
            {name for name in discovered if is_process_without_port(settings.resources.get(name))}
        )
        reader.is_stop = self._is_stop
        written = (listed, manifest.slo)
        if written != self._started_with or self._checks is None:
            await self.aclose()
        self._current, self._started_with = (manifest, settings, reader), written
        self._streams[:] = streams
        if self._checks is None:
            started = asyncio.Event()
            self._task = asyncio.create_task(self._run(settings, fleet, started))
            self._task.add_done_callback(lambda _: started.set())
            await started.wait()
        elif isinstance(traffic := self._checks.collector(TrafficCollector.name), TrafficCollector):
            await asyncio.to_thread(traffic.follow_streams, streams)
        return self._checks

    async def watch(self) -> None:
        """Raise the error that ends the checks, if one does."""
        if self._task is not None:
            await asyncio.shield(self._task)

    async def aclose(self) -> None:
        """Stop the checks."""
        task, self._task, self._checks, self._current = self._task, None, None, None
        if task is not None:
            task.cancel()
            await asyncio.wait([task])

    async def _run(
        self, settings: EngineSettings, fleet: Manifest | None, started: asyncio.Event
    ) -> None:
        async with run_checks(
            *(self._paths, settings, self._clock, self._processes_of, self._streams),
            *(self._evidence, fleet),
            targets=self._targets,
            walked=self._walked,
            cluster=self._cluster,
            cloud=self._cloud_collectors,
        ) as self._checks:
            if self._checks is not None:
                self._checks.peers = lambda: self.exchange.peers
            started.set()
            await asyncio.Event().wait()

    def _processes_of(self, service: str) -> Sequence[tuple[str, int]]:
        return self._current[2].processes_of(service) if self._current else ()

    def _targets(self) -> tuple[ServiceTarget, ...]:
        return service_targets(*self._current[:2], self._processes_of) if self._current else ()

    def _cloud_bindings(self, directory: str = "") -> dict[str, LocalBinding]:
        found = in_cloud(current[1].resources) if (current := self._current) else {}
        return {name: it for name, it in found.items() if directory in ("", it.package_name)}

    def _cloud_collectors(self) -> Iterator[Collector]:
        for directory in sorted({it.package_name for it in self._cloud_bindings().values()}):
            yield from CLOUD_COLLECTORS.all[directory](partial(self._cloud_bindings, directory))

    def _cluster(self) -> MapExtension | None:
        bindings = on_this_machine(self._current[1].resources) if self._current else {}
        for directory in sorted({it.package_name for it in bindings.values()}):
            if create := CLUSTER_MAPS.of(directory):
                if directory not in self._cluster_maps:
                    self._cluster_maps[directory] = create()
                own = {name: it for name, it in bindings.items() if it.package_name == directory}
                return self._cluster_maps[directory].snapshot(own)
        return None

    @cached_property
    def _cluster_maps(self) -> dict[str, ClusterMap]:
        return {}

    def _walked(self) -> list[WalkedService]:
        if self._current is None:
            return []
        manifest, settings, _ = self._current
        remote = self._cloud_bindings()
        local = (it for it in self._targets() if it.name not in remote)
        return monitored_services(local, manifest, settings, self.status)
