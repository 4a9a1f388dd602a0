"""Shows whether a container or a Compose service is still defined."""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.integrations.docker import client
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.inventory import COMPOSE
from engine.integrations.docker.read import inspect_at, list_at
from engine.integrations.docker.state import ID_DIGITS
from engine.observe.host.files import is_file
from engine.observe.platforms.definitions import Definition, DefinitionQueries, query_output

MAX_COMPOSE_BYTES = 1 << 20


async def _read(binding: Docker | Compose) -> Definition:
    name = binding.container if isinstance(binding, Docker) else (await _containers(binding))[0]
    socket = client.known_socket()
    printed = await (
        inspect_at(socket, [name]) if socket else query_output("docker", "inspect", name)
    )
    container = msgspec.json.decode(printed, type=list[dict[str, Any]])[0]
    host, labels = container["HostConfig"], container["Config"].get("Labels") or {}
    is_unsupervised = ((host.get("RestartPolicy") or {}).get("Name") or "no") == "no"
    if isinstance(binding, Docker):
        is_attached = any(container["Config"].get(it) for it in ("AttachStdout", "OpenStdin"))
        return Definition(bool(host.get("AutoRemove")), is_unsupervised and is_attached)
    files = str(labels.get(f"{COMPOSE}project.config_files", "")).split(",")
    try:
        return Definition(files=await run_in_daemon_thread(_defining, binding, files))
    except OSError, Malformed:
        return Definition()


async def _is_undefined(
    binding: Docker | Compose, was: Definition, others: Iterable[object]
) -> bool:
    if isinstance(binding, Docker):
        names, ids = await _names_and_ids()
        is_id = len(binding.container) >= ID_DIGITS
        return binding.container not in re.split(r"[\s,]", names) and not (
            is_id and any(it.startswith(binding.container) for it in ids)
        )
    if await _containers(binding):
        return False
    if was.files:  # ``compose down`` deletes the containers, but not the definition.
        return not await run_in_daemon_thread(_defining, binding, was.files)
    return any(isinstance(it, Compose) and it.project == binding.project for it in others)


async def _names_and_ids() -> tuple[str, list[str]]:
    if socket := client.known_socket():
        rows = [it.split("\t") for it in (await list_at(socket)).splitlines()]
        return " ".join(it[1] for it in rows), [it[0] for it in rows]
    names = await query_output("docker", "ps", "--all", "--format={{.Names}}")
    return names, (await query_output("docker", "ps", "--all", "--quiet", "--no-trunc")).split()


def _defining(binding: Compose, files: Sequence[str]) -> tuple[str, ...]:
    """Return the files that have the service's name as a key."""
    key = re.compile(
        rb"""(?m)(?:^|[{,])[ \t]*["']?%b["']?[ \t]*:""" % re.escape(binding.service).encode()
    )
    return tuple(
        it
        for it in files
        if is_file(it)
        and key.search(read_bounded_bytes(Path(it), MAX_COMPOSE_BYTES, "split the file"))
    )


async def _containers(binding: Compose) -> list[str]:
    labels = (f"project={binding.project}", f"service={binding.service}")
    if socket := client.known_socket():
        query = {"all": "1", "filters": {"label": [f"{COMPOSE}{it}" for it in labels]}}
        listed = await client.get(socket, "/containers/json", query)
        return [str(it["Id"]) for it in msgspec.json.decode(listed, type=list[dict[str, Any]])]
    filters = (f"--filter=label={COMPOSE}{it}" for it in labels)
    return (await query_output("docker", "ps", "--all", "--quiet", *filters)).split()


DEFINITION = DefinitionQueries(_is_undefined, _read)
