"""Logging setup for our own processes: structured lines on stderr or in a file, never on stdout."""

import logging
import sys
from collections.abc import Generator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from typing import TextIO, cast

import structlog
from structlog.typing import EventDict, Processor

from engine.core.redaction import redact_output

_file: ContextVar[TextIO | None] = ContextVar("_file", default=None)
"""This task's log file, or None for stderr. Instances that share one process each have their own."""
_plain_text: ContextVar[bool] = ContextVar("_plain_text", default=False)
_JSON_ONLY_EVENTS = frozenset({"epoch_begins"})
"""Events that are omitted from plain-text logs. A node logs every past epoch at each fleet change."""

_TRACEBACKS = structlog.processors.ExceptionRenderer(
    structlog.tracebacks.ExceptionDictTransformer(show_locals=False)
)
"""Render tracebacks without local variables, which may contain the user's settings."""


def log_to_stderr(process: str) -> None:
    """Log each event to stderr as one JSON line that includes the name ``process``."""
    _log_as(process)


def log_plain_text() -> None:
    """Make ``log_to_stderr`` write human-readable lines instead of JSON in this process."""
    _plain_text.set(True)


def _plain_line(_logger: object, level: str, event: EventDict) -> str:
    """Return an event as ``12:00:01 warning: bus error: user db1, why ...``."""
    if event.get("event") in _JSON_ONLY_EVENTS:
        raise structlog.DropEvent
    name = str(event.pop("event", "")).replace("_", " ")
    at = event.pop("timestamp")
    details = ", ".join(f"{key} {value}" for key, value in event.items() if key != "process")
    line = f"{at} {level}: {name}{f': {details}' if details else ''}"
    # Values can come from other machines, so remove control characters that a terminal would
    # interpret.
    return "".join(it if it.isprintable() else " " for it in line)


@contextmanager
def logging_to(path: Path, process: str) -> Generator[None]:
    """Log to the file ``path`` within this context, for a task that does not own the terminal."""
    before = _file.get()
    with path.open("a", buffering=1) as file:
        _log_as(process)
        _file.set(file)
        try:
            yield
        finally:
            _file.set(before)
            structlog.contextvars.unbind_contextvars("process")


class _BestEffortLogFile:
    """A log destination that ignores write errors, so that a full disk does not crash the process."""

    def write(self, text: str) -> int:
        with suppress(OSError):
            (_file.get() or sys.stderr).write(redact_output(text))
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
        logger_factory=structlog.PrintLoggerFactory(cast(TextIO, _BestEffortLogFile())),
        cache_logger_on_first_use=False,
    )
    structlog.contextvars.bind_contextvars(process=process)
