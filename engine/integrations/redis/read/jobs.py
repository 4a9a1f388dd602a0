"""Reads what each queue system records in Redis about its workers and their jobs.

Only JSON envelopes and plain fields are decoded, for a task's name. A job's body, which may be a
pickle, never is.
"""

import zlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple

import msgspec

from engine.integrations.redis.read.connection import Command, RedisConnection
from engine.observe.checks.datastores.consumers import MAX_JOBS, UNNAMED, task_name
from engine.observe.checks.datastores.queue_reading import TakenJob
from engine.observe.checks.datastores.read.access import StoreError

MAX_WORKERS, MAX_FETCHED = 100, 2_000
MAX_ENVELOPE_BYTES = 256 << 10
"""A larger message is not decoded, and so its job has no name."""


class Registration(NamedTuple):
    """A worker, as it has described itself."""

    queues: tuple[str, ...]
    pid: int = 0
    client_name: str = ""
    jobs: tuple[str, ...] = ()
    is_quiet: bool = False
    finished: int = 0


class Reservation(NamedTuple):
    """A job that a Celery worker has fetched and not acknowledged."""

    queue: str
    task: str
    id: str
    taken_ms: int
    is_redelivered: bool


class _Headers(msgspec.Struct):
    task: str = ""
    id: str = ""
    eta: str | None = None
    redelivered: bool = False


class _CeleryMessage(msgspec.Struct):
    headers: _Headers


class _DeliveryInfo(msgspec.Struct):
    routing_key: str | None = None


class _Properties(msgspec.Struct):
    delivery_info: _DeliveryInfo


class _WaitingMessage(_CeleryMessage):
    properties: _Properties


class _SidekiqProcess(msgspec.Struct):
    pid: int = 0
    queues: tuple[str, ...] = ()


class _SidekiqJob(msgspec.Struct):
    name: str = msgspec.field(default="", name="class")
    wrapped: str = ""


class _SidekiqWork(msgspec.Struct):
    payload: _SidekiqJob | str


class _DramatiqMessage(msgspec.Struct):
    actor_name: str = ""


