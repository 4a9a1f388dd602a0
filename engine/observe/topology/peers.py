"""The address table of a fleet: what each machine announces, and how the others use it. No I/O."""

import ipaddress
from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from engine.observe.topology.model import Connection, MapPart
from engine.observe.topology.proxy.model import Address

MAX_ADDRESSES, MAX_ENDPOINTS, MAX_CALLS = 32, 512, 1_024
_WILDCARDS = ("0.0.0.0", "::")  # noqa: S104 -- compared, not bound


class Endpoint(MapPart, frozen=True, order=True):
    """A TCP address at which other machines can reach a service."""

    service: str
    address: Address


class Announcement(MapPart, frozen=True):
    """What one machine publishes about itself, so that the others can complete their maps."""

    host_name: str = ""
    addresses: tuple[str, ...] = ()
    endpoints: tuple[Endpoint, ...] = ()
    calls: tuple[Connection, ...] = ()
    """The configured or observed calls from its services to any monitored service."""
    proxies: tuple[str, ...] = ()
    """Its services that serve a site."""
    counted: tuple[str, ...] = ()
    """The services of other machines whose requests its access logs already count."""


def is_routable(host: str) -> bool:
    """Check whether ``host`` is an IP address that can belong to one other machine."""
    try:
        it = ipaddress.ip_address(host)
    except ValueError:
        return False
    return not (it.is_loopback or it.is_link_local or it.is_multicast or it.is_unspecified)


def is_exposed(address: Address) -> bool:
    """Check whether a listener at ``address`` accepts connections from other machines."""
    return 0 < address.port < 1 << 16 and (address.host in _WILDCARDS or is_routable(address.host))


def within_limits(announced: Announcement, services: Collection[str]) -> Announcement:
    """Return the part of an announcement that is valid for a machine with these ``services``."""
    own = (it for it in announced.endpoints if it.service in services and is_exposed(it.address))
    return Announcement(
        "".join(filter(str.isprintable, announced.host_name[:64])),
        tuple(filter(is_routable, announced.addresses[:MAX_ADDRESSES])),
        tuple(own)[:MAX_ENDPOINTS],
        tuple(it for it in announced.calls[:MAX_CALLS] if it.caller in services),
        tuple(it for it in announced.proxies[:MAX_ENDPOINTS] if it in services),
        announced.counted[:MAX_ENDPOINTS],
    )


class Peers:
    """The other machines of the fleet, by node. The engine's machine has the empty name."""

    def __init__(
        self,
        hosts: Mapping[str, Announcement] | None = None,
        own: str = "",
        *,
        probes_all: bool = False,
    ) -> None:
        """Index ``hosts`` for the node ``own``. ``probes_all`` is true if that runs the engine or an agent."""
        self.own = own
        self.hosts = dict(hosts or {})
        self.probes_all = probes_all
        self.node_of = {at.service: node for node, it in self.hosts.items() for at in it.endpoints}
        self.proxies = {name for it in self.hosts.values() for name in it.proxies}
        self.counted = {name for it in self.hosts.values() for name in it.counted}
        # Every Docker host has 172.17.0.1, so an address of several machines identifies none.
        owners = Counter(at for it in self.hosts.values() for at in set(it.addresses))
        self._services: dict[Address, list[str]] = {}
        for it in self.hosts.values():
            unique = [at for at in it.addresses if owners[at] == 1]
            for endpoint in it.endpoints:
                for host in _bound_to(endpoint.address.host, unique):
                    found = self._services.setdefault(Address(host, endpoint.address.port), [])
                    found += [endpoint.service] if endpoint.service not in found else []

    def services_at(self, hosts: Iterable[str], port: int) -> tuple[str, ...]:
        """Return the services of other machines that listen on ``port`` at one of the IP addresses."""
        found = (name for it in hosts for name in self._services.get(Address(it, port), ()))
        return tuple(dict.fromkeys(found))

    def endpoints(self) -> list[Endpoint]:
        """Return each address at which exactly one service of another machine listens."""
        return sorted(Endpoint(it[0], at) for at, it in self._services.items() if len(it) == 1)


def _bound_to(listener: str, addresses: Iterable[str]) -> list[str]:
    """Return those of a machine's addresses at which a socket that is bound to ``listener`` accepts."""
    return [
        it
        for it in addresses
        if listener in (it, "::") or (listener == _WILDCARDS[0] and ":" not in it)
    ]
