"""The message trace: a size-limited record of the consensus messages that each agent received.

The trace is only for display and is not verified; the ledger is the source of truth. It is stored
in SQLite next to the ledger so that the UI can be replayed, and the oldest events are dropped.
"""

import sqlite3
from collections import deque
from collections.abc import Sequence
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.sqlite_files import (
    open_or_recreate_database,
    open_sqlite_readonly,
    recreate_database,
)
from engine.core.types import AgentId, AuthorId, TraceEvent

MAX_STORED_EVENTS = 200_000
"""Maximum number of stored events. About 20 MB: a few hundred incidents."""
HEARTBEAT = "status"
"""The kind of message that is only shown live. Storing it would cause most of the idle writes."""
MAX_RECENT = 2_000
"""Number of recent events kept in memory for the UI."""
MAX_TEXT_LENGTH = 80
"""Maximum length of a name or a reason. These values come from agents and are untrusted."""
MAX_NUMBER = (1 << 63) - 1
"""The largest integer that SQLite can store."""

ROW_BYTES = 64 << 10
"""Maximum size of one event's row, which holds only names, numbers and a short text."""
_SCHEMA = """
CREATE TABLE IF NOT EXISTS trace (
    id INTEGER PRIMARY KEY, sender TEXT NOT NULL, receiver TEXT NOT NULL, kind TEXT NOT NULL,
    view INTEGER NOT NULL, sequence_number INTEGER NOT NULL, digest BLOB NOT NULL,
    sent_ns INTEGER NOT NULL, received_ns INTEGER NOT NULL, refused TEXT NOT NULL
) STRICT;
"""
_READ = (
    "SELECT sender, receiver, kind, view, sequence_number, digest, sent_ns, received_ns, refused"
    " FROM trace WHERE id >= ? ORDER BY id LIMIT ?"
)


class MessageTrace:
    """Appends trace events to a SQLite file and drops the oldest."""

    def __init__(self, path: Path) -> None:
        """Open the trace at ``path``. A damaged file is replaced, since the trace is not evidence."""
        self._path = path
        self.recent: deque[TraceEvent] = deque(maxlen=MAX_RECENT)
        self.dropped = 0
        """Number of events that agents dropped before sending, or that could not be stored."""
        self._db = open_or_recreate_database(path, _SCHEMA)

    def add(self, events: Sequence[TraceEvent]) -> list[TraceEvent]:
        """Store trace events, given oldest first, with overlong fields truncated.

        Return the truncated events. Events that cannot be written to disk are counted as dropped.
        """
        bounded = [_bounded(event) for event in events]
        self.recent.extend(bounded)
        rows = [msgspec.structs.astuple(it) for it in bounded if it.refused or it.kind != HEARTBEAT]
        try:
            if rows:
                self._insert(rows)
        except sqlite3.OperationalError:
            self._lose(len(rows))
        except sqlite3.DatabaseError:
            self._lose(len(rows))
            self._db = recreate_database(self._db, self._path, _SCHEMA)
        return bounded

    def _lose(self, count: int) -> None:
        self.dropped += count
        if self._db.in_transaction:
            self._db.execute("ROLLBACK")

    def _insert(self, rows: Sequence[tuple[object, ...]]) -> None:
        self._db.execute("BEGIN")
        self._db.executemany(
            "INSERT INTO trace (sender, receiver, kind, view, sequence_number, digest, sent_ns,"
            " received_ns, refused) VALUES (?,?,?,?,?,?,?,?,?)",
            rows,
        )
        self._db.execute(
            "DELETE FROM trace WHERE id <= (SELECT MAX(id) FROM trace) - ?", (MAX_STORED_EVENTS,)
        )
        self._db.execute("COMMIT")

    def read(self, first: int, limit: int) -> list[TraceEvent]:
        """Return up to ``limit`` trace events, oldest first, starting at the given row ID."""
        return [_event(row) for row in self._db.execute(_READ, (first, limit))]

    def close(self) -> None:
        """Close the file."""
        self._db.close()


def read_trace(path: Path) -> Sequence[TraceEvent]:
    """Return all events in the trace at ``path``, oldest first. It is safe while an engine is writing.

    Raises:
        Malformed: The file is missing or damaged. The message names it.
    """
    try:
        with open_sqlite_readonly(path, ROW_BYTES) as database:
            return [_event(row) for row in database.execute(_READ, (0, MAX_STORED_EVENTS))]
    except sqlite3.DatabaseError as error:
        raise Malformed(f"{path}: not a valid message trace: {error}") from None


def _event(row: tuple[str, str, str, int, int, bytes, int, int, str]) -> TraceEvent:
    return TraceEvent(AgentId(AuthorId(row[0])), AgentId(AuthorId(row[1])), *row[2:])


def _bounded(event: TraceEvent) -> TraceEvent:
    """Return ``event`` with its untrusted fields truncated to fit a row."""
    return TraceEvent(
        sender=AgentId(AuthorId(event.sender[:MAX_TEXT_LENGTH])),
        receiver=AgentId(AuthorId(event.receiver[:MAX_TEXT_LENGTH])),
        kind=event.kind[:MAX_TEXT_LENGTH],
        view=_clamp(event.view),
        sequence_number=_clamp(event.sequence_number),
        digest=event.digest[:8],
        sent_ns=_clamp(event.sent_ns),
        received_ns=_clamp(event.received_ns),
        refused=event.refused[:MAX_TEXT_LENGTH],
    )


def _clamp(number: int) -> int:
    return max(-MAX_NUMBER, min(number, MAX_NUMBER))
