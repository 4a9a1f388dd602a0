"""The teller's journal: each letter's intent on disk before it is sent, its receipt after it.

SQLite with synchronous=FULL: what a call returned has survived a SIGKILL at any later moment.
"""

import sqlite3
from collections.abc import Collection, Iterator
from pathlib import Path

import msgspec
import structlog

from engine.codec import Malformed
from engine.sqlite_files import disk_error_message, is_disk_error
from engine.teller.letters import Act, Told
from engine.teller.situation import Stage

MAX_SLOTS = 2_000
"""Messages remembered; an older one that nobody has before his eyes is forgotten."""
MOST_SHEETS = 1_000
"""Messages whose page still opens; each has up to 20 kB."""

log = structlog.get_logger()


class Intent(msgspec.Struct, frozen=True, omit_defaults=True):
    """A letter that is about to be sent, or was sent without a receipt."""

    act: Act
    number: int
    digest: str
    """Of the message that it was about."""
    may_have_arrived: bool = True
    due_ms: int = 0
    """When it was tried first."""


_SCHEMA = """
CREATE TABLE IF NOT EXISTS letters (
    way TEXT NOT NULL, slot TEXT NOT NULL, told BLOB, intent BLOB, PRIMARY KEY (way, slot)
) STRICT;
CREATE TABLE IF NOT EXISTS sheets (name TEXT PRIMARY KEY, sheet BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS state (id INTEGER PRIMARY KEY CHECK (id = 1), state BLOB NOT NULL) STRICT;
"""


