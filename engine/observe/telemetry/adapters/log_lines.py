"""Parsers for journald, JSON and plain-text log lines. No I/O.

A line belongs to the service that owns the log, whatever the line claims. Masking and redaction
happen later, in one place for all sources.
"""

import errno
import os
import re
from collections.abc import Callable
from enum import StrEnum
from typing import NamedTuple

import msgspec

from engine.observe.telemetry.adapters.log_prefixes import (
    seconds_of,
    split_level_prefix,
    unwrap_line,
)
from engine.observe.telemetry.known_causes import cause_in, reports_known_cause
from engine.observe.telemetry.levels import find_level, severity_of, without_harmless
from engine.observe.telemetry.log_fields import MAX_SOURCE_CHARS, with_source
from engine.observe.telemetry.records import MAX_BODY, LogRecord
from engine.observe.telemetry.severity import looks_like_failure
from engine.observe.telemetry.stacks import Stack, StackLineKind, truncate_stack, without_frames
from engine.observe.telemetry.structured import (
    MESSAGES,
    SYSLOG_SEVERITIES,
    exception_in,
    fields_in,
    first_text,
    level_in,
    pairs_in,
    stack_in,
)
from engine.observe.telemetry.templates import mask_variables
from engine.observe.telemetry.writers import LogWriterResolver

MAX_LINE_BYTES = 65_536
"""Maximum number of bytes parsed per line, from any source."""
MAX_SEARCHED = 1_024
"""Maximum number of characters per line that the user's level pattern is matched against."""
MAX_PREFIX_CHARACTERS = 256
"""Maximum length of a prefix, such as a pod or stream name, before a line's JSON object."""
TOO_LONG = "a message of more than 4,096 bytes, which journalctl shows with --all"
_TIMES = ("ts", "time", "timestamp", "t", "@timestamp", "t.$date", "@t", "asctime")
_PROBLEM_LEVELS = frozenset(("warning", "error", "critical"))
MAX_LINES_PER_HEADER = 32
"""Maximum number of lines that inherit the level of a header line."""
_FAILURE_PHRASE = re.compile(
    r"(?i)(?:^|: )(?:failed (?:to|with)|cannot|can't|could not|couldn't|unable to) "
)
"""Phrases that indicate a failure in a line without a level."""
_EXCEPTION_HEADER = re.compile(
    r"(?:\w{1,80}\.){0,20}[A-Z]\w{0,80}(?:Exception|Error|Throwable):(?:.{0,256}:)?$"
)
"""An exception line whose message starts on the next line."""
_USAGE_HEADER = re.compile(r"(?i)usage(?: of \S{1,200})?:(?! *\d)")
_USAGE_S = 2.0
"""A program prints its whole usage text within this time."""
_TAGS = r"(?:\s*\[[^\[\]]{0,80}\]){0,4}\s*"
_EMPTY_RUBY_LINE = re.compile(
    rf"[WEFA], \[[^\]]{{1,60}}\]\s*(?:[A-Z]{{3,5}} )?(?:-- [\w.-]{{0,40}}:?)?{_TAGS}"
)
"""Ruby's Logger with no message. Rails starts an exception with a newline, so its text follows."""
_ONLY_TAGS = re.compile(_TAGS)
_ERROR_SUFFIXES = frozenset(
    (*(os.strerror(it).lower() for it in errno.errorcode), "not found", "command not found")
)
"""System error messages from C libraries, Go and shells, which appear after a colon."""


class LogFormat(StrEnum):
    """The format of a log file."""

    JSON = "json"
    """One JSON object per line."""
    JOURNALD = "journald"
    """``journalctl --output=json``."""
    PLAIN = "plain"
    """Plain text with a timestamp, a level and a message."""


class _ParsedLine(NamedTuple):
    """The parsed fields of one log line."""

    at_s: float
    severity: str
    """The level stated by the logger, or empty."""
    body: str
    trace_id: str = ""
    is_inner: bool = False
    """Whether the line is indented, and so continues the previous line."""
    by: str = ""
    """The writer named in the collector's prefix, or empty."""
    stack: str = ""
    source: str = ""
    """The JSON object from which ``body`` was taken, or empty."""


