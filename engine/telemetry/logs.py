"""Log tails: from bytes of a file that grows, rotates or vanishes to counted templates.

A line is one JSON object with ``level``, ``msg`` and perhaps ``exception`` (a type's name). The
service is the one whose file it is, never what the line claims. Every part that is variable by its
form is masked to a typed placeholder (``engine.telemetry.templates``), after secrets and personal
data have gone, so that no raw text reaches a decision: but whom a line blames for a failure.
The engine also keeps examples for people (``engine.telemetry.log_examples``).
"""

import os
import re
import weakref
from collections.abc import Callable, Collection
from pathlib import Path

import msgspec

from engine.telemetry.encodings import HEAD_BYTES, Letters, encoding_of
from engine.telemetry.known_causes import Sign, dependency_in, sign_in
from engine.telemetry.samples import LogSeen
from engine.telemetry.service_names import ServiceNames
from engine.telemetry.shortening import line_within, plainly
from engine.telemetry.structured import opened
from engine.telemetry.templates import steady, typed

MAX_LINE_BYTES = 65_536
"""A stack within an object is one line."""
MAX_POLL_BYTES = 256 * 1_024
"""Read at most this much in one look. Of a log that has grown by more, the first half of this and
the last are read: a burst's first line names the fault, and its end is the newest."""
MAX_TEMPLATES = 64
"""Different templates kept for one service and look."""
MAX_TEMPLATE_CHARACTERS = 120
MAX_LOOKED_AT = 2_048
"""Characters of a line that tells of trouble: its end says most."""
MAX_MASKED = 512
BEFORE_CAUSE = 40
"""Characters kept before the words that tell a cause, where a line is cut around them."""
LEVELS = frozenset({"debug", "info", "warning", "error", "critical"})
UNEASY_LEVELS = frozenset({"warning", "error", "critical"})
"""Only in lines of these do words tell a cause."""


ELSEWHERE = frozenset({"dependency-fails", "name-not-resolved"})
"""Causes that lie with whom a line names: of the fleet's own services the swarm can mend those."""


LineSink = Callable[[str, str, str, str, str], None]
"""Receives service, level, template, text and stack trace of a line, to keep examples for people."""

_ADDRESS = re.compile("<url>|<address>")


class LogLine(msgspec.Struct, frozen=True):
    """What is kept of one line."""

    level: str
    template: str


class _Raw(msgspec.Struct):
    level: str = ""
    msg: str = ""
    exception: str | None = None


_decoder = msgspec.json.Decoder(_Raw)


def mask(text: str) -> str:
    """``text`` with a typed placeholder for each variable part, on one line, cut to length."""
    masked = typed(text[: 4 * MAX_TEMPLATE_CHARACTERS])
    return " ".join(masked.split())[:MAX_TEMPLATE_CHARACTERS]


def mask_failure(text: str) -> str:
    """As ``mask``, of a line that tells of trouble: what went wrong, and where, outlives the cut."""
    masked = typed(plainly(text[:MAX_LOOKED_AT]))
    return line_within(" ".join(masked.split()), MAX_TEMPLATE_CHARACTERS)


def mask_around(text: str, words: str) -> str:
    """As ``mask_failure``, but cut so that ``words`` stay, where masking has left them in ``text``."""
    masked = mask_failure(text)
    if words in masked.lower():
        return masked
    whole = " ".join(typed(text).split())
    place = whole.lower().find(words)
    if place < 0:
        return masked
    start = whole.find(" ", max(0, place - BEFORE_CAUSE), place) + 1 or place
    return f"… {whole[start:]}"[:MAX_TEMPLATE_CHARACTERS]


def sign_of(text: str, fleet: ServiceNames) -> Sign | None:
    """What tells a cause, in a line's own words or in the fields around them; one of the ``fleet`` is none."""
    sign = sign_in(opened(text)) or sign_in(text)
    if sign is None or sign.cause not in ELSEWHERE:
        return sign
    return sign if fleet.match_host(dependency_in(text)) is None else None


