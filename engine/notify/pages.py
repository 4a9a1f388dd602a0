"""Shortens a page to what fits a phone's screen. No I/O."""

from datetime import tzinfo

from engine.core.installation import COMMAND
from engine.notify.engine_status import TRACE, FieldLabel, NotificationField, NotificationStage
from engine.notify.message import NotificationMessage, lines_of
from engine.summary.formatting import COMPARISON_LABEL

_BACKGROUND = frozenset(
    {
        *(FieldLabel.SYMPTOM, FieldLabel.AFFECTED, FieldLabel.VERDICT, FieldLabel.CHANGES),
        *(FieldLabel.FINDING, FieldLabel.EVIDENCE, FieldLabel.EARLIER_LOG, COMPARISON_LABEL, TRACE),
    }
)
"""The fields that support a cause. Without a cause, they are all that the reader has."""
_IN_HEADLINE = frozenset(
    {FieldLabel.CONFIRMED, FieldLabel.SUSPECTED, FieldLabel.ORCHESTRATOR, FieldLabel.NEXT_COMMAND}
)


def phone_lines(message: NotificationMessage, zone: tzinfo | None) -> list[NotificationField]:
    """Return the lines below a headline that has the impact, the cause and the next step.

    A page about one incident keeps the failing hop, its advice and all that an approval needs.
    A link or a command leads to the rest. Any other message keeps all its lines.
    """
    lines = lines_of(message, zone)
    if not message.stage.is_urgent or len(message.numbers) != 1 or message.announces_note:
        return lines
    headline = message.headline().lower()
    causes = (it for it in lines if it.label in (FieldLabel.CONFIRMED, FieldLabel.SUSPECTED))
    is_stated = any(it.words.lower() in message.title.lower() for it in causes)
    omitted = set(_BACKGROUND if is_stated else ())
    if any(it.label == FieldLabel.REQUEST_PATH and "“" in it.words for it in lines):
        omitted.add(FieldLabel.LOG)  # The failing hop quotes the error.
    if message.stage is NotificationStage.PEOPLE and message.do:
        omitted.add(FieldLabel.DIFF)
    kept = [
        it
        for it in lines
        if it.label not in omitted
        if not (it.label in _IN_HEADLINE and it.words.lower() in headline)
    ]
    if message.url or kept == lines:
        return kept
    command = f"{COMMAND} incident show {message.numbers[0]}"
    return [*kept, NotificationField(FieldLabel.DETAILS, command)]
