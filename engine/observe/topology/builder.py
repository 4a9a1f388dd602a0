"""Builds the map of one machine from successive readings. No I/O.

A reading shows only what runs and is connected at that moment. The builder remembers the rest,
because the map is needed most while a service is down.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import partial

import msgspec
from msgspec.structs import replace

from engine.observe.topology.addresses import AddressBook, external_name
from engine.observe.topology.externals import DNS, DNS_PORT, ServerSetting, kind_at
from engine.observe.topology.model import (
    Connection,
    ExternalDependency,
    Host,
    Listener,
    Omission,
    Provenance,
    RemoteUpstream,
    Service,
    Site,
    SystemMap,
)
from engine.observe.topology.peers import Endpoint, Peers, is_exposed, is_routable
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.published_ports import with_port_states
from engine.observe.topology.readings import Network, ServiceReading
from engine.observe.topology.sites import outermost, shadowed_sites, sites_of

MAX_SITES = 500
MAX_EXTERNAL_ADDRESSES = 16
"""The limit for the observed peers of one service. A crawler or a mail server calls countless hosts."""
FORGET_AFTER_MS = 8 * 86_400_000
"""An observed connection is kept for this long, which covers a weekly job."""


class KnownAddress(msgspec.Struct, frozen=True):
    """What was last behind an address that a service uses."""

    address: Address
    provenance: Provenance
    callees: tuple[str, ...]
    seen_ms: int
    is_taken_over: bool = False
    """Whether it is a Unix socket on which a process other than ``callees`` listens now."""
    remote: tuple[Address, ...] = ()
    """The IP addresses of the ``callees`` that run on other machines."""


class MapMemory(msgspec.Struct, frozen=True):
    """The map, and what the next build needs. It is stored, to outlast a restart."""

    system_map: SystemMap = SystemMap()
    addresses: dict[str, tuple[KnownAddress, ...]] = {}
    """By calling service."""
    endpoints: tuple[Endpoint, ...] = ()
    """Where other machines reach the services. One that is down keeps its last addresses."""
    settings: dict[str, tuple[ServerSetting, ...]] = {}
    """By calling service, the external dependencies that its settings name, and its resolvers."""


def build_map(
    readings: Sequence[ServiceReading],
    machine: Network,
    host: Host,
    declared: Sequence[Connection],
    before: MapMemory,
    now_ms: int,
    peers: Peers | None = None,
) -> MapMemory:
    """Return the map that ``readings`` show, completed from the previous one and from ``declared``.

    An address of one of the ``peers`` leads to its service, and not to an external dependency.
    """
    earlier = {it.name: it for it in before.system_map.services}
    readings = _with_shared_listeners(readings, earlier)
    book, names = AddressBook(readings, machine, peers), {it.name for it in readings}
    by_name = {it.name: it for it in readings}
    addresses, sites = dict[str, tuple[KnownAddress, ...]](), list[Site]()
    omissions = [
        Omission(it.name, why, hides_sites=why != it.error)
        for it in readings
        for why in (it.error, *it.proxy.problems)
        if why
    ]
    for it in readings:
        known = _known_addresses(it, book, by_name, before.addresses.get(it.name, ()), now_ms)
        addresses[it.name] = _bounded(known)
        if len(addresses[it.name]) < len(known):
            omissions.append(
                Omission(
                    it.name, f"Only {MAX_EXTERNAL_ADDRESSES} of the hosts that it calls are listed."
                )
            )
        callees = {each.address: each.callees for each in known}
        for found in sites_of(it, partial(_callees_at, callees)):
            if isinstance(found, Site):
                sites.append(found)
            else:
                omissions.append(found)
    unread = {it.name for it in readings if _is_unread(it)}
    candidates, in_containers = sites, {it.name for it in readings if it.container_networks}
    sites = sorted(
        outermost(_with_earlier(sites, before.system_map.sites, unread), in_containers),
        key=lambda it: it.name,
    )
    omissions += shadowed_sites(candidates, sites)
    if len(sites) > MAX_SITES:
        more = len(sites) - MAX_SITES - 1
        subject = sites[MAX_SITES].name + (f" and {more} more" if more else "")
        omissions.append(
            Omission(subject, f"A machine has at most {MAX_SITES} sites.", hides_sites=True)
        )
    own_names = {name for it in sites for name in (it.name, *it.host_names)}
    settings = {
        it.name: before.settings.get(it.name, ())
        if _is_unread(it) or not it.networks
        else _external_settings(it, book, addresses[it.name], own_names)
        for it in readings
    }
    configured = [
        Connection(caller, str(it.address), (Provenance.CONFIGURED,))
        for caller, own in settings.items()
        for it in own
    ]
    calls = [*configured, *(it for it in declared if it.caller in names)]
    system_map = SystemMap(
        hosts=(replace(host, addresses=tuple(sorted(filter(is_routable, machine.addresses)))),),
        sites=tuple(
            with_port_states(sites[:MAX_SITES], readings, machine, before.system_map.sites)
        ),
        services=tuple(_service(it.service, earlier.get(it.name)) for it in readings),
        externals=_externals(addresses, settings),
        connections=_connections(addresses, calls, sites),
        omissions=tuple(omissions),
        upstreams=tuple(
            found
            for it in readings
            for found in _remote_upstreams(it, addresses[it.name], book.peers, before.system_map)
        ),
    )
    endpoints = _endpoints(readings, machine, before.endpoints)
    return MapMemory(system_map, addresses, endpoints, settings)


def _external_settings(
    caller: ServiceReading, book: AddressBook, known: Sequence[KnownAddress], own_names: set[str]
) -> tuple[ServerSetting, ...]:
    """Return the servers on unmonitored machines that ``caller`` names, followed by its resolvers."""
    monitored = {it.address for it in known if not is_external(it.callees[0])}
    observed = {name for it in known for name in it.callees}
    found: list[ServerSetting] = []
    for setting in caller.servers:
        address = setting.address
        if address in monitored or address.host in own_names:
            continue
        if book.is_elsewhere(caller, address):
            # Only a connection shows the port of a setting that has none.
            ports = [address.port] if address.port else _ports_of(address.host, observed)
            found += (
                replace(
                    setting, address=Address(address.host, it), kind=setting.kind or kind_at(it)
                )
                for it in ports
            )
    unique = list({it.address: it for it in reversed(found)}.values())[::-1]
    resolvers = (ServerSetting(Address(it, DNS_PORT), DNS) for it in caller.name_servers)
    has_name = any(not is_routable(it.address.host) for it in unique)
    return (*unique[:MAX_EXTERNAL_ADDRESSES], *(resolvers if has_name else ()))


def _ports_of(host: str, externals: Iterable[str]) -> list[int]:
    parts = (it.rpartition(":") for it in externals)
    return sorted(int(port) for name, _, port in parts if name == host and port.isdecimal())


def _endpoints(
    readings: Sequence[ServiceReading], machine: Network, before: Sequence[Endpoint]
) -> tuple[Endpoint, ...]:
    current = {
        Endpoint(it.name, address)
        for it in readings
        for address in (
            *it.published,
            *(at.address for at in it.service.listeners if machine in it.networks),
        )
        if is_exposed(address)
    }
    down = {it.name for it in readings if not it.service.listeners}
    taken = {it.address for it in current}
    kept = (it for it in before if it.service in down and it.address not in taken)
    return tuple(sorted({*current, *kept}))


def _remote_upstreams(
    proxy: ServiceReading, known: Sequence[KnownAddress], peers: Peers, before: SystemMap
) -> list[RemoteUpstream]:
    """Return the names under which ``proxy`` can log its servers on other machines."""
    if _is_unread(proxy):
        return [it for it in before.upstreams if it.proxy == proxy.name]
    names: dict[str, str] = {}
    upstreams = proxy.upstreams
    for it in (it for it in known if it.remote and it.address in upstreams):
        for address in it.remote:
            names |= {
                str(address): name for name in peers.services_at([address.host], address.port)
            }
        if len(it.callees) == 1:
            labels = (name for name, address in proxy.proxy.named_servers if address == it.address)
            names |= dict.fromkeys((str(it.address), *labels), it.callees[0])
    return [RemoteUpstream(proxy.name, name, service) for name, service in sorted(names.items())]


def is_external(name: str) -> bool:
    """Check whether the name of a callee is that of an external dependency."""
    return ":" in name


def _callees_at(known: dict[Address, tuple[str, ...]], address: Address) -> tuple[str, ...]:
    return known.get(address, ())


def _is_unread(reading: ServiceReading) -> bool:
    """Check whether a reading's lack of sites and upstreams shows nothing."""
    is_invalid = bool(reading.proxy.problems) and not reading.proxy.hosts
    return (
        is_invalid
        or bool(reading.error)
        or not (reading.service.listeners or reading.mentions or reading.proxy.hosts)
    )


