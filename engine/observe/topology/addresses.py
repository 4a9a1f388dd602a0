"""Finds what is behind an address, as seen from the service that uses it. No I/O."""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from engine.core.net.host_names import is_address
from engine.observe.topology.peers import Peers, is_routable
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.readings import Network, ServiceReading

LOOPBACK_OF_WILDCARD = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 -- compared, not bound


class AddressBook:
    """An index of the addresses at which the services of one machine and its peers accept connections."""

    def __init__(
        self, readings: Iterable[ServiceReading], machine: Network, peers: Peers | None = None
    ) -> None:
        self._machine = machine
        self.peers = peers or Peers()
        self._networks = dict.fromkeys(machine.addresses, machine)
        self._owners: dict[tuple[int, Address], list[str]] = defaultdict(list)
        self._by_socket: dict[str, list[str]] = defaultdict(list)
        self._by_host_name: dict[str, list[ServiceReading]] = defaultdict(list)
        self._containers: dict[str, str] = {}
        for it in readings:
            self._add(it)

    def _add(self, reading: ServiceReading) -> None:
        self._containers |= dict.fromkeys(reading.container_hosts, reading.name)
        for name in reading.host_names:
            self._by_host_name[name].append(reading)
        for address in reading.published:
            self._owners[self._machine.id, address].append(reading.name)
        own = {it.address for it in reading.service.listeners}
        for network in reading.networks:
            for host in network.addresses:
                self._networks.setdefault(host, network)
            for address in own:
                self._owners[network.id, address].append(reading.name)
        for path in filter(None, (it.path for it in own)):
            self._by_socket[reading.socket_ids.get(path, path)].append(reading.name)

    def services_at(self, caller: ServiceReading, address: Address) -> tuple[str, ...]:
        """Return the services that receive, or should receive, a connection from ``caller`` to ``address``."""
        if address.path:
            key = caller.socket_ids.get(address.path, address.path)
            return tuple(dict.fromkeys(self._by_socket.get(key, ())))
        named = self._by_host_name.get(address.host, ())
        if near := [it for it in named if it.container_networks & caller.container_networks]:
            return tuple(it.name for it in [it for it in near if it.networks] or near)
        for network, bound in self._bindings(caller, address):
            if (owners := self._owners.get((network.id, bound))) or bound in network.listening:
                return tuple(dict.fromkeys(owners or ()))
        if address.host in self._containers and address.host not in caller.resolved:
            return (self._containers[address.host],)
        return self.peers.services_at(
            (it.host for it in self.remote(caller, address)), address.port
        )

    def remote(self, caller: ServiceReading, address: Address) -> tuple[Address, ...]:
        """Return the IP addresses behind ``address`` at which a service of another machine listens."""
        if address.path or not self.peers.hosts:
            return ()
        hosts = (it for it in _ip_addresses(caller, address.host) if it not in self._networks)
        return tuple(
            Address(it, address.port) for it in hosts if self.peers.services_at([it], address.port)
        )

    def is_unmanaged(self, caller: ServiceReading, address: Address) -> bool:
        """Check whether an address that no service has is remote, or has some other listener."""
        if address.path:
            return any(address in it.listening for it in caller.networks)
        if local := list(self._bindings(caller, address)):
            return any(bound in network.listening for network, bound in local)
        # A bare name that nothing resolves is most likely a container that is stopped.
        return "." in address.host or bool(_ip_addresses(caller, address.host))

    def is_elsewhere(self, caller: ServiceReading, address: Address) -> bool:
        """Check whether ``address`` belongs neither to this machine nor to a monitored service."""
        if any(self._bindings(caller, address)) or self.services_at(caller, address):
            return False
        hosts = _ip_addresses(caller, address.host)
        return all(map(is_routable, hosts)) if hosts else "." in address.host

    def _bindings(
        self, caller: ServiceReading, address: Address
    ) -> Iterator[tuple[Network, Address]]:
        """Yield the local sockets that would accept the connection, in the kernel's order."""
        own = caller.networks[0] if caller.networks else self._machine
        for host in _ip_addresses(caller, address.host):
            is_own = host.startswith("127.") or host == "::1" or host in own.addresses
            if network := own if is_own else self._networks.get(host):
                for bound in (host, "::") if ":" in host else (host, *LOOPBACK_OF_WILDCARD):
                    yield network, Address(bound, address.port)


def _ip_addresses(caller: ServiceReading, host: str) -> tuple[str, ...]:
    if host in ("", "localhost", *LOOPBACK_OF_WILDCARD):
        return tuple(LOOPBACK_OF_WILDCARD.values())
    return (host,) if ":" in host or is_address(host) else caller.resolved.get(host, ())


def external_name(caller: ServiceReading, address: Address) -> str:
    """Return ``address`` with the host name by which ``caller`` knows it, if only one name fits."""
    names = [name for name, hosts in caller.resolved.items() if address.host in hosts]
    used = {it.host for it in caller.mentions}
    names = [it for it in names if it in used] or names
    return str(Address(names[0], address.port) if len(names) == 1 else address)
