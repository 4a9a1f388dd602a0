"""What has become of a plan that an operator or an API client requested, in words. No I/O."""

from collections import Counter
from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import NamedTuple

import msgspec

from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.state import Attempt, IncidentLifecycleState, PlanRequest
from engine.core.types import AssessmentVerdict, OutcomeKind
from engine.outputs.summary.phrases import describe_action, join_with_and

_IN_PROGRESS = {
    IncidentStatus.PROPOSED: "the agents are checking the action",
    IncidentStatus.AWAITING_APPROVAL: "the action is waiting for approval",
    IncidentStatus.DECIDED: "the agents are signing the action",
    IncidentStatus.CERTIFIED: "the action is running",
    IncidentStatus.UNDOING: "the action is being undone",
}


class RequestStage(StrEnum):
    """How far a requested plan has come."""

    WAITING = "waiting"
    CHECKING = "checking"
    """The action is done, and the agents are checking the service."""
    HEALTHY = "healthy"
    UNHEALTHY = "unhealthy"
    """The action ran, but the agents did not see a healthy service afterwards."""
    NOT_DONE = "not-done"


class RequestProgress(msgspec.Struct, frozen=True):
    """The stage of a requested plan, with a sentence that describes it."""

    incident: str
    stage: RequestStage
    message: str


def request_progress(request: PlanRequest, state_machine: IncidentStateMachine) -> RequestProgress:
    """Return what has become of a requested plan."""
    return RequestProgress(request.incident, *_progress(request, state_machine))


def _progress(
    request: PlanRequest, state_machine: IncidentStateMachine
) -> tuple[RequestStage, str]:
    incident = state_machine.incidents[request.incident]
    attempt = next((it for it in incident.attempts if it.number == request.attempt), None)
    if attempt is None or not request.attempt:
        if request in state_machine.pending_requests:
            return RequestStage.WAITING, "the request waits until the incident is escalated"
        return RequestStage.NOT_DONE, "the request became invalid before the vote"
    status = incident.status if attempt is incident.acting_attempt else None
    if status is not None and status in _IN_PROGRESS:
        blocked = attempt.why_not or ("automation is frozen" if state_machine.frozen else "")
        return RequestStage.WAITING, f"waiting: {blocked}" if blocked else _IN_PROGRESS[status]
    if status is IncidentStatus.ACTED:
        return RequestStage.CHECKING, "the action is done, and the agents are checking the service"
    outcomes = list(attempt.outcomes.values())
    if outcomes.count(OutcomeKind.DONE) == len(request.plan.actions):
        if attempt.undo_from is not None:
            return RequestStage.UNHEALTHY, _undo_result(attempt)
        if len(attempt.recovered) >= state_machine.genesis.quorum - state_machine.genesis.f:
            return RequestStage.HEALTHY, "the action is done, and the service is healthy"
        return RequestStage.UNHEALTHY, "the action is done, but the agents saw no recovery"
    if attempt.certificate is not None:
        is_unknown = not outcomes or OutcomeKind.UNKNOWN in outcomes
        result = "the result of the action is unknown" if is_unknown else "the action was not done"
        return RequestStage.NOT_DONE, ": ".join(filter(None, (result, attempt.why_not)))
    (proposal,) = attempt.proposals.values()
    objections = Counter(
        request.reasons[agent]
        for agent, vote in proposal.assessments.items()
        if vote.verdict is not AssessmentVerdict.ACCEPT and agent in request.reasons
    )
    # A reason that f+1 agents give cannot be the invention of faulty ones.
    agreed = [
        reason for reason, count in objections.most_common(1) if count > state_machine.genesis.f
    ]
    return RequestStage.NOT_DONE, ": ".join(["the requested action was not accepted", *agreed])


class AgentVote(msgspec.Struct, frozen=True):
    """One agent's vote on a requested plan, with its reason."""

    agent: str
    verdict: str
    """``accept``, ``reject`` or ``abstain``."""
    reason: str


def agent_votes(request: PlanRequest, incident: IncidentLifecycleState) -> tuple[AgentVote, ...]:
    """Return the votes on a requested plan so far, sorted by agent."""
    proposal = request.proposal_in(incident)
    given = sorted(proposal.assessments.items()) if proposal is not None else []
    return tuple(
        AgentVote(agent, it.verdict.name.lower(), _printable(request.reasons.get(agent, "")))
        for agent, it in given
    )


def _printable(reason: str) -> str:
    """Replace line breaks and control characters, which a faulty agent's reason may contain."""
    return "".join(it if it.isprintable() else " " for it in reason)


def vote_lines(votes: Iterable[AgentVote]) -> list[str]:
    """Return one line for each group of agents that gave the same vote for the same reason."""
    groups: dict[tuple[str, str], list[str]] = {}
    for it in votes:
        groups.setdefault((it.verdict, it.reason), []).append(it.agent)
    return [
        f"{join_with_and(agents)} {verdict}{'s' * (len(agents) == 1)}: {reason or 'no reason given'}"
        for (verdict, reason), agents in sorted(groups.items(), key=lambda it: -len(it[1]))
    ]


class ProposalOrigin(NamedTuple):
    """Who proposed a plan and why, and the agents' reasons. The texts must not reach an LLM."""

    proposer: str
    text: str
    """The proposer's explanation, labelled as such. Empty if there is none."""
    votes: list[str]


def proposal_origin(
    incident: IncidentLifecycleState,
    attempt: int,
    state_machine: IncidentStateMachine,
    texts: Mapping[bytes, str],
) -> ProposalOrigin | None:
    """Return the origin of an attempt's plan, or None unless an API client proposed it.

    ``texts`` holds the proposers' texts by digest.
    """
    request = state_machine.handling_of(incident.key).request_in(attempt)
    if request is None or request.is_from_operator:
        return None
    text = texts.get(request.operation.rationale, "")
    return ProposalOrigin(
        f"the API client {request.author}",
        text and f"{request.author} wrote (not checked, and not seen by the agents): “{text}”",
        vote_lines(agent_votes(request, incident)),
    )


def manual_action_result(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> str:
    """Return the result of the manual action for which a closed incident was declared, or "".

    The result is also empty if the agents confirmed a failure, because that is then the subject.
    """
    is_only_action = state_machine.closes_itself(
        incident.key
    ) and not state_machine.includes_honest_agent(incident.witnesses)
    if not is_only_action or not incident.status.is_closed:
        return ""
    if (request := state_machine.current_request(incident)) is not None:
        actions_text = join_with_and(
            [describe_action(it, over=False) for it in request.plan.actions]
        )
        return (
            f"{request.author} requested to {actions_text}: {_progress(request, state_machine)[1]}"
        )
    return _undo_result(incident.attempt) if incident.attempt.undo_from is not None else ""


def _undo_result(attempt: Attempt) -> str:
    if attempt.is_undone:
        return "the action was done and then undone"
    return ": ".join(filter(None, ("the action was done, and its undo failed", attempt.why_not)))
