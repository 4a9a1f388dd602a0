"""The commands and the permissions that the checks of several stores name for each store. No I/O.

This is apart from ``profile.py``, because the agents must not load a store's collectors.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import ClassVar

from engine.core.integrations import ExtensionPoint

Arguments = tuple[str, ...]
"""The arguments of a store's own client."""


class StoreView(Enum):
    """Something that a suggested command shows."""

    CLIENTS = auto()
    SESSIONS = auto()
    """All sessions, with the oldest transaction first if the store can sort them."""
    OPEN_TRANSACTIONS = auto()
    PREPARED_TRANSACTIONS = auto()
    LOCKS = auto()
    ROLE = auto()
    """Whether the server is a primary or a replica."""
    UPSTREAM = auto()
    """The replication from the view of a replica."""
    REPLICAS = auto()


class StoreReading(Enum):
    """Something for which the monitoring account needs a permission."""

    SESSIONS = auto()
    CLIENTS = auto()
    """The connections of a store that has no sessions."""
    KEYS = auto()
    REPLICATION = auto()
    QUEUES = auto()


class StoreAdvice:
    """One store's commands and permissions. Without a command, a finding suggests the bare client."""

    rank: ClassVar[int] = 50
    """The store's position in a list of permissions."""
    permissions: ClassVar[Mapping[StoreReading, tuple[str, ...]]] = {}
    """One phrase, with the product's name, for each variant of the store."""
    views: ClassVar[Mapping[StoreView, Arguments]] = {}

    def session(self, number: int) -> Arguments:
        """Return the arguments that show one session."""
        return ()

    def keys(self, database: str) -> Arguments:
        """Return the arguments that show the generated keys with the highest values."""
        return ()

    def read_only(self, setting: str, *, is_global: bool) -> Arguments:
        """Return the arguments that show a setting that rejects writes."""
        return ()

    def ending_statement(self, sessions: Sequence[int], *, is_rds: bool) -> str:
        """Return the statement with which an administrator ends sessions."""
        return ""


STORE_ADVICE = ExtensionPoint[StoreAdvice]("advice")


def permission_for(reading: StoreReading) -> str:
    """Return the permissions of all stores for ``reading`` as one phrase."""
    stores = sorted(STORE_ADVICE.all.values(), key=lambda it: it.rank)
    *others, last = (phrase for it in stores for phrase in it.permissions.get(reading, ()))
    return f"{', '.join(others)}, or {last}" if others else last
