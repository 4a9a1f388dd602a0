"""Reads the end of log files and of the journal."""

import os
import stat
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from engine.changes.access.as_user import may_read, run_as
from engine.changes.access.users import controller_of

MAX_BYTES, MAX_LINES, TOOL_TIMEOUT_S = 64 << 10, 400, 3.0


@contextmanager
def _opened(path: str) -> Iterator[tuple[int, int]]:
    """Yield a log's descriptor and size. A link must not show more than its owner could read."""
    handle = os.open(path, os.O_PATH)
    try:
        status, real_path = os.fstat(handle), str(Path(f"/proc/self/fd/{handle}").readlink())
        is_linked = real_path != path or status.st_nlink > 1
        controller = controller_of([path]) if is_linked else None
        if not stat.S_ISREG(status.st_mode) or (
            controller is not None and not may_read(controller, real_path, status.st_ino)
        ):
            raise PermissionError(path)
        with Path(f"/proc/self/fd/{handle}").open("rb") as file:
            yield file.fileno(), status.st_size
    finally:
        os.close(handle)


def size_of(path: str) -> int:
    """Return the size of a log file, or 0."""
    with suppress(OSError):
        return Path(path).stat().st_size
    return 0


def file_lines(path: str, start: int | None = None) -> list[str]:
    """Return the lines of a log from the offset ``start``, by default its last lines."""
    with suppress(OSError), _opened(path) as (descriptor, size):
        offset = max(0, size - MAX_BYTES) if start is None else start
        lines = os.pread(descriptor, MAX_BYTES, offset).decode(errors="replace").splitlines()
        return lines[-MAX_LINES // 8 :] if start is None else lines[:MAX_LINES]
    return []


def tool_output(*argv: str) -> str:
    """Return what a program prints, or "" if it cannot run."""
    with suppress(OSError):
        return run_as(None, argv, TOOL_TIMEOUT_S).stdout.decode(errors="replace")
    return ""


def journal_lines(matches: Sequence[str]) -> list[tuple[str, str]]:
    """Return the unit and the text of the newest journal lines that ``matches`` select."""
    fields = "--output-fields=MESSAGE,_SYSTEMD_UNIT"
    options = ("--quiet", "--no-pager", "--all", "--output=json", fields, f"--lines={MAX_LINES}")
    found: list[tuple[str, str]] = []
    for row in tool_output("journalctl", *options, *matches).splitlines():
        with suppress(msgspec.DecodeError, ValueError, TypeError):
            entry = msgspec.json.decode(row)
            message = entry.get("MESSAGE") or ""
            # The journal gives a message with control characters as a list of bytes.
            text = message if isinstance(message, str) else bytes(message).decode(errors="replace")
            found += ((str(entry.get("_SYSTEMD_UNIT")), it) for it in text.splitlines())
    return found
