"""Conversion of server messages to and from WebSocket frames, in JSON or binary. No I/O.

A frame is built once for all clients that get the same message. It is unmasked, unfragmented and
uses no extensions, so the same bytes are valid for every client.
"""

from typing import Any

import msgspec

from engine.core.codec import Malformed
from engine.core.types import TraceEvent
from engine.stream.binary import (
    EMPTY,
    GAP,
    HEADER,
    KEYFRAME,
    BinaryFrameKind,
    decode_changes,
    encode_changes,
    pack_header,
    row_of,
    unpack_header,
)
from engine.stream.extension_columns import (
    base_column_values,
    changed_extension_columns,
    with_extension_columns,
)
from engine.stream.state import LedgerRow, ScreenState, TimelineEntry
from engine.stream.state_delta import OutOfOrder, apply, diff
from engine.stream.wire import (
    BINARY,
    MAX_DOWNSTREAM_BYTES,
    CommandReply,
    Delta,
    Lane,
    LaneEvent,
    LaneEventBatch,
    RateStatus,
    ServerMessage,
    StateSnapshot,
    decode_from_server,
    encode_message,
)

TEXT_OPCODE = 0x81
BINARY_OPCODE = 0x82
"""First byte of an unfragmented frame, final and without extension bits (RFC 6455, section 5.2)."""


class _EventColumns(msgspec.Struct, frozen=True, array_like=True):
    """One timeline, ledger or trace event in the binary encoding, with its content as column values."""

    lane: Lane
    incident: str
    columns: list[Any]
    later: list[tuple[str, Any]] = []


_encode = msgspec.msgpack.Encoder().encode
_events = msgspec.msgpack.Decoder(list[_EventColumns])
_status = msgspec.msgpack.Decoder(tuple[int, str])
_reply = msgspec.msgpack.Decoder(tuple[str, bool, str])


def websocket_frame(payload: bytes, opcode: int) -> bytes:
    """Wrap ``payload`` in a single server-to-client WebSocket frame."""
    size = len(payload)
    if size < 126:
        return bytes((opcode, size)) + payload
    if size < 1 << 16:
        return bytes((opcode, 126)) + size.to_bytes(2, "big") + payload
    return bytes((opcode, 127)) + size.to_bytes(8, "big") + payload


def text_frame(message: ServerMessage) -> bytes:
    """Encode a message as a JSON text frame, which is valid in both subprotocols."""
    return websocket_frame(encode_message(message), TEXT_OPCODE)


# --- state ---------------------------------------------------------------------------------------


def snapshot_payload(form: str, state: ScreenState) -> bytes:
    """Encode the body of a full state snapshot once, for reuse by all binary clients.

    The result is empty if the requested encoding is JSON.
    """
    return encode_changes(EMPTY, state) if form == BINARY else b""


def snapshot_frame(form: str, snapshot: StateSnapshot, payload: bytes, t_ns: int) -> bytes:
    """Encode a full state snapshot as a WebSocket frame.

    ``payload`` is the snapshot's body, as returned by ``snapshot_payload``.
    """
    if form != BINARY:
        return text_frame(snapshot)
    flags = KEYFRAME | (GAP if snapshot.gap else 0)
    header = pack_header(
        BinaryFrameKind.SNAPSHOT, snapshot.epoch, snapshot.seq, snapshot.skipped, t_ns, flags
    )
    return websocket_frame(header + payload, BINARY_OPCODE)


def delta_frame(form: str, old: StateSnapshot, new: StateSnapshot, t_ns: int) -> bytes:
    """Encode the changes from the state ``old`` to the state ``new`` as a WebSocket frame.

    The two states need not be consecutive.
    """
    if form != BINARY:
        return text_frame(Delta(new.epoch, old.seq, new.seq, diff(old.state, new.state)))
    header = pack_header(BinaryFrameKind.DELTA, new.epoch, new.seq, old.seq, t_ns)
    return websocket_frame(header + encode_changes(old.state, new.state), BINARY_OPCODE)


# --- other messages -------------------------------------------------------------------------------


