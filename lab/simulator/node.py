"""A simulated node: its disk, its replica and its agent."""

from collections.abc import Collection, Sequence
from typing import Protocol

from engine.consensus.clients import ClientTable
from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.commit_certificate import check_entry
from engine.consensus.effects import (
    AnyRecord,
    Broadcast,
    Compact,
    Effect,
    Event,
    Execute,
    PacketTrace,
    Persist,
    Receive,
    ReportEvidence,
    Send,
    Serve,
)
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.messages import Entries
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import ConsensusSettings
from engine.consensus.state_machine import StateEvent
from engine.consensus.vote_frames import MAGIC, encode_record_group, parse_vote_log
from engine.core.codec import encode
from engine.core.types import AgentId, Digest, EquivocationProven, LedgerEntry
from lab.simulator.adversary import AMNESIAC, SimulatedAttacker
from lab.simulator.checker import Checker
from lab.simulator.members import Members
from lab.simulator.outbox import FIRST_COUNTER, Outbox
from lab.simulator.planner import SimulatorPlanner
from lab.simulator.reference_machine import DIGEST_EVERY
from lab.simulator.trace import Tracer

CATCH_UP_BATCH = 64
"""Number of entries that a waiting successor copies at a time."""


class NodeEnvironment(Protocol):
    """The interface that a node needs from its cluster."""

    members: Members
    settings: ConsensusSettings
    quorum: int | None
    checker: Checker
    tracer: Tracer

    @property
    def now_ms(self) -> int:
        """The current virtual time in milliseconds."""
        ...

    def post(self, sender: Node, receiver: AgentId, frame: bytes) -> None:
        """Send a frame over the simulated network."""
        ...

    def mark(self, what: str) -> None:
        """Record that a situation, such as a view change, occurred, for the simulation's coverage statistics."""
        ...


