"""One success after another incident has closed is no recovery."""

import pytest

from engine.observe.checks.model import RequestTotals
from engine.observe.telemetry.request_counts import RequestCounts
from engine.outputs.summary.model import UserImpact
from engine.outputs.summary.traffic_impact import RECOVERY_MS, current_traffic_impact


@pytest.mark.parametrize(("served_for_ms", "is_healthy"), [(2_000, False), (RECOVERY_MS, True)])
def test_a_recovery_needs_successes_for_the_whole_period(served_for_ms, is_healthy):
    counts, closed_ms = RequestCounts(), 1_000_000
    for requests, at_ms in ((10, closed_ms), (11, closed_ms + served_for_ms)):
        counts.add("", [RequestTotals(service="proxy", requests=requests, failed=4)], at_ms)
    before = UserImpact(permille=300)
    impact = current_traffic_impact(counts.since(closed_ms), ["proxy"], before, closed_ms)
    assert bool(impact.healthy_since_ms) is is_healthy
