"""Archiving of a ledger's oldest entries, and pruning of its oldest archives.

Only the process that writes the ledger may use this module. After any crash, each entry is in
exactly one place.
"""

import sqlite3
from contextlib import suppress

from engine.consensus.ledger import archives
from engine.consensus.ledger.archives import ArchiveFile, LedgerRowReader, StoredEntryRow
from engine.core.codec import encode

MAX_FREE_PAGES = 4096
"""Up to 16 MB of free pages stay in the SQLite file for reuse."""


def archive(shelf: LedgerRowReader, begins: int, last: int) -> bool:
    """Move the oldest ledger entries into one archive file. Return whether a file was written.

    Nothing happens unless the entries up to number ``last`` fill an archive. The caller also passes
    the entry number after which the ledger starts (``begins``).

    Raises:
        OSError, sqlite3.Error: The write failed, and nothing was moved.
    """
    before = max(shelf.archived, begins)
    if before + archives.ENTRIES_PER_ARCHIVE > last:
        return False
    archived = archives.write_archive(shelf.path, _next_archive_rows(shelf, before + 1))
    database = shelf.database
    # The archive is already synced, so it is safe to delete its entries from the ledger.
    with database:
        database.execute("BEGIN IMMEDIATE")
        database.execute("INSERT INTO archives VALUES (?, ?, ?)", archived)
        database.execute("DELETE FROM entries WHERE sequence_number <= ?", (archived.last,))
    _vacuum_if_sparse(database)
    return True


def _next_archive_rows(shelf: LedgerRowReader, first: int) -> list[StoredEntryRow]:
    """Return the rows for one archive, starting at entry ``first``."""
    rows: list[StoredEntryRow] = []
    size = 0
    for row in shelf.pages(first):
        size += len(row.entry)
        if rows and (
            size > archives.MAX_ENTRY_BYTES_PER_ARCHIVE or len(rows) == archives.ENTRIES_PER_ARCHIVE
        ):
            break
        rows.append(row)
    return rows


def _vacuum_if_sparse(database: sqlite3.Connection) -> None:
    """Shrink the SQLite file if it is mostly empty, as happens when a large ledger is first archived."""
    (pages,), (free,) = (
        database.execute(f"PRAGMA {name}").fetchone() for name in ("page_count", "freelist_count")
    )
    if free > max(MAX_FREE_PAGES, pages // 2):
        with suppress(
            sqlite3.OperationalError
        ):  # Another process is copying the file. Try next time.
            database.execute("VACUUM")


def prune_archives(shelf: LedgerRowReader, max_archives: int) -> int:
    """Delete the oldest ledger archives, keeping the given number. Return the number of entries deleted."""
    database = shelf.database
    rows = database.execute("SELECT first, last, file FROM archives ORDER BY first DESC").fetchall()
    gone = [ArchiveFile(*row) for row in rows[max_archives:]]
    if not gone:
        return 0
    last = gone[0].last
    begins = encode((last, shelf.rows(last, 1)[0].chain))
    with database:
        database.execute("BEGIN IMMEDIATE")
        database.execute("INSERT OR REPLACE INTO meta VALUES ('begins', ?)", (begins,))
        database.execute("DELETE FROM archives WHERE last <= ?", (last,))
    # Delete all archive files that the ledger no longer lists, including leftovers of a killed
    # process.
    for path in shelf.path.with_suffix(".archive").iterdir():
        if path.name[-12:].isdecimal() and int(path.name[-12:]) <= last:
            path.unlink()
    return last - gone[-1].first + 1
