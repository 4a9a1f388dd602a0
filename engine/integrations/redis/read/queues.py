"""The collector for the queues that Celery, Sidekiq and RQ keep in Redis.

Redis deletes an empty list, so the queues are found through the sets in which each system registers
them. Jobs are never decoded or kept: only a checksum of the oldest one shows whether a queue moves.
"""

import zlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

import msgspec

from engine.checks.collector import CheckContext, CollectorResult
from engine.checks.datastores.queues import MAX_QUEUES, QUEUE_CHECKS, QueueHistory, QueueReading
from engine.checks.datastores.read.access import AccessDeniedError, Login, StoreAccess, StoreError
from engine.checks.datastores.read.base import PacedReading, StoreCollector
from engine.checks.datastores.read.clients import ClientDirectory
from engine.checks.datastores.read.worker_activity import WorkerActivity
from engine.checks.datastores.settings import DatastoreConfig, StoreType
from engine.integrations.redis.read.collector import MAX_LISTED_CLIENTS
from engine.integrations.redis.read.connection import RedisConnection, client_address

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
_TAKING_COMMANDS = frozenset({"brpop", "blpop", "blmove", "brpoplpush", "blmpop"})


class _Queue(msgspec.Struct, frozen=True, order=True):
    database: int
    system: str
    name: str
    keys: tuple[bytes, ...]
    """The queue's lists, one for each priority."""

    @property
    def oldest_index(self) -> int:
        return 0 if self.system == "RQ" else -1


class RedisQueueCollector(StoreCollector[RedisConnection]):
    """Reads the length and the progress of the job queues in one Redis server."""

    type = StoreType.REDIS
    permission = "a Redis user that may run SCAN, SCARD, SMEMBERS, LLEN, LINDEX and CLIENT LIST"
    checks = tuple(it.id for it in QUEUE_CHECKS)

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        super().__init__(service, config, credentials_dir)
        # The findings belong to the consuming services, so the status must cover those too.
        self.name, self.service = f"queues in {service}", ""
        self._history, self._activity = QueueHistory(), WorkerActivity()
        self._queues = PacedReading[list[_Queue]]([], 30_000, 15_000)
        self._cursors: dict[tuple[int, bytes], bytes] = {}
        self._registries: dict[int, set[bytes]] = {}
        self._consumers: dict[int, tuple[str, ...]] = {}
        """The services that have waited for jobs in each database."""

    def open(self, access: StoreAccess, login: Login) -> RedisConnection:
        return RedisConnection(access, login)

    def read(
        self, connection: RedisConnection, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        queues = self._queues.get(context, partial(self._search, connection, access, context))
        if (error := self._queues.error) is not None:
            self._queues.expire()
            raise error
        by_database: defaultdict[int, list[_Queue]] = defaultdict(list)
        for it in queues:
            by_database[it.database].append(it)
        readings = [it for group in by_database.values() for it in self._measure(connection, group)]
        findings = self._history.findings(self.store, readings, context.now_ms)
        return CollectorResult(tuple(self._activity.classify(findings, context)))

    def _search(
        self, connection: RedisConnection, access: StoreAccess, context: CheckContext
    ) -> list[_Queue]:
        info = connection.info()
        if info.is_replica:
            return []
        queues: set[_Queue] = set()
        for database in info.databases[:MAX_DATABASES]:
            connection.call("SELECT", database)
            for key in sorted(self._find_registries(connection, database)):
                queues.update(_queues_in(database, key, connection.call("SMEMBERS", key)))
        # Sidekiq registers a queue with its first job, which a stuck worker would never take.
        if info.number("connected_clients") <= MAX_LISTED_CLIENTS // 10 and (
            queues or info.number("blocked_clients")
        ):
            self._find_consumers(connection, access, context)
        return sorted(queues)[:MAX_QUEUES]

    def _find_registries(self, connection: RedisConnection, database: int) -> set[bytes]:
        keys = {*_USUAL_REGISTRIES, *self._registries.get(database, ())}
        for pattern in _PATTERNS:
            cursor = self._cursors.get((database, pattern), b"0")
            for _ in range(SCANS_PER_SEARCH):
                cursor, found = connection.call(
                    "SCAN", cursor, "MATCH", pattern, "COUNT", SCAN_COUNT
                )
                keys.update(found)
                if cursor == b"0":
                    break
            self._cursors[database, pattern] = cursor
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

    def _find_consumers(
        self, connection: RedisConnection, access: StoreAccess, context: CheckContext
    ) -> None:
        try:
            clients = connection.clients()
        except StoreError:
            return  # Managed services may disable the command. The queues are then not attributed.
        directory = ClientDirectory(context.services, access.server, access.port)
        current: defaultdict[int, set[str]] = defaultdict(set)
        for it in clients:
            if it.get("cmd") in _TAKING_COMMANDS:
                current[int(it.get("db", 0))].add(directory.service_at(*client_address(it)))
        # A stuck worker no longer waits for jobs, so earlier consumers are kept. An unknown one ("")
        # counts only while it is connected.
        monitored = {it.name for it in context.services}
        for database, names in current.items():
            earlier = monitored.intersection(self._consumers.get(database, ()))
            self._consumers[database] = tuple(sorted(names | earlier))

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
                name=f"{it.name} (database {database})" if database else it.name,
                system=it.system,
                length=sum(lengths.get(key, 0) for key in it.keys),
                position=sum(oldest.get(key, 0) for key in it.keys),
                consumers=self._consumers.get(database, ()),
                command=self.store.command(*selection, "llen", it.keys[0].decode(errors="replace")),
            )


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
            system, name = "Celery", member.rpartition(_CELERY_SEPARATOR)[2]
            prefix = registry.partition(_CELERY_BINDING)[0]
            keys = tuple(prefix + name + it for it in _CELERY_PRIORITIES)
        elif registry.endswith(b"rq:queues"):
            system, prefix, name = "RQ", b"", member.removeprefix(b"rq:queue:")
            keys = (member,)
        elif registry.endswith(b"resque:queues"):
            continue  # Resque uses Sidekiq's key names, but takes jobs from the other end.
        else:
            system, prefix, name = "Sidekiq", registry.removesuffix(b"queues"), member
            keys = (prefix + b"queue:" + name,)
        yield _Queue(database, system, (prefix + name)[:100].decode(errors="replace"), keys)
