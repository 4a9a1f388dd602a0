"""Strict, lazy reader for telemetry recordings.

A recording is a directory with ``recording.json`` (the header), ``metrics.csv.gz``, and optionally
``logs.jsonl.gz`` and ``spans.jsonl.gz``. Any error raises ``Malformed`` with the file, the line and
the fix. Records are returned in the order in which a live system would receive them, so spans are
ordered by end time.
"""

import csv
import gzip
import heapq
import io
import json
import math
import zlib
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path
from typing import Annotated, NamedTuple

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_text
from engine.core.quantities import format_size
from engine.observe.fleet.manifest import Manifest, Slo
from engine.observe.telemetry.context import ChangeEvent, ExternalPage, MetricLimit
from engine.observe.telemetry.records import (
    MAX_BODY,
    LogRecord,
    MetricKind,
    MetricPoint,
    SpanKind,
    TraceSpan,
)

HEADER = "recording.json"
METRICS = "metrics.csv.gz"
LOGS = "logs.jsonl.gz"
SPANS = "spans.jsonl.gz"
COLUMNS = ["t", "service", "metric", "value"]

MAX_HEADER_BYTES = 4 << 20
"""Maximum header size: enough for 60 changes with diffs of the maximum length."""
MAX_CALLS = 100_000
_MARK_BYTES = 4
"""The length of the longest byte-order mark."""
MAX_LINE_CHARACTERS = 1 << 20
"""Maximum line length. Files may be of any size, because they are read one line at a time."""
MAX_NAMES = 100_000
"""Maximum number of cached metric names. At the limit the cache is cleared."""
MAX_IN_FLIGHT_BYTES = 1 << 30
"""Maximum memory for spans that have started but not ended: about a million spans."""
SPAN_BYTES = 1_000
"""Estimated memory per span, excluding its strings."""
MAX_SERVICES = 20_000
MAX_SPAN_MS = 7 * 24 * 3_600_000
"""Maximum span duration. A span longer than a week is an error in its source."""

RecordedItem = MetricPoint | LogRecord | TraceSpan
"""Any record that a recording can contain."""

Text = Annotated[str, msgspec.Meta(max_length=4_096)]
Name = Annotated[str, msgspec.Meta(min_length=1, max_length=512)]


class _Change(msgspec.Struct):
    t: float
    kind: Name
    ref: Name
    service: Text | None = None
    summary: Text | None = None
    files: list[Text] | None = None
    diff: str | None = None


class _Alert(msgspec.Struct):
    t: float
    service: Name
    metric: Text = ""
    summary: Text | None = None


class _Limit(msgspec.Struct):
    service: Name
    metric: Name
    limit: float
    direction: str = "above"


class _Header(msgspec.Struct):
    id: Name
    step_s: Annotated[float, msgspec.Meta(gt=0)]
    start: float
    end: float
    services: list[Name]
    calls: Annotated[list[tuple[Name, Name]], msgspec.Meta(max_length=MAX_CALLS)] = []
    alert: _Alert | None = None
    changes: list[_Change] = []
    limits: list[_Limit] = []
    counters: list[Text] = []
    fleet: Manifest | None = None
    rehearsal: bool = True
    source: Text = ""
    licence: Text = ""


class _Log(msgspec.Struct):
    t: float
    service: str
    severity: str
    body: str
    trace_id: str | None = None


class _Span(msgspec.Struct):
    t: float
    service: str
    name: str
    trace_id: str
    span_id: str
    duration_ms: Annotated[float, msgspec.Meta(ge=0, le=MAX_SPAN_MS)]
    parent_id: str | None = None
    error: bool = False
    detail: str | None = None
    kind: SpanKind = SpanKind.UNKNOWN
    peer: str = ""
    peer_names: tuple[str, ...] = ()
    failed: bool | None = None


class TelemetryRecording(msgspec.Struct, frozen=True):
    """A telemetry recording on disk, with its header. ``points`` reads its metrics, logs and spans."""

    directory: Path
    id: str
    step_s: float
    """Sampling period of the metrics, in seconds."""
    start_s: float
    end_s: float
    services: tuple[str, ...]
    calls: tuple[tuple[str, str], ...]
    """The (caller, callee) pairs. Empty if the call graph must be inferred from the spans."""
    page: ExternalPage | None
    changes: tuple[ChangeEvent, ...]
    """The changes, in chronological order."""
    limits: tuple[MetricLimit, ...]
    slo: Slo | None = None
    """The SLO, if the caller sets one for the replay. It is not stored in the files."""
    counters: frozenset[str] = frozenset()
    """The metrics that the recording declares as counters."""
    fleet: Manifest | None = None
    """The monitored fleet's manifest, if the recording was exported from a live instance."""
    is_rehearsal: bool = True
    """Whether it is the demo fleet, whose agents receive less telemetry than is recorded."""

    def points(self) -> Iterator[RecordedItem]:
        """Return a lazy iterator over the recording's metrics, logs and spans, in order of arrival.

        Raises:
            Malformed: A file is corrupt or invalid. The message names the file and the line.
        """
        known = {name: name for name in self.services}
        streams: list[Iterator[RecordedItem]] = [
            _samples(self.directory / METRICS, known, self.counters)
        ]
        if (self.directory / LOGS).exists():
            streams.append(_logs(self.directory / LOGS, known))
        if (self.directory / SPANS).exists():
            streams.append(_by_end(_spans(self.directory / SPANS, known), self.directory / SPANS))
        return heapq.merge(*streams, key=known_at_s) if len(streams) > 1 else streams[0]


