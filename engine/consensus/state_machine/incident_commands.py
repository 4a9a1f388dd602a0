"""State transitions for acknowledging an incident, commenting on it and closing it manually."""

from engine.consensus.state_machine.closing import UNDER_WAY, close
from engine.consensus.state_machine.machine_state import Docket, Ignored
from engine.consensus.state_machine.state import IncidentStatus, Timed
from engine.core.types import Acknowledged, Ended, Remarked


def acknowledged(docket: Docket, operation: Acknowledged) -> None:
    """Record an acknowledgement of the incident. It replaces any earlier one."""
    incident = docket.incident(operation.incident)
    incident.acknowledged = Timed(docket.author, operation)


def remarked(docket: Docket, operation: Remarked) -> None:
    """Check that the comment's incident exists. The comment stays in the log and changes no state."""
    if operation.incident not in docket.incidents:
        raise Ignored("no such incident")


def ended(docket: Docket, operation: Ended) -> None:
    """Close an incident on an operator's command, unless an action may be in progress."""
    incident = docket.seen(operation.incident, operation.version)
    if incident.status in UNDER_WAY:
        raise Ignored("an action is under way")
    incident.ended = operation
    close(docket, incident, IncidentStatus.ENDED)
