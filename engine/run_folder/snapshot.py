"""One moment of a run's folder, whether its processes work meanwhile or not.

Ledgers are held still first and the rest is read after them, as if the machine had lost its power then:
whatever a ledger holds is certified in the votes of a quorum, and agents go on from that by themselves
(``docs/adr/0005``). A ledger that the votes have left behind would not do: then both are taken anew.
"""

import os
import sqlite3
import stat
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from engine.codec import Malformed
from engine.consensus.effects import Settled
from engine.consensus.vote_frames import MAGIC, DamagedAt, parsed
from engine.run_folder.contents import is_temporary, kind_of

SQLITE = b"SQLite format 3\0"
TRIES = 100
"""Agents settle a checkpoint every few seconds at most, and both are read within milliseconds."""
HELD_BYTES = 1 << 20
"""Files up to this size are read at once with the votes; larger ones when their turn comes."""

Pages = Callable[[int], None]
"""Hears how many bytes have been copied since it was told last."""


class Moment(NamedTuple):
    """What a run's folder held at one moment."""

    databases: Mapping[str, sqlite3.Connection]
    """By path in the folder; each goes on seeing what it held then."""
    read: Mapping[str, bytes]
    large: tuple[str, ...]
    """Files that are written once, or whose end may be cut off."""
    size: int
    """Bytes of all of it."""


def files_below(root: Path) -> Iterator[tuple[str, int]]:
    """Path in the folder and size of every file in it; sockets and links are none."""
    for folder, _, names in os.walk(root):
        for name in sorted(names):
            path = Path(folder, name)
            try:
                found = path.lstat()
            except FileNotFoundError:
                continue  # It was replaced meanwhile.
            if stat.S_ISREG(found.st_mode):
                yield path.relative_to(root).as_posix(), found.st_size


def kept_files(root: Path) -> list[str]:
    """What a backup of the folder holds: all but what is remade by itself."""
    return [
        path
        for path, _ in files_below(root)
        if not is_temporary(path) and ((kind := kind_of(path)) is None or kind.in_backup)
    ]


@contextmanager
def hold(root: Path) -> Generator[Moment]:
    """One moment of the run's folder ``root``, for as long as it takes to copy it.

    Raises:
        Malformed: a file of it is damaged, or its agents never stood still for long enough.
    """
    for _ in range(TRIES):
        with ExitStack() as held:
            moment = _look(root, held)
            if not _left_behind(moment):
                yield moment
                return
    raise Malformed(f"{root}: its agents are too busy to be backed up; try again in a minute")


def _ledgers_first(root: Path) -> Iterator[str]:
    """Yield the ledgers, and list the other files only then: a ledger may name an archive that is a moment old."""
    yield from (name for name in kept_files(root) if name.endswith("/ledger.sqlite"))
    yield from (name for name in kept_files(root) if not name.endswith("/ledger.sqlite"))


def _look(root: Path, held: ExitStack) -> Moment:
    databases: dict[str, sqlite3.Connection] = {}
    others: list[str] = []
    size = 0
    # What was done is read after what was decided: nothing that a ledger holds is missing then.
    for name in _ledgers_first(root):
        with (root / name).open("rb") as file:
            is_database = file.read(len(SQLITE)) == SQLITE
        if is_database:
            databases[name] = _still(root / name)
            held.callback(databases[name].close)
            size += size_of(databases[name])
        else:
            others.append(name)
    read: dict[str, bytes] = {}
    large: list[str] = []
    for name in others:
        length = (root / name).stat().st_size
        if length <= HELD_BYTES or name.endswith("/votes"):
            read[name] = (root / name).read_bytes()
            length = len(read[name])
        else:
            large.append(name)
        size += length
    return Moment(databases, read, tuple(large), size)


def _still(path: Path) -> sqlite3.Connection:
    """A connection that goes on seeing what the file at ``path`` holds now."""
    try:
        database = sqlite3.connect(path.absolute().as_uri() + "?mode=rw", uri=True)
        database.execute("PRAGMA query_only=ON")
        database.execute("BEGIN")
        database.execute("SELECT count(*) FROM sqlite_schema").fetchone()
    except sqlite3.DatabaseError as error:
        raise Malformed(f"{path}: {error}; a backup would hold a damaged file") from None
    return database


def size_of(database: sqlite3.Connection) -> int:
    """Bytes of what it sees."""
    (pages,), (page,) = (
        database.execute(f"PRAGMA {name}").fetchone() for name in ("page_count", "page_size")
    )
    return int(pages) * int(page)


def _left_behind(moment: Moment) -> bool:
    """Whether an agent's votes rest on entries that its ledger did not have yet."""
    for name, data in moment.read.items():
        folder, _, file = name.rpartition("/")
        ledger = moment.databases.get(f"{folder}/ledger.sqlite")
        if file != "votes" or ledger is None:
            continue
        try:
            records, _ = parsed(data) if data.startswith(MAGIC) else ((), 0)
        except DamagedAt:
            continue  # Its agent says so when it starts; the others are worth a backup.
        settled = [it.checkpoint.sequence_number for it in records if isinstance(it, Settled)]
        (last,) = ledger.execute("SELECT max(sequence_number) FROM entries").fetchone()
        if max(settled, default=0) > (last or 0):
            return True
    return False


def copy_database(source: sqlite3.Connection, target: Path, told: Pages) -> None:
    """Write what ``source`` sees into a new SQLite file, whole."""
    (page,) = source.execute("PRAGMA page_size").fetchone()
    left: list[int] = []

    def progress(_status: int, remaining: int, total: int) -> None:
        before = left[-1] if left else total
        left[:] = [remaining]
        told((before - remaining) * page)

    copy = sqlite3.connect(target)
    try:
        source.backup(copy, pages=2048, progress=progress)
    finally:
        copy.close()
