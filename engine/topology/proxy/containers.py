"""Lists the containers whose labels a proxy reads, with read-only requests to Docker's socket."""

import errno
import os
import re
import time
from pathlib import Path
from typing import TypeVar
from urllib.parse import quote

import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.host.effects import ConnectionTest
from engine.host.local import HOST, Endpoint
from engine.topology.proxy.directives import Container
from engine.topology.proxy.files import ConfigFiles

DOCKER_SOCKET = "/var/run/docker.sock"
TIMEOUT_S = 3.0
"""The limit for all requests of one listing."""
MAX_RESPONSE_BYTES, MAX_VALUES = 16 << 20, 1_000_000
_SOCKET_PROXY = re.compile(r"(?:tcp|http)://(?:[\w-]+|127\.0\.0\.1):\d+/?")
T = TypeVar("T")


class _Network(msgspec.Struct):
    address: str = msgspec.field(default="", name="IPAddress")


class _Settings(msgspec.Struct, rename="pascal"):
    networks: dict[str, _Network] | None = None
    exposed_ports: dict[str, object] | None = None


class _Port(msgspec.Struct, rename="pascal"):
    private_port: int = 0


class _Listed(msgspec.Struct, rename="pascal"):
    id: str
    state: str
    names: list[str] | None = None
    labels: dict[str, str] | None = None
    ports: list[_Port] | None = None
    network_settings: _Settings | None = None


class _Inspected(msgspec.Struct, rename="pascal"):
    config: _Settings


class ContainerList:
    """The containers that one configuration refers to."""

    def __init__(self, files: ConfigFiles) -> None:
        self._files = files
        self._seen: dict[str, list[Container] | str] = {}
        self._exposed: dict[str, list[int]] = {}

    def read(self, endpoint: str) -> list[Container]:
        """Return all containers at a proxy's Docker ``endpoint``, or record why that failed."""
        found = self._seen[endpoint] = self._list(endpoint)
        if isinstance(found, str):
            self._files.problems.append(f"The labels of the containers cannot be read: {found}.")
            return []
        return found

    def is_current(self) -> bool:
        """Check whether the containers that were read are unchanged."""
        return all(self._list(endpoint) == it for endpoint, it in self._seen.items())

    def _list(self, endpoint: str) -> list[Container] | str:
        deadline = time.monotonic() + TIMEOUT_S
        try:
            if _SOCKET_PROXY.fullmatch(endpoint):  # It stands for this machine's daemon.
                path = Path(DOCKER_SOCKET).resolve()
            else:
                path = self._files.resolve(endpoint.removeprefix("unix://") or DOCKER_SOCKET)
            # The proxy's user chooses the path, and must not direct root to another kind of server.
            if path.name not in ("docker.sock", "podman.sock"):
                return "the endpoint is not a local docker.sock or podman.sock"
            listed = ask_docker(path, "/containers/json?all=1", list[_Listed], deadline)
            return [
                self._container(it, path, deadline) for it in sorted(listed, key=lambda it: it.id)
            ]
        except OSError as error:
            return error.strerror or "Docker does not respond"
        except (Malformed, ValueError):
            return "Docker's response is invalid"

    def _container(self, listed: _Listed, path: Path, deadline: float) -> Container:
        labels, ports = listed.labels or {}, [it.private_port for it in listed.ports or ()]
        if not ports and any(it.startswith("traefik.") for it in labels):
            if listed.id not in self._exposed:  # The list has no ports for a stopped container.
                config = ask_docker(
                    path, f"/containers/{quote(listed.id, safe='')}/json", _Inspected, deadline
                ).config
                self._exposed[listed.id] = [
                    int(it.partition("/")[0]) for it in config.exposed_ports or ()
                ]
            ports = self._exposed[listed.id]
        networks = (listed.network_settings or _Settings()).networks or {}
        addresses = {
            name: it.address or "127.0.0.1"
            for name, it in networks.items()
            if listed.state in ("running", "paused") and (it.address or name == "host")
        }
        return Container(
            min(listed.names or [""], key=len).lstrip("/"), labels, addresses, frozenset(ports)
        )


def ask_docker(path: Path, target: str, kind: type[T], deadline: float) -> T:
    """Send a GET request to the socket at ``path``, which must not be a link, and decode the response."""
    handle, data = os.open(path, os.O_PATH | os.O_NOFOLLOW), bytearray()
    try:
        endpoint = Endpoint(path=f"/proc/self/fd/{handle}")
        with HOST.connect(ConnectionTest.STATUS_SOCKET, endpoint, TIMEOUT_S) as link:
            link.sendall(f"GET {target} HTTP/1.0\r\nHost: docker\r\n\r\n".encode())
            while part := link.recv(1 << 16):
                data += part
                if len(data) > MAX_RESPONSE_BYTES or time.monotonic() > deadline:
                    raise OSError(errno.EMSGSIZE, "Docker's response is too large or too slow")
    finally:
        os.close(handle)
    return bounded_json.read(bytes(data.partition(b"\r\n\r\n")[2]), kind, MAX_VALUES)
