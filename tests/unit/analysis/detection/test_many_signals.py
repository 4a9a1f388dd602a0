"""Outlier detection across many signals, and grouping of related evidence into incidents."""

import random

import pytest

from engine.agents.analysis.detection.bursts import MAX_NATS_PER_BIN
from engine.agents.analysis.detection.incidents import MAX_OPEN, IncidentGrouper
from engine.agents.analysis.detection.multivariate import (
    WARM_UP_STEPS,
    MultivariateDetector,
    ServiceOutlier,
)
from lab.evaluation.own_detector import METRIC_THRESHOLD_NATS

SERVICES = ("cart", "pay", "mail", "stock", "web")
METRICS = ("cpu", "p50", "memory", "ops")


def rows(count: int, seed: int = 1) -> list[dict[tuple[str, str], float]]:
    rng = random.Random(seed)
    return [
        {(s, m): 100.0 + rng.gauss(0.0, 4.0) for s in SERVICES for m in METRICS}
        for _ in range(count)
    ]


def crowd(metric_rows: list[dict[tuple[str, str], float]]) -> list[list[ServiceOutlier]]:
    judge = MultivariateDetector(SERVICES)
    return [judge.step(row) for row in metric_rows]


def test_the_service_whose_metrics_leave_their_baseline_is_the_outlier() -> None:
    metric_rows = rows(60)
    for row in metric_rows[50:]:
        row["pay", "cpu"] *= 4.0
        row["pay", "p50"] *= 5.0

    found = crowd(metric_rows)

    loudest = max(
        (outliers[0] for outliers in found[50:56] if outliers), key=lambda outliers: outliers.nats
    )
    assert loudest.service == "pay"
    assert loudest.nats > METRIC_THRESHOLD_NATS
    assert all(not outliers or outliers[0].nats < 3.0 for outliers in found[:50])


def test_one_extreme_sample_is_not_an_outlier() -> None:
    metric_rows = rows(60)
    for metric in METRICS:
        metric_rows[50]["pay", metric] = 10_000.0

    assert all(
        not outliers or outliers[0].nats <= MAX_NATS_PER_BIN for outliers in crowd(metric_rows)
    )


@pytest.mark.parametrize("value", [float("inf"), -1.7e308, 1e150])
def test_detection_continues_after_an_arbitrarily_large_sample(value: float) -> None:
    metric_rows = rows(110)
    for row in metric_rows[40:100:2]:
        row["pay", "cpu"] = value
    for row in metric_rows[100:]:
        row["cart", "p50"] *= 5.0
        row["cart", "cpu"] *= 4.0

    assert crowd(metric_rows)[105][0].service == "cart"


def test_different_kinds_of_metric_score_higher_together_than_one_alone() -> None:
    def nats(*metrics: str) -> float:
        metric_rows = rows(60)
        for row in metric_rows[50:54]:
            for metric in metrics:
                row["pay", metric] *= 3.3
        return max(
            (outlier.nats for outlier in crowd(metric_rows)[53] if outlier.service == "pay"),
            default=0.0,
        )

    assert nats("cpu", "p50") > METRIC_THRESHOLD_NATS > nats("cpu")
    assert nats("cpu", "memory") == pytest.approx(nats("cpu"), abs=0.5)


def test_nothing_is_reported_during_warm_up() -> None:
    assert not any(crowd(rows(WARM_UP_STEPS)))


def test_units_order_and_gaps_do_not_matter() -> None:
    metric_rows = rows(60)
    for row in metric_rows[50:]:
        row["pay", "cpu"] *= 4.0
        row["pay", "p50"] *= 5.0
    scaled = [
        {signal: value * 1_000.0 for signal, value in reversed(list(row.items()))}
        for row in metric_rows
    ]

    one, other = crowd(metric_rows)[55][0], crowd(scaled)[55][0]

    assert (one.service, round(one.nats, 6)) == (other.service, round(other.nats, 6))
    for row in metric_rows[10:40:5]:
        del row["pay", "cpu"]
    assert crowd(metric_rows)[55][0].service == "pay"


def test_a_metric_that_names_another_service_is_attributed_to_the_callee() -> None:
    metric_rows = rows(60)
    for index, row in enumerate(metric_rows):
        factor = 8.0 if index >= 50 else 1.0
        row["web", "edge_s.to.pay"] = factor * (10.0 + index % 3)
        row["stock", "edge_s.to.cart"] = 10.0 + index % 3

    judge = MultivariateDetector(SERVICES, [("web", "pay"), ("stock", "cart")])
    early = [outlier for row in metric_rows for outlier in judge.step(row)][-40:]

    assert {outlier.service for outlier in early if outlier.nats > 5.0} == {"pay"}


def test_the_incident_of_half_an_hour_ago_does_not_hide_the_next() -> None:
    metric_rows = rows(90)
    for row in metric_rows[45:51]:
        row["pay", "p50"] *= 500.0
    for row in metric_rows[80:84]:
        row["pay", "p50"] *= 5.0

    assert (
        max(outlier.nats for outlier in crowd(metric_rows)[83] if outlier.service == "pay")
        > METRIC_THRESHOLD_NATS
    )


def test_a_new_level_becomes_the_baseline() -> None:
    metric_rows = rows(140)
    for row in metric_rows[50:]:
        row["pay", "cpu"] *= 4.0

    assert all(outlier.nats < 1.0 for outlier in crowd(metric_rows)[-1])


@pytest.mark.parametrize(
    ("metric", "factor", "speaks"),
    [("p50", 0.1, False), ("availability", 0.1, True), ("availability", 10.0, False)],
)
def test_only_a_change_in_the_harmful_direction_is_reported(
    metric: str, factor: float, speaks: bool
) -> None:
    metric_rows = [
        {(s, metric): value for (s, m), value in row.items() if m == "p50"} for row in rows(60)
    ]
    for row in metric_rows[50:55]:
        row["pay", metric] *= factor

    assert any(outlier.nats > 5.0 for outlier in crowd(metric_rows)[54]) is speaks


def test_evidence_near_an_open_incident_joins_it() -> None:
    incidents = IncidentGrouper([("web", "cart"), ("cart", "stock"), ("pay", "bank")], step_s=10.0)

    assert incidents.opens(0.0, "stock")
    assert not incidents.opens(30.0, "web")
    assert incidents.opens(40.0, "bank")
    assert not incidents.opens(110.0, "cart")
    assert not incidents.opens(200.0, "cart")
    assert incidents.opens(501.0, "stock")
    assert incidents.joined == 3


def test_a_neighbours_failure_after_a_quiet_period_is_a_separate_incident() -> None:
    incidents = IncidentGrouper([("web", "cart"), ("cart", "stock")], step_s=10.0)

    assert incidents.opens(0.0, "stock")
    assert not incidents.opens(120.0, "stock")
    assert incidents.opens(241.0, "web")
    assert not incidents.opens(360.0, "stock")


def test_incidents_beyond_the_limit_are_counted_but_not_opened() -> None:
    incidents = IncidentGrouper([(f"a{n}", f"b{n}") for n in range(20)], step_s=10.0)

    opened = sum(incidents.opens(float(n), f"a{n}") for n in range(20))

    assert opened == MAX_OPEN
    assert incidents.held_back == 20 - MAX_OPEN


def test_without_a_topology_all_services_count_as_neighbours() -> None:
    incidents = IncidentGrouper([], step_s=10.0)

    assert incidents.opens(0.0, "stock")
    assert not incidents.opens(60.0, "mail")
