"""One replica, event by event: what it accepts, what it rejects and why, and what it reports."""

import pytest

from engine.consensus.checkpoint import ReplicaDiverged
from engine.consensus.effects import (
    Broadcast,
    Compact,
    Execute,
    PacketTrace,
    Persist,
    ReportEvidence,
    Send,
    Submit,
    Tick,
)
from engine.consensus.messages import (
    Checkpoint,
    Entries,
    Fetch,
    FetchBatches,
    NewView,
    OrderedReply,
    Packet,
    PrePrepare,
    PreVote,
    ProposalPacket,
    ReplicaStatusMessage,
    StableCheckpointPacket,
    Vote,
    decode_packet,
)
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import ConsensusSettings, settings_for
from engine.core.types import AgentId, AuthorId
from tests.unit.consensus.backup import Backup
from tests.unit.consensus.speaking import Speaker

A, B = bytes([1] * 32), bytes([2] * 32)


@pytest.fixture
def backup() -> Backup:
    return Backup()


def test_a_vote_is_written_before_it_is_sent(backup: Backup) -> None:
    effects = backup.receive(0, backup.proposal(1, backup.submission(1)))

    kinds = [type(effect) for effect in effects]
    assert kinds == [Persist, Persist, Broadcast, PacketTrace]


def _corrupted(frame: bytes) -> bytes:
    return frame[:-1] + bytes([frame[-1] ^ 1])


def _refusals(it: Backup) -> dict[str, tuple[int, Packet]]:
    one, two = it.submission(1), it.submission(2)
    digest = it.speaker.digest((one,))
    foreign = Speaker(name="other").members.submission(1)
    agent = it.speaker.members.submission(1, AuthorId("agent-3"))
    return {
        "batch does not match": (0, ProposalPacket(it.speaker.pre_prepare(0, 1, digest), (two,))),
        "batch size: 0": (0, it.proposal(1)),
        "batch size: 65": (0, it.proposal(1, *(it.submission(n) for n in range(1, 66)))),
        "repeats": (0, it.proposal(1, one, one)),
        "another cluster or epoch": (0, it.proposal(1, foreign)),
        "signature on the submission": (0, it.proposal(1, _corrupted(agent))),
        "malformed submission": (0, it.proposal(1, b"garbage")),
        "outside the window": (0, it.proposal(129, one)),
        "sender is not the signer": (2, it.proposal(1, one)),
        "not from the primary": (
            2,
            ProposalPacket(it.speaker.pre_prepare(0, 1, digest, by=2), (one,)),
        ),
        "primary must not send a prepare": (0, Vote(it.speaker.prepare(0, 0, 1, digest))),
        "invalid signature": (2, Vote(_corrupted(it.speaker.prepare(2, 0, 1, digest)))),
        "buffered until": (2, Vote(it.speaker.prepare(2, 5, 1, digest))),
        "wrong primary": (2, Vote(it.speaker.sign(NewView(*it.speaker.head, 2, 1, (), ())))),
        "for clients, not replicas": (
            2,
            Vote(it.speaker.sign(OrderedReply(*it.speaker.head, 2, 1, ()))),
        ),
        "not a peer": (1, Fetch(1, 1)),
        "not a member": (2, Vote(encode_as_non_member(it))),
        "without a quorum": (2, StableCheckpointPacket(it.speaker.stable(64, A, voters=3))),
        "0 replicas committed": (2, Entries((it.speaker.entry(1, one, voters=0),))),
    }


def encode_as_non_member(it: Backup) -> bytes:
    speaker = it.speaker
    signer = speaker.members.operator
    return speaker.committee.sign(signer, PrePrepare(*speaker.head, 9, 0, 1, A))


@pytest.mark.parametrize("why", _refusals(Backup()))
def test_an_invalid_message_is_rejected_with_its_reason(backup: Backup, why: str) -> None:
    by, packet = _refusals(backup)[why]

    assert why in backup.refusal(by, packet)


def test_an_in_flight_submission_is_not_accepted_twice(backup: Backup) -> None:
    backup.receive(0, backup.proposal(1, backup.submission(1)))

    again = backup.proposal(2, backup.submission(1))

    assert "repeats" in backup.refusal(0, again)


