"""Read-only access to untrusted SQLite files, with memory use limited by a maximum row size."""

import sqlite3
from collections.abc import Generator
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import quote

from engine.core.io.shared_files import checked_database


@contextmanager
def open_sqlite_readonly(path: Path, most: int) -> Generator[sqlite3.Connection]:
    """Open a consistent, read-only view of an SQLite file. Other processes may keep writing to the file.

    Raises:
        sqlite3.Error: The file is unreadable, has a view or trigger, or has a row over the given size limit.
    """
    address = f"file:{quote(str(checked_database(path).absolute()))}?mode=ro"
    with closing(sqlite3.connect(address, uri=True, isolation_level=None)) as database:
        apply_sqlite_limits(database, most)
        database.execute("BEGIN")
        yield database


def is_disk_error(error: BaseException) -> bool:
    """Check whether SQLite failed because the disk is full or failing, rather than because the file is damaged."""
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF
    return code in {sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR}


def disk_error_message(path: Path, error: BaseException) -> str:
    """Return the error message for an SQLite file whose disk is full or failing."""
    return f"{path}: cannot write the file: {error}. Free space on its disk or repair the disk, and keep the file."


def apply_sqlite_limits(database: sqlite3.Connection, most: int) -> None:
    """Limit rows to the given number of bytes, and reject a database that has views or triggers.

    Raises:
        sqlite3.Error: The database has a view or a trigger, which might never terminate.
    """
    database.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, most)
    other = database.execute(
        "SELECT type, name FROM sqlite_schema WHERE type IN ('view', 'trigger') LIMIT 1"
    ).fetchone()
    if other is not None:
        raise sqlite3.DatabaseError(
            f"it contains the {other[0]} {other[1]!r:.80}, which Incident Commander never creates"
        )
