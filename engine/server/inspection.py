"""Runs all direct checks once on this machine, with discovered services and without settings."""

import asyncio
from collections.abc import Container, Iterable, Iterator, Sequence
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Protocol

import msgspec
from msgspec.structs import replace

from engine.agents.diagnosis.inspection import InspectedCause, decide_inspection, with_met_calls
from engine.config.discovery.calls import infer_calls
from engine.config.discovery.scan import list_services, local_platforms
from engine.config.discovery.spellings import (
    renamed_services,
    with_discovered_names,
    with_stored_name,
)
from engine.config.discovery.targets import read_states, service_target
from engine.core.codec import Malformed
from engine.core.integrations import Role, integration_of
from engine.core.lifecycle import CLEAN_EXIT, NOT_RUN_YET, ON_DEMAND, OrchestratorPhase
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.redaction import redact_example
from engine.observe.changes.machine.recent import RecentHostChanges
from engine.observe.changes.read.machine.recent import recent_host_changes
from engine.observe.checks.collector import Collector, ServiceTarget
from engine.observe.checks.collectors import machine_collectors
from engine.observe.checks.host.read import proc
from engine.observe.checks.host.services import SERVICE_DOWN
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    CheckReport,
    CollectorStatus,
    FindingSeverity,
)
from engine.observe.checks.runner import CheckScheduler
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.sites.catalogue import INVALID_CONFIGURATION, SITE_CHANGED, SITE_DOWN
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.checks.sites.targets import GREETING_PORTS
from engine.observe.checks.sites.walk_causes import REFUSED
from engine.observe.checks.synthetic.heartbeats import MISSED
from engine.observe.checks.synthetic.read.certificates import CertificateCollector
from engine.observe.checks.work import JOB_FAILED, WORK_CHECK_IDS
from engine.observe.host.clock import HostClock
from engine.observe.host.local import HOST, remembering_silence
from engine.observe.host.processes import all_pids, arguments_of, name_of, parent_of
from engine.observe.platforms.discovered import (
    DiscoveredService,
    DiscoveryResult,
    service_kind,
)
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.topology.model import Site, SystemMap
from engine.observe.walk.model import StepResult, Walk, WalkedService
from engine.observe.walk.read.firewall import outbound_rule
from engine.observe.walk.read.managers import failed_managers
from engine.observe.walk.read.system import LocalSystem
from engine.observe.work.collectors import work_collectors
from engine.observe.work.read.consumers import with_services
from engine.remediation.resources.crash_loops import STEADY_MS
from engine.server.walks.inspected_walks import InspectedWalks
from engine.server.walks.served_visitors import weighed_expiry, with_served_routes
from engine.server.walks.walked_services import (
    described,
    log_command,
    logged_requests,
    walk_inputs,
    with_failed_calls,
)

CRASH_LOOP_RESTARTS, CRASH_LOOP_AGE_MS = 3, 30_000
"""After this many restarts, a process of this age that follows a crash is in a crash loop."""
CRASH_LOOP_GAP_MS = 600_000
"""Crashes that are further apart are no loop."""
WALKS_TIMEOUT_S = 60.0
"""The limit for all walks, because a test of a path on a dead network mount never returns."""
MAX_NAMED_SITES = 3


class Inspection(msgspec.Struct, frozen=True):
    """The services that were found on this machine, and the results of all checks."""

    services: tuple[ServiceTarget, ...]
    report: CheckReport
    walks: tuple[Walk, ...] = ()
    """The chain of tests for each site or service that is down, or for the requested one."""
    changes: RecentHostChanges = RecentHostChanges()
    stopped: tuple[str, ...] = ()
    """The services that somebody has stopped."""
    causes: tuple[InspectedCause, ...] = ()
    """The decided cause of each independent problem."""
    is_of_machine: bool = True


class OtherMachines(Protocol):
    """Access to the other machines of this machine's swarm."""

    def local_name(self, target: str) -> str:
        """Return the name of a local service without this node's suffix."""
        ...

    async def walk_service(self, name: str) -> Walk | None:
        """Return the walk of a service on any machine, or None. Raise ``Malformed`` without an engine."""
        ...

    async def continued(self, walks: Sequence[Walk]) -> list[Walk]:
        """Return ``walks`` with their hops on other machines."""
        ...


