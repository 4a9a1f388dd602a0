"""Discovery of containers with the user's ``docker`` tool."""

from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import msgspec

from engine.core.io.command_output import parse_json_output
from engine.core.procfs.tcp import TcpState
from engine.core.quantities import pluralize
from engine.integrations.docker import client, inventory
from engine.integrations.docker.read import inspect_at, list_at, start_line
from engine.integrations.docker.state import unix_ms
from engine.observe.host import clock, files, identity
from engine.observe.host.processes import MAX_PROC_BYTES, proc_path, proc_text
from engine.observe.host.procfs import read_tcp_sockets
from engine.observe.platforms.discovered import DiscoveryResult
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.platforms.discovery_tools import (
    DiscoveryTool,
    parse_json_or_none,
    query_or_explain,
)
from engine.observe.platforms.names import is_local_host
from engine.observe.platforms.tool_query import ToolQueryError, query_tool

DEFAULT_ADDRESS = "unix:///var/run/docker.sock"
MAX_CONTAINERS = 512
"""Maximum number of containers to inspect, which is the maximum size of a fleet."""
MAX_SOCKETS = 10_000
"""Maximum rows to read from a socket table. The kernel lists listening TCP sockets first."""
OPENS_PORT_MS = 60_000
"""A younger container may be a database that has yet to open its port."""
_UNIX_LISTEN = "00010000"
_DOCKER_DNS = "127.0.0.11"
"""The address at which Docker itself listens in each container."""
DOCKER = DiscoveryTool(
    "docker",
    "docker",
    Path("/var/run/docker.sock"),
    "docker.io",
    "sudo usermod --append --groups docker $USER && newgrp docker",
    "sudo systemctl start docker",
)


def questions(
    where: DiscoveryOptions, _on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return the discovery queries: a single one for all containers."""
    return [discover_containers(is_far=where.docker_is_far)]


async def remote_host() -> str:
    """Return the host name of a remote Docker daemon, or an empty string."""
    return await docker_host() or ""


async def docker_host() -> str | None:
    """Return the host name of the Docker daemon, without contacting it.

    Return an empty string for this machine, and None if ``docker`` is not installed.
    """
    try:
        address = await docker_address()
    except FileNotFoundError:
        return None
    host = "" if address.startswith(("unix:", "fd:")) else urlsplit(address).hostname or ""
    return "" if is_local_host(host) else host


async def docker_address() -> str:
    """Return the daemon's address from the Docker context or ``DOCKER_HOST``.

    It is not always the default, because rootless Docker has its own socket.

    Raises:
        FileNotFoundError: ``docker`` is not installed.
    """
    try:
        answer = await query_tool("docker", "context", "inspect")
        return str(parse_json_output(answer.text)[0]["Endpoints"]["docker"]["Host"])
    except ToolQueryError, ValueError, LookupError, TypeError:
        return identity.own_variable("DOCKER_HOST") or DEFAULT_ADDRESS


async def discover_containers(*, is_far: bool = False) -> DiscoveryResult:
    """Discover Docker's containers. For a remote daemon, process IDs and ports are left out."""
    listed = await _list_by_socket() or await _list_by_tool()
    if isinstance(listed, DiscoveryResult):
        return listed
    ids, inspected = listed
    if not ids:
        return DiscoveryResult("docker", True, "no containers")
    found = parse_json_or_none(inspected)
    if not isinstance(found, list):
        return DiscoveryResult("docker", False, "the output is not JSON", "docker inspect ID")
    for container in found:
        if is_far or not _is_local_process(container):
            container.get("State", {})["Pid"] = 0
    services = inventory.services(found, _listening(found))
    if is_far:
        services = tuple(msgspec.structs.replace(it, ports=(), pages=()) for it in services)
    more = (
        f"; {len(ids) - MAX_CONTAINERS} containers were skipped"
        if len(ids) > MAX_CONTAINERS
        else ""
    )
    summary = f"{pluralize(len(services), 'service')} in {pluralize(min(len(ids), MAX_CONTAINERS), 'container')}{more}"
    return DiscoveryResult("docker", True, summary, services=services)


async def _list_by_socket() -> tuple[list[str], str] | None:
    """Return the containers' IDs and descriptions, or None if only ``docker`` can, or can explain why not."""
    with suppress(OSError):
        if socket := await client.local_socket():
            ids = [it.partition("\t")[0] for it in (await list_at(socket)).splitlines()]
            return ids, await inspect_at(socket, ids[:MAX_CONTAINERS])
    return None


async def _list_by_tool() -> tuple[list[str], str] | DiscoveryResult:
    known = await query_or_explain(DOCKER, "ps", "--all", "--quiet", "--no-trunc")
    if isinstance(known, DiscoveryResult):
        if known.fix != DOCKER.for_silence:
            return known
        return msgspec.structs.replace(known, fix=start_line(await docker_address()))
    if not (ids := known.text.split()):
        return ids, ""
    answer = await query_or_explain(DOCKER, "inspect", *ids[:MAX_CONTAINERS])
    return answer if isinstance(answer, DiscoveryResult) else (ids, answer.text)


def _listening(containers: Iterable[dict[str, Any]]) -> dict[str, bool]:
    """Return, by ID, whether each container accepts connections, where this host can see that."""
    found = {}
    for container in containers:
        state = container.get("State", {})
        if not state.get("Pid"):
            continue
        is_new = clock.time_s() * 1_000 - unix_ms(str(state.get("StartedAt"))) < OPENS_PORT_MS
        mode = str((container.get("HostConfig") or {}).get("NetworkMode"))
        listens = None if mode.startswith(("host", "container:")) else _listens(state["Pid"])
        if listens or (listens is not None and not is_new):
            found[str(container.get("Id"))] = listens
    return found


def _listens(pid: int) -> bool | None:
    """Check for a listening socket in the network namespace of ``pid``; None if that cannot be read."""
    try:
        tcp = list(
            read_tcp_sockets(pid, states={TcpState.LISTEN}, max_rows=MAX_SOCKETS, strict=True)
        )
        unix = _unix_sockets(pid)
    except OSError:
        return None
    by_tcp = any(it.local.host != _DOCKER_DNS for it in tcp)
    return by_tcp or any(it[3] == _UNIX_LISTEN for it in unix)


def _unix_sockets(pid: int) -> list[list[str]]:
    table = files.read_bytes(proc_path(pid, "net/unix"), MAX_PROC_BYTES).decode(errors="replace")
    return [it for it in map(str.split, table.splitlines()[:MAX_SOCKETS]) if len(it) > 3]


def _is_local_process(container: dict[str, Any]) -> bool:
    """Check whether the PID that Docker reports is really the container's process on this host.

    It is not if Docker runs in a VM.
    """
    pid, name = container.get("State", {}).get("Pid"), str(container.get("Id") or "")
    return bool(name) and name in proc_text(str(pid), "cgroup")
