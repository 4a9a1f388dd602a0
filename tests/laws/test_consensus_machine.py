"""Four real replicas, driven by Hypothesis, always agree and then make progress.

The simulator's checker inspects every execution, frame and piece of evidence. Failures shrink to a few steps.
"""

from dataclasses import dataclass, field

import msgspec
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from engine.consensus.effects import Receive, Submit, Tick
from engine.consensus.messages import (
    Commit,
    Packet,
    Prepare,
    PrePrepare,
    ProposalPacket,
    Vote,
    decode_packet,
    encode_packet,
)
from engine.consensus.settings import ConsensusSettings
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import AgentId, Signed
from lab.simulator.checker import Checker
from lab.simulator.members import OPERATOR, Members
from lab.simulator.node import Node
from lab.simulator.trace import Tracer
from tests.unit.consensus.speaking import Speaker

N, F = 4, 1
REPLICA_INDEXES = st.integers(0, N - 1)
GROUPS = st.sets(REPLICA_INDEXES, min_size=1, max_size=N - 1)
COUNTERS = st.integers(1, 6)
MAX_IN_FLIGHT = 600
CALM_TICKS = 400
TICK_MS = 50
LAST = 99
"""Counter of the submission that must be decided after the faults end."""


@dataclass
class Wire:
    """The replicas' environment and all messages in flight."""

    members: Members = field(default_factory=lambda: Members(N, F))
    settings: ConsensusSettings = field(
        default_factory=lambda: ConsensusSettings(checkpoint_period=4, in_flight=4)
    )
    quorum: int | None = None
    tracer: Tracer = field(default_factory=Tracer)
    now_ms: int = 0
    flying: list[tuple[AgentId, AgentId, bytes]] = field(default_factory=list)
    apart: set[AgentId] = field(default_factory=set)
    marks: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.checker = Checker(self.members, self.settings)

    def post(self, sender: Node, receiver: AgentId, frame: bytes) -> None:
        self.checker.sent(sender.agent, frame, sender.person)
        self.carry(sender.agent, receiver, frame)

    def carry(self, sender: AgentId, receiver: AgentId, frame: bytes) -> None:
        if (sender in self.apart) == (receiver in self.apart):
            self.flying.append((sender, receiver, frame))
            del self.flying[:-MAX_IN_FLIGHT]

    def mark(self, what: str) -> None:
        self.marks.add(what)


