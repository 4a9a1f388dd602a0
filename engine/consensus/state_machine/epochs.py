"""Epoch changes in the state machine, and their effect on open incidents.

``engine.consensus.cluster.epoch_changes`` validates changes and sets the epoch boundary, by the same rule that
replicas and verifiers use. The state machine follows that rule, clears the records of replaced
agents and switches to the new policy.
"""

from collections.abc import Sequence

from engine.consensus.cluster.catalogues import Catalogue
from engine.consensus.cluster.effective_policy import Law
from engine.consensus.cluster.epoch_changes import (
    Change,
    Charter,
    difference_in_words,
    law_of,
)
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.cluster.policy import Automation, Spans
from engine.consensus.state_machine.closing import hand_over, next_attempt
from engine.consensus.state_machine.machine_state import Docket, Ignored
from engine.consensus.state_machine.state import Incident, IncidentStatus
from engine.consensus.state_machine.vote_and_approval import BEFORE_COUNCIL
from engine.core.types import (
    Accepted,
    AgentId,
    Appointed,
    Arranged,
    AuthorId,
    Configured,
    Dismissed,
    Edited,
    Enrolled,
    Expired,
    Invited,
    JoinTokenCreated,
    Moved,
    NodeJoined,
    Policy,
    Replaced,
    Sighted,
    Upgraded,
)


def changed(docket: Docket, operation: Change, epoch: int) -> None:
    """Record a configuration change, which takes effect when the epoch ends."""
    objection = docket.changes.order(docket.sequence_number, docket.author, epoch, operation)
    if objection:
        raise Ignored(objection)
    if docket.changes.boundary is not None:
        docket.tell(
            "changing", note=f"{_subject_of(operation)}: epoch ends at {docket.changes.boundary}"
        )


def _subject_of(change: Change) -> str:
    match change:
        case Replaced():
            return change.agent
        case Configured():
            return "policy"
        case Sighted():
            return change.service
        case Arranged():
            return "fleet"
        case Appointed() | Dismissed() | JoinTokenCreated() | NodeJoined():
            return change.name
        case Upgraded():
            return "format"
        case Edited():
            return "fleet"
        case Enrolled() | Moved() | Invited() | Accepted() | Expired():
            return change.name


def begin(docket: Docket, charter: Charter) -> None:
    """Start the epoch of ``charter``, and restart the attempts that the change invalidates."""
    old, keys = docket.genesis.agent_keys(), charter.agent_keys()
    successors = sorted(agent for agent, key in keys.items() if old[agent] != key)
    words = difference_in_words(charter, docket.genesis, docket.founding.rules)
    before, docket.law = docket.law, law_of(charter, docket.founding)
    docket.constitutions.append(charter)
    docket.changes = docket.changes.following(charter)
    # The evidence was against the old key. The new key has not signed anything yet.
    docket.convicted -= set(successors)
    docket.author = AuthorId("")
    docket.tell("epoch", note=f"epoch {charter.epoch}: {words}")
    _forget_voices(docket, successors)
    for incident in docket.open_incidents:
        for proposal in incident.attempt.proposals.values():
            for agent in successors:
                # The successor is a different process and may assess the plan differently.
                proposal.assessments.pop(AuthorId(agent), None)
        if incident.status is IncidentStatus.DECIDED:
            # The certificate body is for the old epoch, in which no agent signs any more.
            next_attempt(docket, incident, "a new epoch began before it was certified")
        elif incident.status in BEFORE_COUNCIL and _judged_by(docket.law) != _judged_by(before):
            # The plan's mode and lifetime were determined by a policy that no longer applies.
            next_attempt(docket, incident, "another policy counts for its plan")
        elif incident.status is IncidentStatus.OBSERVED and _may_more(docket, incident):
            next_attempt(docket, incident, "the swarm may do more than observe")
    for name in [name for name in docket.planned if docket.manifest.spec(name) is None]:
        del docket.planned[name]
    for name in [name for name in docket.lives if docket.manifest.spec(name) is None]:
        del docket.lives[name]
    _part_with(docket, before.fleet)


def _forget_voices(docket: Docket, successors: Sequence[AgentId]) -> None:
    """Remove the reports that replaced agents made, so that their successors do not inherit them."""
    for case in docket.cases.values():
        heard = (case.sources, case.joined, case.eased, case.outdated)
        for voices in [who for part in heard for who in part.values()]:
            voices.difference_update(successors)
    for voices in docket.altering.values():
        voices.difference_update(successors)


def _may_more(docket: Docket, incident: Incident) -> bool:
    """Check whether the plan of an observe-only incident may now run or be submitted for approval."""
    live = incident.attempt.live
    return live is not None and docket.mode(live.plan) is not Policy.OBSERVE


def _judged_by(law: Law) -> tuple[Automation, Spans, Catalogue, Manifest]:
    """Return the parts of the policy that determine whether a plan may run and how long it is valid."""
    return law.rules.automation, law.rules.spans, law.catalogue, law.fleet


def _part_with(docket: Docket, before: Manifest) -> None:
    """Escalate the open incidents of services that were removed from the fleet."""
    gone = {spec.name for spec in before.service} - {spec.name for spec in docket.manifest.service}
    for incident in docket.open_incidents:
        if incident.subject in gone and incident.status.is_automatic:
            hand_over(docket, incident, "its service has left the fleet")
