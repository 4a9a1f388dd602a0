"""Sorts the faults around a deployment into its effects and unrelated causes. No I/O."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from engine.agents.diagnosis.timing import LEAD_MS
from engine.agents.planning.changes.container_starts import is_container_starting
from engine.agents.planning.changes.projects import services_of_other_projects, share_project
from engine.agents.planning.changes.siblings import (
    fails_alike,
    is_serving_healthily,
    unchanged_siblings,
)
from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.change_suspects import (
    DNS_CHECK,
    HOST_MEMORY_CHECK,
    MEMORY_CHECKS,
    short_resource,
)
from engine.agents.symptoms.exits import KILLED, OUT_OF_MEMORY, last_exit
from engine.agents.symptoms.forecasts import forecasts
from engine.agents.symptoms.logged_causes import HIGH_SEVERITY_LEVELS
from engine.agents.symptoms.orchestrator_findings import blocks_requests, current_findings
from engine.agents.symptoms.suppression import is_stopped
from engine.core.types import ChangeKind, FaultKind, ServiceName, SignalId, SignalKind
from engine.observe.changes.model import ChangeReadings, Resource
from engine.observe.changes.verdicts.blame import SETTINGS_KINDS
from engine.observe.changes.verdicts.rules import START_MS
from engine.observe.checks.sites.catalogue import (
    BROKEN_HEALTH_CHECK,
    DEFINITION_CHECKS,
    WRONG_ADDRESS,
)
from engine.observe.checks.work import WORKER_BLOCKED
from engine.observe.fleet.instances import siblings_of
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

RECENT_MS = 20_000
EFFECT_ONSET_MS = 30_000
"""A finding that begins later after a deployment's restart is not put down to the deployment."""
WALKED_ONSET_MS = 90_000
SIMULTANEOUS_MS = 20_000
"""Deployments of neighbouring services that are this close together cannot be told apart by time."""
_MEMORY_CAUSE = "memory-used-up"
_USED_UP = {"files-used-up": Resource.FILES, "threads-used-up": Resource.TASKS}
_ANY_CHANGE_CAUSES = frozenset(
    {"settings-refused", "permission-denied", _MEMORY_CAUSE, "workers-used-up", "schema-mismatch"}
)
"""Logged causes that any change to a service can bring about."""
_SETTINGS_CAUSES = frozenset(
    {
        *("name-not-resolved", "credential-refused", "rights-refused", "tls-rejected", "read-only"),
        *("dependency-fails", "certificate-expired", "certificate-out-of-time"),
        *("call-unauthorized", "call-forbidden", "rate-limited", "certificate-untrusted"),
        *("resolver-fails", "database-read-only"),
    }
)
"""Logged causes that a wrong setting brings about. After a change of code only, they lie elsewhere."""
_SETTINGS_CHECKS = frozenset({DNS_CHECK, "datastore.read_only", "certificate.expired"})
_WORKER_CHECK = "queue.unconsumed"
_SLOWING = frozenset({FaultKind.SLOW, FaultKind.OVERLOADED})


class Surroundings(NamedTuple):
    """The faults that an agent sees in and around a service that has been changed."""

    has_other_cause: bool
    may_have_other_cause: bool
    """Whether something that passes, such as the start of a dependency, may explain failures."""
    is_overloaded: bool
    is_out_of_memory: bool
    running_out: frozenset[Resource]
    """The service's resources that have run out, or are forecast to."""
    exhausted: frozenset[Resource]
    """The resources whose shortage is urgent enough for an incident, including the host's memory."""
    effects: int
    other_findings: int


