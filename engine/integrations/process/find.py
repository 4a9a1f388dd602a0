"""Discovery of the processes that listen or call a data store, and that no manager owns."""

import asyncio
import os
import re
import termios
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import PurePath

import msgspec

from engine.core.quantities import pluralize
from engine.integrations.process.binding import UnmanagedProcess
from engine.integrations.process.identity import identity_of, program_of, script_of
from engine.integrations.process.read import MAX_PROCESSES
from engine.integrations.systemd import selection
from engine.observe.changes.host.servers import is_general_program, server_of
from engine.observe.changes.read.host.processes import Process, read_process
from engine.observe.host import clock, files, kernel
from engine.observe.host.processes import all_pids, parent_of, proc_link, proc_text
from engine.observe.host.procfs import read_process_stat
from engine.observe.host.readings import reading
from engine.observe.platforms.discovered import (
    DiscoveredService,
    DiscoveryResult,
    SocketUse,
    kind_of,
    one_line,
)
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.platforms.host_sockets import HostSockets
from engine.observe.platforms.young_workers import MIN_WORKER_AGE_MS, SHORT_LIVED
from engine.observe.topology.model import Omission

MAX_ANCESTORS = 32
MIN_CRON_AGE_MS = 6 * 3_600_000
"""A job that cron started on a schedule is expected to end within this time."""
AT_BOOT_MS = 2_000
"""cron starts the ``@reboot`` jobs within this time after its own start."""

CLIENT = "It is an interactive session or a client tool."
RANDOM_PORT = "It listens only on a random port, so it could not be recognised after a restart."
_CLIENTS = re.compile(
    r"psql|pg_(?:dump(?:all)?|restore|basebackup)|pgbench|(?:mysql|mariadb)(?:-?dump|-?admin)?"
    r"|(?:redis|valkey)-(?:cli|benchmark)|mongo(?:sh|dump|restore)?|ssh|kubectl|tmux|screen"
)
_SYSTEM_PROGRAMS = re.compile(
    r"sshd(?:-session)?|dropbear|systemd|dbus-daemon|dockerd|docker-proxy|containerd|rootlesskit"
    r"|rootlessport|slirp4netns|pasta|conmon|Xorg|Xvfb"
)
_GENERIC_NAMES = re.compile(r"|app|main|index|server|run|start|manage|artisan|[gu]+[nv]icorn|flask")
_CONTAINER_GROUP = re.compile(r"docker[-/]|libpod-|kubepods|/lxc[./]")


