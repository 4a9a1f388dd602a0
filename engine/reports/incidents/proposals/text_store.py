"""The SQLite file with the texts of proposals, stored next to the engine's ledger. No agent reads it."""

import sqlite3
from contextlib import closing
from pathlib import Path

import structlog

from engine.core.io.sqlite_files import open_or_recreate_database, open_sqlite_readonly
from engine.core.redaction import redact_example
from engine.outputs.notify.message import to_plain_line
from engine.reports.incidents.proposals.protocol import MAX_TEXT_CHARACTERS

FILE_NAME = "proposal-texts.sqlite"
MAX_ROWS = 1_000
"""Maximum number of texts. The oldest are deleted."""
MAX_ROW_BYTES = 8 * MAX_TEXT_CHARACTERS
_SCHEMA = """
PRAGMA secure_delete = ON;
CREATE TABLE IF NOT EXISTS texts (id INTEGER PRIMARY KEY, digest BLOB UNIQUE, text TEXT NOT NULL);
"""

log = structlog.get_logger()


def save_proposal_text(ledger: Path, digest: bytes, text: str) -> None:
    """Store ``text`` next to ``ledger``, redacted and as one line. A failure is only logged."""
    path = ledger.with_name(FILE_NAME)
    line = to_plain_line(redact_example(text), MAX_TEXT_CHARACTERS)
    try:
        with closing(open_or_recreate_database(path, _SCHEMA)) as db, db:
            db.execute("INSERT OR IGNORE INTO texts (digest, text) VALUES (?, ?)", (digest, line))
            db.execute("DELETE FROM texts WHERE id <= (SELECT MAX(id) FROM texts) - ?", (MAX_ROWS,))
    except (sqlite3.Error, OSError) as error:
        log.warning("proposal_text_not_stored", path=str(path), error=str(error))


def read_proposal_texts(ledger: Path) -> dict[bytes, str]:
    """Return the texts that are stored next to ``ledger`` by digest, or none if the file is unreadable."""
    try:
        with open_sqlite_readonly(ledger.with_name(FILE_NAME), MAX_ROW_BYTES) as db:
            rows = db.execute(
                "SELECT digest, text FROM texts ORDER BY id DESC LIMIT ?", (MAX_ROWS,)
            )
            return {digest: text for digest, text in rows if isinstance(text, str)}
    except sqlite3.Error:
        return {}
