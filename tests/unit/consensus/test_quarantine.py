"""What quarantining a peer changes in a replica, and what it never changes."""

from collections.abc import Collection, Sequence

from engine.consensus.effects import (
    AnyRecord,
    Broadcast,
    Effect,
    Execute,
    PacketTrace,
    Receive,
    ReplicaHalted,
    ReportEvidence,
    Serve,
    Submit,
    Tick,
)
from engine.consensus.messages import (
    Entries,
    Fetch,
    Packet,
    Prepare,
    PreVote,
    ProposalPacket,
    ReplicaStatusMessage,
    ViewChange,
    Vote,
    decode_packet,
    encode_packet,
)
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import ConsensusSettings
from engine.core.types import AgentId, LedgerEntry
from tests.unit.consensus.speaking import Speaker

A, B = bytes([1] * 32), bytes([2] * 32)


class Member:
    """One replica of five. The test chooses which peers the log quarantines, and at which entry."""

    def __init__(self, me: int = 1, resume: ReplicaStartState | None = None) -> None:
        self.speaker = it = Speaker()
        self.quarantined: dict[int, Collection[AgentId]] = {}
        self.applied: list[int] = []
        self.now_ms = 0
        self.replica = Replica(
            it.committee,
            it.members.ids[me],
            it.members.signers[it.members.ids[me]],
            ConsensusSettings(checkpoint_period=8),
            resume or ReplicaStartState(),
            self.apply,
        )
        self.replica.step(Tick(0))

    def apply(self, entry: LedgerEntry) -> Collection[AgentId]:
        self.applied.append(entry.sequence_number)
        return {
            agent
            for number, agents in self.quarantined.items()
            if number <= entry.sequence_number
            for agent in agents
        }

    def id(self, index: int) -> AgentId:
        return self.speaker.members.ids[index]

    def quarantine(self, *indices: int) -> Sequence[Effect]:
        """Make the next entry quarantine the replicas at ``indices``."""
        number = self.replica.executed + 1
        self.quarantined[number] = [self.id(index) for index in indices]
        batch = (self.speaker.members.submission(1000 + number),)
        return self.receive(4, Entries((self.speaker.entry(number, *batch),)))

    def receive(self, by: int, packet: Packet) -> Sequence[Effect]:
        return self.replica.step(Receive(self.id(by), encode_packet(packet)))

    def refusal(self, by: int, packet: Packet) -> str:
        return next(it.refused for it in self.receive(by, packet) if isinstance(it, PacketTrace))

    def wait(self, ms: int) -> list[Effect]:
        effects: list[Effect] = []
        for _ in range(0, ms, 50):
            self.now_ms += 50
            effects += self.replica.step(Tick(self.now_ms))
        return effects

    def sent_messages(self, effects: Sequence[Effect]) -> list[object]:
        packets = [decode_packet(it.frame) for it in effects if isinstance(it, Broadcast)]
        frames = [it.frame for it in packets if isinstance(it, (Vote, ProposalPacket))]
        return [self.speaker.committee.read(frame) for frame in frames]

    def propose(self, number: int, primary: int, view: int) -> bytes:
        """Make the primary propose a batch and return its digest."""
        batch = (self.speaker.members.submission(number),)
        digest = self.speaker.digest(batch)
        self.receive(primary, ProposalPacket(self.speaker.pre_prepare(view, number, digest), batch))
        return digest


def test_later_votes_of_a_quarantined_replica_are_not_counted() -> None:
    member = Member()
    member.quarantine(4)
    digest = member.propose(2, primary=0, view=0)

    for by in (2, 4):
        member.receive(by, Vote(member.speaker.prepare(by, 0, 2, digest)))
    assert member.replica.phase == "pre-prepared"
    assert "quarantined" in member.refusal(4, Vote(member.speaker.prepare(4, 0, 2, digest)))
    member.receive(3, Vote(member.speaker.prepare(3, 0, 2, digest)))

    assert member.replica.phase == "prepared"


def test_a_quarantine_changes_neither_quorum_nor_primary_rotation() -> None:
    member = Member()
    before = (
        member.speaker.committee.n,
        member.speaker.committee.f,
        member.speaker.committee.quorum,
    )

    member.quarantine(4)
    digest = member.propose(2, primary=0, view=0)
    for by in (0, 2):
        member.receive(by, Vote(member.speaker.prepare(by, 0, 2, digest)))
        member.receive(by, Vote(member.speaker.commit(by, 0, 2, digest)))

    committee = member.speaker.committee
    assert (committee.n, committee.f, committee.quorum) == before
    assert [committee.primary_of(view) for view in range(6)] == [0, 1, 2, 3, 4, 0]
    assert member.replica.executed == 1


def test_a_certificate_with_an_earlier_vote_of_a_quarantined_replica_stays_valid() -> None:
    member = Member()
    member.quarantine(3)
    entry = member.speaker.entry(2, member.speaker.members.submission(2))  # signed by 0, 1, 2, 3

    effects = member.receive(4, Entries((entry,)))

    assert [it.entry for it in effects if isinstance(it, Execute)] == [entry]


def test_a_quarantined_primary_loses_its_view_in_the_same_step() -> None:
    member = Member()

    effects = member.quarantine(0)

    assert (member.replica.view, member.replica.entered) == (1, False)
    assert [it.view for it in member.sent_messages(effects) if isinstance(it, ViewChange)] == [1]