def _with_shared_listeners(
    readings: Sequence[ServiceReading], earlier: dict[str, Service]
) -> list[ServiceReading]:
    """Give each service the listeners that a manager, which is not itself a service, holds for it."""
    owned = {
        (net.id, at.address)
        for it in readings
        for net in it.networks
        for at in it.service.listeners
    }
    found = []
    for it in readings:
        before = earlier.get(it.name, it.service)
        kept = (at.address for at in before.listeners if at.is_shared)
        shared = (
            Listener(at, is_shared=True)
            for at in sorted({*it.accepted, *kept})
            if any(at in net.listening and (net.id, at) not in owned for net in it.networks)
        )
        found.append(
            replace(it, service=replace(it.service, listeners=(*it.service.listeners, *shared)))
        )
    return found


def _known_addresses(
    caller: ServiceReading,
    book: AddressBook,
    readings: dict[str, ServiceReading],
    before: Sequence[KnownAddress],
    now_ms: int,
) -> list[KnownAddress]:
    """Return what is behind each address that ``caller`` uses or has used."""
    earlier = {it.address: it.callees for it in before}
    remote = {it.address: it.remote for it in before}
    upstreams, elsewhere = caller.upstreams, book.peers.node_of
    seen_ms = {
        (it.address, it.provenance): it.seen_ms
        for it in before
        if (
            now_ms - it.seen_ms < FORGET_AFTER_MS
            if it.provenance is Provenance.OBSERVED
            else _is_unread(caller)
        )
    }
    current = {(it, Provenance.OBSERVED) for it in caller.peers}
    configured = (*upstreams, *caller.mentions, *caller.named_sockets)
    current |= {(it, Provenance.CONFIGURED) for it in configured}
    found = []
    for (address, provenance), at_ms in (seen_ms | dict.fromkeys(sorted(current), now_ms)).items():
        is_current = (address, provenance) in current
        last = earlier.get(address, ())
        # Ports and container addresses are reused, so an old connection keeps its old service.
        is_open = is_current or any(map(is_external, last))
        callees = book.services_at(caller, address) if is_open else ()
        is_taken_over = bool(address.path) and not callees and is_current
        is_taken_over = is_taken_over and book.is_unmanaged(caller, address)
        if is_current and provenance is Provenance.CONFIGURED and address not in upstreams:
            # Services that share their settings name each other, and name their own public URL.
            services = (readings[it] for it in callees or last if it in readings)
            callees = tuple(
                it.name
                for it in services
                if not it.proxy.hosts
                and (address in caller.named_sockets or not _shares_settings(caller, it))
            ) + tuple(it for it in callees or last if _may_call(caller, it, book.peers))
        elif not callees:
            callees = tuple(
                it
                for it in last
                if it in readings or it in elsewhere or (not is_current and is_external(it))
            )
            # Every process is connected to Unix sockets of the operating system.
            is_call = is_current and (address in upstreams or not address.path)
            if not callees and is_call and book.is_unmanaged(caller, address):
                name = external_name(caller, address)
                # A failed lookup or a moved name must not take the name from an open connection.
                is_unnamed = name == str(address) and any(map(is_external, last))
                callees = last if is_unnamed else (name,)
        if callees:
            is_remote = any(it in elsewhere for it in callees)
            behind = (book.remote(caller, address) or remote.get(address, ())) if is_remote else ()
            found.append(KnownAddress(address, provenance, callees, at_ms, is_taken_over, behind))
    # An earlier connection is over if the configuration has stopped naming its service.
    dropped = _configured_callees(before) - _configured_callees(found)
    return [it for it in found if it.seen_ms == now_ms or not dropped.issuperset(it.callees)]


