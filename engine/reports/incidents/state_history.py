"""The state history: per-second snapshots of the fleet and the swarm, stored for replay.

The ledger records incident reports, decisions and actions, but never telemetry. The engine stores
traffic, health and the agents' phases next to it, so that a replay can show them too. Like the
message trace, this data is size-limited, unsigned and only for display.
"""

import sqlite3
import zlib
from bisect import bisect_left, bisect_right
from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.io.sqlite_files import (
    connect_unsynced,
    open_rebuildable,
    open_sqlite_readonly,
    recreate_database,
)
from engine.migrations import stored_rows
from engine.outputs.summary.model import CommitRange, ExternalAlert, OffLedgerDetails, UserImpact
from engine.reports.incidents.recorded_details import SCHEMA as DETAILS_SCHEMA
from engine.reports.incidents.recorded_details import DetailKind, write_detail
from engine.reports.incidents.views.report import ProcessChange
from engine.stream.changes import WhatChanged
from engine.stream.state import ScreenState

RECORD_INTERVAL_MS = 1_000
IDLE_RECORD_INTERVAL_MS = 10_000
"""Interval while nothing is wrong and nobody is looking."""
MAX_RECENT_RECORDS = 7_200
"""Number of recent records kept: at least two hours, about 6 MB."""
MAX_INCIDENT_RECORDS = 7_200
"""Number of older records kept because an incident was open: another two hours, about 50 incidents."""
CONTEXT_RECORDS = 30
"""Number of records before and after an incident that are kept with it, for comparison."""
MAX_RECORDS_PER_INCIDENT = 900
"""Maximum number of records per incident. One that waits hours for a person changes little after that."""
MAX_BYTES = 1 << 20
"""Maximum uncompressed size of one record. A swarm of 500 agents takes 150 kB."""
ROW_BYTES = MAX_BYTES + (1 << 16)
_SCHEMA = (
    """
CREATE TABLE IF NOT EXISTS sightings (
    id INTEGER PRIMARY KEY, seen_ns INTEGER NOT NULL, state BLOB NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS runs (
    id INTEGER PRIMARY KEY, seen_ms INTEGER NOT NULL, service TEXT NOT NULL, pid INTEGER NOT NULL,
    release TEXT NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS stops (since_ms INTEGER PRIMARY KEY, until_ms INTEGER NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS incidents (
    incident TEXT PRIMARY KEY, first INTEGER NOT NULL, last INTEGER NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS beside (
    id INTEGER PRIMARY KEY, incident TEXT NOT NULL, what TEXT NOT NULL, text TEXT NOT NULL,
    about TEXT NOT NULL, UNIQUE (incident, what, text, about)
) STRICT;
"""
    + DETAILS_SCHEMA
)
MAX_INCIDENT_DETAILS = 5_000
"""Maximum number of stored incident details, such as alert names and causes read from log lines."""
_ALERT, _LINE, _COMMITS, _USER_IMPACT, _CHANGES = "alert", "line", "commits", "felt", "changes"
_BEGAN, _SERVED = "began", "served"
MAX_PROCESS_CHANGES = 10_000
"""Maximum number of stored process and release changes: months of them, in half a megabyte."""
MIN_STOP_MS = 60_000
"""A longer time between two snapshots means that the engine did not run."""
MAX_STOPS = 10_000
_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(ScreenState)


