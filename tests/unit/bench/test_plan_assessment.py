"""A quick part of ``main.py bench council``: wrong plans are refused and right ones accepted."""

from lab.bench.plan_assessment import BRAINS, figures, judged
from lab.bench.wrong_plans import Wrong

SEEDS = range(12)


def test_wrong_plans_are_refused_and_right_ones_accepted() -> None:
    cases = [case for seed in SEEDS for case in judged(seed)]

    assert {case.wrong for case in cases} == {None, *Wrong}
    assert [case for case in cases if case.is_carried is (case.wrong is not None)] == []
    refused, accepted, *by_agent, in_common = figures(cases)
    assert refused.holds
    assert accepted.holds
    assert len(by_agent) == len(BRAINS)
    assert 0 <= in_common.value < 100
