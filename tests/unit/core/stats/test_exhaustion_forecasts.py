"""The forecaster reports any bounded resource for as long as it is running out."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engine.core.stats.exhaustion_forecasts import MAX_SHARE, MAX_WATCHED, ExhaustionForecaster


def climbed(outlook: ExhaustionForecaster, period_s: float = 1.0, steps: int = 55) -> float:
    """Feed 60 flat samples and then ``steps`` rising ones. Return the time of the last sample."""
    for step in range(60):
        outlook.add(period_s * step, "db", "disk", 0.2 + 0.01 * (step % 3))
    for step in range(steps):
        outlook.add(period_s * (60 + step), "db", "disk", 0.2 + 0.01 * step)
    return period_s * (59 + steps)


@pytest.mark.parametrize("period_s", [1.0, 60.0, 300.0])
def test_a_ramp_is_forecast_at_any_sampling_period(period_s: float) -> None:
    outlook = ExhaustionForecaster()
    at_s = climbed(outlook, period_s)

    (foreseen,) = outlook.active_forecasts(at_s)

    left = (1.0 - 0.74) / 0.01 * period_s
    assert (foreseen.service, foreseen.kind) == ("db", "disk")
    assert abs(foreseen.crosses_s - at_s - left) < 0.2 * left
    assert foreseen.earliest_s <= foreseen.crosses_s <= foreseen.latest_s
    assert abs(foreseen.began_s - 60 * period_s) < 8 * period_s
    assert 0.15 < foreseen.usual_share < 0.25


def test_a_forecast_stays_active_until_its_signal_stops_or_levels_off() -> None:
    outlook = ExhaustionForecaster()
    at_s = climbed(outlook)
    assert outlook.active_forecasts(at_s + 9)
    assert not outlook.active_forecasts(at_s + 11)

    for step in range(40):
        outlook.add(at_s + 1 + step, "db", "disk", 0.74)
    assert not outlook.active_forecasts(at_s + 40)


def test_a_forecast_clears_when_usage_drops_and_returns_when_it_climbs_again() -> None:
    outlook = ExhaustionForecaster()
    at_s = climbed(outlook)
    outlook.add(at_s + 1, "db", "disk", 0.21)
    assert not outlook.active_forecasts(at_s + 1)

    for step in range(55):
        outlook.add(at_s + 2 + step, "db", "disk", 0.2 + 0.01 * step)
    assert outlook.active_forecasts(at_s + 56)


def test_signals_over_the_limit_are_dropped_and_counted() -> None:
    outlook = ExhaustionForecaster()
    for index in range(MAX_WATCHED + 3):
        outlook.add(0.0, f"service-{index}", "disk", 0.1)

    assert outlook.dropped == 3


@settings(max_examples=40, deadline=None)
@given(st.lists(st.floats(), max_size=120))
def test_no_input_breaks_it(shares: list[float]) -> None:
    outlook = ExhaustionForecaster()
    for at_s, share in enumerate(shares):
        outlook.add(float(at_s), "db", "pool", share)

    assert len(outlook.active_forecasts(float(len(shares)))) <= 1
    assert outlook.dropped == sum(not 0.0 <= share <= MAX_SHARE for share in shares)
