"""Recordings and telemetry buffers of any length are read one line or one second at a time."""

import gzip
import sqlite3
import zlib
from collections import deque
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from engine.core.codec import Malformed
from engine.observe.telemetry import recording
from engine.observe.telemetry.buffer import (
    MAX_PER_SECOND,
    MAX_PIECE_BYTES,
    BufferedSecond,
    TelemetryBuffer,
    read_buffer,
)
from engine.observe.telemetry.recording import (
    HEADER,
    LOGS,
    MAX_CALLS,
    MAX_HEADER_BYTES,
    METRICS,
    SPANS,
    read,
)
from engine.observe.telemetry.records import MetricPoint
from tests.parser_limits import assert_held_at_its_limit

ZEROS = gzip.compress(b" " * (1 << 20))
"""A gzip file can consist of several members, so repeating this makes a gigabyte quickly."""
TIMES = "t,service,metric,value\n"


def recorded(directory: Path, **header: object) -> Path:
    about = {"id": "one", "step_s": 1, "start": 0, "end": 60, "services": ["a"], **header}
    directory.mkdir(exist_ok=True)
    (directory / HEADER).write_bytes(msgspec.json.encode(about))
    (directory / METRICS).write_bytes(gzip.compress(TIMES.encode()))
    return directory


def played(directory: Path) -> int:
    """Read the whole recording without keeping its points."""
    return sum(1 for _ in read(directory).points())


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_recording_is_read_in_every_encoding_of_unicode(tmp_path: Path, encoding: str) -> None:
    directory = recorded(tmp_path)
    header = (directory / HEADER).read_text().replace('"a"', '"für"')
    (directory / HEADER).write_bytes(header.encode(encoding))
    (directory / METRICS).write_bytes(gzip.compress((TIMES + "1,für,load,2\r\n").encode(encoding)))

    assert [it.service for it in read(directory).points()] == ["für"]


@pytest.mark.parametrize("name", [METRICS, LOGS, SPANS])
def test_a_line_without_end_is_refused_at_once(tmp_path: Path, name: str) -> None:
    directory = recorded(tmp_path)
    (directory / name).write_bytes(
        (gzip.compress(TIMES.encode()) if name == METRICS else b"") + 3_072 * ZEROS
    )

    def refused(given: Path) -> None:
        with pytest.raises(
            Malformed, match=rf"{name}:\d: the line exceeds 1048576 characters|field larger"
        ):
            played(given)

    assert_held_at_its_limit(refused, lambda _: directory)


def test_the_longest_header_is_read_in_time(tmp_path: Path) -> None:
    def build(share: float) -> Path:
        calls = [("a", "a")] * int(MAX_CALLS * share)
        text = "x" * (int(MAX_HEADER_BYTES * share) - 12 * len(calls) - 1_000)
        change = {"t": 1, "kind": "deploy", "ref": "a", "diff": text}
        return recorded(tmp_path / f"{share}", calls=calls, changes=[change])

    assert_held_at_its_limit(read, build)


def test_names_that_never_come_again_are_forgotten(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recording, "MAX_NAMES", 3)
    rows = "".join(f"{it},a,m{it % 5},{it}\n" for it in range(20))
    directory = recorded(tmp_path)
    (directory / METRICS).write_bytes(gzip.compress((TIMES + rows).encode()))

    assert [it.metric for it in read(directory).points()] == [f"m{it % 5}" for it in range(20)]  # type: ignore[union-attr]


def test_too_many_in_flight_spans_are_rejected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recording, "MAX_IN_FLIGHT_BYTES", 20_000)
    span = {"service": "a", "name": "n", "trace_id": "t", "span_id": "s"}
    directory = recorded(tmp_path)

    def write(duration_ms: int) -> None:
        lines = (
            msgspec.json.encode({**span, "t": it, "duration_ms": duration_ms}) for it in range(60)
        )
        (directory / SPANS).write_bytes(gzip.compress(b"\n".join(lines)))

    write(5_000)
    assert played(directory) == 60
    write(50_000)
    with pytest.raises(Malformed, match=rf"{SPANS}:20: 20 spans are open at once"):
        played(directory)


def test_the_largest_second_of_a_buffer_is_read_in_time(tmp_path: Path) -> None:
    def build(share: float) -> Path:
        path, count = tmp_path / f"{share}.sqlite", int(MAX_PER_SECOND * share)
        body = "x" * (MAX_PIECE_BYTES // MAX_PER_SECOND - 60)
        telemetry_buffer = TelemetryBuffer(path)
        telemetry_buffer.take([MetricPoint(1.0, "a", body, it) for it in range(count)], 1_000)
        telemetry_buffer.close()
        return path

    def read_last(path: Path) -> Iterator[BufferedSecond]:
        return deque(read_buffer(path, 0, 10), maxlen=1).pop()

    assert_held_at_its_limit(read_last, build)


def test_a_second_that_decompresses_without_limit_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "tape.sqlite"
    TelemetryBuffer(path).close()
    with closing(sqlite3.connect(path)) as database, database:
        database.execute("INSERT INTO tape VALUES (1, 1, ?)", (zlib.compress(bytes(64 << 20)),))

    with pytest.raises(Malformed, match=r"tape\.sqlite.*exceeds 16777216 bytes"):
        list(read_buffer(path, 0, 10))