class StateHistory:
    """SQLite store of one UI state snapshot per second, and of each service's process changes.

    The oldest data is dropped. Process changes are kept longer than snapshots.
    """

    def __init__(self, path: Path) -> None:
        """Open the file at ``path``. A damaged file is moved aside, since the history is not evidence."""
        self._path = path
        self._db, self._runs = open_rebuildable(path, self._open)
        self._seen_ms = _newest_ms(self._db)
        """The Unix time of the last snapshot, also if it could not be stored."""
        self._kept_ms = -IDLE_RECORD_INTERVAL_MS
        self._beside: set[tuple[str, str, str, str]] = set()
        self.dropped = 0
        """Number of records that could not be stored."""

    def _open(self) -> tuple[sqlite3.Connection, dict[str, tuple[int, str]]]:
        """Return the connection, and each service's last process and release."""
        database = connect_unsynced(self._path, _SCHEMA)
        try:
            stored_rows.migrate(database, stored_rows.STATE_HISTORY)
            rows = database.execute("SELECT service, pid, release FROM runs ORDER BY id")
            return database, {service: (pid, release) for service, pid, release in rows}
        except sqlite3.Error:
            database.close()
            raise

    def see(self, state: ScreenState, now_ns: int, *, is_idle: bool = False) -> None:
        """Store a snapshot of the UI ``state``, at most once a second, without the ledger's data."""
        now_ms = now_ns // 1_000_000
        if now_ms - self._kept_ms < (IDLE_RECORD_INTERVAL_MS if is_idle else RECORD_INTERVAL_MS):
            return
        self._kept_ms = now_ms
        before_ms, self._seen_ms = self._seen_ms, state.at_ms or self._seen_ms
        try:
            if before_ms and state.at_ms - before_ms > MIN_STOP_MS:
                self._keep_stop(before_ms, state.at_ms)
            newest = self._db.execute(
                "INSERT INTO sightings (seen_ns, state) VALUES (?, ?)", (now_ns, _packed(state))
            ).lastrowid
            assert newest is not None, "SQLite numbers every row"
            self._keep_incident(state, newest)
            self._forget(newest)
            self._keep_runs(state)
        except sqlite3.OperationalError:
            self.dropped += 1
        except sqlite3.DatabaseError:
            self.dropped += 1
            self._db = recreate_database(self._db, self._path, _SCHEMA)
            self._runs.clear()

    def _keep_stop(self, since_ms: int, until_ms: int) -> None:
        """Store a gap between snapshots, which outlasts the snapshots themselves."""
        self._db.execute("INSERT OR REPLACE INTO stops VALUES (?, ?)", (since_ms, until_ms))
        self._db.execute(
            "DELETE FROM stops WHERE since_ms <= "
            "(SELECT since_ms FROM stops ORDER BY since_ms DESC LIMIT 1 OFFSET ?)",
            (MAX_STOPS,),
        )

    def _keep_incident(self, state: ScreenState, newest: int) -> None:
        """Link the newest snapshot to the incident on screen, so that the snapshot is kept longer.

        This stops shortly after the incident closes.
        """
        incident = state.incident
        if incident is None:
            return
        if incident.closed_ms and state.at_ms - incident.closed_ms > 1_000 * CONTEXT_RECORDS:
            return
        self._db.execute(
            "INSERT INTO incidents VALUES (?, ?, ?) ON CONFLICT (incident) DO UPDATE "
            "SET last = min(excluded.last, first + ?)",
            (incident.key, max(1, newest - CONTEXT_RECORDS), newest, MAX_RECORDS_PER_INCIDENT),
        )

    def _forget(self, newest: int) -> None:
        """Delete old state snapshots. Those taken during an incident are kept longer than the others."""
        old = newest - MAX_RECENT_RECORDS
        self._db.execute(
            "DELETE FROM sightings WHERE id = ? AND NOT EXISTS "
            "(SELECT 1 FROM incidents WHERE sightings.id BETWEEN first AND last)",
            (old,),
        )
        if newest % CONTEXT_RECORDS:
            return
        kept = "SELECT id FROM sightings WHERE id <= ? ORDER BY id DESC LIMIT 1 OFFSET ?"
        oldest = self._db.execute(kept, (old, MAX_INCIDENT_RECORDS)).fetchone()
        if oldest is not None:
            self._db.execute("DELETE FROM sightings WHERE id <= ?", oldest)
            self._db.execute("DELETE FROM incidents WHERE last <= ?", oldest)

    def _keep_runs(self, state: ScreenState) -> None:
        """Store a row for each service whose process or release has changed."""
        for row in state.services.values():
            run = (row.pid, row.release)
            if not row.pid or self._runs.get(row.name) == run:
                continue
            self._db.execute(
                "INSERT INTO runs (seen_ms, service, pid, release) VALUES (?, ?, ?, ?)",
                (state.at_ms, row.name, *run),
            )
            self._db.execute(
                "DELETE FROM runs WHERE id <= (SELECT MAX(id) FROM runs) - ?",
                (MAX_PROCESS_CHANGES,),
            )
            self._runs[row.name] = run

    def keep_beside(self, by_incident: Mapping[str, OffLedgerDetails]) -> None:
        """Save to the history database the incident details that are not recorded in the ledger.

        These are alert names, causes read from service logs, changes, commits, user impact and times.
        """
        rows = [
            (key, what, *pair)
            for key, it in by_incident.items()
            for what, pairs in (
                (_ALERT, [(alert.name, alert.service) for alert in it.alerts]),
                (_LINE, it.lines),
                (_COMMITS, [(_in_json(one), one.service) for one in it.commits]),
                (
                    _USER_IMPACT,
                    []
                    if it.user_impact is None
                    else [(_in_json(it.user_impact), it.user_impact.subject)],
                ),
                (_CHANGES, [] if it.what_changed is None else [(_in_json(it.what_changed), "")]),
                (_BEGAN, [(str(it.began_ms), "")] if it.began_ms else []),
                (_SERVED, [(str(it.served_ms), "")] if it.served_ms else []),
            )
            for pair in pairs
        ]
        if self._beside.issuperset(rows):
            return
        replaced = [it[:2] for it in rows if it[1] == _CHANGES and it not in self._beside]
        self._beside = set(rows)
        try:
            self._db.executemany("DELETE FROM beside WHERE incident = ? AND what = ?", replaced)
            self._db.executemany(
                "INSERT OR IGNORE INTO beside (incident, what, text, about) VALUES (?, ?, ?, ?)",
                rows,
            )
            self._db.execute(
                "DELETE FROM beside WHERE id <= (SELECT MAX(id) FROM beside) - ?",
                (MAX_INCIDENT_DETAILS,),
            )
        except sqlite3.DatabaseError:
            self.dropped += 1

    def keep_detail(self, kind: DetailKind, subject: str, at_ms: int, value: object) -> None:
        """Store a brief, log lines, a service's details or the gaps in monitoring, for replays."""
        try:
            write_detail(self._db, kind, subject, at_ms, value)
        except sqlite3.DatabaseError:
            self.dropped += 1

    def close(self) -> None:
        """Close the file."""
        self._db.close()


