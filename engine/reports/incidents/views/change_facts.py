"""The changes in notifications and in the UI state. No I/O."""

import re
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from engine.agents.diagnosis.scope import scope_of
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.service_changes import find_change
from engine.consensus.state_machine.state import OPERATOR_OWNED_STATUSES
from engine.core.installation import COMMAND
from engine.core.types import ChangeVerdict, Digest, IncidentKey
from engine.observe.fleet.instances import label_of
from engine.outputs.notify.engine_status import (
    ActiveWarning,
    EscalationAlarm,
    FieldLabel,
    NotificationField,
)
from engine.outputs.notify.message import MAX_TEXT_CHARACTERS, to_plain_line
from engine.outputs.summary.actions import refused_undos
from engine.outputs.summary.change_text import (
    change_statement,
    change_subject,
    is_named_release,
    manual_undo,
    manual_undo_ends_with_command,
)
from engine.outputs.summary.formatting import (
    describe_change,
    describe_change_coverage,
    describe_what_changed,
)
from engine.outputs.summary.model import IncidentSummary
from engine.outputs.summary.what_changed import LOOKBACK_MS, cited_changes, is_in_effect
from engine.reports.incidents.views.undo_plans import describe_undo_plan
from engine.stream.changes import (
    SHORT_ID_CHARS,
    UNHEALTHY_CHECK,
    ChangeHistory,
    ShownChange,
    is_temporary_path,
)
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.queries import ChangeDetails
from engine.stream.state import ChangeRow, IncidentRow, ScreenState

MAX_CHANGE_ROWS = 16
MAX_DIFF_LINES, MAX_DIFF_LINE_CHARS = 600, 400
MAX_HEADLINE_COMMAND = 130
"""A longer command would not leave room for the cause in a notification's first line."""
_TAGGED = re.compile(r"(?P<tag>\S+) \((?P<id>\w+)\)")
VERDICT_SENTENCES = 2
"""A notification has the verdict's reason and the figure that decided it."""


def change_facts(summary: IncidentSummary, *, is_for_person: bool) -> Iterator[NotificationField]:
    """Yield the notification fields that answer "what changed?".

    The command that undoes the blamed change is included only if a person has to fix the incident.
    """
    blamed = summary.what_changed.blamed if summary.what_changed is not None else ()
    for label, text in describe_what_changed(summary):
        yield NotificationField(label, to_plain_line(text, len(text)))
        if label != FieldLabel.BLAMED:
            continue
        if judged := next((it for it in blamed if it.verdict == ChangeVerdict.UNHEALTHY), None):
            yield NotificationField(FieldLabel.VERDICT, _short_verdict(judged))
        if excerpt := next(filter(None, (it.diff for it in blamed)), ""):
            yield NotificationField(FieldLabel.DIFF, excerpt)
        if is_for_person and (change := change_to_undo(summary)) and change.undo_command:
            yield NotificationField(FieldLabel.UNDO_COMMAND, _uncut_undo_command(change))
    if (
        is_for_person
        and summary.what_changed
        and (text := " ".join(summary.what_changed.reminders))
    ):
        yield NotificationField("After the undo", to_plain_line(text, len(text)))


def undo_step(summary: IncidentSummary) -> str:
    """Return how a person undoes the incident's blamed change, or "" if there is none to undo."""
    change = change_to_undo(summary)
    if change is None:
        refusal = next(iter(_refusals(summary).values()), "")
        return (
            to_plain_line(f"fix this by hand; the automatic fix was refused: {refusal}")
            if refusal
            else ""
        )
    if len(change.undo_command) > MAX_HEADLINE_COMMAND:
        return f"run the undo command that {COMMAND} change show {change.short_id} prints"
    return to_plain_line(manual_undo(change)) or _undo_by_id(change.short_id, change.label)


