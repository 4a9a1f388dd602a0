"""The benchmark counts a decision's signatures and verifications, and derives its figures."""

from lab.bench.figure import Figure, table
from lab.bench.in_process import ConsensusWorkload, InProcessCommittee


def test_a_decision_of_four_signs_and_checks_what_the_protocol_specifies() -> None:
    cost = InProcessCommittee(ConsensusWorkload(4, 1, 10)).measure(2)

    # The submission, a PRE-PREPARE, three PREPAREs, four COMMITs and four replies to the author.
    assert cost.signed == 1 + 1 + 3 + 4 + 4
    # Each replica verifies the submission and the others' PREPAREs and COMMITs, and each backup the
    # PRE-PREPARE.
    assert 4 + 3 + 5 + 8 <= cost.checked <= 4 + 3 + 9 + 12
    assert cost.operations == 10
    assert cost.floor_ms > 0


def test_submissions_signed_apart_are_one_decision_and_state_their_own_floor() -> None:
    cost = InProcessCommittee(ConsensusWorkload(4, 5, 1)).measure(1)

    assert cost.signed == 5 + 1 + 3 + 4 + 4
    assert cost.operations == 5


def test_a_figure_without_a_target_has_no_verdict() -> None:
    rows = [
        Figure("one", 1.4, "× floor", 1.2, "lower", holds=False, beside={"rounds": 3.0}),
        Figure("other", 1.4, "× floor", 0.0, "lower", holds=True, beside={}),
    ]

    *_, missed, beside = table(rows).splitlines()

    assert "| ≤ 1.2 | ✖ no |" in missed
    assert "| – | – |" in beside
