"""State transitions from assessments to a certificate: vote, operator approval and quorum signatures."""

from engine.consensus.cluster.certificate import (
    approval_digest,
    certificate_digest,
    plan_digest,
    undo_digest,
)
from engine.consensus.state_machine import voting
from engine.consensus.state_machine.closing import mark_observe_only, next_attempt
from engine.consensus.state_machine.machine_state import (
    MachineState,
    OperationContradicted,
    OperationIgnored,
)
from engine.consensus.state_machine.planning import action_digest
from engine.consensus.state_machine.rollouts import busy_sibling
from engine.consensus.state_machine.state import (
    FollowUp,
    IncidentLifecycleState,
    IncidentStatus,
    ProposalState,
)
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import (
    AgentId,
    AttemptApproved,
    Certificate,
    CertificateBody,
    CertificateSigned,
    Digest,
    PlanApproved,
    PlanAssessed,
    PlanRejected,
    Policy,
)
from engine.observe.fleet.instances import SEVERAL_HOSTS_SINCE, siblings_of

AWAITING_DECISION = frozenset({IncidentStatus.PROPOSED, IncidentStatus.AWAITING_APPROVAL})
"""The statuses in which a plan is proposed but not decided."""
_SIGNABLE = frozenset({IncidentStatus.DECIDED, IncidentStatus.CERTIFIED})


# --- the vote -------------------------------------------------------------------------------------


def apply_assessment(state_machine: MachineState, operation: PlanAssessed) -> None:
    """Count an agent's assessment of a proposal. A second, different one quarantines the agent."""
    incident = state_machine.incident(operation.incident)
    proposal = incident.attempt.proposals.get(operation.proposal)
    if proposal is None:
        raise OperationIgnored("no such proposal in the current attempt")
    given = proposal.assessments.get(state_machine.author)
    if given == operation:
        raise OperationIgnored("this agent has already voted on this proposal")
    if given is not None:
        raise OperationContradicted("this agent cast two different votes on the same proposal")
    if not 0 <= operation.score_permille <= 1000:
        raise OperationIgnored("the score must be between 0 and 1000")
    proposal.assessments[state_machine.author] = operation
    try_to_decide(state_machine, incident)


def try_to_decide(
    state_machine: MachineState,
    incident: IncidentLifecycleState,
    why: str = "the agents rejected the plan",
) -> None:
    """Reject the proposed plans that can no longer get enough votes, and choose among the rest.

    The choice is made once every remaining plan has enough votes, so that they can be ranked. The
    wait is bounded, because f+1 ``StepTimedOut`` reports end the vote.
    """
    if (
        state_machine.frozen
        or incident.status not in AWAITING_DECISION
        or state_machine.worked_on(incident)
    ):
        return
    attempt = incident.attempt
    for proposal in attempt.proposals.values():
        silenced = len(state_machine.quarantined - proposal.assessments.keys())
        if voting.cannot_pass(proposal, attempt, state_machine.genesis, silenced):
            proposal.refused = True
    live = [proposal for proposal in attempt.proposals.values() if not proposal.refused]
    if not live:
        next_attempt(state_machine, incident, why)
    elif all(voting.has_passed(proposal, state_machine.genesis) for proposal in live):
        _choose(state_machine, incident, voting.by_merit(live, state_machine.genesis))


def _choose(
    state_machine: MachineState, incident: IncidentLifecycleState, carried: list[ProposalState]
) -> None:
    """Pick the best of the plans that passed the vote, and apply the policy to it.

    Depending on its automation mode, the plan goes ahead, waits for approval or is only shown.
    """
    approved = [
        proposal
        for proposal in carried
        if proposal.approval is not None
        and state_machine.mode(proposal.plan, incident) is Policy.ASK
    ]
    best = (approved or carried)[0]
    match state_machine.mode(best.plan, incident):
        case Policy.OBSERVE:
            incident.attempt.chosen = best.digest
            mark_observe_only(state_machine, incident)
        case Policy.ASK if not approved:
            if incident.status is not IncidentStatus.AWAITING_APPROVAL:
                incident.move(IncidentStatus.AWAITING_APPROVAL)
                state_machine.emit("awaiting approval", incident.key)
        case Policy.ASK | Policy.AUTO:
            if not busy_sibling(state_machine, incident, best.plan):
                _decide(state_machine, incident, best)


def decide_waiting_plans(state: MachineState) -> None:
    """Decide on the plans that have waited while another instance of their service was being fixed."""
    if state.effective_policy.catalogue.version < SEVERAL_HOSTS_SINCE:
        return
    for incident in state.open_incidents:
        live = incident.attempt.live if incident.status in AWAITING_DECISION else None
        if live and any(siblings_of(state.manifest, it.service) for it in live.plan.actions):
            try_to_decide(state, incident)


