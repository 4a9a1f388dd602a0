"""Dates the lines at the end of a log file, whatever their format and time zone. No I/O."""

import re
from collections.abc import Sequence

from engine.observe.walk.model import LogLine

DAY_S, MAX_UNDATED_LINES = 86_400, 50
_TIME = re.compile(r"(?<![\d:])([01]\d|2[0-3]):([0-5]\d):([0-5]\d)(?![\d:])")
_SEARCHED_CHARS, _DATE_CHARS = 60, 11


def dated(lines: Sequence[str], file_age_s: float, span_s: float) -> list[LogLine]:
    """Return the lines of the last ``span_s``. The file's age is that of its last line with a time.

    A line without a time, such as part of a stack trace, is as old as the line before it.
    """
    found: list[LogLine] = []
    pending: list[str] = []
    age_s, later = file_age_s, None
    for line in reversed(lines):
        pending.append(line)
        if (time := _TIME.search(line, 0, _SEARCHED_CHARS)) is None:
            continue
        seconds = 3_600 * int(time[1]) + 60 * int(time[2]) + int(time[3])
        date = line[max(0, time.start() - _DATE_CHARS) : time.start()]
        if later is not None:
            # The lines of several processes may be a few seconds out of order.
            step_s = (later[0] - seconds + 30) % DAY_S - 30
            is_same_format = re.sub(r"\w", "", date) == re.sub(r"\w", "", later[1])
            is_other_day = is_same_format and date != later[1] and seconds - 30 <= later[0]
            age_s += step_s + DAY_S * is_other_day
        if age_s > span_s:
            break
        found += (LogLine(age_s, it) for it in pending)
        later, pending = (seconds, date), []
    if later is None and age_s <= span_s:
        found = [LogLine(age_s, it) for it in pending[:MAX_UNDATED_LINES]]
    return found[::-1]
