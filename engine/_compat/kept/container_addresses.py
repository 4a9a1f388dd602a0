"""What ``engine.checks.mapping.read.containers`` offered."""

from collections.abc import Iterable
from typing import NamedTuple

from engine.topology.proxy.containers import read_containers
from engine.topology.proxy.model import Address


class ContainerAddresses(NamedTuple):
    """How others reach the containers of one service."""

    host_names: frozenset[str]
    networks: frozenset[str]
    published: frozenset[Address]


def read_container_addresses(ids: Iterable[str]) -> ContainerAddresses:
    """Return the addresses of the containers with these ids or names."""
    wanted = tuple(ids)
    found = [
        it
        for it in (read_containers() if wanted else ())
        if it.name in wanted or it.id.startswith(wanted)
    ]
    return ContainerAddresses(
        frozenset(name for it in found for name in it.names),
        frozenset(name for it in found for name in it.networks),
        frozenset(address for it in found for address in it.published),
    )
