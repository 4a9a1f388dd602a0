"""Which evidence ends an incident's duration before its closure."""

from datetime import UTC

import pytest

from engine.core.types import ImpactMeasured, IncidentKey, ServiceName
from engine.outputs.notify.message import NotificationMessage, NotificationStage, lines_of
from engine.outputs.summary.outage_times import MeasuredFailures
from engine.outputs.summary.traffic_impact import MeasuredTraffic
from engine.reports.incidents.postmortem.listing import overlapping_keys
from engine.stream.past_incidents import PastIncident

OPENED_MS, CLOSED_MS = 100_000, 700_000
EARLY = ((90_000, 200_000),)


def logged(last_ms: int, failed: int = 500) -> MeasuredTraffic:
    traffic, ages = MeasuredTraffic(), (CLOSED_MS - OPENED_MS, CLOSED_MS - last_ms)
    for agent in "abc":
        traffic.add(
            agent, ImpactMeasured(IncidentKey("x#1"), ServiceName("x"), 1_000, failed, *ages)
        )
    return traffic


CASES = {
    "nothing was measured": (MeasuredFailures(), 0),
    "a site is back": (MeasuredFailures(sites=EARLY), 200_000),
    "a site is down again": (MeasuredFailures(sites=(*EARLY, (300_000, 0))), 0),
    "the probe succeeds": (MeasuredFailures(probed=EARLY), 200_000),
    "another incident made the probe fail": (MeasuredFailures(probed=EARLY, is_shared=True), 0),
    "visits fail for longer": (MeasuredFailures(sites=EARLY, traffic=logged(400_000)), 400_000),
    "background errors": (MeasuredFailures(sites=EARLY, traffic=logged(690_000, 5)), 200_000),
    "a log's finding lingers": (MeasuredFailures(traffic=logged(635_000)), 635_000),
    "nobody visited for minutes": (MeasuredFailures(traffic=logged(200_000)), 0),
}


@pytest.mark.parametrize(("failures", "expected_ms"), CASES.values(), ids=CASES)
def test_when_users_were_served_again(failures: MeasuredFailures, expected_ms: int) -> None:
    assert failures.served_ms(OPENED_MS, CLOSED_MS, 1) == expected_ms


def test_a_long_incident_overlaps_all_that_open_meanwhile() -> None:
    times = {"a": (1, 10), "b": (2, 3), "c": (5, 6), "d": (11, 12), "e": (13, 0), "f": (20, 21)}
    rows = [PastIncident(key, "", "recovered", *it) for key, it in times.items()]

    assert overlapping_keys(rows) == times.keys() - {"d"}


def test_a_notification_ends_when_users_were_served_again() -> None:
    message = NotificationMessage(
        "x", "x", NotificationStage.OVER, "x", since_ms=60_000, ended_ms=240_000, served_ms=180_000
    )

    assert "00:03 UTC, after 2 min" in [it.words for it in lines_of(message, UTC)]
