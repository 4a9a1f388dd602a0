"""Reads the commands, settings and logs that show which ports speak HTTP. No service gets a request."""

import os
import posixpath
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from itertools import islice, pairwise

from msgspec.structs import replace

from engine.config.discovery.capabilities import binding_of
from engine.config.discovery.http_evidence import ServiceTexts, named_addresses, with_known_http
from engine.config.discovery.processes import listening_ports
from engine.observe.host.effects import ProgramTest
from engine.observe.host.file_ends import read_end
from engine.observe.host.local import HOST
from engine.observe.host.processes import (
    local_addresses,
    proc_text,
    process_tree,
    read_blocks,
)
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.discovered import DiscoveredService, kind_of
from engine.observe.topology.proxy.read import config_of_processes

MAX_TEXT_BYTES, MAX_LINES, MAX_FILES, MAX_PROCESSES = 64 << 10, 200, 4, 8
LOG_TIMEOUT_S = 3.0
_SCRIPT_SUFFIXES = (".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".ru")
_SETTINGS_SUFFIXES = (".conf", ".cfg", ".env", ".ini", ".json", ".toml", ".yaml", ".yml")
_CONTAINER_ID = re.compile(r"[0-9a-f]{64}")


def with_http_ports(
    services: Sequence[DiscoveredService], wanted: Collection[str] | None = None
) -> tuple[DiscoveredService, ...]:
    """Return the ``wanted`` services, by default all, with the ports that are known to speak HTTP."""
    families = {it.name: _family(it) for it in services}
    services = [
        replace(it, virtual_hosts=config_of_processes(families[it.name]).hosts) for it in services
    ]
    texts = {it.name: _texts(it, families[it.name]) for it in services if it.pid}
    addresses, named = local_addresses("self"), named_addresses(texts)

    def examined(service: DiscoveredService) -> DiscoveredService:
        found = with_known_http(service, services, texts, addresses, named)
        if found.http_ports or not (service.ports and service.pid) or kind_of(service.program)[1]:
            return found
        log = "\n".join(_logs(service, families[service.name])).lower()
        logged = {service.name: texts[service.name]._replace(log=log)}
        return with_known_http(service, services, logged, addresses, named)

    return tuple(examined(it) for it in services if wanted is None or it.name in wanted)


def _family(service: DiscoveredService) -> list[int]:
    return list(islice(process_tree(service.pid), MAX_PROCESSES)) if service.pid else []


def _texts(service: DiscoveredService, family: Sequence[int]) -> ServiceTexts:
    commands = {proc_text(it, "cmdline")[:MAX_TEXT_BYTES]: it for it in family}
    variables = {proc_text(it, "environ")[:MAX_TEXT_BYTES] for it in family}
    files = [(pid, it) for words, pid in commands.items() for it in _named_files(pid, words)]
    code = [_start_of(pid, it) for pid, it in files if it.endswith(_SCRIPT_SUFFIXES)]
    if any(it.endswith(("js", ".ts")) for _, it in files):
        code.append(_start_of(service.pid, "package.json"))
    settings = [_start_of(pid, it) for pid, it in files if it.endswith(_SETTINGS_SUFFIXES)]
    lines = "\n".join((*variables, *settings)).replace("\0", "\n").splitlines()
    return ServiceTexts(
        listening_ports(service),
        "\n".join(commands).replace("\0", " ").lower(),
        "\n".join(it for it in lines if not it.lstrip().startswith(("#", ";"))).lower(),
        "\n".join(code).lower(),
    )


def _named_files(pid: int, command: str) -> list[str]:
    """Return the scripts, Python modules and settings files on a command line."""
    words = [it.rpartition("=")[2] for it in command.replace("\0", " ").split()]
    found = [it for it in words if it.endswith((*_SCRIPT_SUFFIXES, *_SETTINGS_SUFFIXES))]
    variables = {
        key: value
        for key, _, value in (it.partition("=") for it in proc_text(pid, "environ").split("\0"))
    }
    for module in [name.replace(".", "/") for flag, name in pairwise(words) if flag == "-m"][:1]:
        for directory in ("", *variables.get("PYTHONPATH", "").split(":")):
            found += (posixpath.join(directory, module + it) for it in (".py", "/__main__.py"))
    return list(dict.fromkeys(found))[: 2 * MAX_FILES]


def _start_of(pid: int, path: str) -> str:
    return b"".join(read_blocks(pid, path, MAX_TEXT_BYTES, 1)).decode(errors="replace")


def _logs(service: DiscoveredService, family: Sequence[int]) -> Iterator[str]:
    for it in service.logs[:MAX_FILES]:
        yield read_end(it.path, MAX_TEXT_BYTES).decode(errors="replace")
    binding = binding_of(service.resource)
    container = next(reversed(_CONTAINER_ID.findall(proc_text(service.pid, "cgroup"))), "")
    if isinstance(binding, OrchestratorBinding) and (
        argv := binding.output_query(family, container, MAX_LINES)
    ):
        with suppress(OSError):
            done = HOST.run(ProgramTest.SYSTEM_QUERY, argv, LOG_TIMEOUT_S, variables=os.environ)
            yield (done.stdout + done.stderr)[-MAX_TEXT_BYTES:].decode(errors="replace")
