"""The blamed changes in a postmortem, with their verdicts, masked diffs and undo. No I/O."""

from collections.abc import Iterator

from engine.consensus.state_machine.state import OPERATOR_OWNED_STATUSES
from engine.core.installation import COMMAND
from engine.outputs.summary.change_text import (
    as_one_change,
    describe_shown_change,
    manual_undo,
    shared_edits,
)
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.summary.model import IncidentSummary
from engine.reports.incidents.postmortem.blocks import Block, Code, Paragraph
from engine.reports.incidents.postmortem.model import ActionItem
from engine.reports.incidents.views.change_facts import change_to_undo
from engine.stream.changes import WhatChanged

MAX_DIFF_LINES = 60


def change_blocks(found: WhatChanged | None) -> Iterator[Block]:
    """Yield a description and the diff of each change that an incident blames."""
    previous = ""
    for change in map(as_one_change, shared_edits(found.blamed if found is not None else ())):
        verdict = " ".join(change.verdict_text.splitlines())
        # The changes of one deployment share their verdict.
        text = f"Blamed change: {describe_shown_change(change)}. {verdict * (verdict != previous)}"
        previous = verdict
        yield Paragraph(text.rstrip())
        lines = change.diff.expandtabs(4).splitlines()
        if lines:
            yield Code(tuple(lines[:MAX_DIFF_LINES]))
        if len(lines) > MAX_DIFF_LINES:
            yield Paragraph(f"For the whole diff, run: {COMMAND} change show {change.short_id}")


def undo_items(summary: IncidentSummary) -> Iterator[ActionItem]:
    """Yield what a person must do to undo the blamed change, or to make its undo last."""
    if summary.what_changed is not None:
        yield from (ActionItem(text=it) for it in summary.what_changed.reminders)
    change = change_to_undo(summary)
    if change is None or summary.status not in OPERATOR_OWNED_STATUSES:
        return
    text = f"Undo change {change.short_id} of {change.label}."
    if change.owner is not None and not change.undo_command:
        text += f" {capitalize_first(manual_undo(change))}."
    yield ActionItem(
        text=text, command=change.undo_command or f"{COMMAND} change show {change.short_id}"
    )
