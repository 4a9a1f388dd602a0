"""Finds the process that holds a port or the lock of a file."""

import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from ipaddress import ip_address

from engine.core.procfs.tcp import TcpSocket, TcpState
from engine.core.redaction import redact_example
from engine.observe.checks.datastores.read.processes import MAX_TCP_ROWS
from engine.observe.host import kernel
from engine.observe.host.files import regular_text, status_or_none
from engine.observe.host.identity import own_pid
from engine.observe.host.processes import (
    all_pids,
    arguments_of,
    open_files,
    path_in_root,
    proc_path,
    socket_inodes,
)
from engine.observe.host.procfs import read_process_stat, read_tcp_sockets
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.model import Process

_LOCK = re.compile(r"(?m)^(\d+): +(-> )?\w+ +\w+ +\w+ +(\d+) \w+:\w+:(\d+) ")
_SCRIPT = re.compile(
    r"(?:\S*/)?(?:python|node(?:js)?|ruby|perl|php|(?:ba|da|a|k|z)?sh)[\d.]*(?: -[a-zA-Z])*"
    r" ([\w-]*[./][\w./-]{1,200})( [a-z]{2,12})?(?!\S)"
)


def _process(pid: int) -> Process | None:
    found = read_process_stat(pid)
    if found is None:
        return None
    process = Process(pid, redact_example(found.name), found.state == "T")
    with suppress(NotRecordedError):
        return process._replace(command=_script_of(pid))
    return process


@reading("process.script", is_optional=True)
def _script_of(pid: int) -> str:
    """Return the script that a process runs, with its subcommand. Other arguments may be secret."""
    found = _SCRIPT.match(" ".join(arguments_of(pid)))
    if found is None:
        return ""
    script, argument = found[1], found[2] or ""
    with suppress(OSError):
        # A script compares its subcommand with a literal, and has no reason to contain a password.
        text = regular_text(path_in_root(pid, script)) or ""
        if re.search(rf"""(?m)(?:["'|]|^[ \t]*){argument.strip()}["'|)]""", text):
            script += argument
    return redact_example(script)


def port_holder(network_pid: int, port: int) -> Process | None:
    """Return the process that listens on a port in the network of process ``network_pid``."""
    rows = read_tcp_sockets(network_pid, states={TcpState.LISTEN}, max_rows=MAX_TCP_ROWS)
    inodes = {it.inode for it in rows if it.local_port == port}
    pids = all_pids() if inodes else ()
    return next((_process(it) for it in pids if inodes & socket_inodes(it)), None)


def open_ports(network_pid: int) -> list[int]:
    """Return the ports that listen beyond loopback in the network of process ``network_pid``."""
    rows = read_tcp_sockets(network_pid, states={TcpState.LISTEN}, max_rows=MAX_TCP_ROWS)
    return sorted({it.local_port for it in rows if not ip_address(it.local.host).is_loopback})


def listeners_in(network_pid: int) -> list[Address] | None:
    """Return the TCP listeners in the network of a process, or None if they cannot be read."""
    try:
        rows = read_tcp_sockets(
            network_pid, states={TcpState.LISTEN}, max_rows=MAX_TCP_ROWS, strict=True
        )
        return sorted({Address(*it.local) for it in rows})
    except OSError:
        return None


def connections_to(network_pid: int, ports: Collection[int]) -> set[tuple[int, int]]:
    """Return the server's and the client's port of each local connection to ``ports``, even in TIME_WAIT."""
    found = set[tuple[int, int]]()
    for row in read_tcp_sockets(network_pid, max_rows=MAX_TCP_ROWS) if ports else ():
        local, remote = row.local, row.remote
        # Only the end that closed first stays in the table.
        ends = ((local, remote), (remote, local)) if local.host == remote.host else ()
        found.update((server.port, client.port) for server, client in ends if server.port in ports)
    return found


@reading("walk.local_client", is_optional=True)
def local_client(network_pid: int, port: int) -> Process | None:
    """Return another process that has a connection to ``port`` within its own network."""
    rows = read_tcp_sockets(network_pid, states={TcpState.ESTABLISHED}, max_rows=MAX_TCP_ROWS)
    inodes = {it.inode for it in rows if it.remote.port == port and _is_local(it)}
    pids = (it for it in all_pids() if it != own_pid()) if inodes else ()
    return next((_process(it) for it in pids if inodes & socket_inodes(it)), None)


def _is_local(row: TcpSocket) -> bool:
    return row.local.host == row.remote.host or ip_address(row.remote.host).is_loopback


def awaited_lock(pids: Sequence[int]) -> tuple[str, Process] | None:
    """Return a file whose lock one of ``pids`` waits for, and the other process that holds it.

    Workers that take turns at a lock of their own are no problem.
    """
    rows = _LOCK.findall(kernel.text("locks"))
    owners = {number: int(pid) for number, is_waiting, pid, _ in rows if not is_waiting}
    for number, is_waiting, pid, inode in rows:
        if is_waiting and int(pid) in pids and owners.get(number, int(pid)) not in pids:
            holder, path = _process(owners[number]), _open_path(int(pid), int(inode))
            if holder is not None and path:
                return redact_example(path), holder
    return None


def _open_path(pid: int, inode: int) -> str:
    for it in open_files(pid):
        found = status_or_none(proc_path(pid, f"fd/{it.number}"))
        if found and found.st_ino == inode:
            return it.target
    return ""
