import numpy as np

from engine.reports.backtest.analysis import (
    BacktestFleet,
    BacktestIncident,
    detect_incidents,
    merge_recurrences,
)
from engine.reports.backtest.responses import SampleGrid

STEP_S = 60
BEGAN_S = 1_700_000_000.0
SICK = slice(240, 270)
"""The steps at which payments is unhealthy."""


def judged(metric, usual, sick):
    """Return the findings for hours in which one of three services deviates from its baseline."""
    services = ("front", "orders", "payments")
    values = np.random.default_rng(7).normal(usual, 0.02 * usual, (3, 300))
    values[2, SICK] = sick
    times = np.arange(300, dtype=np.float64) * STEP_S + BEGAN_S
    grid = SampleGrid(tuple((it, metric) for it in services), times, values)
    return detect_incidents([grid], (), BacktestFleet(services), (), STEP_S, BEGAN_S)


def test_user_impact_would_page_someone():
    (found,) = judged("request_duration_seconds", 0.2, 2.0)
    assert found.is_call
    assert found.service == "payments"
    assert 0 <= found.at_s - BEGAN_S - STEP_S * SICK.start <= 5 * STEP_S


def test_an_anomaly_without_user_impact_is_only_noted():
    for metric, usual, sick in (
        ("request_duration_seconds", 0.02, 0.06),
        ("cpu_percent", 20.0, 90.0),
    ):
        (found,) = judged(metric, usual, sick)
        assert not found.is_call


def test_a_failure_that_recurs_within_an_hour_is_one_incident():
    found = [
        BacktestIncident(
            at_s, at_s - 60, at_s + 60, "orders", "request_duration_seconds", services=("orders",)
        )
        for at_s in (0.0, 3_000.0, 6_000.0, 40_000.0)
    ]
    assert [(it.at_s, it.until_s) for it in merge_recurrences(found, STEP_S)] == [
        (0, 6_060),
        (40_000, 40_060),
    ]


def test_incidents_that_are_hours_apart_stay_separate():
    services = ("front", "orders", "payments")
    values = np.random.default_rng(7).normal(0.2, 0.004, (3, 700))
    values[2, SICK] = 2.0
    values[0, 600:630] = 2.0
    values[2, 603:630] = 2.0
    times = np.arange(700, dtype=np.float64) * STEP_S + BEGAN_S
    grid = SampleGrid(tuple((it, "request_duration_seconds") for it in services), times, values)
    fleet = BacktestFleet(services, (("front", "payments"),))
    found = merge_recurrences(detect_incidents([grid], (), fleet, (), STEP_S, BEGAN_S), STEP_S)
    pages = [it for it in found if it.is_call]
    assert len(pages) == 2
    assert all(it.until_s - it.since_s < 3_600 for it in pages)
