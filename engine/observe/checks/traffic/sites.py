"""Finds the site and the service of a logged request on the system's map. No I/O."""

import posixpath
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache

from msgspec.structs import replace

from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.routes import is_asset, path_of
from engine.observe.checks.traffic.upstreams import ROUTED, Upstream
from engine.observe.checks.traffic.wire.hops import has_unseen_replica
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.model import RouteKind

MAX_REMEMBERED = 1_024
"""The limit for the cached paths, and for the logged names of upstreams, of one proxy."""


class ProxySites:
    """The sites of one proxy."""

    def __init__(self, proxy: str, system_map: SystemMap) -> None:
        self._proxy = proxy
        self._sites = {it.name: it for it in system_map.sites if it.proxy == proxy}
        self._hiding = [it for it in self._sites.values() if any(map(_has_fallback, it.routes))]
        self._names = {name: it.name for it in self._sites.values() for name in it.host_names}
        self._names |= {it: it for it in self._sites}
        self._callees = {name for it in self._sites.values() for name in it.callees}
        self._upstreams = {
            str(it.address): Upstream(service.name)
            for service in system_map.services
            for it in service.listeners
            if it.address.path
        } | {
            str(it): Upstream(service, site=site.name)
            for site in self._sites.values()
            for route in site.routes
            if route.callees and (service := self._service_of(route))
            for it in route.upstreams
        }
        pools = {
            name: route.callees
            for site in self._sites.values()
            for route in site.routes
            for name in route.callees
            if len(route.callees) > 1
        }
        self._upstreams |= {
            it.name: Upstream(it.service, pool=pools.get(it.service, ()))
            for it in system_map.upstreams
            if it.proxy == proxy and (it.service in pools or it.name not in self._upstreams)
        }
        self._logged: dict[str, str] = {}
        self._service_at = lru_cache(MAX_REMEMBERED)(self._find_service)

    def writers(self, path: str, declared_site: str) -> tuple[str, ...]:
        """Return the sites whose requests may be in the log at ``path``."""
        if declared_site:
            return (self._names.get(declared_site, declared_site),)
        return tuple(
            name
            for name, site in self._sites.items()
            if any(path == it or path.endswith(f"/{it}") for it in site.access_logs)
        ) or tuple(self._sites)

    def attribute(self, requests: Iterable[Request], writers: tuple[str, ...]) -> None:
        """Fill in the site of each request of a shared log, and the upstream if none was logged."""
        for it in requests if self._sites else ():
            site = self._names.get(it.host) or self._names.get(it.site, it.site)
            it.site = "" if writers == (site,) else site
            if it.upstream in self._logged:
                continue
            service = self._service_at(
                (site,) if site in self._sites else writers, path_of(it.target)
            )
            if service and not it.upstream:
                it.upstream = ROUTED + service
            elif service and len(self._logged) < MAX_REMEMBERED:
                self._logged[it.upstream] = service

    def may_hide_failure(self, request: Request, watched: Collection[str]) -> bool:
        """Check whether a stored copy or an unwatched replica may answer if a backend fails ``request``."""
        name = self._names.get(request.host) or request.site
        backend = request.upstream.removeprefix(ROUTED)
        # A refused connection has no method, and only its backend shows the route.
        return any(
            (route.is_cached and request.method in ("GET", "HEAD", ""))
            or (len(route.upstreams) > 1 and has_unseen_replica(route, watched))
            for it in self._hiding
            if it.name == name or name not in self._sites
            for route in (_routes_for(it, path_of(request.target)) if request.method else it.routes)
            if request.method or backend in route.callees
        )

    def resolve(self, name: str, found: Upstream) -> Upstream:
        """Return what is behind the upstream ``name``, given what was ``found`` without the map."""
        known = self._upstreams.get(name)
        if found.replica:
            return replace(found, site=known.site) if known else found
        if known is None and name in self._logged and (found.is_guess or not found.service):
            known = Upstream(self._logged[name])
        known = known or found
        return Upstream() if known.service == self._proxy else known

    def _find_service(self, sites: tuple[str, ...], path: str) -> str:
        """Return the service that gets ``path`` on all of ``sites``, or an empty string."""
        found = set[str]()
        for site in filter(None, map(self._sites.get, sites)):
            found.update(map(self._service_of, _routes_for(site, path)))
            if len(found) > 1:
                return ""
        return "".join(found)

    def _service_of(self, route: Route) -> str:
        """Return the service that answers for ``route``. That is the proxy if no managed one does."""
        if len(route.callees) == 1:
            return self._proxy if ":" in route.callees[0] else route.callees[0]
        is_open = route.kind is RouteKind.UPSTREAM and not (route.upstreams and self._callees)
        return "" if route.callees or is_open else self._proxy


def _has_fallback(route: Route) -> bool:
    return route.is_cached or len(route.upstreams) > 1


def _routes_for(site: Site, path: str) -> Sequence[Route]:
    """Return the routes that may serve ``path``. Patterns are not run, because they are untrusted."""
    if exact := [it for it in site.routes if it.path == f"= {path}"]:
        return exact
    prefixed = sorted(
        (it for it in site.routes if path.startswith(it.path)), key=lambda it: len(it.path)
    )[-1:]
    others = [
        it
        for it in site.routes
        if it.kind is RouteKind.UPSTREAM and not it.path.startswith(("/", "=", "internal"))
    ]
    scripts = [it for it in others if it.directory]
    # An index file or an .htaccess file hands the pages of a directory to its scripts.
    is_page = not is_asset(path) and all(it.kind is RouteKind.FILES for it in prefixed)
    if scripts and (is_page or posixpath.splitext(path)[1] == ".php"):
        prefixed = scripts
    return prefixed + [it for it in others if not it.directory]
