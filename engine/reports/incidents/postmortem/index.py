"""An index of where each incident is in a ledger, stored in the user's cache directory.

For each incident the index also has a snapshot of the state machine from shortly before it, so that
one incident can be replayed without the whole history. The index is derived from the ledger alone,
so deleting it only costs time.
"""

import hashlib
import sqlite3
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec
import platformdirs
from msgspec.structs import replace

from engine.consensus.ledger.compressed import MAX_STATE_BYTES, compress_bytes, decompress_bounded
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.entry_times import HORIZON, Timestamp
from engine.core.codec import Malformed
from engine.core.io.sqlite_files import open_or_recreate_database
from engine.core.types import ImpactMeasured, ProbeRun, ProbeSummary, SloProbeReported
from engine.outputs.summary.outage_times import follow_site_outages, has_failing_visits, shifted
from engine.outputs.summary.traffic_impact import MAX_SERVICES_PER_AGENT, MeasuredTraffic, Periods
from engine.reports.incidents.postmortem.impact import ProbeStateChange, record_probe_report
from engine.reports.incidents.postmortem.ledger_reader import LedgerFileReplayer
from engine.reports.incidents.postmortem.listing import IncidentListBuilder
from engine.stream.past_incidents import PastIncident

CACHE_VERSION = 16
"""Version of the cache format. Increase it when the meaning of the rows changes."""
SNAPSHOT_EVERY_ENTRIES = 64
"""Number of entries between snapshots, and so the most that are replayed to reach an incident's start."""
MAX_STATES = 2_048
"""Maximum number of snapshots, of a few kilobytes each. Older incidents replay from further back."""
MAX_PROBE_CHANGES = 20_000
"""Maximum number of SLO probe state changes. It lasts for years, even if every incident affects users."""
MAX_INDEXES = 64
"""Maximum number of ledgers with a cached index. The least recently used one is deleted."""
_SCHEMA = """
CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS incidents (
    key TEXT PRIMARY KEY, first INTEGER NOT NULL, last INTEGER NOT NULL, row BLOB NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS states (number INTEGER PRIMARY KEY, state BLOB NOT NULL) STRICT;
"""


class IndexPosition(msgspec.Struct, frozen=True, array_like=True):
    """The ledger position up to which the index is complete."""

    shape: int
    number: int
    chain: bytes
    received_ms: int = 0
    """The entry's time of receipt. A refetched ledger has the same chain but different times."""


class IndexedIncident(msgspec.Struct):
    """What the index keeps of one incident."""

    first: int
    last: int
    """The numbers of the first and the last entry about the incident."""
    row: PastIncident
    times_observed: bool
    steps: list[tuple[int, int]] = []
    """Each clock step while it was open: the first entry after the step, and its size."""
    probes: dict[str, tuple[ProbeRun, ...]] = {}
    """The probe results of each agent."""
    site_outages: Periods = ()
    had_failing_visits: bool = False
    acted_ms: int = 0
    """When the last fix was executed."""
    counts: dict[str, tuple[ImpactMeasured, ...]] = {}
    """The requests that each agent counted in access logs."""

    @property
    def traffic(self) -> MeasuredTraffic:
        """The agents' counts of the users' requests."""
        traffic = MeasuredTraffic()
        for agent, counts in self.counts.items():
            for it in counts:
                traffic.add(agent, it)
        return traffic

    def aligned_ms(self, number: int, at_ms: int) -> int:
        """Correct the timestamp of one of the incident's ledger entries for later jumps of the system clock.

        All times of the incident then follow the clock as it was at the incident's end.
        """
        return at_ms + sum(step_ms for entry, step_ms in self.steps if entry > number)


