"""After a restore, marks fixes that may have run since the backup as having an unknown outcome.

The marks go into the actuator's journal. The actuator reports them, so the swarm checks the fleet
again instead of repeating the fixes.
"""

from collections.abc import Iterator

from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.interfaces import ExecutorReport
from engine.core.types import Certificate, OutcomeKind
from engine.remediation.actuator.authorization import ActionRequest, steps_of
from engine.remediation.actuator.journal import ActionJournal

UNKNOWN_REASON = "the fix may have run after the backup from which this instance was restored"


def note_lost_actions(
    state_machine: IncidentStateMachine, journal: ActionJournal, now_ms: int
) -> int:
    """After a restore, mark approved fix steps that have no result in the ledger as possibly executed.

    The actuator's ``journal`` records their outcome as unknown, unless it already has one. Return
    the number of such steps.
    """
    count = 0
    for incident, request in _authorized_actions(state_machine):
        attempt = incident.acting_attempt
        known = attempt.undo_outcomes if request.undo_orders else attempt.outcomes
        for key, _ in steps_of(request):
            if key.step in known:
                continue
            entry = journal.entry(key)
            if entry is None:
                journal.intend(key, request, now_ms, 0)
            report = entry.report if entry is not None else None
            # Report a known outcome again, since the restored log may lack the first report.
            journal.finish(
                key, report or ExecutorReport(OutcomeKind.UNKNOWN, reason=UNKNOWN_REASON), 0
            )
            count += 1
    return count


def _authorized_actions(
    state_machine: IncidentStateMachine,
) -> Iterator[tuple[IncidentLifecycleState, ActionRequest]]:
    """Yield each fix or undo of an open incident that the agents have agreed on, signed yet or not."""
    for incident in state_machine.open_incidents:
        attempt, live = incident.acting_attempt, incident.acting_attempt.live
        certificate = attempt.certificate
        if certificate is None and attempt.body is not None and live is not None:
            certificate = Certificate(attempt.body, live.plan, {})
        if certificate is None:
            continue
        if incident.status in (IncidentStatus.DECIDED, IncidentStatus.CERTIFIED):
            yield incident, ActionRequest(certificate)
        elif incident.status is IncidentStatus.UNDOING:
            yield incident, ActionRequest(certificate, tuple(attempt.undo_orders.values()))
