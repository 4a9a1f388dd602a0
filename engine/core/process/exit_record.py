"""The record of a process's recent exits, from which the notifier learns of a restart loop.

It is a file in the notifier's directory, so it survives when all processes are killed together.
Writing it never fails its caller.
"""

from collections.abc import Generator
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from engine.core.clock import SystemClock
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.shared_files import read_regular_file
from engine.core.redaction import redact_output

LOOP_CRASHES, LOOP_EXITS, LOOP_SPAN_MS = 3, 6, 300_000
"""A process loops after this many crashes, or this many exits of any kind, within the span.

Clean exits count, because a program such as earlyoom ends a process with SIGTERM.
"""
STABLE_MS = 120_000
"""A loop has ended after this long without an exit."""
MAX_ERROR_CHARS, MAX_BYTES = 400, 1 << 16
KILLED = "it was killed, for example for a lack of memory"
_PREFIX, _SUFFIX = "exits-", ".json"


class ProcessExit(msgspec.Struct, frozen=True):
    """One exit of a process."""

    at_ms: int
    error: str = ""
    """Empty if the process was asked to stop."""


class ExitRecord(msgspec.Struct, frozen=True):
    """The newest exits of one process, oldest first."""

    exits: tuple[ProcessExit, ...] = ()
    is_running: bool = False
    """Whether the process has started and recorded no exit. At its next start, it was killed."""

    def loop_error(self, now_ms: int) -> str:
        """Return why the process keeps exiting, or "" if it does not."""
        if not self.exits or abs(now_ms - self.exits[-1].at_ms) >= STABLE_MS:
            return ""
        recent = [it for it in self.exits if self.exits[-1].at_ms - it.at_ms < LOOP_SPAN_MS]
        errors = [it.error for it in recent if it.error]
        if len(errors) >= LOOP_CRASHES:
            return errors[-1]
        return "another program stops it" if len(recent) >= LOOP_EXITS else ""

    @property
    def stopped_ms(self) -> int:
        """When the process was last asked to stop, or 0."""
        return max((it.at_ms for it in self.exits if not it.error), default=0)


def read_exits(directory: Path, process: str) -> ExitRecord:
    """Return the record of ``process``, which is empty if the file is missing or damaged."""
    try:
        content = read_regular_file(_file(directory, process), MAX_BYTES)
        return msgspec.json.decode(content, type=ExitRecord)
    except OSError, ValueError:
        return ExitRecord()


def read_all_exits(directory: Path) -> dict[str, ExitRecord]:
    """Return the record of each process, by name."""
    files = []
    with suppress(OSError):
        files = sorted(directory.glob(f"{_PREFIX}*{_SUFFIX}"))
    names = [file.stem.removeprefix(_PREFIX) for file in files]
    return {name: read_exits(directory, name) for name in names}


def record_exit(directory: Path, process: str, error: str, *, is_running: bool = False) -> None:
    """Record that ``process`` has just exited. ``error`` is empty if it was asked to stop."""
    newest = ProcessExit(SystemClock().unix_ms(), redact_output(error)[:MAX_ERROR_CHARS])
    exits = (*read_exits(directory, process).exits, newest)[-LOOP_EXITS:]
    _write(directory, process, ExitRecord(exits, is_running))


@contextmanager
def recording_exit(directory: Path, process: str) -> Generator[None]:
    """Record how the calling process leaves this context, and whether its predecessor was killed."""
    before = read_exits(directory, process)
    if before.is_running:
        record_exit(directory, process, KILLED, is_running=True)
    else:
        _write(directory, process, ExitRecord(before.exits, is_running=True))
    error = ""
    try:
        yield
    except Exception as raised:
        error = describe_error(raised)
        raise
    finally:
        record_exit(directory, process, error)


def describe_error(error: BaseException) -> str:
    """Return the message of an error, or of the first one in a group."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return str(error) or type(error).__name__


def _file(directory: Path, process: str) -> Path:
    return directory / f"{_PREFIX}{process}{_SUFFIX}"


def _write(directory: Path, process: str, record: ExitRecord) -> None:
    with suppress(OSError):
        replace_file(_file(directory, process), msgspec.json.encode(record), mode=PRIVATE)
