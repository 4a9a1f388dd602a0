"""Binary encoding of the UI state's columns that were added after the first release. No I/O.

Old clients require each row to have exactly its original (base) columns, but ignore unknown
sections. The base columns therefore never change. Newer (extension) columns are sent by name in a
separate section, and only if they have changed or differ from their default.
"""

from collections.abc import Iterable
from typing import Any

import msgspec

from engine.core.codec import encoded_fields
from engine.stream.state import (
    AgentRow,
    DeployRow,
    DrillRow,
    ExternalRow,
    GapRow,
    IncidentRow,
    LinkRow,
    MuteRow,
    ServiceRow,
    SourceRow,
    StreamRow,
    SwarmRow,
    TimelineEntry,
    WarningRow,
)

EXTENSION_SECTION = 12
"""Number of the section for extension columns, which is a list of ``[section, row, name, value]``.

``row`` is the key for a table, the index among the appended rows for a list, and 0 for a single row.
"""

_BASE_COLUMN_COUNTS: dict[type[StreamRow], int] = {
    AgentRow: 11,
    DeployRow: 20,
    DrillRow: 4,
    ExternalRow: 3,
    GapRow: 4,
    IncidentRow: 18,
    LinkRow: 6,
    MuteRow: 9,
    ServiceRow: 9,
    SourceRow: 6,
    SwarmRow: 14,
    TimelineEntry: 6,
    WarningRow: 9,
}
"""Number of base columns of each row type. Unlisted types have only base columns."""
_EXTENSIONS: dict[type, dict[str, msgspec.structs.FieldInfo]] = {
    kind: {field.encode_name: field for field in msgspec.structs.fields(kind)[count:]}
    for kind, count in _BASE_COLUMN_COUNTS.items()
}


def base_column_names(kind: type[StreamRow]) -> tuple[str, ...]:
    """Return the names of the columns that a row type has had since the first release, in order."""
    return kind.__struct_encode_fields__[: _BASE_COLUMN_COUNTS.get(kind)]


def base_column_values(row: StreamRow) -> tuple[Any, ...]:
    """Return a row's values for the columns that exist since the first release, in order."""
    return msgspec.structs.astuple(row)[: _BASE_COLUMN_COUNTS.get(type(row))]


def changed_extension_columns(
    before: StreamRow | None, after: StreamRow | None
) -> list[tuple[str, object]]:
    """Return the name and value of each changed column that was added after the first release.

    The new row is compared with the old one, or with the defaults if there is no old row.
    """
    changed: list[tuple[str, object]] = []
    for column, field in _EXTENSIONS.get(type(after), {}).items():
        value = getattr(after, field.name)
        if value != (field.default if before is None else getattr(before, field.name)):
            changed.append((column, value))
    return changed


def with_extension_columns[T: StreamRow](row: T, found: Iterable[tuple[str, Any]]) -> T:
    """Return ``row`` with values set for columns that were added after the first release.

    The values are given as (name, value) pairs. Unknown names are ignored.

    Raises:
        ValueError: A value does not match its column's type.
    """
    known = _EXTENSIONS.get(type(row), {})
    values = {name: value for name, value in found if name in known}
    if not values:
        return row
    return msgspec.convert(encoded_fields(row) | values, type(row))
