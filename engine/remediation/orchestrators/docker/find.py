"""Discovery of containers with the user's ``docker`` tool."""

import os
import time
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import msgspec

from engine.core.io.command_output import json_in
from engine.remediation.orchestrators.discovered import Looked, counted
from engine.remediation.orchestrators.discovery_options import Where
from engine.remediation.orchestrators.discovery_tools import Tool, answer_of, json_of
from engine.remediation.orchestrators.docker import inventory as listed
from engine.remediation.orchestrators.docker.read import start_line
from engine.remediation.orchestrators.docker.state import unix_ms
from engine.remediation.orchestrators.kubernetes.inventory import is_near
from engine.remediation.orchestrators.tool_query import Silent, ask

__all__ = ["docker_address", "docker_host", "look_at_docker", "questions"]

USUAL = "unix:///var/run/docker.sock"
MOST = 512
"""Maximum number of containers to inspect, which is the maximum size of a fleet."""
MAX_SOCKETS = 10_000
"""Maximum rows to read from a socket table. The kernel lists listening TCP sockets first."""
OPENS_PORT_MS = 60_000
"""A younger container may be a database that has yet to open its port."""
_TCP_LISTEN, _UNIX_LISTEN = "0A", "00010000"
_DOCKER_DNS = "0B00007F:"
"""127.0.0.11, where Docker itself listens in each container."""
DOCKER = Tool(
    "docker",
    "docker",
    Path("/var/run/docker.sock"),
    "docker.io",
    "sudo usermod --append --groups docker $USER && newgrp docker",
    "sudo systemctl start docker",
)


def questions(where: Where, _tell: Callable[[Looked], None]) -> list[Awaitable[Looked]]:
    """Return the discovery queries: a single one for all containers."""
    return [look_at_docker(is_far=where.docker_is_far)]


async def docker_host() -> str | None:
    """Return the host name of the Docker daemon, without contacting it.

    Return an empty string for this machine, and None if ``docker`` is not installed.
    """
    try:
        address = await docker_address()
    except FileNotFoundError:
        return None
    host = "" if address.startswith(("unix:", "fd:")) else urlsplit(address).hostname or ""
    return "" if is_near(host) else host


async def docker_address() -> str:
    """Return the daemon's address from the Docker context or ``DOCKER_HOST``.

    It is not always the default, because rootless Docker has its own socket.

    Raises:
        FileNotFoundError: ``docker`` is not installed.
    """
    try:
        answer = await ask("docker", "context", "inspect")
        return str(json_in(answer.text)[0]["Endpoints"]["docker"]["Host"])
    except (Silent, ValueError, LookupError, TypeError):
        return os.environ.get("DOCKER_HOST", "") or USUAL


async def look_at_docker(*, is_far: bool = False) -> Looked:
    """Discover Docker's containers. For a remote daemon, process IDs and ports are left out."""
    known = await answer_of(DOCKER, "ps", "--all", "--quiet", "--no-trunc")
    if isinstance(known, Looked):
        if known.mend != DOCKER.for_silence:
            return known
        return msgspec.structs.replace(known, mend=start_line(await docker_address()))
    ids = known.text.split()
    if not ids:
        return Looked("docker", True, "no containers")
    answer = await answer_of(DOCKER, "inspect", *ids[:MOST])
    if isinstance(answer, Looked):
        return answer
    found = json_of(answer.text)
    if not isinstance(found, list):
        return Looked("docker", False, "it prints no JSON", "docker inspect ID")
    for container in found:
        if is_far or not _is_here(container):
            container.get("State", {})["Pid"] = 0
    services = listed.services(found, _listening(found))
    if is_far:
        services = tuple(msgspec.structs.replace(it, ports=(), pages=()) for it in services)
    more = f"; {len(ids) - MOST} containers were left out" if len(ids) > MOST else ""
    said = (
        f"{counted(len(services), 'service')} in {counted(min(len(ids), MOST), 'container')}{more}"
    )
    return Looked("docker", True, said, services=services)


def _listening(containers: Iterable[dict[str, Any]]) -> dict[str, bool]:
    """Return, by ID, whether each container accepts connections, where this host can see that."""
    found = {}
    for container in containers:
        state = container.get("State", {})
        if not state.get("Pid"):
            continue
        is_new = time.time() * 1_000 - unix_ms(str(state.get("StartedAt"))) < OPENS_PORT_MS
        mode = str((container.get("HostConfig") or {}).get("NetworkMode"))
        listens = None if mode.startswith(("host", "container:")) else _listens(state["Pid"])
        if listens or (listens is not None and not is_new):
            found[str(container.get("Id"))] = listens
    return found


def _listens(pid: int) -> bool | None:
    """Check for a listening socket in the network namespace of ``pid``; None if that cannot be read."""
    try:
        tcp, unix = _sockets(pid, "tcp"), _sockets(pid, "unix")
    except OSError:
        return None
    with suppress(OSError):  # The kernel may lack IPv6.
        tcp += _sockets(pid, "tcp6")
    by_tcp = any(it[3] == _TCP_LISTEN and not it[1].startswith(_DOCKER_DNS) for it in tcp)
    return by_tcp or any(it[3] == _UNIX_LISTEN for it in unix)


def _sockets(pid: int, table: str) -> list[list[str]]:
    with Path(f"/proc/{pid}/net/{table}").open(errors="replace") as file:
        rows = (line.split() for line in islice(file, MAX_SOCKETS))
        return [it for it in rows if len(it) > 3]


def _is_here(container: dict[str, Any]) -> bool:
    """Check whether the container's PID belongs to it on this host. Docker may run in a VM."""
    pid, name = container.get("State", {}).get("Pid"), str(container.get("Id") or "")
    try:
        return bool(name) and name in Path(f"/proc/{pid}/cgroup").read_text(errors="replace")
    except OSError:
        return False
