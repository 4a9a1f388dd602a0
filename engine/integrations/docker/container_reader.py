"""Reads the record of each container, with read-only requests to Docker's socket."""

import errno
import os
import re
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

import msgspec
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.integrations.docker import client
from engine.integrations.docker.compose_files import DefinedService, defined_services
from engine.integrations.docker.pins import CONFIG_FILES_LABEL, ENV_FILE_LABEL, WORKING_DIR_LABEL
from engine.integrations.docker.records import ContainerVariables, missing_record, record_of
from engine.integrations.docker.state import (
    EXIT_EVENTS,
    ONE_OFF,
    PROJECT,
    SERVICE,
    ContainerExit,
    DockerContainer,
    parse_events,
    parse_exit_events,
    unix_ms,
)
from engine.integrations.docker.unused_volumes import find_unused_volume
from engine.observe.host import clock
from engine.observe.host.files import real_path, regular_text
from engine.observe.host.identity import own_variable
from engine.observe.host.processes import proc_text
from engine.observe.host.readings import reading
from engine.observe.topology.proxy import containers
from engine.observe.topology.proxy.container_records import ContainerRecord, ContainerState
from engine.observe.topology.proxy.containers import ContainerReader

DOCKER_SOCKET = "/var/run/docker.sock"
MAX_RESPONSE_BYTES, MAX_VALUES = 16 << 20, 1_000_000
MAX_CONTAINERS, MAX_EXITED, MAX_FILE_BYTES = 1_024, 256, 256 << 10
REMOVED_KEPT_S = 3_600
"""For this long after its last container, a project's services count as missing. Then it is retired."""
_SOCKET_PROXY = re.compile(r"(?:tcp|http)://(?:[\w-]+|127\.0\.0\.1):\d+/?")
_HASH = "com.docker.compose.config-hash"


class _Listed(msgspec.Struct, rename="pascal"):
    id: str
    state: str
    status: str = ""
    names: list[str] | None = None
    network_settings: Any = None


class _Daemon:
    """The records of one daemon. A container is inspected again when its entry in the list changes."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self._known: dict[str, tuple[_Listed, ContainerRecord]] = {}
        self._seen: dict[tuple[str, str], tuple[float, Mapping[str, str]]] | None = None
        """When each service of a project last had a container, and that container's labels."""
        self._former: dict[str, Mapping[str, str]] = {}
        """By container id, the labels of its predecessor, as far as the first read has found them."""

    def records(self, path: Path, deadline: float, *, is_fresh: bool) -> list[ContainerRecord]:
        listed = ask_docker(path, "/containers/json?all=1", list[_Listed], deadline)
        # Docker lists the newest first. Hundreds of old jobs must not use up the time.
        exited = [it for it in listed if it.state == "exited"][:MAX_EXITED]
        others = [replace(it, status="") for it in listed if it.state != "exited"][:MAX_CONTAINERS]
        current = {it.id: it for it in (*others, *exited)}
        self._known = {key: it for key, it in self._known.items() if key in current}
        for key, entry in current.items():
            before, record = self._known.get(key, (None, None))
            if entry != before or (is_fresh and entry.state != "exited"):
                # A container that is being stopped may not answer, and then keeps its last record.
                with suppress(*(OSError,) * bool(record or entry.state == "exited"), Malformed):
                    if record := _inspect(path, key, record, deadline):
                        self._known[key] = entry, record
        found = sorted((it for _, it in self._known.values()), key=lambda it: it.created_s)
        unread = {it.id for it in listed} - self._known.keys()
        names = {name.lstrip("/") for it in listed if it.id in unread for name in it.names or ()}
        records = (it for it in self._completed(found, path, deadline) if it.name not in names)
        return sorted(records, key=lambda it: it.name)

    def _completed(
        self, found: Sequence[ContainerRecord], path: Path, deadline: float
    ) -> Iterator[ContainerRecord]:
        """Add the positions in the Compose files, and the services that have no container."""
        now_s = clock.time_s()
        if self._seen is None:
            removed = parse_events(_events(path, {"event": ["destroy"]}, deadline))
            self._seen = {
                (labels.get(PROJECT, ""), labels.get(SERVICE, "")): (it.time, labels)
                for it in removed
                if (labels := it.actor.attributes).get(ONE_OFF) != "True"
            }
            self._former = {
                it.id: last[1]
                for it in found
                if (last := self._seen.get((it.project, it.service))) and it.service
                if last[1].get(_HASH) != it.labels.get(_HASH) and now_s - last[0] < REMOVED_KEPT_S
            }
        seen = self._seen | {(it.project, it.service): (now_s, it.labels) for it in found}
        self._seen = {
            key: it for key, it in seen.items() if all(key) and now_s - it[0] < REMOVED_KEPT_S
        }
        projects = {
            key[0]: it[1] for key, it in sorted(self._seen.items(), key=lambda it: it[1][0])
        }
        defined = {
            (project, name): it
            for project, labels in projects.items()
            for name, it in _defined(labels).items()
        }
        for it in found:
            own = defined.get((it.project, it.service))
            former = self._former.get(it.id, {}) if it.is_new_at(now_s) else {}
            yield replace(it, positions=own.positions if own else {}, former_labels=former)
        for key in defined.keys() - {(it.project, it.service) for it in found}:
            if not defined[key].is_optional:
                yield missing_record(*key, defined[key], self._seen.get(key, (0,))[0])