def find(directory: Path) -> list[Path]:
    """Return the sorted directories of all recordings in or below the given directory.

    Raises:
        Malformed: There is no recording.
    """
    if not directory.is_dir():
        raise Malformed(
            f"{directory}: no such directory. Pass a directory that contains recordings."
        )
    found = sorted(path.parent for path in directory.rglob(HEADER))
    if not found:
        raise Malformed(
            f"{directory}: no {HEADER} found in it or its subdirectories. Pass a directory that "
            "contains recordings."
        )
    return found


def read(directory: Path) -> TelemetryRecording:
    """Read and validate the header of the recording in the given directory.

    Raises:
        Malformed: The header or the metrics file is missing, or the header is invalid.
    """
    path = directory / HEADER
    try:
        text = read_bounded_text(
            path, MAX_HEADER_BYTES, "remove entries that the recording's other files do not use"
        )
        header = msgspec.json.decode(text, type=_Header)
    except OSError as error:
        raise Malformed(f"{path}: cannot be read: {error.strerror}; record it again") from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(
            f"{path}: {error}; see docs/reference/recordings.md for the format"
        ) from None
    objection = _header_error(header)
    if objection:
        raise Malformed(f"{path}: {objection}")
    if not (directory / METRICS).exists():
        raise Malformed(f"{directory / METRICS} is missing; every recording needs metrics")
    return _recording(directory, header)


def _header_error(header: _Header) -> str:
    times = [header.start, header.end, *(change.t for change in header.changes)]
    if header.alert is not None:
        times.append(header.alert.t)
    if not all(map(_is_time, times)) or not math.isfinite(header.step_s):
        return "a time is invalid; use Unix seconds"
    if header.end < header.start:
        return f"the end ({header.end}) is before the start ({header.start}); swap them"
    names = set(header.services)
    if not names or len(header.services) > MAX_SERVICES:
        return (
            f"{len(header.services)} services are listed, but a recording must have 1 to "
            f"{MAX_SERVICES}"
        )
    if len(names) < len(header.services):
        return "a service is listed twice in 'services'; remove one"
    for caller, callee in header.calls:
        for name in (caller, callee):
            if name not in names:
                return f"a call refers to {name!r}, which is not in 'services'; add it there"
    if header.fleet is not None:
        watched = {str(spec.name) for spec in header.fleet.service}
        if watched != names or any(call.callee not in names for call in header.fleet.call):
            return "'fleet' and 'services' list different services; record it again"
    if any(limit.direction not in ("above", "below") for limit in header.limits):
        return "the direction of a limit must be 'above' or 'below'"
    return ""


def _is_time(value: float) -> bool:
    return math.isfinite(value) and abs(value) < 1e12


def _recording(directory: Path, header: _Header) -> TelemetryRecording:
    alert = header.alert
    changes = [
        ChangeEvent(
            at_s=change.t,
            kind=change.kind,
            ref=change.ref,
            service=change.service or "",
            summary=change.summary or "",
            files=tuple(change.files or ()),
            diff=change.diff or "",
        )
        for change in header.changes
    ]
    return TelemetryRecording(
        directory=directory,
        id=header.id,
        step_s=header.step_s,
        start_s=header.start,
        end_s=header.end,
        services=tuple(header.services),
        calls=tuple(dict.fromkeys(header.calls)),
        page=None
        if alert is None
        else ExternalPage(alert.t, alert.service, alert.metric, alert.summary or ""),
        changes=tuple(sorted(changes, key=lambda change: change.at_s)),
        limits=tuple(
            MetricLimit(limit.service, limit.metric, limit.limit, limit.direction == "above")
            for limit in header.limits
        ),
        counters=frozenset(header.counters),
        fleet=header.fleet,
        is_rehearsal=header.rehearsal,
    )


# --- Line-by-line readers -------------------------------------------------------------------------


class _FileLine(NamedTuple):
    """A file and line number, for error messages."""

    path: Path
    number: int

    def wrong(self, what: str) -> Malformed:
        """Return an error for this line, with the problem and the fix."""
        return Malformed(f"{self.path}:{self.number}: {what}; correct or remove the line")


