"""Reads the jobs of all schedulers, with their files and processes."""

import zlib
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache

from msgspec.structs import replace

from engine.core.redaction import redact_example
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.consumers import WorkerCommand
from engine.observe.host import clock
from engine.observe.host.readings import reading
from engine.observe.walk.errors import MAX_LINE_CHARS
from engine.observe.work.jobs import MIN_OVERRUN_MS
from engine.observe.work.model import (
    JOB_SOURCES,
    MAX_JOBS,
    JobDefinition,
    JobReading,
    JobRun,
    ScheduledJob,
    WrittenFile,
)
from engine.observe.work.read.job_files import JobFiles
from engine.observe.work.read.waits import activity_of, read_wait

REFRESH_MS, PROBLEM_REFRESH_MS = 300_000, 10_000
"""How often a job's files are read between its runs."""


@dataclass
class _KnownJob:
    reading: JobReading
    definition: JobDefinition | None = None
    read_ms: int = 0
    files: JobFiles | None = None
    logs: tuple[str, ...] = ()
    own_logs: tuple[str, ...] = ()
    """The logs that no other job writes."""
    log_sizes: dict[str, int] = field(default_factory=dict[str, int])
    results: dict[int, tuple[tuple[str, ...], str]] = field(
        default_factory=dict[int, tuple[tuple[str, ...], str]]
    )
    """By the start of each ended run, the lines in its log file and its program's defect."""


