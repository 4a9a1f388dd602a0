"""Parsing of a service's state from a user's status command. No I/O."""

import re
from collections.abc import Mapping

from engine.core.types import ChangeInitiator as Who
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError

MAX_RELEASE = 64
_PID = re.compile(r"""(?ix) (?: \b | main\s?) pids?  ["']? \s* [:=(\#]? \s* ["']?  (\d{1,10}) \b""")
"""Matches ``pid 1234``, ``MainPID=1234``, ``Main PID: 1234 (java)`` and ``running, PID: 1234``."""
_PROCESS = re.compile(r"(?i)\brunning,?\s+process\s+(\d{1,10})\b")
"""Matches ``start/running, process 1234``."""
_ONLY_PID = re.compile(r"\d{1,10}")
_RELEASE = re.compile(
    r"""(?im)^\s*["']?(?:release|version)["']?\s*[=:]\s*["']?([^\s"',]+)["']?,?\s*$"""
)
_ALLOWED = re.compile(r"[A-Za-z0-9._:@/+][A-Za-z0-9._:@/+-]*")


def pid_in(output: str) -> int:
    """Return the PID in the output of a status command, or 0 if there is none."""
    for line in output.splitlines():
        if _ONLY_PID.fullmatch(line.strip()):
            return int(line)
    found = _PID.search(output) or _PROCESS.search(output)
    return int(found[1]) if found else 0


def release_in(output: str) -> str:
    """Return the release in a line like ``release=1.4.2`` or ``version: 1.4.2``, or an empty string."""
    found = _RELEASE.search(output)
    return found[1] if found and is_release(found[1]) else ""


def is_release(word: str) -> bool:
    """Check whether ``word`` is a valid release name that is safe as a command argument."""
    return len(word) <= MAX_RELEASE and _ALLOWED.fullmatch(word) is not None


def state_from_command(
    code: int, output: str, started: Mapping[int, tuple[str, int]]
) -> ObservedState:
    """Return a service's state from the exit code and output of its status command.

    Args:
        code: The exit code, as for init scripts: 0 is running, 1 to 3 is stopped, others are errors.
        output: The command's output.
        started: For each PID, the kernel's start identifier and the start time in Unix milliseconds.

    Raises:
        StateUnavailableError: The exit code indicates neither state.
    """
    if code in {1, 2, 3}:
        return ObservedState(alive=False, exit="stopped")
    if code:
        raise StateUnavailableError(
            f"the status command exited with code {code}; it must exit with 0 (running) "
            "or 1 to 3 (stopped)"
        )
    pid, release = pid_in(output), release_in(output)
    # Nothing restarts the service automatically, so a new process was started on purpose by someone
    # unknown.
    if not pid:
        instance = f"says {output.strip()}"
        return ObservedState(alive=True, run=instance, release=release, replaced_by=Who.UNKNOWN)
    start, started_ms = started.get(pid, ("", 0))
    run = f"pid {pid} {start}".strip()
    return ObservedState(True, run, pid, started_ms, release, replaced_by=Who.UNKNOWN)
