"""Validation of VIEW-CHANGE and NEW-VIEW messages. Every replica runs it independently. No I/O.

A VIEW-CHANGE carries the sender's stable checkpoint and, for each sequence number above it, the
prepared certificate of the highest view (Castro and Liskov 1999, section 4.4). ``select`` derives
the start of the new view deterministically from a quorum of them.

A proof may not contain more votes than it needs. Replicas forward proofs whole, so a padded proof
could push an honest replica's VIEW-CHANGE over the size limit.
"""

from collections.abc import Sequence

import msgspec

from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.messages import (
    Checkpoint,
    NewView,
    Prepare,
    PreparedCertificate,
    PrePrepare,
    StableCheckpoint,
    ViewChange,
)


class NewViewPlan(msgspec.Struct, frozen=True):
    """What a new PBFT view starts from: a stable checkpoint and the proposals to repeat after it."""

    stable: StableCheckpoint
    slots: tuple[tuple[int, bytes], ...]
    """Consecutive (sequence number, digest) pairs, starting just above the stable checkpoint."""


def check_stable(stable: StableCheckpoint, committee: Committee) -> None:
    """Check that exactly a quorum signed the stable checkpoint, or that it is the start of the epoch.

    Raises:
        FrameRejected: The proof is invalid.
    """
    first, chain = committee.base
    if stable.sequence_number <= first:
        if (stable.sequence_number, stable.chain) != (first, chain) or stable.proof:
            raise FrameRejected("checkpoint does not match the start of the epoch")
        return
    if len(stable.proof) > committee.quorum:
        raise FrameRejected("checkpoint proof has more votes than a quorum")
    voters: set[int] = set()
    for frame in stable.proof:
        vote = committee.open(frame)
        if not isinstance(vote, Checkpoint):
            raise FrameRejected("checkpoint proof contains a message that is not a checkpoint")
        if (vote.sequence_number, vote.chain) != (stable.sequence_number, stable.chain):
            raise FrameRejected("checkpoint proof is for another checkpoint")
        voters.add(vote.replica)
    if len(voters) < committee.quorum:
        raise FrameRejected("checkpoint proof without a quorum")


def check_prepared(proof: PreparedCertificate, committee: Committee) -> PrePrepare:
    """Verify a prepared certificate and return its PRE-PREPARE.

    Raises:
        FrameRejected: The certificate is invalid.
    """
    header = committee.open(proof.pre_prepare)
    if not isinstance(header, PrePrepare):
        raise FrameRejected("prepared proof without a pre-prepare")
    primary = committee.primary_of(header.view)
    if header.replica != primary:
        raise FrameRejected("prepared proof is from the wrong primary")
    if len(proof.prepares) > committee.quorum - 1:
        raise FrameRejected("prepared proof has more votes than a quorum")
    voters: set[int] = set()
    for frame in proof.prepares:
        vote = committee.open(frame)
        if not isinstance(vote, Prepare) or vote.replica == primary:
            raise FrameRejected("prepared proof contains a message that is not a backup's prepare")
        vote_key = (vote.view, vote.sequence_number, vote.digest)
        if vote_key != (header.view, header.sequence_number, header.digest):
            raise FrameRejected("prepared proof mixes votes")
        voters.add(vote.replica)
    if len(voters) < committee.quorum - 1:
        raise FrameRejected("prepared proof without a quorum")
    return header


def check_view_change(message: ViewChange, committee: Committee, window: int) -> None:
    """Verify all proofs in a VIEW-CHANGE. The caller must verify the message's own signature.

    Raises:
        FrameRejected: A proof is invalid.
    """
    check_stable(message.stable, committee)
    last = message.stable.sequence_number
    highest = last + window
    # Numbers must increase within the window, so an oversized list fails by proof ``window + 1`` at
    # the latest.
    for proof in message.prepared[: window + 1]:
        header = check_prepared(proof, committee)
        if header.view >= message.view:
            raise FrameRejected("view-change has a proof that is not from an earlier view")
        if not last < header.sequence_number <= highest:
            raise FrameRejected(
                "view-change has a sequence number out of order or outside the window"
            )
        last = header.sequence_number


def select(view_changes: Sequence[ViewChange], committee: Committee) -> NewViewPlan:
    """Compute which checkpoint and proposals a new PBFT view starts with.

    The result depends only on ``view_changes``, a quorum of verified VIEW-CHANGE messages. The
    highest stable checkpoint wins. For each sequence number above it, the prepared proposal from
    the highest view wins. Gaps between those get an empty batch.
    """
    stable = max((vote.stable for vote in view_changes), key=lambda it: it.sequence_number)
    chosen: dict[int, PrePrepare] = {}
    for vote in view_changes:
        for proof in vote.prepared:
            header = committee.read(proof.pre_prepare)
            assert isinstance(header, PrePrepare), "callers check first"
            number = header.sequence_number
            if number <= stable.sequence_number:
                continue
            if number not in chosen or header.view > chosen[number].view:
                chosen[number] = header
    null = committee.digest_of(())
    first, last = stable.sequence_number + 1, max(chosen, default=stable.sequence_number)
    slots = tuple(
        (number, bytes(chosen[number].digest) if number in chosen else bytes(null))
        for number in range(first, last + 1)
    )
    return NewViewPlan(stable, slots)


def verify_new_view(message: NewView, committee: Committee, window: int) -> NewViewPlan:
    """Verify that a PBFT NEW-VIEW message follows from the VIEW-CHANGE messages that it contains.

    Return the checkpoint and the proposals that the view starts with. The caller must verify the
    message's own signature.

    Raises:
        FrameRejected: A VIEW-CHANGE in it is invalid, or its PRE-PREPAREs do not follow from them.
    """
    if message.replica != committee.primary_of(message.view):
        raise FrameRejected("new-view is from the wrong primary")
    if len(message.view_changes) > committee.quorum:
        raise FrameRejected("new-view has more votes than a quorum")
    votes: dict[int, ViewChange] = {}
    for frame in message.view_changes:
        vote = committee.open(frame)
        if not isinstance(vote, ViewChange) or vote.view != message.view:
            raise FrameRejected(
                "new-view contains a message that is not a view-change for its view"
            )
        check_view_change(vote, committee, window)
        votes[vote.replica] = vote
    if len(votes) < committee.quorum:
        raise FrameRejected("new-view without a quorum")
    plan = select(list(votes.values()), committee)
    headers = [committee.open(frame) for frame in message.pre_prepares[: window + 1]]
    wanted = [
        PrePrepare(
            committee.cluster, committee.epoch, message.replica, message.view, number, digest
        )
        for number, digest in plan.slots
    ]
    if headers != wanted:
        raise FrameRejected("new-view has pre-prepares that do not follow from its view-changes")
    return plan
