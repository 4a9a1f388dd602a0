"""How a replica handles late, duplicate and conflicting messages."""

import pytest

from engine.consensus.checkpoint import ReplicaDiverged
from engine.consensus.effects import Broadcast, Execute, PacketTrace, ReportEvidence, Send, Serve
from engine.consensus.messages import (
    Entries,
    Fetch,
    OrderedReply,
    ProposalPacket,
    ReplicaStatusMessage,
    StableCheckpointPacket,
    Vote,
    decode_packet,
)
from engine.consensus.settings import ConsensusSettings
from tests.unit.consensus.backup import Backup

A, B = bytes([1] * 32), bytes([2] * 32)


@pytest.fixture
def backup() -> Backup:
    return Backup(ConsensusSettings(checkpoint_period=2))


def _executed(backup: Backup, count: int) -> bytes:
    """Make the replica fetch ``count`` entries and return the resulting chain digest."""
    entries = [
        backup.speaker.entry(number, backup.submission(number)) for number in range(1, count + 1)
    ]
    effects = backup.receive(3, Entries(tuple(entries)))
    return [effect.chain for effect in effects if isinstance(effect, Execute)][-1]


def test_two_conflicting_statuses_for_one_head_are_evidence_against_their_signer(
    backup: Backup,
) -> None:
    it = backup.speaker
    statuses = [
        Vote(it.sign(ReplicaStatusMessage(*it.head, 3, 0, True, 7, chain, 0))) for chain in (A, B)
    ]
    backup.receive(3, statuses[0])

    effects = backup.receive(3, statuses[1])

    reported = [effect.evidence for effect in effects if isinstance(effect, ReportEvidence)]
    assert [(it.culprit, it.kind) for it in reported] == [("agent-3", "double-status")]


def test_a_forwarded_header_for_a_slot_without_a_proposal_changes_nothing(
    backup: Backup,
) -> None:
    shown = Vote(backup.speaker.pre_prepare(0, 1, A))

    assert backup.refusal(3, shown) == ""
    assert backup.replica.holdings["slots"] <= 1
    # The forwarded header was ignored, so the replica votes on the primary's own proposal.
    effects = backup.receive(0, backup.proposal(1, backup.submission(1)))
    assert any(isinstance(effect, Broadcast) for effect in effects)


def test_a_vote_forwarded_before_its_batch_was_known_is_not_forwarded_again(
    backup: Backup,
) -> None:
    good = backup.proposal(1, backup.submission(1))
    unfitting = ProposalPacket(good.frame, (backup.submission(2),))
    assert "does not match its digest" in backup.refusal(0, unfitting)
    lie = Vote(backup.speaker.prepare(3, 0, 1, A))

    first, second = backup.receive(3, lie), backup.receive(0, good)

    shown = [
        [decode_packet(effect.frame) for effect in effects if isinstance(effect, Broadcast)]
        for effects in (first, second)
    ]
    assert lie in shown[0]
    assert lie not in shown[1]


def test_a_view_change_for_a_past_view_is_not_counted(backup: Backup) -> None:
    backup.receive(2, backup.new_view(2))

    late = Vote(backup.speaker.sign(backup.speaker.view_change(3, 1)))

    assert backup.refusal(3, late) == ""
    assert (backup.replica.view, backup.replica.entered) == (2, True)


def test_two_view_changes_to_one_view_are_evidence_against_their_signer(backup: Backup) -> None:
    it = backup.speaker
    backup.receive(3, Vote(it.sign(it.view_change(3, 2))))

    effects = backup.receive(3, Vote(it.sign(it.view_change(3, 2, it.prepared(0, 1, A)))))

    reported = [effect.evidence for effect in effects if isinstance(effect, ReportEvidence)]
    assert [(it.culprit, it.kind) for it in reported] == [("agent-3", "double-view-change")]


def test_a_second_header_forwarded_by_a_peer_is_evidence_against_the_primary(
    backup: Backup,
) -> None:
    backup.receive(0, backup.proposal(1, backup.submission(1)))

    effects = backup.receive(3, Vote(backup.speaker.pre_prepare(0, 1, A)))

    reported = [effect.evidence for effect in effects if isinstance(effect, ReportEvidence)]
    assert [(it.culprit, it.kind) for it in reported] == [("agent-0", "double-pre-prepare")]


def test_a_primary_that_forwards_its_own_conflicting_header_incriminates_itself(
    backup: Backup,
) -> None:
    backup.receive(0, backup.proposal(1, backup.submission(1)))

    effects = backup.receive(0, Vote(backup.speaker.pre_prepare(0, 1, A)))

    reported = [effect.evidence for effect in effects if isinstance(effect, ReportEvidence)]
    assert [(it.culprit, it.kind) for it in reported] == [("agent-0", "double-pre-prepare")]