def read_state_history(path: Path) -> Iterator[tuple[int, ScreenState]]:
    """Yield the state snapshots of the last two hours, oldest first.

    Each comes with the time when it was taken, in CLOCK_MONOTONIC nanoseconds.

    Raises:
        Malformed: The file is missing or damaged. The message names it.
    """
    with _reading(path) as database:
        rows = database.execute(
            "SELECT seen_ns, state FROM sightings WHERE id > "
            "(SELECT coalesce(max(id), 0) FROM sightings) - ? ORDER BY id",
            (MAX_RECENT_RECORDS,),
        )
        for seen_ns, blob in rows:
            yield int(seen_ns), _unpacked(blob)


def read_between(path: Path, from_ms: int, to_ms: int) -> list[ScreenState]:
    """Return the stored state snapshots between two Unix times in milliseconds, oldest first.

    This includes older snapshots that were kept because of an incident.

    Raises:
        Malformed: The file is missing or damaged. The message names it.
    """
    with _reading(path) as database:
        numbers = [number for (number,) in database.execute("SELECT id FROM sightings ORDER BY id")]

        def at_ms(number: int) -> int:
            found = database.execute("SELECT state FROM sightings WHERE id = ?", (number,))
            return _unpacked(found.fetchone()[0]).at_ms

        first = bisect_left(numbers, from_ms, key=at_ms)
        last = bisect_right(numbers, to_ms, lo=first, key=at_ms)
        if first == last:
            return []
        rows = database.execute(
            "SELECT state FROM sightings WHERE id BETWEEN ? AND ? ORDER BY id",
            (numbers[first], numbers[last - 1]),
        )
        return [_unpacked(blob) for (blob,) in rows]


def read_last(path: Path, span_ms: int) -> list[ScreenState]:
    """Return the newest state snapshot and those up to ``span_ms`` before it, oldest first.

    Raises:
        Malformed: The file is missing or damaged. The message names it.
    """
    found: list[ScreenState] = []
    with _reading(path) as database:
        for (blob,) in database.execute("SELECT state FROM sightings ORDER BY id DESC"):
            state = _unpacked(blob)
            if found and found[0].at_ms - state.at_ms > span_ms:
                break
            found.append(state)
    return found[::-1]


@contextmanager
def _reading(path: Path) -> Generator[sqlite3.Connection]:
    """Open a consistent read-only view of the file, and convert any damage into ``Malformed``."""
    try:
        with open_sqlite_readonly(path, ROW_BYTES) as database:
            stored_rows.read_as_migrated(database, stored_rows.STATE_HISTORY)
            yield database
    except (sqlite3.DatabaseError, msgspec.DecodeError, zlib.error, TypeError, ValueError) as error:
        raise Malformed(f"{path}: not a valid state history: {error}") from None


