"""Describes this machine's services for a walk, from their settings, the map and the other checks."""

import shlex
from collections.abc import Iterable, Mapping

import msgspec
from msgspec.structs import replace

from engine.config.loader import EngineSettings
from engine.core.lifecycle import ON_DEMAND, ProcessLifecycleState
from engine.core.types import ServiceName
from engine.observe.checks.collector import Collector, ServiceTarget
from engine.observe.checks.host.dns import LOOKUP
from engine.observe.checks.mapping.collectors import MapCollector
from engine.observe.checks.mapping.externals import (
    CERTIFICATE,
    CUT_OFF,
    RESOLVER,
    UNRESPONSIVE,
    Proof,
)
from engine.observe.checks.mapping.read.settings import read_argument_mentions, read_mentions
from engine.observe.checks.model import CheckReport, CheckRole, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.request_samples import LoggedRequest
from engine.observe.fleet.manifest import Manifest, ReportedFleetStatus
from engine.observe.host import clock
from engine.observe.topology.builder import MapMemory
from engine.observe.topology.externals import is_store
from engine.observe.topology.model import Route, Site
from engine.observe.topology.proxy.containers import read_containers
from engine.observe.walk.addresses import is_local, is_same, parsed
from engine.observe.walk.container_services import with_container_calls, with_records
from engine.observe.walk.model import Cause, FailedCall, WalkedService
from engine.observe.walk.read.platforms import WALK_PLATFORMS

_FAILED_CALLS = (UNRESPONSIVE.id, CUT_OFF.id, CERTIFICATE.id, RESOLVER.id, LOOKUP.id)


def described(
    target: ServiceTarget, resource: Mapping[str, object], log_files: Iterable[str]
) -> WalkedService:
    """Describe a running service. ``resource`` is its table in ``[resources]``."""
    table = {key: str(value) for key, value in resource.items() if value}
    files = tuple(filter(None, dict.fromkeys(log_files)))
    service = WalkedService(
        name=target.name,
        pids=target.pids,
        is_job=target.is_job,
        is_store=target.kind != "http",
        user=table.get("owner", ""),
        containers=target.containers,
        container_key=target.container_key,
        log_files=files,
        log_command=shlex.join(("tail", "-n", "50", files[0])) if files else "",
    )
    for platform in WALK_PLATFORMS.all.values():
        service = platform.describe(service, table)
    return service


def monitored_services(
    targets: Iterable[ServiceTarget],
    manifest: Manifest,
    settings: EngineSettings,
    status: ReportedFleetStatus,
) -> list[WalkedService]:
    """Describe the monitored services that have processes on this machine, are remote or do not run."""
    states = {it.name: it for it in status.services}
    # The walk opens these paths with root's rights, so only those in the settings file count.
    joined = {it.name for it in manifest.service if it.found}
    found = []
    for target in targets:
        binding, state = settings.resources.get(target.name), states.get(ServiceName(target.name))
        files = (it.path for it in settings.log if it.service == target.name not in joined)
        service = described(target, msgspec.to_builtins(binding) if binding else {}, files)
        if state is not None and not state.alive and state.exit != ON_DEMAND:
            is_stop = state.life is not None and state.life.state is ProcessLifecycleState.STOPPED
            found.append(
                replace(service, pids=(), is_running=False, exit=state.exit, was_stopped=is_stop)
            )
        elif target.pids or service.is_remote or service.container_key:
            found.append(service)
        elif target.is_job:  # Its findings must have the same service before its state is read.
            found.append(replace(service, is_running=False))
    return found


def log_command(resource: Mapping[str, object], log_file: str) -> str:
    """Return the command that prints the end of a service's log."""
    return described(ServiceTarget(name=""), resource, [log_file]).log_command


