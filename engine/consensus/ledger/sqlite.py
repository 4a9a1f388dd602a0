"""The SQLite ledger: an append-only hash chain of entries with their commit certificates.

Older entries are in archives next to the file (``engine.consensus.ledger.archives``), which is transparent to
readers. Receipt times are stored separately from the entries. They are for measurement only, and
the state machine never reads them.
"""

import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.commit_certificate import Seal
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs, SavedEpochState
from engine.consensus.ledger import archives, archiving, gaps
from engine.consensus.ledger.archives import LedgerRowReader, StoredEntryRow, open_ledger_readonly
from engine.core.clock import Clock, SystemClock
from engine.core.codec import Malformed, decode, encode
from engine.core.io.shared_files import checked_database
from engine.core.io.sqlite_files import apply_sqlite_limits, disk_error_message, is_disk_error
from engine.core.signing import Ed25519Verifier, Verifier
from engine.core.types import LedgerEntry

_SCHEMA = (
    """
CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS entries (
    sequence_number INTEGER PRIMARY KEY,
    entry BLOB NOT NULL,
    chain BLOB NOT NULL,
    received_ns INTEGER NOT NULL,
    received_ms INTEGER NOT NULL
) STRICT;
"""
    + archives.SCHEMA
)


_INSERT = (
    "INSERT INTO entries (sequence_number, chain, entry, received_ns, received_ms) "
    "VALUES (?, ?, ?, ?, ?)"
)


class LedgerDamaged(ValueError):
    """The ledger file is unusable. The message gives the file and the fix."""


