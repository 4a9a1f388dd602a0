"""Authentication of frames, and what is rejected before or after the signature check."""

import pytest

from engine.consensus.committee import FrameRejected
from engine.core.signing import Domain
from engine.core.types import AuthorId
from lab.simulator.members import OPERATOR, HashSigner
from tests.forgery import with_forged_signature
from tests.unit.consensus.speaking import Speaker

A = bytes([1] * 32)


@pytest.fixture
def speaker() -> Speaker:
    return Speaker()


def test_a_signature_is_checked_against_its_own_frame_whatever_was_read_since(
    speaker: Speaker,
) -> None:
    committee = speaker.committee
    frame, forged = speaker.prepare(2, 0, 1, A), with_forged_signature(speaker.prepare(3, 0, 1, A))
    messages = [committee.read(frame), committee.read(forged)]

    assert committee.signed(frame, messages[0])
    assert not committee.signed(forged, messages[1])


def test_a_submission_from_an_unknown_author_is_rejected(speaker: Speaker) -> None:
    unknown_author = AuthorId("stranger")
    frame = speaker.members.signed(
        unknown_author, 1, speaker.members.note(1), signer=HashSigner(b"stranger")
    )

    with pytest.raises(FrameRejected, match="unknown author"):
        speaker.committee.open_submission(frame)


@pytest.mark.parametrize("counter", [-1, 2**62])
def test_a_submission_with_an_impossibly_high_counter_is_rejected(
    speaker: Speaker, counter: int
) -> None:
    frame = speaker.members.signed(OPERATOR, counter, speaker.members.note(1))

    with pytest.raises(FrameRejected, match="counter is out of range"):
        speaker.committee.open_submission(frame)


class Counting:
    """A verifier that counts its calls."""

    def __init__(self, speaker: Speaker) -> None:
        self.call_count = 0
        self._verify = speaker.members.verifier.verify
        speaker.committee.verifier = self

    def verify(self, public_key: bytes, domain: Domain, payload: bytes, signature: bytes) -> bool:
        self.call_count += 1
        return self._verify(public_key, domain, payload, signature)


def test_a_verified_signature_is_not_checked_again(speaker: Speaker) -> None:
    counting = Counting(speaker)
    frames = [speaker.prepare(2, 0, number, A) for number in range(1, 5)]

    for frame in (frames[0], frames[0], *frames[1:], frames[3], frames[0]):
        speaker.committee.open(frame)

    assert counting.call_count == 4
