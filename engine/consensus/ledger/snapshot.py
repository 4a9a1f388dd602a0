"""Snapshots of the state machine after one entry, signed by a quorum.

A process that has a snapshot and the cluster's keys need not replay the earlier entries. The
snapshot is one file next to its ledger.
"""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from engine.consensus.clients import submission_in
from engine.consensus.cluster.epoch_history import keys_and_policy_in
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.ledger.compressed import MAX_STATE_BYTES, decompress_bounded
from engine.core.codec import Malformed, digest_of
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.types import AgentId, Digest, StateDigestReported


class SignedSnapshot(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A serialized state with the quorum's signatures that prove it."""

    number: int
    """The number of the last entry that the state includes."""
    state: bytes
    """The compressed output of ``Replay.state`` after that entry."""
    sums: tuple[bytes, ...]
    """The signed submissions in which a quorum of one epoch attests the state's digest."""
    beside: bytes = b""
    """Additional compressed state of the process that wrote the snapshot. The quorum does not attest it."""


MAX_BYTES = 64 << 20
"""Maximum file size: two compressed states and the signatures of a hundred agents."""
_decoder = msgspec.msgpack.Decoder(SignedSnapshot)


def digest_of_state(state: bytes) -> Digest:
    """Return the state digest that agents sign in ``StateDigestReported``."""
    return digest_of("fold", state)


def snapshot_path(ledger: Path) -> Path:
    """Return the path of the snapshot for the ledger file ``ledger``."""
    return ledger.with_suffix(".snapshot")


def write_snapshot(path: Path, snapshot: SignedSnapshot) -> None:
    """Write a snapshot atomically and durably."""
    replace_file(path, msgspec.msgpack.encode(snapshot), mode=PRIVATE, durable=True)


def read_snapshot(path: Path) -> SignedSnapshot | None:
    """Read a snapshot without verifying it. Return None if the file does not exist.

    Raises:
        Malformed: The file is not a snapshot.
    """
    try:
        return _decoder.decode(read_bounded_bytes(path, MAX_BYTES, "remove the file"))
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(str(error)) from None


def verify_snapshot(snapshot: SignedSnapshot, committees: Sequence[Committee]) -> bytes:
    """Return the snapshot's state after checking that a quorum of one of the given epochs signed the snapshot.

    Raises:
        Malformed: The snapshot is corrupt, or no quorum signed it.
    """
    state = decompress_bounded(snapshot.state, MAX_STATE_BYTES)
    due = StateDigestReported(snapshot.number, digest_of_state(state))
    votes: dict[int, set[AgentId]] = {}
    configs = [it.genesis for it in committees]
    for frame in snapshot.sums:
        submission = submission_in(frame)
        if (config := keys_and_policy_in(configs, submission.epoch)) is None:
            raise Malformed(f"the keys of epoch {submission.epoch} are unknown")
        committee = committees[0].amended(config)
        try:
            committee.open_submission(frame)
        except FrameRejected as error:
            raise Malformed(str(error)) from None
        if due in submission.operations and submission.author in committee.genesis.agent_keys():
            votes.setdefault(submission.epoch, set()).add(AgentId(submission.author))
    if not any(len(them) >= committees[0].quorum for them in votes.values()):
        raise Malformed("the snapshot is not signed by a quorum")
    return state