class SqliteLedger:
    """The ledger of one replica or follower."""

    def __init__(
        self,
        path: Path,
        genesis: Genesis,
        *,
        clock: Clock | None = None,
        verifier: Verifier | None = None,
        detach_after_gap: bool = False,
    ) -> None:
        """Open the ledger at ``path`` for the cluster of ``genesis``, or create it.

        If ``detach_after_gap`` is true, a ledger with missing entries is accepted, and the entries
        after the gap are set aside (``engine.consensus.ledger.gaps``). Only the process that writes
        the ledger may set it.

        Raises:
            LedgerDamaged: The file is corrupt, tampered with, from another cluster, or not writable.
        """
        self._path = path
        self._genesis = genesis
        self._committee = Committee(genesis, verifier or Ed25519Verifier())
        self._clock = clock or SystemClock()
        try:
            with ExitStack() as on_failure:
                self._database = sqlite3.connect(checked_database(path), isolation_level=None)
                on_failure.callback(self._database.close)
                apply_sqlite_limits(self._database, archives.MAX_ROW_BYTES)
                self._database.execute("PRAGMA journal_mode=WAL")
                self._database.execute("PRAGMA synchronous=NORMAL")
                self._database.executescript(_SCHEMA)
                self._check_genesis()
                self._shelf = LedgerRowReader(path, self._database)
                if detach_after_gap:
                    self._detach()
                self._epochs = self._check_head()
                self._has_detached = gaps.has_detached(self._database)
                on_failure.pop_all()
        except sqlite3.DatabaseError as error:
            if is_disk_error(error):
                raise LedgerDamaged(disk_error_message(path, error)) from None
            raise self._damaged(f"SQLite error: {error}") from None
        self._stored_epochs = self._epochs.kept()
        """The epoch state as stored in the file. A failed append rolls back to it."""

    def _detach(self) -> None:
        try:
            gap = gaps.first_gap(self._shelf)
            (last,) = self._database.execute("SELECT max(sequence_number) FROM entries").fetchone()
            # The epochs before the gap can be computed only if the ledger starts at the first
            # entry.
            if gap is not None and (last or 0) > gap.last and not self.begins[0]:
                gaps.detach(self._shelf, gap, Epochs(self._committee))
        except Malformed as error:
            raise self._damaged(str(error)) from None

    def _damaged(self, why: str) -> LedgerDamaged:
        return LedgerDamaged(
            f"{self._path}: this ledger cannot be used: {why}. Move it away, and it will "
            "be fetched again from the other agents."
        )

    def _check_genesis(self) -> None:
        encoded = encode(self._genesis)
        self._database.execute("INSERT OR IGNORE INTO meta VALUES ('genesis', ?)", (encoded,))
        (kept,) = self._database.execute("SELECT value FROM meta WHERE name='genesis'").fetchone()
        if kept != encoded:
            raise self._damaged("it belongs to another cluster")

    def _check_head(self) -> Epochs:
        begins = self.begins
        below = max(self._shelf.archived, begins[0])
        count, last = self._database.execute(
            "SELECT count(*), coalesce(max(sequence_number), ?) FROM entries", (below,)
        ).fetchone()
        if count != last - below:
            raise self._damaged(
                f"it has {below + count} entries, but the last one is number {last}"
            )
        if last == begins[0]:
            return Epochs(self._committee, head=begins, kept=self._kept())
        row, previous = self._rows(last, 1)[0], self.chain_at(last - 1)
        entry, chain = self._decode(row.entry), row.chain
        epochs = Epochs(self._committee, head=(last, chain), kept=self._kept())
        fits = previous is not None and epochs.follows(previous, entry, chain)
        if entry.sequence_number != last or not fits:
            raise self._damaged(f"entry {last} does not match the hash chain")
        return epochs

    def _kept(self) -> SavedEpochState:
        row = self._database.execute("SELECT value FROM meta WHERE name='epochs'").fetchone()
        try:
            return SavedEpochState() if row is None else decode(row[0], SavedEpochState)
        except Malformed as error:
            raise self._damaged(f"its epoch state is invalid: {error}") from None

    def _decode(self, blob: bytes) -> LedgerEntry:
        try:
            return decode(blob, LedgerEntry)
        except Malformed as error:
            raise self._damaged(str(error)) from None

    # --- EntryStore ----------------------------------------------------------------------------

    def append(
        self, entries: Sequence[LedgerEntry], received_ns: int, received_ms: int | None = None
    ) -> None:
        """Append the next entries in one transaction. ``received_ms`` is Unix time and defaults to now.

        Raises:
            ValueError: The entries are not next in sequence.
            sqlite3.Error: The write failed. The head has not moved, so the call can be retried.
        """
        head = self._epochs.head
        for number, entry in enumerate(entries, head[0] + 1):
            if entry.sequence_number != number:
                raise ValueError(
                    f"{self._path}: entry {entry.sequence_number} cannot follow {number - 1}"
                )
        if received_ms is None:
            received_ms = self._clock.unix_ms()
        revision, kept, has_detached = self._epochs.revision, self._stored_epochs, False
        try:
            with self._database:
                self._database.execute("BEGIN IMMEDIATE")
                for entry in entries:
                    self._epochs.take(entry)
                    row = (*self._epochs.head, encode(entry), received_ns, received_ms)
                    self._database.execute(_INSERT, row)
                if self._epochs.revision != revision:
                    # Store the epoch state in the same transaction as the entry that changed it.
                    kept = self._epochs.kept()
                    self._database.execute(
                        "INSERT OR REPLACE INTO meta VALUES ('epochs', ?)", (encode(kept),)
                    )
                if self._has_detached:
                    has_detached = gaps.release(self._database, self._epochs.head[0])
        except BaseException:
            self._epochs = Epochs(self._committee, head=head, kept=self._stored_epochs)
            raise
        self._stored_epochs, self._has_detached = kept, has_detached

    def sync(self) -> None:
        """Flush all appended entries to disk."""
        # A commit in this mode syncs SQLite's WAL, including all earlier commits.
        self._database.execute("PRAGMA synchronous=FULL")
        try:
            self._database.execute(
                "INSERT OR REPLACE INTO meta VALUES ('synced', ?)", (encode(self._epochs.head[0]),)
            )
        finally:
            self._database.execute("PRAGMA synchronous=NORMAL")

    def read(self, first: int, limit: int) -> Sequence[LedgerEntry]:
        """Return up to ``limit`` entries, starting at sequence number ``first``.

        Raises:
            LedgerDamaged: An archive is missing or corrupt. All other read methods can raise this too.
        """
        return [self._decode(row.entry) for row in self._rows(first, limit)]

    def read_rows(self, first: int, limit: int) -> list[tuple[int, bytes, bytes, int]]:
        """Return up to ``limit`` undecoded rows, starting at entry ``first``.

        Each row has the number, the encoded entry, the chain digest and the receipt time in Unix
        milliseconds.
        """
        rows = self._rows(first, limit)
        return [(row.number, row.entry, row.chain, row.received_ms) for row in rows]

    def _rows(self, first: int, limit: int) -> list[StoredEntryRow]:
        try:
            return self._shelf.rows(first, limit)
        except Malformed as error:
            raise LedgerDamaged(f"{self._path}: {error}") from None

    def chain_at(self, number: int) -> bytes | None:
        """Return the ledger's running hash after entry ``number``, or None if it lacks that entry."""
        begins = self.begins
        if number == begins[0]:
            return begins[1]
        rows = self._rows(number, 1) if number > 0 else []
        return rows[0].chain if rows and rows[0].number == number else None

    @property
    def begins(self) -> tuple[int, bytes]:
        """The entry number after which this ledger starts, usually 0, and the running hash at that point."""
        row = self._database.execute("SELECT value FROM meta WHERE name='begins'").fetchone()
        return (0, self._genesis.cluster) if row is None else decode(row[0], tuple[int, bytes])

    def begin_after(self, head: tuple[int, bytes], kept: SavedEpochState) -> None:
        """Make this empty ledger continue from a snapshot instead of starting at the first entry.

        The caller passes the snapshot's last entry number and ledger hash, and its epoch state.

        Raises:
            ValueError: The ledger is not empty.
        """
        if self.head[0]:
            raise ValueError(
                f"{self._path}: the ledger is not empty: it ends at entry {self.head[0]}"
            )
        with self._database:
            self._database.execute("BEGIN IMMEDIATE")
            for name, value in (("begins", head), ("epochs", kept)):
                self._database.execute(
                    "INSERT OR REPLACE INTO meta VALUES (?, ?)", (name, encode(value))
                )
        self._epochs, self._stored_epochs = Epochs(self._committee, head=head, kept=kept), kept

    def archive(self, last: int) -> bool:
        """Move the oldest entries into one archive file. Return whether a file was written.

        Nothing happens unless the entries up to number ``last`` fill an archive. Each call writes
        at most one archive, so that it does not block for long.

        Raises:
            OSError, sqlite3.Error: The write failed, and nothing was moved.
        """
        return archiving.archive(self._shelf, self.begins[0], last)

    def forget(self, max_archives: int) -> int:
        """Delete the oldest archives, keeping the given number. Return the number of entries deleted.

        Use this only if the full history is not needed. The ledger then starts after the deleted entries.
        """
        return archiving.prune_archives(self._shelf, max_archives)

    @property
    def path(self) -> Path:
        """The path of the SQLite file."""
        return self._path

    @property
    def head(self) -> tuple[int, bytes]:
        """The last entry's sequence number and the ledger's hash; ``(0, cluster ID)`` if it is empty."""
        return self._epochs.head

    @property
    def epochs(self) -> Epochs:
        """The epochs up to this ledger's last entry, which determine the valid signing keys."""
        return self._epochs

    # --- reading the whole ledger -----------------------------------------------------------------

    @property
    def genesis(self) -> Genesis:
        """The initial configuration (genesis) of this ledger's cluster."""
        return self._genesis

    def read_all(self, first: int = 1) -> Iterator[LedgerEntry]:
        """Yield all entries in order, starting at entry ``first``."""
        for entry, _ in self.read_stamped(first):
            yield entry

    def read_stamped(self, first: int = 1) -> Iterator[tuple[LedgerEntry, int]]:
        """Yield all entries, starting at ``first``, each with its receipt time in Unix milliseconds."""
        # Read in pages, so that the caller may append while iterating.
        while rows := self._rows(first, 256):
            for row in rows:
                yield self._decode(row.entry), row.received_ms
            first = rows[-1].number + 1

    # --- entries after a gap ---------------------------------------------------------------------

    def next_detached(self, first: int) -> StoredEntryRow | None:
        """Return the first entry from number ``first`` on that is set aside behind a gap, or None.

        The entry is not verified.
        """
        return gaps.next_detached(self._database, first) if self._has_detached else None

    # --- the seal --------------------------------------------------------------------------------

    def keep_seal(self, seal: Seal) -> None:
        """Store a quorum's signed proof of where the ledger ends, replacing any older one."""
        self._database.execute("INSERT OR REPLACE INTO meta VALUES ('seal', ?)", (encode(seal),))

    @property
    def seal(self) -> Seal | None:
        """The newest signed proof of where the ledger ends, or None. Entries may have been added since."""
        row = self._database.execute("SELECT value FROM meta WHERE name='seal'").fetchone()
        return None if row is None else decode(row[0], Seal)

    def close(self) -> None:
        """Close the file."""
        self._database.close()


