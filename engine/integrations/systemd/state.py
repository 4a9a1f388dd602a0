"""Parsing of a unit's state from ``systemctl show`` and the journal. No I/O."""

from collections.abc import Collection, Mapping

import msgspec

from engine.core.exit_codes import OOM_KILL, TOO_OFTEN
from engine.core.lifecycle import CLEAN_EXIT, NOT_RUN_YET, ON_DEMAND, OrchestratorPhase
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError

PROPERTIES = (
    "Id",
    "LoadState",
    "Type",
    "Job",
    "ActiveState",
    "SubState",
    "Result",
    "MainPID",
    "InvocationID",
    "NRestarts",
    "ExecMainCode",
    "ExecMainStatus",
    "ExecMainStartTimestampMonotonic",
    "ExecMainExitTimestampMonotonic",
    "ActiveExitTimestampMonotonic",
    "TriggeredBy",
    "StopWhenUnneeded",
    "UnitFileState",
    "ControlGroup",
    "SourcePath",
    "RuntimeMaxUSec",
)
EXITED_MESSAGE_ID = "98e322203f7a4ed290d09fe03c09fe15"
"""The journal's language-independent message ID for an unsuccessful exit of the main process."""
DEACTIVATED_MESSAGE_ID = "7ad2d189f7e94e70a38c781354912448"
"""The journal's message ID for "deactivated successfully"."""
STOPPING_MESSAGE_ID = "de5b426a63be47a7b6ac3eaac82e2f6f"
"""The journal's message ID for "stopping", which is logged only after a stop request."""
FAILED_MESSAGE_ID = "d9b373ed55a64feb8242e02dbe79a49c"
"""The journal's message ID for "failed with result"."""
GOOD_RESULTS = frozenset({"success", "exec-condition"})
"""The results that systemd does not count as failures. ``ExecCondition=`` skips a run with the second."""
_UP = {"active", "reloading", "refreshing"}
_ENDED = {"exited": "code", "killed": "signal", "dumped": "signal"}
_CODES = {"1": "code", "2": "signal", "3": "signal"}
"""``si_code`` of SIGCHLD: CLD_EXITED, CLD_KILLED, CLD_DUMPED."""
_COMING = {"activating": OrchestratorPhase.STARTING}
_SERVERS = {"notify", "notify-reload", "forking", "dbus"}
"""Unit types that signal readiness. If such a unit exits by itself, it has failed, whatever its exit code."""
_ON_DEMAND = (".socket", ".path")
"""Suffixes of the units that start a service when there is work for it."""
_BEFORE_MAIN = {"condition", "start-pre", "start", "start-post"}
"""Sub-states of a start in which a unit may have no main process yet."""
SKIPPED = "skipped by its ExecCondition"
_GAVE_UP = {"start-limit-hit": f"{TOO_OFTEN}, so systemd gave up"}


def units_in(shown: str) -> list[dict[str, str]]:
    """Parse the properties of each unit, in the order in which the units were requested."""
    blocks = shown.strip("\n").split("\n\n")
    return [
        dict(line.split("=", 1) for line in block.splitlines() if "=" in line) for block in blocks
    ]


def triggers_of(shown: Mapping[str, str]) -> list[str]:
    """Return the socket and path units that start a unit on demand."""
    return [it for it in shown.get("TriggeredBy", "").split() if it.endswith(_ON_DEMAND)]


def is_trigger_down(shown: Mapping[str, str]) -> bool:
    """Check whether a socket or path unit is inactive or failed, and so cannot start its service."""
    return shown.get("ActiveState") in {"inactive", "failed"}


def has_ended_cleanly(shown: Mapping[str, str]) -> bool:
    """Check whether a unit has no process and systemd has recorded no failure for it."""
    is_down = shown.get("ActiveState") in {"inactive", "deactivating"}
    return is_down and shown.get("Result") in GOOD_RESULTS and not _number(shown, "MainPID")