class FourReplicas(RuleBasedStateMachine):
    """A state machine whose rules are actions of the network, hosts, authors and a Byzantine agent."""

    @initialize(byzantine_replica=REPLICA_INDEXES)
    def begin(self, byzantine_replica: int) -> None:
        self.wire = Wire()
        self.speaker = Speaker(N, F)
        self.ids = self.wire.members.ids
        self.byzantine_replica = byzantine_replica
        self.wire.checker.byzantine.add(self.ids[byzantine_replica])
        honest = [agent for agent in self.ids if agent != self.ids[byzantine_replica]]
        self.nodes = {agent: Node(self.wire, agent) for agent in honest}

    # --- authors and time ----------------------------------------------------------------------

    @rule(counter=COUNTERS, replica_indexes=st.sets(REPLICA_INDEXES, min_size=1))
    def submit(self, counter: int, replica_indexes: set[int]) -> None:
        frame = self._submission(counter)
        for replica_index in sorted(replica_indexes):
            if (node := self.nodes.get(self.ids[replica_index])) is not None:
                node.step(Submit(frame))

    @rule(
        ms=st.sampled_from([1, TICK_MS, 250]),
        times=st.integers(1, 8),
        replica_index=REPLICA_INDEXES,
    )
    def tick(self, ms: int, times: int, replica_index: int) -> None:
        for _ in range(times):
            self.wire.now_ms += ms
            if (node := self.nodes.get(self.ids[replica_index])) is not None:
                node.step(Tick(self.wire.now_ms))

    # --- the wire ------------------------------------------------------------------------------

    @precondition(lambda self: self.wire.flying)
    @rule(data=st.data(), count=st.integers(1, 12))
    def deliver(self, data: st.DataObject, count: int) -> None:
        for _ in range(min(count, len(self.wire.flying))):
            self._arrive(self.wire.flying.pop(self._drawn(data)))

    @rule()
    def deliver_all(self) -> None:
        waiting, self.wire.flying = self.wire.flying, []
        for message in waiting:
            self._arrive(message)

    @precondition(lambda self: self.wire.flying)
    @rule(data=st.data())
    def drop(self, data: st.DataObject) -> None:
        del self.wire.flying[self._drawn(data)]

    @precondition(lambda self: self.wire.flying)
    @rule(data=st.data())
    def duplicate(self, data: st.DataObject) -> None:
        self.wire.flying.append(self.wire.flying[self._drawn(data)])

    @rule(group=GROUPS)
    def cut(self, group: set[int]) -> None:
        self.wire.apart = {self.ids[index] for index in group}

    @rule()
    def heal(self) -> None:
        self.wire.apart = set()

    # --- machines ------------------------------------------------------------------------------

    @rule(
        replica_index=REPLICA_INDEXES,
        effects=st.integers(0, 4),
        tear=st.floats(0, 0.99),
        counter=COUNTERS,
    )
    def crash(self, replica_index: int, effects: int, tear: float, counter: int) -> None:
        """Crash a replica between two effects of a step, or during a write."""
        node = self.nodes.get(self.ids[replica_index])
        if node is not None:
            event = Submit(self._submission(counter))
            node.die_in(event, effects, tear)

    @rule(replica_index=REPLICA_INDEXES)
    def restart(self, replica_index: int) -> None:
        if (node := self.nodes.get(self.ids[replica_index])) is not None:
            node.restart()

    # --- the Byzantine agent ----------------------------------------------------------------------

    @rule(
        counter=COUNTERS, view=st.integers(0, 2), number=st.integers(1, 3), whom=GROUPS,
        kind=st.sampled_from([PrePrepare, Prepare, Commit]),
    )  # fmt: skip
    def lie(
        self, counter: int, view: int, number: int, whom: set[int],
        kind: type[PrePrepare] | type[Prepare] | type[Commit],
    ) -> None:  # fmt: skip
        """Have the Byzantine agent vote for an arbitrary value, or propose it if it is the leader."""
        it, batch = self.speaker, (self._submission(counter),)
        frame = it.sign(kind(*it.head, self.byzantine_replica, view, number, it.digest(batch)))
        packet: Packet = ProposalPacket(frame, batch) if kind is PrePrepare else Vote(frame)
        self._send(packet, whom)

    @rule(view=st.integers(1, 3), whom=GROUPS)
    def ask_for_a_view(self, view: int, whom: set[int]) -> None:
        self._send(
            Vote(self.speaker.sign(self.speaker.view_change(self.byzantine_replica, view))), whom
        )

    @precondition(lambda self: self.wire.flying)
    @rule(data=st.data(), whose=REPLICA_INDEXES, whom=GROUPS)
    def forge(self, data: st.DataObject, whose: int, whom: set[int]) -> None:
        """Resend a vote under another name with the Byzantine key, or under its own name unsigned."""
        packet = decode_packet(self.wire.flying[self._drawn(data)][2])
        if not isinstance(packet, Vote):
            return
        vote = self.speaker.committee.read(packet.frame)
        payload = encode(msgspec.structs.replace(vote, replica=whose))
        own = self.speaker.members.signers[self.ids[self.byzantine_replica]].sign(
            Domain.CONSENSUS, payload
        )
        signature = bytes(64) if whose == self.byzantine_replica else own
        self._send(Vote(encode(Signed(payload, signature))), whom)

    # --- invariants -------------------------------------------------------------------------------

    @invariant()
    def members_and_quorum_stay_as_they_are(self) -> None:
        for node in self.nodes.values():
            if node.replica is not None:
                epoch_config = node.replica.epoch_config
                assert (epoch_config.n, epoch_config.f, epoch_config.quorum) == (N, F, 3)

    @invariant()
    def ledgers_are_beginnings_of_one_history(self) -> None:
        ledgers = [[entry.batch for entry in node.entries] for node in self.nodes.values()]
        longest = max(ledgers, key=len)
        assert all(ledger == longest[: len(ledger)] for ledger in ledgers)

    def teardown(self) -> None:
        """End all faults. The honest replicas are a quorum and must decide without the Byzantine one."""
        if not hasattr(self, "nodes"):
            return
        self.heal()
        for node in self.nodes.values():
            node.restart()
            node.step(Submit(self._submission(LAST)))
        for _ in range(CALM_TICKS):
            self.wire.now_ms += TICK_MS
            for node in self.nodes.values():
                node.step(Tick(self.wire.now_ms))
            self.deliver_all()
            if self._is_decided():
                return
        raise AssertionError(f"not decided in {CALM_TICKS} ticks of calm")

    def _is_decided(self) -> bool:
        known = self.wire.checker.reference.clients.knows((OPERATOR, LAST))
        return known and len({node.head for node in self.nodes.values()}) == 1

    # --- helpers -------------------------------------------------------------------------------

    def _submission(self, counter: int) -> bytes:
        frame = self.wire.members.submission(counter)
        self.wire.checker.submitted.add(frame)
        return frame

    def _drawn(self, data: st.DataObject) -> int:
        return data.draw(st.integers(0, len(self.wire.flying) - 1))

    def _arrive(self, message: tuple[AgentId, AgentId, bytes]) -> None:
        sender, receiver, frame = message
        if (node := self.nodes.get(receiver)) is not None:
            node.step(Receive(sender, frame))

    def _send(self, packet: Packet, whom: set[int]) -> None:
        for replica_index in sorted(whom - {self.byzantine_replica}):
            self.wire.carry(
                self.ids[self.byzantine_replica], self.ids[replica_index], encode_packet(packet)
            )


SEARCH = settings(max_examples=25, stateful_step_count=40, deadline=None)
"""About two seconds of CPU time. Raise ``max_examples`` for a longer search."""


def test_nothing_that_happens_to_four_replicas_divides_or_stops_them() -> None:
    run_state_machine_as_test(FourReplicas, settings=SEARCH)
