"""Epoch changes in the state machine, and their effect on open incidents.

``engine.consensus.cluster.epoch_changes`` validates changes and sets the epoch boundary, by the same rule that
replicas and verifiers use. The state machine follows that rule, clears the records of replaced
agents and switches to the new policy.
"""

from bisect import bisect_left
from collections.abc import Sequence

import msgspec

from engine.consensus.cluster.catalogues import Catalogue
from engine.consensus.cluster.effective_policy import EffectivePolicy
from engine.consensus.cluster.epoch_config import (
    EpochConfig,
    amendments_of,
    describe_epoch_changes,
    effective_policy_of,
)
from engine.consensus.cluster.epoch_history import append_and_prune, differ_only_in_workloads
from engine.consensus.cluster.next_epoch import Change
from engine.consensus.cluster.policy import Automation, PlanLifetimes
from engine.consensus.state_machine.check_findings import forget_agents
from engine.consensus.state_machine.closing import (
    ACTION_IN_PROGRESS,
    close,
    escalate_incident,
    next_attempt,
    try_to_close,
)
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.service_changes import forget_change_reports
from engine.consensus.state_machine.state import IncidentLifecycleState, IncidentStatus, record_key
from engine.consensus.state_machine.vote_and_approval import AWAITING_DECISION
from engine.core.types import (
    AgentId,
    AgentKeyReplaced,
    AuthorId,
    CatalogueUpgraded,
    ClientAuthorized,
    DeviceEnrolled,
    FleetEdited,
    FleetReplaced,
    HostWorkload,
    InvitationAccepted,
    InvitationExpired,
    JoinTokenCreated,
    KeyRevoked,
    MemberEnrolled,
    MemberMoved,
    NodeJoined,
    OperatorInvited,
    Policy,
    PolicyChanged,
    RoleGranted,
    ServiceDiscovered,
    WorkloadsChanged,
)
from engine.observe.fleet.manifest import Manifest


def apply_config_change(docket: MachineState, operation: Change, epoch: int) -> None:
    """Record a configuration change, which takes effect when the epoch ends."""
    objection = docket.changes.order(docket.sequence_number, docket.author, epoch, operation)
    if objection:
        raise OperationIgnored(objection)
    if docket.changes.boundary is not None:
        docket.tell(
            "changing",
            note=f"{_subject_of(operation)}: takes effect after entry {docket.changes.boundary}",
        )


def _subject_of(change: Change) -> str:
    match change:
        case AgentKeyReplaced():
            return change.agent
        case PolicyChanged():
            return "policy"
        case ServiceDiscovered():
            return change.service
        case FleetReplaced():
            return "fleet"
        case RoleGranted() | KeyRevoked() | JoinTokenCreated() | NodeJoined():
            return change.name
        case DeviceEnrolled() | ClientAuthorized():
            return change.name
        case CatalogueUpgraded():
            return "format"
        case FleetEdited() | WorkloadsChanged():
            return "fleet"
        case (
            MemberEnrolled()
            | MemberMoved()
            | OperatorInvited()
            | InvitationAccepted()
            | InvitationExpired()
        ):
            return change.name


def begin(docket: MachineState, charter: EpochConfig) -> None:
    """Switch the state machine to a new epoch's configuration.

    An open incident gets a new repair attempt if the change invalidates its current plan.
    """
    old, keys = docket.genesis.agent_keys(), charter.agent_keys()
    successors = sorted(agent for agent, key in keys.items() if old[agent] != key)
    words = describe_epoch_changes(charter, docket.genesis, docket.founding.rules)
    before, docket.law = docket.law, effective_policy_of(charter, docket.founding)
    is_discovery = bool(before.fleet.host_watch) and differ_only_in_workloads(
        docket.genesis, charter
    )
    append_and_prune(docket.constitutions, charter)
    docket.changes = docket.changes.following(charter)
    # The evidence was against the old key. The new key has not signed anything yet.
    docket.convicted -= set(successors)
    docket.author = AuthorId("")
    if before.fleet.watch and before.catalogue.allows(HostWorkload):
        # The epoch's last entries are empty. A replay up to an earlier one would miss what follows.
        docket.sequence_number = charter.after
    docket.tell("epoch", note=f"epoch {charter.epoch}: {words}")
    _forget_reports(docket, successors)
    _close_deleted_workloads(docket, before.fleet)
    for incident in docket.open_incidents:
        for proposal in incident.attempt.proposals.values():
            for agent in successors:
                # The successor is a different process and may assess the plan differently.
                proposal.assessments.pop(AuthorId(agent), None)
        if incident.status is IncidentStatus.DECIDED:
            # The certificate body is for the old epoch, in which no agent signs any more.
            next_attempt(
                docket, incident, "the configuration changed before the plan was certified"
            )
        elif incident.status in AWAITING_DECISION and (
            _targets(docket.manifest, incident) != _targets(before.fleet, incident)
            if is_discovery
            else _plan_relevant_policy(docket.law, incident)
            != _plan_relevant_policy(before, incident)
        ):
            # The plan's mode and lifetime were determined by a policy that no longer applies.
            next_attempt(docket, incident, "the policy for the plan has changed")
        elif incident.status is IncidentStatus.OBSERVED and _may_act_now(docket, incident):
            next_attempt(docket, incident, "the policy now allows fixes")
        elif docket.closes_itself(incident.key):
            try_to_close(docket, incident)  # It may have recovered before the upgrade to 4.4.
    for name in [name for name in docket.planned if docket.manifest.spec(name) is None]:
        del docket.planned[name]
    for name in [name for name in docket.lives if docket.manifest.spec(name) is None]:
        del docket.lives[name]
    _escalate_removed_services(docket, before.fleet)
    _forget_host_workloads(docket, before.fleet)


