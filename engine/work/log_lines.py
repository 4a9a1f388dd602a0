"""Tells the errors in the output of jobs and workers from their ordinary lines. No I/O."""

import re
from collections.abc import Sequence

from engine.telemetry.levels import find_level, is_error_level
from engine.walk.errors import LoggedError, decisive_error

_TRACE = re.compile(
    r"\s|$|Traceback \(most|#\d+ |During handling of|The above exception|Stack trace"
)
_STATED = re.compile(
    r"(?i)(?:error|exception|fatal|panic|failed|failure)\w*(?: \[\w+\])?[:!]|\bfailed(?: to| with|\.?$)"
    r"|: (?:command )?not found|\b(?:cannot|can't|could not|couldn't|unable to) |denied"
)


def is_trace(line: str) -> bool:
    """Check whether a line only continues a message."""
    return _TRACE.match(line) is not None


def is_error(line: str) -> bool:
    """Check whether a line reports an error. ``Removed 3 invalid sessions`` reports none."""
    if is_trace(line):
        return False
    if level := find_level(line):
        return is_error_level(level.severity)
    error = decisive_error([line])
    return error is not None and bool(_STATED.search(line) or (error.number and ": " in line))


def error_in(lines: Sequence[str]) -> LoggedError | None:
    """Return the decisive error among some lines."""
    stated = list(filter(is_error, lines))
    return (decisive_error(stated) or LoggedError(stated[0])) if stated else None


def ends_with_error(lines: Sequence[str]) -> bool:
    """Check whether the last message is an error. A runtime may add a brace and its version."""
    messages = [it for it in lines if not (is_trace(it) or re.fullmatch(r"\W+|\S+ v[\d.]+", it))]
    return any(map(is_error, messages[-1:]))


def last_messages(lines: Sequence[str]) -> list[str]:
    """Return the end of a log that several runs share, back to the previous line like its last one."""
    shapes = [re.sub(r"\d+", "", it) for it in lines]
    repeated = (at for at in range(len(lines) - 2, -1, -1) if shapes[at] == shapes[-1])
    return list(lines[next(repeated, -1) + 1 :])
