"""The follower, which keeps a verified copy of the ledger without voting.

It verifies entries, stores them in order, and collects a quorum's signed proof of where the ledger
ends (the seal).
"""

import sqlite3
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

import structlog

from engine.consensus.announce import EntryAnnouncement, LedgerFetch
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.commit_certificate import InvalidProof, Seal, check_entry, seal_from
from engine.consensus.committee import Committee, FrameRejected, OtherEpoch
from engine.consensus.epochs import Epochs
from engine.consensus.ledger.gaps import Gap
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.messages import ReplicaStatusMessage, Vote, decode_packet
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode, encode
from engine.core.interfaces import Bus
from engine.core.process.scheduler import IDLE_TICK_S, next_tick
from engine.core.signing import Verifier
from engine.core.types import AgentId, AuthorId, LedgerEntry

MAX_OUT_OF_ORDER = 64
"""Maximum number of entries that are buffered because they arrived out of order."""
POLL_INTERVAL_S = 0.25
FETCH_ENTRIES = 64
MAX_UNSAVED_BYTES = 64 << 20
"""Memory limit for verified entries while the ledger cannot be written: about 50,000 with five agents."""
MAX_ENTRIES_PER_BATCH = 256
"""Maximum number of entries that are saved or reattached before other tasks get to run."""
ALARM_AFTER_TURNS = 60
"""How long writes may fail, or missing entries may not arrive, before operators are paged: 15 s.

It is counted in loop iterations of ``POLL_INTERVAL_S``, so that a process that was paused does not page.
"""
SILENCE_NS, BACKLOG_NS = 30 * 10**9, 5 * 10**9
"""After a pause without messages, the next ones may be old: the bus has queued them with their statuses."""
_TIMESTAMP_BYTES = 8
"""Size of the prefix of each Status on the bus: the sender's timestamp."""

log = structlog.get_logger()


class FollowerCore:
    """Verifies received ledger entries, orders them and collects proof of the ledger's end. No I/O."""

    def __init__(self, epochs: Epochs) -> None:
        """Start after the last ledger entry that the given epoch tracker has processed.

        From then on, only this follower may update the tracker.
        """
        self._epochs = epochs
        self._ahead: dict[int, LedgerEntry] = {}
        self._statuses: dict[int, tuple[ReplicaStatusMessage, bytes]] = {}
        self.refused = 0
        """Number of entries and status messages that failed verification."""
        self._further: set[AgentId] = set()
        """The agents that sent a status for an epoch whose keys this follower does not have yet."""

    @property
    def head(self) -> tuple[int, bytes]:
        """The number of the last accepted ledger entry, and the ledger's hash after it."""
        return self._epochs.head

    @property
    def epoch_config(self) -> Genesis:
        """The epoch configuration that applies to the next entry."""
        return self._epochs.epoch_config

    def offer(self, entry: LedgerEntry) -> Sequence[LedgerEntry]:
        """Verify ``entry``, and return the entries that can now be appended in order."""
        number = entry.sequence_number
        if number <= self.head[0] or number in self._ahead:
            return ()
        last = self._epochs.boundary
        if number > self.head[0] + MAX_OUT_OF_ORDER or (last is not None and number > last):
            return ()
        try:
            check_entry(entry, self._epochs.committee)
        except InvalidProof:
            self.refused += 1
            return ()
        self._ahead[number] = entry
        taken = []
        while (following := self._ahead.pop(self.head[0] + 1, None)) is not None:
            if self._epochs.take(following):
                # The buffered entries and statuses were signed with the keys of the old epoch.
                self._ahead.clear()
                self._statuses.clear()
                self._further.clear()
            taken.append(following)
        return taken

    def receive(self, agent: AgentId, frame: bytes) -> None:
        """Record how far an agent's ledger has got, from that agent's signed status message."""
        committee = self._epochs.committee
        try:
            status = committee.open(frame)
        except OtherEpoch as error:
            # The status cannot be verified. It only makes us fetch entries, which carry their own
            # proof.
            if error.epoch > committee.epoch and committee.index_of(agent) is not None:
                self._further.add(agent)
            return
        except FrameRejected:
            self.refused += 1
            return
        if isinstance(status, ReplicaStatusMessage):
            self._statuses[status.replica] = (status, frame)

    def seal(self) -> Seal | None:
        """Return a quorum's signed proof that the ledger ends at this follower's last entry, or None."""
        frames = (frame for status, frame in self._statuses.values() if self._is_at_head(status))
        return seal_from(frames, *self.head, self._epochs.committee)

    def _is_at_head(self, status: ReplicaStatusMessage) -> bool:
        return (status.executed, status.chain) == self.head

    def ahead(self) -> Sequence[AgentId]:
        """Return the agents that report having ledger entries that this follower lacks."""
        replica_indexes = sorted(
            replica_index
            for replica_index, (it, _) in self._statuses.items()
            if it.executed > self.head[0]
        )
        ids = self._epochs.committee.ids
        return [*(ids[replica_index] for replica_index in replica_indexes), *sorted(self._further)]

    @property
    def is_behind(self) -> bool:
        """Whether this follower lags: at least f+1 agents, so at least one honest one, report newer entries."""
        return len(set(self.ahead())) > self._epochs.committee.f

    @property
    def is_current(self) -> bool:
        """Whether this follower is up to date: a quorum of agents has reported progress, and the follower does not lag."""
        return len(self._statuses) >= self._epochs.committee.quorum and not self.is_behind