async def inspect_machine(
    config: ChecksConfig,
    supervisord: Sequence[str] = (),
    credentials_dir: Path | None = None,
    target: str = "",
    fleet: OtherMachines | None = None,
    learned_dir: Path | None = None,
) -> Inspection:
    """Find this machine's services and check them and the host. A remote Docker host is left out.

    ``credentials_dir`` holds the monitoring accounts that ``connect`` stored, if there are any.
    ``target`` names the site, service, dependency or URL to walk, by default all that are down.
    With ``fleet``, walks continue on other nodes, and ``target`` may be one of their services.
    ``learned_dir`` holds the usual pages that an instance has learned. It is only read.

    Raises:
        Malformed: ``target`` is no site and no service of this machine.
    """
    with remembering_silence():
        return await _inspect(config, supervisord, credentials_dir, target, fleet, learned_dir)


async def _inspect(
    config: ChecksConfig,
    supervisord: Sequence[str],
    credentials_dir: Path | None,
    target: str,
    fleet: OtherMachines | None,
    learned_dir: Path | None,
) -> Inspection:
    tools = await local_platforms()
    results: list[DiscoveryResult] = []
    found = await list_services(DiscoveryOptions(tools, tuple(supervisord)), results.append)
    states = await read_states(found)
    now_ms = HostClock().unix_ms()
    crashing = {name for name, it in states.items() if _keeps_crashing(it, now_ms)}
    calls = infer_calls(found, {})
    targets = [
        service_target(it, states.get(it.name), [to.callee for to in calls if to.caller == it.name])
        for it in found
    ]
    renamed = renamed_services(found)
    targets = [with_stored_name(it, renamed, config, credentials_dir) for it in targets]
    services = (*targets, *_unmanaged_servers(targets))
    config = with_discovered_names(config, targets, renamed)
    by_name = {it.name: it for it in found}
    walked = [
        _walked(it, by_name.get(it.name), states.get(it.name), is_crashing=it.name in crashing)
        for it in services
    ]

    def all_collectors(found: Sequence[ServiceTarget]) -> Iterator[Collector]:
        of_machine = machine_collectors(
            found, config, credentials_dir, learned_dir=learned_dir, firewall=outbound_rule
        )
        yield from with_services(of_machine, lambda: walked)
        if config.host:
            yield from work_collectors(lambda: walked, lambda: scheduler.report, learned_dir)

    scheduler: CheckScheduler = CheckScheduler(
        all_collectors, lambda: services, HostClock(), redact_example, config.ignores
    )
    report = await scheduler.run_once()
    report = await run_in_daemon_thread(_weighed, report, tuple(scheduler.collectors), now_ms)

    if target:
        report = _without_other_work(report, renamed.get(target, target))

    requested = set[str]()

    def walk() -> Iterator[Walk]:
        if any(it.name == target for it in report.work if not it.service) and target not in by_name:
            return  # A cron job has findings, but nothing to walk.
        known, requests = walk_inputs((*failed_managers(), *walked), report, scheduler.collectors)
        known = with_served_routes(known, _sites_of(report), requests, now_ms)
        known = {name: with_failed_calls(it, report) for name, it in known.items()}
        local = target if fleet is None or target in known else fleet.local_name(target)
        walks = InspectedWalks(
            found, known, report, config.site, requests, tuple(scheduler.collectors), requested
        )
        yield from walks.run(renamed.get(local, local), tests_remote=bool(target and fleet))

    try:
        walks, unfinished = await _finished_walks(walk())
    except Malformed as unknown:
        walks, unfinished = [await _walk_elsewhere(target, fleet, unknown)], []
    else:
        walks = walks if fleet is None else await fleet.continued(walks)
    errors = {it.service: it.summary for it in report.findings if it.check == JOB_FAILED.id}
    failed = [
        replace(it, summary=errors.get(it.service, it.summary))
        for it in _failed_services(found, states, crashing)
    ]
    externals = {it.name for it in report.externals}  # They have findings of their own.
    own = [it for it in walks if it.target not in externals]
    failed += _walk_findings(own, (*report.findings, *failed))
    down = (it for it in failed if not config.ignores(it))
    sites = _with_verdicts(report.sites, walks)
    walks = [it for it in walks if target or not config.ignores(_walk_finding(it))]
    # A cause, such as a full disk, stays ahead of the services that it has stopped.
    findings = sorted((*with_met_calls(report.findings, walks), *down), key=lambda it: -it.severity)
    collectors = (
        *report.collectors,
        *_discovery_statuses(results, report.at_ms),
        *_left_out(config, report),
        *_unrequested(report, requested, target),
        *uncompared_pages(scheduler.collectors, sites, report.at_ms),
        *unfinished,
    )
    report = replace(report, findings=tuple(findings), collectors=collectors, sites=sites)
    stopped = tuple(it.name for it in walked if it.was_stopped and not it.is_job)
    changes, causes = recent_host_changes(report.at_ms), decide_inspection(report, walks, services)
    return Inspection(services, report, tuple(walks), changes, stopped, causes)


