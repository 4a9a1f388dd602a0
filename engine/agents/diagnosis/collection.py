"""Builds the evidence of an incident from an agent's telemetry and the ledger. No I/O.

This is the only step of a diagnosis that reads the telemetry window.
"""

from collections.abc import Collection, Iterable

from engine.agents.diagnosis.direct_causes import Outage, may_be_effect, possible_origins
from engine.agents.diagnosis.incident_evidence import (
    Evidence,
    OwnRanking,
    ServiceEvidence,
    SuspectEvidence,
)
from engine.agents.diagnosis.scope import (
    causes_of,
    initial_services,
    is_user_facing,
    other_scopes,
    scope_of,
    suspects,
)
from engine.agents.diagnosis.service_ranking import rank
from engine.agents.diagnosis.shared_backends import (
    causes_of_siblings,
    unclaimed_deployments,
    without_claimed_lines,
)
from engine.agents.diagnosis.similar_incidents import weigh_by_history
from engine.agents.diagnosis.timing import (
    LAG_MS,
    MAX_DETECTION_MS,
    RECENT_DEATH_MS,
    RECENT_ERRORS_MS,
    RECENT_WORK_MS,
    RECENTLY_RECOVERED_MS,
    REPORT_DELAY_MS,
    SECOND_FAULT_MS,
    WALK_LEAD_MS,
)
from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.change_suspects import (
    CODE_KINDS,
    sharing_suspected_release,
    suspected,
    suspected_release_ms,
)
from engine.agents.symptoms.exception_surges import last_new_exception
from engine.agents.symptoms.exits import was_killed, was_signalled
from engine.agents.symptoms.finding_anomalies import location_of, signal_of
from engine.agents.symptoms.logged_causes import FAILING_RELEASE_MS, find_cause_line
from engine.agents.symptoms.orchestrator_findings import (
    blocks_requests,
    has_failing_replica,
    has_halted_replica,
)
from engine.agents.symptoms.persistent_slowness import may_be_only_slow
from engine.agents.symptoms.service_internals import settings_changed_ms
from engine.agents.symptoms.site_outages import relaying_proxies, unrelated_backends
from engine.agents.symptoms.stopped_services import counts_as_down, is_forgotten
from engine.agents.symptoms.suppression import is_stopped
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.consensus.state_machine.check_findings import active_findings
from engine.consensus.state_machine.service_changes import POD_TEMPLATE
from engine.core.types import (
    ChangeInitiator,
    ChangeObserved,
    FaultKind,
    Hypothesis,
    RevertChange,
    RollBack,
    ServiceName,
    SignalKind,
)
from engine.observe.changes.verdicts.blame import Suspicion
from engine.observe.checks.datastores.locks import BLOCKED
from engine.observe.checks.datastores.queues import stalled_worker
from engine.observe.checks.sites.history import INTERVAL_MS
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.external_causes import external_of
from engine.observe.telemetry.probe_failures import TIMEOUT, status_reason
from engine.observe.telemetry.sliding_window import SlidingWindow

_TIMEOUT_REASONS = frozenset({TIMEOUT, *map(status_reason, (502, 503, 504))})


def current_hypotheses(incident: IncidentLifecycleState) -> tuple[Hypothesis, ...]:
    """Return the hypotheses of the newest diagnosis in the current attempt that has any."""
    diagnoses = reversed(list(incident.attempt.diagnoses.values()))
    return next((it.hypotheses for it in diagnoses if it.hypotheses), ())


