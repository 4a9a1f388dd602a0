"""Finds the plan that an API client means, and reports the votes on it. No I/O."""

from msgspec.structs import replace

from engine.agents.planning.fixes.manual_actions import offered_plans
from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.state import IncidentLifecycleState, PlanRequest
from engine.core.codec import Malformed, encode
from engine.core.types import AuthorId, RemediationPlan
from engine.observe.fleet.instances import entry_named
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.requested_plans import agent_votes, request_progress
from engine.reports.incidents.proposals.protocol import (
    PlanQuery,
    PreparedPlan,
    ProposalResult,
    ProposalStage,
)
from engine.reports.incidents.views.operation_text import actions_in_words


def prepare_plan(
    query: PlanQuery,
    client: AuthorId,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
) -> PreparedPlan:
    """Return the only possible plan that matches ``query``. The client's words never enter the plan.

    Raises:
        Malformed: No open incident or not exactly one action matches. The message lists the choices.
    """
    if (spec := entry_named(state_machine.manifest, query.service)) is not None:
        query = replace(query, service=spec.name)
    incident = _find_incident(query, state_machine)
    offered = offered_plans(query.service, state_machine, window, now_ms, by_operator=False)
    if not offered.plans:
        raise Malformed(f"no action is possible: {offered.reason}")
    wanted = _words(query.choice)
    found = [
        it
        for it in offered.plans
        if tag_of(it.actions[0]) == query.action and wanted <= _words(actions_in_words(it))
    ]
    if len(found) != 1:
        requested = " ".join(filter(None, (query.action, query.choice)))
        problem = f"{len(found)} actions match" if found else "no possible action matches"
        choices = "; ".join(map(_named, found or offered.plans))
        raise Malformed(f"{problem} {requested!r} on {query.service}. Choose from: {choices}")
    (plan,) = found
    epoch = state_machine.genesis.epoch
    return PreparedPlan(client, epoch, incident.key, encode(plan), actions_in_words(plan))


def _named(plan: RemediationPlan) -> str:
    return f"{tag_of(plan.actions[0])} ({actions_in_words(plan)})"


def _words(text: str) -> set[str]:
    return {it.strip("(),:“”'\"") for it in text.casefold().split()}


def _find_incident(query: PlanQuery, state_machine: IncidentStateMachine) -> IncidentLifecycleState:
    """Return the named incident, or else the service's incident, or else the only open one."""
    found = [it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED]
    if not found:
        raise Malformed("no incident is open, and an action can be proposed only for an incident")
    keys = ", ".join(it.key for it in found)
    if query.incident:
        number = query.incident.removeprefix("#")
        found = [it for it in found if query.incident == it.key or it.key.endswith(f"#{number}")]
        if not found:
            raise Malformed(f"incident {query.incident!r} is not open. Choose from: {keys}")
    elif (own := state_machine.incident_about(query.service)) is not None and own in found:
        return own
    if len(found) > 1:
        raise Malformed(f"no open incident is about {query.service!r}. Name one of: {keys}")
    return found[0]


def proposal_result(request: PlanRequest, state_machine: IncidentStateMachine) -> ProposalResult:
    """Return how far an API client's proposal has come, with the votes so far."""
    incident, message = (
        state_machine.incidents[request.incident],
        request_progress(request, state_machine).message,
    )
    proposal = request.proposal_in(incident)
    if request not in state_machine.pending_requests:
        is_approved = proposal is not None and proposal.approval and not proposal.refused
        stage = ProposalStage.APPROVED if is_approved else ProposalStage.REJECTED
    elif proposal is not None and incident.status is IncidentStatus.AWAITING_APPROVAL:
        stage = ProposalStage.NEEDS_APPROVAL
        message = "the agents accept it, and nothing runs until a person approves it"
    else:
        stage = ProposalStage.WAITING
    votes = agent_votes(request, incident)
    return ProposalResult(incident.key, actions_in_words(request.plan), stage, message, votes)
