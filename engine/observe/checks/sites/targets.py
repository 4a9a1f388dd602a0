"""Decides which pages of a map are requested, and which ports are tested by a connection. No I/O."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.checks.sites.page_shapes import PageShape
from engine.observe.checks.sites.settings import MAX_PATHS, SiteConfig
from engine.observe.host.effects import RequestTest
from engine.observe.topology.addresses import LOOPBACK_OF_WILDCARD
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind, host_names
from engine.observe.topology.reachable import (
    is_script_handler,
    own_upstreams,
    serving_route,
    why_front_is_private,
    why_private,
    why_unreachable,
)

GREETING_PORTS = frozenset({21, 24, 25, 110, 143, 587})
"""FTP, LMTP, SMTP, POP3 and IMAP, whose servers speak first."""
FIRST_EPHEMERAL_PORT = 32_768
_COUNTED_PORTS = frozenset({22, 2222, 3306, 5005, 5678, 5900, 5901, 9229})
"""SSH, MySQL, VNC and debuggers, which count or mind a connection without a handshake."""
_STANDARD_CHECK = re.compile(
    r"(?:= ?|~\*? \^)?(/api/?|(?:/[\w-]+){0,2}/(?:health(?:z|check)?|livez|readyz)/?)"
)
"""A route for a conventional health check, or for the index of a site's API."""
_ACME_ROUTE = re.compile(r"acme\\?-challenge|\.well-known/?$")
"""A route to a client such as ``certbot --standalone``, which listens only during a renewal."""


class PageTarget(NamedTuple):
    """One page of a site."""

    site: Site
    path: str
    route: Route | None
    """The route that most likely serves the page."""
    is_mount: bool = False
    """Whether the path may have no page. Its results count once it has served one."""
    is_requested: bool = True
    """False if only the route's upstreams are tested, by a connection or by an Ingress's endpoints."""
    reason: RequestTest = RequestTest.FRONT_PAGE
    why_unchecked: str = ""
    """Why the page is not requested. Only the proxy's port is then tested."""
    is_additional: bool = False
    """Whether another page already probes the same application."""
    compares_content: bool = True
    usual: PageShape | None = None
    neighbours: frozenset[str] = frozenset()
    """The host names at the same address whose front pages are probed too."""
    is_direct: bool = False
    """Whether the page is requested from the application's own port, because it has no proxy."""

    @property
    def is_connection(self) -> bool:
        """Whether the probe is a connection to the route's upstreams."""
        return not (self.is_requested or self.site.is_ingress)

    @property
    def upstreams(self) -> tuple[Address, ...]:
        return self.route.upstreams if self.route else ()

    @property
    def key(self) -> str:
        if self.is_connection:
            return " ".join((self.site.name, *map(str, self.upstreams)))
        return f"{self.site.name}{self.path}"

    def after(self, hops: Sequence[str]) -> PageTarget:
        """Return this page with the route to which its redirects have led."""
        return self._replace(route=serving_route(self.site.routes, hops[-1])) if hops else self

    def login_route(self, hops: Sequence[str], status: int) -> Route | None:
        """Return the route whose login has stopped a probe that ended with ``status``."""
        routes = [self.route, *(serving_route(self.site.routes, it) for it in hops)]
        route = next((it for it in routes if it and it.needs_login), None)
        return None if route == routes[-1] and status == 200 else route

    @property
    def server(self) -> str:
        """The service to which the probe connects."""
        return self.site.proxy

    @property
    def caller(self) -> str:
        """The proxy that connects to the route's upstreams."""
        return (self.route.inner_proxy if self.route else "") or self.site.proxy

    @property
    def callees(self) -> tuple[str, ...]:
        return self.route.callees if self.route else ()

    @property
    def has_no_backend(self) -> bool:
        """Whether nothing is known to listen where the proxy passes the request."""
        return bool(self.route and self.route.upstreams and not self.route.callees)

    @property
    def url(self) -> str:
        """The URL that a visitor would request."""
        scheme, default = ("https", 443) if self.site.is_tls else ("http", 80)
        port = self.site.address.port if self.site.address else default
        host = (*self.site.host_names, "localhost")[0]
        return f"{scheme}://{host}{'' if port == default else f':{port}'}{self.path}"


class PortTarget(NamedTuple):
    """A TCP port of a service that no site's probe reaches."""

    server: str
    address: Address
    callees: tuple[str, ...] = ()

    @property
    def key(self) -> str:
        return f"{self.server} port {self.address.port}"


