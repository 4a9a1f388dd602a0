"""The error budget burns by the users' own requests."""

import pytest
from msgspec.structs import replace

from engine.observe.checks.model import RequestTotals
from engine.observe.telemetry.request_counts import RequestCounts
from engine.reports.incidents.views.probe import ProbeHistory
from tests.cluster_harness import MANIFEST


@pytest.mark.parametrize(
    ("requests", "failed", "is_entry", "is_burning"),
    [
        (100, 10, True, True),
        (100, 0, True, False),
        (100, 10, False, False),
        (0.1, 0.1, True, False),
    ],
    ids=["failures", "healthy", "inner-proxy", "a-few-requests"],
)
def test_the_budget_burns_if_many_requests_of_users_fail(
    requests: float, failed: float, is_entry: bool, is_burning: bool
) -> None:
    history = ProbeHistory(replace(MANIFEST.slo, availability_permille=999))
    counts = RequestCounts()
    for minute in range(1, 61):
        totals = RequestTotals(
            service="proxy",
            is_entry=is_entry,
            requests=int(requests * minute),
            failed=int(failed * minute),
        )
        counts.add("", (totals,), minute * 60_000)
        history.traffic.update(counts, minute * 60_000)

    assert bool(history.burning()) is is_burning