def _lines(path: Path) -> Iterator[str]:
    """Yield the lines of a gzipped text file, including their line endings."""
    number = 0
    try:
        with gzip.open(path) as packed:
            encoding = json.detect_encoding(packed.peek(_MARK_BYTES))
            file = io.TextIOWrapper(packed, encoding=encoding, newline="")
            while line := file.readline(MAX_LINE_CHARACTERS):
                number += 1
                if len(line) == MAX_LINE_CHARACTERS and not line.endswith("\n"):
                    raise _FileLine(path, number).wrong(
                        f"the line exceeds {MAX_LINE_CHARACTERS} characters"
                    )
                yield line.removeprefix("\ufeff") if number == 1 else line
    except (OSError, EOFError, zlib.error) as error:
        raise Malformed(f"{path}: after line {number}: {error}; compress the file again") from None
    except UnicodeDecodeError:
        raise _FileLine(path, number + 1).wrong("invalid UTF-8") from None


def _samples(path: Path, known: dict[str, str], counters: Collection[str]) -> Iterator[MetricPoint]:
    """Yield the metric samples of a recording, given the recording's service names."""
    rows = csv.reader(_lines(path), strict=True)
    metrics: dict[str, str] = {}
    last_s = -math.inf
    try:
        if next(rows, None) != COLUMNS:
            raise _FileLine(path, 1).wrong(f"the header is not {','.join(COLUMNS)}")
        for row in rows:
            try:
                written, service, metric, number = row
                at_s, value = float(written), float(number)
            except ValueError:
                raise _FileLine(path, rows.line_num).wrong(
                    "expected a time, a service, a metric and a number"
                ) from None
            if not last_s <= at_s < 1e12 or not math.isfinite(value) or not metric:
                raise _FileLine(path, rows.line_num).wrong(
                    "the times are not in ascending order"
                    if at_s < last_s
                    else "a number is invalid, or the metric name is empty"
                )
            last_s = at_s
            if service not in known:
                raise _FileLine(path, rows.line_num).wrong(
                    f"{service!r} is not among the recording's services"
                )
            if len(metrics) == MAX_NAMES:
                metrics.clear()
            # Share one string object per name to save memory.
            kind = MetricKind.COUNTER if metric in counters else MetricKind.GAUGE
            yield MetricPoint(at_s, known[service], metrics.setdefault(metric, metric), value, kind)
    except csv.Error as error:
        raise _FileLine(path, rows.line_num).wrong(str(error)) from None


def _records(path: Path, kind: type[_Log] | type[_Span], known: dict[str, str]) -> Iterator[object]:
    decoder = msgspec.json.Decoder(kind)
    last_s = -math.inf
    for number, line in enumerate(_lines(path), start=1):
        try:
            record = decoder.decode(line)
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise _FileLine(path, number).wrong(str(error)) from None
        if not last_s <= record.t < 1e12:
            raise _FileLine(path, number).wrong("the times are not in ascending order")
        if record.service not in known:
            raise _FileLine(path, number).wrong(
                f"{record.service!r} is not among the recording's services"
            )
        last_s = record.t
        yield record


def _logs(path: Path, known: dict[str, str]) -> Iterator[LogRecord]:
    for raw in _records(path, _Log, known):
        assert isinstance(raw, _Log)
        yield LogRecord(
            raw.t, known[raw.service], raw.severity, raw.body[:MAX_BODY], raw.trace_id or ""
        )


def _spans(path: Path, known: dict[str, str]) -> Iterator[TraceSpan]:
    for raw in _records(path, _Span, known):
        assert isinstance(raw, _Span)
        yield TraceSpan(
            t=raw.t,
            service=known[raw.service],
            name=raw.name,
            trace_id=raw.trace_id,
            span_id=raw.span_id,
            parent_id=raw.parent_id or "",
            duration_ms=raw.duration_ms,
            error=raw.error,
            detail=raw.detail or "",
            kind=raw.kind,
            peer=raw.peer,
            peer_names=raw.peer_names,
            failed=raw.failed,
        )


def known_at_s(record: RecordedItem) -> float:
    """Return when a record could first be received: a span's end time, otherwise its timestamp."""
    return record.end_s if isinstance(record, TraceSpan) else record.t


def _by_end(spans: Iterable[TraceSpan], path: Path) -> Iterator[TraceSpan]:
    """Yield spans that are sorted by start time in order of end time, as a live system emits them."""
    open_spans: list[tuple[float, int, TraceSpan]] = []
    size = 0
    for index, span in enumerate(spans):
        while open_spans and open_spans[0][0] <= span.t:
            ended = heapq.heappop(open_spans)[2]
            size -= _size_of(ended)
            yield ended
        heapq.heappush(open_spans, (span.end_s, index, span))
        size += _size_of(span)
        if size > MAX_IN_FLIGHT_BYTES:
            raise _FileLine(path, index + 1).wrong(
                f"{len(open_spans)} spans are open at once and need more than "
                f"{format_size(MAX_IN_FLIGHT_BYTES)}"
            )
    while open_spans:
        yield heapq.heappop(open_spans)[2]


def _size_of(span: TraceSpan) -> int:
    texts = (span.name, span.trace_id, span.span_id, span.parent_id, span.detail, span.peer)
    return SPAN_BYTES + sum(map(len, texts)) + sum(map(len, span.peer_names))
