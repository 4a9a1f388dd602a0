"""Detection of gaps in a stored ledger, and storage of the later entries until a gap is filled.

The entries after a gap cannot be applied. They move to the table ``detached`` with their receipt
times, so the ledger ends before the gap. The follower fetches the missing entries from the agents
and then verifies and appends the detached ones.
"""

import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from engine.consensus.epochs import Epochs
from engine.consensus.ledger.archives import LedgerRowReader, StoredEntryRow, open_ledger_readonly
from engine.core.codec import Malformed, decode, encode
from engine.core.types import LedgerEntry

_COLUMNS = "sequence_number, entry, chain, received_ns, received_ms"
_SCHEMA = """
CREATE TABLE IF NOT EXISTS detached (
    sequence_number INTEGER PRIMARY KEY,
    entry BLOB NOT NULL,
    chain BLOB NOT NULL,
    received_ns INTEGER NOT NULL,
    received_ms INTEGER NOT NULL
) STRICT
"""


class Gap(NamedTuple):
    """Consecutive entries that a ledger lacks although it has later ones."""

    first: int
    last: int

    def __str__(self) -> str:
        """Return the gap as a clause for a message."""
        if self.first == self.last:
            return f"entry {self.first} is missing"
        return f"entries {self.first} to {self.last} are missing"


def find_gap(path: Path) -> Gap | None:
    """Return the first gap in the ledger at ``path``. Reads no entries, and works while the ledger is written.

    Raises:
        sqlite3.Error, Malformed: the file is not a readable ledger.
    """
    with open_ledger_readonly(path) as (_, shelf):
        return first_gap(shelf)


def first_gap(shelf: LedgerRowReader) -> Gap | None:
    """Return the first range of missing entries in a ledger's SQLite file, or None.

    Entries that were set aside because of an earlier gap count as present.
    """
    query = "SELECT sequence_number FROM entries"
    if has_detached(shelf.database):
        query += " UNION SELECT sequence_number FROM detached"
    due = _last_before_table(shelf) + 1
    for (number,) in shelf.database.execute(f"{query} ORDER BY 1"):
        if number > due:
            return Gap(due, number - 1)
        due = max(due, number + 1)
    return None


def missing_archives(path: Path) -> list[tuple[Gap, Path]]:
    """Return the archive files that the ledger at ``path`` lists and that do not exist.

    Raises:
        sqlite3.Error: the file is not a readable ledger.
    """
    with open_ledger_readonly(path) as (database, shelf):
        if not shelf.archived:
            return []
        listed = database.execute("SELECT first, last, file FROM archives ORDER BY first")
        files = [(Gap(first, last), path.parent / file) for first, last, file in listed]
    return [(gap, file) for gap, file in files if not file.is_file()]


def _last_before_table(shelf: LedgerRowReader) -> int:
    row = shelf.database.execute("SELECT value FROM meta WHERE name = 'begins'").fetchone()
    return max(shelf.archived, 0 if row is None else decode(row[0], tuple[int, bytes])[0])


def all_entries(shelf: LedgerRowReader, epochs: Epochs) -> Iterator[LedgerEntry]:
    """Yield every entry of a ledger, and check that none is missing.

    The given epoch tracker must not have processed any entries yet.

    Raises:
        Malformed: An entry is missing, cannot be decoded or does not fit the hash chain.
    """
    yield from _chained_entries(shelf, epochs)
    if has_detached(shelf.database):
        raise Malformed(str(first_gap(shelf) or "the engine is still fetching missing entries"))


def _chained_entries(
    shelf: LedgerRowReader, epochs: Epochs, last: int | None = None
) -> Iterator[LedgerEntry]:
    """Yield stored ledger entries, checking their sequence numbers and the hash chain.

    Reading starts after the last entry that the tracker ``epochs`` has processed, and stops after
    entry ``last``.
    """
    for row in shelf.pages(epochs.head[0] + 1):
        if last is not None and row.number > last:
            return
        number = epochs.head[0] + 1
        if row.number > number:
            raise Malformed(str(Gap(number, row.number - 1)))
        if type(row.entry) is not bytes:
            raise Malformed(f"entry {number} is not stored as bytes")
        entry = decode(row.entry, LedgerEntry)
        if entry.sequence_number != number:
            raise Malformed(
                f"found entry {entry.sequence_number} where entry {number} was expected"
            )
        epochs.take(entry)
        if epochs.head[1] != row.chain:
            raise Malformed(f"entry {number}: the stored hash does not match the hash chain")
        yield entry


def detach(shelf: LedgerRowReader, gap: Gap, epochs: Epochs) -> None:
    """Move the entries after ``gap`` to the table ``detached``, so that the ledger ends before the gap.

    This takes one transaction. The given epoch tracker must not have processed any entries yet.

    Raises:
        Malformed: The entries before the gap are damaged.
        sqlite3.Error: The write failed; nothing has changed.
    """
    # Recompute the epochs: the stored ones are those of the last entry, and may lack a change in
    # the gap.
    for _ in _chained_entries(shelf, epochs, gap.first - 1):
        pass
    database = shelf.database
    with database:
        database.execute("BEGIN IMMEDIATE")
        database.execute(_SCHEMA)
        database.execute(
            f"INSERT OR IGNORE INTO detached SELECT {_COLUMNS} FROM entries "  # noqa: S608
            "WHERE sequence_number > ?",
            (gap.last,),
        )
        database.execute("DELETE FROM entries WHERE sequence_number > ?", (gap.last,))
        database.execute(
            "INSERT OR REPLACE INTO meta VALUES ('epochs', ?)", (encode(epochs.kept()),)
        )


def has_detached(database: sqlite3.Connection) -> bool:
    """Check whether any ledger entries are set aside because entries before them are missing."""
    query = "SELECT 1 FROM sqlite_schema WHERE name = 'detached'"
    return database.execute(query).fetchone() is not None


def next_detached(database: sqlite3.Connection, first: int) -> StoredEntryRow | None:
    """Return the first entry from number ``first`` on that is set aside behind a gap, or None."""
    row = database.execute(
        f"SELECT {_COLUMNS} FROM detached WHERE sequence_number >= ? ORDER BY 1 LIMIT 1",  # noqa: S608
        (first,),
    ).fetchone()
    return None if row is None else StoredEntryRow._make(row)


def release(database: sqlite3.Connection, head: int) -> bool:
    """Delete the entries up to the given number from those that were set aside behind a gap in the ledger.

    Return whether any set-aside entries remain. This runs within the caller's transaction.
    """
    database.execute("DELETE FROM detached WHERE sequence_number <= ?", (head,))
    if next_detached(database, head) is not None:
        return True
    database.execute("DROP TABLE detached")
    return False
