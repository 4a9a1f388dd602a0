"""The binary encoding of server messages: a 24-byte header and MessagePack columns. No I/O.

A state is sent as a delta. For a row, the delta has a bit mask and the values of the changed
columns. For a list, it has the number of dropped old elements and the appended ones. A snapshot is
a delta from the empty state, so there is only one encoder and one decoder. A row is identified by
its index among its table's keys in the base state, sorted by UTF-8 bytes, which both sides know.

Invariant: ``apply(old, decode_changes(old, encode_changes(old, new))) == new``.
"""

import struct
from collections.abc import Mapping
from enum import IntEnum
from functools import lru_cache
from typing import Annotated, Any, NamedTuple

import msgspec

from engine.core.codec import Malformed, encoded_fields
from engine.core.io.bounded_json import gc_paused
from engine.stream.extension_columns import (
    EXTENSION_SECTION,
    base_column_names,
    base_column_values,
    changed_extension_columns,
    with_extension_columns,
)
from engine.stream.sections import LIST_COLUMNS, LISTS, SINGLES, TABLES, Section
from engine.stream.state import LedgerRow, ScreenState, StreamRow, TimelineEntry
from engine.stream.state_delta import list_delta
from engine.stream.wire import BINARY, LedgerGrowth, StateChanges, TimelineGrowth

HEADER = struct.Struct("<BBHIIIQ")
"""Little-endian layout: kind, version, flags, epoch, seq, base and the engine's monotonic time in ns."""
VERSION = 1
GAP = 1
"""Snapshot flag: states were skipped before this one, and ``base`` holds their number."""
KEYFRAME = 2
"""Flag of a frame that does not depend on an earlier state."""
EMPTY = ScreenState()


class BinaryFrameKind(IntEnum):
    """The type of message in a binary frame."""

    SNAPSHOT = 1
    DELTA = 2
    EVENTS = 3
    STATUS = 4
    REPLY = 5


class Header(NamedTuple):
    """The first 24 bytes of a binary frame."""

    kind: int
    version: int
    flags: int
    epoch: int
    seq: int
    base: int
    t_ns: int


_RowIndex = Annotated[int, msgspec.Meta(ge=0)]

_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(dict[int, msgspec.Raw])


def pack_header(
    kind: BinaryFrameKind, epoch: int, seq: int, base: int, t_ns: int, flags: int = 0
) -> bytes:
    """Encode the header of a binary frame."""
    return HEADER.pack(kind, VERSION, flags, epoch, seq, base, t_ns)


def unpack_header(frame: bytes) -> Header:
    """Decode the header of ``frame``.

    Raises:
        Malformed: The frame is too short or has an unsupported version.
    """
    if len(frame) < HEADER.size:
        raise Malformed(
            f"a binary frame of {len(frame)} bytes is shorter than the {HEADER.size}-byte header"
        )
    header = Header(*HEADER.unpack_from(frame))
    if header.version != VERSION:
        raise Malformed(f"unsupported binary frame version {header.version}; expected {VERSION}")
    return header


# --- encoding ------------------------------------------------------------------------------------


def encode_changes(old: ScreenState, new: ScreenState) -> bytes:
    """Encode the changes between two UI states in binary form.

    If ``old`` is ``EMPTY``, the result is a full snapshot of ``new``.
    """
    body: dict[int, object] = {Section.AT_MS: new.at_ms}
    later: list[tuple[int, str | int, str, object]] = []
    for section in SINGLES:
        before, after = _part(old, section), _part(new, section)
        if before is not after and before != after:
            body[section] = None if after is None else _patch(before, after)
            later += [(section, 0, *it) for it in changed_extension_columns(before, after)]
    for section in TABLES:
        rows = _table(_part(old, section), _part(new, section))
        if any(rows):
            body[section] = rows
            later += _later_in_table(section, _part(old, section), _part(new, section))
    for section in LISTS:
        dropped, appended = list_delta(_part(old, section), _part(new, section))
        if dropped or appended:
            body[section] = (dropped, [base_column_values(row) for row in appended])
            later += [
                (section, index, *it)
                for index, row in enumerate(appended)
                for it in changed_extension_columns(None, row)
            ]
    if old.notices != new.notices:
        body[Section.NOTICES] = new.notices
    if later:
        body[EXTENSION_SECTION] = later
    return _encoder.encode(body)


