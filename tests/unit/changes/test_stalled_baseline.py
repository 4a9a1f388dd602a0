"""A stall shortly before a deployment is no part of its baseline."""

import pytest

from engine.core.types import ChangeVerdict
from engine.observe.changes.verdicts import traffic
from engine.observe.checks.traffic.statistics import FINE_BIN_MS, LATENCY_BOUNDS_MS, TrafficSummary
from tests.unit.agents.deployed_site import PAGE, ROUTES
from tests.unit.changes.test_verdict_rules import Machine

START_MS = 10**9


def requests(duration_ms):
    histogram = [0] * (len(LATENCY_BOUNDS_MS) + 1)
    histogram[LATENCY_BOUNDS_MS.index(duration_ms)] = 30
    return TrafficSummary(requests=30, duration_ms=30 * duration_ms, histogram=tuple(histogram))


@pytest.mark.parametrize(("stalled", "expected_ms"), [(range(3, 12), 50), (range(15), 10_000)])
def test_only_a_passing_stall_is_left_out(monkeypatch, stalled, expected_ms):
    bins = {
        START_MS - (15 - at) * FINE_BIN_MS: requests(10_000 if at in stalled else 50)
        for at in range(15)
    }

    def read(from_ms, to_ms):
        own = [it for at_ms, it in bins.items() if from_ms <= at_ms < to_ms]
        return {traffic.WHOLE: traffic.combined(own)} if own else {}

    monkeypatch.setattr(traffic, "by_route", dict)
    measured = traffic.RouteTraffic()
    measured.read_baseline(read, START_MS)
    before = measured.readings()[0].before
    assert before.duration_ms / before.timed == expected_ms


@pytest.mark.parametrize("seed", range(5))
def test_the_batches_of_a_route_that_is_always_slow_are_no_stall(seed):
    def respond(route, _age_s):
        return 200, 20_000 if route == PAGE else 40

    machine, others = Machine(seed, per_s=0), tuple(it for it in ROUTES if it != PAGE)
    machine.traffic.respond, machine.traffic.per_s = respond, 3
    for routes in (others, (PAGE,), others, (PAGE,), others):
        machine.traffic.routes = routes
        machine.run(100)
    machine.traffic.routes = (PAGE,)
    machine.deploy(respond)
    assert ChangeVerdict.UNHEALTHY not in {it.verdict for it in machine.verdicts(100)}
