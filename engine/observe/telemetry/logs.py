"""Tailing of log files, and counting of their lines by template.

A line is a JSON object with ``level``, ``msg`` and optionally ``exception`` (a type name). It
belongs to the service that owns the file, whatever the line claims. Secrets and personal data are
removed, then variable parts are masked with typed placeholders (``engine.observe.telemetry.templates``). No
raw text reaches a decision, except the host that a line blames for a failure. The engine also keeps
examples for people (``engine.observe.telemetry.log_examples``).
"""

import os
import re
import weakref
from collections.abc import Callable, Collection
from pathlib import Path

import msgspec

from engine.core.truncate import truncate_log_line, unwrap_upstream_error
from engine.observe.telemetry.encodings import HEAD_BYTES, Utf8Transcoder
from engine.observe.telemetry.external_causes import with_external
from engine.observe.telemetry.known_causes import CAUSES, CauseMatch, dependency_in, match_cause
from engine.observe.telemetry.log_fields import with_source
from engine.observe.telemetry.samples import LogObservation
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.structured import structured_message
from engine.observe.telemetry.templates import mask_variables, normalize_numbers

MAX_LINE_BYTES = 65_536
"""Maximum line length. It is large because a JSON line can contain a whole stack trace."""
MAX_POLL_BYTES = 256 * 1_024
"""Maximum number of bytes read per poll.

If a log has grown by more, half is read from the start and half from the end: a burst's first line
names the fault, and its last is the newest.
"""
MAX_TEMPLATES = 64
"""Maximum number of distinct templates per service and poll."""
MAX_TEMPLATE_CHARACTERS = 120
MAX_FAILURE_CHARACTERS = 2_048
"""Maximum number of characters examined in an error line, whose end is often most informative."""
MAX_MASKED = 512
BEFORE_CAUSE = 40
"""Number of characters kept before a matched cause when a line is shortened around it."""
LEVELS = frozenset({"debug", "info", "warning", "error", "critical"})
PROBLEM_LEVELS = frozenset({"warning", "error", "critical"})
"""The levels of the lines that are searched for known causes."""


DEPENDENCY_CAUSES = frozenset({"dependency-fails", "name-not-resolved", "resolver-fails"})
"""Causes that lie in the host that the line names. The swarm can fix them if that is a fleet service."""


LineSink = Callable[[str, str, str, str, str], None]
"""Callback for log examples. Receives a line's service, level, template, text and stack trace."""

_ADDRESS = re.compile("<url>|<address>")


class LogLine(msgspec.Struct, frozen=True):
    """The level and template of one log line."""

    level: str
    template: str


class _Raw(msgspec.Struct):
    level: str = ""
    msg: str = ""
    exception: str | None = None


_decoder = msgspec.json.Decoder(_Raw)


def mask(text: str) -> str:
    """Return ``text`` as a one-line, length-limited template with typed placeholders."""
    masked = mask_variables(text[: 4 * MAX_TEMPLATE_CHARACTERS])
    return " ".join(masked.split())[:MAX_TEMPLATE_CHARACTERS]


def mask_failure(text: str) -> str:
    """Return the template of an error line, shortened so that the error and its location remain."""
    masked = mask_variables(unwrap_upstream_error(text[:MAX_FAILURE_CHARACTERS]))
    return truncate_log_line(" ".join(masked.split()), MAX_TEMPLATE_CHARACTERS)


def mask_around(text: str, words: str) -> str:
    """Return the template of an error log line, shortened around the given phrase.

    The phrase is kept unless masking replaced it with a placeholder.
    """
    masked = mask_failure(text)
    if words in masked.lower():
        return masked
    whole = " ".join(mask_variables(text).split())
    position = whole.lower().find(words)
    if position < 0:
        return masked
    start = whole.find(" ", max(0, position - BEFORE_CAUSE), position) + 1 or position
    return f"… {whole[start:]}"[:MAX_TEMPLATE_CHARACTERS]


def match_line_cause(text: str, fleet: ServiceNames) -> CauseMatch | None:
    """Return the known failure cause, such as a full disk, that the log line ``text`` reports.

    Return None if there is none, or if the line blames one of the monitored services in ``fleet``.
    """
    sign = match_cause(structured_message(text)) or match_cause(text)
    if sign is None or sign.cause not in DEPENDENCY_CAUSES:
        return sign
    return sign if fleet.match_host(dependency_in(text)) is None else None


def _cause_template(text: str, sign: CauseMatch, external: str) -> str:
    """Return the template of a line with a known cause, keeping the blamed host unmasked."""
    template = mask_around(text, sign.words)
    # With its host, a routine error about each of many hosts would be a new line.
    is_named = sign.cause in DEPENDENCY_CAUSES and not CAUSES[sign.cause].may_be_routine
    host = dependency_in(text) if is_named and not external else ""
    if host and host not in template.lower():
        template = _ADDRESS.sub(lambda _: host, template, count=1)
    return with_external(template[:MAX_TEMPLATE_CHARACTERS], external)


