"""State transitions for acknowledging an incident, commenting on it and closing it manually."""

from engine.consensus.state_machine.closing import ACTION_IN_PROGRESS, close
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import IncidentStatus, TimedCommand
from engine.core.types import ExternalNoteAdded, IncidentAcknowledged, IncidentClosedManually


def apply_acknowledgement(state_machine: MachineState, operation: IncidentAcknowledged) -> None:
    """Record an acknowledgement of the incident. It replaces any earlier one."""
    incident = state_machine.incident(operation.incident)
    incident.acknowledged = TimedCommand(state_machine.author, operation)


def apply_remark(state_machine: MachineState, operation: ExternalNoteAdded) -> None:
    """Check that the comment's incident exists. The comment stays in the log and changes no state."""
    if operation.incident not in state_machine.incidents:
        raise OperationIgnored("no such incident")


def apply_manual_close(state_machine: MachineState, operation: IncidentClosedManually) -> None:
    """Close an incident on an operator's command, unless an action may be in progress."""
    incident = state_machine.seen(operation.incident, operation.version)
    if incident.status in ACTION_IN_PROGRESS:
        raise OperationIgnored("an action is in progress")
    incident.ended = operation
    close(state_machine, incident, IncidentStatus.ENDED)
