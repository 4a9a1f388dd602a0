"""Keeps each service's newest log lines for UI clients. No I/O.

Lines are redacted when they are first read, so a log that nobody looks at costs little CPU.
"""

import re
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass

from engine.core.redaction import MASK, redact
from engine.core.redaction.randomness import replace_random_words
from engine.observe.telemetry.log_fields import KEY_MATERIAL, source_of, with_fields
from engine.stream.queries import LogEntry, LogPage, LogQuery

MAX_LINES = 300
"""Number of lines that are kept for each service, and the largest page."""
MAX_LINE_CHARS = 600
MAX_SERVICES = 512
_CONTROL = re.compile(
    r"\x1b\[[0-?]*[ -/]*[@-~]|[\x00-\x08\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]"
)
_LINE_BREAK = re.compile(r"[\t\n-\r\u2028\u2029]")


@dataclass(slots=True)
class _Line:
    number: int
    at_ms: int
    level: str
    text: str
    source: str
    """The JSON line with the other fields, or empty."""
    entry: LogEntry | None = None

    def redacted(self) -> LogEntry:
        if self.entry is None:
            text = _CONTROL.sub("", self.text)
            text = "<secret>" if KEY_MATERIAL.fullmatch(text) else text
            if self.source:
                text = _CONTROL.sub("", _shortened(with_fields(text, self.source)))
            text = _LINE_BREAK.sub(" ", replace_random_words(redact(text), MASK))
            text = text.encode(errors="replace").decode()
            self.entry, self.text, self.source = LogEntry(self.at_ms, self.level, text), "", ""
        return self.entry


class LogTails:
    """A ring buffer of log lines for each service."""

    def __init__(self, first_number: int = 1) -> None:
        """Number each service's lines from ``first_number``, which should exceed an earlier engine's cursors."""
        self._first_number = first_number
        self._lines: dict[str, deque[_Line]] = {}

    def add(self, service: str, level: str, text: str, at_ms: int) -> None:
        """Keep one log line of ``service``."""
        lines = self._lines.get(service)
        if lines is None:
            if len(self._lines) >= MAX_SERVICES:
                return
            lines = self._lines[service] = deque(maxlen=MAX_LINES)
        number = lines[-1].number + 1 if lines else self._first_number
        lines.append(_Line(number, at_ms, level, _shortened(text), source_of(text)))

    def forget(self, service: str) -> None:
        """Drop the lines of a service that has left the fleet."""
        self._lines.pop(service, None)

    def page(self, query: LogQuery) -> LogPage | None:
        """Return the queried lines, or None if the service has logged nothing."""
        lines = self._lines.get(query.service)
        if not lines:
            return None
        last = lines[-1].number
        after = query.after if self._first_number <= query.after <= last else 0
        wanted = ((it.number, it.redacted()) for it in lines if it.number > after)
        page = log_page(wanted, query, last)
        lost = max(0, lines[0].number - after - 1) if after else 0
        return LogPage(page.lines, last, page.skipped + lost, page.empty_reason)


_WORD_CHARACTERS = "".join(it for it in map(chr, range(33, 127)) if it not in '",;{}')


def _shortened(text: str) -> str:
    if len(text) <= MAX_LINE_CHARS:
        return text
    # Redaction would not recognize a secret that is cut in two, so the last word is dropped.
    return text[:MAX_LINE_CHARS].rstrip(_WORD_CHARACTERS) + "…"


def log_page(lines: Iterable[tuple[int, LogEntry]], query: LogQuery, cursor: int) -> LogPage:
    """Return the page that ``query`` selects from redacted lines, each given with its position."""
    after, text = query.after if query.after <= cursor else 0, query.contains.casefold()
    found = [it for position, it in lines if position > after and text in it.text.casefold()]
    kept = found[-max(1, min(query.limit, MAX_LINES)) :]
    reason = "no recent line contains this text" if text and not found and not after else ""
    return LogPage(tuple(kept), cursor, len(found) - len(kept) if after else 0, reason)
