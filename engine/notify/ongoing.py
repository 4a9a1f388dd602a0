"""Adds the failures that are still going on to a notification that an incident is over. No I/O."""

from msgspec.structs import replace

from engine.notify.engine_status import EngineStatusReport
from engine.notify.message import NotificationMessage, to_plain_line
from engine.summary.impact import MIN_IMPACT_PERMILLE

MAX_TITLE = 100


def with_ongoing(
    message: NotificationMessage, situation: EngineStatusReport
) -> NotificationMessage:
    """Add a note on other open incidents or failing user requests to a "resolved" notification.

    A resolution is announced some time after the incident closes, so it can arrive during the next
    outage. Any other message is returned unchanged.
    """
    if not message.is_over or not message.settled:
        return message
    return replace(message, ongoing=_describe(situation))


def _describe(situation: EngineStatusReport) -> str:
    incidents = [it for it in situation.troubles if not it.is_own]
    if incidents:
        worst = max(incidents, key=lambda it: (it.stage.rank, it.since_ms))
        title = to_plain_line(worst.title, MAX_TITLE).rstrip(".")
        if len(incidents) == 1:
            return f"{worst.key} is still open: {title}"
        return f"{len(incidents)} other incidents are still open, including {worst.key}: {title}"
    if situation.users is not None and situation.users.failing >= MIN_IMPACT_PERMILLE:
        return "user requests are failing now"
    return ""
