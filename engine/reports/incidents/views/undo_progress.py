"""The progress of the undo of a change. No I/O."""

from enum import StrEnum

import msgspec

from engine.agents.diagnosis.scope import scope_of
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.installation import COMMAND, CONSOLE_COMMAND
from engine.core.types import RevertChange
from engine.observe.telemetry.change_reports import ChangeReports
from engine.outputs.summary.change_text import manual_undo
from engine.reports.incidents.views.blockers import (
    approval_reason,
    blocking_reason,
    not_done_because,
)
from engine.stream.changes import ShownChange

MEASUREMENT_TIMEOUT_MS = 10_000
"""A loaded change normally has readings after this time."""


class UndoStage(StrEnum):
    """How far the undo of a change has come."""

    WAITING = "waiting"
    NEEDS_APPROVAL = "needs-approval"
    NOT_DONE = "not-done"
    """The agents will not undo the change unless a person does something first."""
    CHECKING = "checking"
    """The change is undone, and the agents are checking that the service works."""
    DONE = "done"


class UndoProgress(msgspec.Struct, frozen=True):
    """The state of the undo of one change."""

    stage: UndoStage
    message: str
    incident: str = ""


def undo_progress(change: ShownChange, state_machine: IncidentStateMachine) -> UndoProgress:
    """Return how far the agents have come with undoing ``change``."""
    incident = _incident_of(change, state_machine)
    key = incident.key if incident is not None else ""
    details = f" For details, run: {COMMAND} incident show {key.rpartition('#')[2]}" if key else ""
    if change.reverted_ms:
        if incident is None or incident.status.is_closed:
            return UndoProgress(UndoStage.DONE, f"Change {change.short_id} is undone.", key)
        if incident.status.is_automatic:
            message = f"The earlier state is restored. Checking that {change.label} works."
            return UndoProgress(UndoStage.CHECKING, message, key)
        message = f"Change {change.short_id} is undone, but the incident is still open.{details}"
        return UndoProgress(UndoStage.DONE, message, key)
    if state_machine.frozen:
        message = f"All automation is frozen. To resume, run: {COMMAND} unfreeze"
        return UndoProgress(UndoStage.NOT_DONE, message, key)
    if change.service in state_machine.planned:
        message = (
            f"{change.label} is in a maintenance window. To end it, run: {COMMAND} maintenance "
            f"end {change.command_name}"
        )
        return UndoProgress(UndoStage.NOT_DONE, message, key)
    if incident is None:
        return UndoProgress(UndoStage.WAITING, "Waiting for the agents to propose the undo.")
    if incident.status is IncidentStatus.AWAITING_APPROVAL:
        message = (
            f"Approval required for {key}: {approval_reason(incident, state_machine)}. To approve, "
            f"run {CONSOLE_COMMAND} and press a."
        )
        return UndoProgress(UndoStage.NEEDS_APPROVAL, message, key)
    if incident.status is IncidentStatus.OBSERVED:
        message = (
            f"The policy only observes {change.label}. To be asked for approval, run: {COMMAND} "
            f"policy trust {change.command_name} ask"
        )
        return UndoProgress(UndoStage.NOT_DONE, message, key)
    held = blocking_reason(incident, state_machine)
    if incident.status.is_automatic:
        message = f"The agents are working on {key}{f': {held}' if held else ''}."
        return UndoProgress(UndoStage.WAITING, message, key)
    why = next(filter(None, map(not_done_because, reversed(incident.attempts))), held)
    message = f"The agents have not undone the change{f': {why}' if why else ''}.{details}"
    return UndoProgress(UndoStage.NOT_DONE, message, key)


def undo_obstacle(change: ShownChange, reports: ChangeReports, now_ms: int) -> str:
    """Return why the agents would ignore a request to undo ``change`` and what to do, or "".

    Such a request would stay in the ledger, and might take effect when nobody expects it.
    """
    if not reports.is_current(change.service, now_ms):
        return f"The machine of {change.label} does not report changes. Run: {COMMAND} doctor"
    wanted = bytes.fromhex(change.id)
    measured = (reports.readings(it.id) for it in reports.of(change.service))
    readings = next((it for it in measured if it is not None and wanted in it.changes), None)
    if readings is not None and not readings.is_superseded:
        return ""
    manual = (
        manual_undo(change)
        or f"restore the earlier state yourself. For the diff, run: {COMMAND} change show {change.short_id}"
    )
    if not change.loaded_ms:
        return f"{change.label} has not loaded the change, so it has no effect yet. To discard it, {manual}"
    if readings is None and now_ms - change.loaded_ms < MEASUREMENT_TIMEOUT_MS:
        return "The agents have not received the change yet. Try again in a few seconds."
    why = "A newer change has followed it" if readings else "The agents no longer watch it"
    return f"{why}. To undo it anyway, {manual}"


def _incident_of(
    change: ShownChange, state_machine: IncidentStateMachine
) -> IncidentLifecycleState | None:
    """Return the incident in which the agents undo ``change``, or else an open one of its service."""
    planned = [
        incident
        for incident in state_machine.incidents.values()
        for attempt in incident.attempts
        for proposal in attempt.proposals.values()
        for it in proposal.plan.actions
        if isinstance(it, RevertChange) and it.change.hex() == change.id
    ]
    related = [
        it
        for it in state_machine.open_incidents
        if it.status is not IncidentStatus.CLAIMED
        and change.service in scope_of(it, state_machine.manifest).suspects
    ]
    related.sort(key=lambda it: not it.status.is_automatic)
    found = (*(it for it in planned if not it.status.is_closed), *related, *reversed(planned))
    return next(iter(found), None)