class LineAssembler:
    """Assembles chunks of bytes into lines. Lines that are too long are dropped and counted."""

    def __init__(self) -> None:
        self.dropped = 0
        self._rest = b""
        self._skipping = False

    def feed(self, chunk: bytes) -> list[bytes]:
        """Add the bytes in ``chunk``, and return the lines that are now complete, without newlines."""
        *whole, rest = (self._rest + chunk).split(b"\n")
        if self._skipping and whole:
            whole.pop(0)
            self._skipping = False
        kept = [line for line in whole if len(line) <= MAX_LINE_BYTES]
        self.dropped += len(whole) - len(kept)
        if self._skipping or len(rest) > MAX_LINE_BYTES:
            self.dropped += not self._skipping
            self._skipping, rest = True, b""
        self._rest = rest
        return kept

    def restart(self, *, mid_line: bool) -> None:
        """Discard any partial line, after the file was replaced or part of it was skipped."""
        self.dropped += bool(self._rest)
        self._rest = b""
        self._skipping = mid_line


class TemplateCounter:
    """Counts the lines of one service's log by level and template."""

    def __init__(
        self,
        fleet: Collection[str] | ServiceNames = (),
        service: str = "",
        on_line: LineSink | None = None,
    ) -> None:
        """Create a counter for the log of ``service``. ``on_line`` also receives each line.

        ``fleet`` lists the monitored services, whose failures do not count as external causes.
        """
        self._service = service
        self._on_line = on_line
        self.unreadable = 0
        self.overflowed = 0
        self._fleet = fleet if isinstance(fleet, ServiceNames) else ServiceNames(fleet)
        self._counts: dict[tuple[str, str], int] = {}
        self._causes: dict[str, str] = {}
        self._masked: dict[tuple[bool, str], tuple[str, str]] = {}
        self._externals = self._fleet.externals
        """The external dependencies with which the lines in ``_masked`` were read."""

    def count(self, line: bytes) -> None:
        """Parse and count one JSON line. An unparsable line only increments ``unreadable``."""
        if not line.strip():
            return
        try:
            raw = _decoder.decode(source := line.decode(errors="replace"))
        except msgspec.DecodeError, RecursionError:
            self.unreadable += 1
            return
        level = raw.level.lower()
        if level not in LEVELS or not raw.msg:
            self.unreadable += 1
            return
        text = f"{raw.msg} [{raw.exception}]" if raw.exception else raw.msg
        self.add(level, text if self._on_line is None else with_source(text, source))

    def add(self, level: str, text: str, stack: str = "") -> None:
        """Count one parsed log line under its level and template.

        Once there are ``MAX_TEMPLATES`` templates, a line with a new one only increments ``overflowed``.
        """
        if not self._counts:
            self._causes.clear()
        template, cause = self._read(text, is_uneasy=level in PROBLEM_LEVELS)
        if self._on_line is not None:
            self._on_line(self._service, level, template, text, stack)
        key = (level, template)
        if key not in self._counts and len(self._counts) >= MAX_TEMPLATES:
            self.overflowed += 1
            return
        self._counts[key] = self._counts.get(key, 0) + 1
        if cause:
            self._causes[template] = cause

    def take(self) -> dict[tuple[str, str], int]:
        """Return the number of log lines for each (level, template) pair, and reset the counts."""
        counts, self._counts = self._counts, {}
        return counts

    def seen(self, at_ms: int, service: str, *, relayed: bool = False) -> list[LogObservation]:
        """Return one observation per log template with its number of lines, and reset the counts."""
        found: list[LogObservation] = []
        for (level, template), count in self.take().items():
            cause = self.cause_of(template) if level in PROBLEM_LEVELS else ""
            found.append(LogObservation(at_ms, service, level, template, count, cause, relayed))
        return found

    def cause_of(self, template: str) -> str:
        """Return the ID of the known cause of a recently counted template, or an empty string.

        The IDs are the keys of ``engine.observe.telemetry.known_causes.CAUSES``.
        """
        return self._causes.get(template, "")

    def _read(self, text: str, *, is_uneasy: bool) -> tuple[str, str]:
        """Return a line's template and the ID of its known cause, if any."""
        if not is_uneasy:
            text = normalize_numbers(
                text
            )  # In warnings and errors, numbers such as 503 or 137 may identify the cause.
        if self._externals is not self._fleet.externals:
            self._externals = self._fleet.externals
            self._masked.clear()
        known = self._masked.get((is_uneasy, text))
        if known is None:
            sign = match_line_cause(text, self._fleet) if is_uneasy else None
            if sign is not None:
                external = self._externals.blamed_by(text, sign.cause, self._service)
                known = _cause_template(text, sign, external), sign.cause
            else:
                known = (mask_failure if is_uneasy else mask)(text), ""
            if len(self._masked) >= MAX_MASKED:
                self._masked.clear()
            self._masked[is_uneasy, text] = known
        return known


FileOpener = Callable[[Path], int]
"""Opens a file for reading, and returns its descriptor."""


