"""The status emojis and buttons shared by all chat channels. No I/O."""

from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.message import NotificationMessage

ACKNOWLEDGE, NOTE = "acknowledge", "note"
"""The action ids of the buttons."""
STAGE_EMOJIS = {
    NotificationStage.OVER: "✅",
    NotificationStage.WARNING: "⚠️",
    NotificationStage.FIXING: "🔧",
    NotificationStage.ASKS: "✋",
    NotificationStage.PEOPLE: "🚨",
}


def buttons_of(message: NotificationMessage) -> list[tuple[str, str]]:
    """Return the action id and label of each button to show below ``message``."""
    found = [(ACKNOWLEDGE, "Acknowledge")] if message.is_open_page else []
    return found if message.is_over or message.warnings else [*found, (NOTE, "Add note")]
