"""The planner rests while nothing happens, and no sign of trouble waits for a step."""

import pytest

from engine.agents.planning_schedule import ATTENTION_MS, PlanningSchedule
from engine.consensus.cluster.fleet_manifest import FleetStatus, ServiceStatus
from engine.core.types import ServiceName
from engine.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    Observation,
    StatusObservation,
)

NOW_MS = 2 * ATTENTION_MS


def status(*, alive: bool) -> StatusObservation:
    return StatusObservation(0, FleetStatus((ServiceStatus(ServiceName("web"), alive, None),)))


def steps_after(seen: Observation) -> list[int]:
    """Return the times of a rested planner's steps in the 2 s after ``seen``, in a 250 ms loop."""
    schedule = PlanningSchedule()
    schedule.see(status(alive=True), 0)
    schedule.take_turn(NOW_MS)
    schedule.see(seen, NOW_MS)
    return [it for it in range(250, 2_001, 250) if schedule.take_turn(NOW_MS + it)]


@pytest.mark.parametrize(
    "seen", [status(alive=True), HealthObservation(0, "web", HealthCheckResult.WELL)]
)
def test_unchanged_good_news_leaves_one_step_a_second(seen: Observation) -> None:
    assert steps_after(seen) == [1_000, 2_000]


@pytest.mark.parametrize(
    "seen", [LogObservation(0, "web", "info", "served", 1), LinkObservation(0, "a", "web", 5)]
)
def test_ordinary_telemetry_is_evaluated_in_the_next_iteration(seen: Observation) -> None:
    assert steps_after(seen) == [250, 1_250]


@pytest.mark.parametrize(
    "seen",
    [
        status(alive=False),
        MissedScrape(0, "status"),
        LinkObservation(0, "a", "web", 5, errors=1),
        *(
            HealthObservation(0, "web", it)
            for it in HealthCheckResult
            if it is not HealthCheckResult.WELL
        ),
    ],
)
def test_after_a_sign_of_trouble_no_step_is_skipped(seen: Observation) -> None:
    assert len(steps_after(seen)) == 8
