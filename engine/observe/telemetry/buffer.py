"""The telemetry buffer: a file with the last hours of telemetry, from which recordings are exported.

It is stored next to the ledger, but is size-limited and not verified; a corrupt file is recreated.
Each row holds one second of records, so a time range can be read without the rest.
"""

import sqlite3
import zlib
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.sqlite_files import (
    open_or_recreate_database,
    open_sqlite_readonly,
    recreate_database,
)
from engine.observe.fleet.manifest import FleetStatus
from engine.observe.telemetry.observations_to_records import records_of
from engine.observe.telemetry.recording import RecordedItem
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from engine.observe.telemetry.samples import Observation, StatusObservation

RETENTION_S = 7_200
"""Number of seconds kept: two hours, or about 15 MB for the demo fleet."""
MAX_PIECE_BYTES = 16 << 20
"""Maximum uncompressed size of one second of telemetry."""
ROW_BYTES = MAX_PIECE_BYTES + (1 << 16)
"""Maximum row size. Incompressible data grows slightly when it is compressed."""
MAX_PER_SECOND = 20_000
"""Maximum number of records per second. Further records are dropped and counted."""
_USER_FLEET_VERSION = 1
"""Value of SQLite's ``user_version`` that marks a user's fleet, as opposed to the demo fleet."""
_SCHEMA = """
CREATE TABLE IF NOT EXISTS tape (
    id INTEGER PRIMARY KEY, at_s REAL NOT NULL, piece BLOB NOT NULL
) STRICT;
"""


class BufferedSecond(msgspec.Struct, frozen=True, array_like=True):
    """One second of telemetry."""

    points: tuple[MetricPoint, ...] = ()
    logs: tuple[LogRecord, ...] = ()
    spans: tuple[TraceSpan, ...] = ()
    status: FleetStatus | None = None
    """The orchestrator's latest status, including the releases and when they went live."""


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(BufferedSecond)


class TelemetryBuffer:
    """Writes telemetry to the buffer file once per second, and deletes the oldest rows."""

    def __init__(self, path: Path, *, is_rehearsal: bool = True) -> None:
        """Open the telemetry buffer file at ``path``, recreating it if it is corrupt.

        Set ``is_rehearsal`` if the telemetry comes from the demo shop. The file is marked, because
        the demo's agents receive only part of the recorded telemetry.
        """
        self._path = path
        self._schema = (
            f"{_SCHEMA}PRAGMA user_version = {0 if is_rehearsal else _USER_FLEET_VERSION};"
        )
        # The file can have gigabytes, and a write finds its damage.
        self._db = open_or_recreate_database(path, self._schema, check=False)
        self._waiting: list[RecordedItem] = []
        self._status: FleetStatus | None = None
        self._second = 0
        self.dropped = 0
        """Number of records that exceeded the limit or could not be written."""

    def see(self, seen: Observation) -> None:
        """Add the telemetry of one observation, such as a scrape result, to the buffer."""
        if isinstance(seen, StatusObservation):
            self._status = seen.status
        self.take(records_of(seen), seen.at_ms)

    def take(self, records: Sequence[RecordedItem], now_ms: int) -> None:
        """Queue telemetry records for the buffer file. When a new second begins, write the previous second's records."""
        if now_ms // 1_000 != self._second:
            self.flush()
            self._second = now_ms // 1_000
        room = MAX_PER_SECOND - len(self._waiting)
        self.dropped += max(0, len(records) - room)
        self._waiting += records[: max(0, room)]

    def flush(self) -> None:
        """Write the pending records."""
        waiting, self._waiting = self._waiting, []
        if not waiting and self._status is None:
            return
        piece = BufferedSecond(
            tuple(r for r in waiting if isinstance(r, MetricPoint)),
            tuple(r for r in waiting if isinstance(r, LogRecord)),
            tuple(r for r in waiting if isinstance(r, TraceSpan)),
            self._status,
        )
        packed = zlib.compress(_encoder.encode(piece), 1)
        try:
            self._db.execute(
                "INSERT INTO tape (at_s, piece) VALUES (?, ?)", (float(self._second), packed)
            )
            self._db.execute(
                "DELETE FROM tape WHERE id <= (SELECT MAX(id) FROM tape) - ?", (RETENTION_S,)
            )
        except sqlite3.OperationalError:
            self.dropped += len(waiting)
        except sqlite3.DatabaseError:
            self.dropped += len(waiting)
            self._db = recreate_database(self._db, self._path, self._schema)

    def close(self) -> None:
        """Write the pending records and close the file."""
        self.flush()
        self._db.close()


def read_buffer(path: Path, from_s: float, to_s: float) -> Iterator[BufferedSecond]:
    """Yield the telemetry stored between the Unix times ``from_s`` and ``to_s``, second by second.

    Raises:
        Malformed: The file is missing or corrupt.
    """
    try:
        with open_sqlite_readonly(path, ROW_BYTES) as database:
            rows = database.execute(
                "SELECT piece FROM tape WHERE at_s BETWEEN ? AND ? ORDER BY at_s, id",
                (from_s, to_s),
            )
            for (packed,) in rows:
                unpacker = zlib.decompressobj()
                data = unpacker.decompress(packed, MAX_PIECE_BYTES)
                if not unpacker.eof:
                    raise Malformed(f"a row is truncated or exceeds {MAX_PIECE_BYTES} bytes")
                yield _decoder.decode(data)
    except (sqlite3.DatabaseError, msgspec.DecodeError, zlib.error, TypeError, ValueError) as error:
        raise Malformed(f"{path}: the telemetry buffer is missing or damaged: {error}") from None


def is_demo_buffer(path: Path) -> bool:
    """Check whether a buffer file was recorded from the demo fleet.

    Raises:
        Malformed: The file is missing or corrupt.
    """
    try:
        with open_sqlite_readonly(path, ROW_BYTES) as database:
            (version,) = database.execute("PRAGMA user_version").fetchone()
    except sqlite3.DatabaseError as error:
        raise Malformed(f"{path}: the telemetry buffer is missing or damaged: {error}") from None
    return bool(version != _USER_FLEET_VERSION)


def buffer_time_range(path: Path) -> tuple[float, float]:
    """Return the first and last second in a buffer file, as Unix times.

    Raises:
        Malformed: The file is missing, corrupt or empty.
    """
    try:
        with open_sqlite_readonly(path, ROW_BYTES) as database:
            first, last = database.execute("SELECT min(at_s), max(at_s) FROM tape").fetchone()
    except sqlite3.DatabaseError as error:
        raise Malformed(f"{path}: the telemetry buffer is missing or damaged: {error}") from None
    if first is None:
        raise Malformed(
            f"{path}: the telemetry buffer is empty, because the engine has received no "
            "telemetry yet"
        )
    return first, last
