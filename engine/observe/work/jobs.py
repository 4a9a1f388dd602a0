"""Judges a scheduled job by its starts, its results, its duration and its output. No I/O."""

import shlex
from itertools import takewhile
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.core.quantities import format_duration, format_size, pluralize
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.work import JOB_FAILED, JOB_MISSED, JOB_OUTPUT, JOB_UNFINISHED
from engine.observe.topology.health import Availability, WorkHealth, WorkKind
from engine.observe.walk.errors import LoggedError, quoted
from engine.observe.work.log_lines import (
    ends_with_error,
    error_in,
    is_success,
    lasting_error,
    reported_bytes,
)
from engine.observe.work.model import START_GRACE_MS, JobReading, JobRun, with_skips
from engine.observe.work.outputs import (
    MAX_RUN_MS,
    MAX_SIZES,
    SLACK_MS,
    TINY_FRACTION,
    OutputSeries,
    with_files,
)

FREQUENT_MS = 600_000
MIN_OVERRUN_MS, BLOCKED_MS, IDLE_MS = 90_000, 180_000, 1_800_000
QUERY_MS = 600_000
MAX_BACKUP_GAP_MS = 74 * 3_600_000
HEARTBEAT_OFFER = "add a [[checks.heartbeat]]"


class JobMemory(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What has been learned about one job."""

    succeeded_ms: int = 0
    has_worked: bool = False
    """Whether a run has ended without a sign of failure. Only then does a problem page."""
    version: int = 0
    longest_ms: int = 0
    outputs: dict[str, OutputSeries] = {}
    reported: tuple[int, ...] = ()
    """The sizes that the last good runs have reported in their output."""
    usual_skips: int = 0
    """How many runs in a row have written nothing, without any other sign of a problem."""
    skips: int = 0
    critical_ms: int = 0
    """When the job last had a critical problem. Nothing is learned from the runs until then."""
    activity: tuple[int, int] = (0, 0)
    """The last value of ``JobReading.activity``, and when it changed."""


class JobVerdict(NamedTuple):
    """The result of judging one job."""

    memory: JobMemory
    health: WorkHealth
    finding: CheckFinding | None


class _Problem(NamedTuple):
    check: Check
    clause: str
    runs: int
    reason: str = ""
    is_proven: bool = True
    """False if a job with nothing to do, or with much to do, would look the same."""
    command: str = ""


def judge_job(reading: JobReading, memory: JobMemory, now_ms: int, service: str = "") -> JobVerdict:
    """Return a job's state. ``service`` is its name in the fleet, if it is monitored as a service."""
    job = reading.job
    if reading.version not in (0, memory.version):  # The name may have passed to another entry.
        memory = JobMemory(version=reading.version, has_worked=memory.has_worked)
    if not job.unit:  # A service manager never starts two runs at once.
        job = replace(job, runs=tuple(with_skips(job.runs, memory.longest_ms)))
        reading = replace(reading, job=job)
    outputs = (
        {} if reading.files is None else with_files(memory.outputs, job, reading.files, now_ms)
    )
    memory = replace(memory, outputs=outputs)
    if reading.activity != memory.activity[0]:
        memory = replace(memory, activity=(reading.activity, now_ms))
    problem = (
        _missed(reading)
        or _unfinished(reading, memory, now_ms)
        or _failed(reading)
        or _small_output(reading, memory)
        or _skipped(reading, memory, now_ms)
        or _lost_backup(reading, memory)
        or _held_back(reading, memory, now_ms)
        or _erring(reading)
        or _small_report(reading, memory)
        or _partly_scheduled(reading)
    )
    memory = _learned(reading, memory, problem)
    state, detail = _state(reading, memory, problem, now_ms)
    finding = _finding(reading, memory, problem, service) if problem else None
    if finding and finding.severity is FindingSeverity.CRITICAL:
        memory = replace(memory, critical_ms=now_ms)
    health = WorkHealth(
        job.name,
        WorkKind.JOB,
        state,
        detail,
        service=service,
        succeeded_ms=memory.succeeded_ms,
        next_ms=job.next_ms,
        schedule=job.schedule,
        is_packaged=job.is_packaged,
    )
    return JobVerdict(memory, health, finding)


def _ended(reading: JobReading) -> list[JobRun]:
    """Return the ended runs, without the skipped ones."""
    return [run for run in reading.job.runs if not (run.pid or run.is_skipped)]


def _has_failed(run: JobRun) -> bool:
    return ends_with_error(run.lines) if run.failure is None else bool(run.failure)


def _own_words(reading: JobReading) -> str:
    """Quote the error of the last run or, without one, its last line."""
    lines = [line for it in _ended(reading)[-1:] for line in it.lines if line.strip()]
    if error := error_in(lines):
        return f"It reported {quoted(error)}."
    return f"Its last line is {quoted(LoggedError(lines[-1]))}." if lines else ""


def _has_error(reading: JobReading) -> bool:
    return any(error_in(it.lines) for it in _ended(reading)[-1:])


def _missed(reading: JobReading) -> _Problem | None:
    job = reading.job
    if job.obstacle:
        # A scheduler may keep its last good copy of a table until it reads that again.
        verb = "may not start again" if job.runs and not job.missed else "does not start"
        defect = reading.defect and f"It also cannot run, because {reading.defect}."
        return _Problem(JOB_MISSED, f"{verb}, because {job.obstacle}", job.missed, defect)
    if job.missed:
        return _Problem(JOB_MISSED, f"has missed {pluralize(job.missed, 'start')}", job.missed)
    return None


def _partly_scheduled(reading: JobReading) -> _Problem | None:
    reason = reading.job.ignored_schedule
    return _Problem(JOB_MISSED, f"misses some starts, because {reason}", 0) if reason else None


def _unfinished(reading: JobReading, memory: JobMemory, now_ms: int) -> _Problem | None:
    job, wait = reading.job, reading.wait
    running = [it for it in job.runs if it.pid and now_ms - it.started_ms > START_GRACE_MS]
    periods_ms = min(2 * job.period_ms or MAX_RUN_MS, MAX_RUN_MS)
    limit_ms = max(MIN_OVERRUN_MS, periods_ms, 3 * memory.longest_ms)
    if not running or (age_ms := now_ms - running[0].started_ms) < limit_ms:
        return None
    is_stuck = wait is not None and (bool(job.unit) or not wait.is_socket)
    if not running[1:] and _keeps_worker_alive(reading, memory, now_ms, is_stuck=is_stuck):
        return None
    idle_ms = now_ms - memory.activity[1]
    # A long query looks the same as a server that hangs.
    may_be_query = wait is not None and wait.service and not reading.blocker
    is_blocked = wait is not None and idle_ms >= (QUERY_MS if may_be_query else BLOCKED_MS)
    reasons = (
        f"It {wait.clause}." if wait else "",
        reading.blocker,
        f"It holds {reading.lock.path}." if reading.lock and reading.lock.owner else "",
        f"{len(running)} runs have piled up." if running[1:] else "",
    )
    return _Problem(
        JOB_UNFINISHED,
        f"has not finished after {format_duration(age_ms)} (process {running[0].pid})",
        max(1, age_ms // (job.period_ms or age_ms)),
        " ".join(filter(None, reasons)),
        is_blocked or idle_ms >= IDLE_MS,
        f"pstree -p {running[0].pid}",
    )


def _keeps_worker_alive(
    reading: JobReading, memory: JobMemory, now_ms: int, *, is_stuck: bool
) -> bool:
    """Check whether a long run is a worker, which the schedule only replaces after it has ended."""
    job = reading.job
    if 0 < job.period_ms <= FREQUENT_MS and now_ms - reading.logged_ms < MIN_OVERRUN_MS:
        return True
    if is_stuck:
        return False
    has_ended_before = memory.has_worked or not job.runs[0].pid
    # A job that always outlasts its period may be a worker, but not one that has stopped moving.
    is_slow = 0 < 2 * job.period_ms < memory.longest_ms and now_ms - memory.activity[1] < IDLE_MS
    return reading.starts_worker or not has_ended_before or is_slow


def _failed(reading: JobReading) -> _Problem | None:
    failed = list(takewhile(_has_failed, reversed(_ended(reading))))
    if failed:
        how = f" ({failed[0].failure})" if failed[0].failure else ""
        runs = f"{len(failed)} runs" if failed[1:] else "run"
        reason = " ".join(filter(None, (_own_words(reading), _stale_lock(reading))))
        return _Problem(JOB_FAILED, f"failed in its last {runs}{how}", len(failed), reason)
    if reading.defect:
        return _Problem(JOB_FAILED, f"cannot run, because {reading.defect}", 0)
    return None


def _held_back(reading: JobReading, memory: JobMemory, now_ms: int) -> _Problem | None:
    """Find a job that has worked, and whose condition has now been false for days."""
    runs = list(takewhile(lambda run: run.failure is None, reversed(_ended(reading))))
    age_ms = now_ms - memory.succeeded_ms
    if not (reading.waits_for_state and runs[1:] and memory.succeeded_ms):
        return None
    clause = f"has not succeeded for {format_duration(age_ms)}"
    reason = "Its condition is false, or it fails silently."
    return (
        _Problem(JOB_OUTPUT, clause, len(runs), reason, False)
        if age_ms > MAX_BACKUP_GAP_MS
        else None
    )


def _erring(reading: JobReading) -> _Problem | None:
    """Find repeated errors that a wrapper's exit status or its closing line conceals."""
    runs = list(takewhile(lambda run: lasting_error(run.lines), reversed(_ended(reading))))
    clause = f"reported an error in each of its last {len(runs)} runs"
    return _Problem(JOB_OUTPUT, clause, len(runs), _own_words(reading), False) if runs[1:] else None


def _reported(reading: JobReading) -> list[int]:
    sizes = (reported_bytes(it.lines) for it in _ended(reading)[-MAX_SIZES:])
    return [it for it in sizes if it is not None]


def _small_report(reading: JobReading, memory: JobMemory) -> _Problem | None:
    """Find a job that reports far less data than its even history, as a backup to a repository does."""
    sizes = _reported(reading)
    usual = memory.reported if memory.reported[2:] else sizes[:3]
    if not usual[2:] or max(usual) >= 2 * min(usual):
        return None
    small = list(takewhile(lambda it: it * TINY_FRACTION < min(usual), reversed(sizes)))
    if not small:
        return None
    clause = f"reported only {format_size(small[0])} instead of the usual {format_size(usual[-1])}"
    return _Problem(JOB_OUTPUT, clause, len(small), _own_words(reading), False)


def _lost_backup(reading: JobReading, memory: JobMemory) -> _Problem | None:
    """Find a backup that the job no longer writes, although it writes its other files."""
    newest_ms = max((it.run_ms for it in memory.outputs.values()), default=0)
    for it in _backups(reading, memory):
        runs = sum(
            it.last.at_ms + SLACK_MS < run.started_ms <= newest_ms for run in _ended(reading)
        )
        if runs > 2:
            clause = f"wrote no successor of {it.last.path} in {runs} runs"
            return _Problem(JOB_OUTPUT, clause, runs, _own_words(reading), False)
    return None


def _backups(reading: JobReading, memory: JobMemory) -> list[OutputSeries]:
    """Return the regular backups that the job's script still names."""
    return [
        it for it in memory.outputs.values() if it.is_backup and it.last in (reading.files or ())
    ]


def _small_output(reading: JobReading, memory: JobMemory) -> _Problem | None:
    newest_ms = max((it.run_ms for it in memory.outputs.values()), default=0)
    for it in memory.outputs.values():
        if it.small and it.run_ms == newest_ms and (it.is_regular or it.is_empty):
            usual = f" instead of the usual {format_size(it.sizes[-1])}" if it.sizes else ""
            return _Problem(
                JOB_OUTPUT,
                f"wrote only {format_size(it.last.size)}{usual} to {it.last.path}",
                it.small,
                _own_words(reading) if _has_error(reading) else "",
                it.is_empty or _has_error(reading),
                shlex.join(("ls", "-l", it.last.path)),
            )
    return None


def _skips(reading: JobReading, memory: JobMemory) -> int:
    """Return how many runs have ended since the job last wrote any of its files."""
    if not any(it.is_regular for it in memory.outputs.values()):
        return 0
    written_ms = max(it.last.at_ms for it in memory.outputs.values())
    return sum(it.started_ms > written_ms + SLACK_MS for it in _ended(reading))


def _locked_runs(reading: JobReading) -> int:
    lock = reading.lock
    return sum(it.started_ms > lock.since_ms + SLACK_MS for it in _ended(reading)) if lock else 0


def _stale_lock(reading: JobReading) -> str:
    if reading.lock is None or reading.lock.owner or not _locked_runs(reading):
        return ""
    return f"Its lock {reading.lock.path} is stale: no process owns it."


def _skipped(reading: JobReading, memory: JobMemory, now_ms: int) -> _Problem | None:
    skips, lock, reason = _skips(reading, memory), reading.lock, _stale_lock(reading)
    if any(it.pid for it in reading.job.runs[:-1]):
        return None  # The later runs rightly give way to a long one.
    last = max((it.last for it in memory.outputs.values()), default=None)
    command = shlex.join(("ls", "-ld", lock.path)) if lock else ""
    if lock and reason and not skips and (last is None or last.at_ms <= lock.since_ms + SLACK_MS):
        reason = f"{reason} {_own_words(reading)}"
        clause, runs = "seems to skip its work", _locked_runs(reading)
        return _Problem(JOB_OUTPUT, clause, runs, reason, is_proven=False, command=command)
    is_proven = bool(reason) or _has_error(reading)
    if last is None or skips <= (0 if is_proven else 2 * memory.usual_skips):
        return None
    # Two days without a backup may be a weekend.
    is_proven |= bool(_backups(reading, memory)) and now_ms - last.at_ms > MAX_BACKUP_GAP_MS
    if lock and lock.owner:
        reason = f"{lock.owner} holds its lock {lock.path}."
    clause = (
        f"wrote no output in {pluralize(skips, 'run')}: "
        f"{last.path} is {format_duration(now_ms - last.at_ms)} old"
    )
    reason = f"{reason} {_own_words(reading)}"
    return _Problem(JOB_OUTPUT, clause, skips, reason.strip(), is_proven, command)


def _learned(reading: JobReading, memory: JobMemory, problem: _Problem | None) -> JobMemory:
    runs = _ended(reading)
    if problem is not None and problem.check is JOB_OUTPUT:
        runs = runs[: -problem.runs]
    good = [it for it in runs if not _has_failed(it)]
    # Without a status or any output, an earlier run may have had the present problem too.
    clean = [it for it in good if it.failure == "" or (it.lines and not error_in(it.lines))]
    proven = [it for it in clean if it.failure == "" or any(map(is_success, it.lines[-3:]))]
    proven = [run for run in proven if not lasting_error(run.lines)]
    # A job that fails may have written a part of its file, so a file proves no success.
    written = [it.good_ms for it in memory.outputs.values() if it.is_regular]
    if problem is not None and problem.check is JOB_FAILED and problem.runs:
        written = [
            it for it in written if it < _ended(reading)[-problem.runs].started_ms - SLACK_MS
        ]
    succeeded_ms = max((memory.succeeded_ms, *(it.ended_ms or it.started_ms for it in proven)))
    lengths = (it.ended_ms - it.started_ms for it in good if it.started_ms > memory.critical_ms)
    skips = _skips(reading, memory)
    is_excused = problem is None or (problem.check is JOB_OUTPUT and not problem.is_proven)
    return replace(
        memory,
        reported=memory.reported if problem else tuple(_reported(reading)),
        succeeded_ms=succeeded_ms,
        has_worked=memory.has_worked or bool(any(written) or clean or (good and problem is None)),
        longest_ms=max((memory.longest_ms, *lengths)),
        usual_skips=max(memory.usual_skips, 0 if skips else memory.skips),
        skips=skips if is_excused and max(written, default=0) > memory.critical_ms else 0,
    )


def _state(
    reading: JobReading, memory: JobMemory, problem: _Problem | None, now_ms: int
) -> tuple[Availability, str]:
    job, ended = reading.job, _ended(reading)
    if problem is not None:
        return Availability.DOWN, problem.clause
    is_good = bool(ended) and memory.succeeded_ms + SLACK_MS >= ended[-1].started_ms
    state = Availability.UP if is_good else Availability.UNKNOWN
    if running := next((it for it in job.runs if it.pid), None):
        age_ms = max(0, now_ms - running.started_ms)
        is_stale = age_ms > max(MIN_OVERRUN_MS, 2 * job.period_ms)  # An old success says little.
        return Availability.UNKNOWN if is_stale else state, f"running for {format_duration(age_ms)}"
    if job.remark or not ended:
        return Availability.UNKNOWN, job.remark or "no run is on record"
    written = (
        it.last
        for it in memory.outputs.values()
        if it.is_regular and it.run_ms == ended[-1].started_ms
    )
    if error := lasting_error(ended[-1].lines):
        result = "it exited with 0" if ended[-1].failure == "" else "its result is not checked"
        return Availability.UNKNOWN, f"reported {quoted(error)}; {result}"
    offer = "" if job.is_packaged else f"; {HEARTBEAT_OFFER}"
    if file := next(written, None):
        doubt = "" if is_good else f", but its result is not checked{offer}"
        return state, f"wrote {format_size(file.size)} to {file.path}{doubt}"
    if is_good:
        return state, "succeeded" if ended[-1].failure == "" else "its output reports success"
    return state, f"it starts, but its result is not checked{offer}"


def _finding(
    reading: JobReading, memory: JobMemory, problem: _Problem, service: str
) -> CheckFinding:
    job, severity = reading.job, FindingSeverity.WARNING
    is_repeated = problem.runs >= (3 if job.period_ms < FREQUENT_MS else 2)
    # The failure of a monitored service is reported from its manager's state.
    if job.is_packaged or (service and problem.check is JOB_FAILED):
        severity = FindingSeverity.INFO
    elif (
        memory.has_worked and problem.is_proven and (is_repeated or problem.check is JOB_UNFINISHED)
    ):
        severity = FindingSeverity.CRITICAL
    return CheckFinding(
        check=problem.check.id,
        severity=severity,
        object=CheckedObject("job", job.name),
        service=service,
        summary=f"The job {job.name} {problem.clause}. {problem.reason}".rstrip(),
        details=(f"{job.origin} runs {reading.program or 'it'} as {job.user} ({job.schedule}).",),
        next_command=problem.command or job.next_command,
        value=problem.runs,
        address=reading.wait.address if reading.wait else "",
    )
