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


def apply_config_change(state_machine: MachineState, operation: Change, epoch: int) -> None:
    """Record a configuration change, which takes effect when the epoch ends."""
    objection = state_machine.changes.order(
        state_machine.sequence_number, state_machine.author, epoch, operation
    )
    if objection:
        raise OperationIgnored(objection)
    if state_machine.changes.boundary is not None:
        state_machine.emit(
            "changing",
            note=f"{_subject_of(operation)}: takes effect after entry {state_machine.changes.boundary}",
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


def begin(state_machine: MachineState, epoch_config: EpochConfig) -> None:
    """Switch the state machine to a new epoch's configuration.

    An open incident gets a new repair attempt if the change invalidates its current plan.
    """
    old, keys = state_machine.genesis.agent_keys(), epoch_config.agent_keys()
    successors = sorted(agent for agent, key in keys.items() if old[agent] != key)
    words = describe_epoch_changes(
        epoch_config, state_machine.genesis, state_machine.bootstrap_policy.rules
    )
    before, state_machine.effective_policy = (
        state_machine.effective_policy,
        effective_policy_of(epoch_config, state_machine.bootstrap_policy),
    )
    is_discovery = bool(before.fleet.host_watch) and differ_only_in_workloads(
        state_machine.genesis, epoch_config
    )
    append_and_prune(state_machine.epoch_configs, epoch_config)
    state_machine.changes = state_machine.changes.following(epoch_config)
    # The evidence was against the old key. The new key has not signed anything yet.
    state_machine.quarantined -= set(successors)
    state_machine.author = AuthorId("")
    if before.fleet.watch and before.catalogue.allows(HostWorkload):
        # The epoch's last entries are empty. A replay up to an earlier one would miss what follows.
        state_machine.sequence_number = epoch_config.after
    state_machine.emit("epoch", note=f"epoch {epoch_config.epoch}: {words}")
    _forget_reports(state_machine, successors)
    _close_deleted_workloads(state_machine, before.fleet)
    for incident in state_machine.open_incidents:
        for proposal in incident.attempt.proposals.values():
            for agent in successors:
                # The successor is a different process and may assess the plan differently.
                proposal.assessments.pop(AuthorId(agent), None)
        if incident.status is IncidentStatus.DECIDED:
            # The certificate body is for the old epoch, in which no agent signs any more.
            next_attempt(
                state_machine, incident, "the configuration changed before the plan was certified"
            )
        elif incident.status in AWAITING_DECISION and (
            _targets(state_machine.manifest, incident) != _targets(before.fleet, incident)
            if is_discovery
            else _plan_relevant_policy(state_machine.effective_policy, incident)
            != _plan_relevant_policy(before, incident)
        ):
            # The plan's mode and lifetime were determined by a policy that no longer applies.
            next_attempt(state_machine, incident, "the policy for the plan has changed")
        elif incident.status is IncidentStatus.OBSERVED and _may_act_now(state_machine, incident):
            next_attempt(state_machine, incident, "the policy now allows fixes")
        elif state_machine.closes_itself(incident.key):
            try_to_close(
                state_machine, incident
            )  # It may have recovered before the upgrade to 4.4.
    for name in [
        name for name in state_machine.planned if state_machine.manifest.spec(name) is None
    ]:
        del state_machine.planned[name]
    for name in [name for name in state_machine.lives if state_machine.manifest.spec(name) is None]:
        del state_machine.lives[name]
    _escalate_removed_services(state_machine, before.fleet)
    _forget_host_workloads(state_machine, before.fleet)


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
    epochs = state.epoch_configs
    at = bisect_left(epochs, incident.closed_at, key=lambda it: getattr(it, "after", 0))
    if 0 < at < len(epochs) and epochs[at].epoch > epochs[at - 1].epoch + 1:
        # Its epoch is pruned. Any other incident with this status has the agents' recovery reports.
        has_recovered = len(incident.attempt.recovered) >= state.genesis.quorum - state.genesis.f
        return incident.status is IncidentStatus.UNAIDED and not has_recovered
    if not 0 < at < len(epochs) or getattr(epochs[at], "after", 0) != incident.closed_at:
        return False
    old, new = (
        amendments_of(it).fleet_in(state.bootstrap_policy.fleet) for it in epochs[at - 1 : at + 1]
    )
    return old.spec(incident.subject) is not None and new.spec(incident.subject) is None


def _forget_reports(state_machine: MachineState, successors: Sequence[AgentId]) -> None:
    """Remove the reports that replaced agents made, so that their successors do not inherit them."""
    for successor in successors:
        state_machine.mute_suggestions.pop(successor, None)
        for mute in state_machine.mutes.values():
            mute.over.discard(successor)
    for case in state_machine.cases.values():
        vote_tables = (case.sources, case.joined, case.eased, case.outdated)
        for voters in [who for part in vote_tables for who in part.values()]:
            voters.difference_update(successors)
    for voters in state_machine.altering.values():
        voters.difference_update(successors)
    for handling in state_machine.handling.values():
        for agent in successors:
            handling.ratings.pop(AuthorId(agent), None)
    for agent in successors:
        state_machine.attributes.pop(AuthorId(agent), None)
    forget_agents(state_machine, successors)
    forget_change_reports(state_machine, successors)


def _may_act_now(state_machine: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether the plan of an observe-only incident may now run or be submitted for approval."""
    live = incident.attempt.live
    return live is not None and state_machine.mode(live.plan) is not Policy.OBSERVE


def _plan_relevant_policy(
    effective_policy: EffectivePolicy, incident: IncidentLifecycleState
) -> tuple[Automation, PlanLifetimes, Catalogue, Manifest]:
    """Return the parts of the policy that determine whether a plan may run and how long it is valid.

    Workloads come and go in watched namespaces. One that no call or plan involves is left out.
    """
    fleet = effective_policy.fleet
    if fleet.watch:
        plans = (it.plan for it in incident.attempt.proposals.values())
        involved = {incident.subject, *(it.service for plan in plans for it in plan.actions)}
        involved |= {name for call in fleet.call for name in (call.caller, call.callee)}
        services = tuple(it for it in fleet.service if not it.workload or it.name in involved)
        fleet = msgspec.structs.replace(fleet, service=services)
    return (
        effective_policy.rules.automation,
        effective_policy.rules.plan_ttl,
        effective_policy.catalogue,
        fleet,
    )


def _close_deleted_workloads(state_machine: MachineState, before: Manifest) -> None:
    """Close the incidents of workloads that have left a watched namespace, so that nobody is paged."""
    remaining = {it.name for it in state_machine.manifest.service}
    gone = {it.name for it in before.service if it.workload} - remaining
    for incident in list(state_machine.open_incidents):
        if incident.subject in gone and incident.status not in ACTION_IN_PROGRESS:
            is_confirmed = incident.status is not IncidentStatus.CLAIMED
            status = IncidentStatus.UNAIDED if is_confirmed else IncidentStatus.UNFOUNDED
            close(state_machine, incident, status)


def _escalate_removed_services(state_machine: MachineState, before: Manifest) -> None:
    """Escalate the open incidents of services that were removed from the fleet."""
    gone = {spec.name for spec in before.service} - {
        spec.name for spec in state_machine.manifest.service
    }
    for incident in state_machine.open_incidents:
        if incident.subject in gone and incident.status.is_automatic:
            escalate_incident(state_machine, incident, "the service is no longer monitored")
