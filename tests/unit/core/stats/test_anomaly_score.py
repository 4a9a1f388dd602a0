"""Anomaly scores: which samples must score high and which must score low."""

import math
import random

import numpy as np
import pytest

from engine.core.stats.anomaly_score import AnomalyScorer, PeakScoreFilter
from engine.core.stats.normal_range import NormalRange
from engine.core.stats.season import season_of


def scores(values: list[float]) -> list[float]:
    judge = AnomalyScorer()
    return [judge.score(value) for value in values]


def noise(count: int, seed: int = 1) -> list[float]:
    rng = random.Random(seed)
    return [100.0 + rng.gauss(0.0, 2.0) for _ in range(count)]


@pytest.mark.parametrize("jump", [-40.0, 40.0])
def test_a_jump_in_either_direction_scores_high(jump: float) -> None:
    values = noise(500)

    assert scores([*values, 100.0 + jump])[-1] > 1.5 * max(scores(values)[300:])


def test_a_constant_signal_scores_low_until_it_changes() -> None:
    given = scores([45.0] * 800 + [46.0])

    assert max(given[:-1]) < 1.0
    assert given[-1] > 2.5


def test_a_gap_is_no_anomaly_and_does_not_affect_the_model() -> None:
    values = noise(400)
    whole, gappy = AnomalyScorer(), AnomalyScorer()
    for index, value in enumerate(values):
        whole.score(value)
        gappy.score(value)
        if index % 7 == 0:
            assert gappy.score(math.nan) == 0.0

    assert gappy.score(160.0) == whole.score(160.0)
    assert gappy.gaps == 58


def test_a_familiar_value_at_the_wrong_time_of_the_season_scores_high() -> None:
    def wave(index: int) -> float:
        return 50.0 + 30.0 * (index % 48 >= 24)

    rng = random.Random(3)
    values = [wave(index) + rng.gauss(0.0, 0.5) for index in range(48 * 14)]
    missing = [50.0 + 30.0 * (index % 48 < 24) + rng.gauss(0.0, 0.5) for index in range(48)]

    given = scores(values + missing)

    assert max(given[48 * 14 + 24 :]) > 2.5
    assert max(given[48 * 8 : 48 * 14]) < 2.5


def test_an_excursion_is_reported_when_it_begins_and_when_it_grows() -> None:
    excursions = PeakScoreFilter()

    assert [excursions.new(score) for score in (0.5, 3.0, 2.0, 3.0, 4.0)] == [0.5, 3.0, 0, 0, 4.0]


def test_the_season_of_a_wave_is_found_and_that_of_noise_is_not() -> None:
    assert season_of(np.sin(np.arange(600) * 2 * np.pi / 60)) == 60
    assert season_of(np.asarray(noise(600))) == 0
    assert season_of(np.full(600, 7.0)) == 0


def test_the_normal_range_follows_the_quantiles() -> None:
    normal_range = NormalRange()
    rng = random.Random(5)
    for _ in range(4_000):
        normal_range.learn(rng.uniform(0.0, 1.0))

    assert normal_range.width == pytest.approx(0.9, abs=0.08)