def questions(
    _where: DiscoveryOptions, _on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return the query that inspects all processes that this user can see."""
    pids = filter(_is_unmanaged, all_pids(MAX_PROCESSES))
    return [asyncio.to_thread(find_processes, pids, clock.time_ns() // 1_000_000)]


def find_processes(pids: Iterable[int], now_ms: int) -> DiscoveryResult:
    """Return the services among ``pids``, which belong to no unit and no container."""
    sockets = HostSockets()
    uses = {pid: use for pid in pids if (use := sockets.use_of([pid])) != SocketUse()}
    found: dict[UnmanagedProcess, list[Process]] = {}
    omissions: dict[Omission, None] = {}
    for pid, use in sorted(uses.items()):
        lineage = _lineage(pid)
        if not lineage or any(map(_is_manager, lineage)) or _is_worker(lineage, uses):
            continue
        port = next((it for it in use.ports if _is_fixed(it, lineage[0])), 0)
        binding = identity_of(lineage[0])
        if reason := _reason_to_omit(lineage, use, port, now_ms):
            omissions[
                Omission(f"{binding.script or binding.program} of {binding.user}", reason)
            ] = None
            continue
        if port or use.paths:
            binding = UnmanagedProcess(
                program=binding.program, port=port, socket="" if port else use.paths[0]
            )
        found.setdefault(binding, []).append(lineage[0])
    services = tuple(_service(*it) for it in found.items())
    summary = f"{pluralize(len(services), 'service')} without a service manager"
    return DiscoveryResult("process", True, summary, services=services, omissions=tuple(omissions))


def _is_unmanaged(pid: int) -> bool:
    """Check that a process is in no container, and in no unit other than one like cron or sshd."""
    if pid == 1 or proc_link(pid, "ns/pid") != proc_link("self", "ns/pid"):
        return False
    group = _group_of(pid)
    if group == _group_of(1):
        return True  # This machine has no systemd.
    units = [it for it in group.split("/") if it.endswith((".service", ".scope"))]
    if units and units[-1].endswith(".service"):
        is_launcher = selection.LAUNCHERS.fullmatch(selection.stem_of(units[-1]))
        return bool(is_launcher) and program_of(proc_link(pid, "exe")) != "sshd"
    return "init.scope" not in units and not _CONTAINER_GROUP.search(group)


def _group_of(pid: int) -> str:
    text = proc_text(pid, "cgroup")
    groups: list[str] = re.findall(r"^\d+:(?:name=systemd)?:(.*)", text, re.MULTILINE)
    return max(groups, key=len, default="")


def _lineage(pid: int) -> list[Process]:
    """Return a process and then its ancestors."""
    found: list[Process] = []
    while len(found) < MAX_ANCESTORS and (process := read_process(pid)):
        found.append(process)
        pid = parent_of(pid)
    return found


def _is_manager(process: Process) -> bool:
    name = PurePath(script_of(process) or process.executable).name
    return name in ("supervisord", "supervisor.supervisord") or process.words[:1] == ("PM2",)


def _is_product(process: Process) -> bool:
    script = script_of(process)
    is_checkout = script.endswith("/main.py") and files.exists(
        f"{script[:-7]}incident_commander.py", follow=False
    )
    return is_checkout or PurePath(script).stem in ("incident-commander", "incident_commander")


def _is_worker(lineage: Sequence[Process], uses: Mapping[int, SocketUse]) -> bool:
    """Check whether a process works for an ancestor, and has no address of its own."""
    own = uses[lineage[0].pid]
    return any(
        {*own.ports, *own.paths} <= {*use.ports, *use.paths}
        and bool(own.ports or own.paths or it.executable == lineage[0].executable)
        for it in lineage[1:]
        if (use := uses.get(it.pid)) and use.is_service
    )


def _is_fixed(port: int, process: Process) -> bool:
    """Check whether somebody chose a port, and not the kernel."""
    low, high = (kernel.number("sys/net/ipv4/ip_local_port_range", it) for it in (0, 1))
    if not low <= port <= high or server_of(process.executable) or kind_of(process.executable)[1]:
        return True
    settings = " ".join((*process.words, proc_text(process.pid, "environ")))
    return re.search(rf"\b{port}\b", settings) is not None


def _reason_to_omit(lineage: Sequence[Process], use: SocketUse, port: int, now_ms: int) -> str:
    process, program = lineage[0], program_of(lineage[0].executable)
    if any(map(_is_product, lineage)):
        return selection.PRODUCT
    if _SYSTEM_PROGRAMS.fullmatch(program):
        return selection.OPERATING_SYSTEM
    if _CLIENTS.fullmatch(program):
        return CLIENT
    if port or use.paths:
        return ""
    if not use.calls_store:
        return RANDOM_PORT if use.ports else selection.CONTROL_ONLY
    if _has_prompt(process.pid):
        return CLIENT
    # cron forks itself once for each job.
    crons = [
        it for it in lineage if program_of(it.executable) in ("cron", "crond", "anacron", "atd")
    ]
    is_at_boot = len(crons) > 1 and crons[0].started_ms - crons[-1].started_ms < AT_BOOT_MS
    min_age_ms = MIN_CRON_AGE_MS if crons and not is_at_boot else MIN_WORKER_AGE_MS
    return SHORT_LIVED if now_ms - process.started_ms < min_age_ms else ""


@reading("process.has_prompt")
def _has_prompt(pid: int) -> bool:
    """Check whether a process is in the foreground of a terminal and reads single keys, as a REPL does."""
    terminal = proc_link(pid, "fd/0")
    stat = read_process_stat(pid)
    with suppress(OSError, termios.error):
        if stat and stat.is_foreground and re.fullmatch(r"/dev/pts/\d+", terminal):
            descriptor = os.open(terminal, os.O_RDONLY | os.O_NOCTTY | os.O_NONBLOCK)
            try:
                return not termios.tcgetattr(descriptor)[3] & termios.ICANON
            finally:
                os.close(descriptor)
    return False


def _service(binding: UnmanagedProcess, processes: Sequence[Process]) -> DiscoveredService:
    own = identity_of(processes[0])
    is_script = is_general_program(own.program)
    name = PurePath(own.script).stem if is_script else own.program
    if _GENERIC_NAMES.fullmatch(name):
        name = PurePath(own.directory).name or name or own.program
    fields: dict[str, str | int] = msgspec.to_builtins(binding)
    return DiscoveredService(
        name=one_line(f"{name}-{binding.port}" if binding.port else name),
        location="process",
        resource={key: it for key, it in fields.items() if it},
        pid=processes[0].pid,
        more_pids=tuple(it.pid for it in processes[1:]),
        program=own.program,
    )
