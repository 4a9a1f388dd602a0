"""The functions that parse raw log lines for the traffic checks, and their messages. No I/O.

Root runs them in a confined worker (``read/worker.py``). They keep no state, and every module that
they import costs memory there.
"""

import re
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate
from typing import Annotated, Protocol

import msgspec

from engine.observe.checks.traffic.declared_formats import DeclaredLog
from engine.observe.checks.traffic.formats import FormatDetector, FormatState, is_successful_request
from engine.observe.checks.traffic.log_fields import Parser, Request

MAX_BATCH_LINES, MAX_BATCH_BYTES = 1_000, 256 << 10
"""A batch of this size takes about 10 ms, and its result fits into a worker's reply."""
_ONE_PER_LINE = msgspec.Meta(max_length=MAX_BATCH_LINES)


class Runner(Protocol):
    """Calls one of this module's functions, in this process or in another."""

    def __call__[Argument, Result](
        self, function: Callable[[Argument], Result], argument: Argument, /
    ) -> Result:
        """Return ``function(argument)``, or raise ``OSError`` if there is no result."""
        ...


def run_here[Argument, Result](
    function: Callable[[Argument], Result], argument: Argument
) -> Result:
    """Call ``function`` in this process."""
    return function(argument)


class Declaration(msgspec.Struct, frozen=True):
    """A ``DeclaredLog`` in a form that can be sent."""

    patterns: list[str]
    sites: dict[str, str]
    only_site: str

    @classmethod
    def of(cls, log: DeclaredLog) -> Declaration:
        """Return the declaration of ``log``."""
        return cls([it.pattern for it in log.patterns], dict(log.sites), log.only_site)


class FileBatch(msgspec.Struct, frozen=True):
    """Lines of an access log file."""

    lines: list[bytes]
    state: FormatState
    declared: Declaration | None = None


class FileResult(msgspec.Struct, frozen=True):
    """The request in each line of a ``FileBatch``, or None."""

    requests: Annotated[list[Request | None], _ONE_PER_LINE]
    state: FormatState


class StreamBatch(msgspec.Struct, frozen=True):
    """Lines of a service's output, of which any may be access lines."""

    lines: list[bytes]
    state: FormatState
    room: int
    """The lines after this many requests are only counted."""


class StreamResult(msgspec.Struct, frozen=True):
    """The requests in a ``StreamBatch``."""

    requests: Annotated[list[Request], _ONE_PER_LINE]
    state: FormatState
    skipped: Annotated[int, msgspec.Meta(ge=0, le=MAX_BATCH_LINES)]
    successes: Annotated[list[int], _ONE_PER_LINE]
    """The positions of the lines that report nothing but a successful request."""


class JournalMessage(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The text of a journal entry, with the units that wrote it."""

    text: bytes = b""
    unit: str = ""
    user_unit: str = ""


class _JournalEntry(msgspec.Struct):
    message: str = msgspec.field(name="MESSAGE")
    unit: str = msgspec.field(name="_SYSTEMD_UNIT", default="")
    user_unit: str = msgspec.field(name="_SYSTEMD_USER_UNIT", default="")


_decode_entry = msgspec.json.Decoder(_JournalEntry).decode


def in_batches(lines: Sequence[bytes]) -> Iterator[list[bytes]]:
    """Split ``lines`` into batches. A line that exceeds a batch, and is never parsed, is emptied."""
    kept = [it if len(it) <= MAX_BATCH_BYTES else b"" for it in lines]
    offsets, start = [0, *accumulate(map(len, kept))], 0
    while start < len(kept):
        fitting = bisect_right(offsets, offsets[start] + MAX_BATCH_BYTES) - 1
        end = min(fitting, start + MAX_BATCH_LINES)
        yield kept[start:end]
        start = end


def parse_file_lines(batch: FileBatch, parser: Parser | None = None) -> FileResult:
    """Parse lines by their declared format or by ``parser``, or else by the detected format."""
    if it := batch.declared:
        parser = DeclaredLog(tuple(map(re.compile, it.patterns)), it.sites, it.only_site).parse
    detector = FormatDetector(batch.state, parser)
    requests = list(map(detector.parse, batch.lines))
    return FileResult(requests, detector.state)


def parse_stream_lines(batch: StreamBatch) -> StreamResult:
    """Find the requests among a service's lines, and the lines that its other readers do not need."""
    detector, requests, successes, skipped = FormatDetector(batch.state), list[Request](), [], 0
    for position, line in enumerate(batch.lines):
        if len(requests) >= batch.room:
            skipped += 1
            if is_successful_request(line):
                successes.append(position)
        elif (request := detector.parse(line)) is not None:
            requests.append(request)
            # An application's JSON line may report an error besides a successful request.
            if request.status < 400 and b'"err' not in line and b'"warn' not in line:
                successes.append(position)
    return StreamResult(requests, detector.state, skipped, successes)


def parse_journal_lines(lines: list[bytes]) -> Annotated[list[JournalMessage], _ONE_PER_LINE]:
    """Return the message in each line of ``journalctl --output=json``. An invalid one has no unit."""
    return list(map(_journal_message, lines))


def _journal_message(line: bytes) -> JournalMessage:
    try:
        entry = _decode_entry(line)
    except ValueError, RecursionError:
        return JournalMessage()
    return JournalMessage(entry.message.encode(), entry.unit, entry.user_unit)
