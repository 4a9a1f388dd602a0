"""Decides which ports are watched, and for which service their requests count. No I/O."""

from collections.abc import Collection, Iterator, Mapping

from engine.observe.topology.model import Route, Site, SystemMap

PACKETS_PER_S = 1_000
"""The budget of a machine. A request has two packets, and four if it has its own connection."""
MIN_PACKETS_PER_S = 100
"""A service's share of the budget is at least this."""
MAX_ONE_IN = 4_096


def counted_for(system_map: SystemMap) -> dict[str, str]:
    """Return each service whose ports are watched, with the service for which its requests count.

    The requests to a proxy with TLS cannot be read, so those to its backends stand in for them.
    """
    encrypted = {site.proxy for site in system_map.sites if site.is_tls}
    owners: dict[str, str] = {}
    for service in system_map.services:
        if service.kind == "http" and not service.is_job and service.name not in encrypted:
            proxies = {site.proxy for site in system_map.sites if service.name in site.callees}
            proxies &= encrypted
            owners[service.name] = proxies.pop() if len(proxies) == 1 else service.name
    return owners


def unseen_sites(proxy: str, system_map: SystemMap, watched: Collection[str]) -> Iterator[Site]:
    """Yield the sites of ``proxy`` that have an application whose requests cannot be read."""
    for site in system_map.sites:
        is_own = site.proxy == proxy and proxy not in watched
        if is_own and any(_is_unseen(route, watched) for route in site.routes):
            yield site


def _is_unseen(route: Route, watched: Collection[str]) -> bool:
    is_plain = route.protocol in ("", "http") and not any(at.path for at in route.upstreams)
    is_seen = is_plain and route.callees and all(name in watched for name in route.callees)
    return route.is_embedded or bool(route.upstreams and not is_seen)


def sampling(packets_per_s: Mapping[str, float], before: Mapping[str, int]) -> dict[str, int]:
    """Return for each service one in how many exchanges to read, given its rate without sampling."""
    busy = sum(rate > MIN_PACKETS_PER_S for rate in packets_per_s.values())
    share = max(MIN_PACKETS_PER_S, PACKETS_PER_S / max(1, busy))
    chosen: dict[str, int] = {}
    for service, rate in packets_per_s.items():
        one_in = before.get(service, 1)
        while rate / one_in > share and one_in < MAX_ONE_IN:
            one_in *= 2
        if rate / one_in < share / 3 and one_in > 1:
            one_in //= 2  # A pause must not let the next burst through whole.
        chosen[service] = one_in
    return chosen
