"""Finds the keys that hold jobs but that no registry names, by their type and their content."""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from msgspec.structs import replace

from engine.integrations.redis.queue_keys import (
    MARKER_PATTERNS,
    StoredQueue,
    bull_queue,
    celery_priority_keys,
    celery_queue,
    dramatiq_queue,
    marked_queue,
    merged,
)
from engine.integrations.redis.read.connection import RedisConnection
from engine.integrations.redis.read.jobs import celery_route
from engine.observe.checks.datastores.consumers import BULL, CELERY, HUEY
from engine.observe.checks.datastores.read.access import AccessDeniedError, StoreError

SCAN_COUNT = 1_000
"""Keys for each ``SCAN``, which then blocks the server for about a millisecond."""
SCANS_PER_SEARCH, SCANS_PER_SINGLE_RUN = 3, 30
"""``SCAN`` calls for each pattern and database. The next search continues where this one ended."""
MAX_FOUND = 50
"""The queues of one database that are kept, and its new keys that one search examines."""
MAX_REJECTED = 10_000
MAX_ID_BYTES = 200


class KeyScanner:
    """Goes through the keys of each database, a few thousand at a time."""

    def __init__(self) -> None:
        self._cursors: dict[tuple[int, Sequence[str | bytes]], bytes] = {}

    def keys(
        self,
        connection: RedisConnection,
        database: int,
        *only: str | bytes,
        calls: int = SCANS_PER_SEARCH,
    ) -> Iterator[bytes]:
        """Yield the next keys of the selected database that pass a filter, such as ``MATCH *:id``."""
        cursor = self._cursors.get((database, only), b"0")
        for _ in range(calls):
            cursor, found = connection.call("SCAN", cursor, *only, "COUNT", SCAN_COUNT)
            yield from found
            if cursor == b"0":
                break
        self._cursors[database, only] = cursor


class QueueSearch:
    """Remembers what it has found, because Redis deletes an empty list. Use it only inside a reading."""

    def __init__(self) -> None:
        self._scanner = KeyScanner()
        self._found: dict[int, list[StoredQueue]] = {}
        self._rejected: set[tuple[int, bytes]] = set()
        """The keys that hold something other than jobs, whose content is not read again."""

    def run(
        self,
        connection: RedisConnection,
        databases: Sequence[int],
        registered: Sequence[StoredQueue],
        *,
        once: bool,
    ) -> list[StoredQueue]:
        """Return the further queues, and those ``registered`` ones that have further keys."""
        calls = SCANS_PER_SINGLE_RUN if once else SCANS_PER_SEARCH
        for database in databases:
            connection.call("SELECT", database)
            own = [queue for queue in registered if queue.database == database]
            found = [*self._found.get(database, ()), *_with_priorities(connection, own)]
            for pattern in MARKER_PATTERNS:
                keys = self._scanner.keys(connection, database, "MATCH", pattern, calls=calls)
                found += filter(None, (marked_queue(database, key) for key in keys))
            found += self._by_content(connection, database, [*own, *found], calls)
            names = {queue.identity for queue in found}
            queues = merged([*(queue for queue in own if queue.identity in names), *found])
            self._found[database] = list(_existing(connection, queues[:MAX_FOUND]))
        return [queue for database in databases for queue in self._found[database]]

    def _by_content(
        self, connection: RedisConnection, database: int, known: Sequence[StoredQueue], calls: int
    ) -> Iterator[StoredQueue]:
        counted = {key for queue in known for key in (*queue.keys, *queue.sorted_keys)}
        scan, candidates = self._scanner.keys, dict[bytes, bool]()
        with suppress(StoreError):  # Redis 5 has no filter for the type.
            candidates |= dict.fromkeys(
                scan(connection, database, "TYPE", "list", calls=calls), False
            )
        ranked = scan(connection, database, "MATCH", b"*:prioritized", calls=calls)
        candidates |= dict.fromkeys(ranked, True)
        new = (
            it for it in candidates if it not in counted and (database, it) not in self._rejected
        )
        if len(self._rejected) >= MAX_REJECTED:
            self._rejected.clear()
        # An application's own lists usually have an id in their names, and so longer ones.
        for key in sorted(new, key=len)[:MAX_FOUND]:
            try:
                if entry := _first_entry(connection, key, is_sorted=candidates[key]):
                    if queue := _queue_of(connection, database, key, entry):
                        yield queue
                    else:
                        self._rejected.add((database, key))
            except StoreError as error:
                if not (isinstance(error, AccessDeniedError) or error.code == "WRONGTYPE"):
                    raise
                self._rejected.add((database, key))


def _first_entry(connection: RedisConnection, key: bytes, *, is_sorted: bool) -> bytes:
    if is_sorted:
        return b"".join(connection.call("ZRANGE", key, 0, 0))
    return connection.call("LINDEX", key, 0) or b""


def _queue_of(
    connection: RedisConnection, database: int, key: bytes, entry: bytes
) -> StoredQueue | None:
    """Return the queue of a key, if its entry is a job or the id of a job that is stored beside it."""
    if (route := celery_route(entry)) is not None:
        return celery_queue(database, key, route.encode())
    if len(entry) > MAX_ID_BYTES:
        return None
    if (queue := bull_queue(database, key)) is not None:
        fields = connection.call("HMGET", queue.prefix + entry, "timestamp", "data")
        return queue if all(fields) else None
    queue = dramatiq_queue(database, key)
    return queue if queue and connection.call("HSTRLEN", key + b".msgs", entry) else None


def _with_priorities(
    connection: RedisConnection, registered: Sequence[StoredQueue]
) -> Iterator[StoredQueue]:
    """Yield the Celery queues with jobs at further priorities. A scan of many keys finds those late."""
    for queue in registered:
        if queue.system == CELERY:
            keys = [key for key in celery_priority_keys(queue) if key not in queue.keys]
            lengths = zip(keys, connection.pipeline([("LLEN", key) for key in keys]), strict=True)
            if used := tuple(key for key, count in lengths if isinstance(count, int) and count):
                yield replace(queue, keys=used)


def _existing(connection: RedisConnection, queues: Sequence[StoredQueue]) -> Iterator[StoredQueue]:
    """Leave out the removed queues of Bull, which otherwise keeps its counter of job ids."""
    for queue in queues:
        if queue.system == HUEY and queue.keys:
            (reply,) = connection.pipeline([("LLEN", queue.keys[0])])
            # With priorities, Huey has a sorted set under the same name.
            is_sorted = isinstance(reply, StoreError) and reply.code == "WRONGTYPE"
            yield replace(queue, keys=(), sorted_keys=queue.keys) if is_sorted else queue
        elif queue.system != BULL or connection.pipeline([("EXISTS", queue.prefix + b"id")]) == [1]:
            yield queue
