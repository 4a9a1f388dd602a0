"""The actuator's journal, which stores each step's intent and outcome, and the freeze state.

The intent is written before the action runs and the outcome after it. SQLite runs with
synchronous=FULL, so a write survives a SIGKILL once the call has returned.
"""

import os
import sqlite3
from collections import deque
from contextlib import suppress
from enum import StrEnum
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
import structlog

from engine.consensus.cluster.certificate import certificate_digest
from engine.core.codec import Malformed, decode, encode
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.io.shared_files import read_regular_file
from engine.core.io.sqlite_files import check_integrity, disk_error_message, is_disk_error
from engine.core.types import InstanceId, OutcomeKind
from engine.remediation.actuator.authorization import ActionRequest, ExecutionConditions, steps_of

TEN_MINUTES_MS = 600_000
MAX_STEPS = 10_000
"""Number of recent steps to keep. Older steps are long finished and are no longer undone."""
MAX_COUNTER = (1 << 63) - 1
"""The largest integer that SQLite can store."""
MAX_UNSAVED_FREEZES = 64
"""Freezes that are remembered as applied while the journal cannot be written."""
SPARE_BYTES = 8_192
"""The size of the file that takes a freeze on a full disk. It is overwritten, and so needs no new space."""

log = structlog.get_logger()


class StepProgress(StrEnum):
    """How far a remediation step has got: about to run, finished, or reported to the ledger."""

    INTENDED = "intended"
    """The action may or may not have started."""
    FINISHED = "finished"
    """The outcome is known, or it is certain that it cannot be determined."""
    REPORTED = "reported"
    """The outcome is in the ledger."""


class JournalEntry(msgspec.Struct, frozen=True):
    """The journal's record of a remediation step that the actuator has started."""

    key: ActionKey
    request: ActionRequest = msgspec.field(name="order")
    progress: StepProgress
    report: ExecutorReport | None
    intended_ms: int


class FreezeState(NamedTuple):
    """Whether the actuator is frozen, and by which command."""

    frozen: bool
    counter: int
    """The highest counter of all freezes and unfreezes that were applied."""
    signed: bytes
    """The signed freeze that is active; empty if there is none, or an older release stored it."""


_SCHEMA = """
CREATE TABLE IF NOT EXISTS steps (
    certificate BLOB NOT NULL, step INTEGER NOT NULL, undo INTEGER NOT NULL,
    incident TEXT NOT NULL, attempt INTEGER NOT NULL, service TEXT NOT NULL,
    "order" BLOB NOT NULL, progress TEXT NOT NULL,
    outcome TEXT, generation BLOB, reason TEXT,
    intended_ms INTEGER NOT NULL, intended_ns INTEGER NOT NULL, finished_ns INTEGER,
    PRIMARY KEY (certificate, step, undo)
) STRICT;
CREATE TABLE IF NOT EXISTS freeze (
    id INTEGER PRIMARY KEY CHECK (id = 1), frozen INTEGER NOT NULL, counter INTEGER NOT NULL
) STRICT;
INSERT OR IGNORE INTO freeze VALUES (1, 0, 0);
CREATE TABLE IF NOT EXISTS freezes (word BLOB PRIMARY KEY) STRICT;
CREATE TABLE IF NOT EXISTS signed_freeze (id INTEGER PRIMARY KEY CHECK (id = 1), signed BLOB NOT NULL) STRICT;
"""
_COLUMNS = 'certificate, step, undo, "order", progress, outcome, generation, reason, intended_ms'