class Journal:
    """What each way was told, what is under way, and what the teller itself has to remember."""

    def __init__(self, path: Path) -> None:
        """Open the journal at ``path``, making it if it is new.

        Raises:
            Malformed: the file is no journal.
        """
        try:
            self._db = sqlite3.connect(path, isolation_level=None)
            self._db.execute("PRAGMA journal_mode=WAL")
            self._db.execute("PRAGMA synchronous=FULL")
            self._db.executescript(_SCHEMA)
            self._letters = {
                (way, slot): (told, intent) for way, slot, told, intent in self._read()
            }
        except (sqlite3.DatabaseError, msgspec.DecodeError) as error:
            if is_disk_error(error):
                raise Malformed(disk_error_message(path, error)) from None
            raise Malformed(
                f"{path}: no journal: {error}; move it away: what is open is told again"
            ) from None
        self._state = b""
        self._unwritten: dict[tuple[str, ...], tuple[str, tuple[object, ...]]] = {}
        """By row, the newest statement that is not on the disk yet."""

    def _read(self) -> Iterator[tuple[str, str, Told | None, Intent | None]]:
        for way, slot, told, intent in self._db.execute(
            "SELECT way, slot, told, intent FROM letters ORDER BY rowid"
        ):
            yield (
                way,
                slot,
                None if told is None else msgspec.json.decode(told, type=Told),
                None if intent is None else msgspec.json.decode(intent, type=Intent),
            )

    def close(self) -> None:
        """Close the file."""
        self._db.close()

    # --- letters --------------------------------------------------------------------------------

    def letter(self, way: str, slot: str) -> tuple[Told | None, Intent | None]:
        """What stands there, and what is under way."""
        return self._letters.get((way, slot), (None, None))

    def intend(self, way: str, slot: str, intent: Intent) -> None:
        """Record, before anything leaves, what is about to be sent; or what came of trying."""
        told, _ = self.letter(way, slot)
        self._put(way, slot, told, intent)

    def receive(self, way: str, slot: str, told: Told) -> None:
        """Record that a letter was taken."""
        self._put(way, slot, told, None)

    def let_go(self, way: str, but: Collection[str]) -> None:
        """Record, for a way that hears of no end, that all is over ``but`` these: it may be forgotten in time."""
        for (its, slot), (told, intent) in list(self._letters.items()):
            if its == way and slot not in but and (intent or (told and told.stands)):
                self._put(way, slot, told and msgspec.structs.replace(told, stage=Stage.OVER), None)

    def _put(self, way: str, slot: str, told: Told | None, intent: Intent | None) -> None:
        encoded = (None if it is None else msgspec.json.encode(it) for it in (told, intent))
        self._write(
            ("letter", way, slot),
            "INSERT INTO letters VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET"
            " told = excluded.told, intent = excluded.intent",
            (way, slot, *encoded),
        )
        self._letters[way, slot] = (told, intent)
        if len(self._letters) > MAX_SLOTS:
            self._forget()

    def _forget(self) -> None:
        over = [
            key
            for key, (told, intent) in self._letters.items()
            if intent is None and not (told is not None and told.stands)
        ]
        for key in over[: len(self._letters) - MAX_SLOTS]:
            self._write(("letter", *key), "DELETE FROM letters WHERE way = ? AND slot = ?", key)
            del self._letters[key]

    def standing(self) -> set[str]:
        """The slots that somebody still takes for open, or may."""
        return {
            slot
            for (_, slot), (told, intent) in self._letters.items()
            if (told is not None and told.stands)
            or (intent is not None and intent.may_have_arrived)
        }

    def who_has(self, slot: str) -> list[str]:
        """The ways that have a message before people's eyes."""
        return [
            way
            for (way, its), (told, _) in self._letters.items()
            if its == slot and told is not None and told.stands
        ]

    def standing_at(self, way: str) -> dict[str, dict[str, str]]:
        """The messages that one way has before people's eyes, each with what the other side calls it."""
        return {
            slot: told.receipt
            for (its, slot), (told, _) in self._letters.items()
            if its == way and told is not None and told.stands
        }

    def newest_receipt(self, way: str) -> dict[str, str]:
        """What the other side called the newest message of ``way``."""
        receipts = [
            told.receipt for (its, _), (told, _) in self._letters.items() if its == way and told
        ]
        return next((it for it in reversed(receipts) if it), {})

    def standing_below(self, way: str, place: str) -> str:
        """The message that ``way`` calls ``place``, or below which that stands; empty where none of ours is there."""
        return next(
            (
                slot.partition("/")[0]
                for (its, slot), (told, _) in self._letters.items()
                if its == way and told is not None and told.receipt.get("ts") == place
            ),
            "",
        )

    # --- what the teller remembers --------------------------------------------------------------

    @property
    def state(self) -> bytes:
        """What was kept last; empty before."""
        found = self._db.execute("SELECT state FROM state").fetchone()
        return b"" if found is None else bytes(found[0])

    def keep(self, state: bytes) -> None:
        """Keep ``state``; nothing is written when it is as before. Also repeats failed writes."""
        self._flush()
        if state != self._state:
            self._write(("state",), "INSERT OR REPLACE INTO state VALUES (1, ?)", (state,))
            self._state = state

    # --- pages ----------------------------------------------------------------------------------

    def sheet(self, name: str) -> bytes:
        """The page of the message ``name`` as it was kept last; empty where there is none."""
        found = self._db.execute("SELECT sheet FROM sheets WHERE name = ?", (name,)).fetchone()
        return b"" if found is None else bytes(found[0])

    def keep_sheet(self, name: str, sheet: bytes) -> None:
        """Keep it, and forget those that began longest ago."""
        self._write(
            ("sheet", name),
            "INSERT INTO sheets VALUES (?, ?) ON CONFLICT DO UPDATE SET sheet = excluded.sheet",
            (name, sheet),
        )
        self._write(
            ("sheets",),
            "DELETE FROM sheets WHERE rowid <= (SELECT max(rowid) FROM sheets) - ?",
            (MOST_SHEETS,),
        )

    def _write(self, row: tuple[str, ...], statement: str, values: tuple[object, ...]) -> None:
        self._unwritten[row] = (statement, values)
        # A full disk is what people may just have to be told of: once too often is better than never.
        if why := self._flush():
            log.warning("journal_not_written", why=why)
            if len(self._unwritten) > MAX_SLOTS + MOST_SHEETS:
                del self._unwritten[next(iter(self._unwritten))]

    def _flush(self) -> str:
        """Run the unwritten statements, oldest first. Return the error that stopped it, if any."""
        for row, (statement, values) in list(self._unwritten.items()):
            try:
                self._db.execute(statement, values)
            except sqlite3.OperationalError as error:
                return str(error)
            del self._unwritten[row]
        return ""
