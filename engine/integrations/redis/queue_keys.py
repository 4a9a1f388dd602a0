"""The keys under which each queue system keeps its jobs in Redis. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence

import msgspec
from msgspec.structs import replace

from engine.observe.checks.datastores.consumers import BULL, CELERY, DRAMATIQ, HUEY, RQ, SIDEKIQ

MAX_LISTS = 20
"""The lists that are counted for one queue."""
_CELERY_BINDING = b"_kombu.binding."
_CELERY_SEPARATOR = b"\x06\x16"
_USUAL_PRIORITIES, _ALL_PRIORITIES = (3, 6, 9), range(1, 10)
_BINDINGS = (re.compile(rb"(.+?)(.{1,8}?)\2(\1)"), re.compile(rb"(.*?)([^\w.-]{1,8}?)\2(.+)"))
"""A routing key, which is usually the queue's name, an empty pattern and that name, between separators."""
_MAX_KEY_BYTES = 300
USUAL_REGISTRIES = (b"queues", b"rq:queues", _CELERY_BINDING + b"celery")
REGISTRY_PATTERNS = (b"*:queues", b"*" + _CELERY_BINDING + b"*")
MARKER_PATTERNS = (b"*bull*:id", b"huey.redis.*", b"dramatiq*.msgs")
"""The keys that reveal a queue with a default name, also while it is empty."""
_BULL = re.compile(rb"(.{1,100}:([^:]{1,100}):)(?:id|wait|paused|prioritized)")
_BULL_MARKER = re.compile(rb".{0,100}bull(?:mq)?}?:[^:]{1,100}:id")
_HUEY = re.compile(rb"huey\.redis\.([\w.-]{1,100})")
_DRAMATIQ = re.compile(rb"([\w:.-]{1,100}:)([\w.-]{1,100}?)(?:\.[DX]Q)?")


class StoredQueue(msgspec.Struct, frozen=True, order=True):
    """Where one queue is stored."""

    database: int
    system: str
    name: str
    keys: tuple[bytes, ...]
    """The queue's lists, one for each priority."""
    prefix: bytes = b""
    plain_name: str = ""
    """The name by which its workers know it."""
    sorted_keys: tuple[bytes, ...] = ()
    """Its sorted sets, in which the next job has the lowest score."""
    separator: bytes = _CELERY_SEPARATOR
    """What Celery puts between a queue's name and a priority."""

    @property
    def identity(self) -> tuple[int, str, str, bytes]:
        """What stays the same when further keys are found."""
        return self.database, self.system, self.name, self.prefix

    @property
    def oldest_index(self) -> int:
        """The end of a list at which jobs are taken."""
        return 0 if self.system in (RQ, DRAMATIQ) else -1

    @property
    def label(self) -> str:
        """The name that people see."""
        return f"{self.name} (database {self.database})" if self.database else self.name


def marked_queue(database: int, key: bytes) -> StoredQueue | None:
    """Return the queue that a key of ``MARKER_PATTERNS`` reveals, if it has the right form."""
    if found := _HUEY.fullmatch(key):
        return StoredQueue(database, HUEY, name := found[1].decode(), (key,), b"", name)
    if key.endswith(b".msgs"):
        return dramatiq_queue(database, key.removesuffix(b".msgs"))
    return bull_queue(database, key) if _BULL_MARKER.fullmatch(key) else None


def bull_queue(database: int, key: bytes) -> StoredQueue | None:
    """Return the queue of Bull or BullMQ to which a key would belong, whatever its prefix is."""
    if (found := _BULL.fullmatch(key)) is None:
        return None
    name, prefix = found[2].decode(errors="replace"), found[1]
    lists = (prefix + b"wait", prefix + b"paused")
    return StoredQueue(database, BULL, name, lists, prefix, name, (prefix + b"prioritized",))


def dramatiq_queue(database: int, key: bytes) -> StoredQueue | None:
    """Return the queue of Dramatiq to which a list would belong, whatever its namespace is."""
    if (found := _DRAMATIQ.fullmatch(key)) is None:
        return None
    name, prefix = found[2].decode(), found[1]
    label = f"{prefix.decode()}{name}".removeprefix("dramatiq:")
    return StoredQueue(database, DRAMATIQ, label, (prefix + found[2],), prefix, name)


def celery_queue(database: int, key: bytes, route: bytes) -> StoredQueue:
    """Return the queue of a list whose job has the routing key ``route``."""
    pattern = rb"(.*?)(" + re.escape(route[:_MAX_KEY_BYTES]) + rb")(?:[\W_]{1,8}\d)?"
    found = re.fullmatch(pattern, key[:_MAX_KEY_BYTES]) if route else None
    prefix, name = found.groups() if found else (b"", key.partition(_CELERY_SEPARATOR)[0])
    return StoredQueue(database, CELERY, _text(prefix + name), (key,), prefix, _text(name))


def celery_priority_keys(queue: StoredQueue) -> list[bytes]:
    """Return the list of each priority that an application can configure for a registered queue."""
    return [b"%b%b%d" % (queue.keys[0], queue.separator, it) for it in _ALL_PRIORITIES]


def merged(queues: Iterable[StoredQueue]) -> list[StoredQueue]:
    """Return each queue once, with the lists of all its occurrences."""
    found: dict[object, StoredQueue] = {}
    for queue in queues:
        first = found.setdefault(queue.identity, queue)
        keys = (key for key in (*first.keys, *queue.keys) if key not in first.sorted_keys)
        found[queue.identity] = replace(first, keys=tuple(dict.fromkeys(keys))[:MAX_LISTS])
    return sorted(found.values())


def registered_queues(
    database: int, registry: bytes, members: Sequence[bytes]
) -> Iterator[StoredQueue]:
    """Yield the job queues that are listed in a Redis set. The set's key may start with an application's prefix."""
    for member in members:
        separator = _CELERY_SEPARATOR
        if _CELERY_BINDING in registry:
            system, prefix = CELERY, registry.partition(_CELERY_BINDING)[0]
            separator, name = _split_binding(member)
            steps = (b"%b%d" % (separator, it) for it in _USUAL_PRIORITIES)
            keys = tuple(prefix + name + it for it in (b"", *steps))
        elif registry.endswith(b"rq:queues"):
            system, prefix, name = RQ, b"", member.removeprefix(b"rq:queue:")
            keys = (member,)
        elif registry.endswith(b"resque:queues"):
            continue  # Resque uses Sidekiq's key names, but takes jobs from the other end.
        else:
            system, prefix, name = SIDEKIQ, registry.removesuffix(b"queues"), member
            keys = (prefix + b"queue:" + name,)
        whole, plain = _text(prefix + name), _text(name)
        yield StoredQueue(database, system, whole, keys, prefix, plain, separator=separator)


def _split_binding(member: bytes) -> tuple[bytes, bytes]:
    """Return the separator and the queue's name in one of Celery's bindings."""
    if _CELERY_SEPARATOR not in member and len(member) <= _MAX_KEY_BYTES:
        for pattern in _BINDINGS:
            if found := pattern.fullmatch(member):
                return found[2], found[3]
    return _CELERY_SEPARATOR, member.rpartition(_CELERY_SEPARATOR)[2]


def _text(name: bytes) -> str:
    return name[:100].decode(errors="replace")
