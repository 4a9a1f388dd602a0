"""Detector properties: units, offsets and extreme values must not matter."""

import math

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from engine.core.stats.anomaly_score import MAX_SCORE, AnomalyScorer
from engine.core.stats.sample import MAX_MAGNITUDE
from engine.core.stats.time_to_limit import TimeToLimitForecaster

series = st.lists(st.integers(-50, 50), min_size=60, max_size=160)
anything = st.lists(st.floats(allow_nan=True, allow_infinity=True), max_size=120)


def scores(values: list[float]) -> list[float]:
    judge = AnomalyScorer()
    return [judge.score(value) for value in values]


@settings(max_examples=25, deadline=None)
@given(series, st.sampled_from([0.25, 2.0, 1024.0]))
def test_the_unit_does_not_matter(whole: list[int], unit: float) -> None:
    values = [float(value) for value in whole]

    assert scores([unit * value for value in values]) == pytest.approx(scores(values), abs=1e-6)


@settings(max_examples=25, deadline=None)
@given(anything)
@example([MAX_MAGNITUDE, -MAX_MAGNITUDE] * 60)
@example([1e160, 1e308] * 60)
def test_any_input_gets_a_score_within_bounds(values: list[float]) -> None:
    assert all(0.0 <= score <= MAX_SCORE for score in scores(values))


@settings(max_examples=25, deadline=None)
@given(anything, st.booleans())
@example([MAX_MAGNITUDE, -MAX_MAGNITUDE] * 60, True)
@example([1e160, 1e308] * 60, False)
def test_no_input_breaks_a_forecast(values: list[float], is_above: bool) -> None:
    runway = TimeToLimitForecaster(1.0, is_above=is_above)
    for index, value in enumerate(values):
        crossing = runway.step(float(index), value)
        assert crossing is None or crossing.left_s >= 0.0


@settings(max_examples=15, deadline=None)
@given(st.integers(1, 50), st.sampled_from([0.5, 4.0, 1000.0]))
def test_a_forecast_does_not_depend_on_unit_or_clock(slope: int, unit: float) -> None:
    plain, moved = (
        TimeToLimitForecaster(512.0, is_above=True),
        TimeToLimitForecaster(512.0 * unit, is_above=True),
    )
    for index in range(260):
        value = 100.0 + 3 * math.sin(index) + max(0, index - 120) * slope / 10
        one = plain.step(10.0 * index, value)
        other = moved.step(1e6 + 10.0 * index, value * unit)
        assert (one is None) == (other is None)
        if one is not None and other is not None:
            assert one.left_s == pytest.approx(other.left_s, rel=1e-3)
