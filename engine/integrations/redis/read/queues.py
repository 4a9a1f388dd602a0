"""The collector for the queues that Celery, Sidekiq, RQ and Bull keep in Redis.

Redis deletes an empty list, so the queues are found through the sets in which each system registers
them. A checksum of the oldest job shows whether a queue moves.
"""

import re
import zlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import compress
from pathlib import Path

import msgspec

from engine.checks.collector import CheckContext, CollectorResult
from engine.checks.datastores.consumers import BULL, CELERY, RQ, SIDEKIQ
from engine.checks.datastores.queue_reading import MAX_QUEUES, QueueReading
from engine.checks.datastores.queues import QUEUE_CHECKS
from engine.checks.datastores.read.access import (
    STORE_ERRORS,
    AccessDeniedError,
    Login,
    StoreAccess,
)
from engine.checks.datastores.read.base import PacedReading, StoreCollector
from engine.checks.datastores.read.clients import ClientDirectory
from engine.checks.datastores.settings import DatastoreConfig, StoreType
from engine.host.readings import reading
from engine.integrations.redis.read.attribution import Attribution, Client
from engine.integrations.redis.read.collector import MAX_LISTED_CLIENTS
from engine.integrations.redis.read.connection import RedisConnection, client_address
from engine.work.read.consumers import BrokerCollector, ConsumerReader, QueueWatch

MAX_DATABASES = 16
SCAN_COUNT = 1_000
"""Keys for each ``SCAN``, which then blocks the server for about a millisecond."""
SCANS_PER_SEARCH = 3
"""``SCAN`` calls for each pattern and database. The next search continues where this one ended."""
MAX_REGISTRIES = 50
MAX_REGISTERED = 1_000
"""A larger set is not a list of queues."""
_CELERY_BINDING = b"_kombu.binding."
_CELERY_SEPARATOR = b"\x06\x16"
_CELERY_PRIORITIES = (b"", *(_CELERY_SEPARATOR + it for it in (b"3", b"6", b"9")))
_USUAL_REGISTRIES = (b"queues", b"rq:queues", _CELERY_BINDING + b"celery")
_PATTERNS = (b"*:queues", b"*" + _CELERY_BINDING + b"*")
_BULL_COUNTERS = b"*bull*:id"
_BULL_COUNTER = re.compile(rb".{0,100}bull(?:mq)?}?:[^:]{1,100}:id")
SECOND_READING_S = 3.0
"""An idle worker takes a job sooner, so a single run can tell whether a queue moves."""


