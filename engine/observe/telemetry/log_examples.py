"""The newest real line for each log template, with its stack trace. No I/O.

Examples are for people. Only templates enter the ledger, a decision or a language model's prompt.
Lines are held in memory as they were written and are redacted when they are read, because a
failing service may log thousands of lines for each one that an incident cites.
"""

import re
from collections import deque
from typing import NamedTuple

import msgspec

from engine.core.redaction import redact_example
from engine.core.truncate import truncate_middle
from engine.observe.telemetry.records import MAX_BODY
from engine.observe.telemetry.severity import is_frame, names_exception

MAX_TEMPLATES = 128
"""Maximum number of templates per service. The least recently logged one is dropped."""
MAX_SERVICES = 256
MAX_LINE = 600
"""Maximum length of an example's line, after redaction."""
MAX_FRAME = 240
"""Maximum length of one stack trace line, after redaction."""
MAX_RAW_FRAME = 400
HALF_TRACE = 15
"""Lines kept at each end of a stack trace. Python names the failing code last, others first."""
MAX_GAP = 8
"""Number of unrelated lines, such as those of other threads, after which a trace is complete."""
SETTLE_MS = 2_000
"""For this long after a line, the rest of its trace may still be unread."""
BURST_GAP_MS = 300_000
"""After a pause this long, a template counts as new again."""
OMITTED = "…"
_FAILURE_LEVELS = frozenset({"warning", "error", "critical"})
_PYTHON_HEAD = "Traceback (most recent call last):"
_TAGS = re.compile(r"(?:\[[^\[\]]{0,80}\]\s*){0,4}")
"""Bracketed tags, such as the request ID that Rails puts before each line."""
_OTHER_FRAME = re.compile(
    # Ruby as Rails prints it; PHP; Go; Rust.
    r"(?:\S{1,80} \([\w.]{1,20}\) )?\S{1,300}:\d+(?::in |$)"
    r"|#\d+ (?:/|\{main\}|\[internal)|(?:PHP )?Stack trace:$|\[stacktrace\]$|thrown in /"
    r"|\S{1,300}\.go:\d+(?: \+0x|$)|created by \S+|[\w./*()-]{1,200}\.[\w.]{1,100}\((?:0x|\{|\.\.\.|\))"
    r"|\d{1,3}: \S{1,200}::"
)
_CHAINED = re.compile(
    r"Caused by|Suppressed: |---> |During handling of the above|The above exception was"
)


class LogExample(msgspec.Struct, frozen=True, kw_only=True):
    """A real log line and its stack trace, without secrets and personal data."""

    service: str
    template: str
    at_ms: int
    """When the engine read the line, in Unix milliseconds."""
    line: str
    trace: tuple[str, ...] = ()
    is_cited: bool = True
    """Whether a diagnosis cites the template. If not, the engine selected the line itself."""


def _without_tags(line: str) -> str:
    return line if line == "[stacktrace]" else _TAGS.sub("", line, count=1)


def _is_frame(line: str) -> bool:
    return is_frame(line) or _OTHER_FRAME.match(line) is not None


def is_part_of_trace(text: str) -> bool:
    """Check whether a log line is the header or a frame of a stack trace."""
    line = _without_tags(text.strip())
    return line.endswith(_PYTHON_HEAD) or _is_frame(line) or _CHAINED.match(line) is not None


class _Event:
    """The log lines that one failure produced: a message, exceptions and stack frames."""

    def __init__(self, first: str) -> None:
        self.first = first
        self.has_frames = False
        self.is_in_python = False
        """Whether a Python traceback has started and its exception line has not yet arrived."""
        self.is_chained = False
        """Whether the last line announced another traceback."""
        self.gap = 0
        self._head: list[str] = []
        self._tail: deque[str] = deque(maxlen=HALF_TRACE)
        self._count = 0

    def append(self, line: str) -> None:
        if len(line) > MAX_RAW_FRAME:
            # Cut at a space: a truncated token would escape redaction.
            line = f"{line[:MAX_RAW_FRAME].rpartition(' ')[0]} {OMITTED}"
        (self._head if len(self._head) < HALF_TRACE else self._tail).append(line)
        self._count += 1
        self.gap = 0

    @property
    def lines(self) -> list[str]:
        omitted = [OMITTED] if self._count > 2 * HALF_TRACE else []
        return [*self._head, *omitted, *self._tail]

    def takes(self, line: str, *, is_failure: bool) -> bool:
        """Check whether the log ``line`` continues this failure's stack trace, and track its state."""
        was_chained, self.is_chained = self.is_chained, _CHAINED.match(line) is not None
        if line.endswith(_PYTHON_HEAD):
            self.is_in_python = was_chained or not (self.has_frames or self.gap)
            return self.is_in_python
        if _is_frame(line):
            self.has_frames = True
            return True
        if self.is_in_python:
            # Source lines have no level. The exception ends the traceback.
            self.is_in_python = not is_failure and self.gap == 0
            return self.gap == 0
        if self.is_chained:
            return True
        is_first_exception = is_failure and self._count == self.gap == 0
        return is_first_exception and names_exception(line) and not names_exception(self.first)


class _Occurrence(NamedTuple):
    """One log line that matched a template, with the stack trace that it belongs to."""

    at_ms: int
    text: str
    event: _Event
    trace: list[str] | None
    """The traceback that ends with this line. None if the trace follows the line."""
    is_error: bool
    first_ms: int
    """Since when the template has been logged without a pause of ``BURST_GAP_MS``."""


