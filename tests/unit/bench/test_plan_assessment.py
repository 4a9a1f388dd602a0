"""A quick part of ``main.py lab bench plan-assessment``: wrong plans are refused and right ones accepted."""

from lab.bench.plan_assessment import ASSESSORS, assess_plans, figures
from lab.bench.wrong_plans import PlanMistake

SEEDS = range(12)


def test_wrong_plans_are_refused_and_right_ones_accepted() -> None:
    cases = [case for seed in SEEDS for case in assess_plans(seed)]

    assert {case.wrong for case in cases} == {None, *PlanMistake}
    assert [case for case in cases if case.is_carried is (case.wrong is not None)] == []
    refused, accepted, *by_agent, in_common = figures(cases)
    assert refused.holds
    assert accepted.holds
    assert len(by_agent) == len(ASSESSORS)
    assert 0 <= in_common.value < 100
