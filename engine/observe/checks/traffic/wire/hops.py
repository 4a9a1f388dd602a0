"""Decides which ports are watched, and for which service their requests count. No I/O."""

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.upstreams import ROUTED
from engine.observe.topology.model import Route, Site, SystemMap

PACKETS_PER_S = 1_000
"""The budget of a machine. A request has two packets, and four if it has its own connection."""
MIN_PACKETS_PER_S = 100
"""A service's share of the budget is at least this."""
MAX_ONE_IN = 4_096


class Hop(NamedTuple):
    """How the packets of one server count."""

    owner: str
    """The service for which the requests count."""
    upstream: str = ""
    """The backend, if the owner is a proxy with TLS, or the replica."""
    site: str = ""
    """The only site of the backend, to which a proxy may not pass the host name."""
    may_drop: bool = False
    """Whether it is a proxy that runs no application, so that only a rule leaves a request unanswered."""
    health_paths: frozenset[str] = frozenset()
    """The paths with which the owner may check its backend."""
    is_encrypted: bool = False
    """Whether it is the owner's own port with TLS."""
    only_refusals: bool = False
    """Whether its requests, if it has any, are counted elsewhere, as for a container's published port."""

    def is_health_check(self, request: Request) -> bool:
        """Check whether the proxy has sent ``request`` on its own behalf."""
        return (
            request.target in self.health_paths
            and request.method in ("GET", "HEAD", "OPTIONS")
            and not request.forwarded_for
            and request.agent.partition("/")[0] in ("", "go-http-client")
        )


def hop_of(service: str, owner: str, system_map: SystemMap) -> Hop:
    """Return how the requests to ``service`` count for ``owner``."""
    routes = [route for it in system_map.sites if it.proxy == service for route in it.routes]
    is_proxy = any(it.proxy == service for it in system_map.sites)
    may_drop = is_proxy and not any(it.is_embedded for it in routes)
    if owner == service:
        return Hop(owner, may_drop=may_drop)
    sites = [it for it in system_map.sites if service in it.callees]
    paths = {it.health_path or "/" for site in sites for it in site.routes if service in it.callees}
    site = sites[0].name if len(sites) == 1 else ""
    return Hop(owner, ROUTED + service, site, may_drop, frozenset(paths))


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


def has_unseen_replica(route: Route, watched: Collection[str]) -> bool:
    """Check whether a route has a backend on a Unix socket, on another machine or without a tap."""
    return any(at.path for at in route.upstreams) or any(it not in watched for it in route.callees)


def _is_unseen(route: Route, watched: Collection[str]) -> bool:
    is_plain = route.protocol in ("", "http") and bool(route.callees)
    is_seen = is_plain and not route.is_cached and not has_unseen_replica(route, watched)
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