def _decide(
    state_machine: MachineState, incident: IncidentLifecycleState, proposal: ProposalState
) -> None:
    """Make ``proposal`` the chosen plan, and create the certificate body that the agents must sign.

    This happens at most once per repair attempt.
    """
    attempt = incident.attempt
    assert attempt.body is None, "an attempt is decided once"
    attempt.chosen = proposal.digest
    attempt.body = CertificateBody(
        cluster=state_machine.genesis.cluster,
        epoch=state_machine.genesis.epoch,
        sequence_number=state_machine.sequence_number,
        incident=incident.key,
        attempt=attempt.number,
        plan=plan_digest(proposal.plan),
        undo=undo_digest(proposal.plan),
        policy=state_machine.rules.digest,
        approval=approval_digest(proposal.approval),
        not_after_ms=proposal.plan.not_after_ms,
    )
    incident.move(IncidentStatus.DECIDED)
    state_machine.emit("decided", incident.key)


# --- operator approval ----------------------------------------------------------------------------


def apply_approval(state_machine: MachineState, operation: PlanApproved) -> None:
    """Record an operator's approval of the exact plan that the operator saw."""
    incident = state_machine.seen(operation.incident, operation.version)
    proposal = _find_pending_proposal(incident, operation.plan)
    if operation.not_after_ms != proposal.plan.not_after_ms:
        raise OperationIgnored("the approval's expiry time does not match the plan's")
    proposal.approval = operation
    try_to_decide(state_machine, incident)


def apply_rejection(state_machine: MachineState, operation: PlanRejected) -> None:
    """Record an operator's rejection of the exact plan that the operator saw. Another plan may still pass."""
    incident = state_machine.seen(operation.incident, operation.version)
    _reject(state_machine, incident, _find_pending_proposal(incident, operation.plan))


def apply_attempt_approval(state: MachineState, operation: AttemptApproved) -> None:
    """Record an operator's approval or rejection of a pending plan, whatever votes have arrived since."""
    incident, _ = state.current(operation.incident, operation.attempt)
    proposal = _find_pending_proposal(incident, operation.plan)
    if operation.approved:
        proposal.approval = operation
        try_to_decide(state, incident)
    else:
        _reject(state, incident, proposal)


def _reject(state: MachineState, incident: IncidentLifecycleState, proposal: ProposalState) -> None:
    proposal.refused = True
    if state.keeps("follow_ups") and state.current_request(incident) is None:
        follow_up = state.follow_ups.setdefault(incident.key, FollowUp())
        follow_up.rejected[proposal.digest] = state.sequence_number
    incident.move(IncidentStatus.PROPOSED)
    try_to_decide(state, incident, "an operator rejected the plan")


def _find_pending_proposal(incident: IncidentLifecycleState, plan: Digest) -> ProposalState:
    if incident.status not in AWAITING_DECISION:
        raise OperationIgnored(f"the incident is {incident.status}")
    for proposal in incident.attempt.proposals.values():
        if plan_digest(proposal.plan) == plan and not proposal.refused:
            return proposal
    raise OperationIgnored("this plan is not pending")


# --- the certificate ------------------------------------------------------------------------------


def apply_certificate_signature(state_machine: MachineState, operation: CertificateSigned) -> None:
    """Count an agent's signature. The first quorum of signatures in the log forms the certificate."""
    incident = state_machine.incident(operation.incident)
    attempt, agent = incident.attempt, AgentId(state_machine.author)
    body = attempt.body
    if body is None or attempt.chosen != operation.proposal:
        raise OperationIgnored("this proposal was not chosen")
    if incident.status not in _SIGNABLE:
        raise OperationIgnored(f"the incident is {incident.status}")
    if operation.body != certificate_digest(body):
        raise OperationIgnored("the signature is for a different certificate body")
    if agent in attempt.signatures:
        raise OperationIgnored("this agent has already signed this certificate")
    if body.epoch != state_machine.genesis.epoch:
        raise OperationIgnored("the plan was chosen in an earlier epoch")
    key = state_machine.genesis.agent_keys()[agent]
    if not state_machine.verifier.verify(
        key, Domain.CERTIFICATE, encode(body), operation.signature
    ):
        raise OperationIgnored("the signature is invalid")
    attempt.signatures[agent] = operation.signature
    if len(attempt.signatures) == state_machine.genesis.quorum:
        _complete(state_machine, incident, body, attempt.proposals[operation.proposal])


def _complete(
    state_machine: MachineState,
    incident: IncidentLifecycleState,
    body: CertificateBody,
    proposal: ProposalState,
) -> None:
    attempt = incident.attempt
    attempt.certificate = Certificate(body, proposal.plan, dict(attempt.signatures))
    state_machine.clearances.pop(incident.key, None)
    for action in proposal.plan.actions:
        digest = action_digest(action)
        incident.tried[digest] = incident.tried.get(digest, 0) + 1
    incident.move(IncidentStatus.CERTIFIED)
    state_machine.emit("certificate", incident.key)