def _starts_on_demand(shown: Mapping[str, str], down: Collection[str]) -> bool:
    # A D-Bus service that cannot be enabled is started by the first call to its name.
    by_bus = (shown.get("Type"), shown.get("UnitFileState")) == ("dbus", "static")
    by_trigger = any(it not in down for it in triggers_of(shown))
    return by_trigger or by_bus or shown.get("StopWhenUnneeded") == "yes"


def state_from_systemd(
    unit: str, shown: Mapping[str, str], booted_ms: int, triggers_down: Collection[str] = ()
) -> ObservedState:
    """Return a service's state from its unit's properties.

    ``booted_ms`` is the Unix time at which systemd's monotonic clock was 0. ``triggers_down`` names
    the socket and path units that are stopped or have failed.

    Raises:
        StateUnavailableError: systemd has no such unit.
    """
    if shown.get("LoadState") in {"not-found", "masked", "error"}:
        why = f"systemd cannot run the unit {unit!r}: its load state is {shown['LoadState']}"
        raise StateUnavailableError(why, f"systemctl status {unit}")
    state, pid = shown.get("ActiveState", ""), _number(shown, "MainPID")
    started_us = _number(shown, "ExecMainStartTimestampMonotonic")
    ended_us = _number(shown, "ExecMainExitTimestampMonotonic")
    alive = state in _UP or (pid > 0 and state in {"activating", "deactivating"})
    is_beginning = state == "activating" and shown.get("SubState") in _BEFORE_MAIN
    if is_beginning and not alive and not _number(shown, "NRestarts"):
        # The times and the exit status may still be those of the previous process.
        return ObservedState(
            False, shown.get("InvocationID", ""), exit="starting", phase=OrchestratorPhase.STARTING
        )
    observed = ObservedState(
        alive,
        shown.get("InvocationID", ""),
        pid,
        booted_ms + started_us // 1_000 if started_us else 0,
        exit="" if alive else _exit(shown),
        on_purpose=not alive and state == "inactive" and _was_stopped(shown),
        restarts=_number(shown, "NRestarts"),
        phase=_phase(shown, alive=alive),
        ended_ms=booted_ms + ended_us // 1_000 if ended_us else 0,
    )
    if has_ended_cleanly(shown) and _starts_on_demand(shown, triggers_down):
        return msgspec.structs.replace(
            observed, exit=ON_DEMAND, on_purpose=False, phase=OrchestratorPhase.ENDED
        )
    if has_ended_cleanly(shown) and _is_timed(shown) and not (observed.run or started_us):
        return msgspec.structs.replace(observed, exit=NOT_RUN_YET, on_purpose=False)
    if has_ended_cleanly(shown) and shown.get("Result") != "success":
        is_job = observed.phase is OrchestratorPhase.ENDED
        return msgspec.structs.replace(observed, exit=SKIPPED, on_purpose=not is_job)
    return observed


def _is_timed(shown: Mapping[str, str]) -> bool:
    return any(it.endswith(".timer") for it in shown.get("TriggeredBy", "").split())


def has_runtime_limit(shown: Mapping[str, str]) -> bool:
    """Check whether systemd ends each run of a unit after a set time (``RuntimeMaxSec``)."""
    return shown.get("RuntimeMaxUSec", "infinity") != "infinity"


def timed_out_invocation(journal: str) -> str:
    """Return the invocation ID of the latest entry of the journal if that reports a timeout, or ""."""
    latest = next(reversed(_entries(journal)), {})
    run = latest.get("INVOCATION_ID") or latest.get("USER_INVOCATION_ID") or ""
    return str(run) if latest.get("UNIT_RESULT") == "timeout" else ""


def reached_runtime_limit(journal: str) -> bool:
    """Check whether the journal of one invocation shows that it was ended by ``RuntimeMaxSec``.

    The result is ``timeout`` also for a start or a stop that hangs, and this entry has no message ID.
    """
    return any("reached runtime time limit" in str(it.get("MESSAGE")) for it in _entries(journal))


