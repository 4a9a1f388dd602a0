"""Marks actions that may have run after a backup was taken as unknown in the actuator's journal.

The actuator reports their outcome as unknown, so the swarm checks the fleet again instead of repeating them.
"""

from collections.abc import Iterator

from engine.consensus.state_machine import Council, IncidentStatus
from engine.consensus.state_machine.state import Incident
from engine.core.interfaces import Report
from engine.core.types import Certificate, OutcomeKind
from engine.remediation.actuator.authorization import Order, steps_of
from engine.remediation.actuator.journal import Journal

WHY = "it may have been done after the backup from which this run was restored"


def note_lost_actions(council: Council, journal: Journal, now_ms: int) -> int:
    """Record each authorised step that has no outcome in the log, and return the number of such steps."""
    count = 0
    for incident, order in _allowed(council):
        attempt = incident.attempt
        known = attempt.undo_outcomes if order.undo_orders else attempt.outcomes
        for key, _ in steps_of(order):
            if key.step in known:
                continue
            entry = journal.entry(key)
            if entry is None:
                journal.intend(key, order, now_ms, 0)
            report = entry.report if entry is not None else None
            # Report a known outcome again, since the restored log may lack the first report.
            journal.finish(key, report or Report(OutcomeKind.UNKNOWN, reason=WHY), 0)
            count += 1
    return count


def _allowed(council: Council) -> Iterator[tuple[Incident, Order]]:
    """Yield the actions that are certified, or decided and only waiting for signatures."""
    for incident in council.open_incidents:
        attempt, live = incident.attempt, incident.attempt.live
        certificate = attempt.certificate
        if certificate is None and attempt.body is not None and live is not None:
            certificate = Certificate(attempt.body, live.plan, {})
        if certificate is None:
            continue
        if incident.status in (IncidentStatus.DECIDED, IncidentStatus.CERTIFIED):
            yield incident, Order(certificate)
        elif incident.status is IncidentStatus.UNDOING:
            yield incident, Order(certificate, tuple(attempt.undo_orders.values()))
