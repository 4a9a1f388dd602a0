"""The cache of verified frames is bounded and never holds an unverified frame."""

from typing import Any

import msgspec
import pytest

from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import FrameRejected
from engine.consensus.frame_cache import ENTRY_OVERHEAD_BYTES, VerifiedFrameCache
from engine.consensus.messages import Prepare
from engine.core.codec import decode, encode
from engine.core.types import Signed
from lab.simulator.members import Members

ZERO = bytes(32)


def test_the_oldest_frames_are_evicted_when_the_cache_is_full() -> None:
    readings: VerifiedFrameCache[int] = VerifiedFrameCache(max_bytes=2 * (ENTRY_OVERHEAD_BYTES + 4))

    for index in range(3):
        readings.keep(bytes([index]) * 4, index)

    assert [readings.get(bytes([index]) * 4) for index in range(3)] == [None, 1, 2]
    assert len(readings) == 2


def test_a_frame_larger_than_the_cache_is_not_cached() -> None:
    readings: VerifiedFrameCache[int] = VerifiedFrameCache(max_bytes=ENTRY_OVERHEAD_BYTES + 10)

    readings.keep(bytes(11), 1)

    assert len(readings) == 0


def test_a_vote_whose_signature_was_wrong_is_checked_again() -> None:
    members = Members(4, 1)
    committee = members.committee()
    vote = Prepare(committee.cluster, 0, 1, 0, 1, ZERO)
    good = committee.sign(members.signers[members.ids[1]], vote)
    envelope = decode(good, Signed)
    forged = encode(Signed(envelope.payload, bytes(64)))

    for _ in range(2):
        with pytest.raises(FrameRejected, match="invalid signature"):
            committee.open(forged)
    assert committee.open(good) == vote
    with pytest.raises(FrameRejected, match="invalid signature"):
        committee.open(forged)


def test_a_cached_submission_is_not_accepted_as_a_consensus_message() -> None:
    members = Members(4, 1)
    committee, submission = members.committee(), members.submission(1)

    committee.open_submission(submission)

    with pytest.raises(FrameRejected, match="malformed"):
        committee.read(submission)


def test_the_cache_of_one_epoch_is_not_used_in_the_next() -> None:
    members = Members(4, 1)
    committee = members.committee()
    vote = Prepare(committee.cluster, 0, 1, 0, 1, ZERO)
    good = committee.sign(members.signers[members.ids[1]], vote)
    committee.open(good)
    epoch_config = _after(members.genesis)

    following = committee.amended(epoch_config)

    assert following is committee.amended(epoch_config)
    with pytest.raises(FrameRejected, match="from another epoch"):
        following.open(good)


def _after(genesis: Genesis) -> EpochConfig:
    """Return the next epoch's configuration, with all keys unchanged."""
    fields: dict[str, Any] = {**msgspec.structs.asdict(genesis), "epoch": 1}
    return EpochConfig(**fields, genesis_digest=genesis.cluster, after=8, begins=genesis.cluster)
