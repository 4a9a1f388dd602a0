"""A queue that only grows is escalated. A queue that drains is no incident, however long it gets."""

from engine.agents.symptoms.backlogs import growing_queue
from engine.consensus.state_machine import IncidentStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.records import MetricPoint
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.alarms import escalation_alarms
from tests.cluster_harness import DETECTION, MANIFEST
from tests.unit.agents.test_exception_surges import CATALOG, LoggedFleet


def window_with(lengths: list[float], metric: str = "queue_depth") -> SlidingWindow:
    """Return a window with the given queue lengths, one sample every 15 seconds."""
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    for index, length in enumerate(lengths):
        window.remember(MetricPoint(15.0 * index, CATALOG, metric, length))
    return window


def grows(lengths: list[float], metric: str = "queue_depth") -> bool:
    return bool(growing_queue(window_with(lengths, metric), CATALOG, 15_000 * (len(lengths) - 1)))


CALM = [0.0, 2.0, 1.0, 0.0, 6.0] * 10


def test_a_queue_that_drains_now_and_then_does_not_count_as_growing() -> None:
    flood = [float(60 * (index % 8)) for index in range(24)]

    assert not grows(CALM)
    assert not grows([*CALM, *flood])
    assert not grows([*CALM, *(400.0 - 10 * index for index in range(24))]), "it is worked off"


def test_a_queue_counts_as_growing_after_five_minutes_of_growth_beyond_its_previous_maximum() -> (
    None
):
    growing = [float(4 * index) for index in range(24)]

    assert not grows([*CALM, *growing[:8]]), "too early"
    assert grows([*CALM, *growing])
    assert not grows([*CALM, *growing], "queue_wait_seconds")
    assert not grows(growing), "nothing is known of its past"


def test_a_stalled_worker_is_escalated() -> None:
    fleet = LoggedFleet()
    past_s = fleet.stream.now_ms / 1_000
    for window in fleet.windows.values():
        for index in range(80):
            length = CALM[index % 50] if index < 55 else 10.0 * (index - 50)
            window.remember(
                MetricPoint(past_s + 15.0 * (index - 80), CATALOG, "queue_depth", length)
            )

    for _ in range(40):
        fleet.live(1)
        assert fleet.act() == []

    (incident,) = fleet.incidents
    assert (incident.subject, incident.status) == (CATALOG, IncidentStatus.ESCALATED)
    window = fleet.windows[DETECTION]
    (alarm,) = escalation_alarms(fleet.harness.state_machine, window, fleet.stream.now_ms)
    assert alarm.why == "the service's backlog keeps growing"