def survey(
    window: SlidingWindow, readings: ChangeReadings, kinds: Collection[ChangeKind], now_ms: int
) -> Surroundings:
    """Return what speaks for and against a deployment, apart from the service's own requests."""
    service = ServiceName(readings.service)
    controls = unchanged_siblings(window, readings, now_ms)
    unrelated = _working_dependencies(window, service, controls, now_ms)
    unrelated |= services_of_other_projects(window, service)
    needed = _dependencies(window, service) - unrelated
    neighbours = _neighbours(window, service, needed) - unrelated
    # A sibling that is down may have the same change, and explains no HTTP 500 of this instance.
    has_errors = _recent_failures(window, service, now_ms)[1] > 0
    neighbours -= {
        it for it in siblings_of(window.manifest, service) if has_errors or it not in controls
    }
    is_settings = not SETTINGS_KINDS.isdisjoint(kinds)
    findings = [
        it
        for it in window.checks.current(now_ms)
        if it.onset_ms >= readings.started_ms - LEAD_MS
        and _concerns(it, {service, *needed}, window)
    ]
    own = [it for it in findings if service in (it.service, *it.affected)]
    effects = [it for it in own if _is_effect(it, readings, is_settings=is_settings)]
    causes = [
        it
        for it in findings
        if it.is_cause
        and it not in effects
        and it.check.id != WORKER_BLOCKED.id
        and it.check.fault not in (*_SLOWING, FaultKind.BACKLOG)
        and not (it in own and (it.check.id in MEMORY_CHECKS or it.check.fault is FaultKind.CRASH))
    ]
    logged = set(_logged_causes(window, service, readings.started_ms, now_ms))
    below = {
        cause for it in needed for cause in _logged_causes(window, it, readings.started_ms, now_ms)
    }
    explained = _SETTINGS_CAUSES if is_settings else frozenset[str]()
    is_out_of_memory = (
        _MEMORY_CAUSE in logged
        or any(it.check.id in MEMORY_CHECKS for it in own)
        or last_exit(window, service) == OUT_OF_MEMORY
        or any(
            it.service == service and it.kind == SignalKind.MEMORY
            for it in window.outlook.active_forecasts(now_ms / 1_000)
        )
    )
    shortages = dict(_shortages(window, service, own, logged, now_ms))
    shortages |= {Resource.MEMORY: True} if is_out_of_memory else {}
    exhausted = {resource for resource, is_urgent in shortages.items() if is_urgent}
    if any(it.check.id == HOST_MEMORY_CHECK for it in findings):
        exhausted.add(Resource.MEMORY)
    is_killed = last_exit(window, service) in KILLED and not is_out_of_memory
    fails = _fails(window, service, now_ms)
    return Surroundings(
        has_other_cause=any(it.is_critical for it in causes)
        or bool(
            (logged - _ANY_CHANGE_CAUSES) - explained
            or below - explained - {"workers-used-up", "schema-mismatch"}
        )
        or any(_is_down(window, it, readings, now_ms) for it in neighbours)
        or any(_is_cut_off(window, it, readings, now_ms) for it in needed)
        or any(fails_alike(window, it, service, now_ms) for it in controls)
        or any(
            window.bad_answers(it, readings.started_ms, now_ms)[1:]
            and not _is_starting(window, it, now_ms)
            for it in needed
        )
        or window.is_halted(service, now_ms)
        or (is_killed and window.dead_for(service, now_ms, RECENT_MS)[0] > 0)
        or _has_rival(window, readings, kinds, needed, now_ms),
        may_have_other_cause=any(it.check.fault is FaultKind.LOCKED for it in causes)
        or is_stopped(window, service)
        or any(_is_starting(window, it, now_ms) for it in needed),
        is_overloaded=window.own_time.is_short(now_ms)
        or any(it.is_cause and it.check.fault in _SLOWING for it in findings),
        is_out_of_memory=is_out_of_memory,
        running_out=frozenset(shortages),
        exhausted=frozenset(exhausted),
        effects=sum(it.is_critical and (it.check.opens_incident or fails) for it in effects),
        other_findings=sum(
            it.is_critical and it.check.opens_incident and it.onset_ms >= readings.started_ms
            for it in own
            if it not in effects and not it.is_traffic
        ),
    )


