"""Finds the server process of a data store, and its addresses, through ``/proc``."""

import ipaddress
import os
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath

import msgspec

from engine.checks.collector import ServiceTarget
from engine.checks.datastores.settings import StoreType
from engine.core.procfs.read import read_children, read_tcp_sockets
from engine.core.procfs.tcp import TcpState, decode_address

MAX_PROCESSES = 512
"""Maximum number of processes examined for one service."""
MAX_DESCRIPTORS = 4_096
"""Maximum number of open files examined for one process."""
MAX_PROC_BYTES = 4 << 20
"""Maximum size read from a file in ``/proc``: about 28,000 lines of a socket table."""
MAX_TCP_ROWS = 28_000
"""Maximum number of rows read from each TCP table."""
MAX_WRAPPERS = 3
"""How deep a server may be below the service's main process, as in init, shell, mysqld_safe, mysqld."""
MAX_LINKS = 16

_PROGRAMS = {
    "postgres": StoreType.POSTGRES,
    "postmaster": StoreType.POSTGRES,
    "pgbouncer": StoreType.PGBOUNCER,
    "mysqld": StoreType.MYSQL,
    "mariadbd": StoreType.MYSQL,
    "redis-server": StoreType.REDIS,
    "valkey-server": StoreType.REDIS,
    "keydb-server": StoreType.REDIS,
}
_LOCAL_ADDRESS = re.compile(r"-- ([\d.]+)\n\s+/32 host LOCAL")
_ACCEPTS_CONNECTIONS = "00010000"


class ServerProcess(msgspec.Struct, frozen=True):
    """The main process of a store."""

    type: StoreType
    pid: int
    program: str
    uid: int
    gid: int
    container: str = ""


def proc_text(pid: int | str, name: str) -> str:
    """Return a file below ``/proc/PID``, or an empty string if it cannot be read."""
    try:
        with Path(f"/proc/{pid}/{name}").open("rb") as file:
            return file.read(MAX_PROC_BYTES).decode(errors="replace")
    except OSError:
        return ""


def status_numbers(pid: int, field: str) -> list[int]:
    """Return the numbers of one line of a process's status, such as ``Uid``."""
    line = re.search(rf"^{field}:(.*)$", proc_text(pid, "status"), re.MULTILINE)
    return [int(it) for it in line[1].split()] if line else []


def process_tree(pid: int, max_depth: int = 8, skip: Collection[int] = ()) -> Iterator[int]:
    """Yield a process and its descendants, parents first, without the subtrees in ``skip``."""
    pending = [(pid, 0)]
    for current, depth in pending:
        yield current
        if depth < max_depth and len(pending) < MAX_PROCESSES:
            children = [it for it in read_children(current) if it not in skip]
            pending += [(it, depth + 1) for it in children[: MAX_PROCESSES - len(pending)]]


def find_server(service: ServiceTarget, others: Sequence[ServiceTarget]) -> ServerProcess | None:
    """Return the store that ``service`` runs, or None. Processes of ``others`` are not searched."""
    foreign = {pid for it in others if it.name != service.name for pid in it.pids}
    for index, main in enumerate(service.pids):
        for pid in process_tree(main, MAX_WRAPPERS, foreign):
            program = proc_text(pid, "comm").strip()
            kind = _PROGRAMS.get(program)
            if program.startswith("beam") and "\0rabbit\0" in proc_text(pid, "cmdline"):
                kind = StoreType.RABBITMQ
            if kind is None or (
                kind is StoreType.REDIS and "[sentinel]" in proc_text(pid, "cmdline")
            ):
                continue
            if (uids := status_numbers(pid, "Uid")) and (gids := status_numbers(pid, "Gid")):
                container = "".join(service.containers[index : index + 1])
                return ServerProcess(kind, pid, program, uids[1], gids[1], container)
    return None


