"""State transitions for the plans that operators and API clients request.

A requested plan gets an attempt of its own, which does not count towards the attempt limit. An
operator's request starts at once. An API client's request waits until the incident is with the
operators, so that it can never delay or displace the agents' own fix.
"""

from engine.consensus.cluster.action_catalogue import plan_rejection_reason
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine.closing import ACTION_IN_PROGRESS
from engine.consensus.state_machine.incident_opening import declare_incident
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.planning import action_digest, require_not_repeated
from engine.consensus.state_machine.service_changes import require_consistent_reverts
from engine.consensus.state_machine.state import (
    OPERATOR_OWNED_STATUSES,
    Attempt,
    Declaration,
    IncidentLifecycleState,
    IncidentStatus,
    PlanRequest,
    ProposalState,
    proposal_digest,
)
from engine.core.types import (
    SEVERITIES,
    AssessmentExplained,
    PlanRequested,
    Policy,
    RemediationPlan,
    RunCommand,
)

MAX_PENDING_REQUESTS = 3
"""Maximum pending requests of all operators, and likewise of all API clients, who cannot block them."""
MAX_REQUESTS_PER_AUTHOR = 16
"""Maximum requests of one author in one incident. Each one adds an attempt to the state."""
OPERATOR_RETRIES = 2
"""How often operators may run an action in one incident beyond the policy's ``limits.repeats``."""


def apply_plan_request(state: MachineState, operation: PlanRequested) -> None:
    """Validate a requested plan and put it to the vote, now or once the agents have given up."""
    is_operator = state.author in state.genesis.operators
    require_permitted_plan(state, operation.plan)
    is_manual = any(isinstance(it, RunCommand) and it.is_manual for it in operation.plan.actions)
    if is_manual and not is_operator:
        raise OperationIgnored("only an operator can run a command without its finding")
    if len(operation.rationale) not in (0, 32):
        raise OperationIgnored("the rationale must be a digest")
    pending = [it for it in state.pending_requests if it.is_from_operator == is_operator]
    if len(pending) >= MAX_PENDING_REQUESTS:
        raise OperationIgnored(f"{MAX_PENDING_REQUESTS} requested plans are already pending")
    requests = (it for handling in state.handling.values() for it in handling.requests)
    if state.has_revision(4) and any(it.plan == operation.plan for it in requests):
        # The first copy of a command that was signed twice may already have closed its incident.
        raise OperationIgnored("the same plan was already requested")
    service = operation.plan.hypothesis.service
    incident = (
        state.incident(operation.incident) if operation.incident else state.incident_about(service)
    )
    if incident is None or incident.status is IncidentStatus.CLAIMED:
        if not is_operator:
            raise OperationIgnored("an API client can request a plan only for a confirmed incident")
        subject = service if incident is None else incident.subject
        title = f"Manual action on {service}"[:80]
        declaration = Declaration(state.author, title, SEVERITIES[-1], is_for_action=True)
        incident = declare_incident(state, subject, declaration)
        incident.attempts.clear()
        incident.status = IncidentStatus.ESCALATED
    else:
        _require_room(state, incident, operation.plan, is_operator=is_operator)
    request = PlanRequest(incident.key, state.author, operation, is_operator)
    state.handle(incident).requests.append(request)
    state.emit("requested", incident.key)
    if is_operator:
        _start(state, incident, request)


def require_permitted_plan(state: MachineState, plan: RemediationPlan) -> None:
    """Raise ``OperationIgnored`` if nobody may request ``plan`` now."""
    objection = plan_rejection_reason(plan, state.manifest, state.effective_policy.catalogue)
    if objection:
        raise OperationIgnored(f"the plan {objection}")
    if state.frozen:
        raise OperationIgnored("automation is frozen")
    if any(action.service in state.planned for action in plan.actions):
        raise OperationIgnored("the plan acts on a service that is in a maintenance window")
    if state.effective_policy.mode(plan) is Policy.OBSERVE:
        raise OperationIgnored("the policy for this action is set to observe")
    require_consistent_reverts(state, plan)


