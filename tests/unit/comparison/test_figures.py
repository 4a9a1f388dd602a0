"""The figures of a responder comparison. Missing data never improves a responder's result."""

import pytest

from chaos.drill.measurement import RunRecord
from lab.comparison.figures import (
    describe_failure,
    had_no_impact,
    outage_of,
    ratio_of,
    steps_of,
    summary_of,
)
from lab.comparison.prevention import pairs_of, summarize_fault_free_runs
from lab.comparison.schedule import ComparisonRunKey
from lab.comparison.survival import ObservedDuration
from tests.unit.chaos.drilled import drilled, never_recovered, quiet

CAP_S = 60.0


def test_an_outage_lasts_as_long_as_customers_were_affected() -> None:
    assert outage_of(drilled(impact_s=1.5, recover_s=4.0), CAP_S) == ObservedDuration(
        2.5, over=True
    )
    assert outage_of(drilled(impact_s=None, recover_s=25.0), CAP_S) == ObservedDuration(
        0, over=True
    )
    assert outage_of(quiet(), CAP_S) is None


def test_an_outage_without_end_counts_at_the_cap_however_late_it_began() -> None:
    assert outage_of(never_recovered(impact_s=42.0), CAP_S) == ObservedDuration(60, over=False)


def test_a_fault_without_impact_counts_for_no_responder_and_is_reported() -> None:
    early = never_recovered(impact_s=None)

    assert had_no_impact(early)
    assert outage_of(early, CAP_S) == ObservedDuration(0, over=True)


@pytest.mark.parametrize("gap", [{"carried_out": False}, {"took_effect": False}])
def test_a_drill_that_broke_nothing_is_left_out(gap: dict[str, object]) -> None:
    assert summary_of([drilled(**gap)], CAP_S) is None
    found = summary_of([drilled(**gap), drilled(seed=2)], CAP_S)
    assert found is not None
    assert found.runs == 1


def test_a_row_counts_faults_repairs_and_what_was_needless() -> None:
    runs = [drilled(seed=1), never_recovered("swarm", 2, needless_actions=2), quiet(orders_lost=1)]

    found = summary_of(runs, CAP_S)

    assert found is not None
    assert (found.runs, found.faults, found.recovered) == (3, 2, 1)
    assert (found.median_s, found.p90_s) == (3.0, None)
    assert found.mean_s == pytest.approx((3 + 60) / 2)
    assert (found.needless, found.lost) == (2, 1)


def test_steps_are_timed_from_the_first_request_that_failed() -> None:
    foreseen = drilled(seed=2, impact_s=None, detect_s=24.0)
    blind = drilled(seed=3, detect_s=None)

    steps = steps_of([drilled(impact_s=1.0, detect_s=2.5), foreseen, blind], CAP_S)

    assert steps["noticed"] == [
        ObservedDuration(1.5, over=True),
        ObservedDuration(0, over=True),
        ObservedDuration(60, over=False),
    ]
    assert [it.seconds for it in steps["recovered"]] == [3, 0, 3]


def test_a_step_that_nobody_took_is_left_out() -> None:
    assert list(steps_of([drilled("restart", act_s=2.0)], CAP_S)) == [
        "fix reported",
        "recovered",
    ]
    assert steps_of([never_recovered(), quiet()], CAP_S) == {}


def test_two_responders_are_compared_on_the_faults_that_both_met() -> None:
    ours = [drilled(seed=seed) for seed in (1, 2, 3)]
    theirs = [drilled("runbook", seed, recover_s=7.0) for seed in (1, 2)]

    ratio = ratio_of(ours, theirs, CAP_S)

    assert ratio is not None
    assert (ratio.times, ratio.low, ratio.high, ratio.pairs) == (0.5, 0.5, 0.5, 2)
    assert ratio_of(ours, [], CAP_S) is None


def test_the_failure_reason_is_given_for_every_responder() -> None:
    assert describe_failure(drilled(), CAP_S) == ""
    assert describe_failure(never_recovered(), CAP_S) == "not recovered"
    stuck = never_recovered(failure="orders were still under way at the end")
    assert describe_failure(stuck, CAP_S) == f"not recovered; {stuck.failure}"
    assert describe_failure(never_recovered(failure="not recovered"), CAP_S) == "not recovered"
    masked = drilled("restart", fault_present_at_recovery=True)
    assert describe_failure(masked, CAP_S) == "recovered with the fault still present"
    assert describe_failure(quiet("restart", needless_actions=1), CAP_S) == "needless actions: 1"
    assert describe_failure(drilled(failure="the cause was not found"), CAP_S).endswith("not found")


# --- prevention -----------------------------------------------------------------------------------


def slow(policy: str, impact_s: float | None, **changes: object) -> RunRecord:
    return drilled(policy, 1, "leak", impact_s=impact_s, prevented=impact_s is None, **changes)


def pair(ours: RunRecord, theirs: RunRecord) -> list[str]:
    cells = {ComparisonRunKey(it.experiment, it.seed, it.policy): it for it in (ours, theirs)}
    return [pair.in_words for pair in pairs_of(cells)]


def test_only_what_breaks_without_the_swarm_can_be_prevented() -> None:
    hurt = slow("off", 42.0)

    assert pair(slow("swarm", None, warned_s=20.0), hurt) == ["prevented, with a warning"]
    assert pair(slow("swarm", None, warned_s=50.0), hurt) == ["prevented"]
    assert pair(slow("swarm", None), hurt) == ["prevented"]
    assert pair(slow("swarm", 41.0, warned_s=20.0), hurt) == ["not prevented"]
    assert pair(slow("swarm", None), slow("off", None)) == ["nothing to prevent"]
    assert pair(slow("swarm", 10.0), slow("off", None)) == ["impact only with the swarm"]


def test_a_pair_needs_both_runs_and_a_fault_that_can_be_foreseen() -> None:
    assert pair(slow("swarm", None), slow("off", 42.0, carried_out=False)) == []
    assert pair(slow("swarm", None), slow("restart", 42.0)) == []
    assert pair(drilled(), drilled("off")) == []


def test_actions_of_the_swarm_in_quiet_drills_are_also_reported() -> None:
    runs = [quiet(), quiet(seed=2, needless_actions=1, warned_s=3.0), quiet("restart"), drilled()]

    found = summarize_fault_free_runs(runs)

    assert (found.runs, found.actions, found.warnings) == (2, 1, 1)
