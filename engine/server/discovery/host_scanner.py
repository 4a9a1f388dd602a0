"""Scans the host for services that are new, gone or on another port."""

import asyncio
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.config.discovery.capabilities import binding_of
from engine.config.discovery.health_and_metrics import TIMEOUT_S, with_health
from engine.config.discovery.http_endpoints import pages_of
from engine.config.discovery.http_ports import with_http_ports
from engine.config.discovery.listeners import with_listeners
from engine.config.discovery.open_ports import with_open_ports
from engine.config.discovery.probe_target import is_visited_directly, with_front_page_check
from engine.config.discovery.scan import list_services
from engine.config.host_changes import HostScan, additions
from engine.config.host_discovery import DiscoveryConfig, port_of, with_port
from engine.config.loader import EngineSettings, with_discovered_workloads
from engine.core.io.files import replace_file
from engine.core.io.shared_files import read_file
from engine.core.types import MovedPort
from engine.observe.fleet.manifest import Manifest, ReportedFleetStatus, ServiceSpec
from engine.observe.host.effects import RequestTest
from engine.observe.host.local import HOST
from engine.observe.host.processes import proc_link
from engine.observe.platforms.definitions import Definition
from engine.observe.platforms.discovered import DiscoveredService, DiscoveryResult
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.telemetry.adapters.health_probe import run_health_check
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.topology.model import Omission
from engine.remediation.resources.bindings import has_no_manager
from engine.server.checks.session_processes import TERMINALS
from engine.server.discovery.host_definitions import (
    QUERY_ERRORS,
    is_undefined,
    read_definition,
)

MAX_PORTS_TRIED = 4
MAX_HEALTH_SEARCHES = 3
"""How many scans look for the health endpoint of a process that has not joined yet."""
MAX_PARALLEL_SEARCHES = 16
"""Each search can wait for several timeouts, and holds a few sockets meanwhile."""


class _Remembered(msgspec.Struct, frozen=True):
    """What was known about a workload when it last ran. It survives a reboot."""

    definition: Definition = Definition()
    pid: int = -1
    ports: tuple[int, ...] = ()
    beside_health: tuple[int, ...] = ()
    """Its ports when it last listened on the port of its health check."""
    health: str = ""
    health_searches: int = 0


