"""Finds the scheduled jobs that take the jobs of a queue, such as ``rq worker --burst`` in a crontab."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.observe.checks.datastores.queue_reading import QueueReading, ScheduledConsumer
from engine.observe.work.model import ScheduledJob
from engine.observe.work.read.jobs import JobReader


class ScheduledConsumers:
    """Recognises such a job by its command, or because the queue moved while only that job ran."""

    def __init__(self) -> None:
        self._reader = JobReader()
        self._jobs: dict[str, ScheduledJob] = {}
        self._jobs_ms: int | None = None
        self._earlier: dict[tuple[str, str], tuple[QueueReading, int]] = {}
        """The previous reading of each queue, and its time."""

    @property
    def units(self) -> set[str]:
        """The units of the schedulers, among whose processes their jobs run."""
        return self._reader.scheduler_units

    def attach(self, queues: Sequence[QueueReading], now_ms: int) -> list[QueueReading]:
        """Return the ``queues``, which no service consumes, each with its scheduled job if it has one."""
        found = list[QueueReading]()
        for queue in queues:
            earlier, earlier_ms = self._earlier.get((queue.system, queue.name), (queue, now_ms))
            scheduled = earlier.scheduled
            if queue.length or earlier.length or (scheduled and any(queue.consumers)):
                self._read_jobs(now_ms)
                job = self._by_command(queue) or self._by_timing(queue, earlier, earlier_ms)
                scheduled = _as_consumer(job) if job else None
            found.append(replace(queue, scheduled=scheduled))
        self._earlier = {(queue.system, queue.name): (queue, now_ms) for queue in found}
        return found

    def _read_jobs(self, now_ms: int) -> None:
        if now_ms != self._jobs_ms:
            readings, _ = self._reader.read((), now_ms, frozenset())
            jobs = (reading.job for reading in readings)
            self._jobs = {job.name: job for job in jobs if not job.is_packaged}
            self._jobs_ms = now_ms

    def _by_command(self, queue: QueueReading) -> ScheduledJob | None:
        for job in self._jobs.values():
            command = self._reader.worker_started_by(job.name)
            if command and command.takes(queue.plain_name):
                return job
        return None

    def _by_timing(
        self, queue: QueueReading, earlier: QueueReading, earlier_ms: int
    ) -> ScheduledJob | None:
        known = self._jobs.get(earlier.scheduled.name) if earlier.scheduled else None
        has_moved = queue.length < earlier.length or (
            earlier.length > 0 and queue.position != earlier.position
        )
        if not has_moved:
            return known
        running = [job for job in self._jobs.values() if _has_run_since(job, earlier_ms)]
        if known is not None:
            return known if known in running else None
        if earlier.consumers:  # A consumer on another machine was already connected.
            return None
        # Of several jobs, the most frequent one excuses the shortest wait.
        return min(running, key=lambda job: job.period_ms, default=None)


def _has_run_since(job: ScheduledJob, since_ms: int) -> bool:
    return any(run.pid or max(run.started_ms, run.ended_ms) >= since_ms for run in job.runs)


def _as_consumer(job: ScheduledJob) -> ScheduledConsumer:
    started_ms = max((run.started_ms for run in job.runs), default=0)
    will_start = job.next_ms > 0 or any(run.pid for run in job.runs)
    return ScheduledConsumer(job.name, started_ms, will_start and not (job.missed or job.obstacle))