def _part(state: ScreenState, section: Section) -> Any:  # noqa: ANN401 -- as many types as sections
    return getattr(state, section.name.lower())


def _patch(before: StreamRow | None, after: StreamRow) -> list[object]:
    """Return the changes between two versions of a row of the UI state.

    The result is a bit mask of the changed columns, followed by their new values.
    """
    mask = 0
    patch: list[object] = [0]
    old = None if before is None else base_column_values(before)
    for bit, value in enumerate(base_column_values(after)):
        known = None if old is None else old[bit]
        if before is not None and (known is value or known == value):
            continue
        mask |= 1 << bit
        patch.append(list_delta(known or (), value) if isinstance(value, tuple) else value)
    patch[0] = mask
    return patch


def _table(
    old: Mapping[str, StreamRow], new: Mapping[str, StreamRow]
) -> tuple[list[int], list[list[object]], list[list[object]]]:
    """Return the changes between two versions of a table of the UI state, such as the services.

    The result has the indexes of the removed rows, the changed columns of existing rows, and the new rows.
    """
    if old is new:
        return [], [], []
    gone: list[int] = []
    changed: list[list[object]] = []
    for index, key in enumerate(_sorted_keys(old)):
        row = new.get(key)
        if row is None:
            gone.append(index)
        elif row is not old[key] and row != old[key]:
            changed.append([index, *_patch(old[key], row)])
    fresh: list[list[object]] = [
        [key, *base_column_values(row)] for key, row in new.items() if key not in old
    ]
    return gone, changed, fresh


def _later_in_table(
    section: Section, old: Mapping[str, StreamRow], new: Mapping[str, StreamRow]
) -> list[tuple[int, str | int, str, object]]:
    return [
        (section, key, *it)
        for key, row in new.items()
        if row is not (known := old.get(key))
        for it in changed_extension_columns(known, row)
    ]


def _sorted_keys(table: Mapping[str, StreamRow]) -> list[str]:
    return sorted(table, key=str.encode)


# --- decoding ------------------------------------------------------------------------------------


def decode_changes(old: ScreenState, payload: bytes | memoryview) -> StateChanges:
    """Decode a binary state update, given the UI state ``old`` on which it is based.

    Raises:
        Malformed: The payload is not valid output of ``encode_changes`` or does not match ``old``.
    """
    try:
        with gc_paused():
            return _changes(old, _decoder.decode(payload))
    except (msgspec.DecodeError, ValueError, IndexError, RecursionError, OverflowError) as error:
        raise Malformed(f"invalid {BINARY} state: {error}") from None


def _changes(old: ScreenState, body: dict[int, msgspec.Raw]) -> StateChanges:
    if Section.AT_MS not in body:
        raise ValueError("the timestamp is missing")
    # The values are untyped here, but each one is decoded to its section's type before it is
    # stored.
    found: dict[str, Any] = {}
    for section in Section:
        raw = body.get(section)
        if raw is None:
            continue
        name = section.name.lower()
        if section in SINGLES:
            patch = msgspec.msgpack.decode(raw, type=list[Any] | None)
            found[name] = (
                None if patch is None else _patched(getattr(old, name), patch, SINGLES[section])
            )
        elif section in TABLES:
            found[f"gone_{name}"], found[name] = _rows(getattr(old, name), raw, TABLES[section])
        elif section is Section.TIMELINE:
            found[name] = TimelineGrowth(*_appended(raw, TimelineEntry))
        elif section is Section.LEDGER:
            found[name] = LedgerGrowth(*_appended(raw, LedgerRow))
        elif section is Section.NOTICES:
            found[name] = msgspec.msgpack.decode(raw, type=tuple[str, ...])
        else:
            found[name] = msgspec.msgpack.decode(raw, type=int)
    if EXTENSION_SECTION in body:
        _add_later(found, body[EXTENSION_SECTION])
    return StateChanges(**found)