def _shortages(
    window: SlidingWindow,
    service: ServiceName,
    findings: Collection[TrackedFinding],
    logged: Collection[str],
    now_ms: int,
) -> Iterator[tuple[Resource, bool]]:
    """Yield each resource that ``service`` is short of, and whether that is urgent. Urgent ones come last."""
    for finding in sorted(findings, key=lambda it: it.is_critical):
        if resource := short_resource(finding):
            yield resource, finding.is_critical
    yield from ((resource, True) for cause, resource in _USED_UP.items() if cause in logged)
    for it in forecasts(window, now_ms):
        if it.signal == SignalId(service, SignalKind.FILES):
            yield Resource.FILES, True


def _dependencies(window: SlidingWindow, service: ServiceName) -> set[ServiceName]:
    """Return the services that ``service`` may need: all data stores if none of its calls is known."""
    manifest = window.manifest
    found = set(with_dependencies((service,), manifest))
    found |= {it.callee for it in manifest.call if it.caller in found}
    spec = manifest.spec(service)
    if found == {service} and spec is not None and spec.kind == "http":
        found |= {it.name for it in manifest.service if it.kind != "http"}
    return {it.name for it in manifest.service if it.name in found and not it.job} - {service}


def _working_dependencies(
    window: SlidingWindow, service: ServiceName, controls: Collection[ServiceName], now_ms: int
) -> set[ServiceName]:
    """Return the services that work for a healthy sibling, so that they excuse no failure of ``service``."""
    manifest = window.manifest
    healthy = [it for it in controls if is_serving_healthily(window, it, now_ms)]
    used = {it.callee for it in manifest.call if it.caller in healthy and it.known_by != "guess"}
    return {it.name for it in manifest.service if it.name in used} - {service}


def _neighbours(
    window: SlidingWindow, service: ServiceName, needed: set[ServiceName]
) -> set[ServiceName]:
    """Return the services without which the requests that are measured for ``service`` fail."""
    manifest = window.manifest
    callers = [it for it in manifest.callers_of(service) if manifest.is_server(it)]
    found = needed | with_dependencies(callers, manifest)
    return {it.name for it in manifest.service if it.name in found and not it.job} - {service}


def _concerns(finding: TrackedFinding, services: set[ServiceName], window: SlidingWindow) -> bool:
    named = set(filter(None, (finding.service, *finding.affected)))
    if named and not (finding.check.fault in _SLOWING and not finding.service):
        return not named.isdisjoint(services)
    node = finding.recorded.object.node
    return any(it.node == node for it in window.manifest.service if it.name in services)


def _is_effect(finding: TrackedFinding, readings: ChangeReadings, *, is_settings: bool) -> bool:
    check = finding.check.id
    if finding.check in DEFINITION_CHECKS:
        is_possible = is_settings or finding.check in (BROKEN_HEALTH_CHECK, WRONG_ADDRESS)
        # A walk follows the probe that fails, which may wait for the container's start.
        is_next = readings.started_ms <= finding.onset_ms <= readings.settled_ms + WALKED_ONSET_MS
        return is_possible and is_next and finding.service == readings.service
    is_own = finding.service == readings.service or check != "datastore.read_only"
    is_plausible = (is_settings and is_own and check in _SETTINGS_CHECKS) or (
        check == _WORKER_CHECK and finding.service != readings.service
    )
    is_in_time = readings.started_ms <= finding.onset_ms <= readings.settled_ms + EFFECT_ONSET_MS
    return is_plausible and is_in_time and not finding.recorded.preexisting


def _logged_causes(
    window: SlidingWindow, service: ServiceName, started_ms: int, now_ms: int
) -> Iterator[str]:
    """Yield the known causes that ``service`` logs now, unless they are routine in its log."""
    lines = window.logs(service, max(started_ms, now_ms - RECENT_MS), now_ms)
    lines = [it for it in lines if it.cause and it.level in HIGH_SEVERITY_LEVELS]
    routine = {it.template for it in window.logs(service, 0, started_ms - LEAD_MS)} if lines else ()
    return (it.cause for it in lines if it.template not in routine)


