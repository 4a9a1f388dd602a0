"""The planner rests while nothing happens, and no sign of trouble waits for a step."""

import pytest

from engine.agents.planning.planning_schedule import (
    ATTENTION_MS,
    CHRONIC_MS,
    PlanningSchedule,
    overload_pause_ms,
)
from engine.core.types import ServiceName
from engine.observe.checks.model import CheckReport, RequestTotals
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.samples import (
    USERS,
    ChecksObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    Observation,
    StatusObservation,
)

NOW_MS = 3 * ATTENTION_MS


def status(*, alive: bool) -> StatusObservation:
    return StatusObservation(0, FleetStatus((ServiceStatus(ServiceName("web"), alive, None),)))


def traffic(**totals):
    return ChecksObservation(
        0, CheckReport(at_ms=0, traffic=(RequestTotals(service="web", **totals),))
    )


def steps_after(seen: Observation) -> list[int]:
    """Return the times of a rested planner's steps in the 4 s after ``seen``, in a 250 ms loop."""
    schedule = PlanningSchedule()
    schedule.see(status(alive=True), 0)
    schedule.see(traffic(requests=10), 0)
    schedule.take_turn(NOW_MS)
    schedule.see(seen, NOW_MS)
    return [it for it in range(250, 4_001, 250) if schedule.take_turn(NOW_MS + it)]


@pytest.mark.parametrize(
    "seen",
    [
        status(alive=True),
        HealthObservation(0, "web", HealthCheckResult.HEALTHY),
        LogObservation(0, "web", "info", "served", 1),
        LinkObservation(0, USERS, "web", 1),
        traffic(requests=90),
    ],
)
def test_routine_telemetry_waits_for_the_resting_step(seen: Observation) -> None:
    assert steps_after(seen) == [4_000]


@pytest.mark.parametrize(
    "seen",
    [
        LogObservation(0, "web", "error", "failed", 1),
        LinkObservation(0, "a", "web", 5),
        traffic(requests=90, failed=1),
        traffic(requests=90, slow=1),
    ],
)
def test_notable_telemetry_is_evaluated_at_once_and_then_every_second(seen: Observation) -> None:
    assert steps_after(seen) == [250, 1_250, 2_250, 3_250]


@pytest.mark.parametrize(
    "seen",
    [
        status(alive=False),
        MissedScrape(0, "status"),
        LinkObservation(0, "a", "web", 5, errors=1),
        *(
            HealthObservation(0, "web", it)
            for it in HealthCheckResult
            if it is not HealthCheckResult.HEALTHY
        ),
    ],
)
def test_after_an_anomaly_no_step_is_skipped(seen: Observation) -> None:
    assert len(steps_after(seen)) == 16


def test_a_check_that_keeps_failing_stops_being_news_until_it_has_passed_again():
    schedule, failed = PlanningSchedule(), HealthObservation(0, "web", HealthCheckResult.REFUSED)
    for at_ms in range(0, 2 * CHRONIC_MS, 20_000):
        schedule.see(failed, at_ms)
    assert not schedule.is_busy(2 * CHRONIC_MS)

    schedule.see(HealthObservation(0, "web", HealthCheckResult.HEALTHY), 2 * CHRONIC_MS)
    schedule.see(failed, 2 * CHRONIC_MS)

    assert schedule.is_busy(2 * CHRONIC_MS)


def test_only_overload_pauses_the_planner_and_never_for_a_second():
    assert overload_pause_ms(0) == overload_pause_ms(5) == 0
    assert 0 < overload_pause_ms(30) < overload_pause_ms(60_000) < 1_000