def _configured_callees(known: Iterable[KnownAddress]) -> set[str]:
    return {name for it in known if it.provenance is Provenance.CONFIGURED for name in it.callees}


def _may_call(caller: ServiceReading, callee: str, peers: Peers) -> bool:
    """Check whether naming a service of another machine shows a call. Instances name each other."""
    node = peers.node_of.get(callee)
    if node is None or callee in peers.proxies:
        return False
    plain = callee.removesuffix(f"-{node}")
    return plain not in (caller.name, caller.name.removesuffix(f"-{peers.own}"))


def _shares_settings(caller: ServiceReading, callee: ServiceReading) -> bool:
    return callee.service.kind == "http" and caller.mentions <= callee.mentions


def _bounded(known: Sequence[KnownAddress]) -> tuple[KnownAddress, ...]:
    """Keep the newest observed addresses of each service, and of all external dependencies."""
    counts: dict[str, int] = defaultdict(int)
    kept = []
    for it in sorted(known, key=lambda it: (-it.seen_ms, it.address)):
        key = "" if is_external(it.callees[0]) else it.callees[0]
        counts[key] += it.provenance is Provenance.OBSERVED
        if it.provenance is not Provenance.OBSERVED or counts[key] <= MAX_EXTERNAL_ADDRESSES:
            kept.append(it)
    return tuple(kept)


