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


def apply_failing_sources(docket: MachineState, operation: SymptomSourcesCited) -> None:
    """Record the alerts, checks and probes that an agent reports as failing for an incident."""
    incident = docket.incident(operation.incident)
    known = docket.cases[incident.key].sources if incident.key in docket.cases else {}
    new = [
        it
        for it in operation.sources
        if docket.author not in known.get(it, ())
        # A finding may concern a machine instead of a service.
        and (it.kind is SourceKind.CHECK or docket.manifest.spec(it.service) is not None)
    ]
    if not new:
        raise OperationIgnored("the report lists no new alert or check of a monitored service")
    if sum(docket.author in who for who in known.values()) + len(new) > MAX_SOURCES:
        raise OperationIgnored(
            f"this agent has reached the limit of {MAX_SOURCES} failing alerts and checks"
        )
    sources = docket.case(incident).sources
    for source in new:
        sources.setdefault(source, set()).add(docket.author)
    incident.attempt.recovered.discard(docket.author)


def apply_cleared_sources(
    docket: MachineState, operation: SymptomSourcesCleared
) -> IncidentLifecycleState:
    """Record that alerts, checks or probes that an agent reported as failing have recovered.

    Return the incident that they belong to.
    """
    incident = docket.incident(operation.incident)
    known = docket.cases[incident.key].sources if incident.key in docket.cases else {}
    over = [it for it in operation.sources if docket.author in known.get(it, ())]
    if not over:
        raise OperationIgnored(
            "the report lists no alert or check that this agent reported as failing"
        )
    for source in over:
        known[source].discard(docket.author)
        if not known[source]:
            del known[source]
    return incident


def apply_early_recovery(docket: MachineState, operation: RecoveryPrecededAction) -> None:
    """Count an agent that saw the service recovering before any action ran."""
    incident, attempt = docket.current(operation.incident, operation.attempt)
    if incident.status not in _EARLY_RECOVERY_STATUSES:
        raise OperationIgnored(f"the incident is {incident.status}")
    case = docket.cases.get(incident.key)
    if case is not None and docket.author in case.eased.get(attempt.number, ()):
        raise OperationIgnored("this agent has already reported this")
    docket.case(incident).eased.setdefault(attempt.number, set()).add(docket.author)


def author_has_failing_source(docket: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether the current operation's author still reports a failing alert, check or probe."""
    case = docket.cases.get(incident.key)
    return case is not None and any(docket.author in who for who in case.sources.values())


def has_confirmed_failing_source(docket: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether at least f+1 agents still report the same alert, check or probe as failing."""
    case = docket.cases.get(incident.key)
    return case is not None and any(docket.says_enough(who) for who in case.sources.values())
