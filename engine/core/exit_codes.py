"""Writes and reads the text that says how a process has exited. No I/O.

A service's status, which released nodes send and recordings store, has only this text. It consists
of parts that are separated by commas, such as ``signal 9, restarted 3 times``.
"""

import re
from typing import NamedTuple

MAX_SIGNAL = 64
SIGNAL_EXIT_BASE = 128
OUT_OF_MEMORY = 137
"""Exit code for SIGKILL, which the kernel sends when memory runs out.

A container with any other code exited for another reason, even if one of its child processes was killed.
"""
OOM_KILL, UNKNOWN_SIGNAL = "out of memory", "signal"
TOO_QUICK = "exited too quickly"
TOO_OFTEN = "started too often"
_STOP_SIGNALS = (1, 2, 15)
"""SIGHUP, SIGINT and SIGTERM ask a process to exit. Some programs then return 128 + the signal."""
_END = re.compile(r"\b(?:code (?P<code>-?\d+)|signal(?: (?P<signal>\d+))?)\b")
_FAILURE = re.compile(
    # The last two are results of a service manager, which are passed on as they are.
    r"too quickly|too often|\berrored\b|restarted \d+ times|watchdog|core-dump"
)


class ProcessExit(NamedTuple):
    """How a process has exited, as far as its manager reports that."""

    code: int | None = None
    signal: int | None = None
    """The fatal signal, or 0 if its number is unknown."""
    is_out_of_memory: bool = False
    has_failed: bool = False
    """Whether the manager reports a failure, such as a crash loop, whatever the code and the signal."""

    @property
    def was_killed(self) -> bool:
        """Whether a signal from outside ended the process."""
        return self.signal in (9, *_STOP_SIGNALS)

    @property
    def is_crash(self) -> bool:
        """Whether the exit shows a failure rather than a request to stop."""
        stops = (None, 0, *(SIGNAL_EXIT_BASE + it for it in _STOP_SIGNALS))
        is_fatal = self.code not in stops or self.signal not in (None, *_STOP_SIGNALS)
        return is_fatal or self.is_out_of_memory or self.has_failed


def exit_in(text: str) -> ProcessExit:
    """Read an exit that the functions and constants of this module have written."""
    code = signal = None
    if end := _END.search(text):
        code = int(end["code"]) if end["code"] else None
        signal = None if end["code"] else int(end["signal"] or 0)
    return ProcessExit(code, signal, OOM_KILL in text, _FAILURE.search(text) is not None)


def code_text(code: int) -> str:
    """Describe an exit with a code."""
    return f"code {code}"


def signal_text(number: int) -> str:
    """Describe an exit by a signal."""
    return f"signal {number}"


def with_restarts(text: str, restarts: int) -> str:
    """Add to an exit that the process is in a crash loop."""
    return f"{text}, restarted {restarts} times"


def with_error_state(text: str, manager: str) -> str:
    """Add to an exit that ``manager`` no longer starts the process."""
    return f"{text}, errored in {manager}"


def describe_exit_code(code: int) -> str:
    """Format an exit code as ``code N``, or as ``signal N`` if it is 128 plus a signal's number."""
    return (
        signal_text(code - SIGNAL_EXIT_BASE)
        if 0 < code - SIGNAL_EXIT_BASE <= MAX_SIGNAL
        else code_text(code)
    )
