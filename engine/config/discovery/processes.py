"""Discovery of a service's logs, ports and connections from ``/proc``.

Only processes that the current user may inspect are visible.
"""

import os
import re
from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path

import msgspec

from engine.config.discovery.capabilities import binding_of
from engine.config.discovery.closed_logs import closed_logs
from engine.config.discovery.log_selection import (
    BY_SUPERVISOR,
    OTHER_FILE,
    WrittenFile,
    choose_logs,
    is_json,
    is_log,
)
from engine.config.discovery.proxy_settings import ProxyProcess, ProxySettings, read_proxy_settings
from engine.config.discovery.settings_files import certificates_in, config_lines, sites_in
from engine.config.discovery.sockets import Socket, read
from engine.core.io.service_files import read_end
from engine.observe.host import files as host_files
from engine.observe.host.files import link_target
from engine.observe.host.identity import own_pid
from engine.observe.host.processes import MAX_PROC_BYTES, open_files, socket_inodes
from engine.observe.host.procfs import PROC, read_children, read_tcp_lines
from engine.observe.host.readings import reading
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.discovered import (
    DiscoveredLog,
    DiscoveredService,
    StartupSettings,
)
from engine.observe.platforms.health_checks import is_proxy
from engine.observe.platforms.registry import binding_type
from engine.observe.platforms.telemetry_names import find_telemetry_names
from engine.observe.telemetry.log_names import name_patterns

MAX_PROCESSES = 256
"""Maximum number of processes inspected per service. More workers add no information."""
MAX_HOST_PROCESSES = 65_536
MAX_LOGS = 256
"""Maximum number of log files per service. A proxy may have one for each site."""
END_BYTES = 65_536
"""Number of bytes read from the end of a log. A single line can be this long."""
_LISTENS = re.compile(r"--web\.listen-address(?:=|\0)([^\0]*:\d+)")
_NO_LOG = b"\0"
"""Stands for the content of a file that is no log."""
_SHARED_TABLES: ContextVar[dict[str, list[Socket]] | None] = ContextVar("tables", default=None)


def with_processes(service: DiscoveredService, proc: Path = PROC) -> DiscoveredService:
    """Return ``service`` with the ports, log file and configuration found in its local processes."""
    kind = binding_type(service.resource)
    if not service.pid:
        has_files = kind is not None and kind.has_logs_when_stopped
        return _with_log(service, (), proc) if has_files else service
    family = [pid for main in service.pids for pid in _process_tree(main, proc)]
    listening = _listening(service.pid, family, proc)
    found = msgspec.structs.replace(service, ports=service.ports or tuple(sorted(listening)))
    if kind is not None and kind.is_container:
        # A container has its own file system, and its runtime has already reported its environment.
        sites = _proxy_settings(service, family, proc, proc / str(service.pid) / "root").sites
        return msgspec.structs.replace(found, sites=found.sites or sites)
    texts = [it for pid in family for it in _environment_and_arguments(pid, proc)]
    inherited = StartupSettings(
        _environment_and_arguments(_parent(service.pid, proc), proc), of_process=True
    ).variables
    programs = _programs(listening, family, proc)
    arguments = _text(proc / str(service.pid) / "cmdline").split("\0")
    settings = tuple(
        config_lines(arguments, programs, Path(link_target(proc / str(service.pid) / "cwd")))
    )
    proxy = _proxy_settings(service, family, proc, Path("/"))
    return msgspec.structs.replace(
        _with_log(found, family, proc),
        program=" ".join([service.program, *programs]),
        startup_settings=StartupSettings(texts, (*settings, *proxy.lines), of_process=True).without(
            inherited
        ),
        sites=proxy.sites or sites_in(settings),
        certificates=proxy.certificates or certificates_in(settings),
        aliases=service.aliases or find_telemetry_names(texts),
    )


def _proxy_settings(
    service: DiscoveredService, family: Iterable[int], proc: Path, root: Path
) -> ProxySettings:
    """Return the configuration of the first reverse proxy among a service's processes."""
    started = [(it, Path(link_target(proc / str(it) / "exe")).name) for it in family]
    for pid, program in (*started, (service.pid, service.program)):
        if is_proxy(program):
            process_dir = proc / str(pid)
            variables = (it.partition("=") for it in _text(process_dir / "environ").split("\0"))
            environment = {name: value for name, _, value in variables}
            arguments = _text(process_dir / "cmdline").split("\0")
            directory = Path(link_target(process_dir / "cwd") or "/")
            return read_proxy_settings(
                ProxyProcess(program, arguments, environment, directory, root)
            )
    return ProxySettings()


