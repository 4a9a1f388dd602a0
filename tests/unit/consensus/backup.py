"""Test harness for one replica of five in view 0. The test plays the other replicas."""

from collections.abc import Sequence

from engine.consensus.effects import Effect, PacketTrace, Receive, Tick
from engine.consensus.messages import Packet, ProposalPacket, Vote, encode_packet
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import ConsensusSettings
from tests.unit.consensus.speaking import Speaker


class Backup:
    """The replica at index ``place`` of five, started fresh or from the state in ``resume``."""

    def __init__(
        self,
        settings: ConsensusSettings | None = None,
        resume: ReplicaStartState | None = None,
        index: int = 1,
    ) -> None:
        self.speaker = it = Speaker()
        self.me = it.members.ids[index]
        self.replica = Replica(
            it.committee,
            self.me,
            it.members.signers[self.me],
            settings or ConsensusSettings(),
            resume or ReplicaStartState(),
        )
        self.now_ms = 0
        self.first = self.replica.step(Tick(0))
        """The effects of the replica's first step."""

    def receive(self, by: int, packet: Packet) -> Sequence[Effect]:
        return self.replica.step(Receive(self.speaker.members.ids[by], encode_packet(packet)))

    def refusal(self, by: int, packet: Packet) -> str:
        *_, last = self.receive(by, packet)
        assert isinstance(last, PacketTrace)
        return last.refused

    def proposal(self, number: int, *batch: bytes, view: int = 0) -> ProposalPacket:
        digest = self.speaker.digest(batch)
        return ProposalPacket(self.speaker.pre_prepare(view, number, digest), batch)

    def submission(self, counter: int) -> bytes:
        return self.speaker.members.submission(counter)

    def new_view(self, view: int, *headers: bytes) -> Vote:
        votes = [self.speaker.view_change(by, view) for by in (0, 2, 3, 4)]
        return Vote(self.speaker.sign(self.speaker.new_view(view, votes, *headers)))

    def wait(self, ms: int) -> list[Effect]:
        effects: list[Effect] = []
        for _ in range(0, ms, 50):
            self.now_ms += 50
            effects += self.replica.step(Tick(self.now_ms))
        return effects