def page_targets(
    site: Site, settings: Sequence[SiteConfig], visited: Sequence[str] = ()
) -> list[PageTarget]:
    """Return the pages that the user names, or else the front page, health checks and visited pages.

    ``visited`` holds the paths that outside visitors commonly get, in the order of preference.
    """
    if site.address is None and not site.is_ingress:
        return []
    if own := next((it for it in settings if it.names(site)), None):
        if site.name_patterns and not site.host_names:
            site = replace(site, host_names=host_names([own.host.partition(":")[0]]))
        named = (_page(site, it, RequestTest.NAMED_BY_USER) for it in own.paths)
        return [it._replace(compares_content=own.compare_content) for it in named]
    pages = _default_pages(site, visited) if site.address else []
    # The endpoints of an Ingress's other backends need no request.
    for route in site.routes if site.is_ingress else ():
        if all(
            it.path != route.path and (it.route and it.route.upstreams) != route.upstreams
            for it in pages
        ):
            pages.append(PageTarget(site, route.path, route, is_requested=False))
    return pages


def with_neighbours(pages: Mapping[Site, list[PageTarget]]) -> dict[Site, list[PageTarget]]:
    """Return ``pages`` with the names to whose front pages their redirects may be followed."""
    names = defaultdict[object, set[str]](set)
    for site, own in pages.items():
        if any(it.path == "/" and it.is_requested and not it.why_unchecked for it in own):
            names[site.proxy, site.address].update(site.host_names, site.redirected_names)
    shared = {key: frozenset(it) for key, it in names.items()}
    return {
        site: [
            it._replace(neighbours=shared.get((site.proxy, site.address), frozenset()))
            for it in own
        ]
        for site, own in pages.items()
    }


def _page(site: Site, path: str, reason: RequestTest) -> PageTarget:
    route = serving_route(site.routes, path)
    return PageTarget(site, path, route, reason=reason, why_unchecked=why_unreachable(site, route))


def _default_pages(site: Site, visited: Sequence[str]) -> list[PageTarget]:
    front = _page(site, "/", RequestTest.FRONT_PAGE)
    if not (front.why_unchecked or "/" in visited):
        front = front._replace(why_unchecked=why_front_is_private(front.route))
    common = (_page(site, it, RequestTest.VISITED_PAGE) for it in visited if it != "/")
    pages, additional = [front], list[PageTarget]()
    for page in (*_health_checks(site), *(it._replace(is_mount=True) for it in common)):
        if (
            page.why_unchecked
            or why_private(site.routes, page.route)
            or not _has_application(page.route)
        ):
            continue
        if all(it.why_unchecked or _application(it) != _application(page) for it in pages):
            pages.append(page)
        elif page.is_mount and all(it.path != page.path for it in pages):
            additional.append(page._replace(is_additional=True))
    # A front page often works without the application's data, so one more page is probed.
    return [*pages, *additional[:1]][:MAX_PATHS]


def _has_application(route: Route | None) -> bool:
    return route is not None and (route.kind is RouteKind.UPSTREAM or route.is_embedded)


def _application(page: PageTarget) -> object:
    return page.upstreams, page.route and page.route.directory


def _health_checks(site: Site) -> Iterator[PageTarget]:
    for route in site.routes:
        # A declared path is the upstream's own, and the proxy may remove a prefix.
        prefix = route.path.rstrip("/") if route.upstream_path == "/" else ""
        paths = [prefix + route.health_path] if route.health_path else []
        if found := _STANDARD_CHECK.fullmatch(route.path):
            paths.append(found[1])
        is_unchanged = route.upstream_path in ("", "/", *paths)
        for path in paths if is_unchanged and route.upstreams else ():
            page = _page(site, path, RequestTest.HEALTH_CHECK)
            if path.startswith("/") and page.route == route:
                yield page


def backend_targets(site: Site) -> list[PageTarget]:
    """Return a test by connection for each group of upstreams, except those of third parties."""
    found: dict[object, PageTarget] = {}
    for it in sorted(site.routes, key=lambda it: (it.is_restricted, is_script_handler(it))):
        if own_upstreams(it) and not (site.is_ingress or _ACME_ROUTE.search(it.path)):
            found.setdefault(it.upstreams, PageTarget(site, it.path, it, is_requested=False))
    return list(found.values())


def port_targets(system_map: SystemMap, checked: Collection[str]) -> Iterator[PortTarget]:
    """Yield the mail ports, and the first port of each service that has no other check."""
    covered = {*checked, *(it.proxy for it in system_map.sites)}
    for service in system_map.services:
        if service.is_job or service.kind != "http":
            continue  # A data store has checks in its own protocol.
        addresses = {
            it.port: Address(LOOPBACK_OF_WILDCARD.get(it.host, it.host), it.port)
            for it in sorted((each.address for each in service.listeners), reverse=True)
            if 0 < it.port < FIRST_EPHEMERAL_PORT and it.port not in _COUNTED_PORTS
        }
        others = [] if service.name in covered else sorted(addresses)[:1]
        for port in sorted(addresses.keys() & GREETING_PORTS) or others:
            yield PortTarget(service.name, addresses[port])
