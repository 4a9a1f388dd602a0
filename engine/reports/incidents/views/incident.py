"""Selects the incident that the UI shows, and builds its row. No I/O."""

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from engine.agents.diagnosis.scope import causes_of, initial_services, joined_subjects
from engine.agents.symptoms.suppression import restart_block_reason
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, voting
from engine.consensus.state_machine.action_results import actions_to_undo, attempt_to_undo
from engine.consensus.state_machine.incident_opening import MAX_DECLARED, MAX_OPEN_INCIDENTS
from engine.consensus.state_machine.state import (
    OPERATOR_OWNED_STATUSES,
    Attempt,
    IncidentLifecycleState,
    ProposalState,
)
from engine.core.types import (
    AssessmentVerdict,
    AttemptApproved,
    Policy,
    RemediationPlan,
)
from engine.observe.fleet.instances import label_of
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.builder import SummaryContext, build_summary
from engine.outputs.summary.exits import with_observed_exits, with_recorded_exit
from engine.outputs.summary.formatting import broke, describe_problem
from engine.outputs.summary.names import label, labelled
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.blockers import blocking_reason
from engine.reports.incidents.views.commands import NO_BINDINGS
from engine.reports.incidents.views.commands import proposal_to_show as proposal_to_show
from engine.reports.incidents.views.operation_text import hypothesis_in_words
from engine.reports.incidents.views.plan_details import plan_details, undo_steps
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.stream.findings import ShownFinding
from engine.stream.state import IncidentRow

MAX_OTHER_INCIDENTS = MAX_OPEN_INCIDENTS + MAX_DECLARED
"""Every incident that the state machine can keep open has a row."""
LINGER_MS = 600_000
"""How long a closed incident stays on screen: ten minutes."""
LINGER_UNFOUNDED_MS = 15_000
"""How long a closed incident that only one agent observed stays on screen."""
LINGER_WITH_OTHERS_MS = 15_000
"""How long a resolved incident stays on screen while another one is waiting for a person."""
_ANSWERABLE = frozenset({IncidentStatus.PROPOSED, IncidentStatus.AWAITING_APPROVAL})


def affects_users(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine, failing: Collection[str]
) -> bool:
    """Check whether ``incident`` may be the cause of a failing user-facing probe.

    The caller passes the services whose probes are failing.
    """
    manifest = state_machine.manifest
    services = causes_of(incident) | initial_services(incident, manifest)
    return any(not {it, *manifest.callers_of(it)}.isdisjoint(failing) for it in services)


def incident_to_show(
    state_machine: IncidentStateMachine,
    timelines: IncidentTimelines,
    now_ms: int,
    failing: Collection[str] = (),
) -> IncidentLifecycleState | None:
    """Return the incident that the UI should show, or None.

    The order of preference is: the oldest that the swarm is working on, one that has just closed,
    one that is waiting for a person, and the last closed one. An escalated incident may wait for
    hours and must not hide a new failure. While some services are failing their users, incidents
    that affect those services come first.
    """
    open_ones = state_machine.open_incidents
    confirmed = [it for it in open_ones if it.status is not IncidentStatus.CLAIMED]
    user_impacting = [it for it in confirmed if affects_users(it, state_machine, failing)]
    confirmed = user_impacting or confirmed
    at_work = [it for it in confirmed if it.status not in OPERATOR_OWNED_STATUSES]
    if at_work:
        asks = IncidentStatus.AWAITING_APPROVAL
        return next((it for it in at_work if it.status is not asks), at_work[0])
    if confirmed:
        ended = (
            None
            if user_impacting
            else _ended_last(state_machine, timelines, now_ms, LINGER_WITH_OTHERS_MS)
        )
        return ended or confirmed[-1]
    if open_ones:
        # The claim of one agent is often a leftover of the incident that has just closed.
        ended = (
            None
            if failing
            else _ended_last(state_machine, timelines, now_ms, LINGER_WITH_OTHERS_MS)
        )
        return ended if ended and ended.status is not IncidentStatus.UNFOUNDED else open_ones[-1]
    # Never show a closed incident while users are affected, whatever the cause.
    return None if failing else _ended_last(state_machine, timelines, now_ms, LINGER_MS)


