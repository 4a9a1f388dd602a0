"""State transitions for diagnoses and proposals. Objective checks happen here, before any vote."""

from collections import Counter

from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.state_machine import authority
from engine.consensus.state_machine.closing import begin_attempt, next_attempt
from engine.consensus.state_machine.machine_state import Docket, Ignored
from engine.consensus.state_machine.state import (
    Attempt,
    Incident,
    IncidentStatus,
    Proposal,
    proposal_digest,
)
from engine.core.codec import digest_of, encode
from engine.core.types import Diagnosed, Digest, Outdated, Plan, Proposed, Repair

_DIAGNOSABLE = frozenset({IncidentStatus.OPEN, IncidentStatus.DIAGNOSED})
_UNDONE = frozenset(
    {IncidentStatus.PROPOSED, IncidentStatus.AWAITING_APPROVAL, IncidentStatus.DECIDED}
)
MAX_RENEWED = 16
"""Maximum number of outdated plans per incident that are replaced without using up an attempt."""
_PLANNABLE = _DIAGNOSABLE | {IncidentStatus.PROPOSED}


def diagnosed(docket: Docket, operation: Diagnosed) -> None:
    """Record an agent's ranked hypotheses."""
    incident, attempt = docket.current(operation.incident, operation.attempt)
    if incident.status not in _DIAGNOSABLE:
        raise Ignored(f"the incident is {incident.status}")
    require_duty(docket, operation, attempt)
    if docket.author in attempt.diagnoses:
        raise Ignored("this agent has diagnosed this attempt")
    named = (*operation.hypotheses, *operation.ruled_out)
    if any(docket.manifest.spec(hypothesis.service) is None for hypothesis in named):
        raise Ignored("suspects a service that is not in the manifest")
    attempt.diagnoses[docket.author] = operation
    incident.move(IncidentStatus.DIAGNOSED)


def proposed(docket: Docket, operation: Proposed) -> None:
    """Validate a proposed plan and put it to the vote."""
    incident, attempt = docket.current(operation.incident, operation.attempt)
    if incident.status not in _PLANNABLE:
        raise Ignored(f"the incident is {incident.status}")
    require_duty(docket, operation, attempt)
    plan = operation.plan
    if any(other.author == docket.author for other in attempt.proposals.values()):
        raise Ignored("this agent has proposed in this attempt")
    if any(plan_digest(other.plan) == plan_digest(plan) for other in attempt.proposals.values()):
        raise Ignored("the same plan was put to the council in this attempt")
    objection = action_catalogue.objection_to(plan, docket.manifest, docket.law.catalogue)
    if objection:
        raise Ignored(f"the plan {objection}")
    if any(action.service in docket.planned for action in plan.actions):
        raise Ignored("people work on a service that it acts on")
    require_new(docket, incident, plan)
    digest = proposal_digest(docket.author, operation)
    attempt.proposals[digest] = Proposal(digest, docket.author, attempt.number, plan)
    incident.move(IncidentStatus.PROPOSED)


def outdated(docket: Docket, operation: Outdated) -> None:
    """Count an agent's report that a plan is outdated. With f+1 reports, a new attempt starts at once."""
    incident = docket.incident(operation.incident)
    proposal = incident.attempt.proposals.get(operation.proposal)
    if proposal is None or proposal.refused or incident.status not in _UNDONE:
        raise Ignored("no such plan waits in the attempt under way")
    if incident.attempt.chosen not in (None, operation.proposal):
        raise Ignored("another plan was decided")
    case = docket.cases.get(incident.key)
    if case is not None and docket.author in case.outdated.get(operation.proposal, ()):
        raise Ignored("this agent has said so")
    case = docket.case(incident)
    voices = case.outdated.setdefault(operation.proposal, set())
    voices.add(docket.author)
    if not docket.says_enough(voices):
        return
    proposal.refused = True
    case.outdated.clear()
    if any(not other.refused for other in incident.attempt.proposals.values()):
        return  # Another plan of this attempt may still pass.
    why = "the plan is out of date"
    if case.renewed >= MAX_RENEWED:
        next_attempt(docket, incident, why)
        return
    case.renewed += 1
    begin_attempt(docket, incident, why)


def require_duty(docket: Docket, operation: Diagnosed | Proposed, attempt: Attempt) -> None:
    """Reject an operation that belongs to another role, unless f+1 agents reported that step timed out."""
    step = authority.needs_deputy(operation, docket.author, docket.genesis)
    if step is not None and not docket.says_enough(attempt.elapsed.get(step, ())):
        raise Ignored("another role's duty, and its time is not over")


def require_new(docket: Docket, incident: Incident, plan: Plan) -> None:
    """Reject a plan that repeats an action on the same process instance more often than the policy allows."""
    wanted = Counter(action_digest(action) for action in plan.actions)
    for digest, times in wanted.items():
        if incident.tried.get(digest, 0) + times > docket.rules.limits.repeats:
            raise Ignored("this action on this run was tried before in this incident")


def action_digest(action: Repair) -> Digest:
    """Return the digest of an action, including the process instance that it targets."""
    return digest_of("action", encode(action))
