"""The collector for the job queues in Redis.

Redis deletes an empty list, so the queues are found through the sets in which each system registers
them, and by what the other keys hold. A checksum of the oldest job shows whether a queue moves.
"""

import re
import zlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from engine.integrations.redis.queue_keys import (
    REGISTRY_PATTERNS,
    USUAL_REGISTRIES,
    StoredQueue,
    registered_queues,
)
from engine.integrations.redis.read.attribution import Attribution, Client
from engine.integrations.redis.read.collector import MAX_LISTED_CLIENTS
from engine.integrations.redis.read.connection import RedisConnection, client_address
from engine.integrations.redis.read.queue_search import KeyScanner, QueueSearch
from engine.observe.checks.collector import CheckContext, CollectorResult
from engine.observe.checks.datastores.held_jobs import consumer_finding
from engine.observe.checks.datastores.queue_reading import MAX_QUEUES, QueueReading
from engine.observe.checks.datastores.queues import QUEUE_CHECKS
from engine.observe.checks.datastores.read.access import (
    STORE_ERRORS,
    AccessDeniedError,
    Login,
    StoreAccess,
    StoreError,
)
from engine.observe.checks.datastores.read.base import PacedReading, StoreCollector
from engine.observe.checks.datastores.read.clients import ClientDirectory
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.host.readings import reading
from engine.observe.work.read.consumers import BrokerCollector, ConsumerReader, QueueWatch

MAX_DATABASES = 16
MAX_REGISTRIES = 50
MAX_REGISTERED = 1_000
"""A larger set is not a list of queues."""
MAX_LISTED_JOBS = 1_000
"""Of a sorted set, only this many jobs are counted if the account may not run ``ZCARD``."""
SECOND_READING_S = 3.0
"""An idle worker takes a job sooner, so a single run can tell whether a queue moves."""