def _with_earlier(sites: Sequence[Site], earlier: Sequence[Site], unread: set[str]) -> list[Site]:
    """Keep the sites of a proxy that is down, and the address of a site whose edit is not loaded."""
    by_name = {(it.name, it.proxy): it for it in earlier}

    def completed(site: Site) -> Site:
        old = by_name.get((site.name, site.proxy), site)
        return site if site.address else replace(site, address=old.address, is_tls=old.is_tls)

    return [*map(completed, sites), *(it for it in earlier if it.proxy in unread)]


def _service(current: Service, earlier: Service | None) -> Service:
    return replace(current, listeners=current.listeners or (earlier or current).listeners)


def _externals(
    addresses: dict[str, tuple[KnownAddress, ...]], settings: dict[str, tuple[ServerSetting, ...]]
) -> tuple[ExternalDependency, ...]:
    found: dict[str, set[Address]] = defaultdict(set)
    kinds: dict[str, str] = {}
    for _, callee, it in _calls(addresses):
        if is_external(callee):
            found[callee].add(it.address)
            kinds[callee] = kind_at(it.address.port)
    kinds |= {str(it.address): it.kind for own in settings.values() for it in own}
    return tuple(
        ExternalDependency(name, tuple(sorted(found[name])), kinds[name]) for name in sorted(kinds)
    )


def _calls(
    addresses: dict[str, tuple[KnownAddress, ...]],
) -> Iterator[tuple[str, str, KnownAddress]]:
    for caller, known in addresses.items():
        yield from ((caller, name, it) for it in known for name in it.callees if name != caller)


def _connections(
    addresses: dict[str, tuple[KnownAddress, ...]],
    declared: Sequence[Connection],
    sites: Sequence[Site],
) -> tuple[Connection, ...]:
    # An application that requests its own pages does not depend on the proxy's other sites.
    loops = {(name, it.proxy) for it in sites for name in it.callees}
    found: dict[tuple[str, str], set[Provenance]] = defaultdict(set)
    for caller, callee, it in _calls(addresses):
        if (caller, callee) not in loops:
            found[caller, callee].add(it.provenance)
    for call in declared:
        found[call.caller, call.callee].update(call.known_by)
    return tuple(Connection(*pair, tuple(sorted(found[pair]))) for pair in sorted(found))


def known_connections(calls: Iterable[tuple[str, str, str]]) -> list[Connection]:
    """Convert calls, each with its ``known_by`` setting, to connections. A guess is none."""
    kinds = {"": Provenance.DECLARED, "environment": Provenance.CONFIGURED}
    return [
        Connection(caller, callee, (kinds.get(how, Provenance.OBSERVED),))
        for caller, callee, how in calls
        if how != "guess"
    ]