def _sites_of(report: CheckReport) -> Sequence[Site]:
    return report.system_map.sites if report.system_map else ()


def _weighed(report: CheckReport, collectors: Sequence[Collector], now_ms: int) -> CheckReport:
    """Weigh each expired certificate against what happens to visitors."""
    chains = [at for it in collectors if isinstance(it, CertificateCollector) for at in it.served]
    system, requests = LocalSystem({}, 0), logged_requests(report, collectors)

    def resolve(name: str) -> Sequence[str]:
        return system.resolve("", name) or ()

    sites = _sites_of(report)
    found = (
        weighed_expiry(it, chains, sites, requests, resolve, HOST.has_address, now_ms)
        for it in report.findings
    )
    return replace(report, findings=tuple(found))


def _without_other_work(report: CheckReport, target: str) -> CheckReport:
    """Drop the findings of other jobs and workers, if ``target`` is one itself."""
    if all(it.name != target for it in report.work):
        return report
    kept = (
        it for it in report.findings if it.check not in WORK_CHECK_IDS or it.object.name == target
    )
    return replace(report, findings=tuple(kept))


async def _walk_elsewhere(target: str, fleet: OtherMachines | None, unknown: Malformed) -> Walk:
    """Return the walk of another node's service, or raise ``unknown``."""
    try:
        walk = None if fleet is None else await fleet.walk_service(target)
    except Malformed as error:
        raise Malformed(f"{unknown}. Other nodes were not asked: {error}") from None
    if walk is None:
        raise unknown
    if (
        walk.cause is None
        and walk.steps
        and all(it.result is StepResult.UNKNOWN for it in walk.steps)
    ):
        raise Malformed(f"{walk.summary}: {walk.steps[0].detail}")
    return walk


async def _finished_walks(walks: Iterator[Walk]) -> tuple[list[Walk], list[CollectorStatus]]:
    """Return the walks that end in time, and a status if one hangs or raises an exception."""
    done: list[Walk] = []

    def following() -> Walk | None:
        return next(walks, None)

    try:
        async with asyncio.timeout(WALKS_TIMEOUT_S):
            while (walk := await run_in_daemon_thread(following)) is not None:
                done.append(walk)
    except Malformed:
        raise
    except TimeoutError:
        error = f"a test did not end within {WALKS_TIMEOUT_S:g} s"
    except Exception as raised:
        error = redact_example(f"{type(raised).__name__}: {raised}")
    else:
        return done, []
    return done, [CollectorStatus(name="walks", checks=(SITE_DOWN.id,), error=error)]


def _walked(
    target: ServiceTarget,
    found: DiscoveredService | None,
    state: ObservedState | None,
    *,
    is_crashing: bool = False,
) -> WalkedService:
    """Describe a service for the walk."""
    files = (found.errors, *(it.path for it in found.logs)) if found is not None else ()
    service = described(target, found.resource if found is not None else {}, files)
    if is_crashing:
        return replace(service, pids=(), is_running=False, exit="it keeps restarting")
    if state and state.restarts > 1 and state.phase is OrchestratorPhase.ENDED:
        service = replace(service, is_recycled=state.exit == CLEAN_EXIT)
    if state is None or state.alive or state.exit == ON_DEMAND:
        return service
    return replace(
        service, pids=(), is_running=False, exit=state.exit, was_stopped=state.on_purpose
    )


