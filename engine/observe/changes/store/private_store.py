"""The actuator's private database: the saved states with their secrets, and undelivered changes."""

import os
import secrets
import sqlite3
import zlib
from collections.abc import Mapping
from pathlib import Path

import msgspec

from engine.core.io.files import PRIVATE
from engine.core.types import Digest
from engine.observe.changes.history import ServiceHistory, TrackerOutput
from engine.observe.changes.model import Change
from engine.observe.changes.observer import Part
from engine.observe.changes.store.change_log import used_bytes

FILE_NAME = "states.sqlite"
OUTBOX_SHARE = 4
"""Changes that the engine has not stored yet may use a quarter of the size limit."""
_SCHEMA = """
PRAGMA auto_vacuum=FULL;
CREATE TABLE IF NOT EXISTS settings (name TEXT PRIMARY KEY, value BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS histories (service TEXT PRIMARY KEY, history BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS versions (
    digest BLOB PRIMARY KEY, service TEXT NOT NULL, part BLOB NOT NULL
);
CREATE INDEX IF NOT EXISTS versions_by_service ON versions (service, digest);
CREATE TABLE IF NOT EXISTS outbox (serial INTEGER PRIMARY KEY AUTOINCREMENT, change BLOB NOT NULL);
"""
_HAS_LAST_TABLE = "SELECT 1 FROM sqlite_master WHERE name = 'outbox'"
STORE_ERRORS = (sqlite3.Error, OSError, LookupError, zlib.error, msgspec.DecodeError)
"""What the methods of the store raise if the disk is full or the file is damaged."""


class PrivateStore:
    """The stored state of a ``ChangeTracker``. Only the process's user can read the file."""

    def __init__(self, directory: Path | None) -> None:
        """Open or create the store in ``directory``, or in memory if that is None."""
        if directory is not None:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            os.close(os.open(directory / FILE_NAME, os.O_CREAT | os.O_RDWR, PRIVATE))
        self._database = sqlite3.connect(directory / FILE_NAME if directory else ":memory:")
        try:
            self._database.execute("PRAGMA secure_delete=ON")
            # The script writes, so a complete store would not open on a full disk.
            if not self._database.execute(_HAS_LAST_TABLE).fetchall():
                self._database.executescript(_SCHEMA)
            if self._setting("key") is None:
                with self._database:
                    self._set("key", secrets.token_bytes(32))
            self.key = self._setting("key") or b""
            """The key of the digests. It is stored with the states, and is useless without them."""
        except sqlite3.Error:
            self._database.close()
            raise

    def histories(self) -> list[ServiceHistory]:
        """Return the stored history of every service."""
        rows = self._database.execute("SELECT history FROM histories")
        return [msgspec.msgpack.decode(zlib.decompress(it), type=ServiceHistory) for (it,) in rows]

    def read_ms(self) -> dict[str, int]:
        """Return when each observer's last stored reading was taken."""
        return msgspec.json.decode(self._setting("read_ms") or b"{}", type=dict[str, int])

    def part(self, version: Digest) -> Part:
        """Return the version of a part that has this digest."""
        rows = self._database.execute("SELECT part FROM versions WHERE digest = ?", (version,))
        return msgspec.msgpack.decode(zlib.decompress(rows.fetchall()[0][0]), type=Part)

    def save(
        self,
        output: TrackerOutput,
        histories: Mapping[str, ServiceHistory],
        read_ms: Mapping[str, int],
    ) -> None:
        """Store a tracker's output in one transaction, and delete the versions that no state has."""
        with self._database as database:
            self._set("read_ms", msgspec.json.encode(read_ms))
            database.executemany(
                "REPLACE INTO versions VALUES (?, ?, ?)",
                ((digest, it.service, _packed(it)) for digest, it in output.versions.items()),
            )
            database.executemany(
                "INSERT INTO outbox (change) VALUES (?)",
                ((msgspec.msgpack.encode(it),) for it in output.changes),
            )
            for service in output.services:
                history, kept = histories.get(service), set[Digest]()
                database.execute("DELETE FROM histories WHERE service = ?", (service,))
                if history is not None:
                    kept = history.versions()
                    database.execute(
                        "INSERT INTO histories VALUES (?, ?)", (service, _packed(history))
                    )
                rows = database.execute("SELECT digest FROM versions WHERE service = ?", (service,))
                unused = [it for it in rows.fetchall() if it[0] not in kept]
                database.executemany("DELETE FROM versions WHERE digest = ?", unused)

    def undelivered(self, max_bytes: int) -> tuple[int, list[Change]]:
        """Return the oldest changes that the engine has not confirmed, and the serial number of the last."""
        last, changes = 0, list[Change]()
        rows = self._database.execute("SELECT serial, change FROM outbox ORDER BY serial LIMIT 256")
        for serial, raw in rows.fetchall():
            max_bytes -= len(raw)
            if changes and max_bytes < 0:
                break
            last = serial
            changes.append(msgspec.msgpack.decode(raw, type=Change))
        return last, changes

    def confirm(self, serial: int) -> None:
        """Delete the undelivered changes up to a serial number."""
        with self._database as database:
            database.execute("DELETE FROM outbox WHERE serial <= ?", (serial,))

    def limit_outbox(self, max_bytes: int) -> None:
        """Delete the oldest undelivered changes beyond their share of the store's size limit."""
        (serial,) = self._database.execute(
            "SELECT max(serial) FROM (SELECT serial,"
            " sum(length(change)) OVER (ORDER BY serial DESC) AS size FROM outbox) WHERE size > ?",
            (max_bytes // OUTBOX_SHARE,),
        ).fetchone()
        if serial is not None:
            self.confirm(serial)

    @property
    def size(self) -> int:
        """The size of the database in bytes."""
        return used_bytes(self._database)

    def close(self) -> None:
        """Close the database."""
        self._database.close()

    def _setting(self, name: str) -> bytes | None:
        query = "SELECT value FROM settings WHERE name = ?"
        row = self._database.execute(query, (name,)).fetchone()
        return bytes(row[0]) if row else None

    def _set(self, name: str, value: bytes) -> None:
        self._database.execute("REPLACE INTO settings VALUES (?, ?)", (name, value))


def _packed(value: object) -> bytes:
    return zlib.compress(msgspec.msgpack.encode(value))
