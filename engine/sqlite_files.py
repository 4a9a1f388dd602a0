"""SQLite files that somebody else may have written, opened to be read: none takes more memory than one of its rows may."""

import sqlite3
from collections.abc import Generator
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import quote


@contextmanager
def reading(path: Path, most: int) -> Generator[sqlite3.Connection]:
    """The file at ``path`` as it is at one moment; others may write to it meanwhile.

    Raises:
        sqlite3.Error: it cannot be read, computes what it says, or has a row of over ``most`` bytes.
    """
    address = f"file:{quote(str(path.absolute()))}?mode=ro"
    with closing(sqlite3.connect(address, uri=True, isolation_level=None)) as database:
        bound(database, most)
        database.execute("BEGIN")
        yield database


def is_disk_error(error: BaseException) -> bool:
    """Check whether SQLite failed because the disk is full or failing, rather than because the file is damaged."""
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF
    return code in {sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR}


def disk_error_message(path: Path, error: BaseException) -> str:
    """Return the message for a file that could not be opened because of its disk."""
    return f"{path}: cannot write the file: {error}. Free space on its disk or repair the disk, and keep the file."


def bound(database: sqlite3.Connection, most: int) -> None:
    """Have no row of over ``most`` bytes read or written, and nothing that is no plain table.

    Raises:
        sqlite3.Error: there is a view or a trigger, which might never come to an end.
    """
    database.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, most)
    other = database.execute(
        "SELECT type, name FROM sqlite_schema WHERE type IN ('view', 'trigger') LIMIT 1"
    ).fetchone()
    if other is not None:
        raise sqlite3.DatabaseError(
            f"it has a {other[0]}, {other[1]!r:.80}, and no program of ours makes one"
        )
