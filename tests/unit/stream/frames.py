"""Parses the bytes that a hub writes, as a client library would."""

from engine.stream.frames import read_message
from engine.stream.state import ScreenState
from engine.stream.state_delta import apply_delta
from engine.stream.wire import Delta, ServerMessage, StateSnapshot


def messages_in(
    data: bytes, state: ScreenState | None = None, epoch: int = 0, seq: int = 0
) -> list[ServerMessage]:
    """Return the messages in ``data``, with deltas applied to ``state``."""
    known = StateSnapshot(epoch, seq, state) if state is not None else None
    found: list[ServerMessage] = []
    while data:
        opcode, size = data[0] & 15, data[1]
        start = {126: 4, 127: 10}.get(size, 2)
        if size > 125:
            size = int.from_bytes(data[2:start], "big")
        payload, data = data[start : start + size], data[start + size :]
        message = read_message(payload.decode() if opcode == 1 else payload, known)
        if isinstance(message, Delta) and known is not None:
            message = apply_delta(known, message)
        if message is not None:
            found.append(message)
    return found
