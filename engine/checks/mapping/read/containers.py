"""Asks Docker for the host names and the published ports of containers."""

import os
import time
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.core.codec import Malformed
from engine.topology.proxy.containers import DOCKER_SOCKET, TIMEOUT_S, ask_docker
from engine.topology.proxy.model import Address


class ContainerAddresses(NamedTuple):
    """How others reach the containers of one service."""

    host_names: frozenset[str]
    networks: frozenset[str]
    published: frozenset[Address]


class _Port(msgspec.Struct, rename="pascal"):
    host_ip: str
    host_port: str


class _Network(msgspec.Struct, rename="pascal"):
    aliases: list[str] | None = None


class _NetworkSettings(msgspec.Struct, rename="pascal"):
    ports: dict[str, list[_Port] | None] | None = None
    networks: dict[str, _Network] | None = None


class _Container(msgspec.Struct, rename="pascal"):
    name: str
    network_settings: _NetworkSettings


def read_container_addresses(ids: Iterable[str]) -> ContainerAddresses:
    """Return the addresses of the containers that Docker describes."""
    names, networks, published = set[str](), set[str](), set[Address]()
    path = Path(os.environ.get("DOCKER_HOST", DOCKER_SOCKET).removeprefix("unix://"))
    deadline_s = time.monotonic() + TIMEOUT_S
    for container in ids:
        with suppress(OSError, Malformed, ValueError):
            found = ask_docker(
                path.resolve(), f"/containers/{container}/json", _Container, deadline_s
            )
            names.add(found.name.lstrip("/"))
            for name, network in (found.network_settings.networks or {}).items():
                networks.add(name)
                names.update(network.aliases or ())
            for port, bound in (found.network_settings.ports or {}).items():
                published |= {
                    Address(it.host_ip, int(it.host_port))
                    for it in bound or ()
                    if port.endswith("/tcp")
                }
    return ContainerAddresses(
        frozenset(map(str.lower, names)), frozenset(networks), frozenset(published)
    )
