"""The status emojis and buttons shared by all chat channels. No I/O."""

from engine.notify.engine_status import Stage
from engine.notify.message import Message

ACKNOWLEDGE, NOTE = "acknowledge", "note"
"""The action ids of the buttons."""
MARKS = {Stage.OVER: "✅", Stage.MENDING: "🔧", Stage.ASKS: "✋", Stage.PEOPLE: "🚨"}


def buttons_of(message: Message) -> list[tuple[str, str]]:
    """Return the action id and label of each button to show below ``message``."""
    found = [(ACKNOWLEDGE, "I look after it")] if message.is_open_page else []
    return found if message.is_over else [*found, (NOTE, "Note")]