class Node:
    """A simulated machine that runs one consensus replica, with a disk that survives crashes.

    Two nodes with the same key ("twins") simulate a Byzantine agent. A replacement node has a new
    key, and only copies the log until that key becomes active.
    """

    def __init__(
        self, cluster: NodeEnvironment, agent: AgentId, side: int = 0, key_version: int = 0
    ) -> None:
        members = cluster.members
        self.cluster = cluster
        self.agent = agent
        self._peers = tuple(peer for peer in members.ids if peer != agent)
        self.side = side
        self.person, self.signer = agent, members.signers[agent]
        if key_version:
            self.person, self.signer = members.successor(agent, key_version)
        self.lost = False
        """Whether the node has lost its disk, in which case it must never vote again."""
        self.records: list[AnyRecord] = []
        self.torn_tail = b""
        self.entries: list[LedgerEntry] = []
        self.head: tuple[int, bytes] = (0, cluster.members.genesis.cluster)
        self.replica: Replica | None = None
        self.attacker: SimulatedAttacker | None = None
        self.planner = SimulatorPlanner(agent, self.signer)
        first = FIRST_COUNTER * (key_version + 1)
        self.outbox = Outbox(members, agent, self.signer, first)
        self.start()

    @property
    def honest(self) -> bool:
        """Whether the node is honest and must therefore agree with the others."""
        return self.person not in self.cluster.checker.byzantine

    def start(self) -> None:
        """Start a replica from the data on disk and replay the ledger."""
        cluster, members = self.cluster, self.cluster.members
        clients, epochs = ClientTable(), members.epochs(cluster.settings, cluster.quorum)
        self.clients = ClientTable()
        self.epochs = members.epochs(cluster.settings, cluster.quorum)
        self.state_machine = members.state_machine(cluster.settings)
        self._came_to: dict[int, tuple[list[StateEvent], Digest | None, tuple[int, bytes]]] = {}
        for entry in self.entries:
            clients.note(entry)
            epochs.take(entry)
            self._apply_entry(entry)
        if not self.in_office and not self.records:
            return
        self.replica = Replica(
            epochs.committees[0], self.agent, self.signer, cluster.settings,
            ReplicaStartState(self.head, clients, self.records, self.state_machine.proven, epochs), self._apply,
        )  # fmt: skip

    @property
    def in_office(self) -> bool:
        """Whether the node's key is active according to its own ledger."""
        keys = self.epochs.epoch_config.agent_keys()
        return keys[self.agent] == self.signer.public_key

    def follow(self, source: Node) -> None:
        """Copy and verify log entries from the given node while this replacement node is inactive.

        This node starts its replica once it has proof that the old configuration period (epoch) has
        ended, or once the next one proceeds without this node. Until then, the old epoch may still
        need the replaced agent's vote.
        """
        for entry in source.entries[self.head[0] : self.head[0] + CATCH_UP_BATCH]:
            check_entry(entry, self.epochs.committee)
            self._apply_entry(entry)
            self.entries.append(entry)
            self.head = self.epochs.head
        if not self.in_office or source.replica is None:
            return
        epoch_config, handover = self.epochs.epoch_config, source.replica.handover
        if handover is not None and handover.epoch_config == epoch_config:
            self.records = [handover]
        elif self.head[0] == epoch_config.base[0]:
            return
        self.start()
        self.cluster.tracer.fact(self.agent, b"successor", self.cluster.now_ms)

    def die(self) -> None:
        """Crash the node, losing everything that is not on disk."""
        self.replica = None

    def restart(self) -> None:
        """Restart a crashed node by parsing the bytes that were written to its disk."""
        if self.replica is not None or self.lost:
            return
        forgets = self.attacker is not None and AMNESIAC in self.attacker.attacks
        self.records = [] if forgets else reread(self.records, self.torn_tail)
        self.torn_tail = b""
        self.start()
        self.cluster.mark("crash-restart")
        self.cluster.tracer.fact(self.agent, b"restart", self.cluster.now_ms)

    # --- events and effects ------------------------------------------------------------------

    def step(self, event: Event, sent_ms: int = 0) -> None:
        """Pass an event to the replica, and carry out the sends and disk writes that it requests."""
        if self.replica is None:
            return
        head, effects = self.head, self._effects(self.replica, event)
        for effect in effects:
            self.carry_out(effect, sent_ms)
        if self.head is not head and _fetched(effects):
            self.cluster.mark("state transfer")

    def receive(self, event: Receive, sent_ms: int) -> None:
        """Process a frame received from the network."""
        if self.attacker is not None:
            self.attacker.received_frames.append(event.frame)
        self.step(event, sent_ms)

    def die_in(self, event: Event, crash_after: int, tear: float) -> None:
        """Pass an event to the replica, and crash partway through the sends and writes that it requests.

        Only the given number of them are carried out. If the next one writes votes to disk, only
        the given fraction of its bytes is written.
        """
        if self.replica is None:
            return
        effects = self._effects(self.replica, event)
        for effect in effects[:crash_after]:
            self.carry_out(effect)
        dies_in = effects[crash_after] if crash_after < len(effects) else None
        if isinstance(dies_in, Persist):
            self.torn_tail = torn(dies_in.records, tear)
        self.die()

    def _effects(self, replica: Replica, event: Event) -> Sequence[Effect]:
        try:
            return replica.step(event)
        except Exception:
            if self.honest:
                raise
            # A Byzantine agent's attacks may break its own replica, which is not a violation.
            self.die()
            return ()

    def carry_out(self, effect: Effect, sent_ms: int = 0) -> None:
        """Carry out one action that the replica requests, such as sending a message or writing to disk.

        ``sent_ms`` is the send time of the message that caused the request.
        """
        match effect:
            case PacketTrace():
                self.cluster.tracer.message(self.agent, effect, sent_ms, self.cluster.now_ms)
            case Persist():
                self.records.extend(effect.records)
            case Broadcast():
                for peer in self._peers:
                    self.cluster.post(self, peer, effect.frame)
            case Compact():
                self.records = list(effect.records)
            case Send():
                self.cluster.post(self, effect.peer, effect.frame)
            case Serve():
                found = tuple(self.entries[effect.first - 1 : effect.first - 1 + effect.limit])
                self.cluster.post(self, effect.peer, encode(Entries(found)))
            case Execute():
                self._execute(effect)
            case ReportEvidence():
                self._report(effect.evidence)
            case _:
                pass

    def _execute(self, effect: Execute) -> None:
        cluster, entry = self.cluster, effect.entry
        if self.honest:
            cluster.checker.executed(self.agent, entry, self.head, effect.chain)
        self.entries.append(entry)
        events, digest, self.head = self._came_to.pop(entry.sequence_number)
        cluster.tracer.fact(self.agent, self.head[1], cluster.now_ms)
        if self.honest:
            cluster.checker.on_applied(self.agent, entry.sequence_number, events, digest)
            if self.replica is not None:
                cluster.checker.bounded(self.agent, self.replica)

    def _apply(self, entry: LedgerEntry) -> Collection[AgentId]:
        """Apply an entry to the state machine. The replica calls this when it commits the entry."""
        number = entry.sequence_number
        events = self._apply_entry(entry)
        digest = self.state_machine.digest() if number % DIGEST_EVERY == 0 else None
        self._came_to[number] = (events, digest, self.epochs.head)
        return self.state_machine.proven

    def _apply_entry(self, entry: LedgerEntry) -> list[StateEvent]:
        events: list[StateEvent] = []
        for submission, frame in self.clients.fresh_frames(
            entry, self.epochs.committee.known_submission
        ):
            events += self.state_machine.apply(entry.sequence_number, submission, frame)
        if self.epochs.take(entry):
            epoch_config = self.epochs.epoch_config
            assert isinstance(epoch_config, EpochConfig), (
                "every epoch but the first has an EpochConfig"
            )
            events += self.state_machine.begin(epoch_config)
        return events

    def _report(self, evidence: ByzantineEvidence) -> None:
        if self.honest:
            self.cluster.checker.accused(evidence)
            if evidence.is_orderable and evidence.culprit not in self.state_machine.proven:
                self.outbox.write(
                    EquivocationProven(
                        evidence.culprit, evidence.kind, evidence.first, evidence.second
                    )
                )


def _fetched(effects: Sequence[Effect]) -> bool:
    """Check whether the replica's requested actions resulted from log entries fetched from a peer."""
    last = effects[-1]
    return isinstance(last, PacketTrace) and last.kind == "entries"


def torn(records: Sequence[AnyRecord], share: float) -> bytes:
    """Return the bytes left on disk if a crash interrupts the write of the given vote records.

    Only the given fraction of the bytes was written.
    """
    group = encode_record_group(records)
    return group[: int(share * len(group))]


def reread(records: Sequence[AnyRecord], tail: bytes = b"") -> list[AnyRecord]:
    """Return the vote records that a replica would read back from disk after a crash.

    ``records`` were written completely, and ``tail`` holds the bytes of an interrupted write. The
    real vote log parser is used.
    """
    whole = b"".join(encode_record_group((record,)) for record in records)
    return list(parse_vote_log(MAGIC + whole + tail)[0])
