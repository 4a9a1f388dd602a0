"""Finds the consumers, the producers and the running jobs of each queue in one Redis database."""

import base64
import zlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from engine.integrations.redis.read.connection import RedisConnection
from engine.integrations.redis.read.jobs import JobRecords, Registration
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.datastores.consumers import (
    BULL,
    CELERY,
    DRAMATIQ,
    HUEY,
    RQ,
    SIDEKIQ,
    WorkerCommand,
)
from engine.observe.checks.datastores.queue_reading import QueueReading, TakenJob
from engine.observe.checks.datastores.read.access import StoreError
from engine.observe.host.processes import process_tree, status_numbers

LISTENING_S = 5
"""Celery and Sidekiq ask for a job every one or two seconds."""
HEARTBEAT_MS = 60_000
"""Dramatiq takes a worker for dead after this time."""
_WRITES = ("lpush", "rpush", "publish", "hset", "sadd", "zadd", "set", "expire", "exec", "evalsha")
"""These commands never block, unless the server is paused."""
_TAKING = {
    CELERY: ("brpop",),
    SIDEKIQ: ("brpop", "brpoplpush"),
    RQ: ("blpop", "blmove", "blmpop"),
    BULL: (),
    HUEY: ("brpop", "bzpopmin"),
    DRAMATIQ: (),
}
_SENDING = {
    CELERY: ("lpush",),
    SIDEKIQ: ("lpush", "exec"),
    RQ: ("rpush", "exec"),
    BULL: ("evalsha",),
    HUEY: ("lpush",),
    DRAMATIQ: ("evalsha",),
}


class Client(NamedTuple):
    """One entry of ``CLIENT LIST``."""

    service: str
    database: int
    name: str
    command: str
    idle_s: int
    has_address: bool
    is_blocked: bool