def _told(text: str, sign: Sign) -> str:
    """The template of a line that tells a cause; whom it blames stays, as people need to know that."""
    template = mask_around(text, sign.words)
    host = dependency_in(text) if sign.cause in ELSEWHERE else ""
    if host and host not in template.lower():
        template = _ADDRESS.sub(lambda _: host, template, count=1)
    return template[:MAX_TEMPLATE_CHARACTERS]


class LineAssembler:
    """Joins chunks of a file to whole lines; drops and counts what is too long."""

    def __init__(self) -> None:
        self.dropped = 0
        self._rest = b""
        self._skipping = False

    def feed(self, chunk: bytes) -> list[bytes]:
        """The lines that ``chunk`` completes, without their ends."""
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
        """Forget a half line: the file is another one now, or part of it was skipped."""
        self.dropped += bool(self._rest)
        self._rest = b""
        self._skipping = mid_line


class TemplateCounter:
    """Counts lines by level and template, over all looks at one service's log."""

    def __init__(
        self,
        fleet: Collection[str] | ServiceNames = (),
        service: str = "",
        on_line: LineSink | None = None,
    ) -> None:
        """``fleet`` names its services: that one of them fails is no cause beyond repair.

        ``on_line`` receives each line, as a line of ``service``.
        """
        self._service = service
        self._on_line = on_line
        self.unreadable = 0
        self.overflowed = 0
        self._fleet = fleet if isinstance(fleet, ServiceNames) else ServiceNames(fleet)
        self._counts: dict[tuple[str, str], int] = {}
        self._causes: dict[str, str] = {}
        self._masked: dict[tuple[bool, str], tuple[str, str]] = {}

    def count(self, line: bytes) -> None:
        """Take one line in; an unreadable one, or one template too many, only raises a counter."""
        if not line.strip():
            return
        try:
            raw = _decoder.decode(line.decode(errors="replace"))
        except (msgspec.DecodeError, RecursionError):
            self.unreadable += 1
            return
        level = raw.level.lower()
        if level not in LEVELS or not raw.msg:
            self.unreadable += 1
            return
        self.add(level, f"{raw.msg} [{raw.exception}]" if raw.exception else raw.msg)

    def add(self, level: str, text: str, stack: str = "") -> None:
        """Count one line of a known level, or one template too many as such."""
        if not self._counts:
            self._causes.clear()
        template, cause = self._read(text, is_uneasy=level in UNEASY_LEVELS)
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
        """The counts by (level, template) since the last ``take``."""
        counts, self._counts = self._counts, {}
        return counts

    def seen(self, at_ms: int, service: str, *, relayed: bool = False) -> list[LogSeen]:
        """The same in the one form that lines have from here on."""
        found: list[LogSeen] = []
        for (level, template), count in self.take().items():
            cause = self.cause_of(template) if level in UNEASY_LEVELS else ""
            found.append(LogSeen(at_ms, service, level, template, count, cause, relayed))
        return found

    def cause_of(self, template: str) -> str:
        """What lines of a template that was counted or taken last tell, by its id; else empty.

        The ids are those of ``engine.telemetry.known_causes.CAUSES``.
        """
        return self._causes.get(template, "")

    def _read(self, text: str, *, is_uneasy: bool) -> tuple[str, str]:
        """The template of a line, and the cause that it tells."""
        if not is_uneasy:
            text = steady(text)  # Of the others a number may tell the cause: 503, 137.
        known = self._masked.get((is_uneasy, text))
        if known is None:
            sign = sign_of(text, self._fleet) if is_uneasy else None
            if sign is not None:
                known = _told(text, sign), sign.cause
            else:
                known = (mask_failure if is_uneasy else mask)(text), ""
            if len(self._masked) >= MAX_MASKED:
                self._masked.clear()
            self._masked[is_uneasy, text] = known
        return known


