"""A declared SLO pages only while a recording's requests violate it."""

from pathlib import Path

from engine.observe.fleet.manifest import EXTERNAL_CALLER, Slo
from engine.observe.telemetry.recording import TelemetryRecording
from engine.observe.telemetry.records import TraceSpan
from lab.evaluation.method_types import ReplayAlarm, ReplayForecast
from lab.evaluation.own_detector import BURNING, MAX_ENTRY_SERVICES, ErrorBudgetTracker, OwnDetector

SLO = Slo(EXTERNAL_CALLER, 990, 1_000, 5_000)
BEGIN_S = 1_700_000_040.0
HOUR_S = 3_600


def request(at_s: float, *, bad: bool, service: str = "front", parent: str = "") -> TraceSpan:
    took_ms = 1_500.0 if bad else 20.0
    return TraceSpan(
        at_s - took_ms / 1_000, service, "serve", f"{at_s}", f"{at_s}", parent, took_ms, False
    )


def minutes(
    tracker: ErrorBudgetTracker, first: int, last: int, *, bad: bool, parent: str = ""
) -> None:
    for minute in range(first, last):
        for second in range(0, 60, 5):
            tracker.add(request(BEGIN_S + 60 * minute + second, bad=bad, parent=parent))


def test_slow_requests_burn_the_budget_and_fine_ones_do_not() -> None:
    tracker = ErrorBudgetTracker(SLO)
    minutes(tracker, 0, 60, bad=False)
    assert tracker.paging() == []

    minutes(tracker, 60, 75, bad=True)
    ((service, burn),) = tracker.paging()
    assert service == "front"
    assert burn > 14.4


def test_only_what_comes_from_outside_is_a_request_of_a_user() -> None:
    tracker = ErrorBudgetTracker(SLO)
    minutes(tracker, 0, 75, bad=True, parent="other")

    assert tracker.paging() == []


def test_services_beyond_the_limit_are_counted() -> None:
    tracker = ErrorBudgetTracker(SLO)
    for index in range(MAX_ENTRY_SERVICES + 3):
        tracker.add(request(BEGIN_S, bad=False, service=f"service-{index}"))

    assert tracker.dropped == 3


def alarms(slo: Slo | None) -> list[ReplayAlarm]:
    """Return the alarms for two services, one of which always had every fourth request slow."""
    recording = TelemetryRecording(
        Path(),
        "r",
        60.0,
        BEGIN_S,
        BEGIN_S + 2 * HOUR_S,
        ("front", "back"),
        (),
        None,
        (),
        (),
        slo,
    )
    watch = OwnDetector(recording)
    alerts: list[ReplayAlarm | ReplayForecast] = []
    for index in range(2 * HOUR_S // 5):
        at_s = BEGIN_S + 5 * index
        alerts += watch.advance(at_s, [request(at_s, bad=index % 4 == 0)])
    return [alarm for alarm in alerts if isinstance(alarm, ReplayAlarm)]


def test_constant_slowness_pages_with_an_slo_and_is_the_baseline_without_one() -> None:
    assert alarms(None) == []

    found = alarms(SLO)
    assert {(alarm.service, alarm.metric) for alarm in found} == {("front", BURNING)}
