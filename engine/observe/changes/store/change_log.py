"""The engine's change log: the changes of all machines with masked diffs, and their verdicts.

The file is an SQLite database in WAL mode, so commands can use it while the engine runs.
"""

import re
import sqlite3
from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from engine.core.codec import Malformed
from engine.core.io.shared_files import checked_database
from engine.core.io.sqlite_files import open_rebuildable, open_sqlite_readonly
from engine.core.redaction.values import mask_urls
from engine.core.types import ChangeKind, ChangeVerdict, Digest, Figure
from engine.migrations import stored_rows
from engine.observe.changes.model import Change, JudgedChange

MAX_ROW_BYTES = 1 << 20
"""An entry with the longest diff needs less than a tenth of this."""
DEFAULT_LIMIT = 100
MAX_PREFIX_MATCHES = 10
MIN_KEPT_MS = 30 * 86_400_000
"""Within this time, an entry loses its diff before any entry is deleted to keep the size limit."""
MAX_KEPT_MS = 400 * 86_400_000
DIFF_DROPPED = "(The diff was deleted to keep the change log within [changes] max_size_mb.)"
_PRUNED_AT_ONCE = 32
_MAX_INTEGER = (1 << 63) - 1
_ID_PREFIX = re.compile(r"[0-9a-f]{1,64}")

_SCHEMA = """
PRAGMA auto_vacuum=FULL;
PRAGMA journal_mode=WAL;
PRAGMA synchronous=NORMAL;
PRAGMA journal_size_limit=1048576;
CREATE TABLE IF NOT EXISTS changes (
    id TEXT PRIMARY KEY,
    service TEXT NOT NULL,
    at_ms INTEGER NOT NULL,
    change BLOB NOT NULL,
    is_described INTEGER NOT NULL,
    verdict TEXT,
    reason TEXT NOT NULL DEFAULT '',
    figures BLOB NOT NULL DEFAULT '[]',
    routes BLOB NOT NULL DEFAULT '{}',
    judged_ms INTEGER NOT NULL DEFAULT 0,
    reverted_ms INTEGER NOT NULL DEFAULT 0,
    diff TEXT NOT NULL
);
CREATE TABLE IF NOT EXISTS machines (
    node TEXT PRIMARY KEY,
    since_ms INTEGER NOT NULL,
    unreadable BLOB NOT NULL
);
CREATE TABLE IF NOT EXISTS rollbacks (
    id TEXT PRIMARY KEY,
    undone TEXT NOT NULL,
    at_ms INTEGER NOT NULL
);
CREATE INDEX IF NOT EXISTS changes_by_time ON changes (at_ms);
CREATE INDEX IF NOT EXISTS changes_by_service ON changes (service, at_ms);
"""
_SELECT = (
    "SELECT change, diff, verdict, reason, figures, routes, judged_ms,"
    " coalesce(nullif(reverted_ms, 0), (SELECT at_ms FROM rollbacks WHERE undone = changes.id), 0),"
    " id IN (SELECT id FROM rollbacks) FROM changes"
)
_NO_ROLLBACKS = "WITH rollbacks (id, undone, at_ms) AS (SELECT '', '', 0 WHERE 0) "
"""Stands in for the table that the file of an earlier release lacks."""


class ChangeCoverage(NamedTuple):
    """What the change log covers."""

    since_ms: int
    """When the first machine reported to the change log, or 0 if none has."""
    unreadable: tuple[str, ...]
    """One sentence for each thing whose changes could not be seen at the last report."""


def read_changes(
    path: Path,
    service: str = "",
    since_ms: int = 0,
    until_ms: int = _MAX_INTEGER,
    limit: int = DEFAULT_LIMIT,
) -> list[JudgedChange]:
    """Return the changes in a period, newest first, of one service or of all. A missing file has none.

    Raises:
        Malformed: The change log cannot be read.
    """
    where = "at_ms BETWEEN ? AND ?" + (" AND service = ?" if service else "")
    period = [max(0, min(it, _MAX_INTEGER)) for it in (since_ms, until_ms)]
    values = [*period, *([service] if service else []), max(0, min(limit, _MAX_INTEGER))]
    return _read(path, f"WHERE {where} ORDER BY at_ms DESC, rowid DESC LIMIT ?", values)