def _add_later(found: dict[str, Any], raw: msgspec.Raw) -> None:
    """Decode the columns that were added in later releases, and set them on the already decoded rows.

    Columns for unknown sections of the state are ignored.
    """
    columns_by_row: dict[tuple[int, str | int], list[tuple[str, Any]]] = {}
    for section, key, *column in msgspec.msgpack.decode(
        raw, type=list[tuple[int, str | int, str, Any]]
    ):
        columns_by_row.setdefault((section, key), []).append((column[0], column[1]))
    grown: dict[str, list[Any]] = {}
    for (section, key), columns in columns_by_row.items():
        if section not in set(Section):
            continue
        name = Section(section).name.lower()
        rows = found.get(name)
        if section in LISTS and rows is not None and type(key) is int and key >= 0:
            appended = grown.setdefault(name, list(rows.append) if name not in grown else [])
            appended[key] = with_extension_columns(appended[key], columns)
        elif section in TABLES and rows is not None and key in rows:
            rows[key] = with_extension_columns(rows[key], columns)
        elif section in SINGLES and rows is not None:
            found[name] = with_extension_columns(rows, columns)
        else:
            raise ValueError(f"{name} has no row {key!r} whose columns could be set")
    for name, appended in grown.items():
        found[name] = msgspec.structs.replace(found[name], append=tuple(appended))


@lru_cache(maxsize=256)
def _marked_columns(kind: type[StreamRow], mask: int) -> tuple[str, ...] | None:
    """Return the columns whose bits are set in ``mask``, or None if it has other bits."""
    names = base_column_names(kind)
    if not 0 <= mask < 1 << len(names):
        return None
    return tuple(name for bit, name in enumerate(names) if mask >> bit & 1)


def _patched[T: StreamRow](before: T | None, patch: list[Any], kind: type[T]) -> T:
    """Return a row of the UI state with the changed columns in ``patch`` applied.

    ``patch`` is a bit mask of the changed columns, followed by their new values.
    """
    mask = patch[0] if patch else None
    if type(mask) is not int or (marked := _marked_columns(kind, mask)) is None:
        raise ValueError(f"{mask!r} is not a valid mask for {len(base_column_names(kind))} columns")
    if len(marked) != len(patch) - 1:
        raise ValueError(f"{len(patch) - 1} values for {len(marked)} columns")
    values = {} if before is None else encoded_fields(before)
    for name, value in zip(marked, patch[1:], strict=True):
        if name in LIST_COLUMNS[kind]:
            dropped, appended = msgspec.convert(value, tuple[int, tuple[Any, ...]])
            known = values.get(name, ())
            if not 0 <= dropped <= len(known):
                raise ValueError(f"cannot drop {dropped} of {len(known)} elements from {name}")
            values[name] = (*known[dropped:], *appended)
        else:
            values[name] = value
    return msgspec.convert(values, kind)


def _rows[T: StreamRow](
    old: Mapping[str, T], raw: msgspec.Raw, kind: type[T]
) -> tuple[tuple[str, ...], dict[str, T]]:
    """Decode the changes to one table of the UI state, such as the services.

    Returns the keys of the removed rows, and the changed or new rows by key.
    """
    gone, changed, fresh = msgspec.msgpack.decode(
        raw, type=tuple[list[_RowIndex], list[list[Any]], list[list[Any]]]
    )
    sorted_keys = _sorted_keys(old)
    if max(len(gone), len(changed)) > len(sorted_keys):
        raise ValueError(f"more rows changed than the {len(sorted_keys)} in the table")
    rows = {}
    for index, *patch in changed:
        if type(index) is not int or index < 0:
            raise ValueError(f"{index!r} is not a valid row index")
        rows[sorted_keys[index]] = _patched(old[sorted_keys[index]], patch, kind)
    for key, *values in fresh:
        rows[msgspec.convert(key, str)] = row_of(values, kind)
    return tuple(sorted_keys[index] for index in gone), rows


def _appended[T: StreamRow](raw: msgspec.Raw, kind: type[T]) -> tuple[int, tuple[T, ...]]:
    dropped, rows = msgspec.msgpack.decode(raw, type=tuple[_RowIndex, list[list[Any]]])
    return dropped, tuple(row_of(values, kind) for values in rows)


def row_of[T: StreamRow](values: list[Any], kind: type[T]) -> T:
    """Build a row of type ``kind`` from its column values, in order.

    Columns that were added after the first release keep their defaults.
    """
    return msgspec.convert(dict(zip(base_column_names(kind), values, strict=True)), kind)
