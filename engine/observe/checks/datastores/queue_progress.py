"""Follows one job queue over time, and tells a stall from its usual pauses. No I/O."""

from dataclasses import dataclass, field
from typing import NamedTuple

from engine.observe.checks.datastores.consumers import (
    MAX_JOBS,
    MIN_DELIVERIES,
    POISON_MS,
    UNNAMED,
    PoisonTask,
)
from engine.observe.checks.datastores.queue_reading import QueueReading, TakenJob
from engine.observe.checks.model import Check, FindingSeverity

WARNING_MS = 30_000
CRITICAL_MS = 55_000
IDLE_WARNING_MS = 900_000
MIN_ARRIVALS = 3
"""Readings with new jobs. One batch of long jobs, which arrives at once, is not a stall."""
MAX_USUAL_PAUSE_MS = 1_800_000
FORGET_PAUSE_MS = 8 * 86_400_000
"""Long enough to remember a weekly job."""
NEXT_JOB_MS = 15_000
"""Time for a worker to take a job after its start or its last job, and for the broker to show that."""
BACKLOG_JOBS = 1_000
BACKLOG_MS = 900_000


class StallCause(NamedTuple):
    """Why a queue stands still."""

    check: Check
    sentence: str = ""
    max_severity: FindingSeverity = FindingSeverity.CRITICAL


@dataclass
class QueueProgress:
    """The history of one queue: when a job was last taken, its usual pauses and its growth."""

    last: QueueReading
    moved_ms: int
    taken_ms: int
    """When a job was last taken, or the queue was empty. ``moved_ms`` also excuses waits."""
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
    released_ms: int = 0
    """When a job that its consumers held was last seen to be gone."""
    active_ms: int = 0
    """When the consumers' jobs last did anything."""
    redelivered: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """The time and the count of the latest redeliveries since the queue last moved."""
    returned: set[TakenJob] = field(default_factory=set[TakenJob])

    last_cause: tuple[int, StallCause] | None = None
    """The time and the cause of the last critical stall at which a consumer was running."""

    def _note_jobs(self, queue: QueueReading, now_ms: int) -> None:
        if queue.held and queue.consumers:
            self.busy_ms = now_ms
        else:
            self.idle_ms = now_ms
        held, before = (
            {*(it.held or ()), *(at.checksum for at in it.reserved)} for it in (queue, self.last)
        )
        if not (held and before and held >= before):
            self.released_ms = now_ms
        if [it.activity for it in queue.workers] != [it.activity for it in self.last.workers]:
            self.active_ms = now_ms
            # Short jobs come and go between two readings.
            starts = [[it.started_ms for it in each.workers] for each in (queue, self.last)]
            if starts[0] == starts[1] and queue.held == () and not queue.length:
                self.succeeded_ms = now_ms
        if queue.finished > self.last.finished and not queue.length:
            self.succeeded_ms = now_ms
        if (count := queue.redeliveries - self.last.redeliveries) > 0:
            self.redelivered = [*self.redelivered[-MAX_JOBS:], (now_ms, count)]
        seen = (it for it in (*self.returned, *queue.reserved) if it.is_redelivered)
        self.returned = {it for it in seen if abs(now_ms - it.taken_ms) < POISON_MS}

    def poison(self, now_ms: int, *, once: bool) -> PoisonTask | None:
        """Return the job that the broker keeps delivering, if there is one."""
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
        """Record a reading."""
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
            self.is_unusual, self.redelivered, self.taken_ms = False, [], now_ms
        elif (job := queue.scheduled) and job.is_punctual and job.started_ms <= self.taken_ms:
            self.moved_ms, self.arrivals = now_ms, 0  # The jobs wait for the next run by design.
        if (has_moved and (self.last.length or not queue.length)) or (
            self.last.held and queue.held == ()
        ):
            # Without a counter, a message that has expired looks like one that was taken.
            # A consumer that hangs would still hold its last one.
            is_drained = bool(queue.consumer_count) and not (queue.length or queue.unacknowledged)
            is_seen = queue.has_counter or (is_drained and self.last.length > 0)
            self.succeeded_ms = now_ms if is_seen and not queue.is_abandoned else self.succeeded_ms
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
            has_reason = bool(
                (queue.held and not is_batch) or queue.pause_reason or queue.is_abandoned
            )
            self.is_unusual |= has_reason or severity is FindingSeverity.CRITICAL

    def first_severity(self, now_ms: int) -> FindingSeverity | None:
        """Judge a queue by the two readings of a single run. Only a visible cause makes it critical."""
        queue = self.last
        if not queue.length or self.moved_ms == now_ms:
            return None
        is_clear = (
            queue.held == () or queue.pause_reason or any(it.is_suspended for it in queue.workers)
        )
        is_clear = is_clear or queue.consumer_count == 0
        if is_clear and queue.consumers and (self.arrivals or not queue.is_guess):
            return FindingSeverity.CRITICAL
        is_unread = queue.is_abandoned or (self.arrivals and not queue.held)
        is_waiting = any(it.wait or (it.is_polling and queue.held) for it in queue.workers)
        return FindingSeverity.WARNING if is_unread or is_waiting else FindingSeverity.INFO

    def stall_severity(self, now_ms: int) -> FindingSeverity | None:
        """Judge the present pause, or return None if the queue is empty or moves."""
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
        is_long |= still_ms >= CRITICAL_MS and is_growing and bool(self.last.workers)
        return FindingSeverity.WARNING if is_long else FindingSeverity.INFO