def find_changes(path: Path, prefix: str) -> list[JudgedChange]:
    """Return the changes whose hexadecimal id starts with ``prefix``. Several mean that it is ambiguous.

    Raises:
        Malformed: The change log cannot be read.
    """
    if not _ID_PREFIX.fullmatch(prefix := prefix.lower()):
        return []
    clause = "WHERE id >= ? AND id < ? ORDER BY at_ms DESC LIMIT ?"
    return _read(path, clause, [prefix, f"{prefix}g", MAX_PREFIX_MATCHES])


def read_coverage(path: Path) -> ChangeCoverage:
    """Return since when changes are recorded, and which changes cannot be seen.

    Raises:
        Malformed: The change log cannot be read.
    """
    with _reading(path):
        rows = _rows(path, "SELECT node, since_ms, unreadable FROM machines ORDER BY node")
        return ChangeCoverage(
            min((since_ms for _, since_ms, _ in rows), default=0),
            tuple(
                f"Node {node}: {it}" if node else it
                for node, _, unreadable in rows
                for it in msgspec.json.decode(unreadable, type=list[str])
            ),
        )


def _rows(path: Path, query: str, values: Sequence[object] = ()) -> list[Any]:
    try:
        path.stat()
    except FileNotFoundError:
        return []
    with open_sqlite_readonly(path, MAX_ROW_BYTES) as database:
        # The last object of the schema is missing while the engine creates the file.
        names = {name for (name,) in database.execute("SELECT name FROM sqlite_schema")}
        if "changes_by_service" not in names:
            return []
        stored_rows.read_as_migrated(database, stored_rows.CHANGE_LOG)
        prefix = "" if "rollbacks" in names else _NO_ROLLBACKS
        return database.execute(prefix + query, values).fetchall()


def _with_diff(change: Change, diff: str) -> Change:
    """Add a stored diff. Those of release 0.5 have the paths of URLs, which may be tokens."""
    kind = change.record.kind
    if "://" in diff and kind in (ChangeKind.ENVIRONMENT, ChangeKind.CONFIG, ChangeKind.UNIT):
        is_variable = kind is ChangeKind.ENVIRONMENT
        lines = (
            line[:1] + mask_urls(line[1:], is_variable=is_variable) for line in diff.split("\n")
        )
        diff = "\n".join(lines)
    return msgspec.structs.replace(change, diff=diff)


def _read(path: Path, clause: str, values: Sequence[object]) -> list[JudgedChange]:
    with _reading(path):
        rows = _rows(path, f"{_SELECT} {clause}", values)
        return [
            JudgedChange(
                change=_with_diff(msgspec.json.decode(change, type=Change), diff),
                verdict=ChangeVerdict(verdict) if verdict else None,
                reason=reason,
                figures=msgspec.json.decode(figures, type=tuple[Figure, ...]),
                routes=msgspec.json.decode(routes, type=dict[str, str]),
                judged_ms=judged_ms,
                reverted_ms=reverted_ms,
                is_rollback=bool(is_ours),
            )
            for change, diff, verdict, reason, figures, routes, judged_ms, reverted_ms, is_ours in rows
        ]


@contextmanager
def _reading(path: Path) -> Generator[None]:
    try:
        yield
    except (OSError, sqlite3.Error, ValueError, TypeError) as error:
        raise Malformed(
            f"{path}: cannot read the change log: {error}. Run the command as the engine's user, "
            "or restore a backup if the file is damaged."
        ) from None