def socket_inodes(pid: int) -> set[int]:
    """Return the inodes of a process's sockets. The set is empty if access is denied."""
    inodes: set[int] = set()
    with suppress(OSError), os.scandir(f"/proc/{pid}/fd") as entries:
        for _, entry in zip(range(MAX_DESCRIPTORS), entries, strict=False):
            with suppress(OSError):
                if (target := os.readlink(entry.path)).startswith("socket:["):  # noqa: PTH115
                    inodes.add(int(target[8:-1]))
    return inodes


def network_of(pid: int | str) -> int:
    """Return a number that identifies a process's network namespace, or 0 if the process is gone."""
    try:
        # Unlike /proc/PID/ns/net, this file is visible to all users.
        return Path(f"/proc/{pid}/net/dev").stat().st_ino
    except OSError:
        return 0


def local_addresses(pid: int | str) -> list[str]:
    """Return the IP addresses of a process's network namespace, without loopback addresses."""
    found = _LOCAL_ADDRESS.findall(proc_text(pid, "net/fib_trie"))
    lines = proc_text(pid, "net/if_inet6").splitlines()
    found += [str(ipaddress.IPv6Address(int(it.split()[0], 16))) for it in lines]
    return [it for it in dict.fromkeys(found) if not ipaddress.ip_address(it).is_loopback]


def is_on_attached_network(address: str) -> bool:
    """Check whether an IPv4 address is on a directly attached network, such as a Docker bridge."""
    routes = [it.split() for it in proc_text("self", "net/route").splitlines()[1:]]
    return any(
        ipaddress.ip_address(address)
        in ipaddress.ip_network(f"{decode_address(it[1])}/{decode_address(it[7])}", strict=False)
        for it in routes
        if not int(it[2], 16) and int(it[7], 16)
    )


def tcp_listeners(server: ServerProcess) -> list[tuple[str, int]]:
    """Return the addresses at which a server listens, as seen in its own network namespace."""
    inodes = socket_inodes(server.pid)
    listeners = read_tcp_sockets(server.pid, states={TcpState.LISTEN}, max_rows=MAX_TCP_ROWS)
    # Without access to the process's files, the socket's owner is the best evidence.
    return [
        it.local for it in listeners if (it.inode in inodes if inodes else it.uid == server.uid)
    ]


def unix_listeners(server: ServerProcess) -> list[str]:
    """Return the paths under which this process can reach the Unix sockets of a server."""
    inodes = socket_inodes(server.pid)
    rows = (it.split(None, 7) for it in proc_text(server.pid, "net/unix").splitlines()[1:])
    paths = [
        it[7]
        for it in rows
        if len(it) == 8 and it[3] == _ACCEPTS_CONNECTIONS and int(it[6]) in inodes
    ]
    return [path_in_root(server.pid, it) for it in paths if not it.startswith("@")]


def path_in_root(pid: int, path: str) -> str:
    """Return the path under which this process sees a file of process ``pid``.

    The kernel would resolve an absolute link, such as ``/var/run``, in this process's root, and so
    lead from a container to a file of the host.
    """
    root = f"/proc/{pid}/root"
    if not path.startswith("/"):
        with suppress(OSError):
            path = str(Path(f"/proc/{pid}/cwd").readlink() / path)
    pending, links = list(PurePosixPath(path).parts), 0
    done: list[str] = []
    while pending:
        part = pending.pop(0)
        if part.startswith("/"):
            done = []
        elif part == "..":
            done = done[:-1]
        else:
            try:
                target = Path(root, *done, part).readlink()
            except OSError:
                done.append(part)
                continue
            if (links := links + 1) > MAX_LINKS:
                return root
            pending[:0] = target.parts
    return str(Path(root, *done))


def user_name(server: ServerProcess) -> str:
    """Return the name of the server's user in the server's own file system, or an empty string."""
    path = Path(path_in_root(server.pid, "/etc/passwd"))
    with suppress(OSError):
        if path.is_file():
            with path.open(errors="replace") as file:
                rows = (it.split(":") for it in file.read(MAX_PROC_BYTES).splitlines())
            return next((it[0] for it in rows if it[2:3] == [str(server.uid)]), "")
    return ""
