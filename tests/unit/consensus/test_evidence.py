"""Two conflicting signatures are evidence against their signer and against no other replica."""

import pytest

from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.cluster.genesis import AgentMember
from engine.consensus.evidence import (
    MAX_EVIDENCE_BYTES,
    ByzantineEvidence,
    Contradiction,
    bad_new_view,
    conflict,
    make_evidence_checker,
    no_contradiction,
    shortest_conflict,
    verify_evidence,
)
from engine.consensus.messages import Checkpoint, OrderedReply, ReplicaStatusMessage
from engine.consensus.settings import ConsensusSettings
from engine.core.codec import decode, encode
from engine.core.signing import Domain
from engine.core.types import AgentId, AuthorId, EquivocationProven, Signed, Submission
from lab.simulator.members import OPERATOR
from tests.unit.consensus.speaking import Speaker

WINDOW = 128
A, B = bytes([1] * 32), bytes([2] * 32)


def _pairs(it: Speaker) -> dict[str, tuple[bytes, bytes]]:
    checkpoints = [it.sign(Checkpoint(*it.head, 2, 64, chain)) for chain in (A, B)]
    statuses = [
        it.sign(ReplicaStatusMessage(*it.head, 2, view, True, 7, A if view else B, 0))
        for view in (0, 1)
    ]
    view_changes = [
        it.sign(it.view_change(2, 1, *proofs)) for proofs in ((), [it.prepared(0, 1, A)])
    ]
    return {
        "double-pre-prepare": (it.pre_prepare(2, 1, A), it.pre_prepare(2, 1, B)),
        "double-prepare": (it.prepare(2, 0, 1, A), it.prepare(2, 0, 1, B)),
        "double-commit": (it.commit(2, 0, 1, A), it.commit(2, 0, 1, B)),
        "double-checkpoint": (checkpoints[0], checkpoints[1]),
        "double-status": (statuses[0], statuses[1]),
        "double-view-change": (view_changes[0], view_changes[1]),
    }  # fmt: skip


@pytest.mark.parametrize("kind", _pairs(Speaker()))
def test_two_conflicting_messages_are_verifiable_evidence_against_their_signer(kind: str) -> None:
    speaker = Speaker()
    first, second = _pairs(speaker)[kind]

    evidence = conflict(first, second, speaker.committee)

    assert evidence is not None
    assert (evidence.culprit, evidence.kind) == ("agent-2", kind)
    assert evidence == conflict(second, first, speaker.committee)
    assert verify_evidence(evidence, speaker.genesis, speaker.members.verifier, WINDOW)
    operation = EquivocationProven(evidence.culprit, evidence.kind, evidence.first, evidence.second)
    assert make_evidence_checker(speaker.members.verifier)(operation, [speaker.genesis])


def _new_views(it: Speaker, *digests: bytes) -> list[bytes]:
    """Return one NEW-VIEW from replica 1 per digest, each with that digest at number 1 and a different quorum."""
    return [
        it.sign(
            it.new_view(
                1,
                [it.view_change(by, 1, it.prepared(0, 1, digest)) for by in range(first, first + 4)],
                b"no frame at all",
                it.prepare(1, 1, 1, digest),
                it.pre_prepare(1, 1, digest),
            )
        )
        for first, digest in enumerate(digests)
    ]  # fmt: skip


def test_new_views_with_different_batches_yield_evidence_of_two_short_frames() -> None:
    """This keeps the proof small enough to be ordered even after a large view change."""
    speaker = Speaker()

    first, second = _new_views(speaker, A, B)

    evidence = shortest_conflict(first, second, speaker.committee)

    assert evidence is not None
    assert (evidence.culprit, evidence.kind) == ("agent-1", "double-pre-prepare")
    assert evidence.is_orderable
    assert verify_evidence(evidence, speaker.genesis, speaker.members.verifier, WINDOW)


def test_conflicting_new_views_with_the_same_batches_are_evidence_in_full() -> None:
    speaker = Speaker()
    first, second = _new_views(speaker, A, A)

    evidence = shortest_conflict(first, second, speaker.committee)

    assert evidence == conflict(first, second, speaker.committee)
    assert evidence is not None
    assert evidence.kind == "double-new-view"


