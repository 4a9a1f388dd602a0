"""Step-by-step regression tests for two deadlocks that the simulator found."""

from engine.consensus.effects import Persist, PrePrepareRecord
from engine.consensus.messages import ProposalPacket, Vote
from tests.unit.consensus.backup import Backup


def test_a_corrupted_copy_of_a_verified_header_does_not_get_into_a_proof() -> None:
    backup = Backup()
    good = backup.proposal(1, backup.submission(1))
    spoiled = ProposalPacket(good.frame[:-1] + bytes([good.frame[-1] ^ 1]), good.batch)
    assert "does not match its digest" in backup.refusal(
        0, ProposalPacket(good.frame, (backup.submission(2),))
    )

    effects = backup.receive(0, spoiled)

    records = [it for effect in effects if isinstance(effect, Persist) for it in effect.records]
    assert [it.frame for it in records if isinstance(it, PrePrepareRecord)] == [good.frame]


def test_replicas_in_a_later_view_count_towards_a_pending_view_change() -> None:
    # Replica 1 is changing to view 1, as are replicas 0 and 2. Replica 3 has moved on to view 2 and
    # no longer sends messages for view 1. If replica 3 were not counted, the cluster would
    # deadlock.
    backup = Backup()
    it = backup.speaker
    for by in (0, 2):
        backup.receive(by, Vote(it.sign(it.view_change(by, 1))))
    assert (backup.replica.view, backup.replica.entered) == (1, False)

    backup.receive(3, Vote(it.sign(it.view_change(3, 2))))
    backup.wait(5_000)

    assert backup.replica.view > 1
