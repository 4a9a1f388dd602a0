"""Chooses the next step of an escalated incident, and what its page shows on a phone. No I/O."""

from typing import NamedTuple

from engine.core.installation import COMMAND, CONSOLE_COMMAND
from engine.observe.checks.sites.walk_causes import WALK_CAUSES
from engine.outputs.notify.engine_status import (
    TRACE,
    FieldLabel,
    NotificationField,
    NotificationStage,
    PageOutline,
)
from engine.outputs.notify.message import MAX_TEXT_CHARACTERS, RUN_PREFIX, to_plain_line
from engine.outputs.summary.findings import INSPECT_COMMAND
from engine.outputs.summary.formatting import (
    COMPARISON_LABEL,
    capitalize_first,
    describe_change,
    headline,
)
from engine.outputs.summary.model import IncidentSummary
from engine.outputs.summary.walks import failing_hop, stated_walk_cause, walk_advice, walk_command
from engine.reports.incidents.views.change_facts import (
    MAX_HEADLINE_COMMAND,
    change_to_undo,
    undo_step,
)

MAX_HOP_LINES = 2
MAX_CHANGE_CHARACTERS = 200
"""About five lines on a phone."""
_APPROVAL = f"approve or reject the plan in {CONSOLE_COMMAND}"
SHORT_COMMAND, MAX_TITLE_AND_COMMAND = 80, 260
"""A longer command is in a headline only if the title leaves room for it."""
_BACKGROUND = (
    *(FieldLabel.SYMPTOM, FieldLabel.AFFECTED, FieldLabel.VERDICT, FieldLabel.DIGEST),
    *(COMPARISON_LABEL, TRACE),
)
_CAUSE = (FieldLabel.CONFIRMED, FieldLabel.SUSPECTED, FieldLabel.ORCHESTRATOR)
_LEADS = (FieldLabel.CHANGES, FieldLabel.EVIDENCE, FieldLabel.EARLIER_LOG)
"""The fields that matter only while no cause is stated."""


class NextStep(NamedTuple):
    """What the paged person should do first."""

    text: str = ""
    advice: str = ""
    """How to remove the cause, if ``text`` is a command that only shows it."""
    needs_command: bool = False
    """Whether ``text`` lacks the next command, and that helps to carry it out."""
    ends_with_command: bool = False
    """Whether ``text`` ends with a command, to which nothing may be appended."""


def next_command(summary: IncidentSummary) -> str:
    """Return the next command of the stated cause or the main finding, or "" if there is none.

    A command that a channel would cut off is replaced with the command that shows it in full.
    """
    command = walk_command(summary) or (summary.finding.next_command if summary.finding else "")
    number = summary.incident.rpartition("#")[2]
    return command if len(command) <= MAX_TEXT_CHARACTERS else f"{COMMAND} incident show {number}"


def manual_step(
    summary: IncidentSummary, remedy: str, *, is_frozen: bool, ends_with_command: bool = False
) -> NextStep:
    """Return the next step of an incident without a plan.

    ``remedy`` and ``ends_with_command`` are those of its alarm.
    """
    general = f"Check {summary.suspects[0].name} first" if summary.suspects else ""
    fallback = NextStep(capitalize_first(remedy) or general, ends_with_command=ends_with_command)
    if is_frozen or (undo_step(summary) and not _is_undone_by_walk(summary)):
        return fallback
    command, walked = next_command(summary), stated_walk_cause(summary)
    finding = summary.suspects[0].finding if summary.suspects else None
    advice = walk_advice(summary) or (
        remedy if finding is not None and not _is_undone_by_walk(summary) else ""
    )
    fits = len(command) <= MAX_HEADLINE_COMMAND
    if walked is not None and walked.is_repair and command and fits:
        return NextStep(f"{RUN_PREFIX}{command}", ends_with_command=True)
    # A long command that only investigates must not displace the cause.
    fits &= len(command) <= max(SHORT_COMMAND, MAX_TITLE_AND_COMMAND - len(headline(summary)))
    # A walk's other commands and ``inspect`` only show again what the page states.
    is_repeat = command == INSPECT_COMMAND or (finding is not None and finding.check in WALK_CAUSES)
    if advice and (walk_advice(summary) or is_repeat or not fits):
        is_needed = walked.is_repair if walked is not None else not is_repeat
        is_last = ends_with_command and not walk_advice(summary)
        return NextStep(capitalize_first(advice), "", is_needed, ends_with_command=is_last)
    if not command or (summary.suspects and finding is None and not walk_command(summary)):
        return fallback
    if not fits:
        return NextStep(f"Run the command under “{FieldLabel.NEXT_COMMAND}”", needs_command=True)
    return NextStep(f"{RUN_PREFIX}{command}", advice, ends_with_command=True)


def _is_undone_by_walk(summary: IncidentSummary) -> bool:
    """Check whether only the walk has a command that repairs the blamed part."""
    change, walked = change_to_undo(summary), stated_walk_cause(summary)
    if change is None or walked is None or change.undo_command:
        return False
    return walked.is_repair and change.name in walked.parts


def page_outline(
    summary: IncidentSummary,
    stage: NotificationStage,
    step: NextStep,
    *,
    has_plan: bool,
    has_news: bool,
) -> PageOutline:
    """Return what a page shows besides its headline: the failing hop, and what a decision needs.

    ``has_plan`` is true if a plan waits for a person, and ``has_news`` if the status says more than
    that there is no automatic fix.
    """
    cause, change = summary.cause, change_to_undo(summary)
    hops = failing_hop(summary, is_brief=True)
    is_tested = cause is not None and bool(cause.finding or cause.walked)
    is_undo_long = change is not None and len(change.undo_command) > MAX_HEADLINE_COMMAND
    shown = {
        FieldLabel.REQUEST_PATH: bool(hops),
        FieldLabel.FAILED_CHECK: not (is_tested or hops or (cause and cause.is_confirmed)),
        FieldLabel.LOG: not (is_tested or hops),
        FieldLabel.DIFF: has_plan,
        FieldLabel.UNDO_COMMAND: is_undo_long,
        FieldLabel.NEXT_COMMAND: step.needs_command,
        FieldLabel.NEXT_STEP: has_plan or bool(step.advice),
        FieldLabel.STATUS: has_news or stage is NotificationStage.FIXING,
        **dict.fromkeys(_LEADS, cause is None),
        FieldLabel.FINDING: False,
        FieldLabel.CAUSE: False,
    }
    shortened = {
        FieldLabel.REQUEST_PATH: "\n".join(hops[-MAX_HOP_LINES:]),
        FieldLabel.NEXT_STEP: _APPROVAL if stage is NotificationStage.ASKS else step.advice,
        FieldLabel.CHANGES: _newest_change(summary),
    }
    shown[FieldLabel.CHANGES] &= bool(shortened[FieldLabel.CHANGES])
    in_headline = (FieldLabel.FINDING,) if cause is None else _CAUSE
    omitted = (it for it, is_shown in shown.items() if not is_shown and it not in in_headline)
    return PageOutline(
        omitted=(*_BACKGROUND, *omitted),
        shortened=tuple(
            NotificationField(*it) for it in shortened.items() if it[1] and shown[it[0]]
        ),
        in_headline=in_headline,
    )


def _newest_change(summary: IncidentSummary) -> str:
    others = [it for it in summary.changes if not it.is_blamed]
    if not others:
        return ""
    newest = describe_change(max(others, key=lambda it: it.at_ms), max_commits=0)
    more = f", and {len(others) - 1} more" if others[1:] else ""
    return to_plain_line(newest, MAX_CHANGE_CHARACTERS) + more
