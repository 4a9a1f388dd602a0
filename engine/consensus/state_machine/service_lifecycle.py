"""Service lifecycle events, such as restarts, confirmed by f+1 agents or by the node's executor."""

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine.authority import AuthorKind, author_kind_of
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.core.types import (
    ActedWhilePartitioned,
    ChangeInitiator,
    ServiceChangeKind,
    ServiceChangeObserved,
    ServiceName,
)

MAX_EVENTS_PER_SERVICE = 8
"""Number of events kept per service. Older ones are only in the ledger."""
_ALTERATION_BY_ACTION = {
    "restart-service": ServiceChangeKind.RESTARTED,
    "roll-back": ServiceChangeKind.RELEASED,
    "deploy": ServiceChangeKind.RELEASED,
    "replicas": ServiceChangeKind.SCALED,
}
"""The lifecycle event that each action causes. All other actions count as configuration changes."""
MAX_UNCONFIRMED_PER_AGENT = 64
"""Maximum number of events that only one agent has reported. Beyond that, its oldest is dropped."""


def apply_lifecycle_report(state_machine: MachineState, operation: ServiceChangeObserved) -> None:
    """Count a report that a service was restarted, stopped or otherwise changed.

    The event is recorded once f+1 agents, or the executor on the service's node, have reported it.
    """
    if state_machine.manifest.spec(operation.service) is None:
        raise OperationIgnored("the service is not monitored")
    if operation in state_machine.lives.get(operation.service, ()):
        raise OperationIgnored("this event is already recorded")
    is_known = is_executor_of(state_machine, operation.service)
    if (
        not is_known
        and author_kind_of(state_machine.author, state_machine.genesis) is AuthorKind.EXECUTOR
    ):
        raise OperationIgnored("the service is not on this executor's node")
    voters = state_machine.altering.get(operation, set())
    if state_machine.author in voters:
        raise OperationIgnored("this agent has already reported this")
    voters = voters | {state_machine.author}
    if not (state_machine.includes_honest_agent(voters) or is_known):
        alone = [it for it, who in state_machine.altering.items() if who == {state_machine.author}]
        if len(alone) >= MAX_UNCONFIRMED_PER_AGENT:
            del state_machine.altering[
                alone[0]
            ]  # Evict its own report, so that no agent can evict another's.
        state_machine.altering[operation] = voters
        return
    state_machine.altering.pop(operation, None)
    _keep(state_machine, operation)
    if operation.by in (ChangeInitiator.PERSON, ChangeInitiator.DEPLOYMENT):
        for incident in state_machine.open_incidents:
            live = incident.attempt.live
            if live is not None and operation.service in {it.service for it in live.plan.actions}:
                state_machine.note_intervention(incident)
    state_machine.emit("alteration", note=f"{operation.service} {operation.what} by {operation.by}")


def apply_offline_action(state_machine: MachineState, operation: ActedWhilePartitioned) -> None:
    """Record an action that a node ran, with prior permission, while it was cut off from the swarm."""
    if not is_executor_of(state_machine, operation.service):
        raise OperationIgnored("the service is not on this executor's node")
    permitted = {(it.service, it.repair) for it in state_machine.manifest.permit}
    if (operation.service, operation.repair) not in permitted:
        raise OperationIgnored("the node has no permit for this action")
    what = _ALTERATION_BY_ACTION.get(operation.repair, ServiceChangeKind.CONFIGURED)
    done = ServiceChangeObserved(
        operation.service, what, ChangeInitiator.SWARM, operation.at_ms, new=operation.outcome
    )
    if done in state_machine.lives.get(operation.service, ()):
        raise OperationIgnored("this event is already recorded")
    _keep(state_machine, done)


def _keep(state_machine: MachineState, altered: ServiceChangeObserved) -> None:
    life = state_machine.lives.setdefault(altered.service, [])
    life.append(altered)
    life.sort(key=lambda it: it.at_ms)
    del life[:-MAX_EVENTS_PER_SERVICE]


def is_executor_of(state_machine: MachineState, service: ServiceName) -> bool:
    """Check whether the author of the current operation is the executor on the node of ``service``."""
    spec = state_machine.manifest.spec(service)
    if (
        spec is None
        or not spec.node
        or author_kind_of(state_machine.author, state_machine.genesis) is not AuthorKind.EXECUTOR
    ):
        return False
    return amendments_of(state_machine.genesis).nodes.get(state_machine.author) == spec.node
