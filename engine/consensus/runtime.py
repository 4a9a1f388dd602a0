"""The runtime that connects one replica to the bus, the clock and the disk.

Messages from the bus are passed to the core in rounds. A round's votes are written first with one
sync, then its entries in one transaction, and then its other effects are performed in order. A
message is never sent, and an entry never stored, before its vote is on disk.

The ledger is not synced for each entry, because a committed entry can be recovered from the vote
logs of a quorum. It is synced at each checkpoint, before votes are discarded.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import lru_cache, partial
from pathlib import Path
from typing import NamedTuple

import structlog

from engine.consensus.announce import EntryAnnouncement
from engine.consensus.clients import ClientTable
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee
from engine.consensus.effects import (
    Acknowledge,
    AnyRecord,
    Broadcast,
    Compact,
    Effect,
    Execute,
    PacketTrace,
    Persist,
    Receive,
    ReplicaHalted,
    ReplicaRetired,
    ReportEvidence,
    Send,
    Serve,
    Submit,
    Tick,
)
from engine.consensus.epochs import Epochs, SavedEpochState
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.inbox import Inbox
from engine.consensus.quarantine import Application, no_application
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.serving import EntryServer
from engine.consensus.settings import ConsensusSettings, settings_of
from engine.consensus.vote_log import VoteLog
from engine.core.clock import Clock
from engine.core.codec import encode
from engine.core.interfaces import Bus, EntryStore
from engine.core.process.disk_space import DiskSpaceGuard
from engine.core.process.scheduler import current_scheduler
from engine.core.signing import Signer, Verifier
from engine.core.types import AgentId, LedgerEntry, TraceEvent

BUSY_TICK_S = 0.05
IDLE_TICK_S = 0.2
"""Interval without pending work, until the whole process is idle. The timeouts are several times as long."""
ACTIVE_AFTER_WORK_S = 2.0
EPOCH_ANNOUNCE_INTERVAL_S = 1.0
"""Interval between announcements of the current epoch to clients. The first epoch is not announced."""
MESSAGES_PER_ROUND = 16
"""Messages per source in one round: enough to share a sync, few enough to stay fair."""
_TIMESTAMP_BYTES = 8
"""Size of the prefix of each frame on the bus: the sender's monotonic time, used only for tracing."""

log = structlog.get_logger()

OnExecute = Callable[[LedgerEntry], None]
OnTrace = Callable[[TraceEvent], None]
OnEvidence = Callable[[ByzantineEvidence], None]


class ApplicationState(NamedTuple):
    """The callback that applies committed entries, with its state after the ledger's last entry."""

    apply: Application = no_application
    quarantined: Collection[AgentId] = ()
    clients: ClientTable | None = None
    """The client table, if the application has it. Otherwise it is rebuilt from the whole ledger."""
    epochs: SavedEpochState | None = None
    """The saved epoch state that goes with ``clients``."""


class MessageSource(NamedTuple):
    """The origin of a bus message: the type of NATS subject that it arrived on, and its sender.

    The sender is known because only one bus user may publish on that subject.
    """

    kind: str
    name: str


@lru_cache(256)
def _source_of(subject: str) -> MessageSource:
    kind, name, *_ = subject.split(".")
    return MessageSource(kind, name)


