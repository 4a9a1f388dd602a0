"""Attacks by a simulated Byzantine agent, which tampers with its own consensus messages.

The agent runs the real replica and can sign only with its own key. ``alter`` changes each outgoing
message per peer, and ``noise`` adds unsolicited messages. Twins (two replicas with one key) and
lost vote logs are set up by the cluster, not here.
"""

import random
from collections import deque
from collections.abc import Callable, Iterable

import msgspec

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import FrameRejected
from engine.consensus.digests import batch_digest
from engine.consensus.messages import (
    AnyMessage,
    Checkpoint,
    Commit,
    ConsensusMessage,
    NewView,
    Packet,
    Prepare,
    PreparedCertificate,
    PrePrepare,
    ProposalPacket,
    ReplicaStatusMessage,
    StableCheckpoint,
    ViewChange,
    Vote,
)
from engine.core.codec import Malformed, encode
from engine.core.types import AgentId
from lab.simulator.members import Members

Outgoing = list[tuple[int, bytes]]
"""Outgoing frames, each with an extra delay in milliseconds."""

TWINS = "twins"
AMNESIAC = "amnesiac"
TWO_ANSWERS = "two-answers"
FRAMING = "framing"
REPLAY_BUFFER_FRAMES = 64
"""Number of frames that a Byzantine agent keeps for replay attacks."""


class SimulatedAttacker:
    """The active attacks of one Byzantine agent and the state that they need."""

    def __init__(self, members: Members, agent: AgentId, chance: random.Random) -> None:
        self.members = members
        self.agent = agent
        self.chance = chance
        self.signer = members.signers[agent]
        self.committee = members.committee()
        self.replica_index = members.ids.index(agent)
        self.attacks: set[str] = set()
        self.fooled = {peer for peer in members.ids if chance.random() < 0.5}
        """The peers that receive the conflicting version of a message."""
        self.received_frames: deque[bytes] = deque(maxlen=REPLAY_BUFFER_FRAMES)
        self.made_up: list[bytes] = []
        """Submissions that this agent invented, so that the checker treats them as submitted."""
        self._notes: dict[tuple[int, int], bytes] = {}

    def alter(self, peer: AgentId, frame: bytes) -> Outgoing:
        """Apply the active attacks to an outgoing consensus message.

        Return the messages to send to ``peer`` in its place, each with an extra delay.
        """
        outgoing: Outgoing = [(0, frame)]
        for attack in sorted(self.attacks & FRAME_ATTACKS.keys()):
            outgoing = [
                (delay + more, altered)
                for delay, earlier in outgoing
                for more, altered in FRAME_ATTACKS[attack](self, peer, earlier)
            ]
        return outgoing

    def keep_up(self, epoch_config: Genesis) -> None:
        """Switch the attacker to a new cluster configuration, so that its later messages use that epoch."""
        if epoch_config.epoch != self.committee.epoch:
            self.committee = self.committee.amended(epoch_config)
            self._notes.clear()

    def noise(self, peer: AgentId, view: int, number: int) -> Iterable[bytes]:
        """Yield the spam or forged messages that the attacker sends to ``peer`` on this clock tick."""
        if "flood" in self.attacks and self.chance.random() < 0.3:
            yield from (self._spam(view, number) for _ in range(8))
        if "forging" in self.attacks and self.chance.random() < 0.3:
            yield self._forged(view, number)

    def sign(self, message: ConsensusMessage) -> bytes:
        """Sign ``message`` with this agent's own key, the only key that it has."""
        return self.committee.sign(self.signer, message)

    def note(self, view: int, number: int) -> bytes:
        """Return a made-up submission that no honest replica has seen, for a conflicting proposal.

        The same view and sequence number always give the same submission.
        """
        kept = self._notes.get((view, number))
        if kept is None:
            counter = 10_000_000 + 100_000 * self.committee.epoch + len(self._notes)
            note = self.members.note(counter, self.agent)
            kept = self._notes[view, number] = self.members.signed(
                self.agent, counter, note, epoch=self.committee.epoch, signer=self.signer
            )
            self.made_up.append(kept)
        return kept

    def _spam(self, view: int, number: int) -> bytes:
        draw = self.chance.random()
        if draw < 0.3:
            return self.chance.randbytes(40)
        head = (self.committee.cluster, self.committee.epoch, self.replica_index)
        ahead = view + self.chance.randrange(1, 50) if draw < 0.7 else view
        sequence_number = number + self.chance.randrange(200)
        return self.sign(Prepare(*head, ahead, sequence_number, self.chance.randbytes(32)))

    def _forged(self, view: int, number: int) -> bytes:
        victim = self.chance.randrange(self.committee.n)
        vote = Commit(
            self.committee.cluster, self.committee.epoch, victim, view, number + 1,
            self.chance.randbytes(32),
        )  # fmt: skip
        return self.sign(vote)

    def read(self, frame: bytes) -> tuple[Packet | None, AnyMessage | None]:
        """Decode an encoded consensus message into its packet and the signed message inside.

        Either result is None if it is absent or an earlier attack has corrupted it.
        """
        try:
            packet = self.committee.unpack(frame)
            if isinstance(packet, (Vote, ProposalPacket)):
                return packet, self.committee.read(packet.frame)
        except Malformed, FrameRejected:
            return None, None
        return packet, None


# --- attacks --------------------------------------------------------------------------------------


