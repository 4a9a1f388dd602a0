"""Turns the readings of a broker's queues into findings with their causes. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.core.quantities import format_duration, pluralize
from engine.observe.checks.datastores.consumers import (
    HUEY,
    SIDEKIQ,
    UNNAMED,
    Consumer,
)
from engine.observe.checks.datastores.queue_progress import (
    BACKLOG_JOBS,
    BACKLOG_MS,
    CRITICAL_MS,
    IDLE_WARNING_MS,
    NEXT_JOB_MS,
    QueueProgress,
    StallCause,
)
from engine.observe.checks.datastores.queue_reading import MAX_QUEUES, QueueReading
from engine.observe.checks.datastores.queues import (
    BACKLOG,
    BLOCKED_CONSUMER,
    BUSY_CONSUMER,
    PAUSED,
    POISON,
    STUCK_CONSUMER,
    UNCONSUMED,
)
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK, listed
from engine.observe.topology.health import Availability, WorkHealth, WorkKind

BLOCKED_MS = 180_000
"""A job that does nothing but wait for this long is no longer taken for a slow one."""
HUNG_MS, ENDLESS_MS = 900_000, 3_600_000
"""A job may hold up a growing queue for this long without any activity, and with some."""


class QueueHistory:
    """The progress of each queue of one store."""

    def __init__(self) -> None:
        self._queues: dict[tuple[str, str], QueueProgress] = {}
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
            progress = self._queues[key] = earlier.get(key) or QueueProgress(
                queue, now_ms, now_ms, active_ms=now_ms, released_ms=now_ms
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
    store: Store, progress: QueueProgress, findings: Sequence[CheckFinding], now_ms: int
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
        state = Availability.UP if is_slow else Availability.DOWN
        detail = found.summary.rstrip(".")
    elif queue.scheduled and not queue.consumers:
        is_proven = progress.was_consumed and queue.scheduled.is_punctual
        state = Availability.UP if is_proven else Availability.UNKNOWN
        detail = f"consumed by the scheduled job {queue.scheduled.name}"
    elif queue.is_abandoned:
        state, detail = (
            Availability.DOWN if queue.length and not queue.is_guess else state,
            _absences(queue),
        )
    elif queue.length and not (queue.consumers or progress.was_consumed):
        state, detail = Availability.UNKNOWN, "no consumer is known"
    elif queue.length and not queue.has_counter:
        state, detail = (
            Availability.UNKNOWN,
            "progress not checked: the broker counts no deliveries",
        )
    elif (held_ms := now_ms - max(progress.released_ms, progress.succeeded_ms)) >= HUNG_MS:
        state = Availability.UNKNOWN
        detail += f"; no job was seen to finish for {format_duration(held_ms)}"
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


def _cause(progress: QueueProgress, now_ms: int, *, once: bool) -> StallCause:
    """Return why a queue stands still."""
    queue = progress.last
    if queue.is_abandoned:
        likely = "likely " * queue.is_guess
        return StallCause(
            STUCK_CONSUMER, f"It has no consumer: its {likely}worker {_absences(queue)}."
        )
    if names := [it.name for it in queue.workers if it.is_suspended]:
        return StallCause(STUCK_CONSUMER, f"A stop signal has suspended {listed(names)}.")
    if queue.held and queue.consumers:  # A dead worker leaves its reservations behind.
        return _job_cause(progress, listed(queue.held), now_ms, once=once)
    if queue.pause_reason:
        return StallCause(PAUSED, queue.pause_reason)
    starts = [it.started_ms for it in queue.workers if once]
    if queue.is_limited or now_ms - max([progress.busy_ms, *starts]) < NEXT_JOB_MS:
        return StallCause(BUSY_CONSUMER, "", FindingSeverity.INFO)
    return _idle_cause(queue)


def _job_cause(progress: QueueProgress, jobs: str, now_ms: int, *, once: bool) -> StallCause:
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
        return StallCause(check, f"The worker runs {jobs} and {blocked.wait}.", limit)
    if queue.unacknowledged and any(it.is_polling for it in queue.workers):
        held = pluralize(queue.unacknowledged, "unacknowledged message")
        return StallCause(STUCK_CONSUMER, f"The worker seems idle, but holds {held}.", limit)
    return StallCause(BUSY_CONSUMER, f"The worker is busy with {jobs}.", limit)


def _asking_others(workers: Sequence[str]) -> str:
    names = list(filter(None, workers))
    return f"{listed(names)} {'ask' if names[1:] else 'asks'} only for other queues"


def _idle_cause(queue: QueueReading) -> StallCause:
    if queue.is_guess and queue.is_listening and any(queue.consumers):
        return StallCause(UNCONSUMED, f"It has no consumer: {_asking_others(queue.consumers)}.")
    if queue.scheduled and not queue.consumers:
        verb = "has not taken them" if queue.scheduled.is_punctual else "does not start"
        return StallCause(UNCONSUMED, f"The scheduled job {queue.scheduled.name} {verb}.")
    if not queue.consumers:
        verb = "connected" if queue.consumer_count == 0 else "known"
        # A busy Huey worker on another machine leaves no trace in the broker.
        limit = FindingSeverity.WARNING if queue.system == HUEY else FindingSeverity.CRITICAL
        others = f": {_asking_others(queue.other_workers)}" if queue.other_workers else ""
        return StallCause(UNCONSUMED, f"No consumer is {verb}{others}.", limit)
    if wait := next((it.wait for it in queue.workers if it.wait), ""):
        return StallCause(STUCK_CONSUMER, f"The worker {wait}.")
    if queue.consumer_count == 0:
        return StallCause(
            STUCK_CONSUMER,
            f"The {'likely ' * queue.is_guess}worker is running, but no consumer is connected.",
        )
    deaf = "The worker is running and holds no job, but has stopped consuming."
    return StallCause(STUCK_CONSUMER, deaf if queue.held == () else "")


def _stall(
    store: Store, progress: QueueProgress, severity: FindingSeverity, now_ms: int, *, once: bool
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
        f"from the {_subject(store, queue)} for {'at least ' * once}{format_duration(now_ms - progress.moved_ms)}, "
        f"and {pluralize(queue.length, 'job is', 'jobs are')} waiting. {sentence}"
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


def _poisoned(
    store: Store, progress: QueueProgress, now_ms: int, *, once: bool
) -> CheckFinding | None:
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
    growth = (
        f", up from {length:,} within {format_duration(now_ms - since_ms)}" if is_lasting else ""
    )
    return store.finding(
        BACKLOG,
        FindingSeverity.WARNING if is_lasting else FindingSeverity.INFO,
        f"The {_subject(store, queue)} has {pluralize(queue.length, 'job')}{growth}.",
        about=CheckedObject("queue", queue.name),
        command=queue.command,
        value=queue.length,
        limit=BACKLOG_JOBS,
        affected=queue.consumers,
    )