class ActionJournal:
    """Persistent record of the actuator's intended, finished and reported steps and its freeze state."""

    def __init__(self, path: Path) -> None:
        """Open the journal at ``path``, creating it if necessary.

        Raises:
            Malformed: The file is not a journal.
        """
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
                f"{path}: invalid journal: {error}. Restore it from a backup."
            ) from None
        self._unsaved: FreezeState | None = None
        self._unsaved_words: deque[bytes] = deque(maxlen=MAX_UNSAVED_FREEZES)
        self._spare = path.with_suffix(".freeze")
        self._load_spare()

    def close(self) -> None:
        """Close the file."""
        self._db.close()

    # --- steps ----------------------------------------------------------------------------------

    def intend(self, key: ActionKey, request: ActionRequest, now_ms: int, now_ns: int) -> None:
        """Record that the remediation step ``key`` is about to run. Call this before executing it."""
        body = request.certificate.body
        service = dict(steps_of(request))[key].service
        self._db.execute(
            "INSERT INTO steps (certificate, step, undo, incident, attempt, service,"
            ' "order", progress, intended_ms, intended_ns) VALUES (?,?,?,?,?,?,?,?,?,?)',
            (
                *_row(key),
                *(body.incident, body.attempt, service),
                *(encode(request), StepProgress.INTENDED, now_ms, now_ns),
            ),
        )
        self._db.execute(
            "DELETE FROM steps WHERE rowid <= (SELECT MAX(rowid) FROM steps) - ? AND progress = ?",
            (MAX_STEPS, StepProgress.REPORTED),
        )

    def finish(self, key: ActionKey, report: ExecutorReport, now_ns: int) -> None:
        """Record ``report`` as the outcome of the remediation step ``key``."""
        encoded_instance = (
            None if report.process_instance is None else encode(report.process_instance)
        )
        self._db.execute(
            "UPDATE steps SET progress=?, outcome=?, generation=?, reason=?, finished_ns=?"
            " WHERE certificate=? AND step=? AND undo=?",
            (
                StepProgress.FINISHED,
                report.outcome,
                encoded_instance,
                report.reason,
                now_ns,
                *_row(key),
            ),
        )

    def reported(self, key: ActionKey) -> None:
        """Record that the outcome of the remediation step ``key`` has been written to the ledger."""
        self._db.execute(
            "UPDATE steps SET progress=? WHERE certificate=? AND step=? AND undo=?",
            (StepProgress.REPORTED, *_row(key)),
        )

    def entry(self, key: ActionKey) -> JournalEntry | None:
        """Return the entry of a step, or None if the step was never started."""
        found = self._db.execute(
            f"SELECT {_COLUMNS} FROM steps WHERE certificate=? AND step=? AND undo=?",  # noqa: S608
            _row(key),
        ).fetchone()
        return None if found is None else _entry(found)

    def may_have_acted(self, key: ActionKey) -> bool:
        """Check whether the step ``key`` was started and is not known to have had no effect."""
        entry = self.entry(key)
        return entry is not None and (
            entry.report is None or entry.report.outcome is not OutcomeKind.NOT_DONE
        )

    def unsettled(self) -> list[JournalEntry]:
        """Return the steps whose outcome is not in the ledger yet, oldest first."""
        rows = self._db.execute(
            f"SELECT {_COLUMNS} FROM steps WHERE progress != ? ORDER BY rowid",  # noqa: S608
            (StepProgress.REPORTED,),
        ).fetchall()
        return [_entry(row) for row in rows]

    def intended_since(self, since_ms: int) -> int:
        """Count the steps started since ``since_ms`` (Unix ms), except those that had no effect."""
        (count,) = self._db.execute(
            "SELECT COUNT(*) FROM steps WHERE intended_ms >= ? AND outcome IS NOT ?",
            (since_ms, OutcomeKind.NOT_DONE),
        ).fetchone()
        return int(count)

    def conditions(
        self, request: ActionRequest, now_ms: int, *, by_operator: bool = False
    ) -> ExecutionConditions:
        """Return the freeze state and past actions that decide whether the given action request may run now."""
        body = request.certificate.body
        name = certificate_digest(body)
        newest, begun_ms = self._one(
            "SELECT MAX(rowid), MAX(intended_ms) FROM steps WHERE certificate=? AND undo=0", name
        )
        services = sorted({action.service for _, action in steps_of(request)})
        marks = ",".join("?" * len(services))
        (changes,) = self._one(
            "SELECT COUNT(*) FROM steps WHERE certificate!=? AND rowid>? AND outcome IS NOT ?"  # noqa: S608
            f" AND service IN ({marks})",
            *(name, newest or 0, OutcomeKind.NOT_DONE, *services),
        )
        (undo_steps,) = self._one("SELECT COUNT(*) FROM steps WHERE certificate=? AND undo=1", name)
        (attempt,) = self._one(
            "SELECT MAX(attempt) FROM steps WHERE incident=? AND undo=0", body.incident
        )
        return ExecutionConditions(
            now_ms=now_ms,
            frozen=self.frozen,
            recent_actions=self.intended_since(now_ms - TEN_MINUTES_MS),
            begun_ms=begun_ms,
            undo_begun=bool(undo_steps),
            newest_attempt=attempt or 0,
            changed_since=bool(changes),
            by_operator=by_operator,
        )

    def _one(self, query: str, *values: object) -> Any:  # noqa: ANN401 -- as SQLite has it
        return self._db.execute(query, values).fetchone()

    # --- freeze ---------------------------------------------------------------------------------

    @property
    def frozen(self) -> bool:
        """Whether an operator has stopped all automation."""
        return self.freeze_state.frozen

    @property
    def freeze_state(self) -> FreezeState:
        """The freeze state to publish to other nodes.

        If an earlier freeze could not be written to disk, reading this property retries that write.
        """
        with suppress(sqlite3.OperationalError):
            self._save_freeze()
        if self._unsaved is not None:
            return self._unsaved
        frozen, counter, signed = self._one(
            "SELECT frozen, counter, (SELECT signed FROM signed_freeze) FROM freeze"
        )
        return FreezeState(bool(frozen), counter, signed if frozen and signed else b"")

    def freeze(self, counter: int, word: bytes, signed: bytes = b"") -> bool:
        """Freeze automation, and return whether the command was accepted.

        The command is identified by its hash. A new command always takes effect. Return False and
        change nothing if the same command was applied before and an unfreeze followed. The ledger
        keeps every freeze, so this prevents replays. A freeze also takes effect if the disk fails.
        It is then kept in memory and in a spare file until it can be stored.
        """
        if not self.frozen and self._one("SELECT 1 FROM freezes WHERE word=?", word):
            return False
        before = self.freeze_state
        if before.frozen and counter <= before.counter:
            signed = before.signed
        self._unsaved = FreezeState(True, max(before.counter, min(counter, MAX_COUNTER)), signed)
        self._unsaved_words.append(word)
        try:
            self._save_freeze()
        except sqlite3.OperationalError as error:
            log.error("freeze_not_stored", why=str(error))
            spare = msgspec.json.encode((self._unsaved, word))
            if len(spare) > SPARE_BYTES:
                spare = msgspec.json.encode((self._unsaved._replace(signed=b""), word))
            self._write_spare(spare)
        return True

    def _load_spare(self) -> None:
        """Take over a freeze that only the spare file has, or else reserve that file's space."""
        try:
            spare = read_regular_file(self._spare, SPARE_BYTES)
            state, word = msgspec.json.decode(spare, type=tuple[FreezeState, bytes])
        except OSError, msgspec.DecodeError:
            if not self._spare.exists() or self._spare.lstat().st_size < SPARE_BYTES:
                self._write_spare(b"")
            return
        # An unfreeze always raises the counter, so it outdates the file.
        stored = self.freeze_state
        if (state.counter, True) > (stored.counter, stored.frozen):
            self._unsaved = state
            self._unsaved_words.append(word)

    def _write_spare(self, content: bytes) -> None:
        flags = os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_DSYNC
        with suppress(OSError), os.fdopen(os.open(self._spare, flags, 0o600), "wb") as file:
            file.write(content.ljust(SPARE_BYTES))

    def _save_freeze(self) -> None:
        if self._unsaved is None:
            return
        with self._db:
            self._db.execute("BEGIN IMMEDIATE")
            self._db.execute(
                "INSERT OR REPLACE INTO signed_freeze VALUES (1, ?)", (self._unsaved.signed,)
            )
            self._db.execute("UPDATE freeze SET frozen=1, counter=?", (self._unsaved.counter,))
            words = [(word,) for word in self._unsaved_words]
            self._db.executemany("INSERT OR IGNORE INTO freezes VALUES (?)", words)
        self._unsaved = None
        self._unsaved_words.clear()

    def unfreeze(self, counter: int) -> bool:
        """Unfreeze automation, and return whether the command was accepted.

        ``counter`` is the command's time in Unix milliseconds, which gives the commands of all
        operators a single order. Return False and change nothing if it is not newer than the last
        freeze or unfreeze.

        Raises:
            sqlite3.Error: The write failed, and the actuator stays frozen.
        """
        self._save_freeze()
        changed = self._db.execute(
            "UPDATE freeze SET frozen=0, counter=? WHERE counter < ?",
            (min(counter, MAX_COUNTER), min(counter, MAX_COUNTER)),
        )
        return changed.rowcount == 1


def _row(key: ActionKey) -> tuple[bytes, int, int]:
    return key.certificate, key.step, int(key.undo)


def _entry(
    row: tuple[bytes, int, int, bytes, str, str | None, bytes | None, str, int],
) -> JournalEntry:
    (
        certificate,
        step,
        undo,
        encoded_request,
        progress,
        outcome,
        encoded_instance,
        reason,
        intended_ms,
    ) = row
    report = None
    if outcome is not None:
        process_instance = (
            None if encoded_instance is None else decode(encoded_instance, InstanceId)
        )
        report = ExecutorReport(OutcomeKind(outcome), process_instance, reason or "")
    return JournalEntry(
        ActionKey(certificate, step, bool(undo)),
        decode(encoded_request, ActionRequest),
        StepProgress(progress),
        report,
        intended_ms,
    )