class LedgerFault(NamedTuple):
    """Why a follower's ledger is incomplete, and what the operator can do."""

    why: str
    remedy: str

    @property
    def notice(self) -> str:
        """The ledger problem and its fix, as one line for the console."""
        return f"ledger: {self.why}. Fix: {self.remedy}"


class _Receipt(NamedTuple):
    """A verified entry, and when it was first received."""

    entry: LedgerEntry
    received_ns: int
    received_ms: int


def _size_of(entry: LedgerEntry) -> int:
    return sum(map(len, entry.batch)) + sum(map(len, entry.commits))


class LedgerFollower:
    """Follows the log over the bus and stores it in a local ledger.

    While the ledger cannot be written, verified entries are still delivered, so that an outage
    still pages an operator. They are kept in memory and the write is retried. If the process exits
    first, they are fetched again.
    """

    def __init__(
        self,
        bus: Bus,
        genesis: Genesis,
        verifier: Verifier,
        store: SqliteLedger,
        clock: Clock,
        on_entry: Callable[[LedgerEntry, int], None],
        *,
        name: str = "engine",
    ) -> None:
        """Append each verified entry to ``store``, and pass it once to ``on_entry`` with its receipt time."""
        committee = Committee(genesis, verifier)
        self._bus = bus
        self._store = store
        self._clock = clock
        self._on_entry = on_entry
        self._name = name
        self._agents = committee.ids
        self._core = FollowerCore(Epochs(committee, head=store.head, kept=store.epochs.kept()))
        self._sealed = store.seal.sequence_number if store.seal is not None else -1
        self._fetch_count = 0
        self._unsaved: deque[_Receipt] = deque()
        self._unsaved_bytes = 0
        self._undelivered: deque[_Receipt] = deque()
        self._write_error = ""
        self._failing_turns = 0
        self._stalled_turns = 0
        self._gap = self._find_gap()
        self._lags = True
        self._message_ns, self._backlog_until_ns = clock.monotonic_ns(), 0
        self.is_complete = False
        """Whether the ledger has caught up with the agents. A start, a failed write or a fault resets it."""
        self.received_ms = 0
        """Unix time at which the entry that was passed on last was first received."""

    @property
    def sealed(self) -> bool:
        """Whether a quorum has confirmed that the ledger ends at this follower's last entry."""
        return self._sealed == self._core.head[0]

    @property
    def is_catching_up(self) -> bool:
        """Whether the delivered entries may describe the past, as they do from the start until a quorum confirms them."""
        return self._lags or self._clock.monotonic_ns() < self._backlog_until_ns

    def _update_lag(self) -> None:
        # A new epoch discards the statuses, so "not behind" does not end a lag.
        self._lags = not self._core.is_current if self._lags else self._core.is_behind
        now_ns = self._clock.monotonic_ns()
        if now_ns - self._message_ns > SILENCE_NS:
            self._backlog_until_ns = now_ns + BACKLOG_NS
        self._message_ns = now_ns

    @property
    def fault(self) -> LedgerFault | None:
        """The problem to page for, or None: writes keep failing, or missing entries do not arrive."""
        if self._failing_turns >= ALARM_AFTER_TURNS:
            effect = (
                (
                    "it has stopped receiving entries from the agents, so you will not be "
                    "paged for new incidents"
                )
                if self._is_full
                else (
                    "it keeps new entries in memory, and will stop reporting incidents when "
                    "that buffer is full"
                )
            )
            return LedgerFault(
                f"the engine cannot write its ledger ({self._write_error}): {effect}",
                f"free space on the disk of {self._store.path.parent}, or repair the "
                "disk; the engine then stores the entries automatically",
            )
        if self._stalled_turns < ALARM_AFTER_TURNS:
            return None
        missing = self._gap or f"entries after {self._core.head[0]} are missing"
        return LedgerFault(
            "the engine cannot follow the ledger, so you will not be paged for new "
            f"incidents: {missing} and no agent has sent a copy",
            "check that the agents are running and can reach the engine; if they no "
            "longer have the entries, restore a backup",
        )

    @property
    def _is_full(self) -> bool:
        return self._unsaved_bytes >= MAX_UNSAVED_BYTES

    async def run(self) -> None:
        """Follow the log until cancelled."""
        for agent in self._agents:
            await self._bus.subscribe(f"ledger.{agent}", self._announced)
            await self._bus.subscribe(f"head.{agent}", self._on_head)
        if self._gap is not None:
            log.warning("ledger_gap_found", first=self._gap.first, last=self._gap.last)
        seen = self._core.head[0]
        while True:
            # The alarms count turns, so a problem is followed at the normal rate.
            has_problem = self._stalled_turns or self._failing_turns
            await next_tick(POLL_INTERVAL_S, POLL_INTERVAL_S if has_problem else IDLE_TICK_S)
            self._save()
            self._reattach()
            self._check_progress()
            # If the head moved since the last poll, announcements are arriving. Otherwise some may
            # have been missed.
            if self._core.head[0] == seen and not self._is_full:
                await self._fetch()
            seen = self._core.head[0]

    def _check_progress(self) -> None:
        is_waiting = (self._gap is not None or self._core.is_behind) and not self._is_full
        self._stalled_turns = self._stalled_turns + 1 if is_waiting else 0
        self._failing_turns = self._failing_turns + 1 if self._write_error else 0
        if self._unsaved or self._gap is not None or self.fault is not None:
            self.is_complete = False
        elif self._core.is_current and self._store.next_detached(0) is None:
            self.is_complete = True

    def _find_gap(self) -> Gap | None:
        """Return the range of entries missing between the last accepted one and later stored ones.

        Return None if there is no such gap.
        """
        due = self._core.head[0] + 1
        row = self._store.next_detached(due)
        return None if row is None or row.number == due else Gap(due, row.number - 1)

    def _reattach(self) -> None:
        """Verify and accept stored entries that were set aside behind a gap that is now filled."""
        for _ in range(MAX_ENTRIES_PER_BATCH):
            due = self._core.head[0] + 1
            row = self._store.next_detached(due)
            if row is None or row.number != due or self._is_full:
                break
            with suppress(Malformed):
                self._take(decode(row.entry, LedgerEntry))
            if self._core.head[0] < due:
                self._gap = Gap(due, due)  # The stored copy is damaged: an agent has to send it.
                return
        self._gap = self._find_gap()

    async def _fetch(self) -> None:
        ahead = self._core.ahead()
        if ahead:
            self._fetch_count += 1
            agent = ahead[self._fetch_count % len(ahead)]
            request = LedgerFetch(agent, self._core.head[0] + 1, FETCH_ENTRIES)
            await self._bus.publish(f"fetch.{self._name}", encode(request))

    def _announced(self, _subject: str, payload: bytes) -> None:
        try:
            announced = decode(payload, EntryAnnouncement)
        except Malformed:
            self._core.refused += 1
            return
        self._take(announced.entry)

    def _take(self, offered: LedgerEntry) -> None:
        if self._is_full:
            return  # The entry is fetched again once the ledger can be written.
        now = (self._clock.monotonic_ns(), self._clock.unix_ms())
        for entry in self._core.offer(offered):
            receipt = _Receipt(entry, *self._first_received(entry, now))
            self._unsaved.append(receipt)
            self._unsaved_bytes += _size_of(entry)
            self._undelivered.append(receipt)
            self._stalled_turns = 0
        self._update_lag()
        if not self._write_error:
            self._save()
        # Deliver from a queue, so that an exception for one entry does not skip the entries after
        # it.
        while self._undelivered:
            entry, received_ns, self.received_ms = self._undelivered.popleft()
            self._on_entry(entry, received_ns)
        self._keep_seal()

    def _first_received(self, entry: LedgerEntry, now: tuple[int, int]) -> tuple[int, int]:
        """Return the monotonic and Unix times to record as when ``entry`` was first received.

        That is ``now``, unless the entry fills a gap in the ledger. Such an entry gets the times of
        the stored entry after the gap.
        """
        try:
            row = self._store.next_detached(entry.sequence_number)
        except sqlite3.Error as error:
            log.warning("receipt_time_not_read", entry=entry.sequence_number, why=str(error))
            return now
        return now if row is None else (row.received_ns, row.received_ms)

    def _save(self) -> None:
        """Append the unsaved entries, oldest first. After a failure, the next turn of ``run`` retries."""
        for _ in range(min(len(self._unsaved), MAX_ENTRIES_PER_BATCH)):
            entry, received_ns, received_ms = self._unsaved[0]
            try:
                self._store.append((entry,), received_ns, received_ms)
            except (OSError, sqlite3.Error) as error:
                if not self._write_error:
                    log.error("ledger_not_written", entry=entry.sequence_number, why=str(error))
                self._write_error, self.is_complete = str(error), False
                return
            self._unsaved.popleft()
            self._unsaved_bytes -= _size_of(entry)
            if self._write_error:
                self._write_error = ""
                log.warning("ledger_written_again", entry=entry.sequence_number)

    @property
    def epoch_config(self) -> Genesis:
        """The epoch configuration that applies to the entry after the last stored one."""
        return self._store.epochs.epoch_config

    @property
    def executed(self) -> int:
        """The number of the last stored entry."""
        return self._store.head[0]

    def _on_head(self, subject: str, payload: bytes) -> None:
        try:
            packet = decode_packet(payload[_TIMESTAMP_BYTES:])
        except Malformed:
            self._core.refused += 1
            return
        if isinstance(packet, Vote):
            self._core.receive(AgentId(AuthorId(subject.split(".")[1])), packet.frame)
            self._update_lag()
            self._keep_seal()

    def _keep_seal(self) -> None:
        if self.sealed or self._unsaved:
            return
        seal = self._core.seal()
        if seal is None:
            return
        # A seal only proves where the ledger ends. A failed write is retried on the next status
        # message.
        with suppress(OSError, sqlite3.Error):
            self._store.keep_seal(seal)
            self._sealed = seal.sequence_number
