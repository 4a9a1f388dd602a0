"""What the command line and the log of a queue's worker show. No I/O.

A job is known only by its task's name. Its arguments are never kept.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import NamedTuple

import msgspec

CELERY, RQ, SIDEKIQ, BULL = "Celery", "RQ", "Sidekiq", "Bull"
HUEY, DRAMATIQ = "Huey", "Dramatiq"
UNNAMED = "an unnamed job"
MAX_JOBS = 20
"""Maximum number of running jobs that are read for one queue."""
MAX_TEXT_CHARS = 2_000
"""Only this much of a command or a log line is searched."""
MIN_CRASHES, MIN_DELIVERIES = 3, 5
"""A delayed job is also delivered again after each deployment, so deliveries prove less than crashes."""
POISON_MS = 45_000
"""A poison task is reported until it has done no harm for this long."""

_NAME = r"[A-Za-z_][\w.:/-]{0,99}"
_CELERY = re.compile(
    r"(?:^|[ /])celery (?:\S+ )*?(?<!-A )(?<!--app )(worker|beat|multi)(?: |$)|^\[celery(d:| beat)"
)
_RQ = re.compile(r"(?:^|[ /])rq ?worker(?:-pool)?(?: |$)(.*)|^rq:worker:")
_SIDEKIQ = re.compile(r"(?:^|bin/|exec )sidekiq(?: |$)")
_HUEY = re.compile(r"(?:^|[ /.])(?:huey_consumer(?:\.py)?|run_huey)(?: |$)")
_DRAMATIQ = re.compile(r"(?:^|/|-m | run)dramatiq(?:-gevent)?(?: |$)")
_RQ_FLAG = re.compile(r"-[bsvq]|--(?:burst|with-scheduler|verbose|quiet|disable-.*|.*=.*)")
_STARTED = re.compile(
    rf"Task ({_NAME})\[([\w-]+)\] received|Received task: ({_NAME})\[([\w-]+)\]"
    rf"|: ({_NAME})\(.*\) \(([\w-]+)\)$"
    rf"|Executing ({_NAME}): ([\da-f-]{{36}})"
)
_ENDED = re.compile(
    r"\[([\w-]+)\] (?:succeeded|raised|retry|ignored)|Job OK \(([\w-]+)\)"
    r"|: ([\da-f-]{36})\b.* executed in "
    r"|(?:Task|exception in task) ([\da-f-]{36})(?:\.| timed out| rate-limited| not run| raised)"
)
_CRASHED = re.compile(
    r"(?:Task handler raised error: WorkerLostError|Work-horse (?:was )?terminated unexpectedly)"
    r"(?:.*?(signal \d+(?: \(SIG\w+\))?|exitcode \d+))?"
)


class WorkerCommand(NamedTuple):
    """The command that starts a worker or a scheduler."""

    system: str
    queues: tuple[str, ...] = ()
    """Empty if the application's settings select the queues."""
    is_scheduler: bool = False
    """Whether it only sends jobs."""
    helpers: int = 0
    """The number of its child processes that run no jobs."""

    def takes(self, queue: str) -> bool:
        """Check whether the command names ``queue``, or takes it by default."""
        return queue in (self.queues or ("celery" if self.system == CELERY else "default",))


class PoisonTask(NamedTuple):
    """A task that its worker fails to finish again and again."""

    name: str
    times: int
    is_redelivered: bool = True
    """False if each of the attempts was another job."""
    exit: str = ""
    """How the process ended, such as ``signal 9``."""


