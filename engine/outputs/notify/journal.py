"""The notifier's delivery journal, which records each delivery before and after it is sent.

SQLite runs with synchronous=FULL, so a completed write survives a SIGKILL at any later time.
"""

import sqlite3
from collections.abc import Collection, Iterator
from contextlib import ExitStack
from pathlib import Path

import msgspec
import structlog

from engine.core.codec import Malformed
from engine.core.io.shared_files import checked_database
from engine.core.io.sqlite_files import disk_error_message, is_disk_error, open_rebuildable
from engine.outputs.notify.delivery import DeliveredState, DeliveryAction
from engine.outputs.notify.engine_status import NotificationStage

MAX_SLOTS = 2_000
"""Maximum number of stored deliveries. Beyond that, the oldest resolved ones are deleted."""
MAX_INCIDENT_PAGES = 1_000
"""Maximum number of stored incident web pages. Each takes up to 20 kB."""

log = structlog.get_logger()


class DeliveryIntent(msgspec.Struct, frozen=True, omit_defaults=True):
    """A record of a delivery that is about to be sent, or was sent but is not confirmed."""

    act: DeliveryAction
    number: int
    digest: str
    """The digest of the message being delivered."""
    may_have_arrived: bool = True
    due_ms: int = 0
    """Time of the first delivery attempt."""


_SCHEMA = """
CREATE TABLE IF NOT EXISTS letters (
    way TEXT NOT NULL, slot TEXT NOT NULL, told BLOB, intent BLOB, PRIMARY KEY (way, slot)
) STRICT;
CREATE TABLE IF NOT EXISTS sheets (name TEXT PRIMARY KEY, sheet BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS state (id INTEGER PRIMARY KEY CHECK (id = 1), state BLOB NOT NULL) STRICT;
"""


