"""Reading of this machine's history for a backtest: logs, journald and container events.

Rotated log files are included, and container events come from Docker and Kubernetes. Each source
reports how far back it goes. Nothing is modified, and an unreadable source is reported but is not
fatal.
"""

import bz2
import gzip
import lzma
import os
import subprocess
import zlib
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO, BinaryIO, Protocol

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.process.parent_watch import die_with_parent_hook
from engine.observe.platforms.tool_query import ToolQueryError, query_tool
from engine.observe.telemetry.adapters.log_lines import MAX_LINE_BYTES, LogFormat, LogReader
from engine.observe.telemetry.platform_history import PAST_EVENTS, PAST_LOGS, ContainerEventHistory
from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest.log_counts import LogLineCounter, is_rotated_file, parse_line_time_s
from engine.reports.backtest.source_coverage import SourceCoverage

MAX_LOG_BYTES = 256 << 20
"""Maximum uncompressed bytes read per log: about two million lines, or two minutes of work.

Older files are skipped.
"""
COMMAND_TIMEOUT_S = 30.0


class LineReadable(Protocol):
    """A binary stream that can be read line by line."""

    def readline(self, size: int, /) -> bytes:
        """Return the next line, or its first ``size`` bytes."""
        ...


def log_with_rotations(log: Path) -> list[Path]:
    """Return ``log`` and its rotated files, newest first.

    Raises:
        OSError: The log's directory cannot be read.
    """
    rotated = [it for it in log.parent.iterdir() if is_rotated_file(it.name, log.name)]
    times = {it: it.stat().st_mtime for it in rotated if it.is_file()}
    return [*([log] if log.is_file() else []), *sorted(times, key=times.__getitem__, reverse=True)]


def _open_log_file(part: Path) -> BinaryIO | gzip.GzipFile | lzma.LZMAFile | bz2.BZ2File:
    match part.suffix:
        case ".gz":
            return gzip.open(part, "rb")
        case ".xz":
            return lzma.open(part, "rb")
        case ".bz2":
            return bz2.open(part, "rb")
        case _:
            return part.open("rb")


def read_log(log: Path, service: str, from_s: float, tally: LogLineCounter) -> SourceCoverage:
    """Count the lines of a log and its rotated files since ``from_s``."""
    left, first_s, notes = MAX_LOG_BYTES, None, list[str]()
    try:
        parts = log_with_rotations(log)
    except OSError as error:
        return SourceCoverage(str(log), None, error.strerror or str(error))
    for part in parts:
        last_s = part.stat().st_mtime
        if last_s < from_s:
            break
        if left <= 0:
            notes.append(
                f"{part.name} and older files were skipped: the log exceeds "
                f"{MAX_LOG_BYTES >> 20} MiB"
            )
            break
        try:
            with _open_log_file(part) as file:
                size, began_s = _read(file, LogFormat.PLAIN, service, last_s, left, tally)
        except (OSError, EOFError, zlib.error, lzma.LZMAError) as error:
            notes.append(f"{part.name} cannot be read: {getattr(error, 'strerror', None) or error}")
            continue
        left -= size
        first_s = min(filter(None, (first_s, began_s)), default=None)
    if not parts:
        notes.append("there is no such file")
    elif first_s is None and not notes:
        notes.append("no line has a timestamp in the requested time range")
    return SourceCoverage(f"{log} ({service})", first_s, "; ".join(notes))


def _read(
    file: LineReadable,
    form: LogFormat,
    service: str,
    last_s: float,
    max_bytes: int,
    tally: LogLineCounter,
) -> tuple[int, float | None]:
    """Add the log lines in ``file`` to the given line counter.

    Return the number of bytes read, and the time of the first line within the backtest's time range.
    """
    reader, at_s, size, first_s = LogReader(form, service), None, 0, None
    while size < max_bytes and (line := file.readline(MAX_LINE_BYTES)):
        size += len(line)
        logged_s = parse_line_time_s(line[:256].decode(errors="replace"), last_s)
        at_s = logged_s or at_s
        record = reader.read(line, at_s or 0.0)
        if record is None:
            continue
        # The live log reader would guess a missing time zone from the current time, which is wrong
        # for old lines.
        if logged_s is not None and form is LogFormat.PLAIN:
            record = replace(record, t=logged_s)
        at_s = record.t
        if tally.add(record) and first_s is None:
            first_s = record.t
    return size, first_s


def read_journal(
    names: ServiceNames, from_s: int, to_s: int, tally: LogLineCounter, kind: str = "journald"
) -> SourceCoverage:
    """Count the lines of known services in the platform's store of logs with the name ``kind``."""
    logs = next(it for it in PAST_LOGS.all.values() if it.name == kind)
    try:
        with _stream_output(logs.listing) as file:
            sources = file.read(1 << 20).decode(errors="replace").splitlines()
        first_s, known = None, 0
        for source in sources:
            service = logs.service_of(source, names)
            if service is None:
                continue
            known += 1
            with _stream_output(logs.command(source, from_s, to_s)) as file:
                _, began_s = _read(file, logs.format, service, to_s, MAX_LOG_BYTES, tally)
            first_s = min(filter(None, (first_s, began_s)), default=None)
    except OSError as error:
        return SourceCoverage(kind, None, f"{logs.listing[0]} cannot be started: {error.strerror}")
    return SourceCoverage(kind, first_s, "" if known else logs.no_match)


@contextmanager
def _stream_output(argv: Sequence[str]) -> Generator[IO[bytes]]:
    """Run ``argv`` and yield its stdout.

    The child is killed when the context or this process ends.
    """
    process = subprocess.Popen(
        argv,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        preexec_fn=die_with_parent_hook(os.getpid()),
    )
    assert process.stdout is not None
    try:
        yield process.stdout
    finally:
        process.kill()
        process.stdout.close()
        process.wait()


async def read_container_events(
    kind: str, names: ServiceNames, from_s: int, to_s: int
) -> tuple[ContainerEventHistory, str]:
    """Return the events of the platform ``kind`` since ``from_s``, and an error text if any."""
    nothing = ContainerEventHistory([], [], None)
    events = PAST_EVENTS.all[kind]
    argv = events.command(from_s, to_s)
    try:
        answer = await query_tool(*argv, timeout_s=COMMAND_TIMEOUT_S)
        if answer.code:
            return nothing, f"{argv[0]} failed; check that this command works: {' '.join(argv[:3])}"
        return events.parse(answer.text, names), ""
    except FileNotFoundError:
        return nothing, f"{argv[0]} is not installed"
    except (ToolQueryError, Malformed) as error:
        return nothing, str(error)
