"""The state of declared incidents, in words for operators. No I/O."""

from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.installation import COMMAND
from engine.outputs.summary.requested_plans import RequestStage, request_progress

MAX_PAGING_SEVERITY = 2
"""A declared incident of this or a higher severity pages, even if the agents see no failure."""


def is_unconfirmed(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> bool:
    """Check whether an operator declared ``incident`` and the agents see no failure at present."""
    is_declared = state_machine.declaration_of(incident.key) is not None
    return is_declared and not state_machine.includes_honest_agent(incident.witnesses)


def never_pages(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> bool:
    """Check whether ``incident`` is a minor declared one, for which nothing fails or needs approval."""
    return (
        is_unconfirmed(incident, state_machine)
        and state_machine.severity_of(incident.key) > MAX_PAGING_SEVERITY
        and incident.status is not IncidentStatus.AWAITING_APPROVAL
    )


def manual_advice(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> tuple[str, str] | None:
    """Return why an unconfirmed declared incident is with the operators, and their next step.

    Return None for any other incident.
    """
    if incident.status is not IncidentStatus.ESCALATED or not is_unconfirmed(
        incident, state_machine
    ):
        return None
    resolve = f"{COMMAND} incident resolve {incident.key.rpartition('#')[2]}"
    request = state_machine.current_request(incident)
    progress = request_progress(request, state_machine) if request is not None else None
    if progress is not None and progress.stage is RequestStage.HEALTHY:
        return progress.message, f"to close the incident, run: {resolve}"
    if progress is None and state_machine.includes_honest_agent(incident.attempt.recovered):
        return "the service is healthy again", f"to close the incident, run: {resolve}"
    why = progress.message if progress is not None else "the agents see no failure"
    return why, f"check the service. To close the incident, run: {resolve}"
