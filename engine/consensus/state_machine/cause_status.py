"""How certain the cause of an incident is: confirmed, suspected or unknown. No I/O."""

from enum import StrEnum
from typing import NamedTuple

from engine.consensus.state_machine.machine_state import MachineState
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.types import FaultKind, Finding, Hypothesis, ServiceName, SignalKind

_SLOWNESS_KINDS = frozenset(
    {FaultKind.SLOW, FaultKind.HANG, FaultKind.OVERLOADED, FaultKind.UNREACHABLE, FaultKind.BACKLOG}
)
OVERLOAD_CHECK = "host.overloaded"
CONFIRMED_PERMILLE = 990
_SUCCESSOR_PERMILLE = 800


class CauseStatus(StrEnum):
    """How the cause of an incident is known."""

    CONFIRMED = "confirmed"
    """A check or the orchestrator shows the cause directly."""
    SUSPECTED = "suspected"
    """The cause is inferred from symptoms, logs or changes."""
    UNKNOWN = "unknown"


class IncidentCause(NamedTuple):
    """The cause of an incident, as people should see it."""

    status: CauseStatus
    service: ServiceName = ServiceName("")
    """The service that has the fault. Empty if a machine has it or if the cause is unknown."""
    fault: FaultKind | None = None
    finding: Finding | None = None
    """The finding that confirms the cause. None if the orchestrator's report confirms it."""
    hypothesis: Hypothesis | None = None
    """The diagnosis of ``service`` with its evidence. For a machine, that of the service that it affects."""

    @property
    def suspect(self) -> Hypothesis | None:
        """The cause as a hypothesis, even if no diagnosis has named the confirmed service or fault."""
        known = self.hypothesis
        if not self.service or self.fault is None or (known and known.kind is self.fault):
            return known
        evidence = known.evidence if known else ()
        return Hypothesis(self.service, self.fault, CONFIRMED_PERMILLE, evidence)


def is_specific(hypothesis: Hypothesis) -> bool:
    """Check whether ``hypothesis`` names a fault that a slow host does not produce by itself."""
    if hypothesis.kind is FaultKind.ERRORS:
        return any(it.signal.kind is SignalKind.LOGS and it.template for it in hypothesis.evidence)
    return hypothesis.kind not in _SLOWNESS_KINDS


def incident_cause(state: MachineState, incident: IncidentLifecycleState) -> IncidentCause:
    """Return the confirmed cause of ``incident``, or else the suspect of its last conclusive diagnosis."""
    diagnosed = incident.last_conclusive_diagnosis
    top = diagnosed.hypotheses[0] if diagnosed is not None else None
    cause = state.causes.get(incident.key)
    if (
        cause is not None
        and cause.confirmed is not None
        and not (top and _displaces(top, cause.confirmed.report.service, cause.confirmed.finding))
    ):
        report = cause.confirmed.report
        same = top if top is not None and report.service in ("", top.service) else None
        return IncidentCause(
            CauseStatus.CONFIRMED, report.service, report.fault, cause.confirmed.finding, same
        )
    if top is None:
        return IncidentCause(CauseStatus.UNKNOWN)
    return IncidentCause(CauseStatus.SUSPECTED, top.service, top.kind, hypothesis=top)


def _displaces(suspect: Hypothesis, service: ServiceName, finding: Finding | None) -> bool:
    """Check whether ``suspect`` comes before the cause that was confirmed in ``service``."""
    if finding is not None:
        return finding.check == OVERLOAD_CHECK and is_specific(suspect)
    # A dead process is confirmed only while it is the top suspect, so any other suspect is newer.
    # Logged errors can be its aftermath, and replace it only through a revision.
    return (
        suspect.service != service
        and suspect.kind is not FaultKind.ERRORS
        and is_specific(suspect)
        and suspect.probability_permille >= _SUCCESSOR_PERMILLE
    )
