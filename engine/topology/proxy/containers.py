"""What the map and the proxies' configurations need to know about containers."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.topology.proxy.directives import Container
from engine.topology.proxy.files import ConfigFiles
from engine.topology.proxy.model import Address

TIMEOUT_S = 3.0
"""The limit for all requests of one listing."""
Listing = Callable[[str, float], list[Container] | str]
"""Returns the containers at an endpoint before a deadline, or why they cannot be listed."""


class ContainerAddresses(NamedTuple):
    """How others reach the containers of one service."""

    host_names: frozenset[str]
    networks: frozenset[str]
    published: frozenset[Address]


class ContainerReader(NamedTuple):
    """The questions that a container platform answers. Deadlines are from ``time.monotonic``."""

    listing: Callable[[Callable[[str], Path], str], Listing]
    """Takes the resolver of a proxy's paths, and the start of the labels that configure the proxy."""
    addresses: Callable[[str, float], ContainerAddresses]
    """Describes one container before a deadline, or raises ``OSError``, ``Malformed`` or ``ValueError``."""


CONTAINER_READERS = ExtensionPoint[ContainerReader]("container_reader")


class ContainerList:
    """The containers that one configuration refers to."""

    def __init__(self, files: ConfigFiles, label_prefix: str = "") -> None:
        """Report problems to ``files``. The labels that configure the proxy start with ``label_prefix``."""
        self._files, self._label_prefix = files, label_prefix
        self._seen: dict[str, list[Container] | str] = {}
        self._listings: list[Listing] = []

    def read(self, endpoint: str) -> list[Container]:
        """Return all containers at a proxy's ``endpoint``, or record why that failed."""
        found = self._seen[endpoint] = self._list(endpoint)
        if isinstance(found, str):
            self._files.problems.append(f"The labels of the containers cannot be read: {found}.")
            return []
        return found

    def is_current(self) -> bool:
        """Check whether the containers that were read are unchanged."""
        return all(self._list(endpoint) == it for endpoint, it in self._seen.items())

    def _list(self, endpoint: str) -> list[Container] | str:
        self._listings = self._listings or [
            it.listing(self._files.resolve, self._label_prefix)
            for it in CONTAINER_READERS.all.values()
        ]
        deadline, reason = time.monotonic() + TIMEOUT_S, ""
        for listing in self._listings:
            if not isinstance(found := listing(endpoint, deadline), str):
                return found
            reason = reason or found
        return reason