def _defined(labels: Mapping[str, str]) -> dict[str, DefinedService]:
    if not (directory := labels.get(WORKING_DIR_LABEL, "")).startswith("/"):
        return {}
    return defined_services(
        directory,
        labels.get(CONFIG_FILES_LABEL, "").split(","),
        (labels.get(ENV_FILE_LABEL) or ".env").split(","),
        lambda it: (regular_text(it, MAX_FILE_BYTES) or "").removeprefix("\ufeff"),
    )


def _inspect(
    path: Path, identity: str, before: ContainerRecord | None, deadline: float
) -> ContainerRecord | None:
    if clock.monotonic_s() > deadline:
        raise TimeoutError
    if (body := _get(path, f"/containers/{quote(identity, safe='')}/json", deadline)) is None:
        return None  # The container was removed after it was listed.
    container, end = bounded_json.read(body, DockerContainer, MAX_VALUES), ContainerExit()
    if container.restart_count or not container.alive:
        end = parse_exit_events(
            _events(path, {"container": [identity], "event": EXIT_EVENTS}, deadline)
        )
    if (
        before
        and end.by_hand is None
        and before.finished_s == unix_ms(container.state.finished_at) / 1_000
    ):
        # Docker soon drops its events.
        end = ContainerExit(before.exit, before.state is ContainerState.STOPPED or None)
    variables = bounded_json.read(body, ContainerVariables, MAX_VALUES).config.env
    record = record_of(container, variables or (), end)
    if identity not in proc_text(record.pid, "cgroup"):
        return replace(record, pid=0)
    if record.is_new_at(clock.time_s()):
        return replace(record, unused_volume=find_unused_volume(record, variables or ()))
    return record


def _events(path: Path, filters: Mapping[str, Sequence[str]], deadline: float) -> str:
    """Return the past events that Docker still has, which are the last 256."""
    query = {
        "since": "1",
        "until": f"{clock.time_s():.6f}",
        "filters": msgspec.json.encode(filters),
    }
    with suppress(OSError):
        return (_get(path, f"/events?{urlencode(query)}", deadline) or b"").decode(errors="replace")
    return ""


def _get(path: Path, target: str, deadline: float) -> bytes | None:
    is_found, body = client.request_pinned(
        path, target, MAX_RESPONSE_BYTES, containers.TIMEOUT_S, deadline
    )
    return body if is_found else None


@lru_cache(maxsize=8)
def _daemon(_socket: tuple[int, int, int]) -> _Daemon:
    return _Daemon()


@reading("docker.containers")
def _records(path: Path, *, is_fresh: bool) -> list[ContainerRecord] | str:
    deadline = clock.monotonic_s() + 3 * containers.TIMEOUT_S
    try:
        socket = path.lstat()  # A proxy reaches the same socket by another path.
        daemon = _daemon((socket.st_dev, socket.st_ino, socket.st_mtime_ns))
        with daemon.lock:
            return daemon.records(path, deadline, is_fresh=is_fresh)
    except OSError as error:
        return error.strerror or "Docker does not respond"
    except Malformed, ValueError:
        return "Docker's response is invalid"


def own_socket() -> Path:
    """Return the socket of the daemon that this process uses."""
    named = client.known_socket() or own_variable("DOCKER_HOST").removeprefix("unix://")
    return Path(real_path(named if named and not _SOCKET_PROXY.fullmatch(named) else DOCKER_SOCKET))


def _at_endpoint(endpoint: str, resolve: Callable[[str], Path]) -> list[ContainerRecord] | str:
    try:
        if _SOCKET_PROXY.fullmatch(endpoint):  # It stands for this machine's daemon.
            path = Path(real_path(DOCKER_SOCKET))
        else:
            path = resolve(endpoint.removeprefix("unix://") or DOCKER_SOCKET)
    except OSError, ValueError:
        return "the endpoint's path cannot be resolved"
    # The proxy's user chooses the path, and must not direct root to another kind of server.
    if path.name not in ("docker.sock", "podman.sock"):
        return "the endpoint is not a local docker.sock or podman.sock"
    found = _records(path, is_fresh=False)
    # The labels still show which sites a proxy has lost along with its mount of the socket.
    if found == os.strerror(errno.ENOENT) and endpoint.removeprefix("unix://") in (
        "",
        DOCKER_SOCKET,
    ):
        return _records(Path(real_path(DOCKER_SOCKET)), is_fresh=False)
    return found


def ask_docker[T](path: Path, target: str, kind: type[T], deadline: float) -> T:
    """Send a GET request to the socket at ``path``, which must not be a link, and decode the response."""
    body = client.get_pinned(path, target, MAX_RESPONSE_BYTES, containers.TIMEOUT_S, deadline)
    return bounded_json.read(body, kind, MAX_VALUES)


CONTAINER_READER = ContainerReader(
    _at_endpoint, lambda is_fresh: _records(own_socket(), is_fresh=is_fresh)
)
