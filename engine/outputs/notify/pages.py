"""Selects the lines of a notification that fit a phone's screen. No I/O."""

from datetime import tzinfo

from engine.core.installation import COMMAND
from engine.outputs.notify.engine_status import FieldLabel, NotificationField
from engine.outputs.notify.message import NotificationMessage, lines_of


def phone_lines(message: NotificationMessage, zone: tzinfo | None) -> list[NotificationField]:
    """Return the lines below the headline on a channel that reaches a phone.

    A message about one open incident follows its outline, and one about several has a line for each.
    A link or a command leads to the rest.
    Any other message keeps all its lines.
    """
    lines, page = lines_of(message, zone), message.page
    if page is None:
        return lines
    lacks_cause = message.is_headline_cut or message.announces_note
    omitted = {*page.omitted, *(() if lacks_cause else page.in_headline)}
    shortened = {it.label: it for it in page.shortened}
    kept = [shortened.get(it.label, it) for it in lines if it.label not in omitted]
    after_link = bool(message.url)
    kept[after_link:after_link] = page.incidents
    if message.url or not message.numbers:
        return kept
    command = f"{COMMAND} incident {'list' if page.incidents else f'show {message.numbers[0]}'}"
    return [*kept, NotificationField(FieldLabel.DETAILS, command)]
