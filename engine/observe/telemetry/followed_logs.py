"""Polling and parsing of the logs that one process follows, with counts of dropped lines."""

from collections.abc import Iterator, Sequence
from typing import Protocol

import msgspec

from engine.observe.checks.traffic.formats import is_successful_request
from engine.observe.checks.traffic.streams import is_access_line
from engine.observe.telemetry.adapters.container_lines import ContainerLines
from engine.observe.telemetry.adapters.log_lines import LogFormat, LogReader
from engine.observe.telemetry.internal_errors import InternalErrors
from engine.observe.telemetry.log_sampling import LogSampler
from engine.observe.telemetry.logs import MAX_POLL_BYTES, read_problem
from engine.observe.telemetry.records import Batch, LogRecord
from engine.observe.telemetry.source_register import SourceRegister, SourceTracker
from engine.observe.telemetry.unparsed_lines import (
    LEVEL_HINT,
    WRONG_LEVEL_HINT,
    UnparsedLineTracker,
)
from engine.observe.telemetry.writers import LogWriterResolver

BUSY_BYTES_PER_S = MAX_POLL_BYTES // 8
"""At this rate, the 2 s between the polls of an idle process fill a quarter of a poll."""
MIN_RATE_SPAN_S = 0.25
KEEP_SUCCESS_EVERY_S = 60.0


class LineSource(Protocol):
    """A source of log lines: a file, or a command that follows a log."""

    @property
    def problem(self) -> str:
        """Why the log cannot currently be read, or an empty string."""
        ...

    @property
    def lost(self) -> int:
        """Number of lines dropped because they were too long or arrived too fast."""
        ...

    def poll(self) -> list[bytes]:
        """Return the complete lines written since the last poll."""
        ...


class FollowedLog(msgspec.Struct, frozen=True):
    """A log to follow, written by one or more services."""

    name: str
    """The log's name as the user knows it: a path, a unit or a container."""
    service: str
    format: LogFormat
    lines: LineSource
    level: str = ""
    """The user's regular expression for the level, if any."""
    writers: tuple[str, ...] = ()
    """The services that write to a shared log. Empty if only ``service`` writes to it."""
    is_optional: bool = False
    """Whether a missing file only means that nothing was logged yet."""


class _LogFollower:
    """The parser state of one followed log."""

    def __init__(self, log: FollowedLog, source: SourceTracker) -> None:
        self.log = log
        self.source = source
        self.lost = 0
        self.is_busy = False
        self.errors = InternalErrors()
        self.sampler = LogSampler(len(log.writers))
        self._polled_s = 0.0
        self._success_kept_s: float | None = None
        self._parts = ContainerLines()
        self._forms = UnparsedLineTracker(
            WRONG_LEVEL_HINT.format(log.level) if log.level else LEVEL_HINT
        )
        writers = LogWriterResolver(log.writers) if log.writers else None
        self._reader = LogReader(log.format, log.service, log.level, writers)

    def read(self, now_s: float) -> tuple[list[LogRecord], int]:
        """Return the new records and the number of lines that could not be parsed."""
        records, unread = [], 0
        lines = self.log.lines.poll()
        span_s, self._polled_s = max(now_s - self._polled_s, MIN_RATE_SPAN_S), now_s
        self.is_busy = sum(map(len, lines)) > BUSY_BYTES_PER_S * span_s
        lines = self._without_successful_requests(self._parts.whole(lines), now_s)
        for line in self.sampler.sample(lines, now_s):
            try:
                record = self._reader.read(line, now_s)
                if record is not None:
                    records.append(record)
                    # An access line has no level, so no setting could find one.
                    if self._reader.is_unclear and not is_access_line(record.body):
                        self._forms.unclear(record.body, line)
                elif self._reader.is_of_others:
                    self.source.left_out += 1  # Skipped on purpose; not a loss.
                elif line.strip() and not self._reader.is_head:
                    unread += 1
                    self._forms.left_out(line)
            except Exception as error:
                self.errors.record(error)
                self.source.drop(round(now_s * 1_000), 1, self.errors.reason)
        return records, unread

    def _without_successful_requests(self, lines: list[bytes], now_s: float) -> list[bytes]:
        """Drop successful access lines, such as those of our own probes. The traffic checks count them.

        One stays now and then to show that the log is alive, and one after any other line to end it.
        """
        kept = [it for it in lines if not is_successful_request(it)]
        if kept:
            self._success_kept_s = None
        since_s = now_s - self._success_kept_s if self._success_kept_s is not None else -1.0
        if lines and kept[-1:] != lines[-1:] and not 0 <= since_s < KEEP_SUCCESS_EVERY_S:
            self._success_kept_s = now_s
            kept.append(lines[-1])
        return kept

    def report_unparsed_format(self) -> None:
        """Copy the worst unparsed line format of this log, and a settings hint, into the log's status."""
        self.source.unread, self.source.setting = self._forms.worst()


class FollowedLogs:
    """Polls all followed logs in sequence."""

    def __init__(self, logs: Sequence[FollowedLog], register: SourceRegister) -> None:
        """Follow ``logs``, recording line counts and read errors in ``register``."""
        hint = "no lines since monitoring began"
        self._logs = [_LogFollower(it, register.new(f"log {it.name}", hint=hint)) for it in logs]

    @property
    def is_busy(self) -> bool:
        """Whether a log grows so fast that rare polls might lose lines."""
        return any(it.is_busy for it in self._logs)

    def poll(self, now_ms: int) -> Iterator[Batch]:
        """Yield a batch of new records for each log that has any."""
        for followed in self._logs:
            log, source = followed.log, followed.source
            try:
                records, unread = followed.read(now_ms / 1_000)
                if records or unread:
                    followed.report_unparsed_format()
            except Exception as error:
                followed.errors.record(error, lost=0)
                source.fail(followed.errors.reason)
                continue
            if records:
                source.spoke(now_ms, len(records))
                yield Batch(tuple(records), unread)
            if unread > 0:
                source.drop(
                    now_ms,
                    unread,
                    f"lines are not in the format {log.format}; check format in [[log]]",
                )
            total = log.lines.lost + followed.sampler.skipped
            lost, followed.lost = total - followed.lost, total
            if lost > 0:
                source.drop(now_ms, lost, "lines are too long, or are written too fast to be read")
            is_unwritten = log.is_optional and log.lines.problem == read_problem(
                FileNotFoundError()
            )
            if log.lines.problem and not is_unwritten:
                source.fail(log.lines.problem)
            else:
                source.answers()
