"""What schedulers and the machine show about scheduled jobs. No I/O.

Times are Unix milliseconds, and 0 means that a time is not known.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple, Protocol

import msgspec
from msgspec.structs import replace

from engine.core.integrations import ExtensionPoint

MAX_JOBS = 200
MAX_RUNS = 64
"""The number of one job's runs and due times that are kept."""
MAX_RUN_LINES = 40
START_GRACE_MS = 30_000


class JobRun(msgspec.Struct, frozen=True, kw_only=True):
    """One start of a job."""

    started_ms: int
    ended_ms: int = 0
    pid: int = 0
    """The first process, while the run lasts."""
    failure: str | None = None
    """How it failed, such as ``exit code 1``. Empty after a success, and None without a record."""
    lines: tuple[str, ...] = ()
    """The end of its output."""
    is_skipped: bool = False
    """Whether a condition of its scheduler, or an earlier run, has left the work out."""


def with_skips(runs: Iterable[JobRun], usual_ms: int = 0) -> Iterator[JobRun]:
    """Mark the runs that ended while an earlier one was at work, whatever their status and output.

    Among the runs whose end was not observed, one without a failure is taken to last ``usual_ms``.
    """
    busy_ms = guessed_ms = 0.0
    for run in runs:
        until_ms = busy_ms if run.ended_ms else max(busy_ms, guessed_ms)
        # Ends are polled, so a short run may be seen to end a little after the one it gave way to.
        is_overlapping = run.started_ms < until_ms and run.ended_ms <= until_ms + START_GRACE_MS
        if run.is_skipped or (is_overlapping and not run.pid):
            yield replace(run, is_skipped=True)
        else:
            busy_ms = max(busy_ms, math.inf if run.pid else run.ended_ms)
            guessed_ms = 0 if run.ended_ms or run.failure else run.started_ms + usual_ms
            yield run


class ScheduledJob(msgspec.Struct, frozen=True, kw_only=True):
    """A job as its scheduler knows it."""

    name: str
    origin: str
    """Where the job is defined, such as ``/etc/cron.d/backup:3``."""
    schedule: str
    user: str = "root"
    unit: str = ""
    """The name under which a service manager runs it."""
    is_packaged: bool = False
    period_ms: int = 0
    """The shortest time between two starts."""
    next_ms: int = 0
    runs: tuple[JobRun, ...] = ()
    """The known runs, oldest first."""
    earlier_ms: tuple[int, ...] = ()
    """When it was due before the scheduler's log begins, oldest first."""
    missed: int = 0
    """How many starts are overdue since the last run. Those during a downtime do not count."""
    obstacle: str = ""
    """Why the scheduler cannot start it, as a clause."""
    ignored_schedule: str = ""
    """Why the scheduler leaves out a part of its schedule, as a clause. The rest still starts it."""
    remark: str = ""
    """Why its starts are not known, or why the last one was rightly left out."""
    next_command: str = ""


class JobDefinition(NamedTuple):
    """A job with its command, which may contain passwords and is therefore never recorded."""

    job: ScheduledJob
    command: str
    variables: dict[str, str]
    directory: str = "/"


class JobSource(Protocol):
    """The reader of one scheduler. It may keep what it has read."""

    units: tuple[str, ...]
    """The units of the scheduler itself. Its log follows the schedules, so it is no worker."""

    def read(self, now_ms: int) -> Sequence[JobDefinition]:
        """Return the scheduler's jobs, or none if it is not installed.

        Raises:
            OSError: The jobs cannot be listed.
        """
        ...


JOB_SOURCES = ExtensionPoint[Callable[[], JobSource]]("scheduled_jobs")


class WrittenFile(NamedTuple):
    """A file that a job may have written."""

    at_ms: int
    size: int
    path: str


class JobLock(NamedTuple):
    """A lock that a job's script names."""

    path: str
    since_ms: int
    owner: str = ""
    """The live process that holds it. Empty if none does."""


class Wait(NamedTuple):
    """What keeps some processes from running."""

    clause: str
    """For example ``waits for a response from 10.0.0.5:443``."""
    is_socket: bool = False
    service: str = ""
    """The monitored service at the other end."""
    address: str = ""
    port: int = 0
    is_suspended: bool = False


class JobReading(msgspec.Struct, frozen=True, kw_only=True):
    """A job with its files and processes."""

    job: ScheduledJob
    program: str = ""
    version: int = 0
    """A checksum of the command. It is too short to confirm a guessed password."""
    defect: str = ""
    """Why the job's program cannot be executed, as a clause."""
    files: tuple[WrittenFile, ...] | None = ()
    """None if there are too many to list."""
    lock: JobLock | None = None
    wait: Wait | None = None
    """What the oldest unfinished run waits for."""
    activity: int = 0
    """A number that changes while that run computes, reads or writes."""
    logged_ms: int = 0
    """When that run last logged finished work."""
    waits_for_state: bool = False
    """Whether a test of something other than the date decides if it does its work."""
    starts_worker: bool = False
    """Whether the command or its script starts the worker of a job queue."""
    blocker: str = ""
    """A sentence on a lock that blocks queries in the data store for which it waits."""
