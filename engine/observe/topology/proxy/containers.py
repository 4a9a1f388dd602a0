"""What the map and the proxies' configurations need to know about containers."""

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.host import clock
from engine.observe.topology.proxy.container_records import HOST_NETWORK, ContainerRecord
from engine.observe.topology.proxy.directives import Container
from engine.observe.topology.proxy.files import ConfigFiles

RETIRED_S = 7 * 86_400
"""A container that has not run for this long no longer asks for a route."""
TIMEOUT_S = 3.0
"""The limit for each request to a platform."""


class ContainerReader(NamedTuple):
    """The questions that a container platform answers, with the records or why it has none."""

    at_endpoint: Callable[[str, Callable[[str], Path]], list[ContainerRecord] | str]
    """Takes the endpoint in a proxy's settings, and the resolver of that proxy's paths."""
    local: Callable[[bool], list[ContainerRecord] | str]
    """Takes whether the processes and the health of unchanged containers must be current too."""


CONTAINER_READERS = ExtensionPoint[ContainerReader]("container_reader")


def read_containers(*, is_fresh: bool = False) -> tuple[ContainerRecord, ...]:
    """Return the containers of this machine, or none if their platform does not respond."""
    answers = (it.local(is_fresh) for it in CONTAINER_READERS.all.values())
    return tuple(record for it in answers if not isinstance(it, str) for record in it)


def _is_retired(record: ContainerRecord) -> bool:
    return (
        record.id != ""
        and not record.is_running
        and clock.time_s() - RETIRED_S > record.finished_s > 0
    )


def _labelled(record: ContainerRecord, records: list[ContainerRecord]) -> Container:
    """Return the part of a record on which a proxy's configuration depends."""
    owners = (
        it for it in records if record.network_owner and record.network_owner in (it.id, it.name)
    )
    addresses = {
        name: it.address or "127.0.0.1"
        for name, it in next(owners, record).networks.items()
        if record.is_running and (it.address or name == HOST_NETWORK)
    }
    return Container(
        record.name, record.labels, addresses, record.ports, record.image, record.former_labels
    )


class ContainerList:
    """The containers that one configuration refers to."""

    def __init__(self, files: ConfigFiles) -> None:
        """Report problems to ``files``."""
        self._files = files
        self._seen: dict[str, list[Container] | str] = {}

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
        reason = ""
        for reader in CONTAINER_READERS.all.values():
            if not isinstance(found := reader.at_endpoint(endpoint, self._files.resolve), str):
                return [_labelled(it, found) for it in found if not _is_retired(it)]
            reason = reason or found
        return reason