def open_ledger(path: Path, *, detach_after_gap: bool = False) -> SqliteLedger:
    """Open an existing ledger, using the initial cluster configuration (genesis) stored in it, unverified.

    Raises:
        LedgerDamaged: The file is missing or is not a ledger.
    """
    if not path.is_file():
        raise LedgerDamaged(f"{path}: no ledger found")
    try:
        with open_ledger_readonly(path) as (database, _):
            row = database.execute("SELECT value FROM meta WHERE name='genesis'").fetchone()
        if row is None:
            raise LedgerDamaged(f"{path}: this ledger has no genesis")
        return SqliteLedger(path, decode(row[0], Genesis), detach_after_gap=detach_after_gap)
    except (sqlite3.DatabaseError, Malformed) as error:
        if is_disk_error(error):
            raise LedgerDamaged(disk_error_message(path, error)) from None
        raise LedgerDamaged(f"{path}: the file is not a ledger: {error}") from None


def read_received(path: Path, first: int, limit: int = 256) -> list[tuple[LedgerEntry, int]]:
    """Return entries, starting at ``first``, with their receipt times (CLOCK_MONOTONIC, in ns).

    The file is opened read-only for this call, so another process may be writing the ledger.

    Raises:
        sqlite3.Error: The ledger does not exist yet or cannot be read.
    """
    with open_ledger_readonly(path) as (_, shelf):
        return [
            (decode(row.entry, LedgerEntry), row.received_ns) for row in shelf.rows(first, limit)
        ]