def walk_inputs(
    services: Iterable[WalkedService], report: CheckReport, collectors: Iterable[Collector]
) -> tuple[dict[str, WalkedService], list[LoggedRequest]]:
    """Return the services with what the checks know about them, and the visitors' recent requests."""
    memory, collectors = MapMemory(), list(collectors)
    for collector in collectors:
        if isinstance(collector, MapCollector):
            memory = collector.memory or memory
    found = list(services)
    if any(it.container_key for it in found):
        records, now_s = read_containers(is_fresh=True), clock.time_s()
        found = [with_records(it, records, now_s) for it in found]
        # A container on another machine has no process here.
        found = [
            it for it in found if it.pids or it.records or not (it.is_running and it.container_key)
        ]
    found = [
        _with_findings(it if it.is_remote else with_container_calls(_on_map(it, memory)), report)
        for it in found
    ]
    called = {at for it in found for at in it.calls}
    for index, service in enumerate(found):
        # A script's connection to a data store is too short to be seen.
        sockets = [it for it in service.listeners if it.path] or service.listeners
        needed = (
            it
            for it in service.listeners
            if (service.is_store and it in sockets) or any(is_same(it, at) for at in called)
        )
        found[index] = replace(service, called_at=tuple(needed))
    return {it.name: it for it in found}, logged_requests(report, collectors)


def logged_requests(report: CheckReport, collectors: Iterable[Collector]) -> list[LoggedRequest]:
    """Return the visitors' recent requests."""
    traffic = (it for it in collectors if isinstance(it, TrafficCollector))
    return [at for it in traffic for at in it.requests("", 0, report.at_ms + 60_000)[0]]


def _on_map(service: WalkedService, memory: MapMemory) -> WalkedService:
    name, sites = service.name, memory.system_map.sites
    mapped = (it for it in memory.system_map.services if it.name == name)
    listeners = tuple(at.address for it in mapped for at in it.listeners)
    known = [it.address for it in memory.addresses.get(name, ()) if it.callees != (name,)]
    # The map has no connection to an address on which nothing listens.
    named = [it for pid in service.pids[:1] for it in sorted(read_mentions(pid))]
    # A file of an unknown format may be misread, so only its local ports count.
    guessed = (it for pid in service.pids[:1] for it in sorted(read_argument_mentions(pid)))
    named += (it for it in guessed if it.port and is_local(it))
    ports = {it.port for it in listeners} - {0}
    calls = (*known, *(it for it in named if it.port not in ports and it not in listeners))
    own = [it for it in sites if it.proxy == name]
    routes = (it for site in sites for it in site.routes if (it.inner_proxy or site.proxy) == name)
    routed = (at for it in routes for at in it.upstreams)
    directories = (at.directory for it in sites for at in it.routes if _runs(name, it, at))
    return replace(
        service,
        listeners=listeners,
        calls=tuple(dict.fromkeys((*calls, *routed))),
        directories=tuple(dict.fromkeys(filter(None, directories))),
        log_files=tuple(
            dict.fromkeys((*service.log_files, *(at for it in own for at in it.error_logs)))
        ),
    )


def _runs(name: str, site: Site, route: Route) -> bool:
    return name in route.callees or (route.is_embedded and not route.callees and site.proxy == name)


def with_failed_calls(service: WalkedService, report: CheckReport) -> WalkedService:
    """Add the dependencies and the resolver to which a fresh connection of a service has failed."""
    externals = report.system_map.externals if report.system_map else ()
    stores = {it.name: it.name.rpartition(":")[0] for it in externals if is_store(it.kind)}
    details = {it.name: it.detail for it in report.externals}
    calls: list[FailedCall] = []
    for it in report.findings:
        name, is_resolver = it.object.name, it.check == RESOLVER.id
        has_failed = it.check in _FAILED_CALLS and not it.value & Proof.HAS_STANDBY
        if has_failed and it.service == service.name and (address := parsed(name)):
            cause = Cause(
                True, it.object, it.summary, it.next_command, (it.service,), True, it.check
            )
            lost = frozenset(host for key, host in stores.items() if is_resolver or key == name)
            calls.append(FailedCall(address, cause, details.get(name, ""), is_resolver, lost))
    return replace(service, failed_calls=tuple(calls))


def _with_findings(service: WalkedService, report: CheckReport) -> WalkedService:
    causes = (
        Cause(False, it.object, it.summary, it.next_command, (service.name,), check=it.check)
        for it in report.findings
        if it.severity is FindingSeverity.CRITICAL
        if service.name in (it.service, *it.affected) or not (it.service or it.affected)
        if (check := CHECKS.get(it.check)) and check.role is CheckRole.CAUSE
        if not check.is_reproduced
    )
    return replace(service, known_causes=tuple(causes))
