"""Bounded readers of the ``stat`` files and TCP tables below ``root``, a mount of procfs.

A process can exit at any time. Unless a function documents an error, a file that is missing or
unreadable therefore gives None or no rows.
"""

import os
from collections.abc import Collection, Iterator
from contextlib import suppress
from functools import partial
from itertools import islice, takewhile
from pathlib import Path

from engine.core.procfs.stat import (
    CpuTimes,
    ProcessStat,
    parse_boot_time_s,
    parse_cpu_times,
    parse_process_stat,
    parse_process_state,
)
from engine.core.procfs.tcp import ALL_STATES, TcpSocket, TcpState, parse_tcp_sockets
from engine.observe.host.files import read_bytes
from engine.observe.host.identity import system_constant
from engine.observe.host.netlink import tcp_sockets
from engine.observe.host.readings import is_real, reading

PROC = Path("/proc")
MAX_STAT_BYTES = 4_096
"""Enough for a process's ``stat`` file: a name and about 50 numbers of up to 20 digits."""
MAX_HOST_STAT_BYTES = 4 << 20
"""Enough for ``/proc/stat``, which has a line for each CPU and a number for each interrupt."""
MAX_VMSTAT_BYTES = 32 << 10
"""Enough for ``/proc/vmstat``, which has about 200 short lines."""
MAX_THREADS = 4_096
"""The children of further threads of one process are not read, because each thread costs a file."""
MAX_DEPTH = 256
MAX_TCP_ROWS = 100_000
"""Default number of rows read from each table. The kernel lists listening sockets first."""
MAX_TCP_ROW_LENGTH = 512
"""A row has fewer than 200 characters. A longer line counts as several rows."""


def ticks_per_second() -> int:
    """Return the number of clock ticks in a second."""
    return system_constant("SC_CLK_TCK")


def read_process_stat(pid: int | str, root: Path = PROC) -> ProcessStat | None:
    """Return the status of a process. For one thread, pass ``PID/task/TID``."""
    return parse_process_stat(_read_start(f"{root}/{pid}/stat"))


def read_process_state(pid: int | str, root: Path = PROC) -> str | None:
    """Return only the state letter of a process."""
    return parse_process_state(_read_start(f"{root}/{pid}/stat"))


@reading("process.children")
def read_children(pid: int, root: Path = PROC) -> list[int]:
    """Return the processes that any thread of a process has started."""
    tasks, found = f"{root}/{pid}/task", list[int]()
    with suppress(OSError):
        for thread in os.listdir(tasks)[:MAX_THREADS]:
            listed = _read_start(f"{tasks}/{thread}/children")
            # The size limit may have cut the last number.
            found += map(int, listed.split()[: -1 if len(listed) == MAX_STAT_BYTES else None])
    return found


def walk_tree(
    first: int,
    limit: int,
    root: Path = PROC,
    *,
    max_depth: int = MAX_DEPTH,
    skip: Collection[int] = (),
) -> Iterator[tuple[int, bool]]:
    """Yield up to ``limit`` of a process and its descendants, parents first, and whether each has children.

    The subtrees in ``skip`` are left out.
    """
    pending = [(first, 0)]
    for pid, depth in islice(pending, limit):
        children = [it for it in read_children(pid, root) if it not in skip]
        if depth < max_depth:
            pending += [(it, depth + 1) for it in children[: limit - len(pending)]]
        yield pid, bool(children)


def read_oom_kills(root: Path = PROC) -> int | None:
    """Return how many processes the kernel has killed for lack of memory, in any container."""
    with suppress(OSError, ValueError):
        counters = read_bytes(root / "vmstat", MAX_VMSTAT_BYTES)
        return int(counters.partition(b"\noom_kill ")[2].partition(b"\n")[0])
    return None


def read_all_process_stats(root: Path = PROC) -> Iterator[ProcessStat]:
    """Yield the status of every visible process.

    Raises:
        OSError: ``root`` cannot be listed.
    """
    for name in _numbered(root):
        if stat := read_process_stat(name, root):
            yield stat


@reading("process.numbered")
def _numbered(root: Path) -> list[str]:
    return [it for it in os.listdir(root) if it.isdigit()]


