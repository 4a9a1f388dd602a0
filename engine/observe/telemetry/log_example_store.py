"""The SQLite file of redacted log examples, stored next to the engine's ledger.

Only lines that an incident cites are written. Each incident has its own copy, so that a later line
with the same template, about another file or user, does not change an earlier postmortem.
"""

import sqlite3
from pathlib import Path

import msgspec
import structlog

from engine.core.io.sqlite_files import (
    open_or_recreate_database,
    open_sqlite_readonly,
    recreate_database,
)
from engine.observe.telemetry.log_examples import LogExample

FILE_NAME = "log-examples.sqlite"
MAX_EXAMPLES = 1_000
"""Maximum number of rows; the oldest are deleted. A row is about 1 kB, at most ``MAX_ROW_BYTES``."""
MAX_ROW_BYTES = 48 * 1_024
MAX_PER_INCIDENT = 32
_SCHEMA = """
PRAGMA secure_delete = ON;
CREATE TABLE IF NOT EXISTS examples (
    id INTEGER PRIMARY KEY,
    incident TEXT NOT NULL,
    service TEXT NOT NULL,
    template TEXT NOT NULL,
    example BLOB NOT NULL,
    UNIQUE (incident, service, template)
);
"""

log = structlog.get_logger()


class LogExampleStore:
    """Stores the redacted log lines that incidents cite in SQLite. A write error loses one line only."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._db: sqlite3.Connection | None = None

    def save(self, incident: str, example: LogExample) -> bool:
        """Store ``example`` for ``incident``, in place of one with the same service and template.

        Return False if it could not be written.
        """
        try:
            if self._db is None or not self._path.exists():
                self.close()
                self._db = open_or_recreate_database(self._path, _SCHEMA)
            try:
                _insert(self._db, incident, example)
            except sqlite3.OperationalError:
                raise
            except sqlite3.DatabaseError:
                self._db = recreate_database(self._db, self._path, _SCHEMA)
                _insert(self._db, incident, example)
        except (sqlite3.Error, OSError) as error:
            log.warning("log_example_not_stored", path=str(self._path), error=str(error))
            self.close()
            return False
        return True

    def close(self) -> None:
        """Close the file. The next ``save`` opens it again."""
        if self._db is not None:
            self._db.close()
            self._db = None


def _insert(db: sqlite3.Connection, incident: str, example: LogExample) -> None:
    db.execute(
        "INSERT OR REPLACE INTO examples (incident, service, template, example) VALUES (?, ?, ?, ?)",
        (incident, example.service, example.template, msgspec.json.encode(example)),
    )
    db.execute(
        "DELETE FROM examples WHERE id <= (SELECT MAX(id) FROM examples) - ?", (MAX_EXAMPLES,)
    )


def read_examples(path: Path, incident: str) -> list[LogExample]:
    """Return the sample log lines stored for ``incident``, oldest first.

    The list is empty if the file is missing or damaged.
    """
    query = "SELECT example FROM examples WHERE incident = ? ORDER BY id LIMIT ?"
    try:
        with open_sqlite_readonly(path, MAX_ROW_BYTES) as db:
            rows = db.execute(query, (incident, MAX_PER_INCIDENT))
            return [msgspec.json.decode(blob, type=LogExample) for (blob,) in rows]
    except sqlite3.Error, msgspec.DecodeError, TypeError:
        return []


def read_all_examples(path: Path) -> list[LogExample]:
    """Return the sample log lines of all incidents, oldest first, or none if the file is unusable."""
    try:
        with open_sqlite_readonly(path, MAX_ROW_BYTES) as db:
            rows = db.execute("SELECT example FROM examples ORDER BY id LIMIT ?", (MAX_EXAMPLES,))
            return [msgspec.json.decode(blob, type=LogExample) for (blob,) in rows]
    except sqlite3.Error, msgspec.DecodeError, TypeError:
        return []
