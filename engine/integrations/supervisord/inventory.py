"""Conversion of supervisord's XML-RPC responses to discovered services. No I/O."""

from collections.abc import Iterable, Mapping

import msgspec

from engine.observe.platforms.discovered import DiscoveredService

_STATES = {
    "RUNNING": "",
    "STARTING": "starting",
    "STOPPING": "stopping",
    "STOPPED": "stopped",
    "DONE": "completed",
}

MAX_JOB_DURATION_S = 600
"""Few jobs run for this long."""


def services(
    socket: str,
    programs: Iterable[Mapping[str, object]],
    configured: Iterable[Mapping[str, object]] = (),
) -> tuple[DiscoveredService, ...]:
    """Return the services in a ``getAllProcessInfo`` result, except those never started.

    ``configured`` is the result of ``getAllConfigInfo``. A program with ``startsecs`` of 0 counts as a job.
    """
    short = {(it.get("group"), it.get("name")) for it in configured if it.get("startsecs") == 0}
    return tuple(
        msgspec.structs.replace(
            _service(socket, it),
            job=(it.get("group"), it.get("name")) in short or _is_finished_job(it),
        )
        for it in programs
        if it.get("start") or it.get("statename") != "STOPPED"
    )


def _is_finished_job(info: Mapping[str, object]) -> bool:
    """Check whether a program is a finished job: it exited as expected after a short time.

    The time matters because a server that receives SIGTERM also exits as expected.
    """
    start, stop = info.get("start"), info.get("stop")
    ran_s = stop - start if isinstance(start, int) and isinstance(stop, int) else 0
    has_exited = info.get("statename") == "EXITED" and not info.get("spawnerr")
    return has_exited and ran_s < MAX_JOB_DURATION_S


def _service(socket: str, info: Mapping[str, object]) -> DiscoveredService:
    name, group = str(info.get("name")), str(info.get("group"))
    program = name if name == group else f"{group}:{name}"
    state, pid = "DONE" if _is_finished_job(info) else str(info.get("statename")), info.get("pid")
    written = str(info.get("stdout_logfile") or info.get("logfile") or "")
    log, errors = _stable_log_path(written), _stable_log_path(str(info.get("stderr_logfile") or ""))
    return DiscoveredService(
        name=name if name.startswith(group) else program,
        location="supervisord",
        resource={"type": "supervisord", "socket": socket, "program": program},
        state=_STATES.get(state, f"down ({state.lower()})"),
        pid=pid if isinstance(pid, int) else 0,
        program=name,
        log=log,
        errors=errors,
        missing=("log (set stdout_logfile)",) if written and not log else (),
    )


def _stable_log_path(log: str) -> str:
    """Return ``log`` if the user configured that file. Automatic names change at each start."""
    is_unnamed = "-stdout---" in log or "-stderr---" in log
    return log if log.startswith("/") and not log.startswith("/dev/") and not is_unnamed else ""