def _keeps_crashing(state: ObservedState, now_ms: int) -> bool:
    """Check whether a running service is only between two crashes, which a single poll would miss."""
    if not state.alive or state.last_exit in ("", CLEAN_EXIT):
        return False
    age_ms = now_ms - state.started_ms
    gaps = [later - earlier for earlier, later in pairwise(state.crashes_ms)]
    if not gaps:
        return age_ms < CRASH_LOOP_AGE_MS and state.restarts >= CRASH_LOOP_RESTARTS
    if len(state.crashes_ms) >= CRASH_LOOP_RESTARTS and max(gaps) < CRASH_LOOP_GAP_MS:
        # A process that has far outlived the earlier ones has left the loop.
        return age_ms < max(2 * min(gaps), STEADY_MS)
    return gaps[-1] < CRASH_LOOP_AGE_MS and age_ms < 2 * gaps[-1]


def _walk_finding(walk: Walk) -> CheckFinding:
    is_down = walk.state is Availability.DOWN
    is_refused = not is_down and walk.cause is not None and walk.cause.check == REFUSED.id
    of_service = INVALID_CONFIGURATION if is_refused else SERVICE_DOWN
    return CheckFinding(
        check=SITE_DOWN.id if walk.is_site else of_service.id,
        severity=FindingSeverity.CRITICAL if is_down else FindingSeverity.WARNING,
        object=CheckedObject("site" if walk.is_site else "service", walk.target),
        service="" if walk.is_site else walk.target,
        summary=f"{walk.summary}.",
    )


def _walk_findings(walks: Sequence[Walk], known: Sequence[CheckFinding]) -> list[CheckFinding]:
    """Return a finding for each problem that only a walk has shown, such as one behind a password prompt."""
    reported = {(it.check, it.object) for it in known}
    failed = (it for it in walks if it.state is Availability.DOWN or it.cause is not None)
    return [it for it in map(_walk_finding, failed) if (it.check, it.object) not in reported]


def _with_verdicts(sites: Sequence[SiteHealth], walks: Sequence[Walk]) -> tuple[SiteHealth, ...]:
    """Give a site the state of its walk, if its probe has left it undecided or has missed a problem."""
    by_site, found = {it.target: it for it in walks if it.is_site}, list[SiteHealth]()
    for site in sites:
        walk = by_site.get(site.name)
        is_missed = site.state is Availability.UP and walk is not None and walk.cause is not None
        is_open = is_missed or site.state is Availability.UNKNOWN
        found.append(replace(site, state=walk.state) if walk is not None and is_open else site)
    return tuple(found)


def _unrequested(
    report: CheckReport, requested: Container[str], target: str
) -> Iterator[CollectorStatus]:
    """Yield a status for the listening applications that have got no request."""
    system_map = report.system_map or SystemMap()
    routed = {name for it in system_map.sites for name in (it.proxy, *it.callees)}
    names = [
        it.name
        for it in system_map.services
        if it.kind == "http" and it.listeners and not it.is_job and it.name not in routed
        if it.name not in requested and target in ("", it.name)
        if GREETING_PORTS.isdisjoint(at.address.port for at in it.listeners)
    ]
    if names:
        yield CollectorStatus(
            name=f"responses of {', '.join(names)}",
            checks=(SERVICE_DOWN.id,),
            ran_ms=report.at_ms,
            empty_reason="no request was sent; if it speaks HTTP, pass its URL to `inspect`",
        )


