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


def start_maintenance(state_machine: MachineState, operation: MaintenanceStarted) -> None:
    """Start a maintenance window. It replaces any earlier window for the same service."""
    unknown = [name for name in operation.services if state_machine.manifest.spec(name) is None]
    if unknown or not operation.services:
        raise OperationIgnored(
            f"not a monitored service: {', '.join(unknown) or 'no name was given'}"
        )
    # A node's windows count only against its own limit, so that they cannot block anybody else's.
    counted = (
        name
        for name, it in state_machine.planned.items()
        if it.operator == state_machine.author
        or not (
            _is_node(state_machine, it.operator) or _is_node(state_machine, state_machine.author)
        )
    )
    if len({*counted, *operation.services}) > MAX_SERVICES_IN_MAINTENANCE:
        raise OperationIgnored(
            f"at most {MAX_SERVICES_IN_MAINTENANCE} services can be in maintenance windows at once"
        )
    work = TimedCommand(state_machine.author, operation)
    state_machine.planned.update(dict.fromkeys(operation.services, work))


def has_expired(state_machine: MachineState, timed: TimedCommand, now_ms: int) -> bool:
    """Check whether an agent should report a command as expired. The state machine has no clock."""
    left_ms = timed.order.until_ms - now_ms
    is_too_long = left_ms > MAX_NODE_WINDOW_MS + CLOCK_SLACK_MS and _is_node(
        state_machine, timed.operator
    )
    return left_ms <= 0 or is_too_long


def _is_node(state_machine: MachineState, author: AuthorId) -> bool:
    return author_kind_of(author, state_machine.genesis) is AuthorKind.EXECUTOR


def end_maintenance(state_machine: MachineState, operation: MaintenanceEnded) -> None:
    """End a maintenance window early."""
    found = [name for name in operation.services if name in state_machine.planned]
    if not found:
        raise OperationIgnored("none of these services is in a maintenance window")
    for name in found:
        del state_machine.planned[name]
    _decide_deferred_plans(state_machine)


def apply_expiry_report(state_machine: MachineState, operation: CommandExpired) -> None:
    """Count an agent's report that a maintenance window or acknowledgement expired. f+1 reports end it."""
    timed = next(
        (it for it in active_timed_commands(state_machine) if _is_named(it, operation)), None
    )
    if timed is None:
        raise OperationIgnored("no such active maintenance window or acknowledgement")
    if state_machine.author in timed.over:
        raise OperationIgnored("this agent has already reported this")
    timed.over.add(state_machine.author)
    if not state_machine.includes_honest_agent(timed.over):
        return
    over = [name for name, it in state_machine.planned.items() if it is timed]
    for name in over:
        del state_machine.planned[name]
    if over:
        _decide_deferred_plans(state_machine)
        state_machine.emit("resumed", note=f"{', '.join(over)}: the maintenance window has expired")
    for incident in state_machine.open_incidents:
        if incident.acknowledged is timed:
            incident.acknowledged = None
            state_machine.emit(
                "unacknowledged",
                incident.key,
                note="the acknowledgement expired before the incident was resolved",
            )


def _decide_deferred_plans(state_machine: MachineState) -> None:
    """Decide on the plans that passed their vote during the maintenance window."""
    for incident in state_machine.open_incidents:
        try_to_decide(state_machine, incident)


def active_timed_commands(state_machine: MachineState) -> list[TimedCommand]:
    """Return all active acknowledgements and maintenance windows, each command once."""
    found = [
        incident.acknowledged for incident in state_machine.open_incidents if incident.acknowledged
    ]
    return [*found, *{id(it): it for it in state_machine.planned.values()}.values()]


def _is_named(timed: TimedCommand, operation: CommandExpired) -> bool:
    return (timed.operator, timed.order.command) == (operation.operator, operation.command)
