"""A cause that was logged before the visitors' requests recovered does not explain the next outage."""

import pytest

from engine.agents.symptoms.logged_causes import find_cause_line
from engine.core.types import ServiceName
from engine.observe.checks.model import CheckReport, RequestTotals
from engine.observe.checks.traffic_readings import FailedRequests
from engine.observe.telemetry.samples import LogObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.unit.telemetry.test_sliding_window import SHOP, START_MS

ORDERS = ServiceName("orders")
FAILED = (FailedRequests(service=ORDERS, name="GET /pay", status=500),)
TOTALS = (RequestTotals(service=ORDERS, requests=9),)


@pytest.mark.parametrize(
    ("failed", "traffic", "is_kept"),
    [((), TOTALS, False), (FAILED, TOTALS, True), ((), (), True)],
    ids=["recovered", "still failing", "not checked"],
)
def test_only_a_recovery_ends_a_logged_cause(failed, traffic, is_kept):
    window = SlidingWindow(SHOP)
    window.add(LogObservation(START_MS, ORDERS, "error", "no space left", 5, cause="disk-full"))
    window.checks.add(CheckReport(at_ms=START_MS, failed=FAILED, traffic=TOTALS), START_MS, SHOP)
    later_ms = START_MS + 15_000
    window.checks.add(CheckReport(at_ms=later_ms, failed=failed, traffic=traffic), later_ms, SHOP)
    assert (find_cause_line(window, ORDERS, START_MS + 35_000) is not None) is is_kept


def test_the_lines_before_a_recovery_count_as_repeats_of_a_cause_that_is_logged_again():
    window = SlidingWindow(SHOP)
    window.add(LogObservation(START_MS, ORDERS, "error", "all busy", 2, cause="workers-used-up"))
    window.checks.add(CheckReport(at_ms=START_MS, failed=FAILED, traffic=TOTALS), START_MS, SHOP)
    later_ms = START_MS + 15_000
    window.checks.add(CheckReport(at_ms=later_ms, traffic=TOTALS), later_ms, SHOP)
    again_ms = START_MS + 30_000
    window.add(LogObservation(again_ms, ORDERS, "error", "all busy", 1, cause="workers-used-up"))
    assert find_cause_line(window, ORDERS, again_ms) is not None