class JobReader:
    """Reads a job's files only after a run, and otherwise rarely."""

    def __init__(self) -> None:
        self._sources = {name: create() for name, create in JOB_SOURCES.all.items()}
        self._known: dict[str, _KnownJob] = {}

    @property
    def scheduler_units(self) -> set[str]:
        """The units of the schedulers themselves."""
        return {unit for source in self._sources.values() for unit in source.units}

    def worker_started_by(self, job: str) -> WorkerCommand | None:
        """Return the worker that a job of the last reading starts."""
        files = self._known[job].files
        return files.worker if files else None

    @reading("work.jobs", key=lambda *_: (), is_optional=True)
    def read(
        self, services: Sequence[ServiceTarget], now_ms: int, failing: frozenset[str], /
    ) -> tuple[list[JobReading], dict[str, str]]:
        """Return the jobs, and why some schedulers' jobs are missing.

        This is one reading, because commands and scripts contain passwords.
        """
        found, gaps = dict[str, JobDefinition](), dict[str, str]()
        for scheduler, source in self._sources.items():
            try:
                for it in source.read(now_ms):
                    name = it.job.name if it.job.name not in found else f"{it.job.name}.{scheduler}"
                    found[name] = it._replace(job=replace(it.job, name=name))
            except OSError as error:
                gaps[scheduler] = str(error)
        if len(found) > MAX_JOBS:
            gaps["this machine"] = f"only {MAX_JOBS} of {len(found)} jobs are checked"
        jobs = sorted(found.values(), key=_priority)[:MAX_JOBS]
        self._known = {
            it.job.name: self._known.get(it.job.name) or _KnownJob(JobReading(job=it.job))
            for it in jobs
        }
        self._refresh([it for it in jobs if not it.job.is_packaged], now_ms, failing)
        return [self._current(it, services, now_ms) for it in jobs], gaps

    def _refresh(self, jobs: Sequence[JobDefinition], now_ms: int, failing: frozenset[str]) -> None:
        due = list[tuple[JobDefinition, _KnownJob, JobFiles]]()
        for it in jobs:
            known = self._known[it.job.name]
            # A reading between two runs shows which files another program writes.
            usual_ms = min(REFRESH_MS, it.job.period_ms // 3 or REFRESH_MS)
            limit_ms = PROBLEM_REFRESH_MS if it.job.name in failing else usual_ms
            if it != known.definition or not 0 <= now_ms - known.read_ms < limit_ms:
                known.definition, known.read_ms = it, now_ms
                unread = replace(it.job, remark="not checked: its files cannot be read")
                known.reading = JobReading(job=replace(unread, runs=()), files=None)
                with suppress(OSError, ValueError):  # Any user can write a job.
                    due.append((it, known, own := JobFiles(it)))
                    known.files, known.logs = own, own.mentions.logs
        writers = Counter(log for it in self._known.values() for log in it.logs)
        for it, known, own in due:
            known.own_logs = tuple(log for log in known.logs if writers[log] == 1)
            with suppress(OSError, ValueError):
                known.reading = self._without_foreign_files(
                    own, _with_files(it, known, own, now_ms)
                )
                if own.is_conditional and self._has_twin(own, known.reading.files or ()):
                    known.reading = replace(known.reading, files=None, lock=None)

    def _without_foreign_files(self, own: JobFiles, job: JobReading) -> JobReading:
        """Leave out the files that this job could only compose, while another spells them out."""
        if not job.files:
            return job
        others = [known.files.mentions for known in self._known.values() if known.files]
        kept = (
            file
            for file in job.files
            if own.mentions.spells_out(file.path)
            or not any(other.spells_out(file.path) for other in others)
        )
        return replace(job, files=tuple(kept))

    def _has_twin(self, own: JobFiles, written: Sequence[WrittenFile]) -> bool:
        """Check whether a job that always runs the same program accounts for all these files."""
        others = (known.files for known in self._known.values() if known.files)
        twins = (job for job in others if job.program == own.program and not job.is_conditional)
        paths = {file.path for file in written}
        return any(paths <= {file.path for file in job.outputs() or ()} for job in twins)

    def _current(
        self, definition: JobDefinition, services: Sequence[ServiceTarget], now_ms: int
    ) -> JobReading:
        job, known = definition.job, self._known[definition.job.name]
        if job.is_packaged:
            return JobReading(
                job=replace(job, runs=tuple(_completed(it, known) for it in job.runs[-1:]))
            )
        run = next((it for it in job.runs if it.pid), None)
        if run is None:
            return known.reading
        wait, logged_ms = None, 0
        if now_ms - run.started_ms >= MIN_OVERRUN_MS:
            wait = read_wait(ServiceTarget(name=job.origin, pids=(run.pid,), is_job=True), services)
            if known.files is not None:
                logged_ms = max(map(known.files.logged_ms, known.own_logs), default=0)
        activity = activity_of([run.pid])
        return replace(known.reading, wait=wait, activity=activity, logged_ms=logged_ms)


def own_jobs() -> tuple[list[ScheduledJob], dict[str, str]]:
    """Return the jobs that no package has installed, and why some schedulers' jobs are missing."""
    readings, gaps = JobReader().read((), round(1_000 * clock.time_s()), frozenset())
    return [it.job for it in readings if not it.job.is_packaged], gaps


def _priority(definition: JobDefinition) -> tuple[bool, bool]:
    """Put the system's own jobs first, so that no user's table displaces them."""
    job = definition.job
    return job.is_packaged, not (job.unit or job.user == "root" or job.origin.startswith("/etc/"))


def _with_files(
    definition: JobDefinition, known: _KnownJob, own: JobFiles, now_ms: int
) -> JobReading:
    job = definition.job
    # A service manager reports such a defect itself, and may use another root directory.
    defect = "" if job.unit else own.defect()
    ended = [it for it in job.runs if not it.pid]
    if new := [run for run in ended if run.started_ms not in known.results]:
        # A long run ends after the later ones that gave way to it, and gets the lines since then.
        worked = [run for run in new if known.results and not run.is_skipped]
        last = (worked or new)[-1]
        since_ms = max([last.started_ms, *(run.ended_ms for run in ended if run not in new)])
        lines = (at for it in known.own_logs for at in own.output_of(since_ms, it, known.log_sizes))
        is_recent = now_ms - last.started_ms < MIN_OVERRUN_MS and bool(known.results)
        known.results[last.started_ms] = (tuple(lines), defect * is_recent)
    known.results = {run.started_ms: known.results.get(run.started_ms, ((), "")) for run in ended}
    return JobReading(
        job=replace(
            job, runs=tuple(_completed(it, known, is_judged=bool(job.unit)) for it in job.runs)
        ),
        program=own.program,
        version=1 + zlib.crc32(definition.command.encode(errors="replace")) % 251,
        defect=defect,
        files=own.outputs(),
        lock=own.lock(),
        # The output of ``date`` has become an asterisk.
        waits_for_state=bool(own.condition) and not job.unit and "*" not in own.condition,
        starts_worker=own.worker is not None,
    )


def _completed(run: JobRun, known: _KnownJob, *, is_judged: bool = True) -> JobRun:
    """Add a run's output. With ``is_judged``, its scheduler decides which exits are failures."""
    logged, defect = known.results.get(run.started_ms, ((), ""))
    lines = tuple(map(_redacted, (*run.lines, *logged)))
    failure = run.failure
    may_be_skipped = known.files is not None and bool(known.files.condition) and not lines
    if may_be_skipped and failure == "exit code 1" and not is_judged:
        failure = None  # A false condition has the same status as a program that fails silently.
    return replace(run, lines=lines, failure=failure or defect or failure)


@lru_cache(4_096)
def _redacted(line: str) -> str:
    # The indentation marks a line of a stack trace.
    return " " * line[:1].isspace() + redact_example(line[:MAX_LINE_CHARS])
