"""An agent parses telemetry once. Its detector reuses the templates and joined spans in its history."""

from collections.abc import Iterable, Sequence

import pytest

from engine.agents.analysis.detection.detector import AnomalyDetector
from engine.agents.planning.detecting_window import create_window
from engine.observe.telemetry.active_anomalies import ActiveAnomaly
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.history import History
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from engine.observe.telemetry.samples import LogObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.little_system import CALLS, END_S, SERVICES, STEP_S, ServiceFailure, records
from tests.lived_run import FLEET


@pytest.mark.parametrize(
    "failure", [ServiceFailure("pay", "failing"), ServiceFailure("shop", "way")]
)
def test_a_detector_that_shares_the_history_finds_the_same_as_a_standalone_one(
    failure: ServiceFailure,
) -> None:
    history = History(SERVICES, CALLS)
    along, alone = (
        AnomalyDetector(SERVICES, CALLS, STEP_S),
        AnomalyDetector(SERVICES, CALLS, STEP_S),
    )
    along.read_along(history)

    for record in records(failure):
        history.add(record)
        alone.take(record)

    found = [*along.going_wrong(END_S), *along.metrics_off()]
    assert found
    assert found == [*alone.going_wrong(END_S), *alone.metrics_off()]


def test_a_template_is_not_masked_a_second_time() -> None:
    window = create_window(FLEET, cadence=UNDECLARED)
    template = "TOO_MANY_REQUESTS/<number>/disk usage exceeded"

    window.add(LogObservation(1_000, "pay", "error", template, 3))

    (key,) = window.history.logs
    assert window.history.templates.text(key.template) == template


class Foreign:
    """A third-party detector, written against an earlier release."""

    def __init__(self) -> None:
        self.taken: list[tuple[MetricPoint | LogRecord | TraceSpan, int]] = []

    def take(self, record: MetricPoint | LogRecord | TraceSpan, times: int = 1) -> None:
        self.taken.append((record, times))

    def follow(self, services: Sequence[str], calls: Iterable[tuple[str, str]]) -> None: ...

    def active_anomalies(self, now_s: float) -> Sequence[ActiveAnomaly]:
        return ()


def test_a_detector_that_does_not_share_the_history_receives_records() -> None:
    foreign, point = Foreign(), MetricPoint(1.0, "pay", "cpu_pct", 20.0)
    window = SlidingWindow(FLEET, watch=foreign)

    window.add(LogObservation(1_000, "pay", "error", "no disk", 3))
    window.remember(point)

    assert foreign.taken == [(LogRecord(1.0, "pay", "error", "no disk"), 3), (point, 1)]
