"""Diagnostics of our own processes: structured lines on stderr or in a file, never on stdout."""

import logging
import sys
from collections.abc import Generator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from typing import TextIO, cast

import structlog
from structlog.typing import EventDict, Processor

_file: ContextVar[TextIO | None] = ContextVar("_file", default=None)
"""Where this task logs to, if not to stderr: runs side by side in one process each have a file."""
_plain_text: ContextVar[bool] = ContextVar("_plain_text", default=False)
_FOR_PROGRAMS = frozenset({"epoch_begins"})
"""Events that plain text leaves out. A node logs every past epoch again at each change of the fleet."""

_TRACEBACKS = structlog.processors.ExceptionRenderer(
    structlog.tracebacks.ExceptionDictTransformer(show_locals=False)
)
"""Where it went wrong, and never with what: that may be somebody's settings."""


def log_to_stderr(process: str) -> None:
    """Write every event as one JSON line, with the name of this process, to what its parent keeps."""
    _log_as(process)


def log_plain_text() -> None:
    """Have ``log_to_stderr`` write lines for people instead of JSON, in this process."""
    _plain_text.set(True)


def _plain_line(_logger: object, level: str, event: EventDict) -> str:
    """Return an event as ``12:00:01 warning: bus error: user db1, why ...``."""
    if event.get("event") in _FOR_PROGRAMS:
        raise structlog.DropEvent
    name = str(event.pop("event", "")).replace("_", " ")
    at = event.pop("timestamp")
    details = ", ".join(f"{key} {value}" for key, value in event.items() if key != "process")
    line = f"{at} {level}: {name}{f': {details}' if details else ''}"
    # Values can come from other machines: a terminal must not interpret them.
    return "".join(it if it.isprintable() else " " for it in line)


@contextmanager
def logging_to(path: Path, process: str) -> Generator[None]:
    """The same into a file, for a task whose terminal belongs to somebody else."""
    before = _file.get()
    with path.open("a", buffering=1) as file:
        _log_as(process)
        _file.set(file)
        try:
            yield
        finally:
            _file.set(before)
            structlog.contextvars.unbind_contextvars("process")


class _AsFarAsThereIsRoom:
    """A file that takes what it can: no process ends because the disk under its log is full."""

    def write(self, text: str) -> int:
        with suppress(OSError):
            (_file.get() or sys.stderr).write(text)
        return len(text)

    def flush(self) -> None:
        with suppress(OSError):
            (_file.get() or sys.stderr).flush()


def _log_as(process: str) -> None:
    as_json: list[Processor] = [
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso"),
        _TRACEBACKS,
        structlog.processors.JSONRenderer(),
    ]
    as_text: list[Processor] = [
        structlog.processors.TimeStamper(fmt="%H:%M:%S", utc=False),
        structlog.processors.format_exc_info,
        _plain_line,
    ]
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            *(as_text if _plain_text.get() else as_json),
        ],
        wrapper_class=structlog.make_filtering_bound_logger(logging.INFO),
        logger_factory=structlog.PrintLoggerFactory(cast(TextIO, _AsFarAsThereIsRoom())),
        cache_logger_on_first_use=False,
    )
    structlog.contextvars.bind_contextvars(process=process)
