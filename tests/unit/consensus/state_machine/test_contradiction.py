"""Two different assessments of one proposal by one agent are evidence that can be verified offline."""

from pathlib import Path

import msgspec
import pytest

from engine.cli.admin.verify import VerificationFailed, verify
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.committee import Committee
from engine.consensus.evidence import ByzantineEvidence, submission_conflict
from engine.consensus.ledger.byzantine_evidence import (
    evidence_of,
    is_valid_evidence,
    make_evidence_checker,
)
from engine.consensus.ledger.reading import write_proof
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine.contradiction import (
    DOUBLE_ASSESSMENT,
    AssessmentHistory,
    contradiction,
)
from engine.core.codec import encode
from engine.core.types import (
    AssessmentVerdict,
    AuthorId,
    Digest,
    EquivocationProven,
    LedgerEntry,
    PlanAssessed,
    Submission,
)
from tests.cluster_harness import (
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
)
from tests.ledgers import read_any

PROPOSAL, ANOTHER = Digest(bytes([1] * 32)), Digest(bytes([2] * 32))
YES = PlanAssessed(CHECKOUT, PROPOSAL, AssessmentVerdict.ACCEPT, 900)
NO = PlanAssessed(CHECKOUT, PROPOSAL, AssessmentVerdict.REJECT, 900)
WARMER = PlanAssessed(CHECKOUT, PROPOSAL, AssessmentVerdict.ACCEPT, 901)
OTHERWISE = PlanAssessed(CHECKOUT, ANOTHER, AssessmentVerdict.REJECT, 900)


def two(
    harness: ClusterHarness, one: PlanAssessed, other: PlanAssessed
) -> tuple[Submission, Submission]:
    return harness.sign(COMMUNICATION, one)[0], harness.sign(COMMUNICATION, other)[0]


@pytest.mark.parametrize("other", [NO, WARMER])
def test_a_second_different_answer_to_one_proposal_is_a_contradiction(other: PlanAssessed) -> None:
    assert contradiction(*two(ClusterHarness(), YES, other)) == DOUBLE_ASSESSMENT


@pytest.mark.parametrize("other", [YES, OTHERWISE])
def test_a_repeated_answer_or_an_answer_to_another_proposal_is_no_contradiction(
    other: PlanAssessed,
) -> None:
    assert contradiction(*two(ClusterHarness(), YES, other)) == ""


def test_different_agents_may_differ() -> None:
    harness = ClusterHarness()

    assert contradiction(harness.sign(COMMUNICATION, YES)[0], harness.sign(DETECTION, NO)[0]) == ""


def test_both_answers_in_one_submission_are_a_contradiction() -> None:
    harness = ClusterHarness()
    submission, signed = harness.sign(COMMUNICATION, YES, NO)

    proof = AssessmentHistory().record(submission, signed)

    assert proof == EquivocationProven(COMMUNICATION, DOUBLE_ASSESSMENT, signed, signed)
    assert proof is not None
    assert make_evidence_checker(VERIFIER)(proof, [harness.genesis])


def proof_in(harness: ClusterHarness) -> EquivocationProven:
    memory = AssessmentHistory()
    assert memory.record(*harness.sign(COMMUNICATION, YES)) is None
    assert memory.record(*harness.sign(DETECTION, NO)) is None
    assert memory.record(*harness.sign(COMMUNICATION, OTHERWISE)) is None
    proof = memory.record(*harness.sign(COMMUNICATION, NO))
    assert proof is not None
    return proof


def test_the_proof_quarantines_the_agent_in_any_replicas_state_machine() -> None:
    harness = ClusterHarness()
    proof = proof_in(harness)
    elsewhere = ClusterHarness(evidence_checker=make_evidence_checker(VERIFIER))

    elsewhere.submit(DETECTION, proof)

    assert elsewhere.state_machine.quarantined == {COMMUNICATION}


def test_the_proof_is_a_file_that_the_verifier_accepts(tmp_path: Path) -> None:
    harness = ClusterHarness()
    evidence = evidence_of(proof_in(harness))
    path, keys = tmp_path / "evidence.json", tmp_path / "genesis.json"
    genesis_file.write(harness.genesis, keys)

    write_proof(evidence, path)

    assert read_any(path) == evidence
    (line,) = verify(path, keys)
    assert f"{COMMUNICATION} of cluster" in line
    assert DOUBLE_ASSESSMENT in line


def test_a_tampered_proof_quarantines_no_agent(tmp_path: Path) -> None:
    harness = ClusterHarness()
    evidence = evidence_of(proof_in(harness))
    same_twice = harness.sign(COMMUNICATION, YES)[1]
    forged = evidence.second[:-1] + bytes([evidence.second[-1] ^ 1])
    keys = tmp_path / "genesis.json"
    genesis_file.write(harness.genesis, keys)
    changes: tuple[dict[str, object], ...] = (
        {"culprit": DETECTION},
        {"kind": "double-commit"},
        {"kind": ""},
        {"second": forged},
        {"first": same_twice, "second": same_twice},
        {"first": evidence.second, "second": evidence.first},
        {"second": harness.sign(DETECTION, NO)[1]},
        {"second": b"?"},
    )
    for number, change in enumerate(changes):
        path = tmp_path / f"{number}.json"
        changed: ByzantineEvidence = msgspec.structs.replace(evidence, **change)
        write_proof(changed, path)
        with pytest.raises(VerificationFailed, match="prove no fault of any agent"):
            list(verify(path, keys))
        assert not is_valid_evidence(changed, [harness.genesis], VERIFIER)


def test_an_operator_cannot_be_quarantined() -> None:
    harness = ClusterHarness()
    first, second = (harness.sign(OPERATOR, answer)[1] for answer in (YES, NO))
    committee = Committee(harness.genesis, VERIFIER)

    assert submission_conflict(first, second, [committee], contradiction) is None


def test_a_log_with_two_answers_holds_its_own_proof() -> None:
    harness = ClusterHarness(evidence_checker=lambda *_: True)
    replay = Replay(harness.state_machine)
    batch = tuple(harness.sign(COMMUNICATION, answer)[1] for answer in (YES, OTHERWISE, NO))

    replay.apply(LedgerEntry(1, 0, batch, ()))

    proof = replay.proofs[COMMUNICATION]
    assert proof.kind == DOUBLE_ASSESSMENT
    assert proof is not None
    assert make_evidence_checker(VERIFIER)(proof, [harness.genesis])


def test_a_quarantine_in_the_log_is_kept_as_proof() -> None:
    harness = ClusterHarness(evidence_checker=lambda *_: True)
    replay = Replay(harness.state_machine)
    charge = EquivocationProven(COMMUNICATION, "double-commit", b"1", b"2")

    replay.apply(LedgerEntry(1, 0, (harness.sign(DETECTION, charge)[1],), ()))

    assert replay.proofs == {COMMUNICATION: charge}


def test_the_memory_of_past_assessments_is_bounded() -> None:
    harness = ClusterHarness()
    memory = AssessmentHistory()
    first = harness.sign(COMMUNICATION, YES)
    memory.record(*first)
    for number in range(300):
        digest = Digest(number.to_bytes(32, "big"))
        answer = PlanAssessed(CHECKOUT, digest, AssessmentVerdict.ACCEPT, 900)
        memory.record(*harness.sign(AuthorId(COMMUNICATION), answer))

    assert memory.record(*harness.sign(COMMUNICATION, NO)) is None
    assert encode(NO) != encode(YES)
