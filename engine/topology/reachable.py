"""Tells which paths of a site a probe must leave alone, wherever a redirect points. No I/O."""

from collections.abc import Iterable, Sequence
from ipaddress import ip_address
from typing import TypeVar
from urllib.parse import urlsplit

from engine.core.net.host_names import internal_host_label
from engine.core.redaction import redact_output
from engine.topology.model import Route, Site
from engine.topology.proxy.model import Address, Location, RouteKind
from engine.topology.routing import route_for, serves_name

_Rule = TypeVar("_Rule", Route, Location)


def is_private_path(routes: Sequence[_Rule], path: str) -> bool:
    """Check whether ``path`` leaves the front page's route for a restricted one or a third party."""
    route, front = route_for(routes, path), route_for(routes, "/")
    if route is None or route == front:
        return False
    is_fixed = route.kind in (RouteKind.RESPONSE, RouteKind.REDIRECT) and not route.directory
    is_elsewhere = front is None or route.upstreams != front.upstreams
    is_chosen_by_request = route.kind is RouteKind.UPSTREAM and not route.upstreams
    return (route.is_restricted and not is_fixed) or (
        is_elsewhere and (is_chosen_by_request or any(map(_is_public, route.upstreams)))
    )


def is_private_url(sites: Iterable[Site], url: str) -> bool:
    """Check ``is_private_path`` for each of ``sites`` that may serve ``url``."""
    parts, sites = urlsplit(url), tuple(sites)
    port = parts.port or (443 if parts.scheme == "https" else 80)
    named = [it for it in sites if serves_name(it, parts.hostname or "")]
    serving = named or [it for it in sites if it.address and it.address.port == port]
    # The agents get a map on which the key in a webhook's route is masked.
    paths = {parts.path or "/", redact_output(parts.path or "/")}
    return any(is_private_path(it.routes, path) for it in serving for path in paths)


def _is_public(address: Address) -> bool:
    try:
        return ip_address(address.host).is_global
    except ValueError:
        return bool(address.host) and not internal_host_label(address.host)
