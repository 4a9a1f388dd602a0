"""Archives of a ledger's older entries: compressed, write-once files in a directory next to it.

The ledger's SQLite file lists its archives. One transaction both registers an archive and deletes
its entries from the SQLite file, so after any crash each entry is in exactly one place.
"""

import re
import shutil
import sqlite3
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.consensus.ledger.compressed import BoundedDecompressor, compress_bytes
from engine.core.codec import MAX_FRAME_BYTES, Malformed
from engine.core.io.files import PRIVATE, fsync_directory, replace_file
from engine.core.io.sqlite_files import open_sqlite_readonly

ENTRIES_PER_ARCHIVE = 1024
"""Number of entries per archive: about half a megabyte, compressed in the time of a few decisions."""
MAX_BYTES = 64 << 20
"""Maximum uncompressed size of an archive.

With 60 agents, each entry has 9 kB of signatures, and most batches are smaller than that.
"""
MAX_ENTRY_BYTES_PER_ARCHIVE = MAX_BYTES // 2
"""Maximum total size of the entries written to one archive. Large entries mean fewer per archive."""
MAX_ROWS = 1024
"""Maximum number of entries in any archive."""
MAX_ROW_BYTES = 2 * MAX_FRAME_BYTES
"""Maximum size of a ledger row. No entry is larger than a frame."""
SCHEMA = """
CREATE TABLE IF NOT EXISTS archives (
    first INTEGER PRIMARY KEY,
    last INTEGER NOT NULL,
    file TEXT NOT NULL
) STRICT;
"""


class StoredEntryRow(NamedTuple):
    """One ledger entry as it is stored, with the ledger's hash after it and its receipt times."""

    number: int
    entry: bytes
    """The encoded entry."""
    chain: bytes
    """The chain digest after the entry."""
    received_ns: int
    received_ms: int


class ArchiveFile(NamedTuple):
    """The entry range and file name of one archive."""

    first: int
    last: int
    file: str
    """The archive's path, relative to the ledger's directory."""


_NUMBERS = {0xCC: 1, 0xCD: 2, 0xCE: 4, 0xCF: 8}
_BYTES = {0xC4: 1, 0xC5: 2, 0xC6: 4}
_LISTS = {0xDC: 2, 0xDD: 4}
"""By MessagePack type byte, the number of following bytes that hold the value or the length."""
_FILE = re.compile(r"[^/]+\.archive/\d{12}-\d{12}")


def write_archive(ledger: Path, rows: Sequence[StoredEntryRow]) -> ArchiveFile:
    """Durably write ``rows`` as a new archive of the ledger file ``ledger``."""
    directory = ledger.with_suffix(".archive")
    directory.mkdir(mode=0o700, exist_ok=True)
    fsync_directory(directory.parent)
    first, last = rows[0].number, rows[-1].number
    path = directory / f"{first:012d}-{last:012d}"
    replace_file(path, compress_bytes(msgspec.msgpack.encode(rows)), mode=PRIVATE, durable=True)
    return ArchiveFile(first, last, f"{directory.name}/{path.name}")


def read_archive(ledger: Path, archived: ArchiveFile) -> tuple[StoredEntryRow, ...]:
    """Read the entries of one archive.

    Raises:
        Malformed: The archive is missing or corrupt. The message explains which files to copy.
    """
    path = ledger.parent / archived.file
    count = archived.last - archived.first + 1
    if not _FILE.fullmatch(archived.file) or not 1 <= count <= MAX_ROWS:
        raise Malformed(f"{archived.file!r} is not a valid ledger archive")
    try:
        with path.open("rb") as file:
            rows = _rows_in(BoundedDecompressor(file, MAX_BYTES), count)
    except OSError as error:
        raise Malformed(
            f"cannot read {archived.file} ({error.strerror}), which holds entries "
            f"{archived.first} to {archived.last}. The directory {path.parent.name} is "
            f"part of this ledger: copy it to {path.parent.parent} too"
        ) from None
    except Malformed as error:
        raise Malformed(f"{path} is damaged ({error}); use another copy") from None
    if [row.number for row in rows] != list(range(archived.first, archived.last + 1)):
        raise Malformed(f"{path} is damaged (it holds the wrong entries); use another copy")
    return rows


def _rows_in(packed: BoundedDecompressor, count: int) -> tuple[StoredEntryRow, ...]:
    """Parse the ``count`` MessagePack rows of an archive as a stream, to avoid a second copy in memory."""
    if _length(packed, _LISTS) != count:
        raise Malformed("its number of entries does not match the ledger")
    rows = tuple(_row(packed) for _ in range(count))
    packed.end()
    return rows