class RedisQueueCollector(StoreCollector[RedisConnection], BrokerCollector):
    """Reads the length and the progress of the job queues in one Redis server."""

    type = StoreType.REDIS
    permission = "a Redis user that may run SCAN, SCARD, SMEMBERS, LLEN, LINDEX and CLIENT LIST"
    checks = tuple(it.id for it in QUEUE_CHECKS)

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        super().__init__(service, config, credentials_dir)
        # The findings belong to the consuming services, so the status must cover those too.
        self.name, self.service = f"queues in {service}", ""
        self._watch, self.workers = QueueWatch(SECOND_READING_S), ConsumerReader(service)
        self._queues = PacedReading[list[StoredQueue]]([], 30_000, 15_000)
        self._scanner, self._further = KeyScanner(), QueueSearch()
        self._registries: dict[int, set[bytes]] = {}
        self._databases: Sequence[int] = ()
        self._unregistered = PacedReading[list[StoredQueue]]([], 30_000, 15_000)
        self._clients = PacedReading[list[Client]]([], 30_000, 5_000)
        self._pids: list[tuple[int, ...]] = []
        self._takers: set[str] = set()

    def open(self, access: StoreAccess, login: Login) -> RedisConnection:
        return RedisConnection(access, login)

    def read(
        self, connection: RedisConnection, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        queues = self._queues.get(context, partial(self._search, connection))
        if (error := self._queues.error) is not None:
            self._queues.expire()
            raise error
        result = self._watch.result(
            self.store,
            context,
            lambda: [
                it for group in _by_database(queues) for it in self._measure(connection, group)
            ],
            partial(self._survey, connection, access, context, queues),
        )
        if context.once:
            return result
        for client in self._clients.get(context, partial(_clients, connection, access, context)):
            if _TAKES_ENTRY.fullmatch(client.command):
                self._takers.add(client.service)
        known = {name for queue in result.work for name in queue.consumers}
        unread = sorted(name for name in self._takers - known if context.service(name))
        found = (consumer_finding(name, self.store.service) for name in unread)
        return replace(result, findings=(*result.findings, *found))

    @reading(
        "redis.queue_workers",
        key=lambda self, *_: self.name,
        classes=STORE_ERRORS,
        is_optional=True,
    )
    def _survey(
        self,
        connection: RedisConnection,
        access: StoreAccess,
        context: CheckContext,
        queues: Sequence[StoredQueue],
        measured: Sequence[QueueReading],
        /,
    ) -> list[QueueReading]:
        """Add the unregistered keys and all workers. As one reading, it records no job and no log."""
        search = partial(self._further.run, connection, self._databases, queues, once=context.once)
        others = self._unregistered.get(context, search)
        extended = {it.identity for it in others}
        pairs = zip(queues, measured, strict=True)
        readings = {queue: it for queue, it in pairs if queue.identity not in extended}
        for group in _by_database(others):
            readings.update(zip(group, self._measure(connection, group), strict=True))
        if not readings:
            return []
        if (pids := [it.pids for it in context.services if not it.is_job]) != self._pids:
            self._pids = pids
            self._clients.expire()
        # Managed services may disable CLIENT LIST. The workers' commands and records remain.
        clients = self._clients.get(context, partial(_clients, connection, access, context))
        commands, found = self.workers.recognise(context), list[QueueReading]()
        for group in _by_database(list(readings)[:MAX_QUEUES]):
            connection.call("SELECT", database := group[0].database)
            own = [it for it in clients if it.database == database]
            attribution = Attribution(connection, own, commands, context)
            for it in group:
                queue = attribution.of(readings[it], it.plain_name, it.prefix)
                queue = replace(queue, plain_name=it.plain_name)
                found.append(queue if queue.consumers else self.workers.expected(queue, it.system))
        return self.workers.with_workers(found)

    def _search(self, connection: RedisConnection) -> list[StoredQueue]:
        info = connection.info()
        self._databases = () if info.is_replica else info.databases[:MAX_DATABASES]
        queues: set[StoredQueue] = set()
        for database in self._databases:
            connection.call("SELECT", database)
            for key in sorted(self._find_registries(connection, database)):
                queues.update(registered_queues(database, key, connection.call("SMEMBERS", key)))
        return sorted(queues)[:MAX_QUEUES]

    def _find_registries(self, connection: RedisConnection, database: int) -> set[bytes]:
        keys = {*USUAL_REGISTRIES, *self._registries.get(database, ())}
        for pattern in REGISTRY_PATTERNS:
            keys.update(self._scanner.keys(connection, database, "MATCH", pattern))
        # Celery's remote control and events use exchanges too, but these carry no jobs.
        candidates = [it for it in keys if not it.endswith((b".pidbox", b"celeryev"))]
        candidates = sorted(candidates, key=lambda it: (len(it), it))[:MAX_REGISTRIES]
        sizes = connection.pipeline([("SCARD", it) for it in candidates])
        _raise_denial(sizes)
        self._registries[database] = {
            key
            for key, size in zip(candidates, sizes, strict=True)
            if isinstance(size, int) and 0 < size <= MAX_REGISTERED
        }
        return self._registries[database]

    def _measure(
        self, connection: RedisConnection, queues: Sequence[StoredQueue]
    ) -> Iterator[QueueReading]:
        database = queues[0].database
        connection.call("SELECT", database)
        keys = {key: it.oldest_index for it in queues for key in it.keys}
        replies = connection.pipeline([("LLEN", it) for it in keys])
        _raise_denial(replies)
        lengths = {
            key: it for key, it in zip(keys, replies, strict=True) if isinstance(it, int) and it
        }
        replies = connection.pipeline([("LINDEX", it, keys[it]) for it in lengths], _checksum)
        _raise_denial(replies)
        oldest = {key: it for key, it in zip(lengths, replies, strict=True) if isinstance(it, int)}
        for key in (key for it in queues for key in it.sorted_keys):
            lengths[key], oldest[key] = _measure_sorted(connection, key)
        selection = ("-n", str(database)) if database else ()
        for it in queues:
            own = (*it.keys, *it.sorted_keys)
            longest = max(own, key=lambda key: lengths.get(key, 0))
            counter = "llen" if longest in it.keys else "zcard"
            yield QueueReading(
                name=it.label,
                system=it.system,
                length=sum(lengths.get(key, 0) for key in own),
                position=sum(oldest.get(key, 0) for key in own),
                command=self.store.command(*selection, counter, longest.decode(errors="replace")),
            )


def _by_database(queues: Sequence[StoredQueue]) -> list[list[StoredQueue]]:
    groups: defaultdict[int, list[StoredQueue]] = defaultdict(list)
    for it in queues:
        groups[it.database].append(it)
    return list(groups.values())


_TAKES_ENTRY = re.compile(
    r"b?(?:[lr]pop|rpoplpush|lmove|[lz]mpop|zpop(?:min|max))|xread(?:group)?|xack"
)


def _clients(
    connection: RedisConnection, access: StoreAccess, context: CheckContext
) -> list[Client]:
    if connection.info("clients").number("connected_clients") > MAX_LISTED_CLIENTS // 10:
        return []
    directory = ClientDirectory(context.services, access.server, access.port)
    return [
        Client(
            directory.service_at(*client_address(it)),
            int(it.get("db", 0)),
            it.get("name", ""),
            it.get("cmd", ""),
            int(it.get("idle", 0)),
            has_address=all(client_address(it)),
            is_blocked="b" in it.get("flags", ""),
        )
        for it in connection.clients()
    ]


def _measure_sorted(connection: RedisConnection, key: bytes) -> tuple[int, int]:
    """Return the size of a sorted set, and a checksum of its next job."""
    (first,) = connection.pipeline([("ZRANGE", key, 0, 0)])
    if isinstance(first, StoreError) or not first:
        return 0, 0
    try:
        return connection.call("ZCARD", key), _checksum(first[0])
    except AccessDeniedError:
        return len(connection.call("ZRANGE", key, 0, MAX_LISTED_JOBS - 1)), _checksum(first[0])


def _checksum(job: bytes | None) -> int:
    return zlib.crc32(job or b"")


def _raise_denial(replies: Sequence[object]) -> None:
    for it in replies:
        if isinstance(it, AccessDeniedError):
            raise it
