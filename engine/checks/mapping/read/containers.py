"""Asks Docker for the host names and the published ports of containers."""

import os
import socket
from collections.abc import Iterable
from contextlib import suppress
from http.client import HTTPException, HTTPResponse
from typing import NamedTuple

import msgspec

from engine.topology.proxy.model import Address


class ContainerAddresses(NamedTuple):
    """How others reach the containers of one service."""

    host_names: frozenset[str]
    networks: frozenset[str]
    published: frozenset[Address]


class _Port(msgspec.Struct, rename="pascal"):
    host_ip: str
    host_port: int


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
    for container in ids:
        with suppress(OSError, HTTPException, ValueError):
            found = msgspec.json.decode(
                _get(f"/containers/{container}/json"), type=_Container, strict=False
            )
            names.add(found.name.lstrip("/"))
            for name, network in (found.network_settings.networks or {}).items():
                networks.add(name)
                names.update(network.aliases or ())
            for port, bound in (found.network_settings.ports or {}).items():
                published |= {
                    Address(it.host_ip, it.host_port) for it in bound or () if port.endswith("/tcp")
                }
    return ContainerAddresses(
        frozenset(map(str.lower, names)), frozenset(networks), frozenset(published)
    )


def _get(path: str) -> bytes:
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(2)
        link.connect(os.environ.get("DOCKER_HOST", "/var/run/docker.sock").removeprefix("unix://"))
        link.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        with HTTPResponse(link) as response:
            response.begin()
            return response.read(1 << 20)
