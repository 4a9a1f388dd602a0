"""Reads the labels and addresses of containers, with read-only requests to Docker's socket."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar
from urllib.parse import quote

import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.host.files import real_path
from engine.host.identity import own_variable
from engine.host.readings import reading
from engine.integrations.docker import client
from engine.topology.proxy.containers import TIMEOUT_S, ContainerAddresses, ContainerReader
from engine.topology.proxy.directives import Container
from engine.topology.proxy.model import Address

DOCKER_SOCKET = "/var/run/docker.sock"
MAX_RESPONSE_BYTES, MAX_VALUES = 16 << 20, 1_000_000
_SOCKET_PROXY = re.compile(r"(?:tcp|http)://(?:[\w-]+|127\.0\.0\.1):\d+/?")
T = TypeVar("T")


class _Network(msgspec.Struct, rename="pascal"):
    address: str = msgspec.field(default="", name="IPAddress")
    aliases: list[str] | None = None


class _Binding(msgspec.Struct, rename="pascal"):
    host_ip: str
    host_port: str


class _NetworkSettings(msgspec.Struct, rename="pascal"):
    networks: dict[str, _Network] | None = None
    ports: dict[str, list[_Binding] | None] | None = None


class _Config(msgspec.Struct, rename="pascal"):
    exposed_ports: dict[str, object] | None = None


class _Port(msgspec.Struct, rename="pascal"):
    private_port: int = 0


class _Listed(msgspec.Struct, rename="pascal"):
    id: str
    state: str
    names: list[str] | None = None
    labels: dict[str, str] | None = None
    ports: list[_Port] | None = None
    network_settings: _NetworkSettings | None = None


class _Inspected(msgspec.Struct, rename="pascal"):
    """The part of a description without the container's variables, which may hold passwords."""

    name: str = ""
    config: _Config | None = None
    network_settings: _NetworkSettings | None = None


class _Listing:
    """Lists the containers again and again, and asks only once for the ports of a stopped one."""

    def __init__(self, resolve: Callable[[str], Path], label_prefix: str) -> None:
        self._resolve, self._label_prefix = resolve, label_prefix
        self._exposed: dict[str, list[int]] = {}

    def __call__(self, endpoint: str, deadline: float) -> list[Container] | str:
        try:
            if _SOCKET_PROXY.fullmatch(endpoint):  # It stands for this machine's daemon.
                path = Path(real_path(DOCKER_SOCKET))
            else:
                path = self._resolve(endpoint.removeprefix("unix://") or DOCKER_SOCKET)
            # The proxy's user chooses the path, and must not direct root to another kind of server.
            if path.name not in ("docker.sock", "podman.sock"):
                return "the endpoint is not a local docker.sock or podman.sock"
            listed = sorted(_list(path, deadline), key=lambda it: it.id)
            return [self._container(it, path, deadline) for it in listed]
        except OSError as error:
            return error.strerror or "Docker does not respond"
        except (Malformed, ValueError):
            return "Docker's response is invalid"

    def _container(self, listed: _Listed, path: Path, deadline: float) -> Container:
        labels, ports = listed.labels or {}, [it.private_port for it in listed.ports or ()]
        if not ports and any(it.startswith(self._label_prefix) for it in labels):
            if listed.id not in self._exposed:  # The list has no ports for a stopped container.
                config = _inspect(path, listed.id, deadline).config or _Config()
                self._exposed[listed.id] = [
                    int(it.partition("/")[0]) for it in config.exposed_ports or ()
                ]
            ports = self._exposed[listed.id]
        networks = (listed.network_settings or _NetworkSettings()).networks or {}
        addresses = {
            name: it.address or "127.0.0.1"
            for name, it in networks.items()
            if listed.state in ("running", "paused") and (it.address or name == "host")
        }
        return Container(
            min(listed.names or [""], key=len).lstrip("/"), labels, addresses, frozenset(ports)
        )


def _addresses(container: str, deadline: float) -> ContainerAddresses:
    path = real_path(own_variable("DOCKER_HOST", DOCKER_SOCKET).removeprefix("unix://"))
    found = _inspect(Path(path), container, deadline)
    settings = found.network_settings or _NetworkSettings()
    networks = settings.networks or {}
    names = (found.name.lstrip("/"), *(at for it in networks.values() for at in it.aliases or ()))
    published = (
        Address(it.host_ip, int(it.host_port))
        for port, bound in (settings.ports or {}).items()
        for it in bound or ()
        if port.endswith("/tcp")
    )
    return ContainerAddresses(
        frozenset(it.lower() for it in names if it), frozenset(networks), frozenset(published)
    )


@reading("docker.labelled_containers", classes=(Malformed,))
def _list(path: Path, deadline: float) -> list[_Listed]:
    return ask_docker(path, "/containers/json?all=1", list[_Listed], deadline)


@reading("docker.container_addresses", classes=(Malformed,))
def _inspect(path: Path, container: str, deadline: float) -> _Inspected:
    return ask_docker(path, f"/containers/{quote(container, safe='')}/json", _Inspected, deadline)


def ask_docker(path: Path, target: str, kind: type[T], deadline: float) -> T:
    """Send a GET request to the socket at ``path``, which must not be a link, and decode the response."""
    body = client.get_pinned(path, target, MAX_RESPONSE_BYTES, TIMEOUT_S, deadline)
    return bounded_json.read(body, kind, MAX_VALUES)


CONTAINER_READER = ContainerReader(_Listing, _addresses)
