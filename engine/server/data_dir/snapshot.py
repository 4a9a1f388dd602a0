"""Takes a consistent snapshot of a data directory, even while its processes are running.

The ledgers are pinned first and the other files are read afterwards, as if the machine had lost
power at that moment. Everything in a ledger is backed by a quorum's votes, and agents recover from
that state by themselves (``docs/adr/0005``). If an agent's votes are ahead of its ledger, the
snapshot is taken again.
"""

import os
import sqlite3
import stat
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from engine.consensus.effects import StableCheckpointRecord
from engine.consensus.vote_frames import MAGIC, VoteGroupCorrupt, parse_vote_log
from engine.core.codec import Malformed
from engine.core.io.shared_files import checked_database, is_isolated, open_file, read_file
from engine.core.paths import EPOCH_CONFIGS_FILE_NAME, DataPaths
from engine.server.data_dir.contents import is_temporary, kind_of

SQLITE = b"SQLite format 3\0"
TRIES = 100
"""Maximum number of attempts. Checkpoints are at least seconds apart, and an attempt takes milliseconds."""
SMALL_FILE_BYTES = 1 << 20
"""Files up to this size are read immediately, with the votes. Larger ones are read when they are packed."""

CopyCallback = Callable[[int], None]
"""A callback that receives the number of bytes copied since its last call."""


class DataDirSnapshot(NamedTuple):
    """The contents of a data directory at one point in time."""

    databases: Mapping[str, sqlite3.Connection]
    """Open read transactions by relative path. Each keeps seeing the database as it was at the snapshot."""
    read: Mapping[str, bytes]
    large: tuple[str, ...]
    """Paths of large files that are read later. They are written once, or tolerate a truncated end."""
    size: int
    """The total size in bytes."""


def files_below(root: Path) -> Iterator[tuple[str, int]]:
    """Yield the relative path and size of every regular file below ``root``."""
    for directory, _, names in os.walk(root):
        for name in sorted(names):
            path = Path(directory, name)
            try:
                found = path.lstat()
            except FileNotFoundError:
                continue  # It was replaced meanwhile.
            if stat.S_ISREG(found.st_mode):
                yield path.relative_to(root).as_posix(), found.st_size


def files_to_back_up(root: Path) -> list[str]:
    """Return the files that belong in a backup: all except temporary and automatically recreated ones."""
    # With separate users, this is root's link to the engine's file.
    linked = (
        [EPOCH_CONFIGS_FILE_NAME]
        if is_isolated(root) and DataPaths(root).epoch_configs.exists()
        else []
    )
    return linked + [
        path
        for path, _ in files_below(root)
        if not is_temporary(path) and ((kind := kind_of(path)) is None or kind.in_backup)
    ]


@contextmanager
def open_snapshot(root: Path) -> Generator[DataDirSnapshot]:
    """Take a snapshot of the data directory ``root``, which stays valid inside the ``with`` block.

    Raises:
        Malformed: A file is damaged, or the agents were too busy for a consistent snapshot.
    """
    for _ in range(TRIES):
        with ExitStack() as held:
            moment = _take_snapshot(root, held)
            if not _votes_ahead_of_ledger(moment):
                yield moment
                return
    raise Malformed(
        f"{root}: the agents are too busy for a consistent backup; try again in a minute"
    )


def _ledgers_first(root: Path) -> Iterator[str]:
    """Yield the paths of the files to back up, with the ledgers first.

    The other files are listed only afterwards, because a ledger may refer to a newly written archive file.
    """
    yield from (name for name in files_to_back_up(root) if name.endswith("/ledger.sqlite"))
    yield from (name for name in files_to_back_up(root) if not name.endswith("/ledger.sqlite"))


def _take_snapshot(root: Path, held: ExitStack) -> DataDirSnapshot:
    databases: dict[str, sqlite3.Connection] = {}
    others: list[str] = []
    size = 0
    # Read the ledgers first, so that the other files contain everything that the ledgers refer to.
    for name in _ledgers_first(root):
        with open_file(root / name) as file:
            is_database = file.read(len(SQLITE)) == SQLITE
        if is_database:
            databases[name] = _open_read_transaction(root / name)
            held.callback(databases[name].close)
            size += size_of(databases[name])
        else:
            others.append(name)
    read: dict[str, bytes] = {}
    large: list[str] = []
    for name in others:
        length = (root / name).stat().st_size
        if length <= SMALL_FILE_BYTES or name.endswith("/votes"):
            read[name] = read_file(root / name)
            length = len(read[name])
        else:
            large.append(name)
        size += length
    return DataDirSnapshot(databases, read, tuple(large), size)


def _open_read_transaction(path: Path) -> sqlite3.Connection:
    """Open a read transaction that keeps seeing the database at ``path`` as it is now."""
    try:
        database = sqlite3.connect(
            checked_database(path).absolute().as_uri() + "?mode=rw", uri=True
        )
        database.execute("PRAGMA query_only=ON")
        database.execute("BEGIN")
        database.execute("SELECT count(*) FROM sqlite_schema").fetchone()
    except sqlite3.DatabaseError as error:
        raise Malformed(f"{path}: {error}; the backup would contain a damaged file") from None
    return database


def size_of(database: sqlite3.Connection) -> int:
    """Return the size in bytes of the database, as this connection sees it."""
    (pages,), (page,) = (
        database.execute(f"PRAGMA {name}").fetchone() for name in ("page_count", "page_size")
    )
    return int(pages) * int(page)


def _votes_ahead_of_ledger(moment: DataDirSnapshot) -> bool:
    """Check whether the snapshot is inconsistent: an agent's votes refer to entries its ledger lacks."""
    for name, data in moment.read.items():
        directory, _, file = name.rpartition("/")
        ledger = moment.databases.get(f"{directory}/ledger.sqlite")
        if file != "votes" or ledger is None:
            continue
        try:
            records, _ = parse_vote_log(data) if data.startswith(MAGIC) else ((), 0)
        except VoteGroupCorrupt:
            continue  # The agent reports this at startup. Back up the others anyway.
        settled = [
            it.checkpoint.sequence_number
            for it in records
            if isinstance(it, StableCheckpointRecord)
        ]
        (last,) = ledger.execute("SELECT max(sequence_number) FROM entries").fetchone()
        if max(settled, default=0) > (last or 0):
            return True
    return False


def copy_database(source: sqlite3.Connection, target: Path, on_progress: CopyCallback) -> None:
    """Copy the database, as ``source`` sees it, into the new SQLite file ``target``."""
    (page,) = source.execute("PRAGMA page_size").fetchone()
    left: list[int] = []

    def progress(_status: int, remaining: int, total: int) -> None:
        before = left[-1] if left else total
        left[:] = [remaining]
        on_progress((before - remaining) * page)

    copy = sqlite3.connect(target)
    try:
        source.backup(copy, pages=2048, progress=progress)
    finally:
        copy.close()
