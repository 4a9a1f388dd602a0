"""A ledger in a SQLite file: entries with their commit certificates, chained, append-only.

The older ones are in archives beside it (``engine.ledger.archives``), which nobody who reads it notices.

Receipt stamps stand in a column of their own: they serve measurement, and no fold reads them.
"""

import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

from engine.clock import Clock, SystemClock
from engine.cluster.genesis import Genesis
from engine.codec import Malformed, decode, encode
from engine.consensus.commit_certificate import Seal
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs, Kept
from engine.ledger import archives, gaps, shelving
from engine.ledger.archives import Row, Shelf, looking_at
from engine.signing import Ed25519Verifier, Verifier
from engine.sqlite_files import bound, disk_error_message, is_disk_error
from engine.vocabulary import Entry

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
    """A ledger file that cannot be used; the message names the file and the remedy."""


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
        """Open the ledger of the founding ``genesis`` in the file ``path``, or begin it there.

        With ``detach_after_gap``, a ledger with a gap is opened and ends before the gap (``engine.ledger.gaps``).
        Only the process that writes the ledger may ask for that.

        Raises:
            LedgerDamaged: the file is torn, tampered with, of another cluster, or cannot be written.
        """
        self._path = path
        self._genesis = genesis
        self._committee = Committee(genesis, verifier or Ed25519Verifier())
        self._clock = clock or SystemClock()
        try:
            with ExitStack() as on_failure:
                self._database = sqlite3.connect(path, isolation_level=None)
                on_failure.callback(self._database.close)
                bound(self._database, archives.ROW_BYTES)
                self._database.execute("PRAGMA journal_mode=WAL")
                self._database.execute("PRAGMA synchronous=NORMAL")
                self._database.executescript(_SCHEMA)
                self._check_genesis()
                self._shelf = Shelf(path, self._database)
                if detach_after_gap:
                    self._detach()
                self._epochs = self._check_head()
                self._has_detached = gaps.has_detached(self._database)
                on_failure.pop_all()
        except sqlite3.DatabaseError as error:
            if is_disk_error(error):
                raise LedgerDamaged(disk_error_message(path, error)) from None
            raise self._damaged(f"SQLite says: {error}") from None
        self._stored_epochs = self._epochs.kept()
        """The epochs as the file has them: what a failed append goes back to."""

    def _detach(self) -> None:
        try:
            gap = gaps.first_gap(self._shelf)
            (last,) = self._database.execute("SELECT max(sequence_number) FROM entries").fetchone()
            # The epochs before the gap can only be computed from the first entry on.
            if gap is not None and (last or 0) > gap.last and not self.begins[0]:
                gaps.detach(self._shelf, gap, Epochs(self._committee))
        except Malformed as error:
            raise self._damaged(str(error)) from None

    def _damaged(self, why: str) -> LedgerDamaged:
        return LedgerDamaged(
            f"{self._path}: this ledger cannot be used: {why}; "
            "move it away, and it is fetched again from the other agents"
        )

    def _check_genesis(self) -> None:
        encoded = encode(self._genesis)
        self._database.execute("INSERT OR IGNORE INTO meta VALUES ('genesis', ?)", (encoded,))
        (kept,) = self._database.execute("SELECT value FROM meta WHERE name='genesis'").fetchone()
        if kept != encoded:
            raise self._damaged("it is of another cluster")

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
            raise self._damaged(f"entry {last} does not fit the chain")
        return epochs

    def _kept(self) -> Kept:
        row = self._database.execute("SELECT value FROM meta WHERE name='epochs'").fetchone()
        try:
            return Kept() if row is None else decode(row[0], Kept)
        except Malformed as error:
            raise self._damaged(f"its epochs: {error}") from None

    def _decode(self, blob: bytes) -> Entry:
        try:
            return decode(blob, Entry)
        except Malformed as error:
            raise self._damaged(str(error)) from None

    # --- EntryStore ----------------------------------------------------------------------------

    def append(
        self, entries: Sequence[Entry], received_ns: int, received_ms: int | None = None
    ) -> None:
        """Add the next entries, all or none of them. ``received_ms`` is Unix time, by default now.

        Raises:
            ValueError: they are not the next ones in sequence.
            sqlite3.Error: the write failed. The head has not moved, so the call can be repeated.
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
                    # What changes the epochs is remembered with its entry, or not at all.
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
        """Have everything that was appended on the disk."""
        # A commit in this mode syncs SQLite's own log, and so all that stands in it before.
        self._database.execute("PRAGMA synchronous=FULL")
        try:
            self._database.execute(
                "INSERT OR REPLACE INTO meta VALUES ('synced', ?)", (encode(self._epochs.head[0]),)
            )
        finally:
            self._database.execute("PRAGMA synchronous=NORMAL")

    def read(self, first: int, limit: int) -> Sequence[Entry]:
        """Up to ``limit`` entries from sequence number ``first`` on.

        Raises:
            LedgerDamaged: they are in an archive that is missing or damaged; so with all that reads.
        """
        return [self._decode(row.entry) for row in self._rows(first, limit)]

    def read_rows(self, first: int, limit: int) -> list[tuple[int, bytes, bytes, int]]:
        """Up to ``limit`` rows from number ``first`` on, as they are kept.

        Each is the number, the encoded entry, its chain digest, and the Unix milliseconds of its
        receipt.
        """
        rows = self._rows(first, limit)
        return [(row.number, row.entry, row.chain, row.received_ms) for row in rows]

    def _rows(self, first: int, limit: int) -> list[Row]:
        try:
            return self._shelf.rows(first, limit)
        except Malformed as error:
            raise LedgerDamaged(f"{self._path}: {error}") from None

    def chain_at(self, number: int) -> bytes | None:
        """The chain digest after entry ``number``; None where there is no such entry."""
        begins = self.begins
        if number == begins[0]:
            return begins[1]
        rows = self._rows(number, 1) if number > 0 else []
        return rows[0].chain if rows and rows[0].number == number else None

    @property
    def begins(self) -> tuple[int, bytes]:
        """The entry after which it begins, and the chain digest there: no entry, for most."""
        row = self._database.execute("SELECT value FROM meta WHERE name='begins'").fetchone()
        return (0, self._genesis.cluster) if row is None else decode(row[0], tuple[int, bytes])

    def begin_after(self, head: tuple[int, bytes], kept: Kept) -> None:
        """Have this empty ledger go on after ``head``, whose epochs are ``kept``.

        Raises:
            ValueError: it has entries.
        """
        if self.head[0]:
            raise ValueError(f"{self._path}: it goes on after entry {self.head[0]}")
        with self._database:
            self._database.execute("BEGIN IMMEDIATE")
            for name, value in (("begins", head), ("epochs", kept)):
                self._database.execute(
                    "INSERT OR REPLACE INTO meta VALUES (?, ?)", (name, encode(value))
                )
        self._epochs, self._stored_epochs = Epochs(self._committee, head=head, kept=kept), kept

    def archive(self, last: int) -> bool:
        """Move the oldest entries out of the file, if there are enough of them up to ``last``.

        One archive at a time, so that nobody waits for long; whether there was one.

        Raises:
            OSError, sqlite3.Error: the disk takes no more; nothing was moved.
        """
        return shelving.archive(self._shelf, self.begins[0], last)

    def forget(self, most: int) -> int:
        """Keep the ``most`` newest archives; how many entries have gone with the others.

        For whoever need not keep them: the ledger then begins after what is gone.
        """
        return shelving.forget(self._shelf, most)

    @property
    def path(self) -> Path:
        """The file."""
        return self._path

    @property
    def head(self) -> tuple[int, bytes]:
        """Sequence number and chain digest of the last entry; ``(0, cluster)`` when empty."""
        return self._epochs.head

    @property
    def epochs(self) -> Epochs:
        """Whose signatures count, by epoch, as far as this ledger goes."""
        return self._epochs

    # --- reading it whole ----------------------------------------------------------------------

    @property
    def genesis(self) -> Genesis:
        """The constitution this ledger begins with."""
        return self._genesis

    def read_all(self, first: int = 1) -> Iterator[Entry]:
        """Every entry from number ``first`` on, in order."""
        for entry, _ in self.read_stamped(first):
            yield entry

    def read_stamped(self, first: int = 1) -> Iterator[tuple[Entry, int]]:
        """Every entry from number ``first`` on with the Unix milliseconds of its receipt."""
        # In pages: whoever reads may append meanwhile.
        while rows := self._rows(first, 256):
            for row in rows:
                yield self._decode(row.entry), row.received_ms
            first = rows[-1].number + 1

    # --- entries after a gap ---------------------------------------------------------------------

    def next_detached(self, first: int) -> Row | None:
        """Return the first entry from number ``first`` on that waits behind a gap. It is not verified."""
        return gaps.next_detached(self._database, first) if self._has_detached else None

    # --- the seal --------------------------------------------------------------------------------

    def keep_seal(self, seal: Seal) -> None:
        """Keep a quorum's word that the ledger ends at its head; replaces an older one."""
        self._database.execute("INSERT OR REPLACE INTO meta VALUES ('seal', ?)", (encode(seal),))

    @property
    def seal(self) -> Seal | None:
        """The newest seal, which may be older than the head."""
        row = self._database.execute("SELECT value FROM meta WHERE name='seal'").fetchone()
        return None if row is None else decode(row[0], Seal)

    def close(self) -> None:
        """Close the file."""
        self._database.close()


