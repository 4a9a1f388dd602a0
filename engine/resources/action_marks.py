"""What the hands on this machine remember on disk: each service's runs and values, and a mark for each action.

A mark is on disk before the effect and its outcome after it, so that nothing is done twice, whatever
died in between. SQLite with synchronous=FULL, as in ``engine.actuator.journal``.
"""

import sqlite3
from pathlib import Path

import msgspec

from engine.cluster.fleet_manifest import ReleaseChange
from engine.codec import Malformed, decode, encode
from engine.orchestrators.own_dials import Stood
from engine.ports import ActionKey, Report
from engine.resources.runs import KnownRun
from engine.sqlite_files import disk_error_message, is_disk_error
from engine.vocabulary import Adjust, Generation

MAX_MARKS = 10_000
"""The newest; a certificate is long over when its mark goes."""


class Mark(msgspec.Struct, frozen=True):
    """One action that was begun."""

    before: Generation | None
    """The run that was live then, or the last one."""
    was_alive: bool
    pid: int = 0
    """The command that carries it out; 0 where there is none, or none yet."""
    start: str = ""
    """When that process started, as the kernel names it."""
    report: Report | None = None
    """What came of it; None while nobody knows."""


class Lapse(msgspec.Struct, frozen=True):
    """Something that was turned for a while, and goes back by itself."""

    turned: Adjust
    due_ms: int
    """Unix milliseconds."""


class Remembered(msgspec.Struct, frozen=True):
    """One service."""

    run: KnownRun
    changes: tuple[ReleaseChange, ...]


_SCHEMA = """
CREATE TABLE IF NOT EXISTS services (name TEXT PRIMARY KEY, remembered BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS marks (
    certificate BLOB NOT NULL, step INTEGER NOT NULL, undo INTEGER NOT NULL, mark BLOB NOT NULL,
    PRIMARY KEY (certificate, step, undo)
) STRICT;
CREATE TABLE IF NOT EXISTS dials (
    service TEXT NOT NULL, knob TEXT NOT NULL, about TEXT NOT NULL, stood BLOB NOT NULL,
    PRIMARY KEY (service, knob, about)
) STRICT;
CREATE TABLE IF NOT EXISTS lapses (
    certificate BLOB NOT NULL, step INTEGER NOT NULL, lapse BLOB NOT NULL,
    PRIMARY KEY (certificate, step)
) STRICT;
"""


class Memory:
    """All of it in one file."""

    def __init__(self, path: Path) -> None:
        """Open the file at ``path``, making it if it is new.

        Raises:
            Malformed: it is something else.
        """
        self.folder = path.parent
        try:
            self._db = sqlite3.connect(path, isolation_level=None)
            self._db.execute("PRAGMA journal_mode=WAL")
            self._db.execute("PRAGMA synchronous=FULL")
            self._db.executescript(_SCHEMA)
        except sqlite3.DatabaseError as error:
            if is_disk_error(error):
                raise Malformed(disk_error_message(path, error)) from None
            raise Malformed(f"{path}: not what we remember: {error}; move it away") from None

    def close(self) -> None:
        """Close the file."""
        self._db.close()

    def services(self) -> dict[str, Remembered]:
        """What is known of each service; what an older program wrote otherwise is forgotten."""
        found = {}
        for name, data in self._db.execute("SELECT name, remembered FROM services"):
            try:
                found[str(name)] = decode(data, Remembered)
            except Malformed:
                continue
        return found

    def remember(self, service: str, remembered: Remembered) -> None:
        """Keep what is known of a service now."""
        self._db.execute(
            "INSERT OR REPLACE INTO services VALUES (?, ?)", (service, encode(remembered))
        )

    def mark(self, key: ActionKey) -> Mark | None:
        """The mark of an action; None when it was never begun."""
        found = self._db.execute(
            "SELECT mark FROM marks WHERE certificate=? AND step=? AND undo=?", _row(key)
        ).fetchone()
        return None if found is None else decode(found[0], Mark)

    def keep(self, key: ActionKey, mark: Mark) -> None:
        """Have ``mark`` on the disk."""
        self._db.execute(
            "INSERT INTO marks VALUES (?, ?, ?, ?)"
            " ON CONFLICT (certificate, step, undo) DO UPDATE SET mark=excluded.mark",
            (*_row(key), encode(mark)),
        )
        self._db.execute(
            "DELETE FROM marks WHERE rowid <= (SELECT MAX(rowid) FROM marks) - ?", (MAX_MARKS,)
        )

    def stood(self, dial: tuple[str, str, str]) -> tuple[Stood, ...]:
        """The values that a dial was seen to have; it is named by service, knob and whose it is."""
        found = self._db.execute(
            "SELECT stood FROM dials WHERE service=? AND knob=? AND about=?", dial
        ).fetchone()
        try:
            return () if found is None else decode(found[0], tuple[Stood, ...])
        except Malformed:
            return ()  # Another release wrote it otherwise.

    def keep_stood(self, dial: tuple[str, str, str], stood: tuple[Stood, ...]) -> None:
        """Keep which values a dial has had."""
        self._db.execute("INSERT OR REPLACE INTO dials VALUES (?, ?, ?, ?)", (*dial, encode(stood)))

    def lapses(self) -> dict[ActionKey, Lapse]:
        """What is turned for a while, by the action that did it."""
        found = {}
        for certificate, step, data in self._db.execute("SELECT * FROM lapses"):
            try:
                found[ActionKey(certificate, step)] = decode(data, Lapse)
            except Malformed:
                continue
        return found

    def keep_lapse(self, key: ActionKey, lapse: Lapse | None) -> None:
        """Have it on the disk that something goes back; None once it has."""
        place = key.certificate, key.step
        if lapse is None:
            self._db.execute("DELETE FROM lapses WHERE certificate=? AND step=?", place)
        else:
            self._db.execute(
                "INSERT OR REPLACE INTO lapses VALUES (?, ?, ?)", (*place, encode(lapse))
            )


def name_of(key: ActionKey) -> str:
    """What an orchestrator calls an action, where it can keep such a name."""
    return f"{key.certificate.hex()[:40]}-{key.step}{'-undo' if key.undo else ''}"


def _row(key: ActionKey) -> tuple[bytes, int, int]:
    return key.certificate, key.step, int(key.undo)