class HostScanner:
    """Runs scans, and remembers what it needs about the workloads that exist or are monitored."""

    def __init__(self, file: Path) -> None:
        self.health_ports: set[int] = set()
        """The ports of health checks on which the monitored service itself has listened."""
        self.is_port_unconfirmed = False
        """Whether a service has a new port on which its health check does not pass yet."""
        self.omissions = tuple[Omission, ...]()
        """What the last scan left out."""
        self.silent_tools = tuple[str, ...]()
        """The orchestrators that have answered an earlier scan, and failed in the last one."""
        self._usual_failures: dict[str, int] = {}
        """The fewest failed queries of each orchestrator. Another user's units may never be readable."""
        self._file = file
        self._known: dict[str, _Remembered] = {}
        with suppress(*QUERY_ERRORS):
            self._known = msgspec.json.decode(read_file(file), type=dict[str, _Remembered])

    async def scan(
        self, settings: EngineSettings, fleet: Manifest, status: ReportedFleetStatus
    ) -> HostScan:
        """Compare the host with ``fleet``. What cannot be read is neither new nor gone."""
        results, before = list[DiscoveryResult](), self._known
        found = await _list(settings.discovery or DiscoveryConfig(tools=()), results)
        self.omissions = tuple(it for result in results for it in result.omissions)
        self._note_failures(results)
        specs = {it.workload: it for it in fleet.service if it.is_on_host}
        # The settings may name a running service differently, as with the alias of a unit.
        pids = {it.process for it in status.services if it.process}
        unclaimed = {key: it for key, it in found.items() if it.pid not in pids}
        new = {it.workload for it in additions(settings, fleet, unclaimed)}
        self._known = {key: it for key, it in before.items() if key in specs or key in new}
        shown = {key: it for key, it in found.items() if key in specs}
        for key in (*shown, *new):
            with suppress(*QUERY_ERRORS):
                await self._remember(key, found[key])
        joining = [
            it for it in new & self._known.keys() if not self._known[it].definition.is_transient
        ]
        await self._search_health(joining, found)
        shown |= {key: replace(found[key], health=self._known[key].health) for key in joining}
        effective = with_discovered_workloads(settings, fleet)
        self.health_ports, self.is_port_unconfirmed = set(), False
        moved = [
            await self._moved_port(it, found.get(key), effective, settings.health)
            for key, it in specs.items()
        ]
        if self._known != before:
            with suppress(OSError):
                replace_file(self._file, msgspec.json.encode(self._known), mode=0o600)
        return HostScan(
            shown,
            await self._gone(specs, found, effective, status),
            frozenset(key for key in new & shown.keys() if self._is_ad_hoc(key, found[key])),
            tuple(filter(None, moved)),
            {key: it.ports for key, it in self._known.items()},
        )

    def _note_failures(self, results: Sequence[DiscoveryResult]) -> None:
        failures = Counter(it.tool for it in results if not (it.answered or it.is_absent))
        usual = self._usual_failures
        for tool in {it.tool for it in results if it.answered}:
            usual[tool] = min(failures[tool], usual.get(tool, failures[tool]))
        self.silent_tools = tuple(sorted(it for it in usual if failures[it] > usual[it]))

    async def _remember(self, key: str, service: DiscoveredService) -> None:
        known, binding = self._known.get(key, _Remembered()), binding_of(service.resource)
        if binding is not None and known.pid != service.pid:
            definition = await read_definition(binding)
            definition = replace(definition, files=definition.files or known.definition.files)
            known = replace(known, definition=definition, pid=service.pid, health_searches=0)
        self._known[key] = replace(known, ports=service.ports or known.ports)

    def _is_ad_hoc(self, key: str, service: DiscoveredService) -> bool:
        if has_no_manager(binding_of(service.resource)):
            return proc_link(service.pid, "fd/1").startswith(TERMINALS)
        return self._known[key].definition.is_interactive and not service.ports

    async def _search_health(
        self, keys: Iterable[str], found: Mapping[str, DiscoveredService]
    ) -> None:
        """Look for the health endpoints that are not known yet, and remember them."""
        wanted: dict[str, str] = {}
        for key in keys:
            known, service = self._known[key], found[key]
            is_known = known.health and port_of(known.health) in service.ports
            if service.ports and not is_known and known.health_searches < MAX_HEALTH_SEARCHES:
                wanted[service.name] = key
        if not wanted:
            return
        # This reads every service of the host, so it runs once for all new ones.
        services = await asyncio.to_thread(with_http_ports, [*found.values()], wanted)
        slots = asyncio.Semaphore(MAX_PARALLEL_SEARCHES)
        async with asyncio.TaskGroup() as tasks:
            for service in services:
                tasks.create_task(self._search_one(wanted[service.name], service, slots))

    async def _search_one(
        self, key: str, examined: DiscoveredService, slots: asyncio.Semaphore
    ) -> None:
        async with slots:
            (probed,) = await with_open_ports(await with_health(await with_listeners([examined])))
            if is_visited_directly(probed):
                page = (await pages_of([probed])).get(probed.name)
                # Only the URL is remembered, so a page that needs a Host header would fail.
                probed = probed if page and page.host else with_front_page_check(probed, page)
            self._known[key] = replace(
                self._known[key],
                health=probed.health,
                health_searches=self._known[key].health_searches + 1,
                beside_health=examined.ports,
            )

    async def _gone(
        self,
        specs: Mapping[str, ServiceSpec],
        found: Mapping[str, DiscoveredService],
        settings: EngineSettings,
        status: ReportedFleetStatus,
    ) -> frozenset[str]:
        gone, ended = set[str](), ended_processes(settings, status)
        for key in specs.keys() - found.keys():
            name, was = specs[key].name, self._known.get(key, _Remembered()).definition
            others = (binding_of(it.resource) for it in found.values())
            with suppress(*QUERY_ERRORS):
                if name in ended or await is_undefined(settings.resources[name], was, others):
                    gone.add(key)
        return frozenset(gone)

    async def _moved_port(
        self,
        spec: ServiceSpec,
        service: DiscoveredService | None,
        settings: EngineSettings,
        listed: Mapping[str, str],
    ) -> MovedPort | None:
        """Return the port that the service has opened instead of that of its health check, if it passes."""
        url, known = settings.health.get(spec.name), self._known.get(spec.workload)
        # Users still request the probe's URL, so its failure is real.
        if not url or known is None or (settings.probe and settings.probe.url == url):
            return None
        port, ports = port_of(url), service.ports if service else ()
        if port in ports:
            known = self._known[spec.workload] = replace(known, beside_health=ports)
        if port not in known.beside_health:
            return None  # The check goes through a proxy.
        self.health_ports.add(port)
        # A port that was open before, such as an admin port, must not hide the loss of the main one.
        for new in [it for it in ports if it not in known.beside_health][:MAX_PORTS_TRIED]:
            if await _passes(with_port(url, new), spec.name, settings):
                written = listed.get(spec.name) or (spec.found.health if spec.found else url)
                return MovedPort(spec.name, port_of(written), new)
            self.is_port_unconfirmed = True
        return None


def ended_processes(settings: EngineSettings, status: ReportedFleetStatus) -> set[str]:
    """Return the services without a manager whose process is known to be gone."""
    return {
        it.name
        for it in status.services
        if not it.alive
        and it.name not in status.unread
        and has_no_manager(settings.resources.get(it.name))
    }


async def _passes(url: str, service: str, settings: EngineSettings) -> bool:
    host, expect = settings.host.get(service, ""), settings.expect.get(service)
    async with HOST.http_session(RequestTest.HEALTH_CHECK, TIMEOUT_S) as session:
        response = await run_health_check(session, url, host, expect=expect)
    return response.answer is HealthCheckResult.HEALTHY


async def _list(
    config: DiscoveryConfig, results: list[DiscoveryResult]
) -> dict[str, DiscoveredService]:
    # Without sockets, the scan would query any user's process that is named supervisord.
    tools = tuple(it for it in config.tools if it != "supervisord" or config.supervisord)
    services = await list_services(DiscoveryOptions(tools, config.supervisord), results.append)
    found = {config.workload_of(binding_of(it.resource)): it for it in services if it.resource}
    return {key: it for key, it in found.items() if key}