def read_cpu_seconds(pid: int, root: Path = PROC) -> float:
    """Return the user and system time of a process that is expected to exist.

    Raises:
        ProcessLookupError: The process has exited or is not visible.
    """
    stat = read_process_stat(pid, root)
    if stat is None:
        raise ProcessLookupError(f"process {pid} has exited or is not visible in {root}")
    return stat.cpu_ticks / ticks_per_second()


def read_cpu_times(root: Path = PROC) -> CpuTimes | None:
    """Return the time of all CPUs since boot."""
    return parse_cpu_times(_read_start(f"{root}/stat"))


def read_boot_time_s(root: Path = PROC) -> int | None:
    """Return the boot time in Unix seconds."""
    try:
        return parse_boot_time_s(read_bytes(root / "stat", MAX_HOST_STAT_BYTES))
    except OSError:
        return None


def read_tcp_sockets(
    pid: int | str,
    root: Path = PROC,
    *,
    states: Collection[TcpState] = ALL_STATES,
    max_rows: int = MAX_TCP_ROWS,
    strict: bool = False,
) -> Iterator[TcpSocket]:
    """Yield the sockets with one of ``states`` among the rows of ``read_tcp_lines``."""
    if is_real() and (found := _listed_sockets(pid, root, states, max_rows)) is not None:
        return iter(found)
    return parse_tcp_sockets(read_tcp_lines(pid, root, max_rows=max_rows, strict=strict), states)


def _listed_sockets(
    pid: int | str, root: Path, states: Collection[TcpState], max_rows: int
) -> list[TcpSocket] | None:
    """Return the sockets without the text tables, or None if only those are available.

    Each read of a text table visits every slot of the kernel's hash table, which takes milliseconds.
    """
    if root == PROC and (pid == "self" or (isinstance(pid, int) and pid > 0)):
        with suppress(OSError):
            return tcp_sockets(pid if isinstance(pid, int) else 0, states, max_rows)
    return None


@reading("socket.listening_ports")
def read_listening_ports(pid: int | str, root: Path = PROC) -> frozenset[int]:
    """Return the listening TCP ports of a network namespace. The kernel lists them before any connection."""
    if (found := _listed_sockets(pid, root, {TcpState.LISTEN}, MAX_TCP_ROWS)) is not None:
        return frozenset(it.local_port for it in found)
    ports = set[int]()
    for name in ("tcp", "tcp6"):
        with suppress(OSError), (root / str(pid) / "net" / name).open() as table:
            sockets = parse_tcp_sockets(islice(table, 1, MAX_TCP_ROWS), ALL_STATES)
            listening = takewhile(lambda it: it.state is TcpState.LISTEN, sockets)
            ports.update(it.local.port for it in listening)
    return frozenset(ports)


def read_tcp_lines(
    pid: int | str, root: Path = PROC, *, max_rows: int = MAX_TCP_ROWS, strict: bool = False
) -> Iterator[str]:
    """Yield up to ``max_rows`` IPv4 rows, then as many IPv6 rows, of a process's network namespace.

    Raises:
        OSError: ``strict`` is set and the IPv4 table cannot be read. The IPv6 table is always
            optional, because a kernel may lack IPv6.
    """
    if is_real():
        # Many callers stop at the first match, and the kernel needs time for each further row.
        yield from _tcp_lines(pid, root, max_rows, strict)
    else:
        yield from _all_tcp_lines(pid, root, max_rows, strict)


@reading("socket.tcp_table")
def _all_tcp_lines(pid: int | str, root: Path, max_rows: int, strict: bool) -> list[str]:
    return list(_tcp_lines(pid, root, max_rows, strict))


def _tcp_lines(pid: int | str, root: Path, max_rows: int, strict: bool) -> Iterator[str]:
    for name in ("tcp", "tcp6"):
        try:
            with open(f"{root}/{pid}/net/{name}", encoding="ascii", errors="replace") as table:
                lines = iter(partial(table.readline, MAX_TCP_ROW_LENGTH), "")
                yield from islice(lines, 1, 1 + max_rows)
        except OSError:
            if strict and name == "tcp":
                raise


@reading("process.line")
def _read_start(path: str) -> bytes:
    """Return up to ``MAX_STAT_BYTES`` of a file, or no bytes if the file cannot be read."""
    # Some callers run every second, and a file object would cost more than the read itself.
    try:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            return os.read(descriptor, MAX_STAT_BYTES)
        finally:
            os.close(descriptor)
    except OSError:
        return b""
