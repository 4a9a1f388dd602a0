"""Chooses the pages to request from the ports of applications that have no proxy. No I/O."""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple
from urllib.parse import quote, urlsplit

from engine.core.codec import Malformed
from engine.core.redaction import redact_example
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.checks.sites.targets import PageTarget, page_targets
from engine.observe.checks.synthetic.certificates import is_tls_port
from engine.observe.host.effects import RequestTest
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.topology.addresses import LOOPBACK_OF_WILDCARD
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.walk.model import WalkedService

MAX_PORTS = 4
"""The limit for the requested ports of one service."""


class NamedUrl(NamedTuple):
    """The URL that the user has asked to inspect."""

    address: Address
    path: str
    scheme: str
    """Empty if the user gave only a host and a port."""


def named_url(target: str) -> NamedUrl | None:
    """Parse an HTTP URL or ``HOST:PORT``. The query and the login are left out."""
    with suppress(ValueError):
        url = urlsplit(target if "://" in target else f"//{target}")
        port = url.port or {"http": 80, "https": 443}.get(url.scheme)
        if url.hostname and port and url.scheme in ("", "http", "https"):
            scheme = url.scheme or ("http" if url.path else "")
            return NamedUrl(Address(url.hostname, port), named_path(target) or "/", scheme)
    return None


def reject_malformed_url(target: str) -> None:
    """Raise ``Malformed`` if ``target`` has the form of a URL, but no valid host or port."""
    if not re.search(r"://|^\[|^[^/:]*:\d+(?:/|$)", target):
        return
    try:
        url = urlsplit(target if "://" in target else f"//{target}")
    except ValueError:
        problem = "its host is invalid. Write an IPv6 address in brackets, as in http://[::1]:8000/"
    else:
        problem = "its port is not a number from 1 to 65535"
        with suppress(ValueError):
            if url.port != 0:
                problem = "" if url.hostname else "it has no host. Use one like http://localhost/"
    if problem:
        raise Malformed(f"{redact_example(target)[:80]!r} is not a valid URL: {problem}")


def named_path(target: str) -> str:
    """Return the path of a URL as a browser would send it, without the query, or ""."""
    with suppress(ValueError):
        url = urlsplit(target if "://" in target else f"//{target}")
        if url.scheme in ("", "http", "https"):
            return quote(url.path, safe="/%:@!$&'()*+,;=")
    return ""


def local_addresses_of(service: WalkedService) -> dict[int, Address]:
    """Return, by port, where this machine reaches a service."""
    record = service.record
    found = list(record.published) if record and record.addresses else service.listeners
    return {
        it.port: Address(LOOPBACK_OF_WILDCARD.get(it.host, it.host) or "127.0.0.1", it.port)
        for it in sorted(found, reverse=True)
        if it.port
    }


def direct_site(service: WalkedService, address: Address, *, is_tls: bool, host: str = "") -> Site:
    """Describe one port of an application as a site. A container is reached by its published port."""
    is_published = service.record is not None and bool(service.record.addresses)
    # A route with a directory marks an application that runs inside its server.
    route = Route("/", RouteKind.RESPONSE, callees=(service.name,), directory="/")
    return Site(
        f"{service.name}:{address.port}",
        "" if is_published else service.name,
        (host,) if host else (),
        address,
        is_tls,
        routes=(route,),
    )


def direct_pages(
    found: DiscoveredService,
    service: WalkedService,
    system_map: SystemMap,
    settings: Sequence[SiteConfig],
) -> Iterator[PageTarget]:
    """Yield a page for each of a service's HTTP ports to which no proxy has a route."""
    if found.virtual_hosts or any(it.proxy == service.name for it in system_map.sites):
        return
    routes = (at for it in system_map.sites for at in it.routes if service.name in at.callees)
    routed = {at.port for it in routes for at in it.upstreams}
    addresses = local_addresses_of(service)
    ports = [
        it
        for it in found.http_ports or ()
        if it in addresses and it not in found.proxied_ports and found.inner_port(it) not in routed
    ]
    checks = {it.address.port: it.path for it in map(named_url, found.pages) if it}
    for port in ports[:MAX_PORTS]:
        site = direct_site(service, addresses[port], is_tls=is_tls_port(port))
        for page in page_targets(site, settings)[:1]:
            # An application with a health check need not have a front page.
            if port in checks and page.reason is RequestTest.FRONT_PAGE:
                yield page._replace(
                    path=checks[port], reason=RequestTest.HEALTH_CHECK, is_direct=True
                )
            else:
                yield page._replace(is_direct=True)
