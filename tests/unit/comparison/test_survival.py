"""The comparison's statistics, checked against known results."""

from statistics import fmean

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.comparison.survival import (
    ObservedDuration,
    bootstrap_interval,
    kaplan_meier,
    restricted_mean,
    share_at,
    survival_quantile,
)

REMISSION = [
    *(ObservedDuration(weeks, over=True) for weeks in (6, 6, 6, 7, 10, 13, 16, 22, 23)),
    *(
        ObservedDuration(weeks, over=False)
        for weeks in (6, 9, 10, 11, 17, 19, 20, 25, 32, 32, 34, 35)
    ),
]
"""Weeks of remission under 6-MP (Freireich et al. 1963), the standard textbook example."""


def test_the_textbook_example_has_the_textbook_s_curve() -> None:
    curve = kaplan_meier(REMISSION)

    assert [point.at_s for point in curve] == [0, 6, 7, 10, 13, 16, 22, 23]
    assert [point.share for point in curve] == pytest.approx(
        [1, 0.857, 0.807, 0.753, 0.690, 0.627, 0.538, 0.448], abs=0.0006
    )
    assert survival_quantile(curve, 0.5) == 23
    assert survival_quantile(curve, 0.9) is None
    assert share_at(curve, 9.9) == pytest.approx(0.807, abs=0.0006)


def test_the_textbook_example_has_its_restricted_mean() -> None:
    # The area, calculated by hand from the published shares.
    area = 6 + 0.857 * 1 + 0.807 * 3 + 0.753 * 3 + 0.690 * 3 + 0.627 * 6 + 0.538 * 1 + 0.448 * 12

    assert restricted_mean(kaplan_meier(REMISSION), 35) == pytest.approx(area, abs=0.02)


lasted = st.lists(
    st.builds(ObservedDuration, st.floats(0, 59), st.just(True))
    | st.just(ObservedDuration(60, over=False)),
    min_size=1,
)


@given(lasted)
def test_without_censoring_before_the_cap_the_curve_is_the_empirical_one(
    sample: list[ObservedDuration],
) -> None:
    curve = kaplan_meier(sample)

    assert restricted_mean(curve, 60) == pytest.approx(fmean(it.seconds for it in sample))
    ended = sorted(it.seconds for it in sample if it.over)
    needed = -(-9 * len(sample) // 10)
    assert survival_quantile(curve, 0.9) == (ended[needed - 1] if len(ended) >= needed else None)


def test_failing_more_often_never_looks_better() -> None:
    curves = [
        kaplan_meier(
            [ObservedDuration(4, over=True)] * good
            + [ObservedDuration(60, over=False)] * (10 - good)
        )
        for good in range(11)
    ]

    means = [restricted_mean(curve, 60) for curve in curves]
    assert means == sorted(means, reverse=True)
    assert [survival_quantile(curve, 0.5) for curve in curves] == [None] * 5 + [4] * 6


def test_an_interval_is_that_of_the_normal_distribution_where_that_is_right() -> None:
    sample = [float(value) for value in range(100)]

    low, high = bootstrap_interval(sample, fmean, seed=7)

    # Mean 49.5, standard error 28.87 / 10.
    assert low == pytest.approx(49.5 - 1.96 * 2.887, abs=1)
    assert high == pytest.approx(49.5 + 1.96 * 2.887, abs=1)
    assert bootstrap_interval(sample, fmean, seed=7) == (low, high)