def undo_step_ends_with_command(summary: IncidentSummary) -> bool:
    """Check whether ``undo_step`` ends with a command."""
    change = change_to_undo(summary)
    if change is None or len(change.undo_command) > MAX_HEADLINE_COMMAND:
        return False
    return manual_undo_ends_with_command(change)


def with_undo_notice(
    alarm: EscalationAlarm, state_machine: IncidentStateMachine
) -> EscalationAlarm:
    """Return an escalation's ``alarm`` with the undo of the blamed change as its manual fix.

    The text has only an id and a service, because an MCP assistant also receives the UI's notices.
    """
    incident = state_machine.incidents.get(IncidentKey(alarm.incident))
    if incident is None or alarm.kind != "handed-over":
        return alarm
    refused = {it.service for attempt in incident.attempts for it in refused_undos(attempt)}
    for cited in cited_changes(incident, state_machine.genesis.f):
        agreed = find_change(state_machine, Digest(bytes.fromhex(cited)))
        if agreed is not None and not (agreed.reverted_by or agreed.record.service in refused):
            service = label_of(state_machine.manifest, agreed.record.service)
            remedy = _undo_by_id(cited[:SHORT_ID_CHARS], service)
            return replace(alarm, remedy=remedy, ends_with_command=False)
    return alarm


def _undo_by_id(short_id: str, service: str) -> str:
    return f"undo change {short_id} of {service}, which {COMMAND} change show {short_id} describes"


def change_to_undo(summary: IncidentSummary) -> ShownChange | None:
    """Return the blamed change that a person should undo, or None if all are undone.

    An undo that the actuator refused could do the same harm by hand, so it is not recommended.
    """
    blamed = summary.what_changed.blamed if summary.what_changed is not None else ()
    left = [it for it in blamed if not it.reverted_ms and it.service not in _refusals(summary)]
    # An owner would undo the command of any other change of the same deployment.
    return min(left, key=lambda it: (it.owner is None, not it.undo_command), default=None)


def _refusals(summary: IncidentSummary) -> dict[str, str]:
    """Return why the actuator refused an undo, for each service with a blamed change that it could undo."""
    blamed = summary.what_changed.blamed if summary.what_changed is not None else ()
    services = {it.service for it in blamed if not it.reverted_ms and it.owner is None}
    return {
        it.service: it.why
        for it in summary.actions
        if it.is_refused_undo and it.why and it.service in services
    }


def _uncut_undo_command(change: ShownChange) -> str:
    command = change.undo_command
    is_shown = len(command) <= MAX_TEXT_CHARACTERS and command.isprintable()
    return command if is_shown else f"{COMMAND} change show {change.short_id}"


def _short_verdict(change: ShownChange) -> str:
    return to_plain_line(" ".join(change.verdict_text.splitlines()[:VERDICT_SENTENCES]))


def change_warnings(
    history: ChangeHistory, state_machine: IncidentStateMachine, now_ms: int
) -> tuple[ActiveWarning, ...]:
    """Return a warning for each service that still runs with a change that was judged unhealthy."""
    incidents = [
        it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED
    ]
    found: dict[str, ActiveWarning] = {}
    for change in history.changes:
        if change.verdict != ChangeVerdict.UNHEALTHY or change.service in found:
            continue
        if state_machine.manifest.spec(change.service) is None:
            continue
        if not is_in_effect(change, history.changes, now_ms + 1):
            continue
        scopes = (scope_of(it, state_machine.manifest) for it in incidents)
        is_incident = any(change.service in (*it.shows_at, *it.suspects) for it in scopes)
        finding = ShownFinding(
            id=change.id,
            check=UNHEALTHY_CHECK,
            object=FindingObject("change", change.short_id),
            summary=to_plain_line(
                f"{change_statement(change)} (change {change.short_id}). {_short_verdict(change)}"
            ),
            next_command=f"{COMMAND} change show {change.short_id}",
            details=tuple(change.verdict_text.splitlines()),
            service=change.service,
            since_ms=change.judged_ms,
        )
        is_muted = is_incident or change.service in state_machine.planned
        key = f"{UNHEALTHY_CHECK} {change.id}"
        found[change.service] = ActiveWarning(key, finding, is_muted, is_incident)
    return tuple(found.values())