def read_process_changes(path: Path) -> list[ProcessChange]:
    """Return all recorded process changes of services, oldest first. Empty if the file is unreadable."""
    try:
        with open_sqlite_readonly(path, ROW_BYTES) as database:
            rows = database.execute("SELECT seen_ms, service, pid, release FROM runs ORDER BY id")
            return [ProcessChange(*row) for row in rows]
    except sqlite3.DatabaseError:
        return []


def read_stops(path: Path, now_ms: int) -> list[tuple[int, int]]:
    """Return the periods in which the engine did not run. An end of 0 means that one continues."""
    stops: list[tuple[int, int]] = []
    with suppress(sqlite3.DatabaseError), open_sqlite_readonly(path, ROW_BYTES) as database:
        if 0 < (newest_ms := _newest_ms(database)) < now_ms - MIN_STOP_MS:
            stops.append((newest_ms, 0))
        # The file of an earlier release has no such table.
        stops += database.execute("SELECT since_ms, until_ms FROM stops")
    return stops


def _newest_ms(database: sqlite3.Connection) -> int:
    """Return the Unix time of the newest snapshot, or 0 if it is missing or damaged."""
    with suppress(sqlite3.DatabaseError, zlib.error, msgspec.DecodeError, Malformed, TypeError):
        for (blob,) in database.execute("SELECT state FROM sightings ORDER BY id DESC LIMIT 1"):
            return _unpacked(blob).at_ms
    return 0


def read_incident_details(path: Path) -> dict[str, OffLedgerDetails]:
    """Return each incident's stored details that are not in the ledger, such as alert names.

    The result is empty if the file is unreadable.
    """
    found: dict[str, OffLedgerDetails] = {}
    try:
        with open_sqlite_readonly(path, ROW_BYTES) as database:
            stored_rows.read_as_migrated(database, stored_rows.STATE_HISTORY)
            rows = database.execute("SELECT incident, what, text, about FROM beside ORDER BY id")
            for incident, what, text, about in rows:
                it = found.get(incident, OffLedgerDetails())
                if what == _ALERT:
                    it = replace(it, alerts=(*it.alerts, ExternalAlert(text, about)))
                elif what == _LINE:
                    it = replace(it, lines=(*it.lines, (text, about)))
                elif what == _USER_IMPACT:
                    it = replace(it, user_impact=msgspec.json.decode(text, type=UserImpact))
                elif what == _BEGAN:
                    it = replace(it, began_ms=msgspec.json.decode(text, type=int))
                elif what == _SERVED:
                    it = replace(it, served_ms=msgspec.json.decode(text, type=int))
                elif what == _CHANGES:
                    it = replace(it, what_changed=msgspec.json.decode(text, type=WhatChanged))
                else:
                    between = msgspec.json.decode(text, type=CommitRange)
                    it = replace(it, commits=(*it.commits, between))
                found[incident] = it
    except sqlite3.DatabaseError, msgspec.DecodeError:
        return {}
    return found


def _in_json(it: CommitRange | UserImpact | WhatChanged) -> str:
    return msgspec.json.encode(it).decode()


def _packed(state: ScreenState) -> bytes:
    """Serialize and compress a UI state snapshot for storage.

    Data that the ledger or the change log has is left out, and only the newest second of SLO history is kept.
    Trends are derived from the snapshots, and gaps and the map are stored only when they change.
    """
    slo = state.slo and replace(state.slo, history=state.slo.history[-1:])
    seen = replace(
        state,
        slo=slo,
        incident=None,
        timeline=(),
        ledger=(),
        changes={},
        trends={},
        gaps={},
        mute_targets={},
        map=None,
        sites={},
        externals={},
        work={},
    )
    return zlib.compress(_encoder.encode(seen), 1)


def _unpacked(blob: bytes) -> ScreenState:
    packer = zlib.decompressobj()
    data = packer.decompress(blob, MAX_BYTES)
    if packer.unconsumed_tail or not packer.eof:
        raise Malformed(f"a state snapshot is truncated or larger than {MAX_BYTES} bytes")
    return _decoder.decode(data)