def open_ledger(path: Path, *, detach_after_gap: bool = False) -> SqliteLedger:
    """The existing ledger in a file, with the genesis that it names itself: trust nothing yet.

    Raises:
        LedgerDamaged: the file is missing, or is no ledger.
    """
    if not path.is_file():
        raise LedgerDamaged(f"{path}: there is no ledger here")
    try:
        with looking_at(path) as (database, _):
            row = database.execute("SELECT value FROM meta WHERE name='genesis'").fetchone()
        if row is None:
            raise LedgerDamaged(f"{path}: this ledger has no genesis")
        return SqliteLedger(path, decode(row[0], Genesis), detach_after_gap=detach_after_gap)
    except (sqlite3.DatabaseError, Malformed) as error:
        if is_disk_error(error):
            raise LedgerDamaged(disk_error_message(path, error)) from None
        raise LedgerDamaged(f"{path}: this is no ledger: {error}") from None


def read_received(path: Path, first: int, limit: int = 256) -> list[tuple[Entry, int]]:
    """Entries from number ``first`` on with their receipt stamps (CLOCK_MONOTONIC ns).

    For whoever watches the ledger that another process writes: opens it read-only for this look.

    Raises:
        sqlite3.Error: there is no ledger yet, or it cannot be read.
    """
    with looking_at(path) as (_, shelf):
        return [(decode(row.entry, Entry), row.received_ns) for row in shelf.rows(first, limit)]