def _with_log(service: DiscoveredService, family: Iterable[int], proc: Path) -> DiscoveredService:
    """Return ``service`` with the log files that it or its supervisor writes."""
    named = (service.log, service.errors, *(it.path for it in service.more_logs))
    files = [_written_file(it, BY_SUPERVISOR) for it in named if it]
    files += _written_files(family, proc)
    known = {tuple(name_patterns(it.path)) for it in files}
    for path in closed_logs(service):
        if (variants := tuple(name_patterns(path))) not in known:
            known.add(variants)
            files.append(_written_file(path, OTHER_FILE))
    # The reader would take this character in a file's own name for a wildcard.
    files = [it for it in files if "*" not in it.path or it.path in (service.log, service.errors)]
    chosen = choose_logs(it for it in files if it.path.isprintable() and not _is_denied(it.path))
    chosen.sort(key=lambda it: not host_files.exists(it.path, follow=False))
    if chosen:
        first, *others = (
            DiscoveredLog(
                it.path,
                "json" if is_json(it.end) else "plain",
                not host_files.exists(it.path, follow=False),
            )
            for it in chosen[:MAX_LOGS]
        )
        missing = (f"logs beyond the first {MAX_LOGS}",) if len(chosen) > MAX_LOGS else ()
        return msgspec.structs.replace(
            service,
            log=first.path,
            log_format=first.format,
            more_logs=tuple(others),
            missing=missing,
        )
    files = [it for it in files if _is_denied(it.path)]
    binding = binding_of(service.resource)
    if not files and isinstance(binding, OrchestratorBinding) and binding.keeps_log:
        return service
    why = f"no permission to read {files[0].path}" if files else "no log file found"
    return msgspec.structs.replace(service, log="", missing=service.missing or (f"log ({why})",))


@reading("discovery.written_file")
def _written_file(path: str, descriptor: int) -> WrittenFile:
    """Return a file with its end. The content of a data file is dropped, so that no recording has it."""
    file = WrittenFile(path, read_end(path, END_BYTES), descriptor)
    return file if is_log(file) else WrittenFile(path, _NO_LOG, descriptor)


def _process_tree(first: int, proc: Path = PROC) -> tuple[int, ...]:
    """Return the PIDs of a process and all its descendants."""
    found: list[int] = []
    rest = [first]
    while rest and len(found) < MAX_PROCESSES:
        found.append(pid := rest.pop())
        rest += read_children(pid, proc)
    return tuple(found)


def _parent(pid: int, proc: Path) -> int:
    """Return the parent's PID, or 0 if it is unknown."""
    found = re.search(r"^PPid:\s*(\d+)", _text(proc / str(pid) / "status"), re.MULTILINE)
    return int(found[1]) if found else 0


def _listening(pid: int, family: Iterable[int], proc: Path = PROC) -> dict[int, int]:
    """Return the ports on which a service listens in its network namespace, with their socket inodes."""
    held = _socket_inodes(family, proc)
    return {it.port: it.inode for it in _sockets(pid, proc) if it.listens and it.inode in held}


def _programs(listening: Mapping[int, int], family: Iterable[int], proc: Path) -> tuple[str, ...]:
    """Return the executable names of a service's processes that listen on a port.

    They identify a database whatever the service is called.
    """
    sockets = set(listening.values())
    found = (
        link_target(proc / str(it) / "exe") for it in family if sockets & _socket_inodes([it], proc)
    )
    return tuple(dict.fromkeys(Path(it).name for it in found if it))


def _text(path: Path) -> str:
    return host_files.read_text(path, MAX_PROC_BYTES)


def _name(pid: int, proc: Path) -> str:
    """Return how ``engine.observe.host.processes`` names a process of the procfs at ``proc``."""
    return os.path.relpath(proc / str(pid), PROC)


def _environment_and_arguments(pid: int, proc: Path) -> Iterator[str]:
    """Yield the environment variables and command-line arguments of a process."""
    for name in ("environ", "cmdline"):
        yield from _text(proc / str(pid) / name).split("\0")


