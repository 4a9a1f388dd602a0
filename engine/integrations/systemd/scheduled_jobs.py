"""Lists the system's timers with their runs."""

import errno
from collections.abc import Sequence
from contextlib import suppress

from msgspec.structs import replace

from engine.integrations.systemd.packages import package_of
from engine.integrations.systemd.selection import Package
from engine.integrations.systemd.timers import (
    RUN_FIELDS,
    Unit,
    UnitWarning,
    runs_in,
    timer_job,
    with_ignored_status,
    with_last_run,
)
from engine.integrations.systemd.unit_warnings import read_warnings
from engine.integrations.systemd.walk_journal import journal_entries
from engine.observe.host import clock, files
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from engine.observe.host.units import TIMEOUT_S, commands, execution_context, properties_in
from engine.observe.work.model import MAX_JOBS, JobDefinition, JobRun

REFRESH_MS = 300_000
_TIMER = (
    "Id,Unit,ActiveState,SubState,UnitFileState,FragmentPath,TimersCalendar,TimersMonotonic,"
    "NextElapseUSecRealtime,NextElapseUSecMonotonic,LastTriggerUSec,StateChangeTimestamp,"
    "ConditionResult,ConditionTimestamp,LoadState,DropInPaths"
)
_SERVICE = (
    "Id,LoadState,ActiveState,SubState,Result,InvocationID,MainPID,ControlPID,InactiveExitTimestamp,"
    "InactiveEnterTimestamp,ConditionResult,ConditionTimestamp,ExecStart,User,WorkingDirectory,"
    "Environment,EnvironmentFiles,StateDirectory,ExecMainStatus,FragmentPath,DropInPaths"
)
_REWRITTEN = ("/run/systemd/generator", "/etc/systemd/system/timers.target.wants")


class TimerSource:
    """Asks systemd after a reload, and while one of the user's own jobs is due or running."""

    units: tuple[str, ...] = ()

    def __init__(self) -> None:
        self._jobs: list[JobDefinition] = []
        self._runs: dict[str, tuple[Unit, dict[str, JobRun]]] = {}
        self._read_ms = 0
        self._versions: object = None
        self._warnings: list[UnitWarning] = []
        self._warned: object = None
        """The state of the units when their warnings were read."""

    def read(self, now_ms: int) -> Sequence[JobDefinition]:
        """Return the timers that are active or enabled."""
        if not files.is_directory("/run/systemd/system"):
            return ()
        versions = [it and it.st_ctime_ns for it in map(files.status_or_none, _REWRITTEN)]
        own = (it.job for it in self._jobs if not it.job.is_packaged and it.job.schedule != "once")
        is_due = any(it.next_ms <= now_ms or any(run.failure for run in it.runs[-1:]) for it in own)
        if is_due or versions != self._versions or not 0 <= now_ms - self._read_ms < REFRESH_MS:
            timers = list(filter(_is_wanted, _show(_TIMER, ["*.timer"])))[: MAX_JOBS + 1]
            services = _show(_SERVICE, [it["Unit"] for it in timers]) if timers else []
            self._read_warnings(timers, services, (versions, now_ms // REFRESH_MS))
            self._jobs = [self._job(*it, now_ms) for it in zip(timers, services, strict=False)]
            self._runs = {it.job.origin: self._runs[it.job.origin] for it in self._jobs}
            self._read_ms, self._versions = now_ms, versions
        return self._jobs

    def _read_warnings(
        self, timers: Sequence[Unit], services: Sequence[Unit], version: object
    ) -> None:
        units = [*timers, *(it for it in services if it.get("LoadState") != "loaded")]
        state = (version, [(it.get("Id"), it.get("ActiveState") == "active") for it in units])
        if state != self._warned:
            self._warnings = read_warnings([it for it in units if not _is_packaged(it)])
            self._warned = state

    def _job(self, timer: Unit, service: Unit, now_ms: int) -> JobDefinition:
        is_packaged = _is_packaged(timer)
        known, runs = self._runs.get(timer["Id"], ({}, {}))
        if service != known and not is_packaged:
            since = [f"--since=@{it.started_ms // 1_000 - 1}" for it in runs.values()][-1:]
            with suppress(OSError):
                entries = journal_entries((f"--unit={timer['Unit']}", *since), RUN_FIELDS)
                older = list(runs)[:-1]
                runs |= {key: it for key, it in runs_in(entries).items() if key not in older}
        self._runs[timer["Id"]] = (service, runs := with_last_run(runs, service))
        booted_ms = (clock.time_ns() - clock.monotonic_ns()) // 1_000_000
        started, judged = commands(service, "ExecStart"), list(runs.values())
        if started and not started[-1][1]:
            judged = with_ignored_status(judged, service)
        job = timer_job(timer, service, judged, self._warnings, booted_ms, now_ms)
        command = "; ".join(" ".join(words) for words, _ in started)
        with suppress(OSError):
            if not is_packaged:
                context = execution_context(service)
                return JobDefinition(job, command, dict(context.variables), context.directory)
        return JobDefinition(replace(job, is_packaged=is_packaged), command, {})


def _is_packaged(unit: Unit) -> bool:
    path = unit.get("FragmentPath", "")
    return unit.get("Id", "").startswith("snap.") or (
        path.startswith(("/lib/", "/usr/lib/")) and package_of(path) != Package()
    )


def _is_wanted(timer: Unit) -> bool:
    state = timer.get("UnitFileState", "")
    is_excluded = timer.get("ConditionResult") == "no" and "UTC" in timer.get(
        "ConditionTimestamp", ""
    )
    is_on = timer.get("ActiveState") == "active" or state.startswith("enabled")
    return bool(timer.get("Unit")) and is_on and state != "transient" and not is_excluded


def _show(properties: str, units: Sequence[str]) -> list[dict[str, str]]:
    argv = ("systemctl", "show", "--all", f"--property={properties}", "--", *units)
    done = HOST.run(ProgramTest.SYSTEM_QUERY, argv, 2 * TIMEOUT_S, variables={"TZ": "UTC"})
    if done.returncode:
        raise OSError(errno.EIO, done.stderr.decode(errors="replace").strip()[:100])
    return [properties_in(it) for it in done.stdout.decode(errors="replace").split("\n\n")]


SCHEDULED_JOBS = TimerSource
