"""The NAB score of single series, in-sample and with each kind left out of threshold selection."""

import numpy as np
import pytest

from lab.evaluation.nab_score import PROFILES, compute_nab_score, nab_score_curve
from lab.evaluation.single_series import ScoredSeries

STANDARD, FEW_FALSE_ALARMS, FEW_MISSES = PROFILES


def series(*alarms: tuple[int, float], window: tuple[int, int] | None = (500, 599)) -> ScoredSeries:
    scores = np.zeros(1_000)
    for row, score in alarms:
        scores[row] = score
    return ScoredSeries(300.0, scores, (window,) if window else ())


def in_sample(*alarms: tuple[int, float]) -> float:
    return compute_nab_score([{"one": [series(*alarms)]}], STANDARD).in_sample


def test_the_first_row_of_a_window_is_perfect_and_later_ones_are_worth_less() -> None:
    assert in_sample((500, 3.0)) == pytest.approx(100.0)
    assert 50.0 < in_sample((590, 3.0)) < in_sample((550, 3.0)) < 100.0
    assert in_sample((590, 3.0), (500, 3.0)) == pytest.approx(100.0)


def test_silence_is_worth_nothing_and_is_chosen_where_speaking_costs_more() -> None:
    assert in_sample() == 0.0
    false = [(row, 4.0) for row in range(200, 260)]
    assert in_sample((500, 3.0), *false) == 0.0


def test_a_false_alarm_costs_by_profile_and_little_right_behind_a_window() -> None:
    def cost(row: int, profile_number: int) -> float:
        profile = PROFILES[profile_number]
        found = nab_score_curve([series((500, 3.0), (row, 3.0))], profile)
        return 1.0 - found.at(3.0)

    assert cost(300, 0) == pytest.approx(STANDARD.false_alarm)
    assert cost(300, 1) == pytest.approx(FEW_FALSE_ALARMS.false_alarm)
    assert 0.0 < cost(605, 0) < 0.2 * STANDARD.false_alarm


def test_rows_of_the_probation_neither_earn_nor_cost() -> None:
    assert in_sample((10, 9.0), (500, 3.0)) == pytest.approx(100.0)


def test_a_kind_is_judged_by_the_threshold_of_the_others() -> None:
    high, low = series((500, 9.0), (300, 2.0)), series((500, 2.0))
    found = compute_nab_score([{"loud": [high], "low": [low]}], STANDARD)

    # The threshold of "loud" misses the window of "low", and that of "low" allows a false alarm.
    assert found.in_sample == pytest.approx(100.0 - 25.0 * STANDARD.false_alarm)
    assert found.left_out == pytest.approx(50.0 - 25.0 * STANDARD.false_alarm)
    assert compute_nab_score([{"loud": [high]}], STANDARD).left_out is None


def test_the_variant_is_chosen_on_the_other_kinds_too() -> None:
    good, bad = series((500, 3.0)), series((300, 3.0))
    fits_one = {"one": [good], "two": [bad]}
    fits_two = {"one": [bad], "two": [good]}

    found = compute_nab_score([fits_one, fits_two], STANDARD)

    assert found.left_out is not None
    assert found.left_out < 0.0 < found.in_sample
