"""Decides whether the machine's web ports still lead to a proxy in a container. No I/O.

A probe runs in the proxy's own network, so it never passes through a published port.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from engine.observe.topology.model import PortState, Site
from engine.observe.topology.readings import Network, ServiceReading


def with_port_states(
    sites: Sequence[Site],
    readings: Sequence[ServiceReading],
    machine: Network,
    earlier: Sequence[Site],
) -> Iterator[Site]:
    """Yield ``sites`` with the state of their web port on ``machine``."""
    proxies = {it.name: it for it in readings if it.container_networks}
    before = {it.name: it.port_state for it in earlier}
    taken = {
        it.port for it in (*machine.listening, *(at for it in readings for at in it.published))
    }
    published = {
        it.proxy for it in sites if it.proxy in proxies and _ports_of(it, proxies[it.proxy])
    }
    for site in sites:
        proxy, port = proxies.get(site.proxy), site.web_port
        last, state = before.get(site.name, PortState.UNUSED), PortState.UNUSED
        is_first = site.name not in before
        if proxy is None or site.address is None or not proxy.service.listeners:
            state = last if proxy else state
        elif port in _ports_of(site, proxy):
            state = PortState.OPEN
        elif targets := {to for at, to in proxy.forwarded.items() if at.port == port}:
            # The visitors of an old container may come through a tunnel.
            is_news = (is_first and proxy.is_new_container) or last is not PortState.UNUSED
            is_needed = last is not PortState.UNUSED or proxy.name not in published
            if is_news and is_needed and targets.isdisjoint(_reachable(proxy)):
                state = PortState.DEAD_END
        elif (
            port not in taken
            and proxy.is_new_container
            and (last is not PortState.UNUSED or (is_first and _seems_mistyped(site, proxy)))
        ):
            state = PortState.WITHDRAWN
        yield site if state is site.port_state else replace(site, port_state=state)


def _seems_mistyped(site: Site, proxy: ServiceReading) -> bool:
    """Check for a web port that a deploy has just published under an unlikely number, as in ``433:443``.

    Where the usual port is free, another one is chosen to be unprivileged, and for both schemes.
    """
    ports = _ports_of(site, proxy) if site.address and site.address.port == site.web_port else ()
    has_other = site.is_tls and any(at.port == to == 80 for at, to in proxy.forwarded.items())
    is_public = any(not it.host.startswith(("127.", "::1")) for it in proxy.forwarded)
    return is_public and proxy.was_redefined and any(has_other or it < 1_024 for it in ports)


def _reachable(proxy: ServiceReading) -> set[int]:
    listening = (at for it in proxy.networks for at in it.listening)
    return {it.port for it in listening if not it.host.startswith(("127.", "::1"))}


def _ports_of(site: Site, proxy: ServiceReading) -> set[int]:
    """Return the machine's ports that lead to a site."""
    inner = site.address.port if site.address else 0
    ports = {at.port for at, to in proxy.forwarded.items() if to == inner}
    return ports if ports and inner in _reachable(proxy) else set()
