"""Decides which routes a probe must leave alone. No I/O."""

import posixpath
import re

from msgspec.structs import replace

from engine.checks.traffic.visited_pages import outside_network
from engine.core.net.host_names import is_address
from engine.topology.builder import is_external
from engine.topology.model import Route, Site
from engine.topology.proxy.model import Address, RouteKind, pattern_scope
from engine.topology.routing import route_for

NEEDS_CERTIFICATE = "it requires a client certificate"
RESTRICTED = "it admits only certain addresses"
_PRIVATE_DOMAINS = (
    ".internal",
    ".local",
    ".localdomain",
    ".localhost",
    ".lan",
    ".home.arpa",
    ".consul",
    ".svc",
    ".docker",
    ".corp",
    ".home",
    ".intranet",
)
_REQUESTED_PATH = re.compile(r"(?i)[$\\]\d|[${\[](?:request_uri|uri|path)\b")
"""How the proxies insert the request's own path into a target."""


def serving_route(site: Site, path: str) -> Route | None:
    """Return the route that most likely produces the page at ``path``."""
    route = route_for(site.routes, path)
    if route is not None and route.kind is not RouteKind.FILES:
        return route
    # The index file of a directory may be a script, which a pattern passes to a backend.
    patterns = {
        it.upstreams: it
        for it in reversed(site.routes)
        if is_script_handler(it) and path.startswith(pattern_scope(it.path))
    }
    if len(patterns) != 1:
        return route
    [handler] = patterns.values()
    return replace(handler, is_restricted=(route or handler).is_restricted)


def is_script_handler(route: Route) -> bool:
    """Check whether ``route`` passes files to a backend by their names. A site may have no such file."""
    return bool(route.upstreams and route.directory) and not route.path.startswith("/")


def is_third_party(site: Site, route: Route) -> bool:
    """Check whether ``route`` may lead to another party's server. The front page's is the site's own."""
    is_chosen_by_request = route.kind is RouteKind.UPSTREAM and not route.upstreams
    if not is_chosen_by_request and not _has_public_server(route):
        return False
    front = route_for(site.routes, "/")
    return front is None or (front.upstreams or front.path) != (route.upstreams or route.path)


def own_upstreams(route: Route) -> tuple[Address, ...]:
    """Return the upstreams that a test may contact without the proxy."""
    return () if _has_public_server(route) else route.upstreams


def _has_public_server(route: Route) -> bool:
    is_unmanaged = bool(route.callees) and all(map(is_external, route.callees))
    return is_unmanaged and any(_is_public(it.host) for it in route.upstreams)


def _is_public(host: str) -> bool:
    if ":" in host or is_address(host):
        return bool(outside_network(host))
    return "." in host and not host.endswith(_PRIVATE_DOMAINS)


def why_unreachable(site: Site, route: Route | None) -> str:
    """Return why the probe cannot speak to a route as its clients do, or an empty string."""
    if site.needs_client_certificate:
        return NEEDS_CERTIFICATE
    if site.name_patterns and not site.host_names:
        return "it has only a wildcard name"
    return "it speaks gRPC" if route is not None and route.protocol.startswith("grpc") else ""


def why_private(site: Site, route: Route | None) -> str:
    """Return why a request for a route needs the user's consent, or an empty string."""
    if route is not None and route.is_restricted:
        return RESTRICTED
    return "it leads to a third party" if route and is_third_party(site, route) else ""


def has_unknown_target(route: Route | None) -> bool:
    """Check whether the proxy turns the request into one for a fixed endpoint that is no index page."""
    if route is None or not route.upstreams or route.upstream_path in ("", route.path):
        return False
    name = posixpath.basename(route.upstream_path.partition("?")[0])
    if f"{route.upstream_path}/" == route.path or _REQUESTED_PATH.search(name):
        return False
    return not (name == "" or name.startswith(("index.", "$", "{", "%", "\\")) or route.directory)
