"""State transitions for diagnoses and proposals. Objective checks happen here, before any vote."""

from collections import Counter

from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.state_machine import authority
from engine.consensus.state_machine.closing import begin_attempt, next_attempt
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.revisions import (
    awaits_revised_plan,
    begin_revision,
    may_revise,
)
from engine.consensus.state_machine.service_changes import require_consistent_reverts
from engine.consensus.state_machine.state import (
    Attempt,
    IncidentLifecycleState,
    IncidentStatus,
    ProposalState,
    proposal_digest,
)
from engine.core.codec import digest_of, encode
from engine.core.types import (
    Digest,
    IncidentDiagnosed,
    MuteKind,
    PlanOutdated,
    PlanProposed,
    RemediationPlan,
    Repair,
)

_DIAGNOSABLE = frozenset({IncidentStatus.OPEN, IncidentStatus.DIAGNOSED})
_NOT_YET_CERTIFIED = frozenset(
    {IncidentStatus.PROPOSED, IncidentStatus.AWAITING_APPROVAL, IncidentStatus.DECIDED}
)
MAX_REPLANS = 16
"""Maximum number of outdated plans per incident that are replaced without using up an attempt."""
_PLANNABLE = _DIAGNOSABLE | {IncidentStatus.PROPOSED}


def apply_diagnosis(state_machine: MachineState, operation: IncidentDiagnosed) -> None:
    """Record an agent's ranked hypotheses. Those for the next attempt revise an escalated incident."""
    incident = state_machine.incident(operation.incident)
    if operation.attempt == incident.attempt.number + 1 and may_revise(state_machine, incident):
        require_role(state_machine, operation, incident.attempt)
        _require_monitored(state_machine, operation)
        begin_revision(state_machine, incident, operation)
        return
    incident, attempt = state_machine.current(operation.incident, operation.attempt)
    if incident.status not in _DIAGNOSABLE:
        raise OperationIgnored(f"the incident is {incident.status}")
    require_role(state_machine, operation, attempt)
    if state_machine.author in attempt.diagnoses:
        raise OperationIgnored("this agent has already submitted a diagnosis in this attempt")
    _require_monitored(state_machine, operation)
    attempt.diagnoses[state_machine.author] = operation
    incident.move(IncidentStatus.DIAGNOSED)


def _require_monitored(state: MachineState, operation: IncidentDiagnosed) -> None:
    named = (*operation.hypotheses, *operation.ruled_out)
    if any(state.manifest.spec(hypothesis.service) is None for hypothesis in named):
        raise OperationIgnored("the diagnosis suspects a service that is not monitored")


def apply_proposal(state_machine: MachineState, operation: PlanProposed) -> None:
    """Validate a proposed plan and put it to the vote."""
    incident, attempt = state_machine.current(operation.incident, operation.attempt)
    is_revised = awaits_revised_plan(state_machine, incident)
    if incident.status not in _PLANNABLE and not is_revised:
        raise OperationIgnored(f"the incident is {incident.status}")
    if state_machine.current_request(incident) is not None:
        raise OperationIgnored("the agents are voting on a requested plan")
    require_role(state_machine, operation, attempt)
    plan = operation.plan
    if any(other.author == state_machine.author for other in attempt.proposals.values()):
        raise OperationIgnored("this agent has already proposed a plan in this attempt")
    if any(plan_digest(other.plan) == plan_digest(plan) for other in attempt.proposals.values()):
        raise OperationIgnored("the same plan was already proposed in this attempt")
    objection = action_catalogue.plan_rejection_reason(
        plan, state_machine.manifest, state_machine.effective_policy.catalogue
    )
    if objection:
        raise OperationIgnored(f"the plan {objection}")
    if any(action.service in state_machine.planned for action in plan.actions):
        raise OperationIgnored("the plan acts on a service that is in a maintenance window")
    if any(
        MuteKind.SERVICE.target(action.service) in state_machine.mutes for action in plan.actions
    ):
        raise OperationIgnored("the plan acts on a service that is muted or is a known problem")
    require_consistent_reverts(state_machine, plan)
    require_not_repeated(state_machine, incident, plan)
    if is_revised:
        state_machine.follow_ups[incident.key].revised[attempt.number] = incident.status
    digest = proposal_digest(state_machine.author, operation)
    attempt.proposals[digest] = ProposalState(digest, state_machine.author, attempt.number, plan)
    incident.move(IncidentStatus.PROPOSED)


def apply_outdated_report(state_machine: MachineState, operation: PlanOutdated) -> None:
    """Count an agent's report that a plan is outdated. With f+1 reports, a new attempt starts at once."""
    incident = state_machine.incident(operation.incident)
    proposal = incident.attempt.proposals.get(operation.proposal)
    if proposal is None or proposal.refused or incident.status not in _NOT_YET_CERTIFIED:
        raise OperationIgnored("no such plan is pending in the current attempt")
    if incident.attempt.chosen not in (None, operation.proposal):
        raise OperationIgnored("another plan was chosen")
    case = state_machine.cases.get(incident.key)
    if case is not None and state_machine.author in case.outdated.get(operation.proposal, ()):
        raise OperationIgnored("this agent has already reported this")
    case = state_machine.case(incident)
    voters = case.outdated.setdefault(operation.proposal, set())
    voters.add(state_machine.author)
    if not state_machine.includes_honest_agent(voters):
        return
    proposal.refused = True
    case.outdated.clear()
    if any(not other.refused for other in incident.attempt.proposals.values()):
        return  # Another plan of this attempt may still pass.
    why = "the plan is out of date"
    if case.renewed >= MAX_REPLANS or state_machine.current_request(incident) is not None:
        next_attempt(state_machine, incident, why)
        return
    case.renewed += 1
    revised = state_machine.follow_up_of(incident.key).revised
    if incident.attempt.number in revised:
        revised[incident.attempt.number + 1] = revised[incident.attempt.number]
    begin_attempt(state_machine, incident, why)


def require_role(
    state_machine: MachineState, operation: IncidentDiagnosed | PlanProposed, attempt: Attempt
) -> None:
    """Reject a diagnosis or a plan from an agent whose role is not responsible for it.

    Any agent may submit it once f+1 agents have reported that the responsible role timed out.
    """
    step = authority.step_before_takeover(operation, state_machine.author, state_machine.genesis)
    if step is not None and not state_machine.includes_honest_agent(attempt.elapsed.get(step, ())):
        raise OperationIgnored("another role is responsible for this step and has not timed out")


def require_not_repeated(
    state_machine: MachineState, incident: IncidentLifecycleState, plan: RemediationPlan
) -> None:
    """Reject a plan that repeats an action on the same process instance more often than the policy allows."""
    if is_repeated(state_machine, incident, plan):
        raise OperationIgnored(
            "this action was already tried on this process instance in this incident"
        )


def is_repeated(
    state: MachineState, incident: IncidentLifecycleState, plan: RemediationPlan
) -> bool:
    """Check whether ``plan`` would run an action more often in ``incident`` than the policy allows."""
    wanted = Counter(action_digest(action) for action in plan.actions)
    limit = state.rules.limits.repeats
    return any(incident.tried.get(it, 0) + times > limit for it, times in wanted.items())


def action_digest(action: Repair) -> Digest:
    """Return the digest of an action, including the process instance that it targets."""
    return digest_of("action", encode(action_catalogue.marked_manual(action, is_manual=False)))
