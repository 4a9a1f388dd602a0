"""The fleet's port assignments, chosen once at startup and unchanged by service restarts."""

import secrets
import socket
from collections.abc import Collection
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.observe.fleet.manifest import CallSpec, Manifest

LOOPBACK = "127.0.0.1"
DATABASE = "shop"
"""Name of the database and of its user."""
MAX_INSTANCES = 3
"""Maximum number of instances per service, limited by the machine's capacity."""


class Wiring(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The ports of all services and links, and the PostgreSQL and Redis passwords.

    Because of the passwords, its file has mode 0600.
    """

    services: dict[str, int]
    """The port of each service."""
    links: dict[str, int]
    """The proxy port of each link, keyed by ``caller->callee``."""
    standby: dict[str, int]
    """The proxy port of each link's standby route, for use when the primary route fails."""
    calls: tuple[CallSpec, ...]
    status: int
    """Port of the orchestrator's read-only status endpoint."""
    proxy: int
    """Port of the proxies' own metrics."""
    toxics: int
    """Port of the proxies' Toxiproxy-compatible control API."""
    postgres_password: str
    redis_password: str
    more: dict[str, tuple[int, ...]] = {}
    """The ports of the additional instances, for services that can be scaled."""

    def link(self, caller: str, callee: str, standby: Collection[str] = ()) -> int:
        """Return the proxy port through which ``caller`` reaches ``callee``.

        This is the standby route's port if ``callee`` is listed in ``standby``.
        """
        ports = self.standby if callee in standby else self.links
        return ports[link_name(caller, callee)]

    def port(self, service: str, number: int) -> int:
        """Return the port of the given replica of a service. Replicas are numbered from 1."""
        return self.services[service] if number == 1 else self.more[service][number - 2]


def link_name(caller: str, callee: str) -> str:
    """Return the canonical name of a link."""
    return f"{caller}->{callee}"


def proxy_name(caller: str, callee: str, *, standby: bool = False) -> str:
    """Return the name of the proxy on a link's primary or standby route."""
    name = link_name(caller, callee)
    return f"{name} (standby)" if standby else name


class ReservedPorts:
    """Reserves free ports until this object is closed.

    Each port is held by a socket that is bound but not listening. The service can bind the same
    port, because both set SO_REUSEADDR, while the kernel assigns it to no other process.
    Connections are correctly refused while the service is down.
    """

    def __init__(self) -> None:
        self._sockets: list[socket.socket] = []

    def take(self) -> int:
        """Reserve a free port and return its number."""
        held = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        # Lets a service's new release listen before the old one has stopped.
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        held.bind((LOOPBACK, 0))
        self._sockets.append(held)
        return int(held.getsockname()[1])

    def close(self) -> None:
        """Release all reserved ports."""
        for held in self._sockets:
            held.close()
        self._sockets.clear()


def build_wiring(manifest: Manifest, ports: ReservedPorts) -> Wiring:
    """Assign ports to the services and links in ``manifest``, and generate new passwords."""
    return Wiring(
        services={service.name: ports.take() for service in manifest.service},
        more={
            service.name: tuple(ports.take() for _ in range(MAX_INSTANCES - 1))
            for service in manifest.service
            if service.kind == "http"
        },
        links={link_name(call.caller, call.callee): ports.take() for call in manifest.call},
        standby={link_name(call.caller, call.callee): ports.take() for call in manifest.call},
        calls=manifest.call,
        status=ports.take(),
        proxy=ports.take(),
        toxics=ports.take(),
        postgres_password=secrets.token_hex(16),
        redis_password=secrets.token_hex(16),
    )


def wiring_path(fleet: Path) -> Path:
    """Return the path of the file that holds the demo shop's ports and passwords."""
    return fleet / "wiring.json"


def read_wiring(path: Path) -> Wiring:
    """Read the ports and passwords of a running demo shop from ``path``.

    Raises:
        Malformed: The file is missing or invalid.
    """
    try:
        return msgspec.json.decode(path.read_bytes(), type=Wiring)
    except OSError as error:
        raise Malformed(
            f"cannot read the port assignments in {path}: {error.strerror}; check that the "
            "fleet is running"
        ) from None
    except msgspec.DecodeError as error:
        raise Malformed(f"{path}: {error}; restart the fleet") from None
