"""The check that scheduled jobs run, by their pings or by the files that they write. No I/O."""

import hashlib
import hmac
import re
import shlex
from pathlib import PurePosixPath

import msgspec
from msgspec.structs import replace

from engine.core.installation import COMMAND
from engine.core.quantities import format_duration
from engine.core.types import FaultKind
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)
from engine.observe.checks.synthetic.settings import HeartbeatConfig

MISSED = Check(
    id="heartbeat.missed",
    title="A scheduled job is late or has failed",
    why="The job's work, such as a backup, is not being done.",
    condition="The finding is a warning if a job in `[[checks.heartbeat]]` reports a failure or "
    "runs for longer than its `grace` setting allows. The finding is also a warning if "
    "the job is overdue, which means that its last success is older than `period` plus "
    "`grace`. The finding is critical if the job stays overdue for the time set in "
    "`critical_after`. By default, `critical_after` equals the job's `period`, but is at "
    "least 10 minutes. A job that has never run causes at most a warning.",
    unit="seconds since the last success",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.FAILED,
)
CHECKS = (MISSED,)


class JobState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one scheduled job, derived from its heartbeat pings. Times are Unix milliseconds; 0 means never."""

    counted_from_ms: int
    """When the present period began: at the last success, or later if pings may have been lost."""
    succeeded_ms: int = 0
    started_ms: int = 0
    """The start of the run that has not ended yet."""
    failure: str = ""
    """How the latest run failed, or empty if it succeeded."""
    excuses: int = 0
    """How often the period has been restarted since the last success because pings may have been lost."""


def ping_path(secret: str, name: str) -> str:
    """Return the path of a job's heartbeat URL. It reveals nothing about the URLs of other jobs."""
    return "/ping/" + hmac.new(secret.encode(), name.encode(), hashlib.sha256).hexdigest()[:32]


def after_ping(state: JobState, signal: str, now_ms: int) -> JobState | None:
    """Return a job's state after a ping whose URL ends in ``signal``, or None if the signal is unknown."""
    if signal == "start":
        # A job that hangs at every run must not look fresh with each start.
        return replace(state, started_ms=state.started_ms or now_ms)
    if signal in ("", "0"):
        return JobState(counted_from_ms=now_ms, succeeded_ms=now_ms)
    if signal == "fail":
        return replace(state, started_ms=0, failure="reported a failure")
    if re.fullmatch(r"[1-9][0-9]{0,2}", signal):
        return replace(state, started_ms=0, failure=f"failed with exit code {signal}")
    return None


def after_downtime(job: HeartbeatConfig, state: JobState, from_ms: int, to_ms: int) -> JobState:
    """Adjust a job's state for a time during which no ping could be received.

    The job may have pinged meanwhile, so its period starts again. Frequent restarts must not hide
    a dead job, so that happens only once, and a second time if the job was due in the downtime.
    """
    due_ms = state.counted_from_ms + job.period_ms
    was_late = from_ms > due_ms + job.grace_ms
    if was_late:
        return replace(state, counted_from_ms=state.counted_from_ms + to_ms - from_ms)
    if state.excuses < (2 if to_ms >= due_ms else 1):
        return replace(state, counted_from_ms=to_ms, started_ms=0, excuses=state.excuses + 1)
    return replace(state, counted_from_ms=state.counted_from_ms + to_ms - from_ms, started_ms=0)


def ping_finding(job: HeartbeatConfig, state: JobState, now_ms: int) -> CheckFinding | None:
    """Return the finding for a job that sends pings, or None if the job is healthy."""
    severity = _lateness(job, now_ms - state.counted_from_ms)
    age_ms = now_ms - state.succeeded_ms if state.succeeded_ms else 0
    last = (
        f"last succeeded {format_duration(age_ms)} ago"
        if state.succeeded_ms
        else "has never succeeded"
    )
    if state.failure:
        what = f"{state.failure}. It {last}"
    elif state.started_ms and now_ms - state.started_ms > job.grace_ms:
        what = f"started {format_duration(now_ms - state.started_ms)} ago and has not finished. It {last}"
    elif not state.succeeded_ms:
        summary = f"The job {job.name} has never reported a success to its heartbeat URL."
        return _finding(
            job, min(severity, FindingSeverity.WARNING), summary, 0, f"{COMMAND} doctor"
        )
    elif severity:
        what = f"is late. It {last} and should run every {job.period}"
    else:
        return None
    return _finding(
        job, max(severity, FindingSeverity.WARNING), f"The job {job.name} {what}.", age_ms
    )


def file_finding(
    job: HeartbeatConfig, newest: tuple[int, str] | None, now_ms: int
) -> CheckFinding | None:
    """Return the finding for a job that writes files, given the time and the path of the ``newest``."""
    command = shlex.join(("ls", "-lt", fixed_directory(job.files)))
    if newest is None:
        size = "non-empty file" if job.min_bytes == 1 else f"file of {job.min_bytes} bytes or more"
        summary = f"The job {job.name} has no {size} that matches {job.files}."
        return _finding(job, FindingSeverity.WARNING, summary, 0, command)
    age_ms = now_ms - newest[0]
    summary = (
        f"The job {job.name} is late. Its newest file, {newest[1]}, is {format_duration(age_ms)} old, "
        f"and it should run every {job.period}."
    )
    severity = _lateness(job, age_ms)
    return _finding(job, severity, summary, age_ms, command) if severity else None


def fixed_directory(pattern: str) -> str:
    """Return the deepest directory of ``pattern`` whose path has no wildcard."""
    return str(
        next((it for it in PurePosixPath(pattern).parents if not set("*?[") & set(str(it))), "/")
    )


def _lateness(job: HeartbeatConfig, waited_ms: int) -> FindingSeverity:
    late_ms, critical_ms = waited_ms - job.period_ms - job.grace_ms, job.critical_after_ms
    if critical_ms is not None and late_ms > critical_ms:
        return FindingSeverity.CRITICAL
    return FindingSeverity.WARNING if late_ms > 0 else FindingSeverity.INFO


def _finding(
    job: HeartbeatConfig, severity: FindingSeverity, summary: str, age_ms: int, command: str = ""
) -> CheckFinding:
    return CheckFinding(
        check=MISSED.id,
        severity=severity,
        object=CheckedObject("job", job.name),
        service=job.service,
        summary=summary,
        next_command=command,
        value=max(0, age_ms) // 1_000,
        limit=(job.period_ms + job.grace_ms) // 1_000,
    )