def collect_evidence(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    outage: Outage,
    now_ms: int,
    *,
    open_for_ms: int = 0,
    own_findings: Iterable[TrackedFinding] = (),
) -> Evidence:
    """Return the evidence for ``incident``, without a ranking of this agent's own."""
    manifest, findings = state_machine.manifest, window.checks.uncleared(now_ms)
    possible = _possible_causes(incident, state_machine) - window.unrelated
    possible |= _callers_left_down(incident, state_machine, window, outage, now_ms)
    possible -= _later_faults(incident, window, outage, now_ms)
    possible -= unrelated_backends(window, outage.services, now_ms)
    # A proxy's change that breaks a site does so at once.
    changed = {
        it.service for it in suspected(window) if outage.onset_ms - it.started_ms < INTERVAL_MS
    }
    possible -= relaying_proxies(window, outage.services, now_ms) - changed
    diagnosed = incident.last_conclusive_diagnosis
    last_agreed = diagnosed.hypotheses[0] if diagnosed is not None else None
    relevant = with_dependencies(
        {*outage.services, *possible, *([last_agreed.service] if last_agreed else ())}, manifest
    ).union(*(possible_origins(it, manifest) for it in findings if it.is_cause and it.is_critical))
    logs_changes = bool(window.changes.reports)
    needed = with_dependencies(initial_services(incident, manifest), manifest)
    cause = state_machine.causes.get(incident.key)
    confirmed = cause.confirmed.report if cause is not None and cause.confirmed else None
    plans = (it.live.plan for it in incident.attempts if it.live and it.may_have_acted)
    actions = (it for plan in plans for it in plan.actions)
    reverted = {it.service for it in actions if isinstance(it, RevertChange | RollBack)}
    return Evidence(
        now_ms=now_ms,
        manifest=manifest,
        outage=outage,
        services={
            it: _service_evidence(
                window,
                it,
                now_ms,
                may_be_changed=logs_changes and it in possible,
                is_reverted=it in reverted,
            )
            for it in sorted(relevant)
        },
        findings=tuple(findings),
        current_findings=frozenset(it.digest for it in window.checks.current(now_ms)),
        findings_after_release=frozenset(
            it.digest
            for it in findings
            if it.is_cause and may_be_effect(it) and _follows_release(it, window)
        ),
        symptom_findings=frozenset(
            it.digest for it in findings if it.is_critical and _is_symptom(it, incident, manifest)
        ),
        deployments=unclaimed_deployments(
            suspected(window), causes_of_siblings(incident, state_machine)
        ),
        changeable=_changeable(incident, state_machine, window, possible),
        is_blocked_by_change=any(
            not _is_release(it, window) and blocks_requests(window, it.service, now_ms)
            for it in suspected(window, possible)
        ),
        has_piling_queries=not window.checks.emerging(BLOCKED.id, now_ms).isdisjoint(needed)
        and not any(window.dead_for(it, now_ms)[0] for it in needed),
        has_unanswered_peer=not window.checks.undecided_waits(now_ms).isdisjoint(needed),
        has_expiring_certificate=any(it.certificate_fix for it in own_findings),
        agreed=current_hypotheses(incident),
        last_agreed=last_agreed,
        confirmed=confirmed,
        has_confirmed_ended=confirmed is not None
        and bool(confirmed.finding)
        and confirmed.finding not in active_findings(state_machine),
        is_undiagnosed=incident.status is IncidentStatus.OPEN,
        open_for_ms=open_for_ms,
        unwalked=_unwalked(window, relevant, now_ms - open_for_ms - WALK_LEAD_MS, now_ms),
    )


def _unwalked(
    window: SlidingWindow, services: Iterable[ServiceName], since_ms: int, now_ms: int
) -> frozenset[ServiceName]:
    nodes = window.checks.awaiting_walk(since_ms, now_ms)
    specs = (window.manifest.spec(it) for it in services if nodes)
    states = (window.status(ServiceName(it.name)) for it in specs if it and it.node in nodes)
    return frozenset(it.name for it in states if it and it.alive and not it.halted)


def collect_ranking(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    evidence: Evidence,
    *,
    replaced: Collection[ServiceName] = (),
    watched_since_ms: int = 0,
    uses_history: bool = False,
) -> OwnRanking:
    """Rank the services by this agent's own telemetry. This is the expensive part of a diagnosis.

    A fix has restarted the services in ``replaced``. Similar past incidents count only if
    ``uses_history`` is true, because they must not decide a vote.
    """
    manifest, now_ms = state_machine.manifest, evidence.now_ms
    among = suspects(incident, state_machine.open_incidents, manifest) - window.unrelated
    among |= _callers_left_down(incident, state_machine, window, evidence.outage, now_ms)
    among -= _later_faults(incident, window, evidence.outage, now_ms)
    among -= unrelated_backends(window, evidence.outage.services, now_ms)
    among -= relaying_proxies(window, evidence.outage.services, now_ms)
    found = rank(window, manifest, now_ms, among, replaced)
    hypotheses = (
        weigh_by_history(found.hypotheses, incident, state_machine)
        if uses_history
        else found.hypotheses
    )
    claimed = causes_of_siblings(incident, state_machine)
    hypotheses = tuple(without_claimed_lines(it, claimed) for it in hypotheses)
    named = {it.service for it in hypotheses}
    named |= {location_of(it, manifest) for it in evidence.findings if it.is_cause}
    return OwnRanking(
        hypotheses=hypotheses,
        ruled_out=found.ruled_out,
        suspects={
            it: _suspect_evidence(window, it, watched_since_ms, now_ms) for it in named if it
        },
    )


