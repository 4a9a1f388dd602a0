"""The released sampler of TCP connections. The product now takes connections from its map."""
# pyright: reportPrivateUsage=false

from collections.abc import Iterable, Mapping

from engine.config.discovery.processes import (
    _listening,
    _network,
    _process_tree,
    _socket_inodes,
    _sockets,
)
from engine.config.discovery.sockets import Socket, outgoing
from engine.platforms.discovered import DiscoveredService


class Connections:
    """Accumulates the connections between services over repeated samples."""

    def __init__(self, services: Iterable[DiscoveredService]) -> None:
        """Track those of ``services`` that have a process on this machine."""
        self._here = [it for it in services if it.pid]
        self._by_port = {
            (_network(it.pid), port): it.name
            for it in self._here
            for port in _listening(it.pid, _process_tree(it.pid))
        }
        self._published = {port: it.name for it in self._here for port in it.ports}
        self._by_address = {
            host: it.name for it in self._here for host in it.hosts if host[:1].isdigit()
        }
        self.seen: dict[str, set[str]] = {it.name: set() for it in self._here}

    def look(self) -> None:
        """Record the TCP connections that currently exist between the tracked services."""
        tables: dict[str, list[Socket]] = {}
        for service in self._here:
            network = _network(service.pid)
            if network not in tables:
                tables[network] = outgoing(_sockets(service.pid))
            held = _socket_inodes(_process_tree(service.pid))
            for socket in tables[network]:
                callee = self._callee(network, socket) if socket.inode in held else None
                if callee is not None and callee != service.name:
                    self.seen[service.name].add(callee)

    def _callee(self, network: str, socket: Socket) -> str | None:
        if socket.peer in self._by_address:
            return self._by_address[socket.peer]
        if socket.peer != socket.address and not socket.peer.startswith("127."):
            return None
        return self._by_port.get((network, socket.peer_port)) or self._published.get(
            socket.peer_port
        )

    def result(self) -> Mapping[str, frozenset[str]]:
        """Return, for each caller, the services that it was connected to."""
        return {name: frozenset(callees) for name, callees in self.seen.items()}
