"""A simulated cluster in which a scenario drops, delays, forges and sends messages.

Replicas are identified by index (0 leads view 0). A Byzantine agent's own replica is down unless
the scenario keeps it, and the scenario signs with its key.
"""

from collections.abc import Callable, Sequence
from functools import partial

from engine.consensus.cluster.epoch_config import claim
from engine.consensus.committee import FrameRejected
from engine.consensus.evidence import ByzantineEvidence, verify_evidence
from engine.consensus.messages import (
    AnyMessage,
    Commit,
    Packet,
    ProposalPacket,
    ViewChange,
    Vote,
    decode_packet,
    encode_packet,
)
from engine.consensus.settings import ConsensusSettings
from engine.core.codec import Malformed, decode, encode
from engine.core.signing import Domain
from engine.core.types import (
    AgentId,
    AgentKeyReplaced,
    CommandId,
    EquivocationProven,
    LedgerEntry,
    Signed,
    Submission,
)
from lab.simulator.checker import Checker
from lab.simulator.cluster import SETTINGS, SimulatedCluster
from lab.simulator.members import OPERATOR, Members
from lab.simulator.node import Node
from lab.simulator.violation import Violation
from tests.unit.consensus.speaking import Speaker

Rule = Callable[[int, int, bytes], bytes | None]
"""A rule that returns a frame between two replicas unchanged, replaces it, or drops it."""
Lag = Callable[[int, int, bytes], int]
"""The extra delay of a frame in milliseconds."""

__all__ = ["Stage", "Violation", "message_in"]


def message_in(frame: bytes, speaker: Speaker) -> AnyMessage | Packet | None:
    """Return the signed message in a packet, or the packet itself, or None if it is neither."""
    try:
        packet = decode_packet(frame)
    except Malformed:
        return None
    if isinstance(packet, (Vote, ProposalPacket)):
        try:
            return speaker.committee.read(packet.frame)
        except FrameRejected:
            return packet  # The packet is from a later epoch than the speaker's.
    return packet


class EvidenceChecker(Checker):
    """A checker that keeps the evidence."""

    def __init__(self, members: Members, settings: ConsensusSettings, quorum: int | None) -> None:
        super().__init__(members, settings, quorum)
        self.accusations: list[ByzantineEvidence] = []
        self.first: list[LedgerEntry] = []

    def executed(
        self, agent: AgentId, entry: LedgerEntry, head: tuple[int, bytes], chain: bytes
    ) -> None:
        """Keep the first entries and check all of them."""
        if entry.sequence_number == 1:
            self.first.append(entry)
        super().executed(agent, entry, head, chain)

    def accused(self, evidence: ByzantineEvidence) -> None:
        """Check and keep the evidence."""
        super().accused(evidence)
        self.accusations.append(evidence)


