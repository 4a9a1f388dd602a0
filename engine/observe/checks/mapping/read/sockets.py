"""Reads where processes listen and which servers they call, over TCP and Unix sockets."""

from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple

from engine.core.procfs.tcp import TcpState
from engine.observe.checks.datastores.read.processes import MAX_TCP_ROWS
from engine.observe.host import files
from engine.observe.host.processes import (
    local_addresses,
    network_of,
    path_in_root,
    proc_text,
    socket_inodes,
)
from engine.observe.host.procfs import read_tcp_sockets
from engine.observe.host.socket_tables import unix_peers
from engine.observe.topology.addresses import LOOPBACK_OF_WILDCARD
from engine.observe.topology.model import Listener
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.readings import Network

MAX_LISTENERS = 256
_STATES = frozenset({TcpState.LISTEN, TcpState.ESTABLISHED, TcpState.SYN_SENT})
_ACCEPTS_CONNECTIONS = "00010000"
_POOL_TITLE = "php-fpm: pool "


class ProcessSockets(NamedTuple):
    """The sockets of a group of processes."""

    listeners: set[Listener]
    accepted: set[Address]
    connected: set[Address]
    connecting: set[Address]


class SocketTable:
    """The sockets of one network namespace at one moment, by inode."""

    def __init__(self, pid: int) -> None:
        """Read the tables in the network namespace of process ``pid``."""
        rows = list(read_tcp_sockets(pid, states=_STATES, max_rows=MAX_TCP_ROWS))
        self._listeners = {
            it.inode: Address(*it.local) for it in rows if it.state is TcpState.LISTEN
        }
        self._connections = {it.inode: it for it in rows if it.state is not TcpState.LISTEN}
        paths: dict[int, Address] = {}
        for row in (it.split(None, 7) for it in proc_text(pid, "net/unix").splitlines()[1:]):
            if len(row) == 8 and row[6].isdecimal() and not row[7].startswith("@"):
                table = self._listeners if row[3] == _ACCEPTS_CONNECTIONS else paths
                table[int(row[6])] = Address(path=row[7])
        self._unix_servers: dict[int, Address] = {}
        with suppress(OSError):  # Only root may ask the kernel about another namespace.
            peers = unix_peers(pid) if paths else {}
            self._unix_servers = {own: paths[it] for own, it in peers.items() if it in paths}
        self.network = Network(
            network_of(pid), frozenset(local_addresses(pid)), frozenset(self._listeners.values())
        )

    def add_sockets(self, pids: Iterable[int], found: ProcessSockets) -> None:
        """Add the sockets that ``pids`` hold to ``found``."""
        pools: dict[Address, str] = {}
        for pid in pids:
            inodes = socket_inodes(pid)
            own = [self._listeners[it] for it in inodes if it in self._listeners]
            for address in own:
                pools[address] = pools.get(address) or (_pool_of(pid) if len(own) == 1 else "")
            found.connected.update(filter(None, map(self._unix_servers.get, inodes)))
            for it in filter(None, map(self._connections.get, inodes)):
                host, port = it.local
                bound = {Address(at, port) for at in (host, *LOOPBACK_OF_WILDCARD)}
                if accepting := bound & self.network.listening:
                    found.accepted.update(accepting)
                else:
                    is_open = it.state is TcpState.ESTABLISHED
                    (found.connected if is_open else found.connecting).add(Address(*it.remote))
        first = sorted(pools, key=lambda it: (it.path, it.port))[:MAX_LISTENERS]
        found.listeners.update(Listener(it, pools[it]) for it in first)


def _pool_of(pid: int) -> str:
    title = proc_text(pid, "cmdline").partition("\0")[0]
    return title.removeprefix(_POOL_TITLE).strip()[:64] if title.startswith(_POOL_TITLE) else ""


def socket_ids(pid: int, addresses: Iterable[Address]) -> dict[str, str]:
    """Return the device and inode of each Unix socket, by its path as process ``pid`` sees it."""
    found = {}
    for path in {it.path for it in addresses if it.path}:
        with suppress(OSError, ValueError):
            status = files.status(path_in_root(pid, path), follow=False)
            found[path] = f"{status.st_dev}:{status.st_ino}"
    return found