def _service_evidence(
    window: SlidingWindow,
    service: ServiceName,
    now_ms: int,
    *,
    may_be_changed: bool,
    is_reverted: bool,
) -> ServiceEvidence:
    is_halted, is_dead = window.is_halted(service, now_ms), window.dead_for(service, now_ms)[0] > 0
    life = window.life(service) if is_stopped(window, service) else None
    is_missing = life is not None and counts_as_down(window, service, now_ms)
    polls, dead_ms = window.dead_for(service, now_ms, RECENT_DEATH_MS)
    recent_polls, recent_ms = window.dead_for(service, now_ms, REPORT_DELAY_MS)
    line = find_cause_line(window, service, now_ms)
    steps = window.checks.requests.since(now_ms - RECENT_ERRORS_MS)
    is_killed = polls > 0 and was_killed(window, service)
    return ServiceEvidence(
        is_down=is_dead or is_halted or is_missing,
        was_down=polls > 0 or is_halted or is_missing,
        is_dead=is_dead,
        is_halted=is_halted,
        has_halted_replica=has_halted_replica(window, service, now_ms),
        was_signalled=polls > 0 and was_signalled(window, service),
        down_for_ms=window.halted_for_ms(service, now_ms) if is_halted else dead_ms * (polls > 1),
        stopped_ms=life.life.since_ms if life is not None else None,
        is_forgotten=is_forgotten(window, service, now_ms),
        has_reason_to_exit=polls > 0
        and not is_killed
        and (
            is_reverted  # An undone change is no longer suspected, but still explains the exit.
            or _was_changed(window, service, now_ms)
            or bool(last_new_exception(window, service, now_ms))
        ),
        has_just_failed=may_be_changed
        and recent_polls > 0
        and recent_ms < REPORT_DELAY_MS
        and window.changes.is_current(service, now_ms)
        and not is_killed
        and not window.changes.rules_out_change(service, now_ms - RECENT_WORK_MS),
        logged_cause=line.cause if line is not None else "",
        logged_external=external_of(line.template) if line is not None else "",
        internal_errors=sum(it.internal_errors for it in steps if it.target == service),
        fails_without_timeout=has_failing_replica(window, service, now_ms)
        or any(
            it.reason not in _TIMEOUT_REASONS
            for it in window.check_failures.current(now_ms, service)
        ),
    )


def _suspect_evidence(
    window: SlidingWindow, service: ServiceName, since_ms: int, now_ms: int
) -> SuspectEvidence:
    needed, metrics = with_dependencies((service,), window.manifest), window.latest_metrics(service)
    awaited = {
        FaultKind.LOCKED: any(window.checks.is_awaited(it, FaultKind.LOCKED) for it in needed),
        FaultKind.USED_UP: window.checks.is_awaited(service, FaultKind.USED_UP),
    }
    return SuspectEvidence(
        awaited_checks=frozenset(fault for fault, is_awaited in awaited.items() if is_awaited),
        may_be_only_slow=may_be_only_slow(window, service, now_ms),
        has_fresh_metrics=metrics is None or metrics.at_ms >= since_ms,
    )


