"""Export of a time range from the telemetry buffer as a recording, for use in tests.

A recording is a directory in the format that ``recording`` reads and ``lab evaluate`` replays.
It is written to a temporary directory and then renamed, so it is never incomplete.
"""

import csv
import gzip
import io
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.io.files import atomic_directory
from engine.observe.fleet.manifest import FleetStatus, Manifest
from engine.observe.telemetry.buffer import BufferedSecond, is_demo_buffer, read_buffer
from engine.observe.telemetry.recording import COLUMNS, HEADER, LOGS, METRICS, SPANS, RecordedItem
from engine.observe.telemetry.records import LogRecord, MetricKind, MetricPoint, TraceSpan

SOURCE = "recorded by Incident Commander from a live fleet"


class RecordingSummary(msgspec.Struct, frozen=True):
    """The location and record counts of an exported recording."""

    directory: Path
    points: int
    logs: int
    spans: int
    unknown: int
    """Number of records omitted because their service is not in the manifest."""


def export_recording(
    telemetry_buffer: Path,
    manifest: Manifest,
    from_s: float,
    to_s: float,
    directory: Path,
    *,
    identity: str = "",
    step_s: float = 1.0,
    licence: str = "",
) -> RecordingSummary:
    """Export a time range of the telemetry buffer file as a recording in a new directory.

    ``from_s`` and ``to_s`` are Unix seconds.

    Raises:
        Malformed: The directory exists, or the buffer is corrupt or has no metrics in that range.
    """
    if directory.exists():
        raise Malformed(f"{directory} already exists. Choose a new directory.")
    found = list(read_buffer(telemetry_buffer, from_s, to_s))
    known: set[str] = {spec.name for spec in manifest.service}
    points = _known_records(found, known, lambda piece: piece.points)
    logs = _known_records(found, known, lambda piece: piece.logs)
    spans = _known_records(found, known, lambda piece: piece.spans)
    if not points:
        raise Malformed(
            f"{telemetry_buffer}: there are no metrics between {from_s:.0f} and {to_s:.0f}"
        )
    unknown = sum(len(p.points) + len(p.logs) + len(p.spans) for p in found)
    unknown -= len(points) + len(logs) + len(spans)
    statuses = [piece.status for piece in found if piece.status is not None]
    header = {
        "id": identity or directory.name,
        "source": SOURCE,
        "licence": licence,
        "step_s": step_s,
        "start": points[0].t,
        "end": points[-1].t,
        "services": [spec.name for spec in manifest.service],
        "calls": [[c.caller, c.callee] for c in manifest.call if c.caller in known],
        "changes": _changes(statuses, points[0].t, points[-1].t),
        "counters": sorted(_counters(points)),
        "fleet": msgspec.to_builtins(_without_bindings(manifest)),
        "rehearsal": is_demo_buffer(telemetry_buffer),
    }
    with atomic_directory(directory) as scratch:
        scratch.chmod(0o700)  # The logs keep their free text.
        (scratch / HEADER).write_bytes(msgspec.json.format(msgspec.json.encode(header)) + b"\n")
        _write_metrics(scratch / METRICS, points)
        if logs:
            _write_lines(scratch / LOGS, logs)
        if spans:
            _write_lines(scratch / SPANS, spans)
    return RecordingSummary(directory, len(points), len(logs), len(spans), unknown)


def _counters(points: Sequence[RecordedItem]) -> set[str]:
    """Return the names of the metrics that their source declared as counters."""
    return {
        it.metric for it in points if isinstance(it, MetricPoint) and it.kind is MetricKind.COUNTER
    }


def _without_bindings(manifest: Manifest) -> Manifest:
    """Return the monitored part of the manifest, without resource bindings and permissions."""
    services = [replace(spec, bound="", commands=()) for spec in manifest.watched.service]
    return replace(manifest.watched, service=tuple(services))


def _known_records(
    found: Sequence[BufferedSecond],
    known: set[str],
    part: Callable[[BufferedSecond], Sequence[RecordedItem]],
) -> list[RecordedItem]:
    """Return the metrics, logs or spans of the given services, sorted by time.

    The input is the buffered telemetry, second by second, and a function that selects the record type.
    """
    records = [record for piece in found for record in part(piece) if record.service in known]
    return sorted(records, key=lambda record: record.t)


def _changes(
    statuses: Sequence[FleetStatus], start_s: float, end_s: float
) -> list[dict[str, object]]:
    """Return the releases that went live in the time range, except each service's initial one."""
    if not statuses:
        return []
    found: list[dict[str, object]] = []
    for status in statuses[-1].services:
        for before, after in zip(status.changes, status.changes[1:], strict=False):
            at_s = after.live_since_ms / 1_000
            if start_s <= at_s <= end_s:
                summary = f"{before.release} -> {after.release}"
                found.append(
                    {
                        "t": at_s,
                        "service": status.name,
                        "kind": "deploy",
                        "ref": f"{status.name}@{after.release}",
                        "summary": summary,
                    }
                )
    return sorted(found, key=lambda change: (change["t"], change["ref"]))


def _write_metrics(path: Path, points: Sequence[RecordedItem]) -> None:
    with _gzip_writer(path) as file:
        rows = csv.writer(file, lineterminator="\n")
        rows.writerow(COLUMNS)
        for point in points:
            assert isinstance(point, MetricPoint)
            rows.writerow((f"{point.t:.3f}", point.service, point.metric, f"{point.value:.10g}"))


def _write_lines(path: Path, records: Sequence[RecordedItem]) -> None:
    with _gzip_writer(path) as file:
        for record in records:
            assert isinstance(record, LogRecord | TraceSpan)
            fields = {key: value for key, value in msgspec.structs.asdict(record).items() if value}
            fields["t"] = record.t
            if isinstance(record, TraceSpan):
                fields |= {"parent_id": record.parent_id or None, "error": record.error}
                fields["duration_ms"] = record.duration_ms
                if record.failed is not None:
                    fields["failed"] = record.failed
            file.write(msgspec.json.encode(fields).decode() + "\n")


@contextmanager
def _gzip_writer(path: Path) -> Generator[io.TextIOWrapper]:
    # Omit the file name and time from the gzip header, so that the output is reproducible.
    with (
        path.open("wb") as raw,
        gzip.GzipFile("", "wb", fileobj=raw, mtime=0) as packed,
        io.TextIOWrapper(packed, encoding="utf-8", newline="") as text,
    ):
        yield text
