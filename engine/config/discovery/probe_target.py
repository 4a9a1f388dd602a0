"""Selection of the user-facing service and URL to probe. No I/O."""

from collections.abc import Container, Iterable, Mapping
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import urlsplit

import msgspec

from engine.config.discovery.calls import service_listening_at
from engine.config.discovery.monitoring_tools import is_monitoring_tool
from engine.observe.fleet.entry_points import entry_services
from engine.observe.platforms.discovered import (
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredService,
    ExposureKind,
)
from engine.observe.platforms.health_checks import PageResponse
from engine.observe.platforms.names import is_local_host

_PORTS = {"http": 80, "https": 443}


class FrontPage(NamedTuple):
    """The page that a service serves at ``/``."""

    url: str
    host: str = ""
    """Host header to send, if this machine cannot resolve the site's name to the service."""
    is_for_people: bool = True
    exposure: ExposureKind = ExposureKind.HERE
    is_reached: bool = True
    """Whether the page responded to a request from this machine."""
    internal_url: str = ""
    """The page's address inside the cluster."""
    ca_file: str = ""
    verify_tls: bool = True
    warning: str = ""
    answer: PageResponse | None = None
    """The response, for a service on this machine."""
    is_redirected: bool = False
    """Whether ``answer`` is that of another URL, to which ``url`` redirects."""


def choose_probe_target(
    services: Iterable[DiscoveredService],
    calls: Iterable[DiscoveredCall],
    pages: Mapping[str, FrontPage],
    monitoring_urls: Container[str],
) -> DiscoveredEntryPoint | None:
    """Choose the probe target: the page of a service that no other listening service calls.

    Callers that do not listen, such as a nightly job, are ignored, as are monitoring tools
    (``monitoring_urls``). An API is chosen only if there is no HTML page. A service behind an Ingress,
    load balancer or NodePort counts as user-facing even if other services call it.
    """
    found = {
        it.name: it
        for it in services
        if not (it.name in pages and pages[it.name].url in monitoring_urls)
        and not (it.addresses and is_monitoring_tool(it.program))
    }
    edges = (
        (it.caller, it.callee)
        for it in calls
        if it.caller in found and found[it.caller].is_addressable
    )
    first = [it for it in entry_services(found, edges) if it in pages]
    first += [
        it
        for it in found
        if it in pages and pages[it].exposure < ExposureKind.HERE and it not in first
    ]
    if not first:
        return None
    name = min(first, key=lambda it: _rank(pages[it]))
    return probe_of(name, pages[name])


def probe_of(name: str, page: FrontPage) -> DiscoveredEntryPoint:
    """Return a probe that requests the given page of the named service."""
    return DiscoveredEntryPoint(
        *(page.url, name, page.host, page.is_for_people, page.is_reached, page.internal_url),
        ca_file=page.ca_file,
        verify_tls=page.verify_tls,
        warning=page.warning,
    )


def is_visited_directly(service: DiscoveredService) -> bool:
    """Check whether visitors can reach an application that has no health check and no proxy."""
    is_open = not set(service.public_ports).isdisjoint(service.web_ports)
    is_checked = service.health or service.has_health_check
    return is_open and not (is_checked or service.proxied_ports or service.virtual_hosts)


def with_front_page_check(service: DiscoveredService, page: FrontPage | None) -> DiscoveredService:
    """Return ``service`` with its front page as its health check, if nothing else would request it.

    A bare response, such as "ok", may be that of a hook, which must not be called again and again.
    """
    if page is None or page.answer is None or not is_visited_directly(service):
        return service
    answer, is_public = page.answer, _host_and_port(page.url)[1] in service.public_ports
    is_page = answer.has_title and answer.status == HTTPStatus.OK
    # A health check follows no redirect, and trusts only the system's authorities.
    if is_public and is_page and page.verify_tls and not (page.ca_file or page.is_redirected):
        return msgspec.structs.replace(service, health=page.url, host=page.host)
    return service


def service_for_url(url: str, host: str, services: Iterable[DiscoveredService]) -> str:
    """Return the service that serves ``url`` with the Host header ``host``, or an empty string.

    Among services that share a host, the one with the longest matching path prefix wins.
    """
    known = tuple(services)
    name, port = _host_and_port(url)
    endpoints = {(it, port) for it in (name, host) if it}
    path = urlsplit(url).path or "/"
    led = [
        (len(leads), service.name)
        for service in known
        for it in service.addresses
        if (it.host or _host_and_port(it.url)[0], _host_and_port(it.url)[1]) in endpoints
        and path.startswith(leads := urlsplit(it.url).path)
    ]
    if led:
        return max(led)[1]
    sites = (it.name for it in known if {name, host} & {*it.sites} - {"localhost"})
    return service_listening_at(name, port, known) or next(sites, "")


def _host_and_port(url: str) -> tuple[str, int]:
    parts = urlsplit(url)
    return parts.hostname or "", parts.port or _PORTS.get(parts.scheme, 0)


def _rank(page: FrontPage) -> tuple[bool, ExposureKind, bool]:
    return not page.is_reached, page.exposure, not page.is_for_people


def for_in_cluster_engine(entry_point: DiscoveredEntryPoint) -> DiscoveredEntryPoint:
    """Return the given probe, adapted for an engine that runs inside the Kubernetes cluster.

    A URL that is local or was unreachable is replaced by the cluster-internal one.
    """
    here = urlsplit(entry_point.url).hostname or ""
    if not entry_point.internal_url or (entry_point.is_reached and not is_local_host(here)):
        return entry_point
    return msgspec.structs.replace(
        entry_point, url=entry_point.internal_url, host="", is_reached=True
    )