def open_log_file(path: Path) -> int:
    """Open a log file. Without ``O_NONBLOCK``, a named pipe at this path would block the process."""
    return os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)


class OpenLog:
    """An open log file with a read offset. It stays readable after a rename or deletion."""

    def __init__(
        self, path: Path, *, from_end: bool, offset: int = 0, opener: FileOpener = open_log_file
    ) -> None:
        self.lines = LineAssembler()
        self.skipped_bytes = 0
        self._descriptor = opener(path)
        self.close = weakref.finalize(self, os.close, self._descriptor)
        status = os.fstat(self._descriptor)
        self._identity = (status.st_dev, status.st_ino)
        self._offset = status.st_size if from_end else offset
        self._transcoder: Utf8Transcoder | None = None
        """Converter for the file's encoding, or None until the file can have a byte-order mark."""

    def is_at(self, path: Path) -> bool:
        """Check whether ``path`` still refers to this file."""
        status = path.stat()
        return (status.st_dev, status.st_ino) == self._identity

    def is_removed(self) -> bool:
        """Check whether the file has been deleted, so that keeping it open only uses disk space."""
        return os.fstat(self._descriptor).st_nlink == 0

    def read(self) -> list[bytes]:
        """Return the complete lines added since the last read."""
        size = os.fstat(self._descriptor).st_size
        if size < self._offset:
            self._offset = 0
            self._transcoder = None
            self.lines.restart(mid_line=False)
        transcoder = self._transcoder or self._detect_transcoder()
        if transcoder is None:
            return []
        behind = size - self._offset
        if behind <= MAX_POLL_BYTES:
            return self._take(behind, transcoder)
        first = self._take(MAX_POLL_BYTES // 2, transcoder)
        skipped = (behind - MAX_POLL_BYTES) // transcoder.width * transcoder.width
        self.skipped_bytes += skipped
        self._offset += skipped
        self.lines.restart(mid_line=True)
        transcoder.restart()
        return first + self._take(MAX_POLL_BYTES // 2, transcoder)

    def _detect_transcoder(self) -> Utf8Transcoder | None:
        head = os.pread(self._descriptor, HEAD_BYTES, 0)
        if len(head) == HEAD_BYTES or b"\n" in head[1:]:  # A whole line can be shorter than that.
            self._transcoder = Utf8Transcoder(head)
            self._offset -= self._offset % self._transcoder.width
        return self._transcoder

    def _take(self, size: int, transcoder: Utf8Transcoder) -> list[bytes]:
        chunk = os.pread(self._descriptor, size, self._offset) if size else b""
        self._offset += len(chunk)
        return self.lines.feed(transcoder.in_utf8(chunk)) if chunk else []


_READ_ERROR_HINTS: dict[type[OSError], str] = {
    FileNotFoundError: "no such file; check the path",
    PermissionError: "permission denied; after `connect --install` as root, the actuator reads it",
}


def read_problem(error: OSError) -> str:
    """Return why a log cannot be read, with the fix where it is known."""
    return _READ_ERROR_HINTS.get(type(error), error.strerror or str(error))


class Tail:
    """Follows one file from its end, and handles rotation, truncation and a missing file.

    A renamed file is still read until the next rotation, because its writer may not have reopened
    the log yet.
    """

    def __init__(self, path: Path, opener: FileOpener = open_log_file) -> None:
        self._path = path
        self._opener = opener
        self._files: list[OpenLog] = []
        """The previous file, if it still exists, and the current file."""
        self._first = True
        self.problem = ""
        """Why the file cannot currently be read, or an empty string."""
        self._dropped = 0
        self._skipped_bytes = 0

    @property
    def dropped(self) -> int:
        """Number of lines dropped because they were too long or were cut by a rotation."""
        return self._dropped + sum(file.lines.dropped for file in self._files)

    @property
    def skipped_bytes(self) -> int:
        """Number of bytes skipped because the log grew too fast."""
        return self._skipped_bytes + sum(file.skipped_bytes for file in self._files)

    @property
    def lost(self) -> int:
        """Estimated number of lost log lines: those dropped, plus one for each 64 KiB that was skipped."""
        return self.dropped + self.skipped_bytes // MAX_LINE_BYTES

    def poll(self) -> list[bytes]:
        """Return the complete lines written since the last poll, or none if the file is missing."""
        try:
            if not self._files or not self._files[-1].is_at(self._path):
                # Skip lines written before the first poll.
                self._files.append(OpenLog(self._path, from_end=self._first, opener=self._opener))
            self.problem = ""
        except OSError as error:
            # The next poll tries again.
            self.problem = read_problem(error)
        self._first = False
        found: list[bytes] = []
        for file in tuple(self._files):
            try:
                found += file.read()
                is_over = file.is_removed() or file not in self._files[-2:]
            except OSError:
                is_over = True
            if is_over:
                self._leave(file)
        return found

    def _leave(self, file: OpenLog) -> None:
        file.lines.restart(mid_line=False)
        self._dropped += file.lines.dropped
        self._skipped_bytes += file.skipped_bytes
        self._files.remove(file)
        file.close()
