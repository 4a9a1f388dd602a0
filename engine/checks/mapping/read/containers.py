"""Asks the container platforms for the host names and the published ports of containers."""

import time
from collections.abc import Iterable
from contextlib import suppress

from engine.core.codec import Malformed
from engine.topology.proxy.containers import CONTAINER_READERS, TIMEOUT_S, ContainerAddresses


def read_container_addresses(ids: Iterable[str]) -> ContainerAddresses:
    """Return the addresses of the containers that a platform describes."""
    found, deadline_s = list[ContainerAddresses](), time.monotonic() + TIMEOUT_S
    for container in ids:
        for reader in CONTAINER_READERS.all.values():
            with suppress(OSError, Malformed, ValueError):
                found.append(reader.addresses(container, deadline_s))
                break
    return ContainerAddresses(
        frozenset(name for it in found for name in it.host_names),
        frozenset(name for it in found for name in it.networks),
        frozenset(address for it in found for address in it.published),
    )
