"""Log lines as journald, JSON loggers and plain files write them, to records (pure).

The service is the one whose file it is, never what a line claims. Nothing here decides what may be
kept of a line: masking and redaction happen behind the door, once for all doors.
"""

import errno
import os
import re
from collections.abc import Callable
from enum import StrEnum
from typing import NamedTuple

import msgspec

from engine.telemetry.adapters.log_heads import graded, opened, seconds_of
from engine.telemetry.known_causes import cause_in, is_told_in
from engine.telemetry.levels import severity_of, stated_in, without_harmless
from engine.telemetry.loudness import has_form_of_failure
from engine.telemetry.records import MAX_BODY, LogRecord
from engine.telemetry.stacks import Part, Stack, stack_within_limit, without_frames
from engine.telemetry.structured import (
    MESSAGES,
    SYSLOG_SEVERITIES,
    fields_in,
    first_text,
    level_in,
    pairs_in,
    stack_in,
    thrown_in,
)
from engine.telemetry.templates import typed
from engine.telemetry.writers import Writers

MAX_LINE_BYTES = 65_536
"""Of a line that are read, wherever it comes from."""
MAX_SEARCHED = 1_024
"""Characters of a line in which its owner's own pattern is looked for."""
MAX_BEFORE = 256
"""Characters before an object that ends its line, at most: a pod's name, a stream's."""
TOO_LONG = "a message of more than 4,096 bytes, which journalctl shows with --all"
_TIMES = ("ts", "time", "timestamp", "t", "@timestamp", "t.$date", "@t", "asctime")
_UNEASY = frozenset(("warning", "error", "critical"))
MOST_BELOW = 32
"""Lines that belong to a head on a line of its own, at most."""
_IN_VAIN = re.compile(
    r"(?i)(?:^|: )(?:failed (?:to|with)|cannot|can't|could not|couldn't|unable to) "
)
"""Begins what did not succeed, though nobody says how bad that is."""
_BEGUN = re.compile(
    r"(?:\w{1,80}\.){0,20}[A-Z]\w{0,80}(?:Exception|Error|Throwable):(?:.{0,256}:)?$"
)
"""What was thrown, where its words begin on the next line."""
_TAGS = r"(?:\s*\[[^\[\]]{0,80}\]){0,4}\s*"
_EMPTY_RUBY_LINE = re.compile(
    rf"[WEFA], \[[^\]]{{1,60}}\]\s*(?:[A-Z]{{3,5}} )?(?:-- [\w.-]{{0,40}}:?)?{_TAGS}"
)
"""Ruby's Logger with no message. Rails starts an exception with a newline, so its text follows."""
_ONLY_TAGS = re.compile(_TAGS)
_ENDS_IN_VAIN = frozenset(
    (*(os.strerror(it).lower() for it in errno.errorcode), "not found", "command not found")
)
"""How C libraries, and Go after them, call the errors of a system; and what shells say. It stands behind a colon."""


class Format(StrEnum):
    """How a log is written."""

    JSON = "json"
    """One object a line."""
    JOURNALD = "journald"
    """``journalctl --output=json``."""
    PLAIN = "plain"
    """A time, a level and words, as most loggers print them."""


class _Said(NamedTuple):
    """What a line says."""

    at_s: float
    severity: str
    """As its logger states it; empty where it does not."""
    body: str
    trace_id: str = ""
    is_inner: bool = False
    """Whether it is indented, and so goes on with the line before it."""
    by: str = ""
    """Whose output it is, as a collector of several calls that."""
    stack: str = ""


