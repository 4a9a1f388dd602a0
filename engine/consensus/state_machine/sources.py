"""Tracking of the alerts, checks and probes ("sources") that must pass before an incident closes.

A restarted agent has not seen a failure yet and would report recovery. The log records which
sources opened the incident, so the agent knows what to check first, and no other source can end the
incident.
"""

from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import IncidentLifecycleState, IncidentStatus
from engine.core.types import (
    MAX_ITEMS,
    RecoveryPrecededAction,
    SourceKind,
    SymptomSourcesCited,
    SymptomSourcesCleared,
)

MAX_SOURCES = MAX_ITEMS
"""Maximum number of sources per agent and incident. A source counts once f+1 agents cite it."""

_EARLY_RECOVERY_STATUSES = frozenset(
    {
        IncidentStatus.OPEN,
        IncidentStatus.DIAGNOSED,
        IncidentStatus.PROPOSED,
        IncidentStatus.AWAITING_APPROVAL,
        IncidentStatus.DECIDED,
        IncidentStatus.CERTIFIED,
        # Some telemetry about the time before the action arrives late.
        IncidentStatus.ACTED,
    }
)


def apply_failing_sources(state_machine: MachineState, operation: SymptomSourcesCited) -> None:
    """Record the alerts, checks and probes that an agent reports as failing for an incident."""
    incident = state_machine.incident(operation.incident)
    known = state_machine.cases[incident.key].sources if incident.key in state_machine.cases else {}
    new = [
        it
        for it in operation.sources
        if state_machine.author not in known.get(it, ())
        # A finding may concern a machine instead of a service.
        and (it.kind is SourceKind.CHECK or state_machine.manifest.spec(it.service) is not None)
    ]
    if not new:
        raise OperationIgnored("the report lists no new alert or check of a monitored service")
    if sum(state_machine.author in who for who in known.values()) + len(new) > MAX_SOURCES:
        raise OperationIgnored(
            f"this agent has reached the limit of {MAX_SOURCES} failing alerts and checks"
        )
    sources = state_machine.case(incident).sources
    for source in new:
        sources.setdefault(source, set()).add(state_machine.author)
    incident.attempt.recovered.discard(state_machine.author)


def apply_cleared_sources(
    state_machine: MachineState, operation: SymptomSourcesCleared
) -> IncidentLifecycleState:
    """Record that alerts, checks or probes that an agent reported as failing have recovered.

    Return the incident that they belong to.
    """
    incident = state_machine.incident(operation.incident)
    known = state_machine.cases[incident.key].sources if incident.key in state_machine.cases else {}
    over = [it for it in operation.sources if state_machine.author in known.get(it, ())]
    if not over:
        raise OperationIgnored(
            "the report lists no alert or check that this agent reported as failing"
        )
    for source in over:
        known[source].discard(state_machine.author)
        if not known[source]:
            del known[source]
    return incident


def apply_early_recovery(state_machine: MachineState, operation: RecoveryPrecededAction) -> None:
    """Count an agent that saw the service recovering before any action ran."""
    incident, attempt = state_machine.current(operation.incident, operation.attempt)
    if incident.status not in _EARLY_RECOVERY_STATUSES:
        raise OperationIgnored(f"the incident is {incident.status}")
    case = state_machine.cases.get(incident.key)
    if case is not None and state_machine.author in case.eased.get(attempt.number, ()):
        raise OperationIgnored("this agent has already reported this")
    state_machine.case(incident).eased.setdefault(attempt.number, set()).add(state_machine.author)


def author_has_failing_source(
    state_machine: MachineState, incident: IncidentLifecycleState
) -> bool:
    """Check whether the current operation's author still reports a failing alert, check or probe."""
    case = state_machine.cases.get(incident.key)
    return case is not None and any(state_machine.author in who for who in case.sources.values())


def has_confirmed_failing_source(
    state_machine: MachineState, incident: IncidentLifecycleState
) -> bool:
    """Check whether at least f+1 agents still report the same alert, check or probe as failing."""
    case = state_machine.cases.get(incident.key)
    return case is not None and any(
        state_machine.includes_honest_agent(who) for who in case.sources.values()
    )