def _written_files(family: Iterable[int], proc: Path) -> Iterator[WrittenFile]:
    """Yield the files that the given processes have open for writing only.

    Files that are open for appending count too. These are the candidates for the service's log.
    """
    seen: set[str] = set()
    for pid in family:
        directory = proc / str(pid)
        for number, path, is_written in sorted(open_files(_name(pid, proc))):
            if path in seen or not is_written or not _is_appended(directory, number):
                continue
            seen.add(path)
            # In another mount namespace the same path may be a different file.
            with suppress(OSError):
                file = directory / "fd" / str(number)
                if host_files.is_file(path) and host_files.is_same_file(file, path):
                    yield _written_file(path, max(number, 1))


def _is_appended(process: Path, number: int) -> bool:
    """Check whether a file descriptor is write-only, or read-write in append mode."""
    found = re.search(r"^flags:\s*([0-7]+)", _text(process / "fdinfo" / str(number)), re.MULTILINE)
    flags = int(found[1], 8) if found else os.O_RDONLY
    how = flags & os.O_ACCMODE
    return how == os.O_WRONLY or (how == os.O_RDWR and bool(flags & os.O_APPEND))


def _is_denied(path: str) -> bool:
    """Check whether this user may not read a file. A log that does not exist yet may appear later."""
    try:
        host_files.status(path)
    except OSError as error:
        return not isinstance(error, FileNotFoundError)
    return not host_files.is_accessible(path, os.R_OK)


def _socket_inodes(family: Iterable[int], proc: Path = PROC) -> set[int]:
    """Return the inodes of the sockets that the processes have open."""
    return {inode for pid in family for inode in socket_inodes(_name(pid, proc))}


def _sockets(pid: int, proc: Path = PROC) -> Iterator[Socket]:
    """Return the listening and established TCP sockets in the network namespace of a process."""
    tables = _SHARED_TABLES.get()
    if tables is None or not (network := link_target(proc / str(pid) / "ns" / "net")):
        return read("".join(read_tcp_lines(pid, proc)))
    if network not in tables:
        tables[network] = list(read("".join(read_tcp_lines(pid, proc))))
    return iter(tables[network])


@contextmanager
def shared_socket_tables() -> Generator[None]:
    """Read each network namespace's TCP table only once in this context, instead of for each service."""
    token = _SHARED_TABLES.set({})
    try:
        yield
    finally:
        _SHARED_TABLES.reset(token)


def _network(pid: int) -> str:
    return link_target(PROC / str(pid) / "ns" / "net")


def shares_our_network(pid: int) -> bool:
    """Check whether a process is in the same network namespace as this one."""
    return bool(pid) and _network(pid) == _network(own_pid())


def listening_ports(service: DiscoveredService) -> tuple[int, ...]:
    """Return the ports of a running service in its own network, including unpublished ones."""
    own = _listening(service.pid, _process_tree(service.pid))
    return tuple(sorted({*own, *map(service.inner_port, service.ports)}))


def listening_addresses(service: DiscoveredService) -> dict[int, list[str]]:
    """Return, by port, the addresses of this machine on which ``service`` listens.

    If no process of the service holds the sockets, any listener on its ports counts, because a
    container's published port is held by the container runtime.
    """
    listeners = [it for it in _sockets(own_pid()) if it.listens and it.port in service.ports]
    held = _socket_inodes(_process_tree(service.pid)) if service.pid else set[int]()
    found: dict[int, list[str]] = {}
    for it in [it for it in listeners if it.inode in held] or listeners:
        found.setdefault(it.port, []).append(it.address)
    return found


def metrics_addresses(proc: Path = PROC) -> tuple[str, ...]:
    """Return the URLs from the ``--web.listen-address`` flags of all processes, such as Prometheus."""
    found = (
        it[1]
        for name in host_files.names(proc, MAX_HOST_PROCESSES)
        if name.isdigit() and (it := _LISTENS.search(_text(proc / name / "cmdline")))
    )
    # An address without a host means all interfaces.
    addresses = (re.sub(r"^(?:0\.0\.0\.0|\[::\])?:", "127.0.0.1:", it) for it in found)
    return tuple(sorted({f"http://{it}/" for it in addresses}))


def taken_ports() -> frozenset[int]:
    """Return the ports that are in use for listening on this machine."""
    return frozenset(it.port for it in _sockets(own_pid()) if it.listens)
