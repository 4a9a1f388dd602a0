"""Timestamp parsing and counting of historical log lines. No I/O."""

import re
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from operator import itemgetter
from pathlib import PurePath

from engine.observe.telemetry.logs import PROBLEM_LEVELS, mask_failure
from engine.observe.telemetry.records import LogRecord
from engine.reports.backtest.analysis import CountedLogLine

SLOT_S = 60
"""Width of the time bucket in which similar log lines are counted together."""
MAX_COUNTERS = 1_000_000
"""Maximum number of line counters over all logs."""
MAX_TIMESTAMP_OFFSET = 160
"""Number of leading characters searched for a timestamp.

Proxies log addresses and users before it.
"""
_MONTHS = "Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec"
_TIME = re.compile(
    r"(?P<day>\d{4}[-/]\d\d[-/]\d\d)[T ](?P<clock>\d\d:\d\d:\d\d)(?:[.,]\d{1,9})? ?(?P<zone>Z|UTC|[+-]\d\d:?\d\d)?"
    # Web servers: [22/Dec/2026:03:20:01 +0000]
    rf"|(?P<web>\d\d/(?:{_MONTHS})/\d{{4}}:\d\d:\d\d:\d\d [+-]\d{{4}})"
    # Syslog, which omits the year.
    rf"|(?P<syslog>(?:{_MONTHS}) [ \d]\d \d\d:\d\d:\d\d)"
)
_ROTATED = re.compile(r"(?:[-_.]?[\dT:]+)*(?:\.(?:gz|xz|bz2))?")


def is_rotated_file(name: str, log: str) -> bool:
    """Check whether ``name`` is a rotated file of ``log``, such as ``app.log.2.gz``.

    Dated names such as ``app-20261201.log`` also match.
    """
    stem, end = PurePath(log).stem, PurePath(log).suffix
    if name == log or not name.startswith(stem):
        return False
    rest = name.removeprefix(stem)
    return _ROTATED.fullmatch(rest.replace(end, "", 1) if end else rest) is not None


def parse_line_time_s(line: str, last_s: float) -> float | None:
    """Return the timestamp in a log line as Unix seconds, assuming local time if it has no zone.

    ``last_s`` is the file's modification time, which supplies the year if the line has none.
    """
    found = _TIME.search(line, 0, MAX_TIMESTAMP_OFFSET)
    return (
        None
        if found is None
        else _seconds(*found.group("day", "clock", "zone", "web", "syslog"), last_s)
    )


@lru_cache(maxsize=1_024)
def _seconds(
    day: str | None, clock: str, zone: str | None, web: str | None, syslog: str, last_s: float
) -> float | None:
    try:
        if day:
            text = f"{day.replace('/', '-')}T{clock}{(zone or '').replace('UTC', 'Z')}"
            return datetime.fromisoformat(text).timestamp()
        if web:
            return datetime.strptime(web, "%d/%b/%Y:%H:%M:%S %z").timestamp()
        last = datetime.fromtimestamp(last_s, UTC).astimezone()
        at = datetime.strptime(f"{last.year} {syslog}", "%Y %b %d %H:%M:%S").astimezone()
        # A December line in a file last written in January belongs to the previous year.
        return (at if at <= last + timedelta(days=1) else at.replace(year=at.year - 1)).timestamp()
    except ValueError, OverflowError:
        return None


class LogLineCounter:
    """Counter of log lines by service, time bucket and log template.

    Informational lines are counted without their text.
    """

    def __init__(self, from_s: float, to_s: float) -> None:
        """Count only lines with timestamps from ``from_s`` to ``to_s``."""
        self._from_s, self._to_s = from_s, to_s
        self._counts: dict[tuple[int, str, str, str], int] = {}
        self.dropped = 0
        """Number of lines dropped because the limit on counters was reached."""

    def add(self, record: LogRecord) -> bool:
        """Count a log record, and return whether it is within the time range."""
        if not self._from_s <= record.t <= self._to_s:
            return False
        is_high_severity = record.severity in PROBLEM_LEVELS
        severity, body = (
            (record.severity, mask_failure(record.body)) if is_high_severity else ("info", "")
        )
        key = (int(record.t // SLOT_S), record.service, severity, body)
        if key in self._counts or len(self._counts) < MAX_COUNTERS:
            self._counts[key] = self._counts.get(key, 0) + 1
        else:
            self.dropped += 1
        return True

    def lines(self) -> Sequence[CountedLogLine]:
        """Return the counted lines in time order, each stamped with the end of its time bucket."""
        rows = sorted(self._counts.items(), key=itemgetter(0))
        return [
            CountedLogLine(LogRecord((slot + 1.0) * SLOT_S, service, severity, body), times)
            for (slot, service, severity, body), times in rows
        ]


def lines_between(
    lines: Iterable[CountedLogLine], from_s: float, to_s: float
) -> tuple[CountedLogLine, ...]:
    """Return the counted lines with timestamps from ``from_s`` to ``to_s``."""
    return tuple(it for it in lines if from_s <= it.record.t <= to_s)