def change_rows(history: ChangeHistory, now_ms: int) -> dict[str, ChangeRow]:
    """Return the UI rows of the newest changes, by id."""
    return {
        it.id: change_row(it)
        for it in history.changes[:MAX_CHANGE_ROWS]
        if it.live_ms >= now_ms - LOOKBACK_MS
    }


def change_row(change: ShownChange) -> ChangeRow:
    """Return the UI row of one change."""
    return ChangeRow(
        *(change.id, change.service, change.kind, change.at_ms, _row_summary(change)),
        *(change.author, change.verdict, change.reverted_ms),
    )


def _row_summary(change: ShownChange) -> str:
    """Return what changed. A tag that has moved to another image is named only once."""
    old, new = (_TAGGED.fullmatch(it) for it in (change.old_version, change.new_version))
    if change.is_version_change and old and new and old["tag"] == new["tag"]:
        return f"{change_subject(change)}: {change.name} {old['tag']} {old['id']} → {new['id']}"
    return change_statement(change)


def change_details(change: ShownChange, obstacle: str) -> ChangeDetails:
    """Return a change with its diff. ``obstacle`` is why the agents would not undo it now, or ""."""
    if change.reverted_ms:
        obstacle = "the change is already undone"
    elif not change.can_undo:
        manual = f"; to undo it, {manual_undo(change)}" if manual_undo(change) else ""
        obstacle = f"Incident Commander cannot restore the earlier state{manual}"
    lines = change.diff.splitlines()
    if is_named_release(change) and is_temporary_path(change.name):
        versions = (
            f"-{change.label} {change.old_version}",
            f"+{change.label} {change.new_version}",
        )
        lines = [*versions, *(it for it in lines if it[:1] not in "-+@")]
    diff = [it[:MAX_DIFF_LINE_CHARS] for it in lines[:MAX_DIFF_LINES]]
    if more := len(lines) - len(diff):
        diff.append(f"… {more} more lines; run {COMMAND} change show {change.short_id}")
    verdict = (*change.verdict_text.splitlines(), *filter(None, [change.reminder]))
    return ChangeDetails(change_row(change), verdict, tuple(diff), change.id, obstacle)


def with_changes(
    state: ScreenState,
    history: ChangeHistory,
    accounts: Mapping[str, IncidentSummary],
    state_machine: IncidentStateMachine,
) -> ScreenState:
    """Return ``state`` with the recent changes, and with the changes of each incident in ``accounts``."""

    def completed(row: IncidentRow) -> IncidentRow:
        row = replace(row, plan=_undo_plan(row, history, state_machine) or row.plan)
        summary = accounts.get(row.key)
        if summary is None:
            return row
        return replace(
            row,
            blamed_changes=tuple(it.change for it in summary.changes if it.is_blamed),
            undo_step=undo_step(summary) if row.status in OPERATOR_OWNED_STATUSES else "",
            what_changed=(
                *(describe_change(it) for it in summary.changes),
                *describe_change_coverage(summary),
            ),
        )

    return replace(
        state,
        changes=change_rows(history, state.at_ms),
        incident=state.incident and completed(state.incident),
        beside={key: completed(it) for key, it in state.beside.items()},
    )


def _undo_plan(
    row: IncidentRow, history: ChangeHistory, state_machine: IncidentStateMachine
) -> str:
    """Return what the plan with the digest in ``row`` undoes, or "" if it undoes no change."""
    incident = state_machine.incidents.get(IncidentKey(row.key))
    for attempt in incident.attempts if incident is not None and row.plan_digest else ():
        for proposal in attempt.proposals.values():
            text = describe_undo_plan(proposal.plan, state_machine, history.changes)
            if text and plan_digest(proposal.plan).hex() == row.plan_digest:
                return text
    return ""
