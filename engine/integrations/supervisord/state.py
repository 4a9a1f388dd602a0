"""Parsing of a program's state from supervisord's API and log. No I/O."""

import re
import signal
from collections.abc import Mapping

from engine.core import exit_codes
from engine.core.exit_codes import TOO_QUICK, code_text, signal_text
from engine.core.lifecycle import OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError

_UP = {"STARTING", "RUNNING", "STOPPING"}
_DOWN = {"STOPPED", "BACKOFF", "EXITED", "FATAL"}
_PHASES = {
    "STARTING": OrchestratorPhase.STARTING,
    "STOPPING": OrchestratorPhase.STOPPING,
    "BACKOFF": OrchestratorPhase.RETRYING,
}
UNKNOWN_SIGNAL = exit_codes.UNKNOWN_SIGNAL
_EXIT_LOG_LINE = re.compile(r" (stopped|exited|gave up): (\S+)(?: \((.*)\))?")
"""Matches an exit in supervisord's log. After "gave up", any new start must be manual."""


def state_from_supervisord(info: Mapping[str, object]) -> ObservedState:
    """Return a service's state from the result of ``supervisor.getProcessInfo``.

    Raises:
        StateUnavailableError: supervisord does not know the state.
    """
    state, pid, start = str(info.get("statename")), _int(info, "pid"), _int(info, "start")
    if state not in _UP | _DOWN:
        raise StateUnavailableError(f"supervisord reports the state {state}")
    run = f"{pid} {start}" if pid else ""
    phase = _PHASES.get(state, OrchestratorPhase.NONE)
    if state in _UP and pid:
        return ObservedState(True, run, pid, start * 1_000, phase=phase)
    if state == "EXITED" and not info.get("spawnerr"):
        phase = OrchestratorPhase.ENDED  # supervisord reports an unexpected exit code in spawnerr.
    return ObservedState(
        False,
        run,
        pid,
        start * 1_000,
        exit=_describe_exit(info) if start else "never started",
        on_purpose=state == "STOPPED",
        phase=OrchestratorPhase.RETRYING if state in _UP else phase,
        ended_ms=_int(info, "stop") * 1_000,
    )


def previous_exit(pid: int, program: str, log: str) -> tuple[Who | None, str]:
    """Return who ended the previous process of ``program`` and how it exited, from supervisord's log.

    ``pid`` is the current process. supervisord's API reports nothing about a replaced process. The
    first value is None if the log does not show it.
    """
    by: Who | None = None
    how = ""
    for line in log.splitlines():
        if exit_match := _EXIT_LOG_LINE.search(line):
            word, name, ended = exit_match.groups()
            if name == program:
                by = Who.ORCHESTRATOR if word == "exited" else Who.PERSON
                how = _normalize_exit(ended) if ended else how
        elif line.endswith(f"spawned: '{program}' with pid {pid}"):
            return by, how
    return None, ""


def logged_signal(program: str, log: str) -> str:
    """Return the signal that last ended ``program``, such as ``signal 9``, from supervisord's log.

    The result is only ``signal`` if the log does not show which one it was.
    """
    exits = filter(None, map(_EXIT_LOG_LINE.search, reversed(log.splitlines())))
    how = _normalize_exit(next((it[3] for it in exits if it[2] == program and it[3]), ""))
    return how if how.startswith(UNKNOWN_SIGNAL) else UNKNOWN_SIGNAL


def _normalize_exit(ended: str) -> str:
    """Convert a text such as ``terminated by SIGKILL; not expected`` to ``signal 9``."""
    found = re.match(r"(?:exit status (\d+)|terminated by (SIG\w+))", ended)
    if found is None:
        return ""
    if found[1]:
        return code_text(int(found[1]))
    number = getattr(signal, found[2], None)
    return signal_text(int(number)) if number is not None else UNKNOWN_SIGNAL


def _describe_exit(info: Mapping[str, object]) -> str:
    """Return how the last process exited. supervisord 4 reports -1 for every signal."""
    status, why = _int(info, "exitstatus"), str(info.get("spawnerr") or "")
    if status < -1:
        return signal_text(-status)
    if status == -1:
        return UNKNOWN_SIGNAL
    if why and not status:
        # supervisord keeps no exit status for a process that exited too quickly.
        return TOO_QUICK if why.startswith("Exited too quickly") else "could not start"
    return code_text(status)


def _int(info: Mapping[str, object], field: str) -> int:
    value = info.get(field)
    return value if isinstance(value, int) else 0
