"""Conversion between replica state and vote log, so that a restarted replica never contradicts itself."""

from collections.abc import Iterable

from engine.consensus.effects import (
    AnyRecord,
    MinViewRecord,
    NewViewRecord,
    PreparedRecord,
    PrePrepareRecord,
    StableCheckpointRecord,
    VoteRecord,
)
from engine.consensus.log import LogSlot
from engine.consensus.messages import (
    Ballot,
    Checkpoint,
    Commit,
    NewView,
    Prepare,
    PrePrepare,
    ViewChange,
)
from engine.consensus.state import ReplicaState


def snapshot(state: ReplicaState) -> tuple[AnyRecord, ...]:
    """Return the records for a compacted write-ahead vote log that reproduces the replica's state.

    Votes up to the stable checkpoint are omitted.
    """
    records: list[AnyRecord] = [] if state.began is None else [state.began]
    if state.renounced:
        records.append(MinViewRecord(state.renounced))
    records.append(StableCheckpointRecord(state.checkpoints.stable))
    if state.new_view_frame:
        records.append(NewViewRecord(state.new_view_frame))
    if state.view_change_frame:
        records.append(VoteRecord(state.view_change_frame))
    own = (votes.get(state.me) for votes in state.checkpoints.votes.values())
    records.extend(VoteRecord(ballot.frame) for ballot in own if ballot is not None)
    for number in sorted(state.log.slots):
        records.extend(_slot_records(state, state.log.slots[number]))
    return tuple(records)


def _slot_records(state: ReplicaState, slot: LogSlot) -> Iterable[AnyRecord]:
    if slot.proof is not None:
        yield PreparedRecord(slot.proof)
    for digest, frame in slot.accepted.items():
        yield PrePrepareRecord(frame, state.log.batches[digest])
    for word in ("prepare", "commit"):
        if word in slot.own:
            yield VoteRecord(slot.own[word].frame)


def restore(state: ReplicaState, records: Iterable[AnyRecord]) -> None:
    """Rebuild a replica's fresh ``state`` from the records of its write-ahead vote log.

    The records are the replica's own, so their signatures are not verified.
    """
    kept = list(records)
    for record in kept:
        _restore_view(state, record)
    for record in kept:
        _restore_slot(state, record)
    numbers = [number for number, slot in state.log.slots.items() if slot.header is not None]
    following = max([state.executed, state.log.low, state.plan_stable, *numbers]) + 1
    state.next_number = max(state.next_number, following)


def _restore_view(state: ReplicaState, record: AnyRecord) -> None:
    if isinstance(record, MinViewRecord):
        state.renounced = max(state.renounced, record.view)
    elif isinstance(record, StableCheckpointRecord):
        state.checkpoints.adopt(record.checkpoint)
        state.log.collect(record.checkpoint.sequence_number)
    elif isinstance(record, NewViewRecord):
        message = state.committee.read(record.frame)
        assert isinstance(message, NewView), "the vote log holds what was written"
        # Views only increase, and records are in the order in which they were written.
        state.switch_view(message.view, entered=True)
        state.new_view_frame, state.view_change_frame = record.frame, b""
        votes = [state.committee.read(frame) for frame in message.view_changes]
        state.plan_stable = max(
            vote.stable.sequence_number for vote in votes if isinstance(vote, ViewChange)
        )
        # This also covers re-proposed batches that lie beyond the window of an old checkpoint. The
        # primary must not propose anything else at those numbers after a crash.
        state.next_number = state.plan_stable + len(message.pre_prepares) + 1
    elif isinstance(record, VoteRecord):
        message = state.committee.read(record.frame)
        if isinstance(message, ViewChange) and message.view > state.view:
            state.switch_view(message.view, entered=False)
            state.new_view_frame, state.view_change_frame = b"", record.frame


def _restore_slot(state: ReplicaState, record: AnyRecord) -> None:
    if isinstance(record, NewViewRecord) and record.frame == state.new_view_frame:
        message = state.committee.read(record.frame)
        assert isinstance(message, NewView), "the vote log holds what was written"
        for frame in message.pre_prepares:
            _restore_header(state, frame)
    elif isinstance(record, PrePrepareRecord):
        state.log.batches[state.digest_of(record.batch)] = record.batch
        _restore_header(state, record.frame)
    elif isinstance(record, PreparedRecord):
        header = state.committee.read(record.proof.pre_prepare)
        assert isinstance(header, PrePrepare), "the vote log holds what was written"
        slot = state.slot(header.sequence_number)
        if slot is not None and header.view > slot.proof_view:
            slot.proof, slot.proof_view = record.proof, header.view
            slot.proof_digest = header.digest
    elif isinstance(record, VoteRecord):
        _restore_vote(state, record.frame)


def _restore_header(state: ReplicaState, frame: bytes) -> None:
    header = state.committee.read(frame)
    assert isinstance(header, PrePrepare), "the vote log holds what was written"
    slot = state.slot(header.sequence_number)
    if slot is None:
        return
    if header.digest in state.log.batches:
        slot.accept(header.digest, frame)
    if header.view != state.view or not state.entered:
        return
    slot.header = slot.first_header = Ballot(header.digest, frame)
    if header.replica == state.me:
        slot.own["pre-prepare"] = slot.header
    batch = state.log.batches.get(header.digest)
    if batch is not None:
        slot.keys = tuple(map(state.committee.read_submission, batch))


def _restore_vote(state: ReplicaState, frame: bytes) -> None:
    vote = state.committee.read(frame)
    if isinstance(vote, Checkpoint):
        number = vote.sequence_number
        if number > state.log.low and number <= state.executed:
            state.checkpoints.record_executed(number, vote.chain)
            state.checkpoints.votes.setdefault(number, {})[state.me] = Ballot(vote.chain, frame)
    elif isinstance(vote, (Prepare, Commit)) and vote.view == state.view and state.entered:
        slot = state.slot(vote.sequence_number)
        if slot is not None:
            ballot = slot.own[vote.kind] = Ballot(vote.digest, frame)
            votes = slot.prepares if isinstance(vote, Prepare) else slot.commits
            votes[state.me] = ballot
