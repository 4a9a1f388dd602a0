"""A restarted replica recovers from its vote log and never contradicts its earlier votes."""

from collections.abc import Sequence

import pytest

from engine.consensus.effects import (
    AnyRecord,
    Broadcast,
    Compact,
    Effect,
    Execute,
    NewViewRecord,
    Persist,
    PreparedRecord,
    PrePrepareRecord,
    StableCheckpointRecord,
    Tick,
    VoteRecord,
)
from engine.consensus.messages import (
    AnyMessage,
    Batches,
    Checkpoint,
    Commit,
    Entries,
    Prepare,
    ProposalPacket,
    StableCheckpointPacket,
    ViewChange,
    Vote,
    decode_packet,
)
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import ConsensusSettings
from tests.unit.consensus.backup import Backup

SETTINGS = ConsensusSettings(checkpoint_period=2)


def written(effects: Sequence[Effect]) -> list[AnyRecord]:
    """Return the contents of an initially empty vote log after ``effects``."""
    records: list[AnyRecord] = []
    for effect in effects:
        if isinstance(effect, Persist):
            records += effect.records
        elif isinstance(effect, Compact):
            records = list(effect.records)
    return records


def broadcast_messages(backup: Backup, effects: Sequence[Effect]) -> list[AnyMessage]:
    """Return the votes and proposals that were broadcast."""
    packets = [decode_packet(it.frame) for it in effects if isinstance(it, Broadcast)]
    frames = [it.frame for it in packets if isinstance(it, (Vote, ProposalPacket))]
    return [backup.speaker.committee.read(frame) for frame in frames]


def restarted(records: Sequence[AnyRecord], head: tuple[int, bytes] | None = None) -> Backup:
    return Backup(SETTINGS, ReplicaStartState(head, None, records))


def settled(backup: Backup) -> tuple[list[Effect], bytes]:
    """Make the replica fetch two entries and see them become stable. Return its effects and the chain digest."""
    entries = [backup.speaker.entry(number, backup.submission(number)) for number in (1, 2)]
    effects = list(backup.receive(3, Entries(tuple(entries))))
    chain = next(it.chain for it in effects[::-1] if isinstance(it, Execute))
    return [
        *effects,
        *backup.receive(3, StableCheckpointPacket(backup.speaker.stable(2, chain))),
    ], chain


def test_a_replica_that_asked_for_a_view_still_asks_for_it_after_a_restart() -> None:
    backup = Backup(SETTINGS)
    effects: list[Effect] = []
    for by in (3, 4):
        view_change = Vote(backup.speaker.sign(backup.speaker.view_change(by, 7)))
        effects += backup.receive(by, view_change)
    (request,) = (it for it in broadcast_messages(backup, effects) if isinstance(it, ViewChange))

    again = restarted(written(effects))

    assert (again.replica.view, again.replica.entered) == (7, False)
    assert request in broadcast_messages(again, again.wait(1000))


def test_a_checkpoint_does_not_discard_the_view_change_in_progress() -> None:
    backup = Backup(SETTINGS)
    for by in (3, 4):
        backup.receive(by, Vote(backup.speaker.sign(backup.speaker.view_change(by, 7))))

    effects, chain = settled(backup)
    again = restarted(written(effects), (2, chain))

    assert isinstance(written(effects)[0], StableCheckpointRecord)
    assert (again.replica.view, again.replica.entered) == (7, False)


def test_a_view_is_entered_again_without_what_was_settled_meanwhile() -> None:
    backup = Backup(SETTINGS)
    it = backup.speaker
    digests = [it.digest((backup.submission(number),)) for number in (1, 2, 3)]
    votes = [
        it.view_change(by, 2, *(it.prepared(0, n + 1, digest) for n, digest in enumerate(digests)))
        for by in (0, 2, 3, 4)
    ]
    headers = [it.pre_prepare(2, n + 1, digest) for n, digest in enumerate(digests)]
    effects = list(backup.receive(2, Vote(it.sign(it.new_view(2, votes, *headers)))))
    more, chain = settled(backup)

    again = restarted(written([*effects, *more]), (2, chain))
    # The batch at 3 is not known locally yet, because the new view carried only its header.
    batch_effects = again.receive(3, Batches(((backup.submission(3),),)))

    assert (again.replica.view, again.replica.entered) == (2, True)
    prepares = [
        vote for vote in broadcast_messages(again, batch_effects) if isinstance(vote, Prepare)
    ]
    assert [(vote.sequence_number, vote.digest) for vote in prepares] == [(3, digests[2])]
    assert set(again.replica.holdings.items()) >= {("slots", 1)}


def test_a_batch_accepted_in_an_older_view_is_kept_but_not_voted_on_again() -> None:
    backup = Backup(SETTINGS)
    one, two = (backup.proposal(1, backup.submission(counter)) for counter in (1, 2))
    effects = list(backup.receive(0, one))
    effects += backup.receive(2, backup.new_view(2))

    again = restarted(written(effects))
    repeated = again.receive(
        2, ProposalPacket(again.speaker.pre_prepare(2, 1, _digest(two)), two.batch)
    )

    assert [
        vote.digest for vote in broadcast_messages(again, repeated) if isinstance(vote, Prepare)
    ] == [_digest(two)]
    assert again.replica.holdings["batches"] == 3


def _digest(proposal: ProposalPacket) -> bytes:
    return Backup().speaker.digest(proposal.batch)