class LogReader:
    """One log, line after line: what a line leaves unsaid, the one before it may have said.

    The frames of a stack are as bad as what they belong to, an exception or a dump that somebody asked
    for; and .NET writes the level on a line of its own, before the words.
    """

    def __init__(
        self,
        form: Format,
        service: str,
        level: str = "",
        writers: Writers | None = None,
    ) -> None:
        """``level`` is its owner's own pattern: its first group is the level, or one that is called as it is.

        Where others may write the same log, ``writers`` say whose a line is.
        """
        self.is_unclear = False
        """Whether nothing in the last line, nor its form, told how bad it is."""
        self.is_of_others = False
        """Whether the last line was somebody else's, and so none."""
        self.is_head = False
        """Whether the last line was a level alone, which the next ones have."""
        self._form = form
        self._service = service
        self._level = re.compile(level) if level else None
        self._writers = writers
        self._before = ""
        """How bad the last line was that was no part of another."""
        self._is_stated = False
        """Whether its logger said so."""
        self._below = 0
        """Lines that may still belong to the last head."""
        self._stack = Stack()
        self._begun = ""
        """What was thrown, while its words are awaited."""
        self._announced: _Said | None = None
        """An error line without a message, whose level belongs to the next line."""

    def read(self, line: bytes, now_s: float) -> LogRecord | None:
        """The record in ``line``; None where there is none. ``now_s`` dates what carries no time."""
        self.is_unclear = self.is_of_others = self.is_head = False
        text = line[:MAX_LINE_BYTES].decode(errors="replace")
        said = _READERS[self._form](text, now_s)
        is_past_logger = said is None and self._form is Format.JSON
        if is_past_logger and not text.lstrip().startswith("{"):
            said = _plain(text, now_s)
        if said is None:
            self._below = 0
            self._stack.end()
            return None
        if said.severity in _UNEASY and _EMPTY_RUBY_LINE.fullmatch(said.body):
            self._announced, self.is_head = said, True
            return None
        said = self._with_announced_level(said)
        part = self._stack.part(said.body.strip(), is_inner=said.is_inner)
        if is_past_logger and not self._tells(said, part):
            self._below = 0
            return None
        if not said.body:
            # Erlang's reports, and Db2's: ``=ERROR REPORT==== 22-Dec-2026::03:20:01 ===``.
            self._before, self._is_stated, self._below = said.severity, True, MOST_BELOW
            self.is_head = True
            return None
        service = self._service
        if self._writers is not None:
            goes_on = said.is_inner or part in (Part.FRAME, Part.THROWN)
            service = self._writers.of(said.by, goes_on=goes_on)
            if not service:
                self.is_of_others = True
                return None
        severity = said.severity
        if part is Part.BESIDE:
            return LogRecord(said.at_s, service, "info", said.body[:MAX_BODY], said.trace_id)
        if self._level is not None:
            severity = _found_by(self._level, text) or severity
        if self._begun and not severity and part is not Part.FRAME:
            said = said._replace(body=f"{self._begun} {said.body}")
        body = without_frames(said.body)[:MAX_BODY]
        self._begun = body if body.endswith(":") and _BEGUN.match(body) is not None else ""
        if severity:
            self._before, self._is_stated, self._below = severity, True, 0
        else:
            severity = self._unstated(said, part)
        stack = (said.stack or stack_within_limit(said.body)) if severity in _UNEASY else ""
        return LogRecord(said.at_s, service, severity, body, said.trace_id, stack)

    def _with_announced_level(self, said: _Said) -> _Said:
        """Give the level of an empty error line to the next line of the same process."""
        head = self._announced
        if head is None or head.by != said.by or _ONLY_TAGS.fullmatch(said.body):
            return said
        self._announced = None
        is_own_entry = said.severity and said.severity not in _UNEASY
        return said if is_own_entry else said._replace(severity=head.severity)

    def _tells(self, said: _Said, part: Part) -> bool:
        """Whether a line that is no object tells of trouble: a runtime prints its crash past the logger."""
        goes_on = self._before in _UNEASY and (said.is_inner or part is not Part.NONE)
        return (
            goes_on
            or self._begun != ""
            or said.severity in _UNEASY
            or _tells_of_failure(said.body[:MAX_BODY])
        )

    def _unstated(self, said: _Said, part: Part) -> str:
        """How bad a line is that does not say so: by what it belongs to, else by its form."""
        if part is Part.FRAME:
            return self._before or "info"
        if part is Part.THROWN:
            self._before, self._is_stated = "error", False
            return "error"
        self._below -= self._below > 0
        if (said.is_inner or self._below) and self._is_stated and self._before in _UNEASY:
            return self._before
        is_failure = _tells_of_failure(said.body[:MAX_BODY])
        self.is_unclear = not is_failure
        is_in_vain = (
            _IN_VAIN.search(said.body, 0, MAX_BEFORE) is not None
            or said.body.rpartition(": ")[2].lower() in _ENDS_IN_VAIN
        )
        severity = "error" if is_failure else "warning" if is_in_vain else "info"
        if not said.is_inner or is_failure:
            self._before, self._is_stated = severity, False
        return severity


def _tells_of_failure(body: str) -> bool:
    """Whether a line without a level tells of trouble: by its form, or because it says what is wrong."""
    line = typed(body)
    if has_form_of_failure(line):
        rest = without_harmless(body)
        return rest == body or has_form_of_failure(typed(rest))
    # What was typed may decide what it is: "retry in 20 s".
    return is_told_in(line) and bool(cause_in(body))


def read(line: bytes, form: Format, service: str, now_s: float) -> LogRecord | None:
    """The record in ``line`` by itself; None where there is none. ``now_s`` dates what carries no time."""
    return LogReader(form, service).read(line, now_s)


def objection_to_level(pattern: str) -> str:
    """Why ``pattern`` cannot find a level; empty where it can."""
    try:
        groups = re.compile(pattern).groups
    except re.error as error:
        return f"level is no regular expression: {error}"
    return "" if groups else "level has no group around the word, such as (\\w+)"


def _found_by(level: re.Pattern[str], text: str) -> str:
    """The severity that the owner's pattern finds; empty where it finds none."""
    found = level.search(text, 0, MAX_SEARCHED)
    if found is None:
        return ""
    named = next((name for name, word in found.groupdict().items() if word is not None), "")
    return severity_of(named) or severity_of(found[1] or "")