def _targets(fleet: Manifest, incident: IncidentLifecycleState) -> dict[str, str]:
    """Return the hash of the resource of each service on which the incident's plans act."""
    names = {it.service for one in incident.attempt.proposals.values() for it in one.plan.actions}
    return {it.name: it.bound for it in fleet.service if it.name in names}


def _forget_host_workloads(state: MachineState, before: Manifest) -> None:
    """Drop the changes and the trust of removed services, so that a later namesake inherits neither."""
    remaining = {(it.name, it.workload) for it in state.manifest.service}
    for spec in before.service if before.host_watch and state.manifest.host_watch else ():
        if spec.is_on_host and (spec.name, spec.workload) not in remaining:
            state.service_changes.pop(spec.name, None)
            for key in [it for it in state.records if it.startswith(record_key(spec.name, ""))]:
                del state.records[key]


def was_closed_by_removal(state: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether an incident ended because its service left the fleet."""
    epochs = state.constitutions
    at = bisect_left(epochs, incident.closed_at, key=lambda it: getattr(it, "after", 0))
    if 0 < at < len(epochs) and epochs[at].epoch > epochs[at - 1].epoch + 1:
        # Its epoch is pruned. Any other incident with this status has the agents' recovery reports.
        has_recovered = len(incident.attempt.recovered) >= state.genesis.quorum - state.genesis.f
        return incident.status is IncidentStatus.UNAIDED and not has_recovered
    if not 0 < at < len(epochs) or getattr(epochs[at], "after", 0) != incident.closed_at:
        return False
    old, new = (amendments_of(it).fleet_in(state.founding.fleet) for it in epochs[at - 1 : at + 1])
    return old.spec(incident.subject) is not None and new.spec(incident.subject) is None


def _forget_reports(docket: MachineState, successors: Sequence[AgentId]) -> None:
    """Remove the reports that replaced agents made, so that their successors do not inherit them."""
    for successor in successors:
        docket.mute_suggestions.pop(successor, None)
        for mute in docket.mutes.values():
            mute.over.discard(successor)
    for case in docket.cases.values():
        heard = (case.sources, case.joined, case.eased, case.outdated)
        for voices in [who for part in heard for who in part.values()]:
            voices.difference_update(successors)
    for voices in docket.altering.values():
        voices.difference_update(successors)
    for handling in docket.handling.values():
        for agent in successors:
            handling.ratings.pop(AuthorId(agent), None)
    for agent in successors:
        docket.attributes.pop(AuthorId(agent), None)
    forget_agents(docket, successors)
    forget_change_reports(docket, successors)


def _may_act_now(docket: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether the plan of an observe-only incident may now run or be submitted for approval."""
    live = incident.attempt.live
    return live is not None and docket.mode(live.plan) is not Policy.OBSERVE


def _plan_relevant_policy(
    law: EffectivePolicy, incident: IncidentLifecycleState
) -> tuple[Automation, PlanLifetimes, Catalogue, Manifest]:
    """Return the parts of the policy that determine whether a plan may run and how long it is valid.

    Workloads come and go in watched namespaces. One that no call or plan involves is left out.
    """
    fleet = law.fleet
    if fleet.watch:
        plans = (it.plan for it in incident.attempt.proposals.values())
        involved = {incident.subject, *(it.service for plan in plans for it in plan.actions)}
        involved |= {name for call in fleet.call for name in (call.caller, call.callee)}
        services = tuple(it for it in fleet.service if not it.workload or it.name in involved)
        fleet = msgspec.structs.replace(fleet, service=services)
    return law.rules.automation, law.rules.spans, law.catalogue, fleet


def _close_deleted_workloads(docket: MachineState, before: Manifest) -> None:
    """Close the incidents of workloads that have left a watched namespace, so that nobody is paged."""
    remaining = {it.name for it in docket.manifest.service}
    gone = {it.name for it in before.service if it.workload} - remaining
    for incident in list(docket.open_incidents):
        if incident.subject in gone and incident.status not in ACTION_IN_PROGRESS:
            is_confirmed = incident.status is not IncidentStatus.CLAIMED
            status = IncidentStatus.UNAIDED if is_confirmed else IncidentStatus.UNFOUNDED
            close(docket, incident, status)


def _escalate_removed_services(docket: MachineState, before: Manifest) -> None:
    """Escalate the open incidents of services that were removed from the fleet."""
    gone = {spec.name for spec in before.service} - {spec.name for spec in docket.manifest.service}
    for incident in docket.open_incidents:
        if incident.subject in gone and incident.status.is_automatic:
            escalate_incident(docket, incident, "the service is no longer monitored")
