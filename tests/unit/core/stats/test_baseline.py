"""A value is unsurprising in a context where it was seen before, and surprising in other contexts."""

from math import log10

import pytest

from engine.core.stats.baseline import STEP, Baseline


def learnt() -> Baseline:
    baseline = Baseline()
    for _ in range(500):
        baseline.surprise(0, 0.1)
        baseline.surprise(5, 0.9)
    return baseline


def test_a_value_is_new_only_where_it_was_not_seen() -> None:
    baseline = learnt()

    assert baseline.surprise(0, 0.1) == 0.0
    assert baseline.surprise(5, 0.9 + STEP / 4) == 0.0
    assert baseline.surprise(0, 0.9) > 2.0


def test_each_new_value_makes_the_next_one_less_surprising() -> None:
    baseline = learnt()

    given = [baseline.surprise(0, float(index)) for index in range(1, 5)]

    assert given == sorted(given, reverse=True)
    assert given[0] == pytest.approx(log10(1_002 / 3))


def test_a_learned_value_also_applies_to_neighbouring_contexts() -> None:
    baseline = learnt()
    baseline.surprise(1, 0.1)

    assert baseline.surprise(0, 3.0) > 0.0
    assert baseline.surprise(1, 3.0) == 0.0
    assert baseline.surprise(5, 3.0) > 0.0
