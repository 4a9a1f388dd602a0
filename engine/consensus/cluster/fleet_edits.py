"""Compare-and-swap edits of a fleet manifest. No I/O.

Each edit carries the value that it replaces. Concurrent commands all succeed unless two change the
same value. In that case the first wins, and the second is rejected with the current value.
"""

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from engine.core.codec import Malformed, decode, encode, encoded_fields
from engine.observe.fleet.manifest import (
    MAX_FLEET_BYTES,
    CallSpec,
    Manifest,
    ServiceSpec,
    validate_fleet,
)

MAX_EDITS = 1_024
"""A fleet has at most 512 services."""
ABSENT = b""
"""Marks an absent value: the old value of an addition, or the new value of a removal."""
_ROWS = {"service": ServiceSpec, "call": CallSpec}
"""The row type of each list field of the manifest."""


class Edit(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A change to one value of the manifest."""

    at: tuple[str, ...]
    """The path of the value, such as ``("service", "api", "may", "restart-service")``."""
    old: bytes
    new: bytes


class Edits(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """All the changes to the fleet manifest that one operator command makes."""

    edits: tuple[Edit, ...]
    fleet: bytes = ABSENT
    """The encoded manifest from bootstrap, which is needed until the first change to the fleet.

    The epoch configuration holds only its digest until then.
    """


def decode_edits(data: bytes) -> Edits:
    """Decode and validate the edits that an operator submitted.

    Raises:
        Malformed: The data is invalid, or has no edits or too many.
    """
    if len(data) > MAX_FLEET_BYTES:
        raise Malformed(f"the fleet changes have {len(data)} bytes; the limit is {MAX_FLEET_BYTES}")
    edits = decode(data, Edits)
    if not 1 <= len(edits.edits) <= MAX_EDITS:
        raise Malformed(
            f"the command has {len(edits.edits)} changes, but must have 1 to {MAX_EDITS}"
        )
    return edits


def edits_between(before: Manifest, after: Manifest) -> tuple[Edit, ...]:
    """Return the edits that turn ``before`` into ``after``, as fine-grained as possible to avoid conflicts."""
    found: list[Edit] = []
    changed = encoded_fields(after)
    for field, value in encoded_fields(before).items():
        if field not in _ROWS:
            found += _diff_values((field,), value, changed[field])
    for table in _ROWS:
        old, new = _rows_of(before, table), _rows_of(after, table)
        for key in {**old, **new}:
            found += _diff_values((table, *key), old.get(key), new.get(key))
    return tuple(found)


def apply_edits(fleet: Manifest, edits: Sequence[Edit]) -> Manifest:
    """Return ``fleet`` with ``edits`` applied.

    Raises:
        Malformed: An edit's old value does not match, or the result is not a valid manifest.
    """
    plain = {name: value for name, value in encoded_fields(fleet).items() if name not in _ROWS}
    rows = {table: _rows_of(fleet, table) for table in _ROWS}
    for edit in edits:
        table, *rest = edit.at or ("",)
        if table in rows:
            _edit_row(rows[table], table, tuple(rest), edit)
        elif table in plain and not rest:
            plain[table] = _compare_and_swap(edit, plain[table])
        else:
            raise Malformed(f"{_edit_path(edit)}: no such fleet setting")
    whole = {**plain, **{table: tuple(found.values()) for table, found in rows.items()}}
    return validate_fleet(encode(whole))


def _rows_of(fleet: Manifest, table: str) -> dict[tuple[str, ...], Any]:
    """Return the manifest's services or its calls, as ``table`` selects, indexed by their names."""
    if table == "service":
        return {(spec.name,): spec for spec in fleet.service}
    return {(call.caller, call.callee, call.protocol): call for call in fleet.call}


def _diff_values(at: tuple[str, ...], old: Any, new: Any) -> Iterator[Edit]:  # noqa: ANN401 -- any value of a fleet
    if old == new:
        return
    if isinstance(old, ServiceSpec) and isinstance(new, ServiceSpec):
        changed = encoded_fields(new)
        for field, value in encoded_fields(old).items():
            yield from _diff_values((*at, field), value, changed[field])
    elif isinstance(old, dict) and isinstance(new, dict):
        for key in {**old, **new}:
            yield from _diff_values((*at, key), old.get(key), new.get(key))
    else:
        yield Edit(at, _bytes_of(old), _bytes_of(new))


def _edit_row(
    rows: dict[tuple[str, ...], Any], table: str, key_path: tuple[str, ...], edit: Edit
) -> None:
    named = 1 if table == "service" else 3
    key, rest = key_path[:named], key_path[named:]
    row = rows.get(key)
    if not rest:
        new = _compare_and_swap(edit, row)
        if new is None:
            rows.pop(key, None)
        else:
            rows[key] = _row(table, new, edit)
        return
    if row is None:
        raise Malformed(
            f"{_edit_path(edit)}: {' '.join(key)} no longer exists; check the current fleet"
        )
    fields = encoded_fields(row)
    field, *inner = rest
    if field not in fields or len(inner) > 1:
        raise Malformed(f"{_edit_path(edit)}: no such fleet setting")
    if inner and isinstance(fields[field], dict):
        words = dict(fields[field])
        new = _compare_and_swap(edit, words.get(inner[0]))
        words.pop(inner[0], None)
        fields[field] = words if new is None else {**words, inner[0]: new}
    elif not inner:
        fields[field] = _compare_and_swap(edit, fields[field])
    else:
        raise Malformed(f"{_edit_path(edit)}: no such fleet setting")
    rows[key] = _row(table, fields, edit)


def _row(table: str, value: object, edit: Edit) -> Any:  # noqa: ANN401 -- of either table
    try:
        return msgspec.convert(msgspec.to_builtins(value), _ROWS[table])
    except msgspec.ValidationError as error:
        raise Malformed(f"{_edit_path(edit)}: {error}") from None


def _compare_and_swap(edit: Edit, current: Any) -> Any:  # noqa: ANN401 -- any value of a fleet
    """Return the edit's new value, provided that the current value is the one that the edit expects.

    Raises:
        Malformed: The current value differs from the edit's old value.
    """
    if _bytes_of(current) != edit.old:
        now = "nothing" if current is None else msgspec.json.encode(current).decode()[:80]
        raise Malformed(
            f"{_edit_path(edit)} was changed by another command and is {now} by now; check "
            "the new value, then run the command again"
        )
    try:
        return msgspec.msgpack.decode(edit.new) if edit.new else None
    except (msgspec.DecodeError, RecursionError) as error:
        raise Malformed(f"{_edit_path(edit)}: invalid value: {error}") from None


def _bytes_of(value: Any) -> bytes:  # noqa: ANN401 -- any value of a fleet
    return ABSENT if value is None else encode(value)


def _edit_path(edit: Edit) -> str:
    return " ".join(edit.at) or "nothing"