class RecentExamples:
    """Keeps the newest real log line for each warning or error template of each service."""

    def __init__(self) -> None:
        self._newest: dict[str, dict[str, tuple[_Occurrence, ...]]] = {}
        """The last two occurrences, newest first, by service and template."""
        self._events: dict[str, _Event] = {}

    def forget(self, service: str) -> None:
        """Drop the lines of a service that has left the fleet."""
        self._newest.pop(service, None)
        self._events.pop(service, None)

    def add(
        self, service: str, level: str, template: str, text: str, stack: str, at_ms: int
    ) -> None:
        """Record one log line. ``stack`` is the stack trace that came in the same record, if any."""
        is_failure = level in _FAILURE_LEVELS
        event = self._events.get(service)
        if event is None and not is_failure:
            return
        if service not in self._newest and len(self._newest) >= MAX_SERVICES:
            return
        text = text[:MAX_BODY]
        traceback = event if event is not None and event.is_in_python else None
        if is_failure and (stack or "\n" in text):
            event = _Event(text)
            for line in (stack or text).splitlines():
                if line.strip(" \t^~"):
                    event.append(line.strip())
            self._events.pop(service, None)
        else:
            event = self._continued(service, event, text, is_failure=is_failure)
        if is_failure and event is not None and not is_frame(text):
            newest = self._newest.setdefault(service, {})
            # A chained traceback that follows belongs to another exception.
            trace = event.lines if event is traceback and not event.is_in_python else None
            before = newest.pop(template, ())
            is_ongoing = bool(before) and at_ms - before[0].at_ms < BURST_GAP_MS
            first_ms = before[0].first_ms if is_ongoing else at_ms
            occurrence = _Occurrence(at_ms, text, event, trace, level != "warning", first_ms)
            newest[template] = (occurrence, *before[:1])
            if len(newest) > MAX_TEMPLATES:
                del newest[next(iter(newest))]

    def _continued(
        self, service: str, event: _Event | None, text: str, *, is_failure: bool
    ) -> _Event | None:
        """Add the log line ``text`` to the current stack trace or start a new one, and return that trace.

        Return None if the line is unrelated to any failure.
        """
        # Python marks the failing expression with carets, which mean nothing once lines are wrapped.
        line = _without_tags(text.strip()) if text.strip(" \t^~") else ""
        if event is not None and line and event.takes(line, is_failure=is_failure):
            event.append(line)
            return event
        if is_failure:
            event = self._events[service] = _Event(text)
            event.is_in_python = text.endswith(_PYTHON_HEAD)
            return event
        if event is not None and line:
            event.gap += 1
            if event.gap > MAX_GAP:
                del self._events[service]
        return None

    def last_logged_ms(self, service: str, template: str) -> int:
        """Return when ``service`` last logged ``template``; 0 if that is not known."""
        found = self._newest.get(service, {}).get(template)
        return found[0].at_ms if found is not None else 0

    def newest_error(
        self, service: str, since_ms: int, new_since_ms: int, *, only_new: bool
    ) -> str:
        """Return the log template of the most relevant error of ``service`` since ``since_ms``, or "".

        Errors that began after ``new_since_ms`` come first, then exceptions, then the newest line.
        With ``only_new``, errors that began earlier are ignored.
        """
        ranked = [
            (it.first_ms >= new_since_ms, names_exception(template), position, template)
            for position, (template, (it, *_)) in enumerate(self._newest.get(service, {}).items())
            if it.is_error
            and it.at_ms >= since_ms
            and (it.first_ms >= new_since_ms or not only_new)
            and not is_part_of_trace(it.text)
        ]
        return max(ranked)[-1] if ranked else ""

    def example(self, service: str, template: str) -> LogExample | None:
        """Return the newest log line of ``service`` that matches ``template``, redacted, or None."""
        found = self._newest.get(service, {}).get(template)
        if found is None:
            return None
        newest, earlier = found[0], found[-1]
        may_be_partial = newest.trace is None and newest.event is self._events.get(service)
        is_repeated = newest.at_ms - earlier.at_ms <= SETTLE_MS
        at_ms, text, event, ending, *_ = earlier if may_be_partial and is_repeated else newest
        lines = list(ending or event.lines)
        if lines and event.first != text:
            lines.insert(0, event.first)
        # One pass over the whole trace: a private key or a statement spans several lines.
        trace = redact_example("\n".join(lines)).splitlines()
        words = [it for it in text.splitlines() if not _is_frame(_without_tags(it.strip()))]
        line = " ".join(redact_example("\n".join(words) or text).split())
        return LogExample(
            service=service,
            template=template,
            at_ms=at_ms,
            line=truncate_middle(line, MAX_LINE),
            trace=tuple(truncate_middle(it, MAX_FRAME) for it in trace),
        )


def shortened_trace(trace: tuple[str, ...], max_lines: int) -> tuple[str, ...]:
    """Return at most ``max_lines`` of ``trace``, from the end that names the failing code."""
    if len(trace) <= max_lines:
        return trace
    if any(it.endswith(_PYTHON_HEAD) for it in trace):
        return (OMITTED, *trace[1 - max_lines :])
    return (*trace[: max_lines - 1], OMITTED)
