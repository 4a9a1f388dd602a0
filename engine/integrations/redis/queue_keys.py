"""The keys under which each queue system keeps its jobs in Redis. No I/O."""

import re
from collections.abc import Iterator, Sequence

import msgspec

from engine.observe.checks.datastores.consumers import BULL, CELERY, DRAMATIQ, HUEY, RQ, SIDEKIQ

_CELERY_BINDING = b"_kombu.binding."
_CELERY_SEPARATOR = b"\x06\x16"
_CELERY_PRIORITIES = (b"", *(_CELERY_SEPARATOR + it for it in (b"3", b"6", b"9")))
USUAL_REGISTRIES = (b"queues", b"rq:queues", _CELERY_BINDING + b"celery")
REGISTRY_PATTERNS = (b"*:queues", b"*" + _CELERY_BINDING + b"*")
MARKER_PATTERNS = (b"*bull*:id", b"huey.redis.*", b"dramatiq*.msgs")
"""The keys that reveal the queues of systems without a registry."""
_BULL = re.compile(rb"(.{0,100}bull(?:mq)?}?:([^:]{1,100}):)id")
_HUEY = re.compile(rb"huey\.redis\.([\w.-]{1,100})")
_DRAMATIQ = re.compile(rb"(dramatiq[\w:-]{0,100}:)([\w.-]{1,100}?)(?:\.[DX]Q)?\.msgs")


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
    if found := _BULL.fullmatch(key):
        name, prefix = found[2].decode(errors="replace"), found[1]
        return StoredQueue(
            database, BULL, name, (prefix + b"wait", prefix + b"paused"), prefix, name
        )
    if found := _HUEY.fullmatch(key):
        return StoredQueue(database, HUEY, name := found[1].decode(), (key,), b"", name)
    if found := _DRAMATIQ.fullmatch(key):
        name, prefix = found[2].decode(), found[1]
        label = f"{prefix.decode()}{name}".removeprefix("dramatiq:")
        return StoredQueue(database, DRAMATIQ, label, (prefix + found[2],), prefix, name)
    return None


def registered_queues(
    database: int, registry: bytes, members: Sequence[bytes]
) -> Iterator[StoredQueue]:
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
        yield StoredQueue(database, system, whole, keys, prefix, plain)