class LogReader:
    """Stateful parser for one log, in which a line can inherit its level from earlier lines.

    Stack frames get the level of the entry they belong to, whether that is an exception or a
    requested thread dump. .NET writes the level on a separate line before the message.
    """

    def __init__(
        self,
        form: LogFormat,
        service: str,
        level: str = "",
        writers: LogWriterResolver | None = None,
    ) -> None:
        """Create a parser for the log of ``service``.

        ``level`` is an optional regular expression from the user. The level is its first group, or
        the name of a matching named group. ``writers`` assigns lines to services in a shared log.
        """
        self.is_unclear = False
        """Whether the last line's severity could not be determined from its level or its text."""
        self.is_of_others = False
        """Whether the last line was skipped because another program wrote it."""
        self.is_head = False
        """Whether the last line held only a level, which applies to the following lines."""
        self._form = form
        self._service = service
        self._level = re.compile(level) if level else None
        self._writers = writers
        self._before = ""
        """Severity of the last line that was not a continuation."""
        self._is_stated = False
        """Whether the logger stated that severity explicitly."""
        self._below = 0
        """Number of further lines that may still belong to the last header line."""
        self._stack = Stack()
        self._begun = ""
        """An exception line whose message is expected on the next line."""
        self._announced: _ParsedLine | None = None
        """An error line without a message, whose level belongs to the next line."""
        self._usage: _ParsedLine | None = None
        """The first line of the latest usage text."""

    def read(self, line: bytes, now_s: float) -> LogRecord | None:
        """Parse ``line`` into a record, or return None. ``now_s`` is the default timestamp."""
        self.is_unclear = self.is_of_others = self.is_head = False
        text = line[:MAX_LINE_BYTES].decode(errors="replace")
        parsed = _READERS[self._form](text, now_s)
        is_past_logger = parsed is None and self._form is LogFormat.JSON
        if is_past_logger and not text.lstrip().startswith("{"):
            parsed = _plain(text, now_s)
        if parsed is None:
            self._below = 0
            self._stack.end()
            return None
        if parsed.severity in _PROBLEM_LEVELS and _EMPTY_RUBY_LINE.fullmatch(parsed.body):
            self._announced, self.is_head = parsed, True
            return None
        parsed = self._with_announced_level(parsed)
        part = self._stack.part(parsed.body.strip(), is_inner=parsed.is_inner)
        is_usage = self._follow_usage(parsed) and part is StackLineKind.NONE
        if is_past_logger and not self._reports_problem(parsed, part):
            self._below = 0
            return None
        if not parsed.body:
            # Header lines of Erlang and Db2: ``=ERROR REPORT==== 22-Dec-2026::03:20:01 ===``.
            self._before, self._is_stated, self._below = parsed.severity, True, MAX_LINES_PER_HEADER
            self.is_head = True
            return None
        service = self._service
        if self._writers is not None:
            goes_on = parsed.is_inner or part in (StackLineKind.FRAME, StackLineKind.THROWN)
            service = self._writers.of(parsed.by, goes_on=goes_on)
            if not service:
                self.is_of_others = True
                return None
        severity = parsed.severity
        if is_usage or part is StackLineKind.BESIDE:
            return LogRecord(parsed.at_s, service, "info", parsed.body[:MAX_BODY], parsed.trace_id)
        if self._level is not None:
            severity = _found_by(self._level, text) or severity
        if self._begun and not severity and part is not StackLineKind.FRAME:
            parsed = parsed._replace(body=f"{self._begun} {parsed.body}")
        body = without_frames(parsed.body)[:MAX_BODY]
        self._begun = (
            body if body.endswith(":") and _EXCEPTION_HEADER.match(body) is not None else ""
        )
        if severity:
            self._before, self._is_stated, self._below = severity, True, 0
        else:
            severity = self._unstated(parsed, part)
        stack = (parsed.stack or truncate_stack(parsed.body)) if severity in _PROBLEM_LEVELS else ""
        body = with_source(body, parsed.source)
        return LogRecord(parsed.at_s, service, severity, body, parsed.trace_id, stack)

    def _follow_usage(self, line: _ParsedLine) -> bool:
        """Track usage texts, and return whether ``line`` is an indented line of one.

        An error on stderr can arrive in the middle of a usage text on stdout, so it does not end it.
        """
        if not line.is_inner and _USAGE_HEADER.match(line.body):
            self._usage = line
        head = self._usage
        if head is None or not line.is_inner:
            return False
        return head.by == line.by and abs(line.at_s - head.at_s) <= _USAGE_S

    def _with_announced_level(self, parsed: _ParsedLine) -> _ParsedLine:
        """Return a parsed log line with the level of a preceding error line that had no message.

        Rails logs an exception that way. Both lines must come from the same process.
        """
        head = self._announced
        if head is None or head.by != parsed.by or _ONLY_TAGS.fullmatch(parsed.body):
            return parsed
        self._announced = None
        is_own_entry = parsed.severity and parsed.severity not in _PROBLEM_LEVELS
        return parsed if is_own_entry else parsed._replace(severity=head.severity)

    def _reports_problem(self, parsed: _ParsedLine, part: StackLineKind) -> bool:
        """Check whether a non-JSON line in a JSON log reports a problem, such as a runtime's crash."""
        goes_on = self._before in _PROBLEM_LEVELS and (
            parsed.is_inner or part is not StackLineKind.NONE
        )
        return (
            goes_on
            or self._begun != ""
            or parsed.severity in _PROBLEM_LEVELS
            or _indicates_failure(parsed.body[:MAX_BODY])
        )

    def _unstated(self, parsed: _ParsedLine, part: StackLineKind) -> str:
        """Infer the severity of a line without a level, from the preceding entry or from its text."""
        if part is StackLineKind.FRAME:
            return self._before or "info"
        if part is StackLineKind.THROWN:
            self._before, self._is_stated = "error", False
            return "error"
        self._below -= self._below > 0
        if (parsed.is_inner or self._below) and self._is_stated and self._before in _PROBLEM_LEVELS:
            return self._before
        is_failure = _indicates_failure(parsed.body[:MAX_BODY])
        self.is_unclear = not is_failure
        is_unsuccessful = (
            _FAILURE_PHRASE.search(parsed.body, 0, MAX_PREFIX_CHARACTERS) is not None
            or parsed.body.rpartition(": ")[2].lower() in _ERROR_SUFFIXES
        )
        severity = "error" if is_failure else "warning" if is_unsuccessful else "info"
        if not parsed.is_inner or is_failure:
            self._before, self._is_stated = severity, False
        return severity


