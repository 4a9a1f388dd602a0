"""Step timeouts without a clock: a step times out when f+1 agents report that its time has elapsed."""

from engine.consensus.state_machine.action_results import stop_late_rollout
from engine.consensus.state_machine.closing import (
    close,
    escalate_incident,
    next_attempt,
    return_to_operators,
)
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.rollouts import pending_step
from engine.consensus.state_machine.state import IncidentLifecycleState, IncidentStatus
from engine.consensus.state_machine.vote_and_approval import try_to_decide
from engine.core.types import IncidentStep, StepTimedOut

AWAITED_IN: dict[IncidentStep, frozenset[IncidentStatus]] = {
    IncidentStep.CORROBORATE: frozenset({IncidentStatus.CLAIMED}),
    IncidentStep.DIAGNOSE: frozenset({IncidentStatus.OPEN}),
    IncidentStep.PROPOSE: frozenset({IncidentStatus.OPEN, IncidentStatus.DIAGNOSED}),
    IncidentStep.PLAN: frozenset({IncidentStatus.OPEN, IncidentStatus.DIAGNOSED}),
    IncidentStep.ASSESS: frozenset({IncidentStatus.PROPOSED}),
    IncidentStep.APPROVE: frozenset({IncidentStatus.AWAITING_APPROVAL}),
    IncidentStep.CERTIFY: frozenset({IncidentStatus.DECIDED}),
    IncidentStep.ACT: frozenset({IncidentStatus.CERTIFIED}),
    IncidentStep.UNDO: frozenset({IncidentStatus.UNDOING}),
    IncidentStep.RECOVER: frozenset({IncidentStatus.ACTED}),
}
"""The incident statuses in which each step can time out.

A timeout report counts only in these, so that a delayed report about an earlier status cannot cut a
later step short.
"""


def apply_timeout_report(state_machine: MachineState, operation: StepTimedOut) -> None:
    """Count an agent's timeout report. With f+1 reports, the step times out."""
    incident, attempt = state_machine.current(operation.incident, operation.attempt)
    voters = attempt.elapsed.get(operation.step, set())
    if state_machine.author in voters:
        raise OperationIgnored("this agent has already reported this")
    if incident.status not in AWAITED_IN[operation.step]:
        raise OperationIgnored(f"the incident is {incident.status}, so this step cannot time out")
    if (
        state_machine.worked_on(incident) is not None
        and pending_step(state_machine, incident) is None
    ):
        raise OperationIgnored("steps do not time out during a maintenance window")
    attempt.elapsed[operation.step] = now = voters | {state_machine.author}
    if state_machine.includes_honest_agent(now) and not state_machine.includes_honest_agent(voters):
        state_machine.emit("elapsed", incident.key, note=str(operation.step))
        _on_step_timeout(state_machine, incident, operation.step)


def _on_step_timeout(
    state_machine: MachineState, incident: IncidentLifecycleState, step: IncidentStep
) -> None:
    if stop_late_rollout(state_machine, incident):
        return
    match step:
        case IncidentStep.CORROBORATE:
            close(state_machine, incident, IncidentStatus.UNFOUNDED)
        case IncidentStep.DIAGNOSE | IncidentStep.PROPOSE:
            pass  # Agents of other roles may now take over: see ``engine.consensus.state_machine.planning.require_role``.
        case IncidentStep.PLAN:
            next_attempt(state_machine, incident, "nobody has a plan")
        case IncidentStep.ASSESS:
            try_to_decide(state_machine, incident)
        case IncidentStep.APPROVE:
            return_to_operators(state_machine, incident, "the plan was not approved in time")
        case IncidentStep.CERTIFY:
            next_attempt(state_machine, incident, "the agents did not sign the plan in time")
        case IncidentStep.ACT:
            next_attempt(state_machine, incident, "the fix was not executed in time")
        case IncidentStep.UNDO:
            escalate_incident(state_machine, incident, "the undo did not finish in time")
        case IncidentStep.RECOVER:
            next_attempt(state_machine, incident, "the service did not recover in time")
