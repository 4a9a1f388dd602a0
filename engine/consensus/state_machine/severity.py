"""State transitions for the severity of an incident, which agents assess and operators may set."""

from msgspec.structs import replace

from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.types import SEVERITIES, SeverityAssessed, SeveritySet


def require_valid_severity(severity: int) -> None:
    """Raise ``OperationIgnored`` unless ``severity`` is one of ``SEVERITIES``."""
    if severity not in SEVERITIES:
        raise OperationIgnored(f"the severity is {severity}, but must be from 1 (highest) to 4")


def apply_assessed_severity(state: MachineState, operation: SeverityAssessed) -> None:
    """Count an agent's rating. The highest severity that f+1 agents report or exceed takes effect."""
    incident = state.incident(operation.incident)
    require_valid_severity(operation.severity)
    given = state.handling_of(incident.key).ratings.get(state.author)
    if given is not None and given <= operation.severity:
        raise OperationIgnored("this agent has already reported this or a higher severity")
    before, handling = state.severity_of(incident.key), state.handle(incident)
    ratings = handling.ratings
    ratings[state.author] = operation.severity
    agreed = (
        level
        for level in SEVERITIES
        if level == handling.assessed_severity
        or state.includes_honest_agent(
            agent for agent, rating in ratings.items() if rating <= level
        )
    )
    handling.assessed_severity = next(agreed, 0)
    _report_change(state, incident, before)


def apply_set_severity(state: MachineState, operation: SeveritySet) -> None:
    """Override the severity of an open incident."""
    incident = state.incident(operation.incident)
    require_valid_severity(operation.severity)
    before = state.severity_of(incident.key)
    state.handle(incident).set_severity = operation.severity
    _report_change(state, incident, before)


def release_set_severity(state: MachineState, incident: IncidentLifecycleState) -> None:
    """Turn the severity that an operator set into the declared one, which the agents can raise."""
    before, handling = state.severity_of(incident.key), state.handle(incident)
    if handling.declaration is not None and handling.set_severity:
        handling.declaration = replace(handling.declaration, severity=handling.set_severity)
        handling.set_severity = 0
        _report_change(state, incident, before)


def _report_change(state: MachineState, incident: IncidentLifecycleState, before: int) -> None:
    if (severity := state.severity_of(incident.key)) != before:
        state.emit("severity", incident.key, note=str(severity))
