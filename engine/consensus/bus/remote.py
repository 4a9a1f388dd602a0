"""Bus access from other machines: each server has a separate TLS port, and each client has a key.

Processes on the engine's machine use passwords, which are not accepted remotely. If other machines
also run servers, all servers form one cluster, and a client fails over to the next one.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.core.types import EnrolledRole

MAX_BYTES = 4 << 20
ALL_INTERFACES = "0.0.0.0"  # noqa: S104 -- where a router or a container stands before us
CLUSTER = "swarm"
"""Name of the NATS cluster."""


class RemoteBusMember(msgspec.Struct, frozen=True):
    """A client that may connect from another machine."""

    key: str
    """The client's public bus key."""
    post: EnrolledRole | None = None
    """The client's role, or None for an agent."""


class RemoteBusServer(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The public addresses and the certificate of one bus server."""

    callers: str
    """The ``HOST:PORT`` to which the swarm's processes connect."""
    servers: str
    """The ``HOST:PORT`` to which the other servers connect."""
    certificate: str
    """The PEM certificate by which clients and other servers verify this server."""


class RemoteBusConfig(msgspec.Struct, frozen=True, omit_defaults=True):
    """Configuration of remote bus access. With no servers, remote access is off."""

    servers: tuple[RemoteBusServer, ...] = ()
    """The servers, starting with the engine's own."""
    members: Mapping[str, RemoteBusMember] = {}
    password: str = ""
    """The password with which the servers authenticate to each other."""

    @property
    def urls(self) -> tuple[str, ...]:
        """The URLs to which clients connect."""
        return tuple(f"wss://{it.callers}" for it in self.servers)

    @property
    def certificates(self) -> str:
        """The certificates of all servers as one PEM text."""
        return "".join(it.certificate for it in self.servers)


def read_remote_bus(paths: DataPaths) -> RemoteBusConfig:
    """Return the remote bus configuration in the data directory, or an empty one if it is unreadable."""
    try:
        data = read_bounded_bytes(paths.bus / "far.json", MAX_BYTES, "restart the engine")
        return msgspec.json.decode(data, type=RemoteBusConfig)
    except OSError, Malformed, msgspec.DecodeError:
        return RemoteBusConfig()


def write_remote_bus(paths: DataPaths, far: RemoteBusConfig) -> None:
    """Save the configuration of remote bus access, and write the certificates for the NATS server."""
    replace_file(paths.bus / "far.json", msgspec.json.encode(far), mode=PRIVATE)
    replace_file(paths.bus / "servers.pem", far.certificates)


def remote_config_sections(
    paths: DataPaths,
    far: RemoteBusConfig,
    own: RemoteBusServer | None,
    files: tuple[str, str],
    is_here: Callable[[str], bool],
) -> Mapping[str, Any]:
    """Return the sections of the NATS configuration that let other machines reach this server.

    Args:
        paths: The data directory of the instance or node that runs the server.
        far: The remote bus configuration.
        own: This server, or None if it is not reachable remotely.
        files: The paths of the server's certificate and key.
        is_here: Checks whether a host is a local address. If not, the server listens on all addresses.
    """
    if own is None:
        return {}
    certificate, key = files
    tls = {"cert_file": certificate, "key_file": key}
    parts: dict[str, Any] = {"websocket": {**_address(own.callers, is_here), "tls": tls}}
    others = [it.servers for it in far.servers if it.servers != own.servers]
    if others:
        parts["cluster"] = {
            "name": CLUSTER,
            **_address(own.servers, is_here),
            "tls": {**tls, "ca_file": str(paths.bus / "servers.pem"), "verify": True, "timeout": 5},
            "authorization": {"user": CLUSTER, "password": far.password, "timeout": 5},
            "routes": [*_routes(others, far.password)],
            "no_advertise": True,
        }
    return parts


def _address(text: str, is_here: Callable[[str], bool]) -> Mapping[str, Any]:
    host, _, port = text.rpartition(":")
    host = host.strip("[]")
    return {"host": host if is_here(host) else ALL_INTERFACES, "port": int(port)}


def _routes(addresses: Iterable[str], password: str) -> Iterable[str]:
    return (f"nats-route://{CLUSTER}:{password}@{it}" for it in addresses)
