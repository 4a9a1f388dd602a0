"""Adds the failures that are still going on to a notification that an incident is over. No I/O."""

from msgspec.structs import replace

from engine.notify.engine_status import Situation
from engine.notify.message import Message, plain
from engine.notify.summary.impact import LEAST_PERMILLE

MAX_TITLE = 100


def with_ongoing(message: Message, situation: Situation) -> Message:
    """Return ``message`` with the other open incidents or failing requests, if its end is due.

    The end is announced some time after the incident closes, so it can arrive during the next outage.
    """
    if not message.is_over or not message.settled:
        return message
    return replace(message, ongoing=_describe(situation))


def _describe(situation: Situation) -> str:
    incidents = [it for it in situation.troubles if not it.is_own]
    if incidents:
        worst = max(incidents, key=lambda it: (it.stage.rank, it.since_ms))
        title = plain(worst.title, MAX_TITLE).rstrip(".")
        if len(incidents) == 1:
            return f"{worst.key} is still open: {title}"
        return f"{len(incidents)} others are still open, including {worst.key}: {title}"
    if situation.users is not None and situation.users.failing >= LEAST_PERMILLE:
        return "user requests are failing now"
    return ""
