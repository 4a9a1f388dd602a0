"""Explains what is currently blocking a fix. No I/O.

A user who is waiting for a plan needs to see both its progress and what is holding it up.
"""

from engine.agents.planning.fixes.instance_safety import agreed_obstacle
from engine.agents.planning.past_attempts import rejected_actions
from engine.consensus.cluster.action_guards import mandatory_approval_reason
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.rollouts import active_drains, busy_sibling, is_rollout
from engine.consensus.state_machine.state import Attempt, IncidentLifecycleState
from engine.core.installation import COMMAND
from engine.core.types import IncidentStep, MaintenanceStarted, OutcomeKind, Policy
from engine.outputs.summary.names import command_name, label
from engine.outputs.summary.requested_plans import RequestStage, request_progress
from engine.reports.incidents.views.commands import proposal_to_show
from engine.reports.incidents.views.later_text import format_utc_time

AWAITING_ACTUATOR = frozenset({IncidentStatus.CERTIFIED, IncidentStatus.UNDOING})
"""The statuses in which the incident is waiting for the actuator."""
_TIMEOUT_REASONS = {
    IncidentStep.APPROVE: "the plan was not approved in time",
    IncidentStep.CERTIFY: "the last plan expired before enough agents had signed it",
    IncidentStep.ACT: "the last plan expired before it was executed",
}


def blocking_reason(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> str:
    """Return why the swarm is not making progress on ``incident``, or "" if nothing blocks it."""
    if not incident.status.is_automatic:
        if reason := instance_reason(incident, state_machine):
            return reason
        request = state_machine.current_request(incident)
        if request is not None and incident.status is IncidentStatus.ESCALATED:
            progress = request_progress(request, state_machine)
            if progress.stage is RequestStage.NOT_DONE:
                return progress.message
        if rejected_actions(incident, state_machine) and not incident.attempt.may_have_acted:
            return _timeout_reason(incident, state_machine) or "an operator rejected the fix"
        return _timeout_reason(incident, state_machine)
    service = state_machine.worked_on(incident)
    if service is not None:
        operation = state_machine.planned[service].order
        until = (
            f" until {format_utc_time(operation.until_ms)} UTC"
            if isinstance(operation, MaintenanceStarted)
            else ""
        )
        return (
            f"{label(state_machine, service)} is in a maintenance window{until}; to end it, run {COMMAND} "
            f"maintenance end {command_name(state_machine.manifest, service)}"
        )
    if state_machine.frozen:
        return f"all automation is frozen; to resume, run {COMMAND} unfreeze"
    live = incident.attempt.live
    is_due = live is not None and (live.approval or incident.status is IncidentStatus.PROPOSED)
    if live is not None and is_due and (busy := busy_sibling(state_machine, incident, live.plan)):
        return f"the plan waits for the fix of {label(state_machine, busy)}, another instance of the service"
    if incident.status is IncidentStatus.AWAITING_APPROVAL:
        return approval_reason(incident, state_machine)
    if incident.status in AWAITING_ACTUATOR and incident.attempt.why_not:
        return incident.attempt.why_not
    return _timeout_reason(incident, state_machine)


def instance_reason(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> str:
    """Return why a plan was withheld, the hosts of a plan that stopped, or a drained instance, or ""."""
    last = next((it for it in reversed(incident.attempts) if it.certificate), None)
    if last is not None and is_rollout(state_machine, last) and last.why_not:
        return f"the plan did not finish; {last.why_not}"
    if last is not None and (drains := active_drains(last)):
        return (
            f"{label(state_machine, drains[0].service)} is out of the rotation of {drains[0].target.name} "
            "and needs a repair; it is put back when it is healthy again"
        )
    return agreed_obstacle(incident, state_machine)


def not_done_because(attempt: Attempt) -> str:
    """Return why the actuator did not execute an attempt's plan, or "" if all steps were done."""
    steps = len(attempt.certificate.plan.actions) if attempt.certificate is not None else 0
    done = sum(it is OutcomeKind.DONE for it in attempt.outcomes.values())
    return "" if steps and done == steps and not attempt.undo_orders else attempt.why_not


def approval_reason(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> str:
    """Return why a plan that enough agents accept still needs an operator's approval."""
    proposal = proposal_to_show(incident, state_machine)
    if proposal is not None and (reason := mandatory_approval_reason(proposal.plan)):
        return f"{reason}, so this fix always needs an operator's approval"
    if (request := state_machine.current_request(incident)) is not None:
        return f"the API client {request.author} requested it, so it needs an operator's approval"
    if state_machine.declaration_of(incident.key) is not None:
        return "the incident was declared, so every fix needs an operator's approval"
    if incident.key in state_machine.follow_ups:
        return "people are already handling the incident, so every fix needs an operator's approval"
    if proposal is not None and state_machine.effective_policy.mode(proposal.plan) is Policy.AUTO:
        return "this kind of fix needs an operator's approval until it has fixed this service once and that fix has lasted"
    return "the policy requires an operator's approval"


def _timeout_reason(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> str:
    """Return why the previous plan timed out, as long as there is no new plan. Otherwise return ""."""
    if incident.status is IncidentStatus.ESCALATED:
        last = incident.attempt
    elif len(incident.attempts) > 1 and not incident.attempt.proposals:
        last = incident.attempts[-2]
    else:
        return ""
    step = next(
        (
            it
            for it in _TIMEOUT_REASONS
            if state_machine.includes_honest_agent(last.elapsed.get(it, ()))
        ),
        None,
    )
    if step is None:
        return ""
    return f"{_TIMEOUT_REASONS[step]}{f': {last.why_not}' if last.why_not else ''}"