def test_a_trace_records_the_view_number_and_digest_of_a_message(backup: Backup) -> None:
    it = backup.speaker
    *_, notice = backup.receive(2, Vote(it.sign(OrderedReply(*it.head, 2, 7, ()))))
    *_, vote = backup.receive(2, Vote(it.prepare(2, 5, 1, A)))
    *_, question = backup.receive(2, Fetch(1, 1))

    traces = [it for it in (notice, vote, question) if isinstance(it, PacketTrace)]
    assert [it.position for it in traces] == [(0, 7, b""), (5, 1, A), (0, 0, b"")]


def test_a_replica_that_votes_twice_for_another_batch_is_sent_the_header_once(
    backup: Backup,
) -> None:
    backup.receive(0, backup.proposal(1, backup.submission(1)))
    it = backup.speaker

    effects = [
        effect
        for vote in (it.prepare(3, 0, 1, A), it.commit(3, 0, 1, A))
        for effect in backup.receive(3, Vote(vote))
    ]

    assert [effect.peer for effect in effects if isinstance(effect, Send)] == ["agent-3"]


def test_a_view_may_start_below_the_local_stable_checkpoint(backup: Backup) -> None:
    chain = _executed(backup, 2)
    backup.receive(3, StableCheckpointPacket(backup.speaker.stable(2, chain)))
    it = backup.speaker
    digest = it.digest((backup.submission(1),))
    votes = [it.view_change(by, 2, it.prepared(0, 1, digest)) for by in (0, 2, 3, 4)]

    backup.receive(2, Vote(it.sign(it.new_view(2, votes, it.pre_prepare(2, 1, digest)))))

    assert (backup.replica.view, backup.replica.entered) == (2, True)
    assert backup.replica.holdings["slots"] == 0


def test_a_view_that_begins_with_another_batch_than_was_committed_stops_the_replica(
    backup: Backup,
) -> None:
    _executed(backup, 1)
    it = backup.speaker
    votes = [it.view_change(by, 2, it.prepared(0, 1, A)) for by in (0, 2, 3, 4)]
    beginning = Vote(it.sign(it.new_view(2, votes, it.pre_prepare(2, 1, A))))

    with pytest.raises(ReplicaDiverged, match="different batch at entry 1"):
        backup.receive(2, beginning)


def _unsigned(it: Backup) -> dict[str, tuple[int, bytes]]:
    speaker = it.speaker
    votes = [speaker.view_change(by, 2) for by in (0, 2, 3, 4)]
    return {
        "header": (0, speaker.pre_prepare(0, 1, speaker.digest((it.submission(1),)))),
        "status": (3, speaker.sign(ReplicaStatusMessage(*speaker.head, 3, 0, True, 1, A, 0))),
        "view-change": (3, speaker.sign(speaker.view_change(3, 1))),
        "new-view": (2, speaker.sign(speaker.new_view(2, votes))),
    }


@pytest.mark.parametrize("what", _unsigned(Backup()))
def test_a_message_with_an_invalid_signature_is_rejected(backup: Backup, what: str) -> None:
    by, frame = _unsigned(backup)[what]
    forged = frame[:-1] + bytes([frame[-1] ^ 1])
    packet = ProposalPacket(forged, (backup.submission(1),)) if what == "header" else Vote(forged)

    assert backup.refusal(by, packet) == "invalid signature"
    assert (backup.replica.view, backup.replica.entered) == (0, True)
    assert backup.replica.phase == "idle"


def test_a_repeated_view_message_is_not_evidence(backup: Backup) -> None:
    it = backup.speaker
    view_changes = [Vote(it.sign(it.view_change(3, view))) for view in (4, 4, 2)]

    effects = [effect for packet in view_changes for effect in backup.receive(3, packet)]

    assert not any(isinstance(effect, (ReportEvidence, Broadcast)) for effect in effects)


@pytest.mark.parametrize(("first", "limit", "served"), [(1, 2, 2), (0, 2, 0), (1, 0, 0), (3, 9, 0)])
def test_entries_are_served_up_to_the_end_of_the_ledger(
    backup: Backup, first: int, limit: int, served: int
) -> None:
    _executed(backup, 2)

    effects = backup.receive(3, Fetch(first, limit))

    assert [it.limit for it in effects if isinstance(it, Serve)] == [served] * bool(served)