def other_open_incidents(
    shown: IncidentLifecycleState | None, state_machine: IncidentStateMachine
) -> list[IncidentLifecycleState]:
    """Return the open incidents other than the displayed one, oldest first."""
    return [
        it
        for it in state_machine.open_incidents
        if it is not shown and it.status is not IncidentStatus.CLAIMED
    ][:MAX_OTHER_INCIDENTS]


def _ended_last(
    state_machine: IncidentStateMachine, timelines: IncidentTimelines, now_ms: int, linger_ms: int
) -> IncidentLifecycleState | None:
    ends: list[tuple[int, IncidentLifecycleState]] = []
    for incident in state_machine.incidents.values():
        unfounded = incident.status is IncidentStatus.UNFOUNDED
        closed_ms = timelines.closed_ms.get(incident.key)
        stays_ms = min(linger_ms, LINGER_UNFOUNDED_MS) if unfounded else linger_ms
        if incident.status.is_closed and closed_ms and now_ms - closed_ms <= stays_ms:
            ends.append((closed_ms, incident))
    return max(ends, key=lambda end: end[0])[1] if ends else None


def incident_row(
    incident: IncidentLifecycleState,
    proposal: ProposalState | None,
    state_machine: IncidentStateMachine,
    timelines: IncidentTimelines,
    resources: Mapping[str, Binding] = NO_BINDINGS,
    window: SlidingWindow | None = None,
    now_ms: int = 0,
    failing: Collection[str] = (),
    findings: Sequence[ShownFinding] = (),
) -> IncidentRow:
    """Build the UI row for ``incident``.

    Besides the incident's state, the row draws on the exact commands of its plan, the services
    whose user-facing probes fail, and its health check findings. Recent telemetry is used to
    explain why there is no plan yet.
    """
    summary = build_summary(incident, state_machine, SummaryContext(findings=findings))
    opened_ms = timelines.opened_ms.get(incident.key, 0)
    suspects = (with_recorded_exit(it, state_machine, opened_ms) for it in summary.suspects)
    current = None if summary.is_over else window
    summary = replace(summary, suspects=with_observed_exits(suspects, current))
    best = next(iter(summary.suspects), None)
    certificate = incident.attempt.certificate
    if (earlier := _undoable_before_request(incident, state_machine)) is not None:
        proposal, certificate = earlier.live, earlier.certificate
    plan = proposal.plan if proposal is not None else None
    details = plan_details(plan, state_machine, resources, window, now_ms) if plan else None
    line = (
        details.line if details is not None else _waiting(incident, state_machine, window, now_ms)
    )
    is_undo_target = (
        proposal is not None and proposal is attempt_to_undo(state_machine, incident).live
    )
    undo = actions_to_undo(state_machine, incident) if is_undo_target else ()
    diagnosis = incident.last_conclusive_diagnosis
    hypotheses = diagnosis.hypotheses if diagnosis is not None else ()
    accepts = proposal.count(AssessmentVerdict.ACCEPT) if proposal is not None else 0
    rejects = proposal.count(AssessmentVerdict.REJECT) if proposal is not None else 0
    return IncidentRow(
        key=incident.key,
        title=with_joined(describe_problem(summary), incident, state_machine),
        status=incident.status,
        is_unverified=summary.is_unverified,
        version=incident.version,
        attempt=incident.attempt.number,
        opened_ms=opened_ms,
        closed_ms=timelines.closed_ms.get(incident.key, 0),
        hypotheses=tuple(hypothesis_in_words(labelled(state_machine, it)) for it in hypotheses),
        suspect=best.service if best is not None else "",
        cause_status=summary.cause_status,
        cause=broke(best, over=summary.is_over) if best is not None else "",
        finding=summary.finding,
        target=plan.actions[0].service if plan is not None and plan.actions else "",
        plan=f"undo the earlier action: {line}" if incident.is_copied(incident.attempt) else line,
        plan_digest=plan_digest(plan).hex() if plan is not None else "",
        risk=plan.risk if plan is not None else "",
        blast_radius=_blast_radius(plan) if plan is not None else (),
        not_after_ms=plan.not_after_ms if plan is not None else 0,
        needs_approval=_needs_approval(incident, proposal, state_machine),
        irreversible=details.warning_line if details is not None else "",
        approves_attempt=state_machine.effective_policy.catalogue.allows(AttemptApproved),
        accepts=accepts,
        rejects=rejects,
        threshold=voting.threshold_of(plan.risk, state_machine.genesis) if plan is not None else 0,
        certificate=timelines.certificates[incident.key].hex()
        if certificate is not None and incident.key in timelines.certificates
        else "",
        held=blocking_reason(incident, state_machine),
        hurts_users=not incident.status.is_closed
        and affects_users(incident, state_machine, failing),
        undo=undo_steps(undo, state_machine, resources),
        services=tuple(sorted(causes_of(incident) or {incident.subject})),
    )