def uncompared_pages(
    collectors: Iterable[Collector], sites: Sequence[SiteHealth], now_ms: int
) -> Iterator[CollectorStatus]:
    """Yield a status for the sites that count as up without a comparison with their usual page."""
    first = {name for it in collectors if isinstance(it, SiteCollector) for name in it.uncompared}
    if names := [it.name for it in sites if it.state is Availability.UP and it.name in first]:
        more = f" and {len(names) - MAX_NAMED_SITES} more" if names[MAX_NAMED_SITES:] else ""
        yield CollectorStatus(
            name=f"page content of {', '.join(names[:MAX_NAMED_SITES])}{more}",
            checks=(SITE_CHANGED.id,),
            ran_ms=now_ms,
            empty_reason="an error page with status 200 can pass as up until `connect` has "
            "learned the usual page",
        )


def _unmanaged_servers(known: Sequence[ServiceTarget]) -> Iterator[ServiceTarget]:
    """Yield the running web servers and data stores that belong to none of the ``known`` services."""
    owned = {pid for it in known for pid in proc.processes_of(it)}
    names = {it.name for it in known}
    programs = {pid: name_of(pid) for pid in all_pids()}
    for pid, program in programs.items():
        is_server = pid not in owned and _is_server(program)
        if is_server and programs.get(parent_of(pid)) != program and arguments_of(pid):
            name = f"{program}-{pid}" if program in names else program
            names.add(name)
            yield ServiceTarget(name=name, kind=service_kind(program), pids=(pid,))


def _is_server(program: str) -> bool:
    """Check for a program that is inspected even if no orchestrator manages it."""
    return any(integration_of(program, it) for it in (Role.PROXY, Role.STORE))


def _failed_services(
    services: Sequence[DiscoveredService],
    states: dict[str, ObservedState],
    crashing: Container[str],
) -> Iterator[CheckFinding]:
    """Yield a finding for each service that has failed, or that its orchestrator reports as unhealthy."""
    for service in services:
        state = states.get(service.name)
        if state is None or state.on_purpose:
            continue
        # The orchestrator knows which exit codes its settings accept.
        is_done = service.job and state.phase is OrchestratorPhase.ENDED
        if not (state.alive or is_done or state.exit in ("", CLEAN_EXIT, NOT_RUN_YET, ON_DEMAND)):
            what = "failed in its last run" if service.job else "is not running"
            summary = f"{service.name} {what} ({state.exit})."
            is_critical = not service.job
        elif service.name in crashing:
            summary = (
                f"{service.name} has just crashed again ({state.last_exit}), "
                f"and has been restarted {state.restarts} times."
            )
            is_critical = not service.job
        elif state.findings:
            summary = f"{service.name}: {state.findings[0].in_words}."
            is_critical = not state.findings[0].serves
        else:
            continue
        yield CheckFinding(
            check=SERVICE_DOWN.id,
            severity=FindingSeverity.CRITICAL if is_critical else FindingSeverity.WARNING,
            object=CheckedObject("service", service.name),
            service=service.name,
            summary=redact_example(summary),
            next_command=log_command(service.resource, service.log),
        )


def _left_out(config: ChecksConfig, report: CheckReport) -> Iterator[CollectorStatus]:
    """Yield a status for the checks that have no collector in this run."""
    status = partial(CollectorStatus, ran_ms=report.at_ms)
    if any(not it.files for it in config.heartbeat):
        yield status(name="heartbeats", checks=(MISSED.id,), empty_reason="pings need an instance")
    if not any(SITE_DOWN.id in it.checks for it in report.collectors):
        reason = "no service found" if config.map else "map = false"
        yield status(name="sites", checks=(SITE_DOWN.id,), empty_reason=reason)


def _discovery_statuses(
    results: Sequence[DiscoveryResult], now_ms: int
) -> Iterator[CollectorStatus]:
    """Yield a status for each orchestrator that exists but that did not answer."""
    for it in results:
        if it.is_denied:
            yield CollectorStatus(
                name=f"services of {it.tool}",
                checks=(SERVICE_DOWN.id,),
                error=it.summary,
                permission="root",
            )
        elif not (it.answered or it.is_absent):
            reason = redact_example(it.summary)
            yield CollectorStatus(
                name=f"services of {it.tool}",
                checks=(SERVICE_DOWN.id,),
                ran_ms=now_ms,
                empty_reason=reason,
            )