class IncidentIndex:
    """An index of the incidents in one ledger."""

    def __init__(self, replayer: LedgerFileReplayer, directory: Path | None = None) -> None:
        """Open the incident index for the ledger that the given replayer reads.

        The index is cached as a file in the given directory.
        """
        self._replayer = replayer
        self._db = _open(replayer.path, directory or _cache())
        self._read: IndexPosition | None = None
        self._incidents: dict[str, IndexedIncident] = {}
        self._colours: list[ProbeStateChange] = []
        self._states: dict[int, bytes] = {}
        """Snapshots that are not yet in the cache file, by entry number."""

    def close(self) -> None:
        """Close the cache file."""
        self._db.close()

    def catch_up(self, progress: Callable[[str], None] = lambda _: None) -> None:
        """Index the ledger entries that were added since the last call.

        The newest entries are not written to the cache file, because later entries may still
        correct their timestamps.

        Raises:
            Malformed: The ledger is damaged.
        """
        newest = self._head(self._replayer.newest())
        if newest == self._read:
            return
        replay = self._resumed()
        began = replay.epochs.head[0]
        changed = self._follow(replay, newest.number - HORIZON, progress)
        if replay.epochs.head[0] > began:
            self._keep(self._head(replay.epochs.head[0]), replay.state(), changed)
        self._follow(replay, newest.number, progress)
        self._read = newest

    def _follow(self, replay: Replay, last: int, progress: Callable[[str], None]) -> list[str]:
        """Index the ledger entries up to sequence number ``last``.

        Return the keys of the incidents that changed.
        """
        if last <= replay.epochs.head[0]:
            return []
        listing = IncidentListBuilder(
            replay.state_machine, {key: it.row for key, it in self._incidents.items()}
        )
        newest = (replay.epochs.head[0], replay.state())
        for step, time in self._replayer.follow_dated(replay, last):
            number = step.entry.sequence_number
            if time.step_ms:
                self._step_clock(listing, number, time.step_ms)
            listing.ordered(step.events, time.at_ms)
            for it in step.events:
                if it.kind == "probed" and isinstance(it.operation, SloProbeReported):
                    record_probe_report(self._colours, time.at_ms, it.operation)
                if it.incident in listing.rows and it.kind != "ignored":
                    if it.incident not in self._incidents:
                        self._states[newest[0]] = newest[1]
                    self._note(listing.rows[it.incident], it, time)
                    listing.changed.add(it.incident)
            self._follow_sites(replay.state_machine, listing, time.at_ms)
            if number >= newest[0] + SNAPSHOT_EVERY_ENTRIES:
                newest = (number, replay.state())
            if number % 2_048 == 0:
                progress(f"read {number} entries of {self._replayer.path}")
        for key in listing.changed:
            found = self._incidents[key]
            found.row = replace(listing.rows[key], times_observed=found.times_observed)
        return sorted(listing.changed)

    def _follow_sites(
        self, state_machine: IncidentStateMachine, listing: IncidentListBuilder, at_ms: int
    ) -> None:
        for it in state_machine.open_incidents:
            if (found := self._incidents.get(it.key)) is not None:
                found.site_outages = follow_site_outages(
                    found.site_outages, it, state_machine, at_ms
                )
                found.had_failing_visits |= has_failing_visits(it, state_machine)
                listing.changed.add(it.key)

    def _step_clock(self, listing: IncidentListBuilder, number: int, step_ms: int) -> None:
        listing.step_clock(step_ms)
        for key, row in listing.rows.items():
            if not row.closed_ms:
                found = self._incidents[key]
                found.steps.append((number, step_ms))
                found.site_outages = shifted(found.site_outages, step_ms)
                found.acted_ms += step_ms if found.acted_ms else 0

    def _note(self, row: PastIncident, it: StateEvent, time: Timestamp) -> None:
        number = it.sequence_number
        new = IndexedIncident(number, number, row, time.is_observed)
        found = self._incidents.setdefault(row.key, new)
        if isinstance(it.operation, ProbeSummary):
            found.probes.setdefault(it.author, it.operation.runs)
            return
        found.last = number
        if isinstance(it.operation, ImpactMeasured):
            counts = (*found.counts.get(it.author, ()), it.operation)
            found.counts[it.author] = counts[:MAX_SERVICES_PER_AGENT]
        if it.kind == "acted on":
            found.acted_ms = time.at_ms
        if it.kind == "closed":
            found.times_observed &= time.is_observed

    def all(self) -> list[PastIncident]:
        """Return all indexed incidents, newest first. Call ``catch_up`` first to update the index."""
        rows = [it.row for it in self._incidents.values()]
        return sorted(rows, key=lambda it: int(it.number), reverse=True)

    def colours(self) -> list[ProbeStateChange]:
        """Return the SLO probe's state changes, oldest first."""
        return self._colours[-MAX_PROBE_CHANGES:]

    def incident(self, key: str) -> IndexedIncident:
        """Return the index record of the incident ``key``. Call ``catch_up`` first to update the index.

        Raises:
            Malformed: There is no such incident.
        """
        if key not in self._incidents:
            raise Malformed(f"{key}: no such incident in {self._replayer.path}")
        return self._incidents[key]

    def row(self, key: str) -> PastIncident:
        """Return the summary of the incident ``key``, as shown in the incident list.

        Call ``catch_up`` first to update the index.

        Raises:
            Malformed: There is no such incident.
        """
        return self.incident(key).row

    def open_before(self, key: str) -> list[PastIncident]:
        """Return the other incidents that were open when this one opened.

        Raises:
            Malformed: there is no such incident.
        """
        found = self.incident(key)
        return [
            it.row
            for it in self._incidents.values()
            if it.first <= found.first and (not it.row.closed_ms or it.last >= found.first)
            if it is not found
        ]

    def before(self, key: str) -> tuple[Replay, int]:
        """Return a ledger replay that starts shortly before the incident ``key`` opened.

        The second result is the sequence number of the incident's last ledger entry.

        Raises:
            Malformed: There is no such incident.
        """
        found = self.incident(key)
        # Incidents that were already open must be replayed from their own start too.
        first = min([found.first, *(self._incidents[it.key].first for it in self.open_before(key))])
        if recent := [number for number in self._states if number < first]:
            return self._replayer.replay(self._states[max(recent)]), found.last
        states = self._db.execute(
            "SELECT state FROM states WHERE number < ? ORDER BY number DESC LIMIT 1", (first,)
        )
        with suppress(Malformed, TypeError):
            return self._replayer.replay(
                decompress_bounded(states.fetchone()[0], MAX_STATE_BYTES)
            ), found.last
        return self._replayer.replay(), found.last

    # --- Cache file -------------------------------------------------------------------------------

    def _head(self, number: int) -> IndexPosition:
        row = self._replayer.row(number)
        return (
            IndexPosition(CACHE_VERSION, 0, b"")
            if row is None
            else IndexPosition(CACHE_VERSION, number, row.chain, row.received_ms)
        )

    def _resumed(self) -> Replay:
        """Load the cached index, and return a ledger replay that continues after its last entry.

        If the cache no longer matches the ledger, clear it and start from the first entry.
        """
        decode = msgspec.msgpack.decode
        self._read, self._states = None, {}
        with self._db:
            self._db.execute("BEGIN")
            meta = dict(self._db.execute("SELECT name, value FROM meta").fetchall())
            rows = self._db.execute("SELECT key, row FROM incidents").fetchall()
        with suppress(msgspec.DecodeError, Malformed, KeyError):
            head = decode(meta["head"], type=IndexPosition)
            if head == self._head(head.number):
                self._incidents = {key: decode(row, type=IndexedIncident) for key, row in rows}
                self._colours = decode(meta["colours"], type=list[ProbeStateChange])
                return self._replayer.replay(decompress_bounded(meta["state"], MAX_STATE_BYTES))
        self._incidents, self._colours = {}, []
        with self._db:
            self._db.execute("BEGIN IMMEDIATE")
            for table in ("meta", "incidents", "states"):
                self._db.execute(f"DELETE FROM {table}")  # noqa: S608 -- names of ours
        return self._replayer.replay()

    def _keep(self, head: IndexPosition, state: bytes, changed: list[str]) -> None:
        encode = msgspec.msgpack.encode
        incidents = ((key, self._incidents[key]) for key in changed)
        with self._db:
            self._db.execute("BEGIN IMMEDIATE")
            self._db.executemany(
                "INSERT OR REPLACE INTO meta VALUES (?, ?)",
                (
                    ("head", encode(head)),
                    ("state", compress_bytes(state)),
                    ("colours", encode(self.colours())),
                ),
            )
            self._db.executemany(
                "INSERT OR REPLACE INTO incidents VALUES (?, ?, ?, ?)",
                [(key, it.first, it.last, encode(it)) for key, it in incidents],
            )
            self._db.executemany(
                "INSERT OR REPLACE INTO states VALUES (?, ?)",
                [(number, compress_bytes(state)) for number, state in self._states.items()],
            )
            self._db.execute(
                "DELETE FROM states WHERE number NOT IN "
                "(SELECT number FROM states ORDER BY number DESC LIMIT ?)",
                (MAX_STATES,),
            )
        self._states = {}


def index_of(ledger: Path, directory: Path | None = None) -> Path:
    """Return the path of a ledger's incident index, in the given directory or else the user's cache."""
    name = hashlib.sha256(str(ledger.resolve()).encode()).hexdigest()[:24]
    return (directory or _cache()) / f"{name}.sqlite"


def _cache() -> Path:
    return platformdirs.user_cache_path("incident-commander") / "incidents"


def _open(ledger: Path, directory: Path) -> sqlite3.Connection:
    """Open the index database for ``ledger``. Use an in-memory one if the file cannot be written."""
    path = index_of(ledger, directory)
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        database = open_or_recreate_database(path, _SCHEMA)
        path.touch()
        _forget_oldest(directory)
    except OSError, sqlite3.Error:
        database = sqlite3.connect(":memory:", isolation_level=None)
        database.executescript(_SCHEMA)
    return database


def _forget_oldest(directory: Path) -> None:
    kept = sorted(directory.glob("*.sqlite"), key=lambda it: it.stat().st_mtime, reverse=True)
    for path in kept[MAX_INDEXES:]:
        for suffix in ("", "-wal", "-shm"):
            path.with_name(path.name + suffix).unlink(missing_ok=True)
