"""Monotonic totals are converted to rates, and other metrics are unchanged."""

import pytest

from engine.observe.telemetry.history import MetricSeries
from engine.observe.telemetry.rates import MIN_SAMPLES, Rates, as_rate_series
from engine.observe.telemetry.records import MetricPoint

STEP_S = 10.0


def rate_values(values: list[float], metric: str = "requests_total") -> list[float]:
    rates = Rates()
    found = [rates.of(MetricPoint(STEP_S * n, "pay", metric, v)) for n, v in enumerate(values)]
    return [point.value for point in found if point is not None]


def test_a_counter_becomes_a_per_second_rate_across_a_reset() -> None:
    counted = [1_000.0 + 50.0 * n for n in range(20)] + [30.0, 80.0, 130.0]

    assert rate_values(counted) == [5.0] * (20 - MIN_SAMPLES) + [3.0, 5.0, 5.0]


def test_a_metric_named_total_that_decreases_is_not_a_counter() -> None:
    values = [5.0, 7.0, 6.0, 8.0, 5.0, 9.0]

    assert rate_values(values) == values[2:]


def test_metrics_with_other_names_are_unchanged() -> None:
    rising = [float(n) for n in range(20)]

    assert rate_values(rising, "disk_used_bytes") == rising
    assert rate_values(rising, "subtotals") == rising


def series(values: list[float]) -> MetricSeries:
    found = MetricSeries()
    for index, value in enumerate(values):
        found.add(STEP_S * index, value)
    return found


def test_a_series_that_only_rises_or_resets_becomes_a_per_second_rate() -> None:
    counted = [1_000.0 + 50.0 * n for n in range(20)] + [30.0, 80.0, 130.0]

    found = as_rate_series("requests_total", series(counted))

    assert list(found.values) == [5.0] * 19 + [3.0, 5.0, 5.0]
    assert list(found.times_s) == [STEP_S * n for n in range(1, 23)]


@pytest.mark.parametrize(
    ("metric", "values"),
    [
        ("panic_count", [0.0] * 80 + [27.0, 20.0, 23.0, 18.0]),
        ("requests_sum", [100.0, 40.0, 90.0, 30.0, 100.0, 20.0, 90.0]),
        ("balance_total", [-3.0 + n for n in range(20)]),
        ("disk_used_bytes", [float(n) for n in range(20)]),
        ("errors_total", [1.0, 2.0, 3.0]),
    ],
)
def test_a_whole_series_that_is_no_counter_is_left_alone(metric: str, values: list[float]) -> None:
    given = series(values)

    assert as_rate_series(metric, given) is given