def test_two_headers_for_one_slot_yield_evidence_against_the_primary_once(backup: Backup) -> None:
    backup.receive(0, backup.proposal(1, backup.submission(1)))

    effects = backup.receive(0, backup.proposal(1, backup.submission(2)))
    again = backup.receive(0, backup.proposal(1, backup.submission(3)))

    assert [it.evidence.culprit for it in effects if isinstance(it, ReportEvidence)] == ["agent-0"]
    assert not any(isinstance(it, ReportEvidence) for it in again)


def test_two_checkpoints_at_one_number_are_evidence_against_their_signer(backup: Backup) -> None:
    it = backup.speaker
    votes = [Vote(it.sign(Checkpoint(*it.head, 3, 64, chain))) for chain in (A, B)]

    backup.receive(3, votes[0])

    assert any(isinstance(effect, ReportEvidence) for effect in backup.receive(3, votes[1]))


def test_a_replica_that_votes_for_another_batch_is_sent_the_header(backup: Backup) -> None:
    mine = backup.proposal(1, backup.submission(1))
    backup.receive(0, mine)

    effects = backup.receive(3, Vote(backup.speaker.prepare(3, 0, 1, A)))

    shown = [it for it in effects if isinstance(it, Send)]
    assert [it.peer for it in shown] == ["agent-3"]
    assert decode_packet(shown[0].frame) == Vote(mine.frame)


def test_a_self_contradictory_new_view_is_rejected_and_reported(backup: Backup) -> None:
    lie = backup.new_view(2, backup.speaker.pre_prepare(2, 1, A))

    effects = backup.receive(2, lie)

    reported = [it.evidence for it in effects if isinstance(it, ReportEvidence)]
    assert [(it.culprit, it.kind) for it in reported] == [("agent-2", "bad-new-view")]
    assert backup.replica.view == 0


def test_a_new_view_can_be_passed_on_by_anyone_and_begins_the_view(backup: Backup) -> None:
    backup.receive(4, backup.new_view(2))

    assert (backup.replica.view, backup.replica.entered) == (2, True)
    assert backup.replica.primary == "agent-2"


def test_messages_of_the_next_view_are_kept_until_it_begins(backup: Backup) -> None:
    early = backup.receive(2, backup.proposal(1, backup.submission(1), view=2))
    assert not any(isinstance(it, Broadcast) for it in early)

    effects = backup.receive(2, backup.new_view(2))

    assert sum(isinstance(it, Broadcast) for it in effects) == 1


def test_buffered_messages_per_peer_are_bounded_and_drops_are_counted() -> None:
    backup = Backup(ConsensusSettings(future_frames=3))

    for number in range(1, 9):
        backup.receive(2, Vote(backup.speaker.prepare(2, 5, number, A)))

    assert backup.replica.dropped == 5


def test_one_replica_cannot_drag_the_others_into_another_view(backup: Backup) -> None:
    for view in (1, 5, 100):
        backup.receive(4, Vote(backup.speaker.sign(backup.speaker.view_change(4, view))))
    assert backup.replica.view == 0

    backup.receive(3, Vote(backup.speaker.sign(backup.speaker.view_change(3, 7))))

    assert backup.replica.view == 7
    assert not backup.replica.entered
    assert backup.replica.phase == "view-change"


def test_an_unordered_submission_is_relayed_and_then_triggers_a_view_change(
    backup: Backup,
) -> None:
    backup.replica.step(Submit(backup.submission(1)))

    relayed = [it for it in backup.wait(400) if isinstance(it, Send)]
    assert [it.peer for it in relayed] == ["agent-0"]
    backup.wait(400)
    assert backup.refusal(3, PreVote(1, 1)) == "from another epoch"
    assert backup.replica.view == 0
    backup.receive(3, PreVote(0, 1))

    assert backup.replica.view == 1


def test_a_replica_that_stalled_itself_does_not_blame_the_primary(backup: Backup) -> None:
    backup.replica.step(Submit(backup.submission(1)))

    backup.replica.step(Tick(60_000))

    assert backup.replica.view == 0


