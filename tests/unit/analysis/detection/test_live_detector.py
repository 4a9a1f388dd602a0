"""The live detector confirms sustained, harmful anomalies and clears them soon after they end."""

import random
from collections.abc import Callable, Iterator

import pytest

from engine.agents.analysis.detection.live_detector import LiveDetector
from engine.agents.analysis.detection.metric_groups import MAX_GROUP_SIGNALS, MetricGroups
from engine.core.types import SignalKind
from engine.observe.telemetry.records import LogRecord, MetricKind, MetricPoint, TraceSpan

STEP_S = 15.0
NAMES = [f"s{number}" for number in range(6)]
BELIEVED = 0.95


def watched(
    make_points: Callable[[random.Random, str, int], Iterator[MetricPoint]],
    steps: int,
    seed: int = 1,
) -> list[tuple[int, str, SignalKind]]:
    """Return the anomalies confirmed after each step, as (step, service, kind)."""
    watch, rng = LiveDetector(NAMES, ()), random.Random(seed)
    found = []
    for step in range(steps):
        for name in NAMES:
            for point in make_points(rng, name, step):
                watch.take(point)
        for second in range(1, 15):
            anomalies = watch.active_anomalies(step * STEP_S + second)
        found += [(step, it.service, it.kind) for it in anomalies if it.likelihood >= BELIEVED]
    return found


def ordinary(
    rng: random.Random, name: str, step: int, metric: str = "latency_p95_ms"
) -> MetricPoint:
    return MetricPoint(step * STEP_S, name, metric, 80.0 * rng.lognormvariate(0.0, 0.2))


def test_latency_that_lasts_for_minutes_is_confirmed_and_clears_soon_after_it_ends() -> None:
    def make_points(rng: random.Random, name: str, step: int) -> Iterator[MetricPoint]:
        point = ordinary(rng, name, step)
        is_slow = name == "s2" and 60 <= step < 90
        yield MetricPoint(point.t, name, point.metric, point.value * (10.0 if is_slow else 1.0))

    found = watched(make_points, 110)

    assert {(service, kind) for _, service, kind in found} == {("s2", SignalKind.LATENCY)}
    steps = [step for step, _, _ in found]
    assert 60 < steps[0] <= 66
    assert steps[-1] <= 91


def bursts(rng: random.Random, name: str, step: int) -> Iterator[MetricPoint]:
    """Yield harmless bursts: a nightly job uses all CPU, and a scanner requests missing URLs."""
    busy = name == "s1" and step % 200 > 160
    yield MetricPoint(step * STEP_S, name, "cpu_usage", (90.0 if busy else 8.0) + rng.random())
    yield MetricPoint(
        step * STEP_S, name, "requests_per_second", 900.0 if busy else 30.0 + rng.random()
    )
    tried = 3.0 if name == "s3" and step % 150 > 142 else 0.0
    yield MetricPoint(step * STEP_S, name, "errors", tried)
    yield ordinary(rng, name, step)


@pytest.mark.parametrize("seed", [1, 2])
def test_occasional_bursts_in_a_healthy_fleet_are_not_confirmed(seed: int) -> None:
    assert watched(bursts, 1_000, seed) == []


def test_a_storm_of_failures_is_confirmed_whichever_metric_counts_them() -> None:
    counted = dict.fromkeys(NAMES, 0.0)

    def make_points(rng: random.Random, name: str, step: int) -> Iterator[MetricPoint]:
        counted[name] += 400.0 if name == "s4" and step >= 60 else rng.randrange(3)
        yield MetricPoint(
            step * STEP_S, name, "payments.declined.errors", counted[name], MetricKind.COUNTER
        )

    found = watched(make_points, 70)

    assert {(service, kind) for _, service, kind in found} == {("s4", SignalKind.ERRORS)}


def served(step: int, second: float, *, failed: bool) -> TraceSpan:
    at_s = step * STEP_S + second
    return TraceSpan(at_s, "s0", "GET /", f"{at_s}", "1", "", 20.0, error=failed)


def test_a_failure_anomaly_clears_once_requests_stop() -> None:
    watch = LiveDetector(NAMES, ())
    active_by_step = []
    for step in range(70):
        for second in range(14):
            if step < 60:
                watch.take(served(step, second, failed=step >= 40))
        active_by_step.append(
            any(it.likelihood >= BELIEVED for it in watch.active_anomalies((step + 1) * STEP_S))
        )

    assert not any(active_by_step[:45])
    assert all(active_by_step[50:60])
    assert not any(active_by_step[65:])


def test_an_error_log_spike_is_reported_as_a_log_anomaly() -> None:
    watch = LiveDetector(NAMES, ())
    for step in range(60):
        at_s = step * STEP_S
        watch.take(LogRecord(at_s, "s5", "info", "served <number>"))
        if step >= 40:
            watch.take(LogRecord(at_s + 1.0, "s5", "error", "the ledger is out of balance"))

    (anomaly, *_) = watch.active_anomalies(60 * STEP_S)

    assert (anomaly.service, anomaly.kind) == ("s5", SignalKind.LOGS)
    assert anomaly.likelihood >= BELIEVED
    assert anomaly.since_s == pytest.approx(40 * STEP_S, abs=2 * STEP_S)


def test_many_series_are_evaluated_in_groups_and_dropped_series_are_counted() -> None:
    names = [f"s{number}" for number in range(8)]
    groups = MetricGroups(names, (), STEP_S)
    for step in range(2):
        for index, name in enumerate(names):
            for number in range(400 if index else MAX_GROUP_SIGNALS + 50):
                groups.add(step * STEP_S, (name, f"latency_{number}"), 1.0)

    judged = list(groups.judged())

    assert len({it.group for it in judged}) > 2
    assert groups.dropped == 50


def test_an_anomaly_stays_active_until_it_eases_even_if_the_baseline_adapts() -> None:
    def make_points(rng: random.Random, name: str, step: int) -> Iterator[MetricPoint]:
        point = ordinary(rng, name, step)
        is_slow = name == "s2" and 60 <= step < 130
        yield MetricPoint(point.t, name, point.metric, point.value * (10.0 if is_slow else 1.0))

    steps = [step for step, _, _ in watched(make_points, 150)]

    assert set(range(70, 130)) <= set(steps)
    assert steps[-1] <= 131


@pytest.mark.parametrize("changes_at", [59, 75])
def test_a_change_of_the_fleet_keeps_the_baselines_of_the_other_services(changes_at: int) -> None:
    watch, rng, names, confirmed = LiveDetector(NAMES, ()), random.Random(1), NAMES, {}
    for step in range(90):
        if step == changes_at:
            watch.follow(names := [*NAMES[1:], "new"], ())
        for name in names:
            point = ordinary(rng, name, step)
            factor = 10.0 if name in ("s0", "s2") and step >= 60 else 1.0
            watch.take(MetricPoint(point.t, name, point.metric, point.value * factor))
        anomalies = watch.active_anomalies(step * STEP_S + 1)
        confirmed[step] = {it.service for it in anomalies if it.likelihood >= BELIEVED}

    assert [confirmed[it] for it in range(75, 90)] == [{"s2"}] * 15