def _is_down(
    window: SlidingWindow, service: ServiceName, readings: ChangeReadings, now_ms: int
) -> bool:
    """Check whether ``service`` is dead, halted or stopped, and has not been so for long."""
    view = window.life(service)
    if window.is_halted(service, now_ms):
        return True
    is_away = window.dead_for(service, now_ms)[0] > 0 or (
        view is not None and is_stopped(window, service) and view.is_overdue(now_ms)
    )
    is_caller = service in window.manifest.callers_of(readings.service)
    # A caller may exit because the changed service is down.
    if is_caller and window.dead_for(readings.service, now_ms, RECENT_MS)[0]:
        return False
    return is_away and (view is None or view.life.since_ms >= readings.started_ms - LEAD_MS)


def _is_cut_off(
    window: SlidingWindow, service: ServiceName, readings: ChangeReadings, now_ms: int
) -> bool:
    """Check whether a flaw that is newer than the deployment, such as a network policy, blocks ``service``."""
    return blocks_requests(window, service, now_ms) and any(
        it.since_ms > readings.settled_ms for it in current_findings(window, service, now_ms)
    )


def _is_starting(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` was stopped or started a moment ago and has not served a request since."""
    view, spec = window.life(service), window.manifest.spec(service)
    if is_container_starting(window, service, now_ms):
        return True
    if view is None or spec is None or now_ms - view.life.since_ms > START_MS:
        return False
    if is_stopped(window, service) or view.is_coming(now_ms):
        return True
    steps = (it for it in window.checks.requests.since(view.life.since_ms) if it.target == service)
    has_answered = any(it.requests > it.failed - it.internal_errors for it in steps)
    return spec.kind == "http" and not window.has_health_checks(service) and not has_answered


def _fails(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    failed, _ = _recent_failures(window, service, now_ms)
    return failed > 1 or bool(window.bad_answers(service, 0, now_ms))


def _recent_failures(window: SlidingWindow, service: str, now_ms: int) -> tuple[int, int]:
    """Return how many recent requests of ``service`` failed, and how many of those got HTTP 500."""
    steps = window.checks.requests.since(now_ms - RECENT_MS)
    own = [it for it in steps if service in (it.service, it.upstream)]
    return sum(it.failed for it in own), sum(it.internal_errors for it in own)


def _has_rival(
    window: SlidingWindow,
    readings: ChangeReadings,
    kinds: Collection[ChangeKind],
    needed: set[ServiceName],
    now_ms: int,
) -> bool:
    """Check whether a simultaneous deployment of a caller or dependency explains failures as well.

    HTTP 500 comes from the application. Requests that a running application never answers are lost
    in front of it. Nothing tells a data store's change from a caller's, so neither is blamed.
    Within one project they are one change, for which the caller is blamed while the store runs.
    """
    manifest, service = window.manifest, ServiceName(readings.service)
    if window.dead_for(service, now_ms, RECENT_MS)[0]:
        return False
    # A migration belongs to the release of a caller, which is blamed in its place.
    apart_ms = START_MS if ChangeKind.SCHEMA in kinds else SIMULTANEOUS_MS
    for other in window.changes.suspicions.values():
        is_caller = other.service in manifest.callers_of(service)
        if (
            not (is_caller or other.service in needed)
            or abs(other.started_ms - readings.started_ms) > apart_ms
            or set(other.kinds) == {ChangeKind.SCHEMA}
        ):
            continue
        callee = service if is_caller else other.service
        spec = manifest.spec(callee)
        is_own_store = spec is not None and spec.kind != "http" and not is_caller
        if is_own_store and share_project(window, service, callee):
            continue
        failed, internal = _recent_failures(window, callee, now_ms)
        callee_fails = 2 * internal > failed or bool(window.bad_answers(callee, 0, now_ms))
        if spec is None or spec.kind != "http" or callee_fails != is_caller:
            return True
    return False