class JobRecords:
    """The records under one prefix of the selected database. Reading one may raise ``StoreError``."""

    def __init__(self, connection: RedisConnection, prefix: bytes) -> None:
        self._connection, self._prefix = connection, prefix

    @cached_property
    def reservations(self) -> list[Reservation]:
        """Celery's newest reserved jobs, without those that wait for their start time."""
        key = self._prefix + b"unacked"
        index = self._connection.call("ZRANGE", key + b"_index", -MAX_JOBS, -1, "WITHSCORES")
        sizes = self._all([("HSTRLEN", key, it) for it in index[::2]])
        rows = zip(index[::2], index[1::2], sizes, strict=True)
        taken = {tag: at for tag, at, size in rows if size <= MAX_ENVELOPE_BYTES}
        messages = self._connection.call("HMGET", key, *taken) if taken else ()
        found = []
        for at, raw in zip(taken.values(), messages, strict=True):
            entry = _decoded(raw, tuple[_CeleryMessage, str | None, str])
            if entry and not (it := entry[0].headers).eta:
                at_ms = round(1_000 * float(at))
                found.append(
                    Reservation(entry[2], task_name(it.task), it.id, at_ms, it.redelivered)
                )
        return found

    @cached_property
    def rq_workers(self) -> list[Registration]:
        """RQ's workers. One that was killed stays registered for some minutes."""
        keys = self._members(b"rq:workers")
        rows = self._all(
            [("HMGET", it, "queues", "pid", "state", "successful_job_count") for it in keys]
        )
        return [
            Registration(
                tuple(_text(queues).split(",")),
                int(pid) if pid and pid.isdigit() else 0,
                name := _text(key.removeprefix(b"rq:worker:")),
                (next(self._rq_jobs(name, queues), UNNAMED),) if state == b"busy" else (),
                is_quiet=state == b"suspended",
                finished=int(done) if done and done.isdigit() else 0,
            )
            for key, (queues, pid, state, done) in zip(keys, rows, strict=True)
            if queues
        ]

    def _rq_jobs(self, worker: str, queues: bytes) -> Iterator[str]:
        names = queues.split(b",")[:MAX_JOBS]
        started = self._all([("ZRANGE", b"rq:wip:" + it, -MAX_JOBS, -1) for it in names])
        keys = [b"rq:job:" + it.partition(b":")[0] for each in started for it in each]
        for owner, text in self._all([("HMGET", it, "worker_name", "description") for it in keys]):
            name, is_call, _ = _text(text).partition("(")
            if is_call and _text(owner) == worker:
                yield task_name(name)

    @cached_property
    def sidekiq_workers(self) -> list[Registration]:
        """Sidekiq's processes, as of their last heartbeat."""
        keys = [self._prefix + it for it in self._members(self._prefix + b"processes")]
        rows = self._all([("HMGET", it, "info", "busy", "quiet") for it in keys])
        return [
            Registration(
                process.queues,
                process.pid,
                jobs=() if busy == b"0" else tuple(self._sidekiq_jobs(key)) or (UNNAMED,),
                is_quiet=quiet == b"true",
            )
            for key, (info, busy, quiet) in zip(keys, rows, strict=True)
            if (process := _decoded(info, _SidekiqProcess))
        ]

    def _sidekiq_jobs(self, process: bytes) -> Iterator[str]:
        new, old = self._all([("HVALS", process + it) for it in (b":work", b":workers")])
        for work in filter(None, (_decoded(it, _SidekiqWork) for it in (new or old)[:MAX_JOBS])):
            job = work.payload
            parsed = _decoded(job.encode(), _SidekiqJob) if isinstance(job, str) else job
            yield task_name(parsed and (parsed.wrapped or parsed.name))

    def dramatiq_jobs(self, queue: str) -> tuple[TakenJob, ...]:
        """Return the jobs that Dramatiq's workers have fetched, each with its worker's last heartbeat."""
        call, prefix, name = self._connection.call, self._prefix, queue.encode()
        beats = call("ZRANGE", prefix + b"__heartbeats__", -MAX_WORKERS, -1, "WITHSCORES")
        keys = [b"%b__acks__.%b.%b" % (prefix, it, name) for it in beats[::2]]
        sizes = self._all([("SCARD", it) for it in keys])
        taken: dict[bytes, int] = {}
        for key, at, size in reversed(list(zip(keys, beats[1::2], sizes, strict=True))):
            if size > MAX_FETCHED:
                raise StoreError(f"a worker has fetched more than {MAX_FETCHED} jobs")
            if size and len(taken) < MAX_JOBS:
                taken |= dict.fromkeys(sorted(call("SMEMBERS", key))[:MAX_JOBS], round(float(at)))
        bodies = prefix + name + b".msgs"
        lengths = self._all([("HSTRLEN", bodies, it) for it in taken])
        small = [it for it, size in zip(taken, lengths, strict=True) if size <= MAX_ENVELOPE_BYTES]
        raws = dict(zip(small, call("HMGET", bodies, *small) if small else (), strict=True))
        messages = {it: _decoded(raws.get(it), _DramatiqMessage) for it in taken}
        return tuple(
            TakenJob(task_name(it and it.actor_name), zlib.crc32(job), taken[job])
            for job, it in messages.items()
        )

    def bull_jobs(self) -> tuple[str, ...]:
        """Return the active jobs of the Bull queue whose keys have the prefix."""
        active = self._connection.call("LRANGE", self._prefix + b"active", 0, MAX_JOBS - 1)
        names = self._all([("HMGET", self._prefix + it, "name") for it in active])
        return tuple(task_name(_text(it).removeprefix("__default__")) for (it,) in names)

    def bull_state(self) -> tuple[bool, bool]:
        """Return whether that queue is paused, and whether its rate limit is in use."""
        (flag,), old, limiter = self._all(
            [
                ("HMGET", self._prefix + b"meta", "paused"),
                *(("EXISTS", self._prefix + it) for it in (b"meta-paused", b"limiter")),
            ]
        )
        return bool(flag or old), bool(limiter)

    def _members(self, key: bytes) -> list[bytes]:
        if self._connection.call("SCARD", key) > MAX_WORKERS:
            raise StoreError(f"more than {MAX_WORKERS} workers are registered")
        return sorted(self._connection.call("SMEMBERS", key))

    def _all(self, commands: Sequence[Command]) -> list[Any]:
        replies = self._connection.pipeline(commands)
        for it in replies:
            if isinstance(it, StoreError):
                raise it
        return replies


def celery_route(entry: bytes) -> str | None:
    """Return the routing key of a Celery task, or None if the entry of a list is something else."""
    message = _decoded(entry, _WaitingMessage)
    if message is None or not message.headers.task:
        return None
    return message.properties.delivery_info.routing_key or ""


def _text(value: bytes | None) -> str:
    return (value or b"").decode(errors="replace")


def _decoded[T](raw: bytes | None, kind: type[T]) -> T | None:
    if raw and len(raw) <= MAX_ENVELOPE_BYTES:
        with suppress(msgspec.DecodeError, RecursionError, UnicodeError):
            return msgspec.json.decode(raw, type=kind)
    return None
