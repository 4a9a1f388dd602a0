"""The role of a database server: primary, replica or pooler. No I/O."""

from collections.abc import Iterable
from enum import StrEnum

import msgspec


class Role(StrEnum):
    """What a server does in its database cluster."""

    PRIMARY = "primary"
    REPLICA = "replica"
    POOLER = "pooler"


class StoreRole(msgspec.Struct, frozen=True, omit_defaults=True):
    """The role that a service had when it could last be read."""

    service: str
    role: str
    """A value of ``Role``. A later release may add others."""
    cluster: str = ""
    """PostgreSQL's system identifier, which a primary shares with its physical replicas."""
    upstream: str = ""
    """The ``HOST:PORT`` from which a replica streams. It is untrusted text."""


def primaries_of(replica: StoreRole, roles: Iterable[StoreRole]) -> list[str]:
    """Return the services among ``roles`` that are a primary in the cluster of ``replica``."""
    if replica.role != Role.REPLICA or not replica.cluster:
        return []
    return [it.service for it in roles if it.role == Role.PRIMARY and it.cluster == replica.cluster]