def _undoable_before_request(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> Attempt | None:
    """Return the attempt that can still be undone because the requests after it did not run, or None."""
    attempt, requests = (
        attempt_to_undo(state_machine, incident),
        state_machine.handling_of(incident.key).requests,
    )
    if incident.status.is_automatic and incident.status is not IncidentStatus.UNDOING:
        return None
    has_undo = attempt.certificate is not None and bool(attempt.certificate.plan.undo)
    return attempt if has_undo and any(it.attempt > attempt.number for it in requests) else None


def _waiting(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
    now_ms: int,
) -> str:
    """Explain why an incident has no fix planned: a maintenance window, or restarts are held back.

    Return an empty string if neither applies.
    """
    service = state_machine.worked_on(incident)
    if service is not None:
        return f"none: {label(state_machine, service)} is in a maintenance window"
    why = why_no_plan(incident, window, now_ms)
    return f"none yet: {why}" if why else ""


def why_no_plan(incident: IncidentLifecycleState, window: SlidingWindow | None, now_ms: int) -> str:
    """Return why the swarm is holding back a restart of the incident's top suspect, or "" if it is not."""
    diagnosed = incident.last_diagnosis
    if window is None or not incident.status.is_automatic or diagnosed is None:
        return ""
    for it in diagnosed.hypotheses[:1]:
        status = window.status(it.service)
        is_waiting = not incident.attempt.proposals and status is not None and status.alive
        if is_waiting and (unsaved := window.checks.unsaved.get(it.service)):
            name = label_of(window.manifest, it.service)
            return f"{name} is not restarted automatically because {unsaved.rstrip('.')}"
    why = next(
        (restart_block_reason(window, it.service, now_ms) for it in diagnosed.hypotheses[:1]), ""
    )
    if not why:
        return ""
    name = label_of(window.manifest, diagnosed.hypotheses[0].service)
    return f"{name} is not restarted because {why}"


def _blast_radius(plan: RemediationPlan) -> tuple[str, ...]:
    more = (f"{plan.reached_unnamed} more",) if plan.reached_unnamed else ()
    return (*plan.reached, *more)


def title_of(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine | None = None
) -> str:
    """Return a short title for ``incident`` that describes what is wrong."""
    return describe_problem(build_summary(incident, state_machine))


def with_joined(
    title: str, incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> str:
    """Return ``title`` followed by the other services whose failures were merged into ``incident``."""
    return ", ".join((title, *joined_subjects(incident, state_machine)))


def _needs_approval(
    incident: IncidentLifecycleState,
    proposal: ProposalState | None,
    state_machine: IncidentStateMachine,
) -> bool:
    if proposal is None or proposal.refused or proposal.approval is not None:
        return False
    mode = state_machine.mode(proposal.plan)
    return mode is Policy.ASK and incident.status in _ANSWERABLE
