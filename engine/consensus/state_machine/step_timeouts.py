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


def apply_timeout_report(docket: MachineState, operation: StepTimedOut) -> None:
    """Count an agent's timeout report. With f+1 reports, the step times out."""
    incident, attempt = docket.current(operation.incident, operation.attempt)
    voices = attempt.elapsed.get(operation.step, set())
    if docket.author in voices:
        raise OperationIgnored("this agent has already reported this")
    if incident.status not in AWAITED_IN[operation.step]:
        raise OperationIgnored(f"the incident is {incident.status}, so this step cannot time out")
    if docket.worked_on(incident) is not None and pending_step(docket, incident) is None:
        raise OperationIgnored("steps do not time out during a maintenance window")
    attempt.elapsed[operation.step] = now = voices | {docket.author}
    if docket.says_enough(now) and not docket.says_enough(voices):
        docket.tell("elapsed", incident.key, note=str(operation.step))
        _on_step_timeout(docket, incident, operation.step)


def _on_step_timeout(
    docket: MachineState, incident: IncidentLifecycleState, step: IncidentStep
) -> None:
    if stop_late_rollout(docket, incident):
        return
    match step:
        case IncidentStep.CORROBORATE:
            close(docket, incident, IncidentStatus.UNFOUNDED)
        case IncidentStep.DIAGNOSE | IncidentStep.PROPOSE:
            pass  # Agents of other roles may now take over: see ``engine.consensus.state_machine.planning.require_role``.
        case IncidentStep.PLAN:
            next_attempt(docket, incident, "nobody has a plan")
        case IncidentStep.ASSESS:
            try_to_decide(docket, incident)
        case IncidentStep.APPROVE:
            return_to_operators(docket, incident, "the plan was not approved in time")
        case IncidentStep.CERTIFY:
            next_attempt(docket, incident, "the agents did not sign the plan in time")
        case IncidentStep.ACT:
            next_attempt(docket, incident, "the fix was not executed in time")
        case IncidentStep.UNDO:
            escalate_incident(docket, incident, "the undo did not finish in time")
        case IncidentStep.RECOVER:
            next_attempt(docket, incident, "the service did not recover in time")