class _Queue(msgspec.Struct, frozen=True, order=True):
    database: int
    system: str
    name: str
    keys: tuple[bytes, ...]
    """The queue's lists, one for each priority."""
    prefix: bytes = b""
    plain_name: str = ""
    """The name by which its workers know it."""

    @property
    def oldest_index(self) -> int:
        return 0 if self.system == RQ else -1

    @property
    def label(self) -> str:
        return f"{self.name} (database {self.database})" if self.database else self.name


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
        self._queues = PacedReading[list[_Queue]]([], 30_000, 15_000)
        self._cursors: dict[tuple[int, bytes], bytes] = {}
        self._registries: dict[int, set[bytes]] = {}
        self._databases: Sequence[int] = ()
        self._bull = PacedReading[list[_Queue]]([], 30_000, 15_000)
        self._bull_counters: dict[int, list[bytes]] = {}
        self._clients = PacedReading[list[Client]]([], 30_000, 5_000)
        self._pids: list[tuple[int, ...]] = []

    def open(self, access: StoreAccess, login: Login) -> RedisConnection:
        return RedisConnection(access, login)

    def read(
        self, connection: RedisConnection, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        queues = self._queues.get(context, partial(self._search, connection))
        if (error := self._queues.error) is not None:
            self._queues.expire()
            raise error
        return self._watch.result(
            self.store,
            context,
            lambda: [
                it for group in _by_database(queues) for it in self._measure(connection, group)
            ],
            partial(self._survey, connection, access, context, queues),
        )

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
        queues: Sequence[_Queue],
        measured: Sequence[QueueReading],
        /,
    ) -> list[QueueReading]:
        """Add Bull's queues, and all workers. As one reading, it keeps jobs and logs out of a recording."""
        readings = dict(zip(queues, measured, strict=True))
        for group in _by_database(self._bull.get(context, partial(self._search_bull, connection))):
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
                found.append(
                    queue
                    if queue.consumers
                    else self.workers.expected(queue, it.plain_name, it.system)
                )
        return self.workers.with_workers(found)

    def _search_bull(self, connection: RedisConnection) -> list[_Queue]:
        """Find Bull's queues by their counters of job ids, because Bull has no registry."""
        queues = []
        for database in self._databases:
            connection.call("SELECT", database)
            scanned = self._scan(connection, database, _BULL_COUNTERS)
            keys = {*self._bull_counters.get(database, ()), *scanned}
            counters = sorted(filter(_BULL_COUNTER.fullmatch, keys))[:MAX_REGISTRIES]
            exist = connection.pipeline([("EXISTS", it) for it in counters])
            self._bull_counters[database] = list(compress(counters, exist))
            for prefix in (it.removesuffix(b"id") for it in self._bull_counters[database]):
                name = prefix.split(b":")[-2].decode(errors="replace")
                lists = (prefix + b"wait", prefix + b"paused")
                queues.append(_Queue(database, BULL, name, lists, prefix, name))
        return queues

    def _search(self, connection: RedisConnection) -> list[_Queue]:
        info = connection.info()
        self._databases = () if info.is_replica else info.databases[:MAX_DATABASES]
        queues: set[_Queue] = set()
        for database in self._databases:
            connection.call("SELECT", database)
            for key in sorted(self._find_registries(connection, database)):
                queues.update(_queues_in(database, key, connection.call("SMEMBERS", key)))
        return sorted(queues)[:MAX_QUEUES]

    def _find_registries(self, connection: RedisConnection, database: int) -> set[bytes]:
        keys = {*_USUAL_REGISTRIES, *self._registries.get(database, ())}
        for pattern in _PATTERNS:
            keys.update(self._scan(connection, database, pattern))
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

    def _scan(self, connection: RedisConnection, database: int, pattern: bytes) -> Iterator[bytes]:
        cursor = self._cursors.get((database, pattern), b"0")
        for _ in range(SCANS_PER_SEARCH):
            cursor, found = connection.call("SCAN", cursor, "MATCH", pattern, "COUNT", SCAN_COUNT)
            yield from found
            if cursor == b"0":
                break
        self._cursors[database, pattern] = cursor

    def _measure(
        self, connection: RedisConnection, queues: Sequence[_Queue]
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
        selection = ("-n", str(database)) if database else ()
        for it in queues:
            yield QueueReading(
                name=it.label,
                system=it.system,
                length=sum(lengths.get(key, 0) for key in it.keys),
                position=sum(oldest.get(key, 0) for key in it.keys),
                command=self.store.command(*selection, "llen", it.keys[0].decode(errors="replace")),
            )


def _by_database(queues: Sequence[_Queue]) -> list[list[_Queue]]:
    groups: defaultdict[int, list[_Queue]] = defaultdict(list)
    for it in queues:
        groups[it.database].append(it)
    return list(groups.values())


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


def _checksum(job: bytes | None) -> int:
    return zlib.crc32(job or b"")


def _raise_denial(replies: Sequence[object]) -> None:
    for it in replies:
        if isinstance(it, AccessDeniedError):
            raise it


def _queues_in(database: int, registry: bytes, members: Sequence[bytes]) -> Iterator[_Queue]:
    """Yield the job queues that are listed in a Redis set. The set's key may start with an application's prefix."""
    for member in members:
        if _CELERY_BINDING in registry:
            system, name = CELERY, member.rpartition(_CELERY_SEPARATOR)[2]
            prefix = registry.partition(_CELERY_BINDING)[0]
            keys = tuple(prefix + name + it for it in _CELERY_PRIORITIES)
        elif registry.endswith(b"rq:queues"):
            system, prefix, name = RQ, b"", member.removeprefix(b"rq:queue:")
            keys = (member,)
        elif registry.endswith(b"resque:queues"):
            continue  # Resque uses Sidekiq's key names, but takes jobs from the other end.
        else:
            system, prefix, name = SIDEKIQ, registry.removesuffix(b"queues"), member
            keys = (prefix + b"queue:" + name,)
        whole, plain = (it[:100].decode(errors="replace") for it in (prefix + name, name))
        yield _Queue(database, system, whole, keys, prefix, plain)
