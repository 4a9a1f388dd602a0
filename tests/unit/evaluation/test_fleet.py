"""Replaying a shop recording through the live agent logic gives the same results."""

from collections import deque
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.detect.detection import anomalies, incident_subject
from engine.observe.telemetry import recording
from engine.observe.telemetry.buffer import TelemetryBuffer, buffer_time_range
from engine.observe.telemetry.observations_to_records import records_of
from engine.observe.telemetry.recorder import export_recording
from engine.observe.telemetry.records import LogRecord, MetricPoint
from engine.observe.telemetry.records_to_observations import RecordsToObservations
from engine.observe.telemetry.samples import (
    HealthObservation,
    LinkObservation,
    MissedScrape,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.evaluation import replay
from lab.evaluation.methods import OWN
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop


class Lived:
    """A period of telemetry that was evaluated live and buffered."""

    def __init__(self, directory: Path, harm: str) -> None:
        stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
        telemetry_buffer = TelemetryBuffer(directory / "tape.sqlite")
        self.alarm_ms: int | None = None
        self.suspect = ""
        for second in range(58):
            if second == 50:
                _begin(stream, harm)
            stream.live(1)
            for seen in stream.observe():
                window.add(seen)
                telemetry_buffer.see(seen)
            stream.logged.clear()
            seen_now = anomalies(window, SHOP, stream.now_ms)
            if self.alarm_ms is None and incident_subject(seen_now, SHOP) is not None:
                self.alarm_ms = stream.now_ms
        self.suspect = rank(window, SHOP, stream.now_ms).hypotheses[0].service
        telemetry_buffer.close()
        path = directory / "tape.sqlite"
        self.directory = export_recording(
            path, SHOP, *buffer_time_range(path), directory=directory / "r"
        ).directory


def _begin(stream: SimulatedShop, harm: str) -> None:
    if harm == "killed":
        stream.kill("payments")
    elif harm == "badly released":
        stream.release("catalog", "1.1.0", ServiceImpairment(error_share=0.5))
    else:
        stream.harm["cart"] = ServiceImpairment(delay_ms=1_300)


@pytest.mark.parametrize("harm", ["killed", "badly released", "late"])
def test_a_replay_alarms_when_the_agents_did_and_blames_whom_they_blamed(
    tmp_path: Path, harm: str
) -> None:
    lived = Lived(tmp_path, harm)

    line = replay.play(recording.read(lived.directory), OWN)

    assert lived.alarm_ms is not None
    (alarm,) = line.alarms
    assert isinstance(alarm["t"], float)
    assert (
        abs(alarm["t"] * 1_000 - lived.alarm_ms) <= 2_500
    )  # A reading is complete only when the next one begins.
    assert line.ranking[0]["service"] == lived.suspect
    assert line.confidence > 0.5


def test_a_quiet_recording_of_the_shop_is_left_quiet(tmp_path: Path) -> None:
    stream, telemetry_buffer = SimulatedShop(seed=6), TelemetryBuffer(tmp_path / "tape.sqlite")
    for _ in range(90):
        stream.live(1)
        for seen in stream.observe():
            telemetry_buffer.see(seen)
        stream.logged.clear()
    telemetry_buffer.close()
    path = tmp_path / "tape.sqlite"

    line = replay.play(
        recording.read(
            export_recording(
                path, SHOP, *buffer_time_range(path), directory=tmp_path / "r"
            ).directory
        ),
        OWN,
    )

    assert (line.alarms, line.ranking) == ([], [])


def test_late_call_reports_open_no_second_incident_after_the_first_ends(
    tmp_path: Path,
) -> None:
    """A service is down for three seconds, and its callers report that after it is back."""
    stream, telemetry_buffer = SimulatedShop(seed=1), TelemetryBuffer(tmp_path / "tape.sqlite")
    late: deque[list[LinkObservation]] = deque()
    for second in range(100):
        if second == 60:
            stream.kill("payments")
        if second == 63:
            stream.restart("payments")
        stream.live(1)
        seen = stream.observe()
        late.append([it for it in seen if isinstance(it, LinkObservation)])
        for it in seen:
            if not isinstance(it, LinkObservation):
                telemetry_buffer.see(it)
        if len(late) > 8:
            for it in late.popleft():
                telemetry_buffer.see(replace(it, at_ms=stream.now_ms, lag_ms=8_000))
        stream.logged.clear()
    telemetry_buffer.close()
    path = tmp_path / "tape.sqlite"

    line = replay.play(
        recording.read(
            export_recording(
                path, SHOP, *buffer_time_range(path), directory=tmp_path / "r"
            ).directory
        ),
        OWN,
    )

    assert [alarm["service"] for alarm in line.alarms] == ["payments"]


def test_replayed_observations_match_the_original_ones() -> None:
    stream, converter = SimulatedShop(seed=1), RecordsToObservations(())
    stream.live(3)
    seen = [*stream.observe(), MissedScrape(stream.now_ms, "links")]
    # These are derived from spans, which arrive seconds after the calls.
    seen = [replace(it, lag_ms=6_000) if isinstance(it, LinkObservation) else it for it in seen]
    stream.live(1)
    # A moment is known to be complete only when the next one begins.
    records = [record for each in (*seen, *stream.observe()) for record in records_of(each)]

    observations = [each for record in records for each in converter.take(record)]

    links = [each for each in seen if isinstance(each, LinkObservation)]
    assert [each for each in observations if isinstance(each, LinkObservation)] == links
    assert [e for e in observations if isinstance(e, HealthObservation)][:6] == [
        e for e in seen if isinstance(e, HealthObservation)
    ]
    (status,) = [each for each in observations if isinstance(each, StatusObservation)]
    assert all(service.alive for service in status.status.services)
    assert {use.kind for service in status.status.services for use in service.uses} == {"files"}


metrics = st.one_of(
    st.sampled_from(
        [
            'link_requests{caller="orders"}',
            'link_errors{caller="customers"}',
            'link_nonsense{caller="orders"}',
            "link_requests{caller=",
            "healthy",
            "health_answer_ms",
            "alive",
            "alert",
            "files_used_share",
            "liveness_used_share",
            "_used_share",
        ]
    ),
    st.text(max_size=30),
)
services = st.sampled_from([*(spec.name for spec in SHOP.service), "nobody", ""])
records = st.one_of(
    st.builds(MetricPoint, st.floats(0, 60), services, metrics, st.floats()),
    st.builds(LogRecord, st.floats(0, 60), services, st.text(max_size=9), st.text(max_size=40)),
)


@settings(max_examples=60, deadline=None)
@given(st.lists(records, max_size=60))
def test_no_record_breaks_the_replay_or_its_window(
    found: list[MetricPoint | LogRecord],
) -> None:
    converter, window = RecordsToObservations(()), SlidingWindow(SHOP)

    for record in sorted(found, key=lambda record: record.t):
        for seen in converter.take(record):
            window.add(seen)

    assert rank(window, SHOP, 61_000).hypotheses == () or not window.is_stale(61_000)
