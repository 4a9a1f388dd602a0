"""The local executors' on-disk state: process instances, parameter values and action records.

An action's record is written before the action runs and its outcome afterwards, so nothing runs
twice after a crash. SQLite runs with synchronous=FULL, as in ``engine.remediation.actuator.journal``.
"""

import sqlite3
from collections.abc import Container
from contextlib import suppress
from pathlib import Path

import msgspec

from engine.core.codec import Malformed, decode, encode
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.io.sqlite_files import check_integrity, disk_error_message, is_disk_error
from engine.core.types import InstanceId, SetParameter
from engine.observe.fleet.manifest import ReleaseChange
from engine.observe.platforms.custom_parameters import ObservedValue
from engine.remediation.resources.instances import KnownInstance

MAX_ACTION_RECORDS = 10_000
"""Number of recent records to keep. A certificate has long expired when its record is deleted."""


class StartedActionRecord(msgspec.Struct, frozen=True):
    """The record of an action that was started."""

    before: InstanceId | None
    """The process instance that was live when the action started, or else the last one."""
    was_alive: bool
    pid: int = 0
    """The PID of the command that executes the action, or 0 if there is none yet."""
    start: str = ""
    """The kernel's identifier for the start time of that process."""
    report: ExecutorReport | None = None
    """The outcome, or None while it is unknown."""


class ScheduledRevert(msgspec.Struct, frozen=True):
    """A temporary parameter change that is reverted automatically."""

    parameter_change: SetParameter = msgspec.field(name="turned")
    due_ms: int
    """When to revert the change, in Unix milliseconds."""


class StoredService(msgspec.Struct, frozen=True, omit_defaults=True):
    """The stored state of one service: its latest process instance and its release history."""

    run: KnownInstance
    changes: tuple[ReleaseChange, ...]
    is_from_fix: bool = False
    """Whether a fix started that instance."""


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


class ExecutorStore:
    """A SQLite file with the state of services, action records, parameter values and reverts."""

    def __init__(self, path: Path) -> None:
        """Open the store at ``path``, creating it if necessary.

        Raises:
            Malformed: The file is not such a store.
        """
        self.directory = path.parent
        try:
            check_integrity(path)
            self._db = sqlite3.connect(path, isolation_level=None)
            self._db.execute("PRAGMA journal_mode=WAL")
            self._db.execute("PRAGMA synchronous=FULL")
            self._db.executescript(_SCHEMA)
        except sqlite3.DatabaseError as error:
            if is_disk_error(error):
                raise Malformed(disk_error_message(path, error)) from None
            raise Malformed(
                f"{path}: invalid executor state: {error}. Move the file away."
            ) from None

    def close(self) -> None:
        """Close the file."""
        self._db.close()

    def services(self) -> dict[str, StoredService]:
        """Return the stored state of each service, skipping rows in an older format."""
        found = {}
        for name, data in self._db.execute("SELECT name, remembered FROM services"):
            try:
                found[str(name)] = decode(data, StoredService)
            except Malformed:
                continue
        return found

    def remember(self, service: str, remembered: StoredService) -> None:
        """Store the current state of a service."""
        self._db.execute(
            "INSERT OR REPLACE INTO services VALUES (?, ?)", (service, encode(remembered))
        )

    def keep_only(self, services: Container[str]) -> None:
        """Delete the state of all other services. On a full disk, a later call does that."""
        gone = [(it,) for it in self.services() if it not in services]
        with suppress(sqlite3.OperationalError):
            self._db.executemany("DELETE FROM dials WHERE service=?", gone)
            self._db.executemany("DELETE FROM services WHERE name=?", gone)

    def mark(self, key: ActionKey) -> StartedActionRecord | None:
        """Return the record of an action, or None if it was never started."""
        found = self._db.execute(
            "SELECT mark FROM marks WHERE certificate=? AND step=? AND undo=?", _row(key)
        ).fetchone()
        return None if found is None else decode(found[0], StartedActionRecord)

    def keep(self, key: ActionKey, mark: StartedActionRecord) -> None:
        """Store the record of an action."""
        self._db.execute(
            "INSERT INTO marks VALUES (?, ?, ?, ?)"
            " ON CONFLICT (certificate, step, undo) DO UPDATE SET mark=excluded.mark",
            (*_row(key), encode(mark)),
        )
        self._db.execute(
            "DELETE FROM marks WHERE rowid <= (SELECT MAX(rowid) FROM marks) - ?",
            (MAX_ACTION_RECORDS,),
        )

    def past_values(self, parameter_key: tuple[str, str, str]) -> tuple[ObservedValue, ...]:
        """Return the value history of a parameter, identified by service, kind and caller."""
        found = self._db.execute(
            "SELECT stood FROM dials WHERE service=? AND knob=? AND about=?", parameter_key
        ).fetchone()
        try:
            return () if found is None else decode(found[0], tuple[ObservedValue, ...])
        except Malformed:
            return ()  # Another release stored it in a different format.

    def keep_past_values(
        self, parameter_key: tuple[str, str, str], past_values: tuple[ObservedValue, ...]
    ) -> None:
        """Store the value history of a parameter."""
        self._db.execute(
            "INSERT OR REPLACE INTO dials VALUES (?, ?, ?, ?)",
            (*parameter_key, encode(past_values)),
        )

    def lapses(self) -> dict[ActionKey, ScheduledRevert]:
        """Return the scheduled reverts, by the action that made the change."""
        found = {}
        for certificate, step, data in self._db.execute("SELECT * FROM lapses"):
            try:
                found[ActionKey(certificate, step)] = decode(data, ScheduledRevert)
            except Malformed:
                continue
        return found

    def keep_lapse(self, key: ActionKey, lapse: ScheduledRevert | None) -> None:
        """Store the scheduled revert of a temporary parameter change, or delete the revert if None is passed."""
        step_key = key.certificate, key.step
        if lapse is None:
            self._db.execute("DELETE FROM lapses WHERE certificate=? AND step=?", step_key)
        else:
            self._db.execute(
                "INSERT OR REPLACE INTO lapses VALUES (?, ?, ?)", (*step_key, encode(lapse))
            )


def format_action_id(key: ActionKey) -> str:
    """Return the ID of an action, for orchestrators that can store one."""
    return f"{key.certificate.hex()[:40]}-{key.step}{'-undo' if key.undo else ''}"


def _row(key: ActionKey) -> tuple[bytes, int, int]:
    return key.certificate, key.step, int(key.undo)
