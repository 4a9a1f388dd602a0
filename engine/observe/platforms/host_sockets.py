"""What the processes of this machine listen on, and whether they call a data store. No traffic is sent."""

import re
from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property
from pathlib import Path

from engine.core.procfs.tcp import TcpSocket, TcpState
from engine.observe.host import files, identity
from engine.observe.host.processes import proc_text, socket_inodes
from engine.observe.host.procfs import read_all_process_stats, read_tcp_sockets
from engine.observe.host.socket_tables import unix_peers
from engine.observe.platforms.discovered import SocketUse, kind_of
from engine.observe.topology.mentions import STORE_PORTS

_UNIX_ROW = re.compile(r"^\w+: \w+ \w+ (\w+) \w+ \w+ +(\d+) (.+)$", re.MULTILINE)
_ACCEPTS = "00010000"


class HostSockets:
    """A snapshot of the sockets in this network namespace. Each table is read on first use."""

    def use_of(self, pids: Iterable[int]) -> SocketUse:
        """Return how some processes use sockets. Only root sees those of other users."""
        held = {inode for pid in pids for inode in socket_inodes(pid)}
        if not held:
            return SocketUse()
        paths = {self.unix_listeners[it] for it in held if it in self.unix_listeners}
        return SocketUse(
            ports=tuple(sorted({self.ports[it] for it in held if it in self.ports})),
            paths=tuple(sorted(filter(_is_for_other_programs, paths))),
            has_control_socket=not all(map(_is_for_other_programs, paths)),
            calls_store=not held.isdisjoint(self._store_clients),
        )

    @cached_property
    def ports(self) -> dict[int, int]:
        """The port of each listening TCP socket, by inode."""
        return {it.inode: it.local_port for it in self._tcp if it.state is TcpState.LISTEN}

    @cached_property
    def unix_listeners(self) -> dict[int, str]:
        """The path of each listening Unix socket, by inode."""
        return {int(inode): path for flags, inode, path in self._unix if flags == _ACCEPTS}

    @cached_property
    def _tcp(self) -> list[TcpSocket]:
        return list(read_tcp_sockets("self", states={TcpState.LISTEN, TcpState.ESTABLISHED}))

    @cached_property
    def _unix(self) -> list[tuple[str, str, str]]:
        return _UNIX_ROW.findall(proc_text("self", "net/unix"))

    @cached_property
    def _store_clients(self) -> set[int]:
        stores = (it.pid for it in read_all_process_stats() if kind_of(it.name)[1])
        held = {inode for pid in stores for inode in socket_inodes(pid)}
        local = {port for inode, port in self.ports.items() if inode in held}
        accepted = {it.local_hex for it in self._tcp if it.local_port in local}
        listening = set(self.ports.values())
        clients = {
            it.inode
            for it in self._tcp
            if it.local_port not in listening
            and (it.remote_hex in accepted or it.remote.port in STORE_PORTS)
        }
        # Only the accepting end has a path, which excludes a store's own socket to the journal.
        served = held.intersection(int(inode) for _, inode, _ in self._unix)
        with suppress(OSError):
            clients.update(
                it for it, peer in unix_peers(identity.own_pid()).items() if peer in served
            )
        return clients


def _is_for_other_programs(path: str) -> bool:
    """Check that a Unix socket is not abstract, in a private directory, or reserved for root."""
    if not path.startswith("/"):
        return not path.startswith("@")
    try:
        status = files.status(path)
        is_private = any(not files.status(it).st_mode & 0o011 for it in Path(path).parents)
    except OSError:
        return False
    is_shared = status.st_uid or status.st_mode & (0o022 if status.st_gid else 0o002)
    return bool(is_shared) and not is_private
