"""The checks of job queues in Redis and RabbitMQ. No I/O."""

from collections.abc import Sequence
from dataclasses import dataclass

import msgspec

from engine.checks.datastores.advice import (
    StoreReading,
    permission_for,
)
from engine.checks.datastores.store import Store
from engine.checks.model import Check, CheckedObject, CheckFinding, CheckRole, FindingSeverity
from engine.checks.wording import MAX_FINDINGS_PER_CHECK, counted, duration, listed
from engine.core.types import FaultKind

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
BACKLOG_JOBS = 1_000
BACKLOG_MS = 900_000

_STALL_CONDITION = (
    "The finding is a warning if no job has been taken from a queue for 30 s while new "
    "jobs keep arriving. The finding is critical if no job has been taken for 55 s while "
    "new jobs keep arriving. If no new jobs arrive, a queue with waiting jobs causes a "
    "warning after 15 minutes without progress. If a queue has recovered from a pause "
    "before, it causes no warning until it has stalled for twice as long as its longest "
    "pause. A queue from which no job was ever seen to be taken causes only a warning, "
    "after it has grown for 15 minutes."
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
    follows=("database.blocked", "datastore.connections", "redis.memory", "redis.saves"),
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
    condition="This check reports a stalled queue whose worker has used 5 % of a CPU core, or read "
    "and written 50 kB a second, during the last 20 s. Such a worker is never restarted. The "
    "thresholds are the same as those of the check `queue.stuck_consumer`.",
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
QUEUE_CHECKS = (STUCK_CONSUMER, BUSY_CONSUMER, UNCONSUMED, BACKLOG)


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
        finding, check=BUSY_CONSUMER.id, service=worker, affected=(), summary=summary
    )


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

    def advance(self, queue: QueueReading, now_ms: int) -> None:
        has_moved = queue.position != self.last.position or queue.length < self.last.length
        # A worker that is stopped puts its unfinished jobs back, which also changes the oldest one.
        is_refilled = has_moved and queue.length > self.last.length and not self.was_refilled
        if is_refilled and self.stall_severity(now_ms) is FindingSeverity.CRITICAL:
            has_moved, self.was_refilled = False, True
        if has_moved or not self.last.length:
            pause_ms = min(now_ms - self.moved_ms, MAX_USUAL_PAUSE_MS) if self.last.length else 0
            if pause_ms > self.usual_pause_ms or now_ms - self.pause_learned_ms > FORGET_PAUSE_MS:
                self.usual_pause_ms, self.pause_learned_ms = pause_ms, now_ms
            self.was_consumed |= has_moved and self.last.length > 0
            self.moved_ms, self.arrivals, self.was_refilled = now_ms, 0, False
        # A queue with a fast consumer is empty at every reading.
        self.was_consumed |= not queue.length and bool(queue.consumers or queue.consumer_count)
        self.arrivals += queue.length > self.last.length
        if queue.length > self.peak:
            self.peak, self.peak_ms = queue.length, now_ms
        if queue.length < BACKLOG_JOBS or now_ms - self.peak_ms > BACKLOG_MS // 3:
            self.growing_since, self.peak = None, queue.length
        elif self.growing_since is None:
            self.growing_since = (now_ms, queue.length)
        self.last = queue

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
        return FindingSeverity.WARNING if is_long else FindingSeverity.INFO


class QueueHistory:
    """The progress of each queue of one store."""

    def __init__(self) -> None:
        self._queues: dict[tuple[str, str], _Progress] = {}
        self._read_ms = 0

    def findings(
        self, store: Store, queues: Sequence[QueueReading], now_ms: int
    ) -> list[CheckFinding]:
        """Record a reading, and return a finding for each queue that stands still or keeps growing."""
        if now_ms - self._read_ms > CRITICAL_MS:
            # While the store could not be read, its consumers may not have reached it either.
            for it in self._queues.values():
                it.moved_ms, it.arrivals = now_ms, 0
        earlier, self._queues, self._read_ms = self._queues, {}, now_ms
        findings: list[CheckFinding] = []
        for queue in queues[:MAX_QUEUES]:
            key = (queue.system, queue.name)
            progress = self._queues[key] = earlier.get(key) or _Progress(queue, now_ms)
            progress.advance(queue, now_ms)
            if (severity := progress.stall_severity(now_ms)) is not None:
                findings.append(_stall(store, queue, severity, now_ms - progress.moved_ms))
            elif queue.length >= BACKLOG_JOBS:
                findings.append(_backlog(store, queue, progress.growing_since, now_ms))
        return sorted(findings, key=lambda it: (-it.severity, -it.value))[:MAX_FINDINGS_PER_CHECK]


def _subject(store: Store, queue: QueueReading) -> str:
    return f"{queue.system} queue {queue.name} in {store.service}"


def _stall(
    store: Store, queue: QueueReading, severity: FindingSeverity, still_ms: int
) -> CheckFinding:
    is_attributed = len(queue.consumers) == 1 and all(queue.consumers) and queue.consumer_count != 0
    waiting = f"{counted(queue.length, 'job is', 'jobs are')} waiting"
    if is_attributed:
        summary = f"The service {queue.consumers[0]} has taken no job from"
    else:
        summary = "No job has been taken from"
    summary += f" the {_subject(store, queue)} for {duration(still_ms)}, and {waiting}."
    if queue.consumer_count == 0:
        summary += " No consumer is connected."
    if any(queue.consumers) and not is_attributed:
        summary += f" It was consumed by {listed(queue.consumers)}."
    finding = store.finding(
        STUCK_CONSUMER if is_attributed else UNCONSUMED,
        severity,
        summary,
        about=CheckedObject("queue", queue.name),
        command=queue.command,
        value=queue.length,
        affected=() if is_attributed else queue.consumers,
    )
    return (
        msgspec.structs.replace(finding, service=queue.consumers[0]) if is_attributed else finding
    )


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
