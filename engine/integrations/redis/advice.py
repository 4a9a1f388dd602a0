"""The commands and permissions of Redis in the checks that several stores share. No I/O."""

from collections.abc import Mapping
from typing import ClassVar

from engine.observe.checks.datastores.advice import Arguments, StoreAdvice, StoreReading, StoreView


class RedisAdvice(StoreAdvice):
    """The commands are for redis-cli and valkey-cli."""

    rank = 20
    permissions: ClassVar[Mapping[StoreReading, tuple[str, ...]]] = {
        StoreReading.CLIENTS: ("the commands INFO and CLIENT LIST in Redis",),
        StoreReading.QUEUES: (
            "a Redis user that may run SCAN, SCARD, SMEMBERS, LLEN, LINDEX and CLIENT LIST",
        ),
    }
    views: ClassVar[Mapping[StoreView, Arguments]] = {
        StoreView.CLIENTS: ("client", "list"),
        StoreView.ROLE: ("info", "replication"),
        StoreView.UPSTREAM: ("info", "replication"),
        StoreView.REPLICAS: ("info", "replication"),
    }


ADVICE = RedisAdvice()