def events_frame(form: str, events: LaneEventBatch, t_ns: int) -> bytes:
    """Encode a frame with a batch of events."""
    if form != BINARY:
        return text_frame(events)
    header = pack_header(BinaryFrameKind.EVENTS, events.epoch, events.upto, events.after, t_ns)
    payload = _encode([_columns_of(event) for event in events.events])
    return websocket_frame(header + payload, BINARY_OPCODE)


def status_frame(form: str, epoch: int, status: RateStatus, t_ns: int) -> bytes:
    """Encode a WebSocket frame that notifies a client of its new update rate."""
    if form != BINARY:
        return text_frame(status)
    header = pack_header(BinaryFrameKind.STATUS, epoch, 0, 0, t_ns)
    return websocket_frame(header + _encode((status.hz, status.reason)), BINARY_OPCODE)


def reply_message(form: str, epoch: int, reply: CommandReply, t_ns: int) -> bytes:
    """Encode the payload of a command reply, to be sent as a binary or a text message."""
    if form != BINARY:
        return encode_message(reply)
    header = pack_header(BinaryFrameKind.REPLY, epoch, 0, 0, t_ns)
    return header + _encode((reply.id, reply.accepted, reply.reason))


def _columns_of(event: LaneEvent) -> _EventColumns:
    if event.trace is not None:
        return _EventColumns(event.lane, event.incident, list(msgspec.structs.astuple(event.trace)))
    row = event.timeline or event.ledger
    assert row is not None
    return _EventColumns(
        event.lane,
        event.incident,
        list(base_column_values(row)),
        changed_extension_columns(None, row),
    )


# --- client side ----------------------------------------------------------------------------------


def read_message(data: bytes | str, known: StateSnapshot | None) -> ServerMessage | None:
    """Decode a message from the server, given the client's current state if it has one.

    A binary state update is applied to that state and returned as the resulting snapshot. Returns
    None for an unknown message type, or for a binary update while the client has no state.

    Raises:
        Malformed: The data is not a valid protocol message.
        OutOfOrder: The update is based on a state other than the client's.
    """
    if isinstance(data, str):
        return decode_from_server(data)
    if len(data) > MAX_DOWNSTREAM_BYTES:
        raise Malformed(f"the message has {len(data)} bytes; the limit is {MAX_DOWNSTREAM_BYTES}")
    header = unpack_header(data)
    body = memoryview(data)[HEADER.size :]
    try:
        match header.kind:
            case BinaryFrameKind.SNAPSHOT:
                state = apply(EMPTY, decode_changes(EMPTY, body))
                gap = bool(header.flags & GAP)
                return StateSnapshot(
                    header.epoch, header.seq, state, gap, header.base if gap else 0
                )
            case BinaryFrameKind.DELTA:
                return _apply_binary_delta(known, header.epoch, header.base, header.seq, body)
            case BinaryFrameKind.EVENTS:
                events = tuple(map(_event_of, _events.decode(body)))
                return LaneEventBatch(header.epoch, header.base, header.seq, events)
            case BinaryFrameKind.STATUS:
                return RateStatus(*_status.decode(body))
            case BinaryFrameKind.REPLY:
                return CommandReply(*_reply.decode(body))
            case _:
                return None
    except (msgspec.DecodeError, RecursionError, ValueError) as error:
        if isinstance(error, Malformed | OutOfOrder):
            raise
        raise Malformed(f"invalid {BINARY} message: {error}") from None


def _apply_binary_delta(
    known: StateSnapshot | None, epoch: int, base: int, seq: int, body: memoryview
) -> StateSnapshot | None:
    if known is None:
        return None
    if (epoch, base) != (known.epoch, known.seq):
        raise OutOfOrder(
            f"the delta is based on update {base} of epoch {epoch}, but the client has update "
            f"{known.seq}"
        )
    return StateSnapshot(epoch, seq, apply(known.state, decode_changes(known.state, body)))


def _event_of(columns: _EventColumns) -> LaneEvent:
    values = columns.columns
    match columns.lane:
        case Lane.TIMELINE:
            entry = with_extension_columns(row_of(values, TimelineEntry), columns.later)
            return LaneEvent(columns.lane, columns.incident, timeline=entry)
        case Lane.LEDGER:
            return LaneEvent(columns.lane, columns.incident, ledger=row_of(values, LedgerRow))
        case Lane.TRACE:
            return LaneEvent(columns.lane, trace=msgspec.convert(values, TraceEvent))