class ChangeLog:
    """A connection that writes the change log. All methods may raise ``sqlite3.Error``."""

    def __init__(self, path: Path) -> None:
        """Open or create the file."""
        self._database = sqlite3.connect(checked_database(path), isolation_level=None)
        try:
            self._database.executescript(_SCHEMA)
            stored_rows.migrate(self._database, stored_rows.CHANGE_LOG)
        except sqlite3.Error:
            self._database.close()
            raise

    @property
    def writes(self) -> int:
        """The number of rows that this connection has changed."""
        return self._database.total_changes

    def add(self, change: Change, *, is_described: bool = True) -> None:
        """Store a change, or update the stored one. Its verdict stays, and so does a diff that ``change`` lacks.

        An entry that is not described was made from the ledger's record alone. It never replaces
        another entry.
        """
        self._database.execute(
            "INSERT INTO changes (id, service, at_ms, change, is_described, diff)"
            " VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (id) DO UPDATE"
            " SET change = excluded.change, is_described = 1,"
            " diff = CASE excluded.diff WHEN '' THEN diff ELSE excluded.diff END"
            " WHERE excluded.is_described AND (change != excluded.change OR NOT is_described"
            " OR excluded.diff NOT IN ('', diff))",
            (
                change.id.hex(),
                change.record.service,
                change.record.at_ms,
                msgspec.json.encode(msgspec.structs.replace(change, diff="")),
                is_described,
                change.diff,
            ),
        )

    def set_verdict(
        self,
        change: Digest,
        verdict: ChangeVerdict | None,
        reason: str,
        figures: Sequence[Figure],
        at_ms: int,
    ) -> None:
        """Store the agreed verdict on a change. ``at_ms`` is stored only if the verdict itself is new."""
        self._database.execute(
            "UPDATE changes SET verdict = :verdict, reason = :reason, figures = :figures,"
            " judged_ms = CASE WHEN verdict IS :verdict THEN judged_ms ELSE :at_ms END"
            " WHERE id = :id"
            " AND (verdict IS NOT :verdict OR reason != :reason OR figures != :figures)",
            {
                "id": change.hex(),
                "verdict": verdict and verdict.value,
                "reason": reason,
                "figures": msgspec.json.encode(figures),
                "at_ms": at_ms if verdict else 0,
            },
        )

    def set_reverted(self, change: Digest, at_ms: int) -> None:
        """Store when a change was undone, unless an earlier time is stored. 0 means that it is in effect again."""
        self._database.execute(
            "UPDATE changes SET reverted_ms = ?1 WHERE id = ?2 AND (reverted_ms = 0) != (?1 = 0)",
            (at_ms, change.hex()),
        )

    def set_rollback(self, change: Change, undone: Digest | None) -> None:
        """Store that the agents' rollback has made ``change``, and which change it keeps undone."""
        self._database.execute(
            "INSERT INTO rollbacks VALUES (?1, ?2, ?3)"
            " ON CONFLICT (id) DO UPDATE SET undone = ?2 WHERE undone != ?2",
            (change.id.hex(), undone.hex() if undone else "", change.record.at_ms),
        )

    def name_routes(self, change: Digest, routes: Mapping[str, str]) -> None:
        """Add the names of the routes that the figures of a change refer to by digest."""
        self._database.execute(
            "UPDATE changes SET routes = json_patch(routes, ?1)"
            " WHERE id = ?2 AND routes != json_patch(routes, ?1)",
            (msgspec.json.encode(routes).decode(), change.hex()),
        )

    def set_unreadable(self, node: str, unreadable: Sequence[str], now_ms: int) -> None:
        """Store what a machine's newest report lists as unreadable."""
        self._database.execute(
            "INSERT INTO machines VALUES (?1, ?2, ?3)"
            " ON CONFLICT (node) DO UPDATE SET unreadable = ?3 WHERE unreadable != ?3",
            (node, now_ms, msgspec.json.encode(unreadable)),
        )

    def prune(self, now_ms: int, max_bytes: int) -> None:
        """Keep the size limit. Entries older than 30 days go first, then the oldest diffs, then any entry."""
        delete = (
            "DELETE FROM changes WHERE id IN"
            " (SELECT id FROM changes WHERE at_ms < ? ORDER BY at_ms LIMIT ?)"
        )
        drop_diffs = (
            "UPDATE changes SET diff = ?1 WHERE id IN"
            " (SELECT id FROM changes WHERE length(diff) > length(?1) ORDER BY at_ms LIMIT ?2)"
        )
        self._database.execute(delete, (now_ms - MAX_KEPT_MS, -1))
        self._database.execute("DELETE FROM rollbacks WHERE id NOT IN (SELECT id FROM changes)")
        steps = ((delete, now_ms - MIN_KEPT_MS), (drop_diffs, DIFF_DROPPED), (delete, _MAX_INTEGER))
        for statement, value in steps:
            while used_bytes(self._database) > max_bytes:
                if not self._database.execute(statement, (value, _PRUNED_AT_ONCE)).rowcount:
                    break

    def close(self) -> None:
        """Close the connection."""
        self._database.close()


def open_change_log(path: Path) -> ChangeLog:
    """Open the change log for writing. A damaged file is renamed to ``*.damaged`` and replaced.

    Raises:
        sqlite3.Error: The file cannot be written.
        OSError: A damaged file cannot be renamed.
    """
    return open_rebuildable(path, lambda: ChangeLog(path))


def used_bytes(database: sqlite3.Connection) -> int:
    """Return the size of an SQLite database without its free pages."""
    pages, free, size = (
        database.execute(f"PRAGMA {it}").fetchone()[0]
        for it in ("page_count", "freelist_count", "page_size")
    )
    return int((pages - free) * size)
