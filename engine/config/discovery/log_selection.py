"""Selection of a service's logs among the files that it writes. No I/O."""

import re
from collections.abc import Iterable

import msgspec

from engine.observe.telemetry.log_names import name_patterns

BY_SUPERVISOR, STDERR, OTHER_FILE = 0, 2, 3
MAX_EXAMINED_BYTES = 4_096
_CONTROL = re.compile(rb"[\x00-\x08\x0e-\x1a\x1c-\x1f]")
"""Control bytes that do not occur in text. 0x1b is allowed because it starts colour codes."""
_SENTENCE = re.compile(rb"\s*\{|(?>.*?[A-Za-z]{2})\S*+\s++\S")
"""Matches a log line: a JSON object, or text with several words. It never backtracks."""
_LEVEL = re.compile(
    rb"\b(debug|info|notice|note|warn|warning|error|fatal|critical|severe)\b", re.IGNORECASE
)
_ERROR = re.compile(r"err(or)?s?([._-]|$)", re.IGNORECASE)
_REQUEST = re.compile(rb'"[A-Z]+ \S+(?: HTTP/[\d.]+)?" \d{3}\b')
_LOG_NAME = re.compile(r"[a-z].*[._-](?:log|out)\b", re.IGNORECASE)
_OTHER_RECORDS = re.compile(r"(?<![a-z])(?:access|slow|audit|gc)(?![a-z])", re.IGNORECASE)


class WrittenFile(msgspec.Struct, frozen=True):
    """A file that a service has open for appending or write-only."""

    path: str
    end: bytes = b""
    """The last bytes of the file."""
    descriptor: int = 0
    """The file descriptor number, or 0 if the service's supervisor writes the file."""


def looks_like_log(end: bytes) -> bool:
    """Check whether the last bytes of a file consist mostly of text or JSON lines, as a log does.

    Services also keep data files open for writing, such as database tables, write-ahead logs and
    Redis append-only files. This test keeps such files from being mistaken for logs.
    """
    lines = [line for line in end.split(b"\n") if line.strip()]
    if not lines or _CONTROL.search(end):
        return False
    return 2 * sum(_SENTENCE.match(line[:MAX_EXAMINED_BYTES]) is not None for line in lines) > len(
        lines
    )


def is_json(end: bytes) -> bool:
    """Check whether the last complete line looks like a JSON object."""
    whole = end.split(b"\n")[:-1]
    return next((line.lstrip().startswith(b"{") for line in reversed(whole) if line.strip()), False)


def choose_logs(files: Iterable[WrittenFile]) -> list[WrittenFile]:
    """Return the most useful log, and then all others that may contain errors.

    Of files whose names differ only by a date, one stands for all, because its reader follows them.
    """
    found: dict[tuple[object, ...], WrittenFile] = {}
    for file in sorted(filter(is_log, files), key=_rank):
        if not found or _may_have_errors(file):
            found.setdefault(tuple(name_patterns(file.path)), file)
    return list(found.values())


def _may_have_errors(file: WrittenFile) -> bool:
    name, lines = file.path.rpartition("/")[2], file.end.splitlines()[-20:]
    if file.descriptor <= STDERR or _ERROR.search(name):
        return True
    if _OTHER_RECORDS.search(name) or (lines and all(map(_REQUEST.search, lines))):
        return False
    return bool(_LOG_NAME.search(name) or _LEVEL.search(file.end))


def is_log(file: WrittenFile) -> bool:
    """Check whether a file that a service writes is a log.

    An empty file and one that the supervisor writes always count. Standard output and standard
    error count if they contain text. Other files must look like a log.
    """
    if not file.end or file.descriptor == BY_SUPERVISOR:
        return True
    return not _CONTROL.search(file.end) if file.descriptor <= STDERR else looks_like_log(file.end)


def _rank(file: WrittenFile) -> int:
    if file.end and file.descriptor <= STDERR:
        return 0
    if file.descriptor == STDERR or (
        file.descriptor > STDERR and _ERROR.search(file.path.rpartition("/")[2])
    ):
        return 1
    if file.end:
        return 2 if _LEVEL.search(file.end) else 3
    return 4