class Consumer(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a service that takes jobs from a queue, or that should."""

    name: str
    system: str = ""
    absence: str = ""
    """For example ``is not running (exit 0)``. Empty while it runs."""
    started_ms: int = 0
    jobs: tuple[str, ...] | None = None
    """The jobs that its processes run, or None if they do not show that."""
    wait: str = ""
    """For example ``waits for a response from 10.0.0.5:443``."""
    address: str = ""
    """The IP address in ``wait``."""
    is_suspended: bool = False
    waits_for_store: bool = False
    is_polling: bool = False
    """Whether its only thread waits for events."""
    activity: int = 0
    """A number that changes while its jobs do anything."""
    poison: PoisonTask | None = None
    log_command: str = ""


def task_name(text: object) -> str:
    """Return ``text`` if it is an identifier. Free text could be an argument."""
    return text if isinstance(text, str) and re.fullmatch(_NAME, text) else UNNAMED


def worker_command(words: Sequence[str]) -> WorkerCommand | None:
    """Recognise a command line or a process title, or return None."""
    line = " ".join(" ".join(words)[:MAX_TEXT_CHARS].split())
    if found := _CELERY.search(line):
        named = re.findall(r"[ (](?:-Q(?::\S+)? ?|--queues[ =])([\w.,:-]+)(?![^ )])", line)
        return WorkerCommand(
            CELERY,
            tuple(it for each in named for it in each.split(",")),
            is_scheduler="beat" in (found[1] or found[2]),
            helpers=int(re.search(r" (?:-B|--beat)\b", line) is not None),
        )
    if found := _RQ.search(line):
        pairs = pairwise(("", *(found[1] or "").split()))
        free = (it for before, it in pairs if before[:1] != "-" or _RQ_FLAG.fullmatch(before))
        return WorkerCommand(RQ, tuple(it for it in free if re.fullmatch(_NAME, it)))
    if _SIDEKIQ.search(line):
        return WorkerCommand(SIDEKIQ, tuple(re.findall(r" (?:-q|--queue)[ =]([\w.:-]+)", line)))
    if _DRAMATIQ.search(line):
        listed = re.search(r" (?:-Q|--queues)[ =]?((?:\w[\w.-]* ?)+)", line)
        return WorkerCommand(DRAMATIQ, tuple(listed[1].split()) if listed else ())
    return WorkerCommand(HUEY) if _HUEY.search(line) else None


class TaskLog(NamedTuple):
    """What the end of a worker's log shows about its jobs."""

    unfinished: tuple[str, ...] = ()
    """The tasks that the current process has received and not finished, oldest first."""
    poison: PoisonTask | None = None


def parse_task_log(lines: Iterable[tuple[int, str]], started_ms: int, now_ms: int) -> TaskLog:
    """Follow the jobs through the lines of Celery, RQ or Huey, each with its time in milliseconds."""
    received: dict[str, tuple[str, int]] = {}
    deliveries, crashes = Counter[str](), list[tuple[str, int, str]]()
    lost: set[str] = set()
    for at_ms, line in lines:
        text = line[:MAX_TEXT_CHARS]
        if found := _CRASHED.search(text):
            running = received.keys() - lost
            # Celery does not log which job was lost, so there must be only one candidate.
            suspects = [it for it in running if it in text or deliveries[it] > 1] or list(running)
            names = {received[it][0] for it in suspects}
            crashes.append((names.pop() if len(names) == 1 else "", at_ms, found[1] or ""))
            lost.update(suspects if len(suspects) == 1 else ())
        elif found := _ENDED.search(text):
            received.pop(job := next(filter(None, found.groups())), None)
            del deliveries[job]
        elif found := _STARTED.search(text):
            name, job = filter(None, found.groups())
            if found[5]:  # RQ runs one job at a time, and repeats a job only if it has retries.
                received.clear()
                deliveries.clear()
            if job in received and job not in lost and at_ms - received[job][1] > 3 * POISON_MS:
                del deliveries[job]  # A delayed job returns after each deployment.
            received[job] = (name, at_ms)
            deliveries[job] += 1
            lost.discard(job)
    held = tuple(it for job, (it, at) in received.items() if at >= started_ms and job not in lost)
    name, crashed_ms, how = crashes[-1] if crashes else ("", 0, "")
    for job, times in deliveries.most_common(1):
        is_proven = times >= MIN_DELIVERIES or min(times, len(crashes)) >= MIN_CRASHES
        if is_proven and now_ms - received[job][1] < POISON_MS:
            return TaskLog(held, PoisonTask(received[job][0], times, exit=how))
    times = sum(it[0] == name for it in crashes)
    is_poison = name and times >= MIN_CRASHES and now_ms - crashed_ms < POISON_MS
    return TaskLog(held, PoisonTask(name, times, False, how) if is_poison else None)
