"""State transitions for a new cause and a new plan in an incident that is with the operators.

A revised diagnosis gets an attempt of its own, which does not count towards the attempt limit. The
incident stays with the operators. A plan for the new cause needs an approval, because a person may
already be at work, and the incident returns to the operators if that plan fails. From format 5 on.
"""

from engine.consensus.state_machine.check_findings import active_findings
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.service_changes import find_change
from engine.consensus.state_machine.state import (
    OPERATOR_OWNED_STATUSES,
    Attempt,
    FollowUp,
    IncidentLifecycleState,
    IncidentStatus,
)
from engine.core.types import IncidentDiagnosed, IncidentStep, RemediationPlan, RevertChange

TAKEOVER_STEPS = (IncidentStep.DIAGNOSE, IncidentStep.PROPOSE)
MAX_REVISIONS = 8
"""The limit for one incident, so that a faulty agent cannot page people without end."""


def may_revise(state: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether the diagnosis of ``incident`` can be revised now."""
    return (
        state.keeps("follow_ups")
        and incident.status in OPERATOR_OWNED_STATUSES
        and state.says_enough(incident.witnesses)
        and len(state.follow_up_of(incident.key).revised) < MAX_REVISIONS
    )


def begin_revision(
    state: MachineState, incident: IncidentLifecycleState, operation: IncidentDiagnosed
) -> None:
    """Add the attempt that holds a revised diagnosis. The roles that had timed out stay replaceable."""
    is_taken_over = incident.status is IncidentStatus.TAKEN_OVER
    status = IncidentStatus.TAKEN_OVER if is_taken_over else IncidentStatus.HANDED_OVER
    elapsed = {
        step: set(voices)
        for step, voices in incident.attempt.elapsed.items()
        if step in TAKEOVER_STEPS
    }
    incident.attempts.append(Attempt(operation.attempt, {state.author: operation}, elapsed=elapsed))
    state.follow_ups.setdefault(incident.key, FollowUp()).revised[operation.attempt] = status
    state.handle(incident).uncounted_attempts += 1
    incident.move(status)
    cause = state.causes.get(incident.key)
    confirmed = cause.confirmed.report if cause is not None and cause.confirmed else None
    named = {(it.service, it.kind) for it in operation.hypotheses[:1]}
    if (
        confirmed
        and confirmed.finding not in active_findings(state)
        and named - {(confirmed.service, confirmed.fault)}
    ):
        del state.causes[incident.key]  # The confirmed cause has ended, and the failure has not.
    state.tell("revised", incident.key, note="the agents have found a new cause")


def awaits_revised_plan(state: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether ``incident`` is with the operators, and its revised diagnosis has had no plan."""
    attempt = incident.attempt
    return (
        attempt.number in state.follow_up_of(incident.key).revised
        and incident.status in OPERATOR_OWNED_STATUSES
        and not attempt.proposals
        and IncidentStep.PLAN not in attempt.elapsed
    )


def admit_revised_plan(
    state: MachineState, incident: IncidentLifecycleState, plan: RemediationPlan
) -> None:
    """Note the status to return to after ``plan``. After a takeover, allow only a requested undo."""
    if incident.status is IncidentStatus.TAKEN_OVER and not is_requested_undo(state, plan):
        raise OperationIgnored("an operator has taken over the incident")
    state.follow_ups[incident.key].revised[incident.attempt.number] = incident.status


def is_requested_undo(state: MachineState, plan: RemediationPlan) -> bool:
    """Check whether ``plan`` only undoes changes, beginning with one whose undo an operator requested."""
    first = plan.actions[0] if plan.actions else None
    change = find_change(state, first.change) if isinstance(first, RevertChange) else None
    is_requested = change is not None and bool(change.revert_requested_at)
    return is_requested and all(isinstance(it, RevertChange) for it in plan.actions)
