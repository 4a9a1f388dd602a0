"""Finds the external data stores that have no monitoring account. No I/O."""

from collections.abc import Iterable

from engine.observe.checks.datastores.profile import PROFILES
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType, split_address

ACCOUNT_GUIDE = "docs/how-to/datastores.md"


def is_sql(kind: str) -> bool:
    """Check whether a kind of dependency is an SQL server."""
    return kind in PROFILES.all and PROFILES.all[kind].is_sql


def lacks_account(name: str, kind: str, configured: Iterable[DatastoreConfig]) -> bool:
    """Check whether the dependency ``name`` is a supported store that no settings table names."""
    host, _, port = name.rpartition(":")
    addresses = (it.address for it in configured if it.address and not it.address.startswith("/"))
    covering = {(host.strip("[]"), int(port)), (host.strip("[]"), 0)} if port.isdecimal() else set()
    return kind in tuple(StoreType) and covering.isdisjoint(map(split_address, addresses))


def what_is_off(kind: str) -> str:
    """Return what is lost without a monitoring account in a kind of store."""
    if is_sql(kind):
        return "its locks, slow queries and connection use are not seen, and no fix can end a blocking session"
    return "its memory, clients and queues are not seen"
