"""Line-by-line parser for server-sent events, following the HTML standard. No I/O."""

from engine.core.codec import Malformed
from engine.llm.mcp import messages

MAX_RETRY_DELAY_S = 60.0
_MAX_EVENT_ID_LENGTH = 1_024
"""Maximum length of an event id, which is sent back in an HTTP header."""


class SseParser:
    """Parser state for one event stream, kept across reconnections."""

    def __init__(self) -> None:
        """Start with no events received."""
        self.last = ""
        """The id of the last event, used to resume the stream. Empty if the server sends no ids."""
        self.reconnect_delay_s = 1.0
        """Seconds to wait before reconnecting."""
        self._data: list[bytes] = []
        self._size = 0

    def take(self, line: bytes) -> bytes:
        """Parse one line. Return the event's data if the line completes an event, else empty bytes.

        Raises:
            Malformed: The event is too long.
        """
        field, _, value = line.rstrip(b"\r\n").partition(b":")
        value = value.removeprefix(b" ")
        if not field and not value:
            return self._ended()
        match field:
            case b"data":
                self._data.append(value)
                self._size += len(line)
                if self._size > messages.MAX_BYTES:
                    raise messages.too_long_error()
            case b"id":
                self.last = _parse_event_id(value)
            case b"retry" if value.isdigit() and len(value) < 9:
                self.reconnect_delay_s = min(int(value) / 1_000, MAX_RETRY_DELAY_S)
            case _:
                pass  # Ignore comments and the event type.
        return b""

    def cut_off(self) -> None:
        """Discard the incomplete event after a disconnect. The server will resend it."""
        self._data.clear()
        self._size = 0

    def _ended(self) -> bytes:
        data = b"\n".join(self._data)
        self.cut_off()
        return data


def _parse_event_id(value: bytes) -> str:
    name = value.decode(errors="replace")
    if len(name) > _MAX_EVENT_ID_LENGTH or not (name.isascii() and name.isprintable()):
        raise Malformed("the server sent an event id that is not a valid HTTP header value")
    return name