class OpenLog:
    """One open file, read on from a place; it stays readable after it was renamed or removed."""

    def __init__(self, path: Path, *, from_end: bool, offset: int = 0) -> None:
        self.lines = LineAssembler()
        self.skipped_bytes = 0
        # Without O_NONBLOCK a pipe in the place of a log would hold everything up.
        self._descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
        self.close = weakref.finalize(self, os.close, self._descriptor)
        status = os.fstat(self._descriptor)
        self._identity = (status.st_dev, status.st_ino)
        self._offset = status.st_size if from_end else offset
        self._letters: Letters | None = None
        """How it is written; None until its beginning tells."""

    def is_at(self, path: Path) -> bool:
        """Whether this is the file that ``path`` names now."""
        status = path.stat()
        return (status.st_dev, status.st_ino) == self._identity

    def is_removed(self) -> bool:
        """Whether no name leads to it any more, so that it only takes space."""
        return os.fstat(self._descriptor).st_nlink == 0

    def read(self) -> list[bytes]:
        """The whole lines that it has grown by."""
        size = os.fstat(self._descriptor).st_size
        if size < self._offset:
            self._offset = 0
            self._letters = None
            self.lines.restart(mid_line=False)
        letters = self._letters or self._known_letters()
        if letters is None:
            return []
        behind = size - self._offset
        if behind <= MAX_POLL_BYTES:
            return self._take(behind, letters)
        first = self._take(MAX_POLL_BYTES // 2, letters)
        skipped = (behind - MAX_POLL_BYTES) // letters.width * letters.width
        self.skipped_bytes += skipped
        self._offset += skipped
        self.lines.restart(mid_line=True)
        letters.restart()
        return first + self._take(MAX_POLL_BYTES // 2, letters)

    def _known_letters(self) -> Letters | None:
        encoding = encoding_of(os.pread(self._descriptor, HEAD_BYTES, 0))
        if encoding is not None:
            self._letters = Letters(encoding)
            self._offset -= self._offset % self._letters.width
        return self._letters

    def _take(self, size: int, letters: Letters) -> list[bytes]:
        chunk = os.pread(self._descriptor, size, self._offset) if size else b""
        self._offset += len(chunk)
        return self.lines.feed(letters.in_utf8(chunk)) if chunk else []


_TROUBLES: dict[type[OSError], str] = {
    FileNotFoundError: "there is no such file; is the path right?",
    PermissionError: "we may not read it; run: chmod a+r FILE",
}


def read_problem(error: OSError) -> str:
    """Return why a log cannot be read, with the fix where it is known."""
    return _TROUBLES.get(type(error), error.strerror or str(error))


class Tail:
    """Follows one file from its end, through growth, rotation, truncation and absence (a shell).

    A file that was renamed is read on until the next one is, since its writer may not have noticed.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._files: list[OpenLog] = []
        """The one before, while it is there, and the present one."""
        self._first = True
        self.trouble = ""
        """Why the file cannot be read now; empty while it can."""
        self._dropped = 0
        self._skipped_bytes = 0

    @property
    def dropped(self) -> int:
        """Lines dropped because they were too long or lost in a rotation."""
        return self._dropped + sum(file.lines.dropped for file in self._files)

    @property
    def skipped_bytes(self) -> int:
        """What was not read since the log grew by too much at once."""
        return self._skipped_bytes + sum(file.skipped_bytes for file in self._files)

    @property
    def lost(self) -> int:
        """Lines dropped, and such stretches as were skipped, each for one."""
        return self.dropped + self.skipped_bytes // MAX_LINE_BYTES

    def poll(self) -> list[bytes]:
        """The whole lines written since the last look; none while there is no file."""
        try:
            if not self._files or not self._files[-1].is_at(self._path):
                # What was written before we came belongs to nobody's window.
                self._files.append(OpenLog(self._path, from_end=self._first))
            self.trouble = ""
        except OSError as error:
            # The next look may tell otherwise.
            self.trouble = read_problem(error)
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
