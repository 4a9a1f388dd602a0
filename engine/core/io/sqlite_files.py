"""Opening of SQLite files: read-only with a limit on the row size, or for writing with a check for damage.

A damaged file that can be rebuilt is moved aside. It is never deleted, and never moved because its
disk is full, failing or read-only.
"""

import sqlite3
import zlib
from collections.abc import Callable, Generator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from urllib.parse import quote

import structlog

from engine.core.io.shared_files import checked_database

DAMAGED_SUFFIX = ".damaged"
_CONTENT_CODES = {0, sqlite3.SQLITE_ERROR, sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB}
"""The result codes that are about a file's content. An error of Python's driver has the code 0."""
_ROW_ERRORS = (ValueError, TypeError, LookupError, zlib.error)
"""What decoding a damaged row raises."""

log = structlog.get_logger()


@contextmanager
def open_sqlite_readonly(path: Path, max_bytes: int) -> Generator[sqlite3.Connection]:
    """Open a consistent, read-only view of an SQLite file. Other processes may keep writing to the file.

    Raises:
        sqlite3.Error: The file is unreadable, has a view or trigger, or has a row over the given size limit.
    """
    address = f"file:{quote(str(checked_database(path).absolute()))}?mode=ro"
    with closing(sqlite3.connect(address, uri=True, isolation_level=None)) as database:
        apply_sqlite_limits(database, max_bytes)
        database.execute("BEGIN")
        yield database


def is_disk_error(error: BaseException) -> bool:
    """Check whether SQLite failed because the file cannot be written, rather than because it is damaged."""
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF
    return code in {
        sqlite3.SQLITE_FULL,
        sqlite3.SQLITE_IOERR,
        sqlite3.SQLITE_READONLY,
        sqlite3.SQLITE_CANTOPEN,
    }


def disk_error_message(path: Path, error: BaseException) -> str:
    """Return the error message for an SQLite file whose disk is full or failing."""
    return f"{path}: cannot write the file: {error}. Free space on its disk or repair the disk, and keep the file."


def apply_sqlite_limits(database: sqlite3.Connection, max_bytes: int) -> None:
    """Limit rows to the given number of bytes, and reject a database that has views or triggers.

    Raises:
        sqlite3.Error: The database has a view or a trigger, which might never terminate.
    """
    database.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, max_bytes)
    other = database.execute(
        "SELECT type, name FROM sqlite_schema WHERE type IN ('view', 'trigger') LIMIT 1"
    ).fetchone()
    if other is not None:
        raise sqlite3.DatabaseError(
            f"it contains the {other[0]} {other[1]!r:.80}, which Incident Commander never creates"
        )


def check_integrity(path: Path) -> None:
    """Read every page of the SQLite file at ``path``, if it exists.

    Raises:
        sqlite3.Error: The file is damaged or cannot be read.
    """
    if not path.exists():
        return
    with closing(sqlite3.connect(checked_database(path))) as database:
        (result,) = database.execute("PRAGMA integrity_check(1)").fetchone()
    if result != "ok":
        raise sqlite3.DatabaseError("database disk image is malformed")


def is_damage(error: BaseException) -> bool:
    """Check whether an error shows that a file's content is invalid, and not that access to it failed."""
    if isinstance(error, sqlite3.Error):
        return getattr(error, "sqlite_errorcode", 0) & 0xFF in _CONTENT_CODES
    if isinstance(error.__context__, sqlite3.Error | OSError):
        return is_damage(error.__context__)
    return isinstance(error, _ROW_ERRORS)


def open_rebuildable[Store](
    path: Path, open_store: Callable[[], Store], *, check: bool = True
) -> Store:
    """Return the result of ``open_store``, after moving the file at ``path`` aside if it is damaged.

    ``open_store`` must decode every row without which the store cannot work. Without ``check``, the
    other pages are not read, which suits a large file.

    Raises:
        sqlite3.Error, OSError: The file cannot be read, written or renamed.
    """
    checked_database(path)
    try:
        if check:
            check_integrity(path)
        return open_store()
    except (sqlite3.Error, *_ROW_ERRORS) as error:
        if not is_damage(error) or not path.exists():
            raise
        move_aside(path)
    return open_store()


def move_aside(path: Path) -> None:
    """Rename a damaged SQLite file to ``NAME.damaged``, which replaces an earlier such file."""
    aside = path.with_suffix(DAMAGED_SUFFIX)
    # Files without their database are those of an interrupted move, and stay.
    is_replacing = aside.exists()
    # The WAL goes first, or SQLite would replay it into a new file after a crash between the steps.
    for suffix in ("-wal", "-shm", "-journal", ""):
        target = aside.with_name(aside.name + suffix)
        if is_replacing:
            target.unlink(missing_ok=True)
        with suppress(FileNotFoundError):
            path.with_name(path.name + suffix).rename(target)
    log.warning("damaged_file_moved", file=str(path), to=aside.name)


def open_or_recreate_database(path: Path, schema: str, *, check: bool = True) -> sqlite3.Connection:
    """Open a rebuildable SQLite file in autocommit mode. See ``open_rebuildable``."""
    return open_rebuildable(path, partial(connect_unsynced, path, schema), check=check)


def recreate_database(
    connection: sqlite3.Connection, path: Path, schema: str
) -> sqlite3.Connection:
    """Close ``connection``, move its damaged file aside and return a connection to an empty one."""
    connection.close()
    move_aside(path)
    return connect_unsynced(path, schema)


def connect_unsynced(path: Path, schema: str) -> sqlite3.Connection:
    """Open or create a private SQLite file whose last writes a power failure may lose."""
    if not checked_database(path).exists():
        path.touch(mode=0o600)
    connection = sqlite3.connect(path, isolation_level=None)
    try:
        connection.execute("PRAGMA journal_mode=WAL")
        connection.execute("PRAGMA synchronous=OFF")
        connection.executescript(schema)
    except BaseException:
        connection.close()
        raise
    return connection
