"""Tells the errors in the output of jobs and workers from their ordinary lines. No I/O."""

import re
from collections.abc import Sequence
from itertools import takewhile

from engine.observe.telemetry.levels import find_level, is_error_level
from engine.observe.walk.errors import LoggedError, decisive_error

_TRACE = re.compile(
    r"\s(?!\s*(?:\d{4}-|\d\d:\d\d|\[\S\] ))|$|Traceback \(most|#\d+ |During handling of|The above exception|Stack trace"
)
_STATED = re.compile(
    r"(?i)(?:error|exception|fatal|panic|failed|failure)\w*(?: \[\w+\])?[:!]|\bfailed(?: to| with|\.?$)"
    r"|: (?:command )?not found|\b(?:cannot|can't|could not|couldn't|unable to) |(?:permission|access) denied"
)
_CERTAIN = re.compile(
    r"\bFAIL$|^(?:\S+: line \d+: +\d+ )?(?:Killed|Aborted|Segmentation fault|Bus error)(?:$|  | \(core)"
    r"|^(?:curl: \(\d+\)|Unknown command)|with error status|^\s*(?:SQLSTATE\[|[\w\\]+Exception\s*$)"
)
"""The failures that shells and common tools report without a level."""
_TOTAL = re.compile(
    r"(?i:processed|total|this archive).{0,40}? (\d{1,12}(?:\.\d{1,6})?) ?([kKMGT]?)i?B\b"
)
_SUCCESS = re.compile(
    r"(?i)(?<!not )(?<!\b0 )\b(?:succe(?:eded|ss\w*)|ok|done|finished|completed?|processed|performed"
    r"|executed|sent|delivered|stored|saved)\b"
)


_NO_ERRORS = re.compile(r"(?i)\b(?:errors|failures): +(?:no|none|0)\b.*")
_DOUBT = re.compile(
    r"(?i)(?<!\b0 )(?<!\bno )(?<!without )\b(?:errors?|fail(?:ed|ures?)?|false|never|aborted)\b"
    r"(?!\W{1,3}(?:0|no|none|null|false)\b)|\b(?:code|status|rc)[ :=]+[1-9]\d?\b"
)
"""What takes the meaning from a word such as "completed" on the same line."""
_IDLE = re.compile(
    r"(?i)alive|heartbeat|health|\bping|\bidle|waiting|nothing|\bno \w|(?<![\w.:])0 [a-z]"
)


def is_trace(line: str) -> bool:
    """Check whether a line only continues a message."""
    return _TRACE.match(line) is not None


def is_error(line: str) -> bool:
    """Check whether a line reports an error. ``Removed 3 invalid sessions`` reports none."""
    if _CERTAIN.search(line):
        return True
    if is_trace(line):
        return False
    line = _NO_ERRORS.sub("", line)
    if level := find_level(line):
        return is_error_level(level.severity)
    error = decisive_error([line])
    return error is not None and bool(_STATED.search(line) or (error.number and ": " in line))


def error_in(lines: Sequence[str]) -> LoggedError | None:
    """Return the decisive error among some lines."""
    stated = list(filter(is_error, lines)) or _raised(lines)
    return (decisive_error(stated) or LoggedError(stated[0])) if stated else None


def reported_bytes(lines: Sequence[str]) -> int | None:
    """Return the size in a run's summary, such as ``processed 2 files, 900 KiB``, or None."""
    found = filter(None, (_TOTAL.search(it) for it in reversed(lines[-10:])))
    return next(
        (round(float(it[1]) * (1 << 10 * " KMGT".index(it[2].upper() or " "))) for it in found),
        None,
    )


def is_success(line: str) -> bool:
    """Check whether a line reports finished work."""
    if _SUCCESS.search(line) is None or _DOUBT.search(_NO_ERRORS.sub("", line)):
        return False
    return not (is_trace(line) or is_error(line))


def reports_work(line: str) -> bool:
    """Check whether a worker's line reports a finished job, and not only that its loop runs."""
    return is_success(line) and not _IDLE.search(line)


def lasting_error(lines: Sequence[str]) -> LoggedError | None:
    """Return the decisive error of a run, unless a retry has succeeded after it."""
    if after_success(lines) == list(lines):
        return error_in(lines)
    return error_in([line for line in lines if not re.search(r"(?i)\bretry|\battempt", line)])


def after_success(lines: Sequence[str]) -> list[str]:
    """Return the lines that no report of finished work follows."""
    return list(takewhile(lambda it: not is_success(it), reversed(lines)))[::-1]


def ends_with_error(lines: Sequence[str]) -> bool:
    """Check whether the last message is an error, or only a hint after a fatal one."""
    # A runtime may add a brace and its version.
    messages = [
        it
        for it in after_success(lines)
        if is_error(it) or not (is_trace(it) or re.fullmatch(r"\W+|\S+ v[\d.]+", it))
    ]
    is_fatal = any(it.lower().startswith("fatal:") for it in messages[-3:])
    return is_fatal or any(map(is_error, messages[-1:])) or bool(_raised(lines))


def _raised(lines: Sequence[str]) -> list[str]:
    """Return the last line if it ends a traceback of Python, whose exceptions can have any name."""
    has_frame = any(re.match(r" +File .*, line \d", it) for it in lines[-4:-1])
    return [lines[-1]] if has_frame and is_trace(lines[-2]) else []


def last_messages(lines: Sequence[str]) -> list[str]:
    """Return the end of a log that several runs share, back to the previous line like its last one."""
    shapes = [re.sub(r"\d+", "", it) for it in lines]
    repeated = (at for at in range(len(lines) - 2, -1, -1) if shapes[at] == shapes[-1])
    return list(lines[next(repeated, -1) + 1 :])
