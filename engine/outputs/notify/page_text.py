"""Removes from a notification what must stay on the machine: secrets and an application's own text. No I/O."""

from msgspec.structs import replace

from engine.core.installation import COMMAND
from engine.core.redacted_fields import FieldRedactor
from engine.core.redaction import redact_output
from engine.core.redaction.prose import (
    TEXT,
    code_location_in,
    edit_quotations,
    without_free_text,
    without_route_names,
)
from engine.outputs.notify.engine_status import TRACE, FieldLabel, NotificationField
from engine.outputs.notify.message import NotificationMessage


def for_page(message: NotificationMessage) -> NotificationMessage:
    """Return ``message`` as every channel gets it. A quoted error keeps its type, place and technical words."""
    trace = next((it.words.splitlines() for it in message.facts if it.label == TRACE), [])
    facts = [
        _reduced(it, code_location_in(trace)) if it.is_log_text else it for it in message.facts
    ]
    alarm = message.alarm and replace(message.alarm, line=without_free_text(message.alarm.line))
    shown = FieldRedactor(edit=_page_text).redact(replace(message, facts=tuple(facts), alarm=alarm))
    is_withheld = any(TEXT in it for it in (shown.title, *(fact.words for fact in shown.facts)))
    if is_withheld and not shown.url and len(shown.numbers) == 1:
        command = NotificationField(
            FieldLabel.DETAILS, f"{COMMAND} incident show {shown.numbers[0]}"
        )
        # The short form has this command anyway.
        page = shown.page and replace(shown.page, omitted=(*shown.page.omitted, command.label))
        shown = replace(shown, facts=(*shown.facts, command), page=page)
    return replace(shown, note=redact_output(message.note))


def _page_text(text: str) -> str:
    return without_route_names(edit_quotations(redact_output(text), without_free_text))


def _reduced(fact: NotificationField, location: str) -> NotificationField:
    """Reduce a stack trace, or add its place to a log line, because the short form has no trace."""
    if fact.label == TRACE:
        lines = map(without_free_text, redact_output(fact.words).splitlines())
        return replace(fact, words="\n".join(it for it in lines if it != TEXT) or TEXT)
    is_withheld = TEXT in _page_text(fact.words)
    return replace(fact, words=f"{fact.words} at {location}") if location and is_withheld else fact