def _indicates_failure(body: str) -> bool:
    """Check whether a line without a level looks like a failure or names a known cause."""
    line = mask_variables(body)
    if looks_like_failure(line):
        rest = without_harmless(body)
        return rest == body or looks_like_failure(mask_variables(rest))
    # Match the unmasked text, because a value can matter, as in "retry in 20 s".
    return reports_known_cause(line) and bool(cause_in(body))


def read(line: bytes, form: LogFormat, service: str, now_s: float) -> LogRecord | None:
    """Parse a single line without context, or return None. ``now_s`` is the default timestamp."""
    return LogReader(form, service).read(line, now_s)


def level_pattern_error(pattern: str) -> str:
    """Return why ``pattern`` is not a valid level pattern, or an empty string if it is valid."""
    try:
        groups = re.compile(pattern).groups
    except re.error as error:
        return f"level is not a valid regular expression: {error}"
    return "" if groups else "level needs a capture group for the level word, such as (\\w+)"


def _found_by(level: re.Pattern[str], text: str) -> str:
    """Return the severity that the user's pattern finds in ``text``, or an empty string."""
    found = level.search(text, 0, MAX_SEARCHED)
    if found is None:
        return ""
    named = next((name for name, word in found.groupdict().items() if word is not None), "")
    return severity_of(named) or severity_of(found[1] or "")


def _json(line: str, now_s: float) -> _ParsedLine | None:
    held = unwrap_line(line, now_s)
    parsed = _object(held.text, held.at_s)
    return parsed._replace(by=held.by) if parsed is not None and held.by else parsed