def _json(line: str, now_s: float) -> _Said | None:
    held = opened(line, now_s)
    said = _object(held.text, held.at_s)
    return said._replace(by=held.by) if said is not None and held.by else said


def _object(text: str, now_s: float) -> _Said | None:
    """What an object says; what a container's runtime wrapped is opened."""
    found = fields_in(text)
    body, thrown = first_text(found, MESSAGES), thrown_in(found)
    at = seconds_of(next((found[key] for key in _TIMES if key in found), None))
    at_s = now_s if at is None else at
    if body and "stream" in found and found.get("log") == body:
        # Each wrapping escapes the last one's quotes, so that a line's length bounds their number.
        return _plain(body, at_s)
    if not (body or thrown):
        return None
    body = f"{body} [{thrown}]" if thrown else body
    trace = found.get("trace_id", found.get("traceid"))
    trace_id = trace[:64] if isinstance(trace, str) else ""
    return _Said(at_s, severity_of(level_in(found)), body, trace_id, stack=stack_in(found))


def _journald(line: str, now_s: float) -> _Said | None:
    found = _fields(line)
    message = found.get("MESSAGE")
    if isinstance(message, list):
        message = _listed(message)
    elif message is None and "MESSAGE" in found:
        message = TOO_LONG
    if not isinstance(message, str) or not message:
        return None
    micros = found.get("__REALTIME_TIMESTAMP")
    is_dated = (
        isinstance(micros, str) and micros.isascii() and micros.isdigit() and len(micros) < 20
    )
    at_s = int(micros) / 1e6 if is_dated and isinstance(micros, str) else now_s
    priority = found.get("PRIORITY")
    known = isinstance(priority, str) and len(priority) == 1 and priority in "01234567"
    severity = SYSLOG_SEVERITIES[int(priority)] if known and isinstance(priority, str) else "info"
    # Information is what systemd calls whatever a service prints: the line itself knows better.
    said = _plain(message, at_s) if severity == "info" and message != TOO_LONG else None
    if said is None:
        return _Said(at_s, severity, message, is_inner=message[:1] in (" ", "\t"))
    # Who speaks to the journal himself means the priority that he gives.
    is_meant = found.get("_TRANSPORT", "stdout") != "stdout"
    return said._replace(
        at_s=at_s, body=message, severity=said.severity or ("info" if is_meant else "")
    )


def _listed(message: list[object]) -> str:
    """What journalctl writes as a list: the bytes of what is no UTF-8, or the texts of several fields."""
    texts = [it for it in message if isinstance(it, str)]
    if texts:
        return "\n".join(texts)
    numbers = [it for it in message if isinstance(it, int) and 0 <= it < 256]
    return bytes(numbers).decode(errors="replace") if len(numbers) == len(message) else ""


def _plain(line: str, now_s: float) -> _Said | None:
    """What a program printed: an object, pairs, or a time, a level and words."""
    text, at_s, is_inner, by, is_dated = opened(line, now_s)
    said = _object(text, at_s) if text.startswith("{") else None
    if said is not None:
        return said._replace(by=by) if by else said
    given, text = graded(text, is_dated=is_dated)
    if given and not is_dated:
        # Behind syslog's number stands what syslog writes.
        text, at_s, is_inner, by, _ = opened(text, at_s)
    if not given and "=" in text and " " in text:
        given = level_in(pairs_in(text))
    severity = severity_of(given) if given else ""
    if not severity:
        stated = stated_in(text)
        if stated is not None and stated.severity in _UNEASY:
            begun = text[:MAX_SEARCHED]
            rest = without_harmless(begun)
            calm = stated if rest == begun else stated_in(rest)
            stated = stated if calm is not None and calm.severity in _UNEASY else None
        if stated is not None:
            severity, text = stated
    if not severity and text.endswith("}"):
        held = _held(text, at_s)
        if held is not None:
            return held._replace(by=held.by or by)
    return _Said(at_s, severity, text, "", is_inner, by) if text or severity else None


def _held(text: str, at_s: float) -> _Said | None:
    """The object behind whatever a collector writes before a line; None where it states no level."""
    start = text.find('{"', 0, MAX_BEFORE)
    said = _object(text[start:], at_s) if start > 0 else None
    if said is None or not said.severity:
        return None
    return said._replace(by=text[:start].partition(" ")[0].rstrip("|:"))


_READERS: dict[Format, Callable[[str, float], _Said | None]] = {
    Format.JSON: _json,
    Format.JOURNALD: _journald,
    Format.PLAIN: _plain,
}


def _fields(line: str) -> dict[str, object]:
    try:
        return msgspec.json.decode(line, type=dict[str, object])
    except (msgspec.DecodeError, UnicodeEncodeError, RecursionError):
        return {}
