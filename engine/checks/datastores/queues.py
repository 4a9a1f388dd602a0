"""The checks of job queues in Redis and RabbitMQ. No I/O."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from engine.checks.datastores.advice import (
    StoreReading,
    permission_for,
)
from engine.checks.datastores.consumers import (
    MAX_JOBS,
    MIN_DELIVERIES,
    POISON_MS,
    SIDEKIQ,
    UNNAMED,
    Consumer,
    PoisonTask,
)
from engine.checks.datastores.store import Store
from engine.checks.model import Check, CheckedObject, CheckFinding, CheckRole, FindingSeverity
from engine.checks.wording import MAX_FINDINGS_PER_CHECK, counted, duration, listed
from engine.core.types import FaultKind
from engine.topology.health import Availability, WorkHealth, WorkKind

MAX_QUEUES = 200
"""Maximum number of queues that are followed in one store."""
WARNING_MS = 30_000
CRITICAL_MS = 55_000
IDLE_WARNING_MS = 900_000
MIN_ARRIVALS = 3
"""Readings with new jobs. One batch of long jobs, which arrives at once, is not a stall."""
MAX_USUAL_PAUSE_MS = 1_800_000
FORGET_PAUSE_MS = 8 * 86_400_000
"""Long enough to remember a weekly job."""
BLOCKED_MS = 180_000
"""A job that does nothing but wait for this long is no longer taken for a slow one."""
HUNG_MS, ENDLESS_MS = 900_000, 3_600_000
"""A job may hold up a growing queue for this long without any activity, and with some."""
NEXT_JOB_MS = 15_000
"""Time for a worker to take a job after its start or its last job, and for the broker to show that."""
BACKLOG_JOBS = 1_000
BACKLOG_MS = 900_000

_STALL_CONDITION = (
    "If new jobs keep arriving and none is taken, the finding is a warning after 30 s and critical "
    "after 55 s. Without new jobs, it is a warning after 55 s if the worker is down or idle, and "
    "otherwise after 15 minutes. A queue may pause twice as long as it has before without a critical "
    "finding. A queue that never had a consumer causes a warning after it has grown for 15 minutes."
)
_CAUSES = (
    "database.blocked",
    "datastore.connections",
    "redis.memory",
    "redis.saves",
    "rabbitmq.alarm",
)
_PERMISSION = permission_for(StoreReading.QUEUES)
STUCK_CONSUMER = Check(
    id="queue.stuck_consumer",
    title="A worker has stopped taking jobs from its queue",
    why="Background work, such as sending email, is not done.",
    condition=_STALL_CONDITION,
    unit="jobs",
    permission=_PERMISSION,
    fault=FaultKind.BACKLOG,
    restart_helps=True,
    follows=_CAUSES,
)
UNCONSUMED = Check(
    id="queue.unconsumed",
    title="A queue has jobs, but no known worker takes them",
    why="Background work, such as sending email, is not done.",
    condition="This check reports a stalled queue whose consumer cannot be identified as one "
    "service. The thresholds are the same as those of the check `queue.stuck_consumer`.",
    unit="jobs",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    fault=FaultKind.BACKLOG,
)
BUSY_CONSUMER = Check(
    id="queue.busy_consumer",
    title="A worker is busy and takes no further jobs from its queue",
    why="A long job or an endless loop delays all other background work.",
    condition="The worker of a stalled queue holds a job, uses 5 % of a CPU core, or reads and "
    "writes 50 kB a second. The finding is a warning. It is critical if a known job does nothing "
    "for 15 minutes, or holds up a growing queue for an hour.",
    unit="jobs",
    permission=_PERMISSION,
    fault=FaultKind.BACKLOG,
)
BACKLOG = Check(
    id="queue.backlog",
    title="A queue grows faster than it is consumed",
    why="Jobs wait longer and longer, and the queue fills the store's memory.",
    condition="The finding is informational if a queue holds at least 1,000 jobs. The finding is a "
    "warning if a queue with at least 1,000 jobs has kept growing for 15 minutes.",
    unit="jobs",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    fault=FaultKind.BACKLOG,
)
BLOCKED_CONSUMER = Check(
    id="queue.blocked_consumer",
    title="A worker's job waits for a server, and holds up its queue",
    why="Background work, such as sending email, is not done.",
    condition="The finding is a warning while the queue stalls. It is critical once the job has done "
    "nothing for 3 minutes, or 15 if it waits for a data store.",
    unit="jobs",
    permission="root",
    fault=FaultKind.BACKLOG,
    follows=_CAUSES,
)
PAUSED = Check(
    id="queue.paused",
    title="A queue, its workers or its broker is paused",
    why="No job runs until somebody resumes them.",
    condition="The thresholds are those of `queue.stuck_consumer`.",
    unit="jobs",
    permission=_PERMISSION,
    fault=FaultKind.BACKLOG,
)
POISON = Check(
    id="queue.poison_task",
    title="A task keeps crashing its worker or returning to its queue",
    why="It displaces other jobs, and a restart does not remove it.",
    condition="The finding is critical if one job crashes its worker 3 times or is delivered 5 times. "
    "Three crashes by different jobs of one task are a warning.",
    unit="jobs",
    permission=_PERMISSION,
    fault=FaultKind.CRASH,
    follows=_CAUSES,
)
QUEUE_CHECKS = (
    STUCK_CONSUMER,
    BUSY_CONSUMER,
    BLOCKED_CONSUMER,
    PAUSED,
    POISON,
    UNCONSUMED,
    BACKLOG,
)


def stalled_worker(check: str, service: str, affected: Sequence[str]) -> str:
    """Return the only service that is known to consume a finding's stalled queue, or an empty string."""
    if check == STUCK_CONSUMER.id:
        return service
    named = [it for it in affected if it]
    return named[0] if check == UNCONSUMED.id and len(named) == 1 else ""


