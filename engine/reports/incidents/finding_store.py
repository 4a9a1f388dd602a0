"""The SQLite file with the texts of each incident's findings, stored next to the engine's ledger."""

import sqlite3
from pathlib import Path

import msgspec
import structlog

from engine.core.io.sqlite_files import (
    open_or_recreate_database,
    open_sqlite_readonly,
    recreate_database,
)
from engine.migrations import stored_rows
from engine.stream.findings import ShownFinding

FILE_NAME = "finding-texts.sqlite"
MAX_ROWS = 2_000
"""Maximum number of rows; the oldest are deleted. A row is about 2 kB, at most ``MAX_ROW_BYTES``."""
MAX_ROW_BYTES = 56 * 1_024
_SCHEMA = """
PRAGMA secure_delete = ON;
CREATE TABLE IF NOT EXISTS findings (
    id INTEGER PRIMARY KEY,
    incident TEXT NOT NULL,
    finding TEXT NOT NULL,
    texts BLOB NOT NULL,
    UNIQUE (incident, finding)
);
"""

log = structlog.get_logger()


class StoredFinding(msgspec.Struct, frozen=True):
    """One health check finding of an incident, both as first reported and at its most severe."""

    first: ShownFinding
    """The state that notifications show, so that a changing number does not edit them."""
    worst: ShownFinding


class FindingStore:
    """Stores the text of each health check finding, by incident."""

    def __init__(self, ledger: Path) -> None:
        """Use the findings file next to the given ledger file. It is created by the first ``save``."""
        self._path = ledger.with_name(FILE_NAME)
        self._db: sqlite3.Connection | None = None

    def save(self, incident: str, finding: StoredFinding) -> bool:
        """Store or update a finding of ``incident``. Return False if it could not be written."""
        try:
            if self._db is None or not self._path.exists():
                self.close()
                self._db = open_or_recreate_database(self._path, _SCHEMA)
                stored_rows.migrate(self._db, stored_rows.FINDING_TEXTS)
            try:
                _upsert(self._db, incident, finding)
            except sqlite3.OperationalError:
                raise
            except sqlite3.DatabaseError:
                self._db = recreate_database(self._db, self._path, _SCHEMA)
                _upsert(self._db, incident, finding)
        except (sqlite3.Error, OSError) as error:
            log.warning("finding_not_stored", path=str(self._path), error=str(error))
            self.close()
            return False
        return True

    def close(self) -> None:
        """Close the file. The next ``save`` opens it again."""
        if self._db is not None:
            self._db.close()
            self._db = None


def _upsert(db: sqlite3.Connection, incident: str, finding: StoredFinding) -> None:
    db.execute(
        "INSERT INTO findings (incident, finding, texts) VALUES (?, ?, ?) "
        "ON CONFLICT (incident, finding) DO UPDATE SET texts = excluded.texts",
        (incident, finding.first.id, msgspec.json.encode(finding)),
    )
    db.execute("DELETE FROM findings WHERE id <= (SELECT MAX(id) FROM findings) - ?", (MAX_ROWS,))


def read_findings(ledger: Path) -> dict[str, list[StoredFinding]]:
    """Return the findings that are stored next to ``ledger`` by incident, oldest first.

    The result is empty if the file is missing or damaged.
    """
    found: dict[str, list[StoredFinding]] = {}
    try:
        with open_sqlite_readonly(ledger.with_name(FILE_NAME), MAX_ROW_BYTES) as db:
            stored_rows.read_as_migrated(db, stored_rows.FINDING_TEXTS)
            query = "SELECT incident, texts FROM findings ORDER BY id LIMIT ?"
            for incident, blob in db.execute(query, (MAX_ROWS,)):
                texts = msgspec.json.decode(blob, type=StoredFinding)
                found.setdefault(incident, []).append(texts)
    except sqlite3.Error, msgspec.DecodeError, TypeError:
        return {}
    return found


def read_worst_findings(ledger: Path) -> dict[str, list[ShownFinding]]:
    """Return the findings that are stored next to ``ledger`` at their worst, by incident."""
    return {key: [it.worst for it in stored] for key, stored in read_findings(ledger).items()}
