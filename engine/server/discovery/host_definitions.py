"""Asks service managers whether a service is still defined, and whether it is meant to last.

A scan leaves out some stopped services, so a service's absence from it proves nothing.
"""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.inventory import COMPOSE
from engine.integrations.pm2.binding import Pm2
from engine.integrations.pm2.client import daemon_started_ns
from engine.integrations.pm2.find import is_deleted
from engine.platforms import tools
from engine.platforms.base_binding import OrchestratorBinding
from engine.platforms.observed_state import StateUnavailableError
from engine.platforms.tool_query import ToolQueryError, query_tool
from engine.remediation.resources.bindings import Binding, Supervisord, Systemd

MAX_COMPOSE_BYTES = 1 << 20
QUERY_ERRORS = (
    OSError,
    ToolQueryError,
    StateUnavailableError,
    Fault,
    Malformed,
    ValueError,
    LookupError,
)


class Definition(msgspec.Struct, frozen=True, omit_defaults=True):
    """What can be learned about a service only while it exists."""

    is_transient: bool = False
    """Whether it vanishes when it ends, so that a crash looks like a removal."""
    is_interactive: bool = False
    """Whether it is a container that nothing would start again, and that a client is attached to."""
    files: tuple[str, ...] = ()
    """The Compose files that define it."""
    daemon_ns: int = 0
    """When the PM2 daemon that lists it started."""


async def read_definition(binding: Binding) -> Definition:
    """Return how an existing service is defined, or raise one of ``QUERY_ERRORS``."""
    if isinstance(binding, Systemd):
        return Definition(is_transient="Transient=yes" in await _unit_properties(binding))
    if isinstance(binding, Pm2):
        return Definition(daemon_ns=daemon_started_ns(binding.home))
    if not isinstance(binding, Docker | Compose):
        return Definition()
    name = binding.container if isinstance(binding, Docker) else (await _containers(binding))[0]
    printed = await _output("docker", "inspect", name)
    container = msgspec.json.decode(printed, type=list[dict[str, Any]])[0]
    host, labels = container["HostConfig"], container["Config"].get("Labels") or {}
    is_unsupervised = ((host.get("RestartPolicy") or {}).get("Name") or "no") == "no"
    if isinstance(binding, Docker):
        is_attached = any(container["Config"].get(it) for it in ("AttachStdout", "OpenStdin"))
        return Definition(bool(host.get("AutoRemove")), is_unsupervised and is_attached)
    files = str(labels.get(f"{COMPOSE}project.config_files", "")).split(",")
    try:
        return Definition(files=await run_in_daemon_thread(_defining, binding, files))
    except (OSError, Malformed):
        return Definition()


async def is_undefined(binding: Binding, was: Definition, others: Iterable[Binding | None]) -> bool:
    """Check for proof that a service which a scan did not find was deleted, or raise one of ``QUERY_ERRORS``.

    ``others`` are the resources that the scan found.
    """
    if was.is_transient or not isinstance(binding, OrchestratorBinding):
        return False
    if isinstance(binding, Systemd):
        shown = await _unit_properties(binding)
        has_ended = not shown.isdisjoint({"ActiveState=inactive", "ActiveState=failed"})
        return has_ended and "LoadState=not-found" in shown
    if isinstance(binding, Supervisord):
        # aiohttp takes a third of a second to import.
        from engine.integrations.supervisord.client import call_supervisord

        programs = await call_supervisord(binding, "getAllProcessInfo")
        return all(
            binding.program not in (it["name"], f"{it['group']}:{it['name']}") for it in programs
        )
    if isinstance(binding, Docker):
        names = await _output("docker", "ps", "--all", "--format={{.Names}}")
        return binding.container not in re.split(r"[\s,]", names) and not any(
            it.startswith(binding.container)
            for it in (await _output("docker", "ps", "--all", "--quiet", "--no-trunc")).split()
            if len(binding.container) >= 12
        )
    if isinstance(binding, Compose):
        if await _containers(binding):
            return False
        if was.files:  # ``compose down`` deletes the containers, but not the definition.
            return not await run_in_daemon_thread(_defining, binding, was.files)
        return any(isinstance(it, Compose) and it.project == binding.project for it in others)
    return isinstance(binding, Pm2) and await is_deleted(binding, was.daemon_ns)


def _defining(binding: Compose, files: Sequence[str]) -> tuple[str, ...]:
    """Return the files that have the service's name as a key."""
    key = re.compile(
        rb"""(?m)(?:^|[{,])[ \t]*["']?%b["']?[ \t]*:""" % re.escape(binding.service).encode()
    )
    return tuple(
        it
        for it in files
        if Path(it).is_file()
        and key.search(read_bounded_bytes(Path(it), MAX_COMPOSE_BYTES, "split the file"))
    )


async def _containers(binding: Compose) -> list[str]:
    labels = (f"project={binding.project}", f"service={binding.service}")
    filters = (f"--filter=label={COMPOSE}{it}" for it in labels)
    return (await _output("docker", "ps", "--all", "--quiet", *filters)).split()


async def _unit_properties(binding: Systemd) -> set[str]:
    wanted = "--property=LoadState,ActiveState,Transient"
    argv = (*binding.systemctl, "show", wanted, binding.unit)
    # Only ``tools`` runs the command as the unit's owner.
    return set((await (tools.tool_stdout(argv) if binding.owner else _output(*argv))).split())


async def _output(*argv: str) -> str:
    answer = await query_tool(*argv)
    if answer.code:
        raise ToolQueryError(f"{argv[0]} exited with code {answer.code}")
    return answer.text