def _prepared(backup: Backup) -> list[Effect]:
    """Make the replica accept a batch and see it prepared."""
    proposal = backup.proposal(1, backup.submission(1))
    effects = list(backup.receive(0, proposal))
    for by in (2, 3):
        effects += backup.receive(by, Vote(backup.speaker.prepare(by, 0, 1, _digest(proposal))))
    return effects


@pytest.mark.parametrize(
    ("kept", "kind"),
    [([PrePrepareRecord], Prepare), ([PrePrepareRecord, VoteRecord, PreparedRecord], Commit)],
)
def test_a_vote_interrupted_by_a_crash_is_cast_after_the_restart(
    kept: list[type[AnyRecord]], kind: type[Prepare] | type[Commit]
) -> None:
    records = written(_prepared(Backup(SETTINGS)))
    assert [type(record) for record in records] == [
        PrePrepareRecord,
        VoteRecord,
        PreparedRecord,
        VoteRecord,
    ]

    again = restarted(records[: len(kept)])

    digest = _digest(again.proposal(1, again.submission(1)))
    votes = [
        it for it in broadcast_messages(again, again.first) if isinstance(it, (Prepare, Commit))
    ]
    assert [(type(vote), vote.digest) for vote in votes] == [(kind, digest)]
    assert [type(record) for record in records[: len(kept)]] == kept

    third = restarted([*records[: len(kept)], *written(again.first)])
    assert not [
        it for it in broadcast_messages(third, third.first) if isinstance(it, (Prepare, Commit))
    ]


def test_a_replica_that_has_halted_or_left_its_view_gives_no_vote_after_a_crash() -> None:
    records = written(_prepared(Backup(SETTINGS)))[:1]
    byzantine_agents = tuple(Backup().speaker.members.ids[index] for index in (2, 3))
    leaving = Backup(SETTINGS)
    for by in (3, 4):
        leaving.receive(by, Vote(leaving.speaker.sign(leaving.speaker.view_change(by, 7))))
    view_change_record = VoteRecord(leaving.replica._state.view_change_frame)

    halted = Backup(SETTINGS, ReplicaStartState(None, None, records, byzantine_agents))
    left = restarted([*records, view_change_record])

    for backup in (halted, left):
        assert not [
            it for it in broadcast_messages(backup, backup.first) if isinstance(it, Prepare)
        ]


def test_a_header_without_its_batch_is_not_voted_on_after_a_crash() -> None:
    backup = Backup(SETTINGS)
    digest = backup.speaker.digest((backup.submission(1),))
    votes = [
        backup.speaker.view_change(by, 2, backup.speaker.prepared(0, 1, digest))
        for by in (0, 2, 3, 4)
    ]
    header = backup.speaker.pre_prepare(2, 1, digest)
    effects = backup.receive(
        2, Vote(backup.speaker.sign(backup.speaker.new_view(2, votes, header)))
    )

    again = restarted(written(effects))

    assert again.replica.phase == "pre-prepared"
    assert not [it for it in broadcast_messages(again, again.first) if isinstance(it, Prepare)]


def test_a_checkpoint_vote_beyond_a_truncated_ledger_counts_only_once_the_ledger_catches_up() -> (
    None
):
    backup = Backup(SETTINGS)
    effects, chain = settled(backup)
    votes = [it for it in written(effects[:-2]) if isinstance(it, VoteRecord)]
    assert votes

    behind = restarted(votes)
    effects, again = settled(behind)

    assert again == chain
    voted = [vote for vote in broadcast_messages(behind, effects) if isinstance(vote, Checkpoint)]
    assert [vote.chain for vote in voted] == [chain]


def test_only_a_checkpoint_interrupted_by_a_crash_is_signed_after_the_restart() -> None:
    backup = Backup(SETTINGS)
    entries = [backup.speaker.entry(number, backup.submission(number)) for number in (1, 2)]
    effects = backup.receive(3, Entries(tuple(entries)))
    chain = next(it.chain for it in effects[::-1] if isinstance(it, Execute))
    (voted,) = written(effects)

    before, after = restarted([], (2, chain)), restarted([voted], (2, chain))

    assert isinstance(voted, VoteRecord)
    assert isinstance(backup.speaker.committee.read(voted.frame), Checkpoint)
    assert (written(before.first), written(after.first)) == ([voted], [])
    for by, frame in enumerate(after.speaker.stable(2, chain, voters=5).proof):
        if by > 1:
            after.receive(by, Vote(frame))
    assert after.replica._state.checkpoints.stable.sequence_number == 2


def test_nothing_at_or_below_the_stable_checkpoint_is_restored() -> None:
    backup = Backup(SETTINGS)
    records = written(_prepared(backup))
    _, chain = settled(backup)
    stable = StableCheckpointRecord(backup.speaker.stable(2, chain))

    again = restarted([*records, stable], (2, chain))

    assert again.replica.holdings["slots"] == 0
    assert not broadcast_messages(again, again.replica.step(Tick(0)))[1:]


def test_the_newest_view_is_restored_with_its_new_view_message() -> None:
    backup = Backup(SETTINGS)
    effects = [*backup.receive(2, backup.new_view(2)), *backup.receive(3, backup.new_view(3))]

    again = restarted(written(effects))

    assert sum(isinstance(it, NewViewRecord) for it in written(effects)) == 2
    assert (again.replica.view, again.replica.entered) == (3, True)
