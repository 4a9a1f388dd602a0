"""Maintenance windows: their services are still monitored, but trigger no remediation and no pages."""

from engine.consensus.state_machine.machine_state import Docket, Ignored
from engine.consensus.state_machine.state import Timed
from engine.consensus.state_machine.vote_and_approval import try_to_decide
from engine.core.types import Lapsed, Paused, Resumed

MAX_PAUSED = 64
"""Maximum number of services that can be in a maintenance window at once."""


def paused(docket: Docket, operation: Paused) -> None:
    """Start a maintenance window. It replaces any earlier window for the same service."""
    unknown = [name for name in operation.services if docket.manifest.spec(name) is None]
    if unknown or not operation.services:
        raise Ignored(f"no service of the fleet: {', '.join(unknown) or 'none is named'}")
    if len({*docket.planned, *operation.services}) > MAX_PAUSED:
        raise Ignored(f"{MAX_PAUSED} services are paused already")
    work = Timed(docket.author, operation)
    docket.planned.update(dict.fromkeys(operation.services, work))


def resumed(docket: Docket, operation: Resumed) -> None:
    """End a maintenance window early."""
    found = [name for name in operation.services if name in docket.planned]
    if not found:
        raise Ignored("nothing is paused there")
    for name in found:
        del docket.planned[name]
    _go_on(docket)


def lapsed(docket: Docket, operation: Lapsed) -> None:
    """Count an agent's report that a maintenance window or acknowledgement expired. f+1 reports end it."""
    timed = next((it for it in timed_orders(docket) if _is_named(it, operation)), None)
    if timed is None:
        raise Ignored("nothing stands by this order")
    if docket.author in timed.over:
        raise Ignored("this agent has said so")
    timed.over.add(docket.author)
    if not docket.says_enough(timed.over):
        return
    over = [name for name, it in docket.planned.items() if it is timed]
    for name in over:
        del docket.planned[name]
    if over:
        _go_on(docket)
        docket.tell("resumed", note=f"{', '.join(over)}: the planned time is over")
    for incident in docket.open_incidents:
        if incident.acknowledged is timed:
            incident.acknowledged = None
            docket.tell("unacknowledged", incident.key, note="nobody ended it in that time")


def _go_on(docket: Docket) -> None:
    """Decide on the plans that passed their vote during the maintenance window."""
    for incident in docket.open_incidents:
        try_to_decide(docket, incident)


def timed_orders(docket: Docket) -> list[Timed]:
    """Return all active acknowledgements and maintenance windows, each command once."""
    found = [incident.acknowledged for incident in docket.open_incidents if incident.acknowledged]
    return [*found, *{id(it): it for it in docket.planned.values()}.values()]


def _is_named(timed: Timed, operation: Lapsed) -> bool:
    return (timed.operator, timed.order.command) == (operation.operator, operation.command)