def _phase(shown: Mapping[str, str], *, alive: bool) -> OrchestratorPhase:
    state = shown.get("ActiveState", "")
    if alive:
        # A unit that announces its own shutdown has no stop job.
        is_ordered = state == "deactivating" and shown.get("Job")
        return (
            OrchestratorPhase.STOPPING if is_ordered else _COMING.get(state, OrchestratorPhase.NONE)
        )
    returned = (shown.get("Result"), shown.get("ExecMainCode"), shown.get("ExecMainStatus"))
    is_clean = returned == ("success", "1", "0")
    if is_clean and (state == "activating" or shown.get("Type") not in _SERVERS):
        return OrchestratorPhase.ENDED
    is_job = _is_timed(shown) or shown.get("Type") == "oneshot"
    if is_job and has_ended_cleanly(shown):
        return OrchestratorPhase.ENDED
    return OrchestratorPhase.RETRYING if state == "activating" else OrchestratorPhase.NONE


def last_exit_in(journal: str) -> str:
    """Return the latest exit in the journal (``-o json``), or an empty string if there is none."""
    for entry in reversed(_entries(journal)):
        how = _ENDED.get(str(entry.get("EXIT_CODE")))
        if how:
            return f"{how} {entry.get('EXIT_STATUS')}"
        if entry.get("MESSAGE_ID") == DEACTIVATED_MESSAGE_ID:
            return CLEAN_EXIT
    return ""


def entry_times_ms(journal: str) -> tuple[int, ...]:
    """Return the Unix times of the journal's entries, oldest first."""
    stamps = (str(it.get("__REALTIME_TIMESTAMP")) for it in _entries(journal))
    return tuple(sorted(int(it) // 1_000 for it in stamps if it.isdecimal()))


def ended_by_itself(journal: str) -> bool:
    """Check whether the journal shows an exit but no stop request."""
    message_ids = {str(it.get("MESSAGE_ID")) for it in _entries(journal)}
    return (
        bool(message_ids & {EXITED_MESSAGE_ID, DEACTIVATED_MESSAGE_ID})
        and STOPPING_MESSAGE_ID not in message_ids
    )


def _entries(journal: str) -> list[dict[str, object]]:
    found = []
    for line in journal.splitlines():
        try:
            found.append(msgspec.json.decode(line, type=dict[str, object]))
        except msgspec.DecodeError:
            continue
    return found


def _exit(shown: Mapping[str, str]) -> str:
    result, how = shown.get("Result", ""), _CODES.get(shown.get("ExecMainCode", ""))
    if result == "oom-kill":
        return OOM_KILL
    ended = f"{how} {shown.get('ExecMainStatus')}" if how else ""
    if result == "exit-code" and ended == CLEAN_EXIT:
        return "a failed command of its unit"  # For example, that of ExecStartPost.
    more = _GAVE_UP.get(result, "" if ended or result == "success" else result)
    return ", ".join(it for it in (ended, more) if it) or "stopped"


def _was_stopped(shown: Mapping[str, str]) -> bool:
    """Check from its timestamps whether a unit was stopped on purpose.

    A unit that exited by itself stays active until after the exit, unless it announced its
    shutdown, which ``ended_by_itself`` detects. systemd unloads an unneeded unit but keeps a failed
    one, so a unit without an invocation ID was stopped.
    """
    if not shown.get("InvocationID"):
        return True
    if shown.get("Type") == "forking" and not _number(shown, "ExecMainStartTimestampMonotonic"):
        return True  # Without a main process, only the journal shows who ended the unit.
    left = _number(shown, "ActiveExitTimestampMonotonic")
    return 0 < left <= _number(shown, "ExecMainExitTimestampMonotonic")


def _number(shown: Mapping[str, str], name: str) -> int:
    value = shown.get(name, "")
    return int(value) if value.isdigit() else 0
