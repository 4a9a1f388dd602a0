"""Maintenance windows: their services are still monitored, but trigger no remediation and no pages."""

from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import TimedCommand
from engine.consensus.state_machine.vote_and_approval import try_to_decide
from engine.core.types import CommandExpired, MaintenanceEnded, MaintenanceStarted

MAX_SERVICES_IN_MAINTENANCE = 64
"""Maximum number of services that can be in a maintenance window at once."""


def start_maintenance(docket: MachineState, operation: MaintenanceStarted) -> None:
    """Start a maintenance window. It replaces any earlier window for the same service."""
    unknown = [name for name in operation.services if docket.manifest.spec(name) is None]
    if unknown or not operation.services:
        raise OperationIgnored(
            f"not a monitored service: {', '.join(unknown) or 'no name was given'}"
        )
    if len({*docket.planned, *operation.services}) > MAX_SERVICES_IN_MAINTENANCE:
        raise OperationIgnored(
            f"at most {MAX_SERVICES_IN_MAINTENANCE} services can be in maintenance windows at once"
        )
    work = TimedCommand(docket.author, operation)
    docket.planned.update(dict.fromkeys(operation.services, work))


def end_maintenance(docket: MachineState, operation: MaintenanceEnded) -> None:
    """End a maintenance window early."""
    found = [name for name in operation.services if name in docket.planned]
    if not found:
        raise OperationIgnored("none of these services is in a maintenance window")
    for name in found:
        del docket.planned[name]
    _decide_deferred_plans(docket)


def apply_expiry_report(docket: MachineState, operation: CommandExpired) -> None:
    """Count an agent's report that a maintenance window or acknowledgement expired. f+1 reports end it."""
    timed = next((it for it in active_timed_commands(docket) if _is_named(it, operation)), None)
    if timed is None:
        raise OperationIgnored("no such active maintenance window or acknowledgement")
    if docket.author in timed.over:
        raise OperationIgnored("this agent has already reported this")
    timed.over.add(docket.author)
    if not docket.says_enough(timed.over):
        return
    over = [name for name, it in docket.planned.items() if it is timed]
    for name in over:
        del docket.planned[name]
    if over:
        _decide_deferred_plans(docket)
        docket.tell("resumed", note=f"{', '.join(over)}: the maintenance window has expired")
    for incident in docket.open_incidents:
        if incident.acknowledged is timed:
            incident.acknowledged = None
            docket.tell(
                "unacknowledged",
                incident.key,
                note="the acknowledgement expired before the incident was resolved",
            )


def _decide_deferred_plans(docket: MachineState) -> None:
    """Decide on the plans that passed their vote during the maintenance window."""
    for incident in docket.open_incidents:
        try_to_decide(docket, incident)


def active_timed_commands(docket: MachineState) -> list[TimedCommand]:
    """Return all active acknowledgements and maintenance windows, each command once."""
    found = [incident.acknowledged for incident in docket.open_incidents if incident.acknowledged]
    return [*found, *{id(it): it for it in docket.planned.values()}.values()]


def _is_named(timed: TimedCommand, operation: CommandExpired) -> bool:
    return (timed.operator, timed.order.command) == (operation.operator, operation.command)
