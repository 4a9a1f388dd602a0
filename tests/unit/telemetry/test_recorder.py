"""Live telemetry can be exported from the telemetry buffer and read back unchanged."""

from pathlib import Path

import pytest

from engine.cli.record import parse_timestamp
from engine.core.codec import Malformed
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import FleetStatus, ReleaseChange, ServiceStatus
from engine.observe.telemetry import recording
from engine.observe.telemetry.buffer import MAX_PER_SECOND, TelemetryBuffer, buffer_time_range
from engine.observe.telemetry.observations_to_records import records_of
from engine.observe.telemetry.recorder import export_recording
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    StatusObservation,
)
from tests.shop_stream import SHOP

START = 1_700_000_000


@pytest.fixture
def buffer_file(tmp_path: Path) -> Path:
    """Write ten seconds of shop telemetry, with a new release of payments in the sixth second."""
    path = tmp_path / "tape.sqlite"
    buffer_file = TelemetryBuffer(path)
    for second in range(10):
        at_ms = (START + second) * 1_000
        buffer_file.see(
            LinkObservation(at_ms, "orders", "payments", requests=10 * second, errors=second)
        )
        buffer_file.see(HealthObservation(at_ms + 1, "payments", HealthCheckResult.HEALTHY))
        buffer_file.see(LogObservation(at_ms + 2, "payments", "error", "no card for <number>", 2))
        buffer_file.see(MissedScrape(at_ms + 3, "links"))
        buffer_file.see(LinkObservation(at_ms + 4, "orders", "not-ours", requests=1))
        changes = [ReleaseChange("1.0.0", 1)]
        if second >= 5:
            changes.append(ReleaseChange("1.1.0", (START + 5) * 1_000))
        status = ServiceStatus(
            ServiceName("payments"), alive=True, process_instance=None, changes=tuple(changes)
        )
        buffer_file.see(StatusObservation(at_ms + 5, FleetStatus((status,))))
        span = TraceSpan(
            at_ms / 1e3, "orders", "POST /pay", "a" * 32, "b" * 16, "", 12.5, error=False
        )
        buffer_file.take([span], at_ms + 6)
    buffer_file.close()
    return path


def test_a_recording_is_what_was_seen(buffer_file: Path, tmp_path: Path) -> None:
    found = export_recording(
        buffer_file, SHOP, *buffer_time_range(buffer_file), tmp_path / "incident-7"
    )
    read = recording.read(found.directory)
    assert (read.id, read.step_s) == ("incident-7", 1.0)
    assert found.directory.stat().st_mode & 0o077 == 0
    assert ("orders", "payments") in read.calls
    records = list(read.points())
    requests = [
        p
        for p in records
        if isinstance(p, MetricPoint) and p.metric == 'link_requests{caller="orders"}'
    ]
    assert [(p.t - START, p.value) for p in requests] == [(s, 10.0 * s) for s in range(10)]
    assert sum(isinstance(r, LogRecord) for r in records) == 20
    (span, *rest) = [r for r in records if isinstance(r, TraceSpan)]
    assert (span.service, span.duration_ms, span.error, len(rest)) == ("orders", 12.5, False, 9)
    assert found.unknown == 10 * 8


def test_a_release_that_went_live_meanwhile_is_a_change(buffer_file: Path, tmp_path: Path) -> None:
    (change,) = recording.read(
        export_recording(
            buffer_file, SHOP, *buffer_time_range(buffer_file), tmp_path / "r"
        ).directory
    ).changes
    assert (change.service, change.ref, change.at_s) == ("payments", "payments@1.1.0", START + 5)


def test_a_recording_is_cut_to_the_requested_time_range(buffer_file: Path, tmp_path: Path) -> None:
    read = recording.read(
        export_recording(buffer_file, SHOP, START + 3, START + 4, tmp_path / "r").directory
    )
    assert START + 3 <= read.start_s < read.end_s < START + 5
    assert read.changes == ()


def test_the_same_time_range_gives_the_same_bytes(buffer_file: Path, tmp_path: Path) -> None:
    one = export_recording(
        buffer_file, SHOP, *buffer_time_range(buffer_file), tmp_path / "a", identity="x"
    ).directory
    two = export_recording(
        buffer_file, SHOP, *buffer_time_range(buffer_file), tmp_path / "b", identity="x"
    ).directory
    for path in one.iterdir():
        assert path.read_bytes() == (two / path.name).read_bytes()


def test_nothing_is_overwritten_and_no_partial_recording_is_left(
    buffer_file: Path, tmp_path: Path
) -> None:
    (tmp_path / "there").mkdir()
    with pytest.raises(Malformed, match="already exists"):
        export_recording(buffer_file, SHOP, *buffer_time_range(buffer_file), tmp_path / "there")
    with pytest.raises(Malformed, match="there are no metrics"):
        export_recording(buffer_file, SHOP, 1.0, 2.0, tmp_path / "empty")
    assert sorted(path.name for path in tmp_path.iterdir() if path.is_dir()) == ["there"]


def test_a_damaged_buffer_is_recreated_and_a_reader_gets_an_error(tmp_path: Path) -> None:
    path = tmp_path / "tape.sqlite"
    path.write_bytes(b"telemetry buffer is missing" * 999)
    with pytest.raises(Malformed, match="the telemetry buffer is missing or damaged"):
        buffer_time_range(path)
    buffer_file = TelemetryBuffer(path)
    buffer_file.see(HealthObservation(START * 1_000, "payments", HealthCheckResult.HEALTHY))
    buffer_file.close()
    assert buffer_time_range(path) == (START, START)


def test_records_per_second_are_bounded_and_drops_are_counted(tmp_path: Path) -> None:
    buffer_file = TelemetryBuffer(tmp_path / "tape.sqlite")
    flood = [MetricPoint(float(START), "payments", "m", 1.0)] * (MAX_PER_SECOND + 7)
    buffer_file.take(flood, START * 1_000)
    assert buffer_file.dropped == 7
    buffer_file.close()


def test_a_gap_is_no_record_and_a_flood_of_one_line_is_bounded() -> None:
    assert records_of(MissedScrape(1, "links")) == []
    assert len(records_of(LogObservation(1, "a", "info", "same", 10_000))) == 20


def test_times_and_durations_are_parsed_in_common_formats() -> None:
    assert parse_timestamp("2023-11-14T22:13:20Z") == parse_timestamp("1700000000") == START