class ReplicaRuntime:
    """Runs one agent's replica and performs its effects."""

    def __init__(
        self,
        agent: AgentId,
        replica: Replica,
        bus: Bus,
        store: EntryStore,
        votes: VoteLog,
        clock: Clock,
    ) -> None:
        """Assemble the runtime from its parts. Use ``open`` to create them."""
        self._agent = agent
        self._replica = replica
        self._bus = bus
        self._store = store
        self._votes = votes
        self._clock = clock
        self._inbox: Inbox[MessageSource] = Inbox()
        self._awake = asyncio.Event()
        self._server = EntryServer(agent, bus, store)
        self._room = DiskSpaceGuard(votes.directory)
        self.on_execute: OnExecute = lambda _entry: None
        self.on_trace: OnTrace | None = None
        self.on_evidence: OnEvidence = lambda _evidence: None
        self.on_retired: Callable[[int], None] = lambda _epoch: None
        self._epoch_announced_ns = 0
        self._peers: tuple[AgentId, ...] = ()
        self._authors: tuple[str, ...] = ()
        self._subscribed = 0
        """Number of authors in ``_authors`` that are already subscribed to."""

    @classmethod
    def open(
        cls,
        *,
        agent: AgentId,
        genesis: Genesis,
        signer: Signer,
        verifier: Verifier,
        bus: Bus,
        store: EntryStore,
        votes: Path,
        clock: Clock,
        on_execute: OnExecute | None = None,
        on_trace: OnTrace | None = None,
        on_evidence: OnEvidence | None = None,
        settings: ConsensusSettings | None = None,
        application_state: ApplicationState | None = None,
        may_begin: bool | None = None,
    ) -> ReplicaRuntime:
        """Create the runtime of ``agent``, resuming from its ledger and vote log.

        The application state (``application_state``) must already reflect every entry in ``store``. Its callback
        receives each new entry as it is committed, and ``on_execute`` receives the entry once it is
        stored. ``may_begin`` states that this key has never signed a vote. By default that is
        assumed if the ledger is empty.

        Raises:
            VotesDamaged: The vote log is unusable, so this agent must not vote.
            ValueError: ``agent`` is not a member, or the settings do not suit the committee.
        """
        chosen = settings or settings_of(genesis)
        committee = Committee(genesis, verifier)
        application_state = application_state or ApplicationState()
        if application_state.clients is not None:
            clients = application_state.clients
            epochs = Epochs(committee, chosen, head=store.head, kept=application_state.epochs)
        else:
            clients, epochs = _scan_ledger(store, Epochs(committee, chosen))
        kept = VoteLog(votes, may_begin=store.head[0] == 0 if may_begin is None else may_begin)
        resume = ReplicaStartState(
            store.head, clients, kept.records, application_state.quarantined, epochs
        )
        replica = Replica(committee, agent, signer, chosen, resume, application_state.apply)
        runtime = cls(agent, replica, bus, store, kept, clock)
        runtime._peers = tuple(peer for peer in committee.ids if peer != agent)
        runtime._authors = tuple(genesis.author_keys())
        runtime.on_execute = on_execute or runtime.on_execute
        runtime.on_trace = on_trace
        runtime.on_evidence = on_evidence or runtime.on_evidence
        return runtime

    # --- status -----------------------------------------------------------------------------------

    @property
    def view(self) -> int:
        """The view that this replica is in or is changing to."""
        return self._replica.view

    @property
    def primary(self) -> AgentId:
        """The primary of the current view."""
        return self._replica.primary

    @property
    def executed(self) -> int:
        """The last executed sequence number."""
        return self._replica.executed

    @property
    def phase(self) -> str:
        """The replica's phase: idle, pre-prepared, prepared, committed, view-change, halted or retired."""
        return self._replica.phase

    @property
    def ready(self) -> bool:
        """Whether the replica is in a view, in contact with a quorum, not lagging, and has disk space."""
        return self._replica.ready and self._room.is_there

    @property
    def remembers(self) -> bool:
        """Whether this agent knows every vote that it has cast in the current PBFT view.

        It is False for a while after this agent alone was restored from a backup.
        """
        return self._replica.remembers

    @property
    def epoch(self) -> int:
        """The epoch that this replica votes in."""
        return self._replica.epoch

    @property
    def dropped(self) -> int:
        """Number of messages dropped because a source's queue was full."""
        return self._inbox.dropped + self._replica.dropped

    def submit(self, signed: bytes) -> None:
        """Queue a signed, encoded submission, as if its author had published it on the bus."""
        self._take(MessageSource("submit", self._agent), signed)

    # --- main loop --------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the replica until cancelled.

        Raises:
            engine.consensus.checkpoint.ReplicaDiverged: A quorum has a different history. An operator must
                investigate.
        """
        try:
            await self._subscribe()
            await self._carry_out(self._tick())
            ticked_ns = self._clock.monotonic_ns()
            scheduler = current_scheduler()
            while True:
                if self._replica.busy or not self._replica.ready:
                    scheduler.keep_active(ACTIVE_AFTER_WORK_S)
                if scheduler.is_idle and not self._inbox:
                    self._awake.clear()
                    await scheduler.wait(self._awake, IDLE_TICK_S)
                    # The time passes before any message is processed, so no timeout includes it.
                    # A tick also resets the rate limits, so not every message may cause one.
                    if self._clock.monotonic_ns() - ticked_ns >= BUSY_TICK_S * 1e9:
                        await self._periodic_work(is_idle=True)
                        ticked_ns = self._clock.monotonic_ns()
                    await self._round()
                    continue
                tick_s = BUSY_TICK_S if self._replica.busy else IDLE_TICK_S
                due_s = tick_s - (self._clock.monotonic_ns() - ticked_ns) / 1e9
                if due_s <= 0:
                    await self._periodic_work(is_idle=False)
                    ticked_ns = self._clock.monotonic_ns()
                elif not self._inbox:
                    await self._sleep(due_s)
                await self._round()
        finally:
            self._votes.close()

    async def _periodic_work(self, *, is_idle: bool) -> None:
        await self._carry_out(self._tick(is_idle=is_idle))
        await self._announce_epoch()
        await self._subscribe_new_authors()

    async def _sleep(self, seconds: float) -> None:
        # Use a timer and an event. A timeout's cancellation would cost more than handling the
        # message.
        self._awake.clear()
        timer = asyncio.get_running_loop().call_later(seconds, self._awake.set)
        try:
            await self._awake.wait()
        finally:
            timer.cancel()

    def accept_authors(self, authors: Iterable[str]) -> None:
        """Also accept submissions from ``authors``, such as operators added after bootstrap.

        Each author publishes on its own bus subject.
        """
        self._authors = tuple(dict.fromkeys((*self._authors, *authors)))

    async def _subscribe_new_authors(self) -> None:
        for author in self._authors[self._subscribed :]:
            self._subscribed += 1
            await self._bus.subscribe(f"submit.{author}", self._on_message)

    async def _subscribe(self) -> None:
        for peer in self._peers:
            for subject in (f"pbft.{peer}", f"pbft.{peer}.{self._agent}", f"head.{peer}"):
                await self._bus.subscribe(subject, self._on_message)
        await self._subscribe_new_authors()
        await self._bus.subscribe("fetch.*", self._on_message)

    def _on_message(self, subject: str, payload: bytes) -> None:
        self._take(_source_of(subject), payload)

    def _take(self, source: MessageSource, payload: bytes) -> None:
        if self._inbox.put(source, payload, self._clock.monotonic_ns()):
            self._awake.set()

    def _tick(self, *, is_idle: bool = False) -> Sequence[Effect]:
        self._server.tick()
        return self._replica.step(Tick(self._clock.monotonic_ns() // 1_000_000, is_idle))

    async def _announce_epoch(self) -> None:
        """Periodically announce the current epoch configuration to clients."""
        handover, now_ns = self._replica.handover, self._clock.monotonic_ns()
        if handover is None or now_ns - self._epoch_announced_ns < EPOCH_ANNOUNCE_INTERVAL_S * 1e9:
            return
        self._epoch_announced_ns = now_ns
        await self._bus.publish(f"ordered.{self._agent}", encode(handover))

    async def _round(self) -> None:
        effects: list[Effect] = []
        for source, payload, received_ns in self._inbox.take(MESSAGES_PER_ROUND):
            if source.kind == "submit":
                effects += self._replica.step(Submit(payload))
            elif source.kind == "fetch":
                await self._server.announce_again(payload)
            elif len(payload) > _TIMESTAMP_BYTES:
                sent_ns = int.from_bytes(payload[:_TIMESTAMP_BYTES], "big")
                event = Receive(source.name, payload[_TIMESTAMP_BYTES:])  # type: ignore[arg-type]
                for effect in self._replica.step(event):
                    if type(effect) is PacketTrace:
                        self._trace(effect, sent_ns, received_ns)
                    else:
                        effects.append(effect)
        await self._carry_out(effects)

    # --- effects -------------------------------------------------------------------------------

    async def _carry_out(self, effects: Sequence[Effect]) -> None:
        # Records that follow a compaction must be written after it, or the compaction would drop
        # them.
        ends = [position for position, effect in enumerate(effects, 1) if type(effect) is Compact]
        first = 0
        for end in (*ends, len(effects)):
            part, first = effects[first:end], end
            await self._keep(part)
            await self._do(part)

    async def _do(self, effects: Sequence[Effect]) -> None:
        for effect in effects:
            match effect:  # The most frequent effects come first.
                case Persist():
                    pass  # Already written by ``_keep``.
                case Broadcast():
                    word = "head" if effect.status else "pbft"
                    await self._publish(f"{word}.{self._agent}", effect.frame)
                case Execute():
                    await self._announce_entry(effect)
                case Acknowledge():
                    await self._bus.publish(f"ordered.{self._agent}", effect.frame)
                case Send():
                    await self._publish(f"pbft.{self._agent}.{effect.peer}", effect.frame)
                case Compact():
                    # After a power failure, an unsynced entry exists only as votes. Sync the ledger
                    # before discarding them.
                    await self._room.write(self._store.sync)
                    await self._room.write(partial(self._votes.replace, effect.records))
                case Serve():
                    frame = self._server.answer(effect.first, effect.limit)
                    await self._publish(f"pbft.{self._agent}.{effect.peer}", frame)
                case PacketTrace():
                    self._trace(effect, 0, self._clock.monotonic_ns())
                case rare:
                    self._raise_alarm(rare)

    def _raise_alarm(self, effect: ReportEvidence | ReplicaHalted | ReplicaRetired) -> None:
        match effect:
            case ReportEvidence():
                self.on_evidence(effect.evidence)
            case ReplicaHalted():
                log.critical("replica_halted", proven=effect.proven)
            case ReplicaRetired():
                log.warning("replica_retired", epoch=effect.epoch)
                self.on_retired(effect.epoch)

    async def _keep(self, effects: Sequence[Effect]) -> None:
        """Write all votes and entries in ``effects`` to disk.

        The votes go first, with one sync. An entry's certificate may include one of them, so a
        crash must not keep the entry and lose the vote.
        """
        records: list[AnyRecord] = []
        entries: list[LedgerEntry] = []
        for effect in effects:
            if type(effect) is Persist:
                records += effect.records
            elif type(effect) is Execute:
                entries.append(effect.entry)
        if records:
            await self._room.write(partial(self._votes.append, records))
        if entries:
            received_ns = self._clock.monotonic_ns()
            await self._room.write(partial(self._store.append, entries, received_ns))

    async def _announce_entry(self, effect: Execute) -> None:
        """Announce a newly stored ledger entry to the callback and to non-voting followers."""
        self.on_execute(effect.entry)
        announced = encode(EntryAnnouncement(effect.entry, effect.chain))
        await self._bus.publish(f"ledger.{self._agent}", announced)

    async def _publish(self, subject: str, frame: bytes) -> None:
        stamp = self._clock.monotonic_ns().to_bytes(_TIMESTAMP_BYTES, "big")
        await self._bus.publish(subject, stamp + frame)

    def _trace(self, effect: PacketTrace, sent_ns: int, received_ns: int) -> None:
        if self.on_trace is None:
            return
        view, number, digest = effect.position
        self.on_trace(
            TraceEvent(
                sender=effect.sender,
                receiver=self._agent,
                kind=effect.kind,
                view=view,
                sequence_number=number,
                digest=digest[:8],
                sent_ns=sent_ns,
                received_ns=received_ns,
                refused=effect.refused[:80],
            )
        )


def _scan_ledger(store: EntryStore, epochs: Epochs) -> tuple[ClientTable, Epochs]:
    """Read the whole ledger to rebuild the record of committed submissions and the epoch history."""
    clients, following = ClientTable(), 1
    while entries := store.read(following, 256):
        for entry in entries:
            clients.note(entry)
            epochs.take(entry)
        following += len(entries)
    return clients, epochs