def _silent(_attacker: SimulatedAttacker, _peer: AgentId, _frame: bytes) -> Outgoing:
    return []


def _delaying(attacker: SimulatedAttacker, _peer: AgentId, frame: bytes) -> Outgoing:
    return [(attacker.chance.randrange(100, 900), frame)]


def _tampering(attacker: SimulatedAttacker, _peer: AgentId, frame: bytes) -> Outgoing:
    if attacker.chance.random() < 0.5:
        return [(0, frame)]
    at = attacker.chance.randrange(len(frame))
    flipped = frame[at] ^ (1 << attacker.chance.randrange(8))
    return [(0, frame[:at] + bytes([flipped]) + frame[at + 1 :])]


def _conflicting_votes(attacker: SimulatedAttacker, peer: AgentId, frame: bytes) -> Outgoing:
    _, message = attacker.read(frame)
    if peer not in attacker.fooled or not isinstance(message, (Prepare, Commit)):
        return [(0, frame)]
    other = msgspec.structs.replace(message, digest=_other(message.digest))
    return [(0, attacker.sign(other))]


def _equivocating_primary(attacker: SimulatedAttacker, peer: AgentId, frame: bytes) -> Outgoing:
    packet, message = attacker.read(frame)
    is_target = peer in attacker.fooled and isinstance(packet, ProposalPacket)
    if not is_target or not isinstance(message, PrePrepare):
        return [(0, frame)]
    batch = (attacker.note(message.view, message.sequence_number),)
    digest = batch_digest(attacker.committee.cluster, attacker.committee.epoch, batch)
    header = attacker.sign(msgspec.structs.replace(message, digest=digest))
    return [(0, encode(ProposalPacket(header, batch)))]


def _withholding(attacker: SimulatedAttacker, _peer: AgentId, frame: bytes) -> Outgoing:
    _, message = attacker.read(frame)
    return [] if isinstance(message, NewView) else [(0, frame)]


def _forged_view_change(attacker: SimulatedAttacker, peer: AgentId, frame: bytes) -> Outgoing:
    _, message = attacker.read(frame)
    if not isinstance(message, ViewChange):
        return [(0, frame)]
    if peer in attacker.fooled:
        # A stale claim that nothing was prepared or stable, which cannot be disproved.
        genesis = StableCheckpoint(0, attacker.committee.cluster, ())
        lie = msgspec.structs.replace(message, stable=genesis, prepared=())
    else:
        lie = msgspec.structs.replace(
            message, prepared=(_forged_prepared_proof(attacker, message),)
        )
    return [(0, attacker.sign(lie))]


def _forged_prepared_proof(attacker: SimulatedAttacker, message: ViewChange) -> PreparedCertificate:
    """Forge a PBFT prepared certificate for a batch that was never prepared.

    All its votes are signed with the attacker's own key.
    """
    view, number = message.view - 1, message.stable.sequence_number + 1
    c, digest = attacker.committee, attacker.chance.randbytes(32)
    votes = tuple(
        attacker.sign(Prepare(c.cluster, c.epoch, replica_index, view, number, digest))
        for replica_index in range(c.n)
        if replica_index != c.primary_of(view)
    )
    header = PrePrepare(c.cluster, c.epoch, c.primary_of(view), view, number, digest)
    return PreparedCertificate(attacker.sign(header), votes[: c.quorum - 1])


def _bad_new_view(attacker: SimulatedAttacker, _peer: AgentId, frame: bytes) -> Outgoing:
    _, message = attacker.read(frame)
    if not isinstance(message, NewView):
        return [(0, frame)]
    if message.pre_prepares:
        lie = msgspec.structs.replace(message, pre_prepares=message.pre_prepares[:-1])
    else:
        lie = msgspec.structs.replace(message, view_changes=message.view_changes[:-1])
    return [(0, attacker.sign(lie))]


def _lying_checkpoint(attacker: SimulatedAttacker, peer: AgentId, frame: bytes) -> Outgoing:
    _, message = attacker.read(frame)
    if peer not in attacker.fooled or not isinstance(message, (Checkpoint, ReplicaStatusMessage)):
        return [(0, frame)]
    lie = msgspec.structs.replace(message, chain=_other(message.chain))
    return [(0, attacker.sign(lie))]


def _replay(attacker: SimulatedAttacker, _peer: AgentId, frame: bytes) -> Outgoing:
    attacker.received_frames.append(frame)
    if attacker.chance.random() < 0.3:
        return [(0, frame), (0, attacker.chance.choice(attacker.received_frames))]
    return [(0, frame)]


def _other(digest: bytes) -> bytes:
    return bytes([digest[0] ^ 1]) + digest[1:]


FRAME_ATTACKS: dict[str, Callable[[SimulatedAttacker, AgentId, bytes], Outgoing]] = {
    "silent": _silent,
    "delaying": _delaying,
    "tampering": _tampering,
    "conflicting-votes": _conflicting_votes,
    "equivocating-primary": _equivocating_primary,
    "withholding-new-view": _withholding,
    "forged-view-change": _forged_view_change,
    "bad-new-view": _bad_new_view,
    "lying-checkpoint": _lying_checkpoint,
    "replay": _replay,
}
ATTACKS = (*FRAME_ATTACKS, "flood", "forging", TWO_ANSWERS, FRAMING, TWINS, AMNESIAC)
"""All attacks that a scenario can assign to a Byzantine agent."""
