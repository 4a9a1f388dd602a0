"""State transitions for a new cause and a new plan in an incident that is with the operators.

A revised diagnosis gets an attempt of its own, which does not count towards the attempt limit. The
incident stays with the operators. A plan for the new cause needs an approval, because a person may
already be at work, and the incident returns to the operators if that plan fails. From format 5 on.
"""

from engine.consensus.state_machine.check_findings import active_findings
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import (
    OPERATOR_OWNED_STATUSES,
    Attempt,
    FollowUp,
    IncidentLifecycleState,
    IncidentStatus,
)
from engine.core.types import IncidentDiagnosed, IncidentStep

TAKEOVER_STEPS = (IncidentStep.DIAGNOSE, IncidentStep.PROPOSE)
MAX_REVISIONS = 8
"""The limit for one incident, so that a faulty agent cannot page people without end."""


def may_revise(state: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether the diagnosis of ``incident`` can be revised now."""
    return (
        state.keeps("follow_ups")
        and incident.status in OPERATOR_OWNED_STATUSES
        and state.includes_honest_agent(incident.witnesses)
        and len(state.follow_up_of(incident.key).revised) < MAX_REVISIONS
    )


def begin_revision(
    state: MachineState, incident: IncidentLifecycleState, operation: IncidentDiagnosed
) -> None:
    """Add the attempt that holds a revised diagnosis. The roles that had timed out stay replaceable."""
    if any(it.service in state.planned for it in operation.hypotheses[:1]):
        # The incident would count as planned work, which pages nobody.
        raise OperationIgnored("the revision suspects a service that is in a maintenance window")
    is_taken_over = incident.status is IncidentStatus.TAKEN_OVER
    status = IncidentStatus.TAKEN_OVER if is_taken_over else IncidentStatus.ESCALATED
    elapsed = {
        step: set(voters)
        for step, voters in incident.attempt.elapsed.items()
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
    state.emit("revised", incident.key, note="the agents have found a new cause")


def awaits_revised_plan(state: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether ``incident`` is escalated but not taken over, and its revision has had no plan."""
    attempt = incident.attempt
    return (
        attempt.number in state.follow_up_of(incident.key).revised
        and incident.status is IncidentStatus.ESCALATED
        and not attempt.proposals
        and IncidentStep.PLAN not in attempt.elapsed
    )