def test_a_quarantined_replica_is_skipped_as_primary() -> None:
    member = Member(me=2)
    member.quarantine(1)
    assert member.replica.view == 0

    member.replica.step(Submit(member.speaker.members.submission(9)))
    member.receive(3, PreVote(0, 1))
    effects = member.wait(1000)

    assert [it.view for it in member.sent_messages(effects) if isinstance(it, ViewChange)] == [2]


def test_a_new_view_from_a_quarantined_primary_is_rejected() -> None:
    member = Member(me=2)
    member.quarantine(1)
    votes = [member.speaker.view_change(by, 1) for by in (0, 2, 3, 4)]
    beginning = Vote(member.speaker.sign(member.speaker.new_view(1, votes)))

    assert "quarantined" in member.refusal(1, beginning)
    assert "quarantined" in member.refusal(3, beginning)
    assert (member.replica.view, member.replica.entered) == (0, True)


def test_a_quarantined_replica_cannot_help_force_a_view_change() -> None:
    member = Member()
    member.receive(3, Vote(member.speaker.sign(member.speaker.view_change(3, 4))))
    member.quarantine(3)

    member.receive(4, Vote(member.speaker.sign(member.speaker.view_change(4, 4))))
    assert member.replica.entered
    member.receive(2, Vote(member.speaker.sign(member.speaker.view_change(2, 4))))

    assert (member.replica.view, member.replica.entered) == (4, False)


def test_the_status_of_a_quarantined_replica_is_ignored() -> None:
    member = Member()
    for by in (3, 4):
        status = ReplicaStatusMessage(*member.speaker.head, by, 0, True, 70, A, 64)
        member.receive(by, Vote(member.speaker.sign(status)))
    assert not member.replica.ready

    member.quarantine(4)
    for by in (0, 2, 3):
        status = ReplicaStatusMessage(*member.speaker.head, by, 0, True, 1, member.replica.chain, 0)
        member.receive(by, Vote(member.speaker.sign(status)))

    assert member.replica.ready


def test_a_quarantined_replica_may_still_fetch_committed_entries() -> None:
    member = Member()
    member.quarantine(4)

    effects = member.receive(4, Fetch(1, 8))

    assert [it for it in effects if isinstance(it, Serve)] == [Serve(member.id(4), 1, 8)]


def test_a_restart_restores_the_quarantine() -> None:
    member = Member()
    member.quarantine(0)

    again = Member(
        resume=ReplicaStartState((1, member.replica.chain), None, (), quarantined={member.id(0)}),
    )

    assert (again.replica.view, again.replica.entered) == (1, False)
    digest = bytes(32)
    assert "quarantined" in again.refusal(0, Vote(again.speaker.commit(0, 1, 2, digest)))


def test_quarantining_an_unknown_replica_has_no_effect() -> None:
    member = Member()
    member.quarantined[1] = [AgentId("stranger-1")]  # type: ignore[arg-type]

    member.receive(4, Entries((member.speaker.entry(1, member.speaker.members.submission(1)),)))

    assert (member.replica.executed, member.replica.view, member.replica.entered) == (1, 0, True)


# --- more than f ----------------------------------------------------------------------------------


def test_more_than_f_quarantines_halt_the_replica_at_that_entry() -> None:
    member = Member()
    member.quarantined[2] = [member.id(3), member.id(4)]
    entries = [
        member.speaker.entry(number, member.speaker.members.submission(number))
        for number in (1, 2, 3)
    ]

    effects = member.receive(4, Entries(tuple(entries)))

    assert member.applied == [1, 2]
    assert [it for it in effects if isinstance(it, ReplicaHalted)] == [
        ReplicaHalted((member.id(3), member.id(4)))
    ]
    assert (member.replica.phase, member.replica.ready) == ("halted", False)


def test_proofs_against_more_than_f_halt_the_replica_before_they_are_ordered() -> None:
    member = Member()
    effects: list[Effect] = []
    for by in (2, 3):
        for digest in (A, B):
            effects += member.receive(by, Vote(member.speaker.commit(by, 0, 1, digest)))

    assert len([it for it in effects if isinstance(it, ReportEvidence)]) == 2
    assert [it for it in effects if isinstance(it, ReplicaHalted)] == [
        ReplicaHalted((member.id(2), member.id(3)))
    ]


def test_a_halted_replica_stops_voting_but_still_reports_status_and_serves_entries() -> None:
    member = Member()
    member.quarantine(3, 4)

    digest = member.propose(2, primary=0, view=0)
    messages = member.sent_messages(
        member.replica.step(Submit(member.speaker.members.submission(3)))
    )
    messages += member.sent_messages(member.wait(5000))

    assert {type(message) for message in messages} == {ReplicaStatusMessage}
    vote = Vote(member.speaker.prepare(2, 0, 2, digest))
    assert "halted" in member.refusal(2, vote)
    assert [it for it in member.receive(2, Fetch(1, 8)) if isinstance(it, Serve)]
    assert member.replica.executed == 1


def test_a_replica_whose_ledger_quarantines_more_than_f_starts_halted() -> None:
    speaker = Speaker()
    records: tuple[AnyRecord, ...] = ()
    resume = ReplicaStartState((1, A), None, records, quarantined=speaker.members.ids[2:4])

    member = Member(resume=resume)

    assert member.replica.phase == "halted"
    assert not [it for it in member.sent_messages(member.wait(3000)) if isinstance(it, Prepare)]


def test_the_same_proof_is_reported_once() -> None:
    member = Member()
    effects: list[Effect] = []
    for digest in (A, B, A, B):
        effects += member.receive(2, Vote(member.speaker.commit(2, 0, 1, digest)))

    assert len([it for it in effects if isinstance(it, ReportEvidence)]) == 1
