"""Recordings are parsed strictly. Errors name the file and line, and valid records come in time order."""

import gzip
from codecs import BOM_UTF8
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from engine.core.codec import Malformed
from engine.observe.telemetry.recording import find, known_at_s, read
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from tests.recordings import log, span, write_lines, write_recording

GOOD = [(0.0, "a", "cpu", 1.0), (60.0, "a", "cpu", 2.0)]


def test_points_come_in_the_order_in_which_they_could_be_known(tmp_path: Path) -> None:
    spans = [span(10, "a", "1", None, 55_000), span(20, "b", "2", "1", 1_000)]
    directory = write_recording(tmp_path / "r", GOOD, [log(30, "a", "hello")], spans)

    points = list(read(directory).points())

    assert [known_at_s(point) for point in points] == [0, 21, 30, 60, 65]
    assert [type(point) for point in points] == [
        MetricPoint,
        TraceSpan,
        LogRecord,
        MetricPoint,
        TraceSpan,
    ]


def test_a_header_is_read_whole(tmp_path: Path) -> None:
    directory = write_recording(
        tmp_path / "r",
        GOOD,
        alert={"t": 60, "service": "a", "metric": "cpu", "summary": "hot"},
        changes=[
            {"t": 9, "service": None, "kind": "commit", "ref": "f00", "summary": "x", "diff": None},
            {"t": 2, "service": "b", "kind": "deploy", "ref": "f00", "summary": "y", "files": []},
        ],
        limits=[{"service": "a", "metric": "cpu", "limit": 9, "direction": "below"}],
    )

    recording = read(directory)

    assert recording.page is not None
    assert (recording.page.at_s, recording.page.service) == (60, "a")
    assert [change.at_s for change in recording.changes] == [2, 9]
    assert not recording.limits[0].above
    assert recording.calls == (("a", "b"), ("b", "c"))


def test_a_byte_order_mark_is_no_part_of_any_file(tmp_path: Path) -> None:
    directory = write_recording(tmp_path / "r", GOOD, [log(30, "a", "hello")])
    header = directory / "recording.json"
    header.write_bytes(BOM_UTF8 + header.read_bytes())
    for packed in directory.glob("*.gz"):
        packed.write_bytes(gzip.compress(BOM_UTF8 + gzip.decompress(packed.read_bytes())))

    assert len(list(read(directory).points())) == 3


@pytest.mark.parametrize(
    ("row", "why"),
    [
        ("x,a,cpu,1", "expected a time"),
        ("1,a,cpu", "expected a time"),
        ("1,a,cpu,1,2", "expected a time"),
        ("1,a,cpu,nan", "a number is invalid"),
        ("1,a,,1", "name is empty"),
        ("-1,a,cpu,1", "not in ascending order"),
        ("nan,a,cpu,1", "a number is invalid"),
        ("1,stranger,cpu,1", "'stranger' is not among"),
        ('1,a,"cpu,1', "unexpected end"),
    ],
)
def test_a_wrong_row_is_named_by_file_and_line(tmp_path: Path, row: str, why: str) -> None:
    directory = write_recording(tmp_path / "r")
    write_lines(directory / "metrics.csv.gz", ["t,service,metric,value", "0,a,cpu,1", row])

    with pytest.raises(Malformed, match=rf"metrics\.csv\.gz:3: .*{why}.*; "):
        list(read(directory).points())


@pytest.mark.parametrize(
    ("name", "line"),
    [
        ("logs", "{"),
        ("logs", '{"t": 1, "service": "a", "severity": "INFO"}'),
        ("logs", '{"t": 1, "service": "x", "severity": "INFO", "body": ""}'),
        ("spans", '{"t": 1, "service": "a", "name": "n", "trace_id": "t", "span_id": "s"}'),
        (
            "spans",
            '{"t": 1, "service": "a", "name": "n", "trace_id": "t", "span_id": "s", "duration_ms": -1}',
        ),
    ],
)
def test_a_wrong_record_is_named_by_file_and_line(tmp_path: Path, name: str, line: str) -> None:
    directory = write_recording(tmp_path / "r", GOOD)
    write_lines(directory / f"{name}.jsonl.gz", [line])

    with pytest.raises(Malformed, match=rf"{name}\.jsonl\.gz:1: "):
        list(read(directory).points())


def test_a_torn_file_is_named(tmp_path: Path) -> None:
    directory = write_recording(
        tmp_path / "r", GOOD * 1 + [(61.0, "a", f"m{i}", i) for i in range(99)]
    )
    packed = (directory / "metrics.csv.gz").read_bytes()
    (directory / "metrics.csv.gz").write_bytes(packed[: len(packed) // 2])

    with pytest.raises(Malformed, match=r"metrics\.csv\.gz: .*compress the file again"):
        list(read(directory).points())


@pytest.mark.parametrize(
    "header",
    [
        {"step_s": 0},
        {"end": -1},
        {"services": []},
        {"services": ["a", "a"]},
        {"calls": [["a", "x"]]},
        {"start": "now"},
        {"alert": {"t": 1e300, "service": "a"}},
        {"limits": [{"service": "a", "metric": "m", "limit": 1, "direction": "up"}]},
    ],
)
def test_a_wrong_header_is_named(tmp_path: Path, header: dict[str, Any]) -> None:
    directory = write_recording(tmp_path / "r", GOOD, **header)

    with pytest.raises(Malformed, match=r"recording\.json: "):
        read(directory)


def test_a_directory_without_recordings_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(Malformed, match="no recording"):
        find(tmp_path)
    with pytest.raises(Malformed, match="no such directory"):
        find(tmp_path / "nothing")


pieces = st.one_of(st.binary(max_size=200), st.text(max_size=200).map(str.encode))


@settings(
    max_examples=150, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(pieces, pieces, pieces, pieces, st.booleans())
def test_arbitrary_bytes_are_a_recording_or_one_error(
    tmp_path: Path, header: bytes, metrics: bytes, logs: bytes, spans: bytes, packed: bool
) -> None:
    directory = write_recording(tmp_path / "r", GOOD)
    pack = gzip.compress if packed else bytes
    (directory / "metrics.csv.gz").write_bytes(pack(b"t,service,metric,value\n" + metrics))
    (directory / "logs.jsonl.gz").write_bytes(pack(logs))
    (directory / "spans.jsonl.gz").write_bytes(pack(spans))

    for broken in (False, True):
        if broken:
            (directory / "recording.json").write_bytes(header)
        error_message, services = read_all(directory)
        assert services <= {"a", "b", "c"}
        assert error_message is None or (
            str(directory) in error_message and (";" in error_message or ". " in error_message)
        )


def read_all(directory: Path) -> tuple[str | None, set[str]]:
    """Return the recording's error, if any, and otherwise the services that its points refer to."""
    try:
        return None, {point.service for point in read(directory).points()}
    except Malformed as error:
        return str(error), set()
