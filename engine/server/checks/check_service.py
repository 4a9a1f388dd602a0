"""Runs the direct checks in the process that manages a machine: the actuator or a node's process."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager
from functools import partial

from msgspec.structs import replace

from engine.config.loader import EngineSettings, manifest_of
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.redaction import redact_example
from engine.observe.checks.collector import Collector, ServiceTarget
from engine.observe.checks.collectors import machine_collectors
from engine.observe.checks.mapping.collectors import MapExtension
from engine.observe.checks.model import CheckReport
from engine.observe.checks.runner import CheckScheduler
from engine.observe.checks.synthetic.collectors import STATE_DIRECTORY, SyntheticInputs
from engine.observe.checks.traffic.collectors import TrafficInputs
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.fleet.entry_points import user_facing_service
from engine.observe.fleet.manifest import Manifest
from engine.observe.topology.builder import known_connections
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.firewall import outbound_rule
from engine.observe.work.collectors import work_collectors
from engine.observe.work.read.consumers import with_services
from engine.remediation.resources.bindings import in_cloud
from engine.server.checks.fleet_hosts import FleetHosts
from engine.server.delivery.check_socket import has_checks, has_machine_checks, serve_check_socket
from engine.server.delivery.evidence_recorder import EvidenceRecorder, MachineView
from engine.server.walks.start_collector import StartCollector
from engine.server.walks.walk_collector import MachineState, WalkCollector

ProcessLookup = Callable[[str], Sequence[tuple[str, int]]]
"""Returns the container ID, if any, and the main process of each running replica of a service."""


@asynccontextmanager
async def run_checks(
    paths: DataPaths,
    settings: EngineSettings,
    clock: Clock,
    processes_of: ProcessLookup,
    access_streams: Sequence[AccessLogStream] = (),
    evidence: EvidenceRecorder | None = None,
    fleet: Manifest | None = None,
    targets: Callable[[], tuple[ServiceTarget, ...]] | None = None,
    walked: Callable[[], Sequence[WalkedService]] | None = None,
    cluster: Callable[[], MapExtension | None] | None = None,
    cloud: Callable[[], Iterable[Collector]] = tuple,
) -> AsyncGenerator[CheckScheduler | None]:
    """Run this machine's checks and publish their results while the context is open.

    Meanwhile, ``evidence`` can take snapshots of this machine. The discovered workloads of ``fleet``
    are checked too. ``targets`` returns the services, if they can change meanwhile.
    ``walked`` describes them for the walks, which do not run without it.
    ``cluster`` adds Kubernetes to the map. ``cloud`` creates the collectors of cloud resources.
    """
    if not has_checks(settings, paths):
        yield None
        return
    manifest, log_files = manifest_of(paths, fleet), dict[str, list[str]]()
    # The checks open these paths with root's rights, so only those in the settings file count.
    joined = {it.name for it in manifest.service if it.found}
    for log in settings.log:
        if log.path and log.service not in joined:
            log_files.setdefault(log.service, []).append(log.path)
    services = targets or partial(service_targets, manifest, settings, processes_of)
    of_machine = partial(
        machine_collectors,
        config=settings.checks,
        credentials_dir=paths.credentials,
        synthetic=synthetic_inputs(paths, manifest, settings),
        traffic=TrafficInputs(
            access_streams,
            log_files,
            manifest.slo.latency_ms,
            FleetHosts(paths, settings).addresses,
        ),
        connections=known_connections((it.caller, it.callee, it.known_by) for it in manifest.call),
        cluster=cluster,
        firewall=outbound_rule,
        tracked_files=[it for each in settings.changes.files.values() for it in each],
    )
    checks_machine = has_machine_checks(settings, paths)

    def machine_state() -> MachineState:
        report = _without_cloud(scheduler.report)
        return MachineState(report, walked() if walked else (), scheduler.collectors)

    def collectors(targets: Sequence[ServiceTarget]) -> Iterator[Collector]:
        yield from cloud()
        if checks_machine:
            yield from with_services(of_machine(targets), walked)
        if checks_machine and walked is not None:
            yield from (
                [WalkCollector(machine_state, settings.checks.site)]
                if targets and settings.checks.map
                else ()
            )
            yield from [StartCollector(machine_state)] if targets else ()
            work = work_collectors(
                walked, lambda: scheduler.report, paths.actuator / STATE_DIRECTORY
            )
            yield from work if settings.checks.host else ()
        if settings.prometheus:
            # aiohttp takes a third of a second to import.
            from engine.server.checks.exporter_checks import exporter_collectors

            yield from exporter_collectors(manifest, settings, checks_machine=checks_machine)

    scheduler: CheckScheduler = CheckScheduler(
        collectors, services, clock, redact_example, settings.checks.ignores
    )
    async with serve_check_socket(paths.checks_socket, scheduler), asyncio.TaskGroup() as tasks:
        running = tasks.create_task(scheduler.run())
        if evidence is not None and in_cloud(settings.resources):
            evidence.cloud_collectors = lambda: scheduler.collectors
        if evidence is not None and settings.checks.host and checks_machine:
            evidence.machine = MachineView(
                lambda: scheduler.report, services, lambda: scheduler.collectors
            )
        try:
            yield scheduler
        finally:
            if evidence is not None:
                evidence.machine, evidence.cloud_collectors = None, tuple
            running.cancel()


def _without_cloud(report: CheckReport) -> CheckReport:
    """Remove the sites and findings of cloud resources, which the machine's walks must not request."""
    remote, whole = {it.service for it in report.delayed}, report.system_map
    if not remote or whole is None:
        return report
    names = {it.name for it in whole.sites if it.proxy in remote}
    return replace(
        report,
        findings=tuple(it for it in report.findings if it.service not in remote),
        sites=tuple(it for it in report.sites if it.name not in names),
        system_map=replace(whole, sites=tuple(it for it in whole.sites if it.name not in names)),
    )


def synthetic_inputs(
    paths: DataPaths, manifest: Manifest, settings: EngineSettings
) -> SyntheticInputs:
    """Describe the probe and the health checks for the checks of certificates and flows."""
    probe = settings.probe
    url, service = (probe.url, probe.service) if probe else ("", "")
    return SyntheticInputs(
        state_dir=paths.actuator / STATE_DIRECTORY,
        entry_service=service or user_facing_service(manifest, url, settings.health),
        probe_url=url,
        probe_host=(probe.host or "") if probe else "",
        probe_ca_file=probe.ca_file if probe else "",
        health_hosts=settings.host,
    )


def service_targets(
    manifest: Manifest, settings: EngineSettings, processes_of: ProcessLookup
) -> tuple[ServiceTarget, ...]:
    """Describe the services of this machine for the collectors, with their current processes."""
    calls: dict[str, list[str]] = {}
    for call in manifest.call:
        calls.setdefault(call.caller, []).append(call.callee)
    targets: list[ServiceTarget] = []
    for spec in manifest.service:
        if spec.node and spec.name not in settings.resources:
            continue
        replicas = processes_of(spec.name)
        targets.append(
            ServiceTarget(
                name=spec.name,
                kind=spec.kind,
                pids=tuple(pid for _, pid in replicas),
                containers=tuple(container for container, _ in replicas if container),
                health_url=settings.health.get(spec.name, ""),
                calls=tuple(calls.get(spec.name, ())),
                is_job=spec.job,
                container_key=getattr(settings.resources.get(spec.name), "container_key", ""),
                is_monitored_only=getattr(
                    settings.resources.get(spec.name), "is_monitored_only", False
                ),
            )
        )
    return tuple(targets)