def _was_changed(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a release, new settings or a manual restart may have made ``service`` exit."""
    view, status = window.life(service), window.status(service)
    is_restarted = (
        view is not None
        and view.life.by is not ChangeInitiator.SWARM
        and now_ms - view.worked_ms < RECENT_WORK_MS
    )
    return (
        is_restarted
        or (status is not None and status.coming is not None)
        or suspected_release_ms(window, service, now_ms - FAILING_RELEASE_MS) is not None
        or settings_changed_ms(window, service, now_ms) is not None
    )


def _is_symptom(
    finding: TrackedFinding, incident: IncidentLifecycleState, manifest: Manifest
) -> bool:
    is_stall = bool(stalled_worker(finding.check.id, finding.service, finding.affected))
    if is_stall and finding.service in initial_services(incident, manifest):
        return True
    signal = signal_of(finding, manifest)
    return not finding.is_traffic and any(it.signal == signal for it in incident.anomalies)


def _follows_release(finding: TrackedFinding, window: SlidingWindow) -> bool:
    service = location_of(finding, window.manifest)
    near = (service, *finding.affected, *window.manifest.callers_of(service))
    released = (suspected_release_ms(window, it, finding.onset_ms - LAG_MS) for it in near)
    return any(it is not None and it <= finding.onset_ms for it in released)


def _possible_causes(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> frozenset[ServiceName]:
    manifest = state_machine.manifest
    near = suspects(incident, state_machine.open_incidents, manifest)
    if not is_user_facing(incident, manifest):
        # Only failing users can be the fault of a proxy in front of the affected service.
        near &= with_dependencies(
            initial_services(incident, manifest) | causes_of(incident), manifest
        )
    return near


def _callers_left_down(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    outage: Outage,
    now_ms: int,
) -> set[ServiceName]:
    """Return the callers that died during the outage of the incident's service, once that runs again.

    Their exits count as symptoms of this incident, so no other incident would diagnose them.
    """
    manifest, subject = state_machine.manifest, ServiceName(incident.subject)
    if (
        manifest.spec(subject) is None
        or not window.knows_status(subject, now_ms)
        or window.dead_for(subject, now_ms, RECENTLY_RECOVERED_MS)[0]
        or window.is_halted(subject, now_ms)
        or is_stopped(window, subject)
        or window.bad_answers(subject, 0, now_ms)
    ):
        return set()
    down = {
        it
        for it in manifest.callers_of(subject)
        if window.dead_for(it, now_ms)[0]
        and _died_ms(window, it, now_ms) >= outage.onset_ms - MAX_DETECTION_MS
    }
    others = other_scopes(incident, state_machine.open_incidents, manifest)
    return down.difference(*(it.causes for it in others))


def _later_faults(
    incident: IncidentLifecycleState, window: SlidingWindow, outage: Outage, now_ms: int
) -> set[ServiceName]:
    """Return the services that worked well into an unexplained outage, and have failed since.

    A cause precedes its effect, so each of them is a second fault with an incident of its own.
    """
    after_ms = outage.onset_ms + SECOND_FAULT_MS
    if causes_of(incident) or not incident.anomalies or now_ms <= after_ms:
        return set()
    sites = (it for it in window.checks.critical(now_ms) if it.is_site_outage)
    onsets = [(it.service, it.onset_ms) for it in sites]
    for name in (it.name for it in window.manifest.service):
        if window.is_halted(name, now_ms):
            onsets.append((name, now_ms - window.halted_for_ms(name, now_ms)))
        elif window.dead_for(name, now_ms, RECENT_DEATH_MS)[0]:
            onsets.append((name, _died_ms(window, name, now_ms)))
    # A service that is being replaced counts as down only when its rollout has failed.
    changes = [(it.service, it.started_ms) for it in suspected(window)]
    for name, _ in onsets:
        if (at_ms := suspected_release_ms(window, name, outage.onset_ms - LAG_MS)) is not None:
            changes.append((name, at_ms))
    earlier = {name for name, at_ms in (*onsets, *changes) if at_ms <= after_ms}
    return {name for name, _ in onsets} - earlier - outage.services - {incident.subject}


def _died_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int:
    """Return when a dead service exited. The status reports in the window may not reach back that far."""
    view = window.life(service)
    return view.life.since_ms if view is not None else now_ms - window.dead_for(service, now_ms)[1]


def _changeable(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    possible: frozenset[ServiceName],
) -> frozenset[ServiceName]:
    """Return the services whose deployments the incident may blame or, on request, undo."""
    if not window.changes.suspicions:
        return frozenset()
    if window.is_rehearsal and any(it.signal.kind is SignalKind.FILES for it in incident.anomalies):
        return (
            frozenset()
        )  # No verdict covers a leak of files, which the demo shop rolls back unjudged.
    covered = scope_of(incident, state_machine.manifest).shows_at
    near = possible | {it.service for it in suspected(window, covered) if it.is_requested}
    return near | sharing_suspected_release(window, near)


def _is_release(deployment: Suspicion, window: SlidingWindow) -> bool:
    """Check whether a deployment changed code or a pod template. A mere restart of pods does neither."""
    known = filter(None, map(window.changes.by_id.get, deployment.changes))
    objects = (it.record.object for it in known if isinstance(it.record, ChangeObserved))
    return not CODE_KINDS.isdisjoint(deployment.kinds) or any(
        (it.kind, it.name) in POD_TEMPLATE for it in objects
    )
