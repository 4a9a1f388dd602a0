"""Finds the monitored service behind each client connection of a data store."""

from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property

import msgspec

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.profile import ServerProcess, profile_of
from engine.observe.checks.datastores.sessions import Session
from engine.observe.host.processes import (
    local_addresses,
    network_of,
    process_tree,
    socket_inodes,
    status_numbers,
)
from engine.observe.host.socket_tables import plain_address, tcp_connections, unix_peers


class ClientDirectory:
    """A snapshot of which service owns which address and socket. Each part is read on first use."""

    def __init__(
        self, services: Sequence[ServiceTarget], server: ServerProcess | None, port: int
    ) -> None:
        """Prepare to look up the clients of the store that listens on ``port``."""
        self._services = services
        self._server = server
        self._port = port

    def name_sessions(self, sessions: Sequence[Session]) -> list[Session]:
        """Return the sessions with ``service`` set wherever it can be found."""
        return [msgspec.structs.replace(it, service=self._service_of(it)) for it in sessions]

    def service_at(self, address: str, port: int) -> str:
        """Return the service that connects from this address and port, or an empty string."""
        address = plain_address(address)
        if address in self._by_address:
            return self._by_address[address]
        # For a store on another host, the same port number may also be in use by another machine.
        is_local = address == "localhost" or address.startswith("127.") or address == "::1"
        if is_local or address in self._own_addresses:
            return self._by_port.get(port, "")
        return ""

    def _service_of(self, session: Session) -> str:
        if session.port > 0:
            return self.service_at(session.address, session.port)
        return self._by_backend.get(session.id, "") if session.is_client else ""

    @cached_property
    def _shared_networks(self) -> dict[int, int]:
        """One process from each network namespace whose IP address does not identify a single service."""
        pids = [self._server.pid] if self._server else []
        return {network_of(it): it for it in pids} | {network_of("self"): 0}

    @cached_property
    def _own_addresses(self) -> set[str]:
        pids = self._shared_networks.values()
        return {address for pid in pids for address in local_addresses(pid or "self")}

    @cached_property
    def _by_address(self) -> dict[str, str]:
        found: dict[str, str] = {}
        for service in self._services:
            for pid in service.pids:
                if network_of(pid) not in self._shared_networks:
                    for address in local_addresses(pid):
                        is_shared = found.get(address, service.name) != service.name
                        found[address] = "" if is_shared else service.name
        return found

    @cached_property
    def _by_inode(self) -> dict[int, str]:
        mains = {pid for it in self._services for pid in it.pids}
        return {
            inode: service.name
            for service in self._services
            for main in service.pids
            for pid in process_tree(main, skip=mains)
            for inode in socket_inodes(pid)
        }

    @cached_property
    def _by_port(self) -> dict[int, str]:
        found: dict[int, str] = {}
        for pid in self._shared_networks.values():
            with suppress(OSError):
                for it in tcp_connections(pid, peer_port=self._port):
                    if name := self._by_inode.get(it.inode):
                        found[it.port] = name
        return found

    @cached_property
    def _by_backend(self) -> dict[int, str]:
        """The service at the other end of each PostgreSQL backend's Unix socket, by session id."""
        if self._server is None or not profile_of(self._server.type).forks_sessions:
            return {}
        try:
            peers = unix_peers(self._server.pid)
        except OSError:
            return {}
        found: dict[int, str] = {}
        backends = list(process_tree(self._server.pid, 1))
        # Backends inherit sockets such as the one to the journal.
        inherited = socket_inodes(self._server.pid)
        for pid in backends[1:]:
            for inode in socket_inodes(pid) - inherited:
                if name := self._by_inode.get(peers.get(inode, 0)):
                    found[(status_numbers(pid, "NSpid") or [pid])[-1]] = name
        return found