class DeliveryJournal:
    """SQLite store of completed and pending deliveries, incident web pages and the notifier's state."""

    def __init__(self, path: Path | None) -> None:
        """Open the journal at ``path``, creating it if necessary, or keep one in memory.

        Raises:
            Malformed: The file is not a valid journal.
        """
        try:
            with ExitStack() as on_failure:
                file = ":memory:" if path is None else checked_database(path)
                self._db = sqlite3.connect(file, isolation_level=None)
                on_failure.callback(self._db.close)
                self._db.execute("PRAGMA journal_mode=WAL")
                self._db.execute("PRAGMA synchronous=FULL")
                self._db.executescript(_SCHEMA)
                self._deliveries = {
                    (channel, slot): (delivered, intent)
                    for channel, slot, delivered, intent in self._read()
                }
                on_failure.pop_all()
        except (sqlite3.DatabaseError, ValueError) as error:
            if path is not None and is_disk_error(error):
                raise Malformed(disk_error_message(path, error)) from None
            raise Malformed(
                f"{path}: not a valid journal: {error}. The notifier replaces it at its next start"
            ) from None
        self._state = b""
        self._unwritten: dict[tuple[str, ...], tuple[str, tuple[object, ...]]] = {}
        """The latest SQL statement for each row that has not yet been written to disk."""

    def _read(self) -> Iterator[tuple[str, str, DeliveredState | None, DeliveryIntent | None]]:
        for channel, slot, delivered, intent in self._db.execute(
            "SELECT way, slot, told, intent FROM letters ORDER BY rowid"
        ):
            yield (
                channel,
                slot,
                None if delivered is None else msgspec.json.decode(delivered, type=DeliveredState),
                None if intent is None else msgspec.json.decode(intent, type=DeliveryIntent),
            )

    def close(self) -> None:
        """Close the database."""
        self._db.close()

    # --- deliveries -------------------------------------------------------------------------------

    def delivery_state(
        self, channel: str, slot: str
    ) -> tuple[DeliveredState | None, DeliveryIntent | None]:
        """Return the last completed and the pending delivery of one notification on one channel.

        The notification and its thread replies are looked up separately, each under its own name (``slot``).
        """
        return self._deliveries.get((channel, slot), (None, None))

    def intend(self, channel: str, slot: str, intent: DeliveryIntent) -> None:
        """Record a pending delivery before it is sent, or update it after a failed attempt."""
        delivered, _ = self.delivery_state(channel, slot)
        self._put(channel, slot, delivered, intent)

    def receive(self, channel: str, slot: str, delivered: DeliveredState) -> None:
        """Record that a notification was delivered."""
        self._put(channel, slot, delivered, None)

    def let_go(self, channel: str, but: Collection[str]) -> None:
        """Mark all notifications of a channel as resolved, except the given ones.

        Their journal rows can then be deleted later. This is for channels that are never sent a resolution.
        """
        for (its, slot), (delivered, intent) in list(self._deliveries.items()):
            if its == channel and slot not in but and (intent or (delivered and delivered.is_open)):
                self._put(
                    channel,
                    slot,
                    delivered and msgspec.structs.replace(delivered, stage=NotificationStage.OVER),
                    None,
                )

    def _put(
        self,
        channel: str,
        slot: str,
        delivered: DeliveredState | None,
        intent: DeliveryIntent | None,
    ) -> None:
        encoded = (None if it is None else msgspec.json.encode(it) for it in (delivered, intent))
        self._write(
            ("letter", channel, slot),
            "INSERT INTO letters VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET"
            " told = excluded.told, intent = excluded.intent",
            (channel, slot, *encoded),
        )
        self._deliveries[channel, slot] = (delivered, intent)
        if len(self._deliveries) > MAX_SLOTS:
            self._forget()

    def _forget(self) -> None:
        over = [
            key
            for key, (delivered, intent) in self._deliveries.items()
            if intent is None and not (delivered is not None and delivered.is_open)
        ]
        for key in over[: len(self._deliveries) - MAX_SLOTS]:
            self._write(("letter", *key), "DELETE FROM letters WHERE way = ? AND slot = ?", key)
            del self._deliveries[key]

    def open_notifications(self) -> set[str]:
        """Return the names of the notifications that some channel shows as open.

        This includes notifications whose delivery is unconfirmed.
        """
        return {
            slot
            for (_, slot), (delivered, intent) in self._deliveries.items()
            if (delivered is not None and delivered.is_open)
            or (intent is not None and intent.may_have_arrived)
        }

    def who_has(self, slot: str) -> list[str]:
        """Return the channels that show the named notification as open."""
        return [
            channel
            for (channel, its), (delivered, _) in self._deliveries.items()
            if its == slot and delivered is not None and delivered.is_open
        ]

    def open_on_channel(self, channel: str) -> dict[str, dict[str, str]]:
        """Return the message ids of each notification that the given channel shows as open, by name."""
        return {
            slot: delivered.receipt
            for (its, slot), (delivered, _) in self._deliveries.items()
            if its == channel and delivered is not None and delivered.is_open
        }

    def newest_receipt(self, channel: str) -> dict[str, str]:
        """Return the ids that the given channel, such as Slack, assigned to the last message sent there."""
        receipts = [
            delivered.receipt
            for (its, _), (delivered, _) in self._deliveries.items()
            if its == channel and delivered
        ]
        return next((it for it in reversed(receipts) if it), {})

    def notification_for_message(self, channel: str, message_id: str) -> str:
        """Return the name of the notification that a chat message or thread reply belongs to.

        The message is identified by its channel and its id in that channel. Return an empty string
        if the notifier did not send that message.
        """
        return next(
            (
                slot.partition("/")[0]
                for (its, slot), (delivered, _) in self._deliveries.items()
                if its == channel
                and delivered is not None
                and delivered.receipt.get("ts") == message_id
            ),
            "",
        )

    # --- notifier state ---------------------------------------------------------------------------

    @property
    def state(self) -> bytes:
        """The notifier's last saved state, or empty bytes if there is none."""
        return self._blob("SELECT state FROM state")

    def keep(self, state: bytes) -> None:
        """Save the notifier's ``state`` if it has changed, and retry any failed journal writes."""
        self._flush()
        if state != self._state:
            self._write(("state",), "INSERT OR REPLACE INTO state VALUES (1, ?)", (state,))
            self._state = state

    # --- incident web pages -----------------------------------------------------------------------

    def sheet(self, name: str) -> bytes:
        """Return the stored web page data of the notification ``name``, or empty bytes."""
        return self._blob("SELECT sheet FROM sheets WHERE name = ?", name)

    def keep_sheet(self, name: str, sheet: bytes) -> None:
        """Store a notification's web page data, and delete the oldest pages beyond the limit."""
        self._write(
            ("sheet", name),
            "INSERT INTO sheets VALUES (?, ?) ON CONFLICT DO UPDATE SET sheet = excluded.sheet",
            (name, sheet),
        )
        self._write(
            ("sheets",),
            "DELETE FROM sheets WHERE rowid <= (SELECT max(rowid) FROM sheets) - ?",
            (MAX_INCIDENT_PAGES,),
        )

    def _blob(self, query: str, *values: str) -> bytes:
        try:
            found = self._db.execute(query, values).fetchone()
        except sqlite3.DatabaseError as error:
            log.warning("journal_not_read", why=str(error))
            return b""
        return b"" if found is None else bytes(found[0])

    def _write(self, row: tuple[str, ...], statement: str, values: tuple[object, ...]) -> None:
        self._unwritten[row] = (statement, values)
        # Keep notifying if the write fails, since a full disk may be the incident. A duplicate is
        # better than no notification.
        if why := self._flush():
            log.warning("journal_not_written", why=why)
            if len(self._unwritten) > MAX_SLOTS + MAX_INCIDENT_PAGES:
                del self._unwritten[next(iter(self._unwritten))]

    def _flush(self) -> str:
        """Run the SQL statements that are not yet written to disk, oldest first.

        Stop at the first error and return its text. Return "" if all succeeded.
        """
        for row, (statement, values) in list(self._unwritten.items()):
            try:
                self._db.execute(statement, values)
            except sqlite3.DatabaseError as error:
                return str(error)
            del self._unwritten[row]
        return ""


def open_journal(path: Path) -> DeliveryJournal:
    """Open the journal of the notifier that owns ``path``, whatever the state of the file and its disk.

    Without the stored deliveries, open notifications are sent again.
    """
    try:
        return open_rebuildable(path, lambda: DeliveryJournal(path))
    except (Malformed, sqlite3.Error, OSError) as error:
        log.warning("journal_kept_in_memory", why=str(error))
        return DeliveryJournal(None)
