"""The scenarios and the scores of ``lab prevention``."""

from typing import get_args

import pytest

from lab.prevention.scenarios import Resource, Scenario, fleets_with_trends, load_trends
from lab.prevention.scoring import Outcome, Run, score
from lab.scorecard.recording import ActionRecord, PushRecord, Visit

FAULT = Scenario(name="web", resource="memory", summary="")


def run(failed=None, paged=None, acted=None, result="500", about="web"):
    return Run(
        started_at=0,
        failures=(Visit(failed, "web", result, 0),) if failed else (),
        pages=(PushRecord(paged, f"{about} leaks", "", True),) if paged else (),
        actions=(ActionRecord(acted, "another", first_service=about),) if acted else (),
    )


@pytest.mark.parametrize(
    ("played", "outcome", "interrupted"),
    [
        (run(acted=200), Outcome.PREVENTED, 0),
        (run(acted=200, failed=199, result="connection"), Outcome.PREVENTED, 1),
        (run(acted=200, failed=199), Outcome.MISSED, 0),
        (run(paged=200, failed=300), Outcome.PAGED, 0),
        (run(paged=290, failed=300), Outcome.MISSED, 0),
        (run(paged=200, failed=300, about="webhooks"), Outcome.MISSED, 0),
        (run(), Outcome.UNPROVEN, 0),
    ],
)
def test_a_fault_is_scored_by_what_came_before_its_failure(played, outcome, interrupted):
    found = score(FAULT, played, run(failed=300))
    assert (found.outcome, found.interrupted) == (outcome, interrupted)


def test_a_fault_whose_control_run_did_not_fail_is_not_prevented():
    assert score(FAULT, run(acted=200), run()).outcome is Outcome.UNPROVEN


def test_an_action_on_a_harmless_trend_is_a_false_alarm():
    trend = Scenario(name="web", resource="memory", summary="", is_harmless=True)
    assert score(trend, run(acted=200), run()).outcome is Outcome.FALSE_ALARM


def test_the_faults_cover_all_resources_and_cannot_fill_the_machine():
    scenarios = [it for fleet in fleets_with_trends() for it in load_trends(fleet).scenario]
    assert {it.resource for it in scenarios if not it.is_harmless} == set(get_args(Resource))
    assert all(it.mount for it in scenarios if it.workload.get("unit") in ("file", "log"))
    assert all(it.ulimits or it.script for it in scenarios if it.resource == "memory")