def test_fetched_entries_are_executed_and_checkpointed() -> None:
    backup = Backup(ConsensusSettings(checkpoint_period=2))
    entries = tuple(
        backup.speaker.entry(number, backup.submission(number)) for number in range(1, 4)
    )

    effects = list(backup.receive(3, Entries(entries)))
    chain = next(it.chain for it in effects if isinstance(it, Execute) and it.entry == entries[1])
    effects += backup.receive(3, StableCheckpointPacket(backup.speaker.stable(2, chain)))

    assert [it.entry for it in effects if isinstance(it, Execute)] == list(entries)
    assert any(isinstance(it, Compact) for it in effects)


def test_a_quorum_with_another_history_stops_the_replica() -> None:
    backup = Backup(ConsensusSettings(checkpoint_period=2))
    entries = tuple(backup.speaker.entry(number) for number in (1, 2))
    backup.receive(3, Entries(entries))

    with pytest.raises(ReplicaDiverged, match="compare the ledgers"):
        backup.receive(3, StableCheckpointPacket(backup.speaker.stable(2, A)))


def test_batch_requests_are_rate_limited_per_tick(backup: Backup) -> None:
    proposal = backup.proposal(1, backup.submission(1))
    backup.receive(0, proposal)
    request = FetchBatches((backup.speaker.digest(proposal.batch),))

    answers = [backup.receive(3, request) for _ in range(9)]

    assert sum(any(isinstance(it, Send) for it in effects) for effects in answers) == 4


def test_a_replica_is_ready_once_a_quorum_has_reported_and_none_is_ahead(backup: Backup) -> None:
    it = backup.speaker

    def status(by: int, executed: int) -> Vote:
        return Vote(it.sign(ReplicaStatusMessage(*it.head, by, 0, True, executed, A, 0)))

    ready = [backup.replica.ready]
    for executed, senders in ((0, (0, 2, 3)), (5, (0, 2))):
        for by in senders:
            backup.receive(by, status(by, executed))
        ready.append(backup.replica.ready)

    assert ready == [False, True, False]


def test_a_non_member_cannot_be_a_replica() -> None:
    it = Speaker()
    with pytest.raises(ValueError, match="not an agent of this cluster"):
        Replica(
            it.committee, AgentId(AuthorId("x")), it.members.operator, ConsensusSettings(), ReplicaStartState()
        )  # fmt: skip


def test_settings_that_would_make_new_views_too_large_are_rejected_with_valid_values() -> None:
    ConsensusSettings().checked_for(7, 2)
    it = Speaker(13, 4)
    me = it.members.ids[0]
    with pytest.raises(ValueError, match=r"use \d+ or less"):
        Replica(it.committee, me, it.members.signers[me], ConsensusSettings(), ReplicaStartState())


@pytest.mark.parametrize("n", range(1, 32))
def test_every_committee_has_settings_that_fit(n: int) -> None:
    f = (n - 1) // 3

    settings = settings_for(n, f)

    assert settings.checked_for(n, f).checkpoint_period >= 4
    assert n > 7 or settings == ConsensusSettings()


@pytest.mark.parametrize(("n", "in_flight"), [(5, 4), (15, 2)])
def test_a_large_cluster_has_fewer_batches_under_way(n: int, in_flight: int) -> None:
    speaker = Speaker(n, (n - 1) // 3)
    me, settings = speaker.members.ids[0], settings_for(n, speaker.genesis.f)
    primary = Replica(
        speaker.committee, me, speaker.members.signers[me], settings, ReplicaStartState()
    )

    effects = [
        effect
        for number in (1, 2, 3, 4)
        for effect in primary.step(Submit(speaker.members.submission(number)))
    ]

    packets = [decode_packet(it.frame) for it in effects if isinstance(it, Broadcast)]
    assert sum(isinstance(packet, ProposalPacket) for packet in packets) == in_flight


def test_a_long_idle_primary_is_not_replaced_at_its_next_proposal() -> None:
    speaker = Speaker()
    me = speaker.members.ids[0]
    primary = Replica(
        speaker.committee, me, speaker.members.signers[me], ConsensusSettings(), ReplicaStartState()
    )
    for now_ms in range(0, 10_000, 50):
        primary.step(Tick(now_ms))

    effects = list(primary.step(Submit(speaker.members.submission(1))))
    effects += primary.step(Tick(10_050))

    assert any(isinstance(effect, Broadcast) for effect in effects)
    assert primary.view == 0