def _require_room(
    state: MachineState,
    incident: IncidentLifecycleState,
    plan: RemediationPlan,
    *,
    is_operator: bool,
) -> None:
    """Raise ``OperationIgnored`` if ``incident`` cannot take the current author's request now."""
    if state.worked_on(incident) is not None:
        raise OperationIgnored("the incident's service is in a maintenance window")
    requests = state.handling_of(incident.key).requests
    if sum(it.author == state.author for it in requests) >= MAX_REQUESTS_PER_AUTHOR:
        raise OperationIgnored(
            f"the limit of {MAX_REQUESTS_PER_AUTHOR} requests for this incident is reached"
        )
    if any(it.plan == plan for it in requests):
        # A client that got no answer signs its command again, and the plan must not run twice.
        raise OperationIgnored("the same plan was already requested")
    for it in state.pending_requests:
        is_rival = it.author == state.author or (is_operator and it.is_from_operator)
        if it.incident == incident.key and is_rival:
            raise OperationIgnored(f"a request from {it.author} is pending for this incident")
    if not is_operator:
        require_not_repeated(state, incident, plan)
    elif incident.status in ACTION_IN_PROGRESS:
        raise OperationIgnored("an action is in progress")
    elif state.has_revision(4):
        limit = state.rules.limits.repeats + OPERATOR_RETRIES
        if any(incident.tried.get(action_digest(it), 0) >= limit for it in plan.actions):
            raise OperationIgnored(
                f"this action was already tried {limit} times on this target in this incident; "
                "to allow more, raise limits.repeats in the policy"
            )


def start_waiting_requests(state: MachineState) -> None:
    """Put the oldest waiting request of each incident that is with the operators to the vote."""
    for request in state.pending_requests:
        incident = state.incidents[request.incident]
        if request.attempt or incident.status not in OPERATOR_OWNED_STATUSES:
            continue
        try:
            if request.author not in amendments_of(state.genesis).clients:
                raise OperationIgnored("the API client was revoked")
            require_permitted_plan(state, request.plan)
            require_not_repeated(state, incident, request.plan)
        except OperationIgnored as ignored:
            request.is_dropped = True
            state.emit("request dropped", incident.key, note=str(ignored))
        else:
            _start(state, incident, request)


def _start(state: MachineState, incident: IncidentLifecycleState, request: PlanRequest) -> None:
    """Begin the attempt in which the agents vote on ``request``."""
    number = 1
    request.returns_to = incident.status
    if incident.attempts:
        number = incident.attempt.number + 1
        if incident.status is IncidentStatus.ACTED:
            state.note_intervention(incident)
        earlier = state.current_request(incident)
        if earlier is not None and incident.status.is_automatic:
            request.returns_to = earlier.returns_to
        state.emit("attempt", incident.key, note=f"{request.author} requested a plan")
    request.attempt = number
    state.handle(incident).uncounted_attempts += 1
    digest = proposal_digest(request.author, request.operation)
    approval = request.operation if request.is_from_operator else None
    proposal = ProposalState(digest, request.author, number, request.plan, approval=approval)
    incident.attempts.append(Attempt(number, proposals={digest: proposal}))
    incident.move(IncidentStatus.PROPOSED)


def apply_vote_reason(state: MachineState, operation: AssessmentExplained) -> None:
    """Record an agent's reason for its vote on a plan of the current attempt.

    For the agents' own plans, only the ledger holds the reason.
    """
    incident = state.incident(operation.incident)
    request = state.current_request(incident)
    if (
        request is None
        and state.keeps("follow_ups")
        and operation.proposal in incident.attempt.proposals
    ):
        return
    if request is None or operation.proposal not in incident.attempt.proposals:
        raise OperationIgnored("no such requested plan in the current attempt")
    if state.author in request.reasons:
        raise OperationIgnored("this agent has already reported this")
    request.reasons[state.author] = operation.reason
