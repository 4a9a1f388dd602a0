"""The briefs, log lines, service details and gaps that the engine stores for replays.

They are in a table of the state history's file. Like that history, they are size-limited, unsigned
and only for display. They quote monitored systems, so an LLM receives them only through
``engine.reports.assistant.mcp_tools``.
"""

import sqlite3
import zlib
from collections.abc import Iterator
from contextlib import suppress
from enum import StrEnum
from pathlib import Path

import msgspec

from engine.core.io.sqlite_files import open_sqlite_readonly
from engine.migrations import stored_rows
from engine.stream.briefs import IncidentBrief

MAX_BYTES = 1 << 17
"""Maximum uncompressed size of one record."""
MAX_MAP_BYTES = 1 << 20
"""The same limit for the map and its health."""
SCHEMA = """
CREATE TABLE IF NOT EXISTS details (
    id INTEGER PRIMARY KEY, kind TEXT NOT NULL, subject TEXT NOT NULL, at_ms INTEGER NOT NULL,
    size INTEGER NOT NULL, value BLOB NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS details_by_subject ON details (kind, subject, at_ms);
"""
TRIM_EVERY_RECORDS = 64
_ROW_OVERHEAD_BYTES = 100


class DetailKind(StrEnum):
    """What a record holds. The values are stored."""

    BRIEF = "brief"
    LOG = "log"
    SERVICE = "service"
    GAPS = "gaps"
    MAP = "map"
    MAP_HEALTH = "map-health"


MAX_STORED_BYTES = {
    DetailKind.BRIEF: 2 << 20,
    DetailKind.LOG: 4 << 20,
    DetailKind.SERVICE: 1 << 20,
    DetailKind.GAPS: 1 << 18,
    DetailKind.MAP: 1 << 19,
    DetailKind.MAP_HEALTH: 1 << 20,
}
"""The size above which the oldest records of each kind are deleted."""


class RecordedBrief(msgspec.Struct, frozen=True):
    """A brief as the engine displayed it, with the stage of the incident that it describes."""

    at_ms: int
    status: str
    plan_digest: str
    brief: IncidentBrief


def write_detail(
    database: sqlite3.Connection, kind: DetailKind, subject: str, at_ms: int, value: object
) -> None:
    """Store one record, unless it is too large, and delete the oldest from time to time."""
    data = msgspec.msgpack.encode(value)
    if len(data) > (
        MAX_MAP_BYTES if kind in (DetailKind.MAP, DetailKind.MAP_HEALTH) else MAX_BYTES
    ):
        return
    blob = zlib.compress(data)
    number = database.execute(
        "INSERT INTO details (kind, subject, at_ms, size, value) VALUES (?, ?, ?, ?, ?)",
        (kind.value, subject, at_ms, len(blob) + _ROW_OVERHEAD_BYTES, blob),
    ).lastrowid
    if number and not number % TRIM_EVERY_RECORDS:
        database.executemany(
            "DELETE FROM details WHERE id IN (SELECT id FROM (SELECT id, sum(size) OVER "
            "(ORDER BY id DESC) AS total FROM details WHERE kind = ?) WHERE total > ?)",
            [(it.value, limit) for it, limit in MAX_STORED_BYTES.items()],
        )


def read_details[T](
    path: Path,
    kind: DetailKind,
    value_type: type[T],
    subject: str | None = None,
    between_ms: tuple[int, int] = (0, 1 << 62),
    limit: int = 20_000,
) -> list[tuple[int, str, T]]:
    """Return the time, subject and value of the newest records of a kind, oldest first.

    The result is empty for a missing or damaged file, or one of an older release.
    """
    query = (
        "SELECT at_ms, subject, value FROM details WHERE kind = ? AND coalesce(subject = ?, 1) "
        "AND at_ms BETWEEN ? AND ? ORDER BY id DESC LIMIT ?"
    )
    if not path.is_file():
        return []
    try:
        with open_sqlite_readonly(path, 16 * MAX_BYTES) as database:
            stored_rows.read_as_migrated(database, stored_rows.STATE_HISTORY)
            rows = database.execute(query, (kind.value, subject, *between_ms, limit)).fetchall()
    except sqlite3.DatabaseError:
        return []
    return list(_decoded(rows[::-1], value_type))


def _decoded[T](
    rows: list[tuple[int, str, bytes]], value_type: type[T]
) -> Iterator[tuple[int, str, T]]:
    for at_ms, subject, blob in rows:
        with suppress(zlib.error, msgspec.DecodeError, TypeError, ValueError):
            data = zlib.decompressobj().decompress(blob, MAX_MAP_BYTES)
            yield int(at_ms), str(subject), msgspec.msgpack.decode(data, type=value_type)


def read_briefs(path: Path, incident: str | None = None) -> dict[str, list[RecordedBrief]]:
    """Return the stored briefs of one incident or of all, by incident key and oldest first."""
    found: dict[str, list[RecordedBrief]] = {}
    for _, key, it in read_details(path, DetailKind.BRIEF, RecordedBrief, incident):
        found.setdefault(key, []).append(it)
    return found
