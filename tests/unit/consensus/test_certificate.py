"""Valid and invalid proofs of an entry and of the end of a ledger."""

from functools import reduce

import msgspec
import pytest

from engine.consensus.commit_certificate import InvalidProof, check_entry, seal_from, verify_seal
from engine.consensus.messages import ReplicaStatusMessage
from engine.core.types import LedgerEntry
from tests.forgery import with_forged_signature
from tests.ledgers import chain_after
from tests.unit.consensus.speaking import Speaker

CHAIN, OTHER = bytes([1] * 32), bytes([2] * 32)


@pytest.fixture
def speaker() -> Speaker:
    return Speaker()


def test_a_chain_digest_commits_to_batches_and_their_positions_but_not_to_votes(
    speaker: Speaker,
) -> None:
    def chain(*entries: LedgerEntry) -> bytes:
        return reduce(lambda so_far, it: chain_after(so_far, it, *speaker.head), entries, CHAIN)

    one, two = speaker.entry(1, b"x"), speaker.entry(2, b"y")
    digest = chain(one, two)

    assert chain(msgspec.structs.replace(one, view=3, commits=()), two) == digest
    assert chain(speaker.entry(1, b"y"), two) != digest
    assert chain(speaker.entry(1, b"x"), speaker.entry(3, b"y")) != digest
    assert chain(two) != digest


def test_entries_begin_at_one(speaker: Speaker) -> None:
    with pytest.raises(InvalidProof, match="numbers must start at 1"):
        check_entry(speaker.entry(0, b"x"), speaker.committee)


def test_an_entry_is_proved_by_commits_for_it_and_by_nothing_else(speaker: Speaker) -> None:
    good = speaker.entry(5, b"x")
    check_entry(good, speaker.committee)

    for vote, why in (
        (speaker.prepare(3, 0, 5, speaker.digest((b"x",))), "not a COMMIT for this batch"),
        (speaker.commit(3, 0, 5, CHAIN), "not a COMMIT for this batch"),
        (speaker.commit(3, 0, 6, speaker.digest((b"x",))), "for another view or entry"),
        (with_forged_signature(good.commits[3]), "vote: not signed by its sender"),
        (good.commits[2], "3 replicas committed it, but 4 are required"),
    ):
        spoiled = msgspec.structs.replace(good, commits=(*good.commits[:3], vote))
        with pytest.raises(InvalidProof, match=why):
            check_entry(spoiled, speaker.committee)


def test_an_entry_that_shows_more_votes_than_it_needs_is_refused(speaker: Speaker) -> None:
    """A replica that accepted the extra votes would forward them all, until the entry no longer fits in a frame."""
    for padding in (speaker.commit(4, 0, 5, speaker.digest((b"x",))), bytes(1000)):
        good = speaker.entry(5, b"x")
        padded = msgspec.structs.replace(good, commits=(*good.commits, padding))
        with pytest.raises(InvalidProof, match="more commit votes than a quorum"):
            check_entry(padded, speaker.committee)


def test_a_quorum_at_one_head_seals_a_ledger_and_nothing_else_counts(speaker: Speaker) -> None:
    def status(by: int, executed: int = 7, chain: bytes = CHAIN) -> bytes:
        return speaker.sign(ReplicaStatusMessage(*speaker.head, by, 0, True, executed, chain, 0))

    elsewhere = [status(3, executed=6), status(3, chain=OTHER), speaker.prepare(3, 0, 7, CHAIN)]
    three = [status(0), status(1), status(2), *elsewhere, b"garbage", status(2)]

    assert seal_from(three, 7, CHAIN, speaker.committee) is None
    seal = seal_from([*three, status(4)], 7, CHAIN, speaker.committee)
    assert seal is not None
    assert seal.statuses == (status(0), status(1), status(2), status(4))

    members = speaker.members
    verify_seal(seal, 7, CHAIN, speaker.genesis, members.verifier)
    with pytest.raises(InvalidProof, match="the ledger ends at entry 6"):
        verify_seal(seal, 6, CHAIN, speaker.genesis, members.verifier)
    torn = msgspec.structs.replace(seal, statuses=seal.statuses[:3])
    with pytest.raises(InvalidProof, match="not signed by a quorum of 4"):
        verify_seal(torn, 7, CHAIN, speaker.genesis, members.verifier)
