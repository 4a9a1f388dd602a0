"""Finds the server process of a data store, and its addresses, through ``/proc``."""

from collections.abc import Sequence

from engine.core.procfs.tcp import TcpState
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.profile import PROFILES, ServerProcess
from engine.observe.host import files
from engine.observe.host.processes import (
    MAX_PROC_BYTES,
    name_of,
    path_in_root,
    proc_text,
    process_tree,
    socket_inodes,
    status_numbers,
)
from engine.observe.host.procfs import read_tcp_sockets

MAX_TCP_ROWS = 28_000
"""Maximum number of rows read from each TCP table."""
MAX_WRAPPERS = 3
"""How deep a server may be below the service's main process, as in init, shell, mysqld_safe, mysqld."""

_ACCEPTS_CONNECTIONS = "00010000"


def find_server(service: ServiceTarget, others: Sequence[ServiceTarget]) -> ServerProcess | None:
    """Return the store that ``service`` runs, or None. Processes of ``others`` are not searched."""
    foreign = {pid for it in others if it.name != service.name for pid in it.pids}
    for index, main in enumerate(service.pids):
        for pid in process_tree(main, MAX_WRAPPERS, foreign):
            program = name_of(pid)
            kind = next(
                (it.type for it in PROFILES.all.values() if it.is_server(program, pid)), None
            )
            if kind is None:
                continue
            if (uids := status_numbers(pid, "Uid")) and (gids := status_numbers(pid, "Gid")):
                container = "".join(service.containers[index : index + 1])
                return ServerProcess(kind, pid, program, uids[1], gids[1], container)
    return None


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


def user_name(server: ServerProcess) -> str:
    """Return the name of the server's user in the server's own file system, or an empty string."""
    accounts = files.regular_text(path_in_root(server.pid, "/etc/passwd"), MAX_PROC_BYTES) or ""
    rows = (it.split(":") for it in accounts.splitlines())
    return next((it[0] for it in rows if it[2:3] == [str(server.uid)]), "")
