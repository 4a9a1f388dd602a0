"""Decides which routes the probes and discovery must leave alone. No I/O."""

import posixpath
import re
from collections.abc import Iterable, Sequence
from urllib.parse import urlsplit

from msgspec.structs import replace

from engine.core.net.host_names import is_address, public_network
from engine.core.redaction import redact_output
from engine.observe.topology.builder import is_external
from engine.observe.topology.model import Route, Site
from engine.observe.topology.proxy.audience import Audience
from engine.observe.topology.proxy.model import Address, Location, RouteKind, pattern_scope
from engine.observe.topology.routing import route_for, serves_name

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


def serving_route[Rule: (Route, Location)](routes: Sequence[Rule], path: str) -> Rule | None:
    """Return the route that most likely produces the page at ``path``."""
    route = route_for(routes, path)
    if route is not None and route.kind is not RouteKind.FILES:
        return route
    # The index file of a directory may be a script, which a pattern passes to a backend.
    patterns = {
        it.upstreams: it
        for it in reversed(routes)
        if is_script_handler(it) and path.startswith(pattern_scope(it.path))
    }
    if len(patterns) != 1:
        return route
    [handler] = patterns.values()
    ruling = route or handler
    return replace(handler, is_restricted=ruling.is_restricted, audience=ruling.audience)


def is_script_handler(route: Route | Location) -> bool:
    """Check whether ``route`` passes files to a backend by their names. A site may have no such file."""
    return bool(route.upstreams and route.directory) and not route.path.startswith("/")


def _is_third_party[Rule: (Route, Location)](routes: Sequence[Rule], route: Rule) -> bool:
    """Check whether ``route`` may lead to another party's server. The front page's is the site's own."""
    is_chosen_by_request = route.kind is RouteKind.UPSTREAM and not route.upstreams
    if not is_chosen_by_request and not _has_public_server(route):
        return False
    front = route_for(routes, "/")
    return front is None or (front.upstreams or front.path) != (route.upstreams or route.path)


def own_upstreams(route: Route) -> tuple[Address, ...]:
    """Return the upstreams that a test may contact without the proxy."""
    return () if _has_public_server(route) else route.upstreams


def _has_public_server(route: Route | Location) -> bool:
    is_unmanaged = isinstance(route, Location) or (
        bool(route.callees) and all(map(is_external, route.callees))
    )
    return is_unmanaged and any(_is_public(it.host) for it in route.upstreams)


def _is_public(host: str) -> bool:
    if ":" in host or is_address(host):
        return bool(public_network(host))
    return "." in host and not host.endswith(_PRIVATE_DOMAINS)


def why_unreachable(site: Site, route: Route | None) -> str:
    """Return why the probe cannot speak to a route as its clients do, or an empty string."""
    if site.needs_client_certificate:
        return NEEDS_CERTIFICATE
    if site.name_patterns and not site.host_names:
        return "it has only a wildcard name"
    return "it speaks gRPC" if route is not None and route.protocol.startswith("grpc") else ""


def why_private[Rule: (Route, Location)](routes: Sequence[Rule], route: Rule | None) -> str:
    """Return why a request for a route needs the user's consent, or an empty string."""
    if route is not None and route.is_restricted:
        return RESTRICTED
    return "it leads to a third party" if route and _is_third_party(routes, route) else ""


def has_unknown_target(route: Route | Location | None) -> bool:
    """Check whether the proxy turns the request into one for a fixed endpoint that is no index page."""
    if route is None or not route.upstreams or route.upstream_path in ("", route.path):
        return False
    name = posixpath.basename(route.upstream_path.partition("?")[0])
    if f"{route.upstream_path}/" == route.path or _REQUESTED_PATH.search(name):
        return False
    return not (name == "" or name.startswith(("index.", "$", "{", "%", "\\")) or route.directory)


def why_front_is_private(route: Route | Location | None) -> str:
    """Return why a request for the front page at ``route`` needs consent, or an empty string."""
    if route is None:
        return ""
    if route.audience is Audience.LOOPBACK:
        return "it admits only the server itself"
    # A single segment is usually the base path of an application, or its start page.
    is_start = route.upstream_path.count("/") == 1 and (
        not route.is_restricted or route.audience is Audience.NOBODY
    )
    return "its front page leads to a fixed endpoint" * (has_unknown_target(route) and not is_start)


def is_private_path[Rule: (Route, Location)](routes: Sequence[Rule], path: str) -> bool:
    """Check whether ``path`` leaves the front page's route for a restricted one or a third party."""
    route = route_for(routes, path)
    if route is None or route == route_for(routes, "/"):
        return False
    return not _is_fixed_answer(route) and bool(why_private(routes, route))


def reaches_private_front[Rule: (Route, Location)](routes: Sequence[Rule], path: str) -> bool:
    """Check whether ``path`` leads to the application behind a front page that needs consent."""
    route = serving_route(routes, path)
    if route is None or route.kind is RouteKind.FILES or _is_fixed_answer(route):
        return False
    return route == serving_route(routes, "/") and bool(why_front_is_private(route))


def _is_fixed_answer(route: Route | Location) -> bool:
    return route.kind in (RouteKind.RESPONSE, RouteKind.REDIRECT) and not route.directory


def is_private_url(sites: Iterable[Site], url: str) -> bool:
    """Check ``is_private_path`` for each of ``sites`` that may serve ``url``."""
    parts, sites = urlsplit(url), tuple(sites)
    port = parts.port or (443 if parts.scheme == "https" else 80)
    named = [it for it in sites if serves_name(it, parts.hostname or "")]
    serving = named or [it for it in sites if it.address and it.address.port == port]
    # The agents get a map on which the key in a webhook's route is masked.
    paths = {parts.path or "/", redact_output(parts.path or "/")}
    return any(is_private_path(it.routes, path) for it in serving for path in paths)