class Attribution:
    """Combines the clients of the selected database with the commands and the records of workers."""

    def __init__(
        self,
        connection: RedisConnection,
        clients: Sequence[Client],
        commands: Mapping[str, WorkerCommand],
        context: CheckContext,
    ) -> None:
        self._connection, self._clients = connection, clients
        self._commands, self._context = commands, context
        self._records: dict[bytes, JobRecords] = {}

    def of(self, queue: QueueReading, name: str, prefix: bytes) -> QueueReading:
        """Return ``queue`` with its clients. ``name`` is its name without ``prefix``."""
        records = self._records.setdefault(prefix, JobRecords(self._connection, prefix))
        queue = self._by_clients(queue, name)
        # An account from an earlier release may not read the records. The jobs are then unknown.
        with suppress(StoreError):
            if queue.system == CELERY:
                taken = (
                    TakenJob(it.task, zlib.crc32(it.id.encode()), it.taken_ms, it.is_redelivered)
                    for it in records.reservations
                    if it.queue == name
                )
                queue = replace(queue, reserved=tuple(taken))
            elif queue.system == BULL:
                queue = _with_bull_records(queue, records)
            elif queue.system == DRAMATIQ:
                # Its worker may also hold a job of a queue that is not known yet.
                queue = replace(queue, reserved=records.dramatiq_jobs(name))
                ages = (self._context.now_ms - it.taken_ms for it in queue.reserved)
                is_local = any(it.system == DRAMATIQ for it in self._commands.values())
                if not is_local and any(it < HEARTBEAT_MS for it in ages):
                    queue = replace(queue, consumers=("",))
            elif queue.system == HUEY:
                queue = _with_busy_consumer(queue)
            else:
                workers = records.rq_workers if queue.system == RQ else records.sidekiq_workers
                queue = self._by_registrations(queue, name, workers)
        if any(it.is_blocked and it.command in _WRITES for it in self._clients):
            queue = replace(
                queue, pause_reason="The broker blocks all writes, as after CLIENT PAUSE."
            )
        senders = {it.service for it in self._clients if it.command in _SENDING[queue.system]}
        # Workers send the same commands for their own records.
        senders -= {key for key, it in self._commands.items() if not it.is_scheduler}
        return replace(queue, producers=tuple(sorted(senders - {"", *queue.consumers})))

    def _by_clients(self, queue: QueueReading, name: str) -> QueueReading:
        if queue.system == BULL:
            encoded = base64.b64encode(name.encode()).decode()
            named = {it.service for it in self._clients if encoded in it.name.split(":")[1:]}
            return replace(queue, consumers=tuple(sorted(named)))
        takers = [it for it in self._clients if it.command in _TAKING[queue.system]]
        connected = {it.service for it in self._clients}
        own = {
            key: it
            for key, it in self._commands.items()
            if it.system == queue.system and not it.is_scheduler
        }
        named = {key for key, it in own.items() if it.takes(name)}
        unknown = {it.service for it in takers if it.has_address} - self._commands.keys()
        guessed = {key for key, it in own.items() if not it.queues} & connected
        # The registrations of the other systems show the workers on other machines.
        remote = unknown & {""} if queue.system == CELERY else set[str]()
        found = (named & connected) | remote if named else guessed | unknown
        if queue.system == DRAMATIQ:  # It sends and takes jobs with the same command.
            takers = [it for it in self._clients if it.command in _SENDING[DRAMATIQ]]
        return replace(
            queue,
            consumers=tuple(sorted(found)),
            is_guess=bool(guessed) and not named,
            other_workers=tuple(sorted((own.keys() & connected) - named - guessed)),
            is_listening=any(it.service in found and it.idle_s < LISTENING_S for it in takers),
        )

    def _by_registrations(
        self, queue: QueueReading, name: str, workers: Sequence[Registration]
    ) -> QueueReading:
        located = ((it, self._service_of(it, queue.system)) for it in workers)
        live = {it: service for it, service in located if service is not None}
        own = {it: service for it, service in live.items() if name in it.queues}
        if not own:
            others = tuple(it for it in queue.consumers if it not in live.values())
            return replace(
                queue,
                consumers=others,
                is_listening=queue.is_listening and bool(others),
                other_workers=tuple(sorted(filter(None, {*live.values(), *queue.other_workers}))),
            )
        pause_prefix = (
            "`rq suspend` has paused" if queue.system == RQ else "A quiet signal has paused"
        )
        return replace(
            queue,
            consumers=tuple(sorted(set(own.values()))),
            is_guess=False,
            is_listening=False,
            jobs=tuple(job for it in own for job in it.jobs),
            finished=sum(it.finished for it in own if len(it.queues) == 1),
            pause_reason=f"{pause_prefix} its workers." if all(it.is_quiet for it in own) else "",
        )

    def _service_of(self, worker: Registration, system: str) -> str | None:
        """Return a worker's service, "" for an unknown one, or None if the worker is dead."""
        named = [it.service for it in self._clients if it.name and it.name == worker.client_name]
        if any(named):
            return max(named)
        connected = {it.service for it in self._clients}
        local = {key for key, it in self._commands.items() if it.system == system}
        owners = {
            service.name
            for service in filter(None, map(self._context.service, local | connected))
            for main in service.pids
            for pid in process_tree(main, 3)
            if status_numbers(pid, "NSpid")[-1:] == [worker.pid]
        }
        # Several containers can have a process with that id.
        if owners := (owners & local) or owners:
            return owners.pop() if len(owners) == 1 else ""
        return "" if named or (system == SIDEKIQ and not local) else None


def _with_busy_consumer(queue: QueueReading) -> QueueReading:
    """Huey records no running job. A connected worker that does not ask for a job has one."""
    if not (queue.length and any(queue.consumers)) or queue.is_listening:
        return queue
    return replace(queue, unacknowledged=1, is_guess=len(queue.consumers) > 1)


def _with_bull_records(queue: QueueReading, records: JobRecords) -> QueueReading:
    is_paused, is_limited = records.bull_state()
    pause_reason = "The queue is paused." if is_paused else ""
    return replace(
        queue, jobs=records.bull_jobs(), pause_reason=pause_reason, is_limited=is_limited
    )