def _object(text: str, now_s: float) -> _ParsedLine | None:
    """Parse a JSON log line, unwrapping a container runtime's envelope."""
    found = fields_in(text)
    body, thrown = first_text(found, MESSAGES), exception_in(found)
    at = seconds_of(next((found[key] for key in _TIMES if key in found), None))
    at_s = now_s if at is None else at
    if body and "stream" in found and found.get("log") == body:
        # Each envelope escapes the inner quotes, so the line length limits the recursion.
        return _plain(body, at_s)
    if not (body or thrown):
        return None
    body = f"{body} [{thrown}]" if thrown else body
    trace = found.get("trace_id", found.get("traceid"))
    trace_id = trace[:64] if isinstance(trace, str) else ""
    severity = severity_of(level_in(found))
    return _ParsedLine(at_s, severity, body, trace_id, stack=stack_in(found), source=text)


def _journald(line: str, now_s: float) -> _ParsedLine | None:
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
    # systemd labels all of a service's output as info, so parse the level from the text.
    parsed = _plain(message, at_s) if severity == "info" and message != TOO_LONG else None
    if parsed is None:
        return _ParsedLine(at_s, severity, message, is_inner=message[:1] in (" ", "\t"))
    # A program that logs to the journal directly sets the priority on purpose.
    is_meant = found.get("_TRANSPORT", "stdout") != "stdout"
    # A long JSON line is cut off later, and could then no longer be parsed.
    body = parsed.body if parsed.source and len(message) > MAX_SOURCE_CHARS else message
    return parsed._replace(
        at_s=at_s, body=body, severity=parsed.severity or ("info" if is_meant else "")
    )


def _listed(message: list[object]) -> str:
    """Decode a journalctl list value: the bytes of a non-UTF-8 message, or several field values."""
    texts = [it for it in message if isinstance(it, str)]
    if texts:
        return "\n".join(texts)
    numbers = [it for it in message if isinstance(it, int) and 0 <= it < 256]
    return bytes(numbers).decode(errors="replace") if len(numbers) == len(message) else ""


def _plain(line: str, now_s: float) -> _ParsedLine | None:
    """Parse a plain line: a JSON object, key=value pairs, or a timestamp, level and message."""
    text, at_s, is_inner, by, is_dated = unwrap_line(line, now_s)
    parsed = _object(text, at_s) if text.startswith("{") else None
    if parsed is not None:
        return parsed._replace(by=by) if by else parsed
    given, text = split_level_prefix(text, is_dated=is_dated)
    if given and not is_dated:
        # The syslog priority is followed by the usual syslog prefix.
        text, at_s, is_inner, by, _ = unwrap_line(text, at_s)
    if not given and "=" in text and " " in text:
        given = level_in(pairs_in(text))
    severity = severity_of(given) if given else ""
    if not severity:
        stated = find_level(text)
        if stated is not None and stated.severity in _PROBLEM_LEVELS:
            begun = text[:MAX_SEARCHED]
            rest = without_harmless(begun)
            calm = stated if rest == begun else find_level(rest)
            stated = stated if calm is not None and calm.severity in _PROBLEM_LEVELS else None
        if stated is not None:
            severity, text = stated
    if not severity and text.endswith("}"):
        held = _embedded_json(text, at_s)
        if held is not None:
            return held._replace(by=held.by or by)
    return _ParsedLine(at_s, severity, text, "", is_inner, by) if text or severity else None


def _embedded_json(text: str, at_s: float) -> _ParsedLine | None:
    """Parse a JSON object after an unknown prefix. Return None unless it has a level."""
    start = text.find('{"', 0, MAX_PREFIX_CHARACTERS)
    parsed = _object(text[start:], at_s) if start > 0 else None
    if parsed is None or not parsed.severity:
        return None
    return parsed._replace(by=text[:start].partition(" ")[0].rstrip("|:"))


_READERS: dict[LogFormat, Callable[[str, float], _ParsedLine | None]] = {
    LogFormat.JSON: _json,
    LogFormat.JOURNALD: _journald,
    LogFormat.PLAIN: _plain,
}


def _fields(line: str) -> dict[str, object]:
    try:
        return msgspec.json.decode(line, type=dict[str, object])
    except msgspec.DecodeError, UnicodeEncodeError, RecursionError:
        return {}