def _row(packed: BoundedDecompressor) -> StoredEntryRow:
    if _length(packed, _LISTS) != len(StoredEntryRow._fields):
        raise Malformed("an entry has the wrong number of fields")
    number, entry = _length(packed, _NUMBERS), packed.take(_length(packed, _BYTES))
    chain = packed.take(_length(packed, _BYTES))
    return StoredEntryRow(
        number, entry, chain, _length(packed, _NUMBERS), _length(packed, _NUMBERS)
    )


def _length(packed: BoundedDecompressor, forms: Mapping[int, int]) -> int:
    """Read the next MessagePack integer, or the length of the next byte string or array."""
    lead = packed.take(1)[0]
    if lead in forms:
        return int.from_bytes(packed.take(forms[lead]), "big")
    if forms is _NUMBERS and lead < 0x80:
        return lead
    if forms is _LISTS and lead & 0xF0 == 0x90:
        return lead & 0x0F
    raise Malformed("it contains data that is not a ledger entry")


def copy_archives(source: Path, target: Path) -> None:
    """Copy a ledger's archive files next to an earlier copy of that ledger."""
    directory = source.with_suffix(".archive")
    if directory.is_dir():
        shutil.copytree(directory, target.parent / directory.name, dirs_exist_ok=True)


class LedgerRowReader:
    """Reads a ledger's rows from both its archives and its SQLite file."""

    def __init__(self, path: Path, database: sqlite3.Connection) -> None:
        """Read the ledger file ``path`` through the open connection ``database``."""
        self.path = path
        self.database = database
        self._open: tuple[ArchiveFile, tuple[StoredEntryRow, ...]] | None = None
        """The most recently read archive, cached because reads are sequential."""
        named = "SELECT name FROM sqlite_schema WHERE name = 'archives'"
        self._has_archives = database.execute(named).fetchone() is not None

    @property
    def archived(self) -> int:
        """The number of the last archived entry, or 0 if there is none."""
        if not self._has_archives:
            return 0
        (last,) = self.database.execute("SELECT coalesce(max(last), 0) FROM archives").fetchone()
        return int(last)

    def rows(self, first: int, limit: int) -> list[StoredEntryRow]:
        """Return up to ``limit`` rows, starting at entry ``first``.

        Raises:
            Malformed: An archive is missing or corrupt.
        """
        found: list[StoredEntryRow] = []
        while len(found) < limit and (archived := self._archive_with(first)) is not None:
            skipped = max(0, first - archived.first)
            found += self._rows_in(archived)[skipped : skipped + limit - len(found)]
            first = found[-1].number + 1
        rows = self.database.execute(
            "SELECT sequence_number, entry, chain, received_ns, received_ms FROM entries "
            "WHERE sequence_number >= ? ORDER BY sequence_number LIMIT ?",
            (first, limit - len(found)),
        )
        return [*found, *map(StoredEntryRow._make, rows)]

    def _archive_with(self, number: int) -> ArchiveFile | None:
        """Return the archive that contains entry ``number``, or else the first one after it."""
        if not self._has_archives:
            return None
        row = self.database.execute(
            "SELECT first, last, file FROM archives WHERE last >= ? ORDER BY first LIMIT 1",
            (number,),
        ).fetchone()
        return None if row is None else ArchiveFile(*row)

    def _rows_in(self, archived: ArchiveFile) -> tuple[StoredEntryRow, ...]:
        if self._open is None or self._open[0] != archived:
            self._open = archived, read_archive(self.path, archived)
        return self._open[1]

    def pages(self, first: int = 1) -> Iterator[StoredEntryRow]:
        """Yield all rows starting at entry ``first``. The caller may append entries while iterating.

        Raises:
            Malformed: An archive is missing or corrupt.
        """
        while rows := self.rows(first, 256):
            yield from rows
            first = rows[-1].number + 1


@contextmanager
def open_ledger_readonly(path: Path) -> Generator[tuple[sqlite3.Connection, LedgerRowReader]]:
    """Open a consistent, read-only view of a ledger. Other processes may keep writing to it.

    Raises:
        sqlite3.Error: The ledger does not exist or cannot be read.
    """
    with open_sqlite_readonly(path, MAX_ROW_BYTES) as database:
        yield database, LedgerRowReader(path, database)