class Stage(SimulatedCluster):
    """A cluster that a scenario controls."""

    def __init__(
        self,
        n: int = 5,
        f: int = 1,
        *,
        seed: int = 1,
        byzantine_replicas: Sequence[int] = (),
        puppets: bool = True,
        quorum: int | None = None,
        settings: ConsensusSettings = SETTINGS,
    ) -> None:
        """``byzantine_replicas`` are indexes. With ``puppets`` the scenario acts for them, else their replicas run."""
        super().__init__(n, f, seed, quorum=quorum, settings=settings)
        self.checker = self._court = EvidenceChecker(self.members, settings, quorum)
        self.speaker = Speaker(n, f)
        self.rules: list[Rule] = []
        self.lag: Lag = lambda _sender, _receiver, _frame: 0
        self.posted: list[tuple[int, int, bytes]] = []
        """Every frame that was sent, before any rule was applied."""
        self.sides = dict.fromkeys(self.members.ids, 0)
        self.puppets: set[AgentId] = set()
        for replica_index in byzantine_replicas:
            agent = self.members.ids[replica_index]
            self.checker.byzantine.add(agent)
            if puppets:
                self.puppets.add(agent)
                self.crash(self.node(replica_index))

    # --- lookups ----------------------------------------------------------------------------------

    def node(self, replica_index: int) -> Node:
        """Return the node at an index."""
        return self.nodes[self.members.ids[replica_index]][0]

    def index_of(self, agent: AgentId) -> int:
        """Return an agent's index."""
        return self.members.ids.index(agent)

    @property
    def accusations(self) -> list[ByzantineEvidence]:
        """Return the evidence that honest replicas reported."""
        return self._court.accusations

    def conviction(self, evidence: ByzantineEvidence, by: int) -> bytes:
        """Return the submission with which an agent commits evidence."""
        author = self.members.ids[by]
        operation = EquivocationProven(
            evidence.culprit, evidence.kind, evidence.first, evidence.second
        )
        genesis = self.members.genesis
        payload = encode(Submission(genesis.cluster, genesis.epoch, author, 1, (operation,)))
        signature = self.members.signers[author].sign(Domain.SUBMISSION, payload)
        return encode(Signed(payload, signature))

    def sequence_numbers_of(self, submission: bytes) -> Callable[[Node], tuple[int, ...]]:
        """Return a function that gives the submission's sequence numbers in a node's ledger."""
        return lambda node: tuple(
            entry.sequence_number for entry in node.entries if submission in entry.batch
        )

    def culprits(self) -> set[int]:
        """Return the indexes against which honest replicas hold valid evidence."""
        return {self.index_of(agent) for agent in self.checker.quarantined}

    def views(self) -> list[int]:
        """Return the views of the running honest replicas."""
        return [node.replica.view for node in self.honest() if node.replica is not None]

    def diverging(self) -> list[LedgerEntry]:
        """Return the first entries that honest replicas committed, including any conflicting one."""
        return self._court.first

    def proves(self, evidence: ByzantineEvidence) -> bool:
        """Check whether the evidence verifies with only the genesis."""
        members = self.members
        return verify_evidence(evidence, members.genesis, members.verifier, self.settings.window)

    # --- the wire ----------------------------------------------------------------------------

    def post(self, sender: Node, receiver: AgentId, frame: bytes) -> None:
        """Send a frame through the scenario's rules."""
        source, target = self.index_of(sender.agent), self.index_of(receiver)
        self.posted.append((source, target, frame))
        changed: bytes | None = frame
        for rule in self.rules:
            if changed is not None:
                changed = rule(source, target, changed)
        if changed is None:
            return
        lag_ms = self.lag(source, target, changed)
        if lag_ms:
            self.at(lag_ms, partial(super().post, sender, receiver, changed))
        else:
            super().post(sender, receiver, changed)

    def lose(
        self, *kinds: type[object], of: Sequence[int] | None = None, to: Sequence[int] | None = None
    ) -> Rule:
        """Drop all frames of these kinds, or of all kinds if none is given, on these links."""

        def rule(source: int, target: int, frame: bytes) -> bytes | None:
            on_link = (of is None or source in of) and (to is None or target in to)
            if not on_link or source == target:
                return frame
            if kinds and not isinstance(message_in(frame, self.speaker), kinds):
                return frame
            return None

        self.rules.append(rule)
        return rule

    def send(self, by: int, packet: Packet, *to: int) -> None:
        """Send a packet from a Byzantine replica to these replicas, or to all."""
        for replica_index in to or range(len(self.members.ids)):
            self.post(self.node(by), self.members.ids[replica_index], encode_packet(packet))

    def view_changes_to(self, view: int) -> dict[int, bytes]:
        """Return each replica's VIEW-CHANGE to ``view`` sent so far."""
        found: dict[int, bytes] = {}
        for source, _, frame in self.posted:
            packet = decode_packet(frame)
            if isinstance(packet, Vote):
                message = self.speaker.committee.read(packet.frame)
                if isinstance(message, ViewChange) and message.view == view:
                    found[source] = packet.frame
        return found

    def whisper(self, by: int, frame: bytes) -> None:
        """Send raw bytes from a Byzantine replica to all replicas."""
        for peer in self.members.ids:
            self.post(self.node(by), peer, frame)

    # --- Byzantine messages -----------------------------------------------------------------------

    def offer(self, *counters: int) -> tuple[bytes, ...]:
        """Return a batch of valid submissions that no replica has received yet."""
        batch = tuple(self.members.submission(counter) for counter in counters)
        self.checker.submitted.update(batch)
        return batch

    def proposal(self, batch: tuple[bytes, ...], number: int = 1, view: int = 0) -> ProposalPacket:
        """Return the proposal with which the primary of ``view`` assigns a batch to a number."""
        digest = self.speaker.digest(batch)
        return ProposalPacket(self.speaker.pre_prepare(view, number, digest), batch)

    def commit(self, by: int, batch: tuple[bytes, ...], number: int = 1, view: int = 0) -> Vote:
        """Return a COMMIT for a batch."""
        speaker = self.speaker
        return Vote(speaker.sign(Commit(*speaker.head, by, view, number, speaker.digest(batch))))

    # --- submissions and progress ------------------------------------------------------------

    def ask(self, *counters: int, at: Sequence[int] | None = None) -> None:
        """Send the operator's submissions to the replicas at these indexes, or to all."""
        nodes = None if at is None else [self.node(index) for index in at]
        for counter in counters:
            self.submit(self.members.submission(counter, epoch=self.epoch), nodes)

    @property
    def epoch(self) -> int:
        """The current epoch of the log."""
        return self.checker.reference.state_machine.genesis.epoch

    def replace(self, replica_index: int, counter: int = 500) -> Node:
        """Create a new node for an index, and submit the operator's command to use its key."""
        agent = self.members.ids[replica_index]
        successor = self.succeed(agent)
        claimed = claim(agent, self.checker.reference.state_machine.genesis, successor.signer)
        order = AgentKeyReplaced(
            CommandId(f"r{counter}"), agent, successor.signer.public_key, claimed
        )
        self.submit(self.members.signed(OPERATOR, counter, order, epoch=self.epoch))
        return successor

    def reaches(self, epoch: int, timeout_ms: int = 20_000) -> bool:
        """Run until every running honest replica votes in ``epoch``."""
        return self.run(
            timeout_ms,
            until=lambda: (
                all(it.replica.epoch == epoch for it in self.honest() if it.replica is not None)
                and self.epoch == epoch
            ),
        )

    def orders(self, node: Node) -> list[tuple[str, int]]:
        """Return the (author, counter) pairs in one ledger's order, including duplicates."""
        frames = [frame for entry in node.entries for frame in entry.batch]
        read = [decode(decode(frame, Signed).payload, Submission) for frame in frames]
        return [(it.author, it.counter) for it in read]

    def decided(self, *counters: int) -> bool:
        """Check whether all running honest replicas have executed these and have equal ledgers."""
        running = [node for node in self.honest() if node.replica is not None]
        wanted = {(OPERATOR, counter) for counter in counters}
        return len({node.head for node in running}) == 1 and all(
            wanted <= set(self.orders(node)) for node in running
        )

    def decides(self, *counters: int, timeout_ms: int = 20_000) -> bool:
        """Run until ``decided`` is true."""
        return self.run(timeout_ms, until=lambda: self.decided(*counters))

    def heal(self) -> None:
        """End all faults. The scenario keeps control of its puppets."""
        self.rules.clear()
        self.lag = lambda _sender, _receiver, _frame: 0
        super().heal()
        for agent in self.puppets:
            self.crash(self.nodes[agent][0])
