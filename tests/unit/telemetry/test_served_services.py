"""Probes are sent less often only while visitors' requests succeed."""

from itertools import pairwise

import pytest

from engine.observe.checks.model import CheckReport, RequestTotals
from engine.observe.telemetry.probe_schedule import CheckScheduler, RotationSlot, SendCheckRequest
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.served_services import ServedServices


def served_after(*totals, at_ms):
    served = ServedServices()
    for number, (requests, failed) in enumerate(totals):
        row = RequestTotals(service="nginx", upstream="shop", requests=requests, failed=failed)
        served.see(CheckReport(at_ms=0, traffic=(row,)), 2_000 * number)
    return served.at(at_ms)


def test_new_successful_requests_show_that_the_proxy_and_its_upstream_work():
    assert served_after((5, 1), (9, 1), at_ms=2_000) == {"nginx", "shop"}


@pytest.mark.parametrize(
    ("totals", "at_ms"),
    [
        ([(5, 0)], 0),
        ([(5, 0), (9, 0), (9, 0), (9, 0), (9, 0)], 8_000),
        ([(5, 0), (9, 1), (20, 1)], 4_000),
    ],
    ids=["old totals", "traffic has stopped", "a recent failure"],
)
def test_other_traffic_shows_nothing(totals, at_ms):
    assert not served_after(*totals, at_ms=at_ms)


def probe_times(agents, *, is_served):
    """Return when each agent sends a request in ten minutes, if it steps only once in a turn."""
    found = []
    for number in range(agents):
        schedule = CheckScheduler("shop:80", ["http://shop/"], RotationSlot(number, agents))
        schedule.is_served = is_served
        for now_ms in range(0, 660_000, 2_000):
            for effect in schedule.step(now_ms, now_ms):
                assert isinstance(effect, SendCheckRequest)
                schedule.answered(effect.number, HealthCheckResult.HEALTHY, now_ms)
                assert schedule.can_rest
                found += [(now_ms, number)] * (now_ms >= 60_000)
    return sorted(found)


@pytest.mark.parametrize(("agents", "every_ms"), [(5, 18_000), (6, 30_000)])
def test_a_served_address_is_probed_less_often_but_still_by_every_agent(agents, every_ms):
    usual, rare = probe_times(agents, is_served=False), probe_times(agents, is_served=True)

    assert len(usual) == 100
    assert {b[0] - a[0] for a, b in pairwise(rare)} == {every_ms}
    assert {number for _, number in rare} == set(range(agents))