def test_evidence_is_orderable_up_to_the_submission_size_limit() -> None:
    culprit = AgentId(AuthorId("agent-1"))
    half = MAX_EVIDENCE_BYTES // 2
    longest = ByzantineEvidence(culprit, "double-new-view", bytes(half), bytes(half))
    too_long = ByzantineEvidence(culprit, "double-new-view", bytes(half), bytes(half + 1))
    members = Speaker().members
    charge = EquivocationProven(culprit, longest.kind, longest.first, longest.second)

    frame = members.signed(OPERATOR, 1, charge)

    assert longest.is_orderable
    assert not too_long.is_orderable
    assert len(frame) <= ConsensusSettings().submission_bytes


def test_new_view_evidence_is_orderable_however_much_was_prepared_before() -> None:
    speaker = Speaker()
    proofs = [speaker.prepared(0, number, A) for number in range(1, WINDOW + 1)]
    votes = [speaker.view_change(by, 1, *proofs) for by in (1, 2, 3, 4)]
    frame = speaker.sign(speaker.new_view(1, votes))

    evidence = bad_new_view(frame, speaker.committee, WINDOW)

    assert evidence is not None
    assert evidence.is_orderable
    charge = EquivocationProven(evidence.culprit, evidence.kind, evidence.first, evidence.second)
    assert make_evidence_checker(speaker.members.verifier)(charge, [speaker.genesis])


def test_a_self_contradictory_new_view_is_evidence_against_the_primary() -> None:
    speaker = Speaker()
    votes = [speaker.view_change(by, 1, speaker.prepared(0, 1, A)) for by in (1, 2, 3, 4)]
    frame = speaker.sign(speaker.new_view(1, votes))

    evidence = bad_new_view(frame, speaker.committee, WINDOW)

    assert evidence is not None
    assert evidence.culprit == "agent-1"
    assert verify_evidence(evidence, speaker.genesis, speaker.members.verifier, WINDOW)


def _innocent(it: Speaker) -> dict[str, tuple[bytes, bytes]]:
    vote = it.prepare(2, 0, 1, A)
    signed = decode(it.prepare(2, 0, 1, B), Signed)
    forged = encode(Signed(signed.payload, bytes(64)))
    other = Speaker(name="other").prepare(2, 0, 1, B)
    submission = it.members.signers[it.members.ids[2]].sign(Domain.SUBMISSION, signed.payload)
    return {
        "the same vote twice": (vote, vote),
        "votes of two replicas": (vote, it.prepare(3, 0, 1, B)),
        "votes in two views": (vote, it.prepare(2, 1, 1, B)),
        "votes on two numbers": (vote, it.prepare(2, 0, 2, B)),
        "votes of two kinds": (vote, it.commit(2, 0, 1, B)),
        "a forged signature": (vote, forged),
        "a signature for another purpose": (vote, encode(Signed(signed.payload, submission))),
        "a vote in another cluster": (vote, other),
        "garbage": (vote, b"garbage"),
        "two words to authors": (
            it.sign(OrderedReply(*it.head, 2, 1, ())),
            it.sign(OrderedReply(*it.head, 2, 2, ())),
        ),
    }


@pytest.mark.parametrize("pair", _innocent(Speaker()))
def test_messages_that_do_not_conflict_are_not_evidence(pair: str) -> None:
    speaker = Speaker()
    first, second = _innocent(speaker)[pair]

    assert conflict(first, second, speaker.committee) is None
    claimed = ByzantineEvidence(speaker.members.ids[2], "double-prepare", first, second)
    assert not verify_evidence(claimed, speaker.genesis, speaker.members.verifier, WINDOW)


def test_evidence_is_valid_only_against_the_signer() -> None:
    speaker = Speaker()
    first, second = sorted((speaker.prepare(2, 0, 1, A), speaker.prepare(2, 0, 1, B)))

    claimed = ByzantineEvidence(speaker.members.ids[3], "double-prepare", first, second)

    assert not verify_evidence(claimed, speaker.genesis, speaker.members.verifier, WINDOW)