def as_busy(finding: CheckFinding, worker: str) -> CheckFinding:
    """Return the finding about a stalled queue as one about a ``worker`` that is active."""
    summary = f"{finding.summary} The service {worker} is busy, perhaps with a long job."
    return msgspec.structs.replace(
        finding,
        check=BUSY_CONSUMER.id,
        service=worker,
        affected=(),
        summary=summary,
        severity=min(finding.severity, FindingSeverity.WARNING),
    )


class TakenJob(NamedTuple):
    """A job that a worker has fetched and not acknowledged."""

    task: str
    checksum: int
    taken_ms: int
    is_redelivered: bool = False


class QueueReading(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one queue at one time."""

    name: str
    system: str
    """For example ``Celery`` or ``RabbitMQ``."""
    length: int
    position: int = 0
    """A number that changes whenever a job is taken, such as a checksum of the oldest job."""
    consumers: tuple[str, ...] = ()
    """The services that take jobs from the queue. An empty name stands for an unknown client."""
    consumer_count: int | None = None
    """The number of connected consumers, if the store counts them."""
    command: str = ""
    is_guess: bool = False
    """Whether ``consumers`` are only the likely ones."""
    is_listening: bool = False
    """Whether a consumer asks the broker for jobs, perhaps for those of another queue."""
    workers: tuple[Consumer, ...] = ()
    """The state of those ``consumers`` that are on this machine."""
    producers: tuple[str, ...] = ()
    schedulers: tuple[str, ...] = ()
    jobs: tuple[str, ...] | None = None
    """The running jobs, if the broker knows them."""
    reserved: tuple[TakenJob, ...] = ()
    unacknowledged: int = 0
    redeliveries: int = 0
    """The broker's running total."""
    pause: str = ""
    """A sentence on what has paused the queue."""
    is_limited: bool = False
    """Whether a rate limit holds the jobs back."""

    @property
    def is_abandoned(self) -> bool:
        """Whether all of its consumers are down."""
        return 0 < len(self.consumers) == sum(bool(it.absence) for it in self.workers)

    @property
    def held(self) -> tuple[str, ...] | None:
        """The jobs that its consumers hold, or None if that is not known."""
        if self.is_abandoned or self.jobs is not None:
            return () if self.is_abandoned else self.jobs
        # The reservations of a killed worker stay in the broker for an hour.
        since_ms = min((it.started_ms for it in self.workers if not it.absence), default=0)
        reserved = tuple(it.task for it in self.reserved if it.taken_ms >= since_ms)
        if jobs := tuple(job for it in self.workers for job in it.jobs or ()) or reserved:
            return jobs[:MAX_JOBS]
        if self.workers and all(it.jobs is not None for it in self.workers):
            return ()
        return (UNNAMED,) if self.unacknowledged else None


@dataclass
class _Progress:
    """The history of one queue: when a job was last taken, its usual pauses and its growth."""

    last: QueueReading
    moved_ms: int
    was_consumed: bool = False
    was_refilled: bool = False
    arrivals: int = 0
    usual_pause_ms: int = 0
    pause_learned_ms: int = 0
    growing_since: tuple[int, int] | None = None
    """The time and the length when the queue began to grow beyond ``BACKLOG_JOBS``."""
    peak: int = 0
    peak_ms: int = 0
    is_unusual: bool = False
    """Whether the current pause was critical or has a known reason, and so must not be learned."""
    succeeded_ms: int = 0
    idle_ms: int = 0
    busy_ms: int = -NEXT_JOB_MS
    active_ms: int = 0
    """When the consumers' jobs last did anything."""
    redelivered: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """The time and the count of the latest redeliveries since the queue last moved."""
    returned: set[TakenJob] = field(default_factory=set[TakenJob])

    last_cause: "tuple[int, _Cause] | None" = None
    """The time and the cause of the last critical stall at which a consumer was running."""

    def _note_jobs(self, queue: QueueReading, now_ms: int) -> None:
        if queue.held and queue.consumers:
            self.busy_ms = now_ms
        else:
            self.idle_ms = now_ms
        if [it.activity for it in queue.workers] != [it.activity for it in self.last.workers]:
            self.active_ms = now_ms
            # Short jobs come and go between two readings.
            starts = [[it.started_ms for it in each.workers] for each in (queue, self.last)]
            if starts[0] == starts[1] and queue.held == () and not queue.length:
                self.succeeded_ms = now_ms
        if (count := queue.redeliveries - self.last.redeliveries) > 0:
            self.redelivered = [*self.redelivered[-MAX_JOBS:], (now_ms, count)]
        seen = (it for it in (*self.returned, *queue.reserved) if it.is_redelivered)
        self.returned = {it for it in seen if abs(now_ms - it.taken_ms) < POISON_MS}

    def poison(self, now_ms: int, *, once: bool) -> PoisonTask | None:
        for job in sorted(self.returned, key=lambda it: it.taken_ms):
            if (
                times := sum(it.checksum == job.checksum for it in self.returned)
            ) >= MIN_DELIVERIES:
                return PoisonTask(job.task, times)
        recent = [count for at_ms, count in self.redelivered if now_ms - at_ms < POISON_MS]
        # One restart delivers each unacknowledged message once more.
        is_loop = len(recent) >= MIN_ARRIVALS or (once and sum(recent) > self.last.length)
        return (
            PoisonTask(UNNAMED, sum(recent)) if is_loop and sum(recent) >= MIN_DELIVERIES else None
        )

    def advance(self, queue: QueueReading, now_ms: int) -> None:
        self._note_jobs(queue, now_ms)
        has_moved = queue.position != self.last.position or queue.length < self.last.length
        # A worker that is stopped puts its unfinished jobs back, which also changes the oldest one.
        is_refilled = has_moved and queue.length > self.last.length and not self.was_refilled
        if is_refilled and self.stall_severity(now_ms) is FindingSeverity.CRITICAL:
            has_moved, self.was_refilled = False, True
        if has_moved or not self.last.length:
            is_usual = self.last.length and not self.is_unusual
            pause_ms = min(now_ms - self.moved_ms, MAX_USUAL_PAUSE_MS) if is_usual else 0
            if pause_ms > self.usual_pause_ms or now_ms - self.pause_learned_ms > FORGET_PAUSE_MS:
                self.usual_pause_ms, self.pause_learned_ms = pause_ms, now_ms
            self.was_consumed |= has_moved and self.last.length > 0
            self.moved_ms, self.arrivals, self.was_refilled = now_ms, 0, False
            self.is_unusual, self.redelivered = False, []
        if (has_moved and (self.last.length or not queue.length)) or (
            self.last.held and queue.held == ()
        ):
            self.succeeded_ms = self.succeeded_ms if queue.is_abandoned else now_ms
        # A queue with a fast consumer is empty at every reading.
        self.was_consumed |= not queue.length and bool(queue.consumers or queue.consumer_count)
        self.was_consumed |= bool(queue.workers) and not queue.is_guess
        self.was_consumed |= queue.is_abandoned and all(it.system for it in queue.workers)
        self.arrivals += queue.length > self.last.length
        if queue.length > self.peak:
            self.peak, self.peak_ms = queue.length, now_ms
        if queue.length < BACKLOG_JOBS or now_ms - self.peak_ms > BACKLOG_MS // 3:
            self.growing_since, self.peak = None, queue.length
        elif self.growing_since is None:
            self.growing_since = (now_ms, queue.length)
        self.last = queue
        if (severity := self.stall_severity(now_ms)) is not None:
            is_batch = queue.unacknowledged > 1 and not any(it.wait for it in queue.workers)
            has_reason = bool((queue.held and not is_batch) or queue.pause or queue.is_abandoned)
            self.is_unusual |= has_reason or severity is FindingSeverity.CRITICAL

    def first_severity(self, now_ms: int) -> FindingSeverity | None:
        """Judge a queue by the two readings of a single run. Only a visible cause makes it critical."""
        queue = self.last
        if not queue.length or self.moved_ms == now_ms:
            return None
        is_clear = queue.held == () or queue.pause or any(it.is_suspended for it in queue.workers)
        is_clear = is_clear or queue.consumer_count == 0
        if is_clear and queue.consumers and (self.arrivals or not queue.is_guess):
            return FindingSeverity.CRITICAL
        is_unread = queue.is_abandoned or (self.arrivals and not queue.held)
        is_waiting = any(it.wait or (it.is_polling and queue.held) for it in queue.workers)
        return FindingSeverity.WARNING if is_unread or is_waiting else FindingSeverity.INFO

    def stall_severity(self, now_ms: int) -> FindingSeverity | None:
        still_ms = now_ms - self.moved_ms
        if not self.last.length or still_ms < WARNING_MS:
            return None
        is_growing = self.arrivals >= MIN_ARRIVALS
        if still_ms < 2 * self.usual_pause_ms:
            return FindingSeverity.INFO
        if self.was_consumed and is_growing:
            return FindingSeverity.CRITICAL if still_ms >= CRITICAL_MS else FindingSeverity.WARNING
        is_long = still_ms >= IDLE_WARNING_MS and (self.was_consumed or is_growing)
        is_long |= still_ms >= CRITICAL_MS and self.was_consumed and self.last.held == ()
        return FindingSeverity.WARNING if is_long else FindingSeverity.INFO


class QueueHistory:
    """The progress of each queue of one store."""

    def __init__(self) -> None:
        self._queues: dict[tuple[str, str], _Progress] = {}
        self._read_ms = 0

    def findings(
        self, store: Store, queues: Sequence[QueueReading], now_ms: int, *, once: bool = False
    ) -> list[CheckFinding]:
        """Record a reading, and return a finding for each queue that stands still or keeps growing.

        With ``once``, this is the second and last reading.
        """
        if now_ms - self._read_ms > CRITICAL_MS:
            # While the store could not be read, its consumers may not have reached it either.
            for it in self._queues.values():
                it.moved_ms, it.arrivals = now_ms, 0
        earlier, self._queues, self._read_ms = self._queues, {}, now_ms
        findings: list[CheckFinding] = []
        for queue in queues[:MAX_QUEUES]:
            key = (queue.system, queue.name)
            progress = self._queues[key] = earlier.get(key) or _Progress(
                queue, now_ms, active_ms=now_ms
            )
            progress.advance(queue, now_ms)
            severity = progress.first_severity(now_ms) if once else progress.stall_severity(now_ms)
            if poisoned := _poisoned(store, progress, now_ms, once=once):
                progress.is_unusual = True
                # A worker's log does not show from which of its queues the task came.
                findings += [poisoned] * all(it.identity != poisoned.identity for it in findings)
            elif severity is not None:
                findings.append(_stall(store, progress, severity, now_ms, once=once))
            elif queue.length >= BACKLOG_JOBS:
                findings.append(_backlog(store, queue, progress.growing_since, now_ms))
        return sorted(findings, key=lambda it: (-it.severity, -it.value))[:MAX_FINDINGS_PER_CHECK]

    def health(self, store: Store, findings: Sequence[CheckFinding]) -> tuple[WorkHealth, ...]:
        """Return the state of each queue at the last reading, whose findings are ``findings``."""
        return tuple(_health(store, it, findings, self._read_ms) for it in self._queues.values())


def _health(
    store: Store, progress: _Progress, findings: Sequence[CheckFinding], now_ms: int
) -> WorkHealth:
    queue = progress.last
    own = (
        it
        for it in findings
        if (it.object == CheckedObject("queue", queue.name) and it.value == queue.length)
        or (
            it.check == POISON.id
            and (it.service in queue.consumers or it.object.name == queue.name)
        )
    )
    state, detail = Availability.UP, f"working on {listed(queue.held)}" if queue.held else ""
    if (found := next(own, None)) and found.severity > FindingSeverity.INFO:
        is_slow = found.check == BUSY_CONSUMER.id and now_ms - progress.moved_ms < IDLE_WARNING_MS
        state, detail = Availability.UP if is_slow else Availability.DOWN, found.summary
    elif queue.is_abandoned:
        state, detail = (
            Availability.DOWN if queue.length and not queue.is_guess else state,
            _absences(queue),
        )
    elif queue.length and not (queue.consumers or progress.was_consumed):
        state, detail = Availability.UNKNOWN, "no consumer is known"
    # Sidekiq reports its jobs only with a heartbeat, so it may have taken one since.
    is_stale = (
        queue.system == SIDEKIQ
        and not queue.is_abandoned
        and now_ms - progress.moved_ms < NEXT_JOB_MS
    )
    return WorkHealth(
        f"{queue.name} ({queue.system})",
        WorkKind.QUEUE,
        state,
        detail,
        service=store.service,
        succeeded_ms=progress.succeeded_ms,
        backlog=queue.length,
        consumers=tuple(filter(None, queue.consumers)),
        producers=queue.producers,
        schedulers=queue.schedulers,
        jobs=None if is_stale and not queue.held else queue.held,
        read_ms=now_ms,
        idle_ms=progress.idle_ms,
    )


def _subject(store: Store, queue: QueueReading) -> str:
    return f"{queue.system} queue {queue.name} in {store.service}"


def _absences(queue: QueueReading) -> str:
    return listed(f"{it.name} {it.absence}" for it in queue.workers)


class _Cause(NamedTuple):
    check: Check
    sentence: str = ""
    max_severity: FindingSeverity = FindingSeverity.CRITICAL


def _cause(progress: _Progress, now_ms: int, *, once: bool) -> _Cause:
    """Return why a queue stands still."""
    queue = progress.last
    if queue.is_abandoned:
        likely = "likely " * queue.is_guess
        return _Cause(STUCK_CONSUMER, f"It has no consumer: its {likely}worker {_absences(queue)}.")
    if names := [it.name for it in queue.workers if it.is_suspended]:
        return _Cause(STUCK_CONSUMER, f"A stop signal has suspended {listed(names)}.")
    if queue.held and queue.consumers:  # A dead worker leaves its reservations behind.
        return _job_cause(progress, listed(queue.held), now_ms, once=once)
    if queue.pause:
        return _Cause(PAUSED, queue.pause)
    starts = [it.started_ms for it in queue.workers if once]
    if queue.is_limited or now_ms - max([progress.busy_ms, *starts]) < NEXT_JOB_MS:
        return _Cause(BUSY_CONSUMER, "", FindingSeverity.INFO)
    return _idle_cause(queue)


def _job_cause(progress: _Progress, jobs: str, now_ms: int, *, once: bool) -> _Cause:
    queue, limit = progress.last, FindingSeverity.WARNING
    is_hung = now_ms - max(progress.active_ms, progress.moved_ms) >= HUNG_MS and bool(queue.workers)
    if is_hung or now_ms - progress.moved_ms >= ENDLESS_MS:
        limit = FindingSeverity.CRITICAL
    # A job that makes many short calls is often seen in one of them.
    is_still = once or now_ms - progress.active_ms >= NEXT_JOB_MS
    if blocked := next((it for it in queue.workers if it.wait and is_still), None):
        if now_ms - progress.active_ms >= BLOCKED_MS and not blocked.waits_for_store:
            limit = FindingSeverity.CRITICAL
        # A restart would lose the job, and the next one may wait for the same server.
        check = BLOCKED_CONSUMER if blocked.address or blocked.waits_for_store else STUCK_CONSUMER
        return _Cause(check, f"The worker runs {jobs} and {blocked.wait}.", limit)
    if queue.unacknowledged and any(it.is_polling for it in queue.workers):
        held = counted(queue.unacknowledged, "unacknowledged message")
        return _Cause(STUCK_CONSUMER, f"The worker seems idle, but holds {held}.", limit)
    return _Cause(BUSY_CONSUMER, f"The worker is busy with {jobs}.", limit)


def _idle_cause(queue: QueueReading) -> _Cause:
    if queue.is_guess and queue.is_listening:
        sentence = f"It has no consumer: {listed(queue.consumers)} asks only for other queues."
        return _Cause(UNCONSUMED, sentence)
    if not queue.consumers:
        verb = "connected" if queue.consumer_count == 0 else "known"
        return _Cause(UNCONSUMED, f"No consumer is {verb}.")
    if wait := next((it.wait for it in queue.workers if it.wait), ""):
        return _Cause(STUCK_CONSUMER, f"The worker {wait}.")
    if queue.consumer_count == 0:
        return _Cause(
            STUCK_CONSUMER,
            f"The {'likely ' * queue.is_guess}worker is running, but no consumer is connected.",
        )
    deaf = "The worker is running and holds no job, but has stopped consuming."
    return _Cause(STUCK_CONSUMER, deaf if queue.held == () else "")


def _stall(
    store: Store, progress: _Progress, severity: FindingSeverity, now_ms: int, *, once: bool
) -> CheckFinding:
    queue = progress.last
    cause = _cause(progress, now_ms, once=once)
    if not queue.is_abandoned:
        progress.last_cause = (now_ms, cause) if severity is FindingSeverity.CRITICAL else None
    elif progress.last_cause and now_ms - progress.last_cause[0] < NEXT_JOB_MS:
        cause = progress.last_cause[1]  # The restart that fixes a stall is not its cause.
    check, sentence, max_severity = cause
    consumers = () if check is UNCONSUMED else queue.consumers
    worker = consumers[0] if len(consumers) == 1 else ""
    is_running = worker and not queue.is_abandoned
    summary = (
        f"{f'The service {worker} has taken no job' if is_running else 'No job has been taken'} "
        f"from the {_subject(store, queue)} for {'at least ' * once}{duration(now_ms - progress.moved_ms)}, "
        f"and {counted(queue.length, 'job is', 'jobs are')} waiting. {sentence}"
    ).rstrip()
    if any(consumers) and not worker:
        summary += f" It was consumed by {listed(consumers)}."
    logs = (it.log_command for it in queue.workers if worker and it.log_command)
    finding = store.finding(
        check if worker or not check.restart_helps else UNCONSUMED,
        min(severity, max_severity),
        summary,
        about=CheckedObject("queue", queue.name),
        command=next(logs, queue.command),
        value=queue.length,
        affected=() if worker else consumers,
        address=next((it.address for it in queue.workers if it.wait), ""),
        details=[f"Likely producers: {listed(queue.producers)}"] if queue.producers else (),
    )
    return msgspec.structs.replace(finding, service=worker or finding.service)


def _poisoned(store: Store, progress: _Progress, now_ms: int, *, once: bool) -> CheckFinding | None:
    queue = progress.last
    worker = max(queue.workers, key=lambda it: bool(it.poison), default=Consumer(name=""))
    if (task := worker.poison or progress.poison(now_ms, once=once)) is None:
        return None
    name = "A poison message" if task.name == UNNAMED else f"The poison task {task.name}"
    source = "" if worker.poison else f" from the {_subject(store, queue)}"
    verb = "was redelivered to" if task.is_redelivered else "has crashed"
    summary = f"{name}{source} {verb} {worker.name or 'its consumer'} {task.times:,} times without finishing."
    # A consumer may put a single message back on purpose, to retry it later.
    is_retry = task.name == UNNAMED and queue.length <= 1 and not worker.absence
    finding = store.finding(
        POISON,
        FindingSeverity.CRITICAL
        if task.is_redelivered and not is_retry
        else FindingSeverity.WARNING,
        summary + (f" Its process ended with {task.exit}." if task.exit else ""),
        about=CheckedObject("task", queue.name if task.name == UNNAMED else task.name),
        command=worker.log_command or queue.command,
        value=task.times,
    )
    return msgspec.structs.replace(finding, service=worker.name or finding.service)


def _backlog(
    store: Store, queue: QueueReading, growing_since: tuple[int, int] | None, now_ms: int
) -> CheckFinding:
    since_ms, length = growing_since or (now_ms, queue.length)
    is_lasting = now_ms - since_ms >= BACKLOG_MS and queue.length > length
    growth = f", up from {length:,} within {duration(now_ms - since_ms)}" if is_lasting else ""
    return store.finding(
        BACKLOG,
        FindingSeverity.WARNING if is_lasting else FindingSeverity.INFO,
        f"The {_subject(store, queue)} has {counted(queue.length, 'job')}{growth}.",
        about=CheckedObject("queue", queue.name),
        command=queue.command,
        value=queue.length,
        limit=BACKLOG_JOBS,
        affected=queue.consumers,
    )
