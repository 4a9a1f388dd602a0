"""What was read about the services of one machine, from which its map is built. No I/O."""

from collections.abc import Mapping

import msgspec

from engine.observe.topology.externals import ServerSetting
from engine.observe.topology.model import Service
from engine.observe.topology.proxy.model import Address, ProxyConfig


class Network(msgspec.Struct, frozen=True):
    """A network namespace."""

    id: int = 0
    addresses: frozenset[str] = frozenset()
    """Its IP addresses, other than those of the loopback interface."""
    listening: frozenset[Address] = frozenset()
    """The sockets on which any process listens, whether or not it is monitored."""


class ServiceReading(msgspec.Struct, frozen=True, kw_only=True):
    """The sockets and the configuration of one service."""

    service: Service
    networks: tuple[Network, ...] = ()
    """The network of each running instance."""
    host_names: frozenset[str] = frozenset()
    """The names by which other containers reach the service."""
    container_networks: frozenset[str] = frozenset()
    """The container networks in which ``host_names`` are valid."""
    container_hosts: frozenset[str] = frozenset()
    """The own names and the IP addresses of its containers, whether or not they listen."""
    published: frozenset[Address] = frozenset()
    """The addresses of the machine that lead to the service's containers."""
    forwarded: Mapping[Address, int] = {}
    """The port in the container to which each of them leads."""
    is_new_container: bool = False
    was_redefined: bool = False
    """Whether that container is known to have another definition than its predecessor."""

    accepted: frozenset[Address] = frozenset()
    """The listeners of other processes whose connections the service handles, as a PM2 cluster does."""
    peers: frozenset[Address] = frozenset()
    """The servers to which the service is connected or is connecting."""
    mentions: frozenset[Address] = frozenset()
    """The addresses in its environment, arguments and configuration files."""
    servers: tuple[ServerSetting, ...] = ()
    """How it connects to the TCP addresses in its settings."""
    name_servers: tuple[str, ...] = ()
    """The addresses of its resolvers, if its settings have a name that needs them."""
    named_sockets: frozenset[Address] = frozenset()
    """The Unix sockets that its own directory in ``/etc`` names. No other service shares those files."""
    resolved: Mapping[str, tuple[str, ...]] = {}
    """The IP addresses of the host names that the service uses."""
    socket_ids: Mapping[str, str] = {}
    """For each path of a Unix socket, a key that is the same through all links and mounts."""
    proxy: ProxyConfig = ProxyConfig()
    error: str = ""
    """Why the service's sockets could not be read."""

    @property
    def name(self) -> str:
        return self.service.name

    @property
    def upstreams(self) -> set[Address]:
        """All servers in the service's proxy configuration."""
        locations = (it for host in self.proxy.hosts for it in host.locations)
        return {*self.proxy.tcp_upstreams, *(to for it in locations for to in it.upstreams)}
