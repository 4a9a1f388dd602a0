"""The state of a job queue and of its consumers at one time. No I/O."""

from typing import NamedTuple

import msgspec

from engine.observe.checks.datastores.consumers import (
    MAX_JOBS,
    UNNAMED,
    Consumer,
)

MAX_QUEUES = 200
"""Maximum number of queues that are followed in one store."""


class TakenJob(NamedTuple):
    """A job that a worker has fetched and not acknowledged."""

    task: str
    checksum: int
    taken_ms: int
    is_redelivered: bool = False


class ScheduledConsumer(NamedTuple):
    """A scheduled job that takes a queue's jobs in each of its runs."""

    name: str
    started_ms: int
    """The start of its last run, or 0."""
    is_punctual: bool


class QueueReading(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one queue at one time."""

    name: str
    system: str
    """For example ``Celery`` or ``RabbitMQ``."""
    length: int
    plain_name: str = ""
    """The name as a worker's command has it, without a database or a virtual host."""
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
    other_workers: tuple[str, ...] = ()
    """The running workers of the same system that are known to ask only for other queues."""
    workers: tuple[Consumer, ...] = ()
    """The state of those ``consumers`` that are on this machine."""
    scheduled: ScheduledConsumer | None = None
    """The job that consumes the queue instead of a service."""
    producers: tuple[str, ...] = ()
    schedulers: tuple[str, ...] = ()
    jobs: tuple[str, ...] | None = None
    """The running jobs, if the broker knows them."""
    reserved: tuple[TakenJob, ...] = ()
    unacknowledged: int = 0
    finished: int = 0
    """The running total of the finished jobs, as far as its consumers count them."""
    redeliveries: int = 0
    """The broker's running total."""
    pause_reason: str = msgspec.field(name="pause", default="")
    """A sentence on what has paused the queue."""
    has_counter: bool = True
    """Whether ``position`` is real. Otherwise it always changes."""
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
