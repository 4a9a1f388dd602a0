"""Error budget burn rate: a fast burn pages, a slow burn opens a ticket, and anything less is ignored."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.agents.analysis.burn_rate import MAX_WINDOW_MIN, RULES, BurnRate
from engine.observe.fleet.manifest import Slo
from engine.reports.incidents.views.probe import ProbeHistory

START_S = 1_700_000_040.0
"""A timestamp at the start of a minute."""


def _run(minutes: list[tuple[int, int]], permille: int = 999) -> BurnRate:
    """Return the burn rate tracker after the given per-minute (good, bad) counts."""
    budget = BurnRate(permille)
    for minute, (good, bad) in enumerate(minutes):
        budget.add(START_S + 60 * minute, good, bad)
    return budget


def test_a_healthy_day_raises_no_alert() -> None:
    assert _run([(10_000, 1)] * 1_440).burning() == ()


def test_a_total_failure_after_a_healthy_day_pages_within_two_minutes() -> None:
    [first, *_] = _run([(1_000, 0)] * 1_440 + [(0, 1_000)] * 2).burning()
    assert first.rule == RULES[0]
    assert first.burn == pytest.approx(2 / 60 / 0.001)


def test_a_small_constant_loss_is_a_ticket_and_no_page() -> None:
    found = _run([(9_985, 15)] * MAX_WINDOW_MIN).burning()
    assert [burning.rule.page for burning in found] == [False]
    assert found[0].burn == pytest.approx(1.5)


def test_an_outage_that_has_ended_stops_paging_although_the_hour_was_bad() -> None:
    found = _run([(1_000, 0)] * 1_440 + [(0, 1_000)] * 5 + [(1_000, 0)] * 31).burning()
    assert not any(burning.rule.page for burning in found)


def test_ten_bad_seconds_of_a_new_service_are_not_extrapolated_to_an_hour() -> None:
    assert _run([(1_000, 0), (830, 170)], permille=990).burning() == ()


def test_no_traffic_burns_no_budget_and_a_gap_is_skipped() -> None:
    budget = BurnRate(999)
    assert budget.burning() == ()
    budget.add(START_S, 0, 1_000)
    budget.add(START_S + 60 * (MAX_WINDOW_MIN + 100), 1_000, 0)
    assert budget.burn(MAX_WINDOW_MIN) == 0.0


def test_a_late_second_is_dropped_and_counted() -> None:
    budget = _run([(1_000, 0)] * 3)
    budget.add(START_S, 0, 1_000)
    assert (budget.late_dropped, budget.burn(5)) == (1, 0.0)


@given(
    counts=st.lists(st.tuples(st.integers(0, 100), st.integers(0, 100)), min_size=1, max_size=200),
    minutes=st.integers(1, 200),
)
def test_the_burn_rate_matches_a_full_recount(counts: list[tuple[int, int]], minutes: int) -> None:
    seen = counts[-minutes:]
    good, bad = sum(g for g, _ in seen), sum(b for _, b in seen)
    wanted = bad / (good + bad) / 0.01 * len(seen) / minutes if good + bad else 0.0
    assert _run(counts, permille=990).burn(minutes) == pytest.approx(wanted)


def test_the_probe_describes_its_burn_rate_in_words() -> None:
    probe = ProbeHistory(Slo("checkout", 990, 1_000, 5_000))
    for second in range(1_200):
        line = {"unix_ms": (int(START_S) + second) * 1_000, "good": 0, "bad": 5, "green": False}
        probe.add(msgspec.json.encode(line))
    assert probe.burning() == "page: the error budget of checkout burns at 33.3× (1 h and 5 min)"
