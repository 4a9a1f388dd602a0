"""Service lifecycle events, such as restarts, confirmed by f+1 agents or by the node's executor."""

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine.authority import Office, office_of
from engine.consensus.state_machine.machine_state import Docket, Ignored
from engine.core.types import ActedAlone, Alteration, Altered, Doer, ServiceName

MAX_KEPT = 8
"""Number of events kept per service. Older ones are only in the ledger."""
_ALTERED_BY = {
    "restart-service": Alteration.RESTARTED,
    "roll-back": Alteration.RELEASED,
    "deploy": Alteration.RELEASED,
    "replicas": Alteration.SCALED,
}
"""The lifecycle event that each action causes. All other actions count as configuration changes."""
MAX_ALTERING = 64
"""Maximum number of events that only one agent has reported. Beyond that, its oldest is dropped."""


def altered(docket: Docket, operation: Altered) -> None:
    """Count a report of a lifecycle event, and record the event once it is confirmed."""
    if docket.manifest.spec(operation.service) is None:
        raise Ignored("of a service that is not in the manifest")
    if operation in docket.lives.get(operation.service, ()):
        raise Ignored("this is known")
    is_known = is_first_hand(docket, operation.service)
    if not is_known and office_of(docket.author, docket.genesis) is Office.HANDS:
        raise Ignored("a service that is not at the place of these hands")
    voices = docket.altering.get(operation, set())
    if docket.author in voices:
        raise Ignored("this agent has said so")
    voices = voices | {docket.author}
    if not (docket.says_enough(voices) or is_known):
        alone = [it for it, who in docket.altering.items() if who == {docket.author}]
        if len(alone) >= MAX_ALTERING:
            del docket.altering[
                alone[0]
            ]  # Evict its own report, so that no agent can evict another's.
        docket.altering[operation] = voices
        return
    docket.altering.pop(operation, None)
    _keep(docket, operation)
    docket.tell("alteration", note=f"{operation.service} {operation.what} by {operation.by}")


def acted_alone(docket: Docket, operation: ActedAlone) -> None:
    """Record an action that a node's executor ran under a permit while it was partitioned."""
    if not is_first_hand(docket, operation.service):
        raise Ignored("a service that is not at the place of these hands")
    permitted = {(it.service, it.repair) for it in docket.manifest.permit}
    if (operation.service, operation.repair) not in permitted:
        raise Ignored("done without a permission that stands in the fleet")
    what = _ALTERED_BY.get(operation.repair, Alteration.CONFIGURED)
    done = Altered(operation.service, what, Doer.SWARM, operation.at_ms, new=operation.outcome)
    if done in docket.lives.get(operation.service, ()):
        raise Ignored("this is known")
    _keep(docket, done)


def _keep(docket: Docket, altered: Altered) -> None:
    life = docket.lives.setdefault(altered.service, [])
    life.append(altered)
    life.sort(key=lambda it: it.at_ms)
    del life[:-MAX_KEPT]


def is_first_hand(docket: Docket, service: ServiceName) -> bool:
    """Check whether the author of the current operation is the executor on the node of ``service``."""
    spec = docket.manifest.spec(service)
    if (
        spec is None
        or not spec.place
        or office_of(docket.author, docket.genesis) is not Office.HANDS
    ):
        return False
    return amendments_of(docket.genesis).places.get(docket.author) == spec.place
