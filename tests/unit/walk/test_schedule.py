"""When a monitored machine walks again, and what that costs."""

from itertools import pairwise

from engine.observe.walk.schedule import (
    BUDGET_PERMILLE,
    BURST_MS,
    MAX_GAP_MS,
    MIN_GAP_MS,
    WalkSchedule,
)

START_MS, HOUR_MS, CPU_MS = 10**9, 3_600_000, 800


def walk_times(schedule, inputs_at, symptoms_at=lambda _: {"shop"}, span_ms=HOUR_MS):
    times = []
    for at_ms in range(0, span_ms, 500):
        state = symptoms_at(at_ms), inputs_at(at_ms)
        if schedule.is_due(START_MS + at_ms, *state, has_cause=True):
            schedule.record(START_MS + at_ms, CPU_MS, CPU_MS, *state)
            times.append(at_ms)
    return times


def test_a_crash_loop_keeps_the_walks_within_their_budget():
    times = walk_times(WalkSchedule(), lambda at_ms: at_ms)
    assert len(times) * CPU_MS <= BURST_MS + CPU_MS + HOUR_MS * BUDGET_PERMILLE // 1_000
    assert times[3] <= 3 * (CPU_MS + MIN_GAP_MS + 500)
    assert max(b - a for a, b in pairwise(times)) <= MAX_GAP_MS + 2 * CPU_MS


def test_a_new_symptom_is_walked_at_once_although_the_budget_is_spent():
    times = walk_times(
        WalkSchedule(), lambda it: it, lambda it: {"shop", "wiki"} if it >= 300_000 else {"shop"}
    )
    assert len([it for it in times if 300_000 <= it <= 308_000]) >= 3


def test_a_second_outage_of_a_site_is_a_new_symptom():
    def symptoms_at(at_ms):
        return {"shop", "wiki"} if at_ms < 30_000 or at_ms >= 300_000 else {"shop"}

    times = walk_times(WalkSchedule(), lambda it: it, symptoms_at)
    assert len([it for it in times if 300_000 <= it <= 308_000]) >= 3


def test_a_symptom_that_comes_and_goes_is_new_only_once():
    times = walk_times(WalkSchedule(), lambda it: it, lambda it: {"shop", it // 2_000 % 2})
    assert len(times) * CPU_MS <= 3 * BURST_MS + HOUR_MS * BUDGET_PERMILLE // 1_000


def test_a_walk_is_repeated_early_only_if_its_inputs_change():
    assert len(walk_times(WalkSchedule(), lambda _: 0, span_ms=5_000)) == 1
    assert walk_times(WalkSchedule(), lambda it: it >= 3_000, span_ms=5_000) == [0, 3_000]


def test_an_expensive_walk_without_a_cause_is_soon_repeated():
    (schedule := WalkSchedule()).record(START_MS, 2_000, 2_000, {"shop"}, 0)
    assert schedule.is_due(START_MS + 5_000, {"shop"}, 0, has_cause=False)
    assert not schedule.is_due(START_MS + 5_000, {"shop"}, 0, has_cause=True)


def test_a_clock_that_is_set_back_does_not_stop_the_walks():
    walk_times(schedule := WalkSchedule(), lambda _: 0, span_ms=5_000)
    assert schedule.is_due(START_MS - HOUR_MS, {"shop"}, 0, has_cause=True)


def test_walks_with_the_same_inputs_become_rare_and_a_change_ends_that():
    times = walk_times(WalkSchedule(), lambda it: it >= 600_000, span_ms=605_000)
    assert len([it for it in times if it < 120_000]) <= 6
    assert len([it for it in times if 120_000 <= it < 600_000]) <= 8
    assert any(600_000 <= it <= 602_000 for it in times)


def test_the_search_for_a_cause_slows_down_after_half_a_minute():
    schedule, times = WalkSchedule(), []
    for at_ms in range(0, 300_000, 500):
        if schedule.is_due(START_MS + at_ms, {"shop"}, 0, has_cause=False):
            schedule.record(START_MS + at_ms, 100, 100, {"shop"}, 0)
            times.append(at_ms)
    assert len([it for it in times if it < 30_000]) >= 8
    assert len([it for it in times if it >= 60_000]) <= 5
