"""Maintenance windows: their services are still monitored, but trigger no remediation and no pages."""

from engine.consensus.state_machine.authority import AuthorKind, author_kind_of
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import TimedCommand
from engine.consensus.state_machine.vote_and_approval import try_to_decide
from engine.core.types import AuthorId, CommandExpired, MaintenanceEnded, MaintenanceStarted

MAX_SERVICES_IN_MAINTENANCE = 64
"""Maximum number of services that can be in a maintenance window at once."""
MAX_NODE_WINDOW_MS = 86_400_000
"""The longest window that a node's key may start. The agents report a longer one as expired."""
CLOCK_SLACK_MS = 300_000


def start_maintenance(docket: MachineState, operation: MaintenanceStarted) -> None:
    """Start a maintenance window. It replaces any earlier window for the same service."""
    unknown = [name for name in operation.services if docket.manifest.spec(name) is None]
    if unknown or not operation.services:
        raise OperationIgnored(
            f"not a monitored service: {', '.join(unknown) or 'no name was given'}"
        )
    # A node's windows count only against its own limit, so that they cannot block anybody else's.
    counted = (
        name
        for name, it in docket.planned.items()
        if it.operator == docket.author
        or not (_is_node(docket, it.operator) or _is_node(docket, docket.author))
    )
    if len({*counted, *operation.services}) > MAX_SERVICES_IN_MAINTENANCE:
        raise OperationIgnored(
            f"at most {MAX_SERVICES_IN_MAINTENANCE} services can be in maintenance windows at once"
        )
    work = TimedCommand(docket.author, operation)
    docket.planned.update(dict.fromkeys(operation.services, work))


def has_expired(docket: MachineState, timed: TimedCommand, now_ms: int) -> bool:
    """Check whether an agent should report a command as expired. The state machine has no clock."""
    left_ms = timed.order.until_ms - now_ms
    is_too_long = left_ms > MAX_NODE_WINDOW_MS + CLOCK_SLACK_MS and _is_node(docket, timed.operator)
    return left_ms <= 0 or is_too_long


def _is_node(docket: MachineState, author: AuthorId) -> bool:
    return author_kind_of(author, docket.genesis) is AuthorKind.HANDS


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