def test_an_honest_new_view_is_not_evidence() -> None:
    speaker = Speaker()
    votes = [speaker.view_change(by, 1) for by in (1, 2, 3, 4)]

    frame = speaker.sign(speaker.new_view(1, votes))

    assert bad_new_view(frame, speaker.committee, WINDOW) is None
    assert bad_new_view(speaker.prepare(2, 0, 1, A), speaker.committee, WINDOW) is None
    assert bad_new_view(b"garbage", speaker.committee, WINDOW) is None


# --- contradictions defined by the application ----------------------------------------------------


def _two_tales(first: Submission, second: Submission) -> str:
    """Treat any two submissions as a contradiction."""
    return "two-tales" if first.operations != second.operations else ""


def _tale(speaker: Speaker, author: AuthorId, counter: int) -> bytes:
    return speaker.members.submission(counter, author)


def _equivocation_evidence(speaker: Speaker, author: AuthorId) -> ByzantineEvidence:
    first, second = sorted(_tale(speaker, author, counter) for counter in (1, 2))
    return ByzantineEvidence(AgentId(author), "two-tales", first, second)


def test_two_submissions_are_evidence_if_the_application_finds_them_contradictory() -> None:
    speaker = Speaker()
    evidence = _equivocation_evidence(speaker, speaker.members.ids[2])

    def verified(contradiction: Contradiction) -> bool:
        verifier = speaker.members.verifier
        return verify_evidence(evidence, speaker.genesis, verifier, WINDOW, contradiction)

    assert verified(_two_tales)
    assert not verified(no_contradiction)


def _no_contradictions(it: Speaker) -> dict[str, ByzantineEvidence]:
    two, three = it.members.ids[2:4]
    evidence = _equivocation_evidence(it, two)
    low, high = sorted((_tale(it, two, 1), _tale(it, three, 2)))
    forged = evidence.second[:-1] + bytes([evidence.second[-1] ^ 1])
    return {
        "of two agents": ByzantineEvidence(two, "two-tales", low, high),
        "of an operator": _equivocation_evidence(it, OPERATOR),
        "with a forged signature": ByzantineEvidence(two, "two-tales", evidence.first, forged),
        "the same twice": ByzantineEvidence(two, "two-tales", evidence.first, evidence.first),
        "under another name": ByzantineEvidence(
            two, "double-prepare", evidence.first, evidence.second
        ),
    }


@pytest.mark.parametrize("pair", _no_contradictions(Speaker()))
def test_invalid_submission_evidence_is_rejected_whatever_the_application_decides(
    pair: str,
) -> None:
    speaker = Speaker()
    claimed = _no_contradictions(speaker)[pair]

    assert not verify_evidence(
        claimed, speaker.genesis, speaker.members.verifier, WINDOW, _two_tales
    )


# --- across epochs --------------------------------------------------------------------------------


def test_evidence_from_an_older_epoch_is_valid_until_the_key_is_replaced() -> None:
    speaker = Speaker()
    first, second = sorted((speaker.prepare(2, 0, 1, A), speaker.prepare(2, 0, 1, B)))
    lie = EquivocationProven(speaker.members.ids[2], "double-prepare", first, second)
    genesis = speaker.genesis
    epoch_configs = {}
    for replaced in (2, 3):
        agent = speaker.members.ids[replaced]
        _, signer = speaker.members.successor(agent, 1)
        members = tuple(
            AgentMember(it.id, it.role, signer.public_key) if it.id == agent else it
            for it in genesis.agents
        )
        fields = {name: getattr(genesis, name) for name in genesis.__struct_fields__}
        fields |= {"agents": members, "epoch": 1}
        epoch_configs[replaced] = EpochConfig(
            **fields, genesis_digest=genesis.cluster, after=24, begins=genesis.cluster
        )
    proves = make_evidence_checker(speaker.members.verifier)

    assert proves(lie, [genesis])
    assert proves(lie, [genesis, epoch_configs[3]])
    assert not proves(lie, [genesis, epoch_configs[2]])
