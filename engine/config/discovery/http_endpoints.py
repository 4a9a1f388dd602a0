"""Discovery of the user-facing pages to probe, and of each service's own health endpoint.

Only GET requests are sent, and only to addresses on which a service listens or that its cluster exposes.
"""

import asyncio
from collections.abc import Container, Iterable, Mapping, Sequence
from functools import partial
from http import HTTPStatus
from itertools import product
from urllib.parse import urljoin, urlsplit

import aiohttp
import msgspec

from engine.config.discovery.front_page import (
    SET_URL,
    front_page,
    is_stable,
    page_through,
    proxy_warning,
)
from engine.config.discovery.http_evidence import may_request
from engine.config.discovery.monitoring_tools import (
    STATUS_PATHS,
    MonitoringTool,
    identify_monitoring_tool,
)
from engine.config.discovery.probe_target import FrontPage, choose_probe_target, probe_of
from engine.config.discovery.site_requests import fetch, is_catch_all
from engine.observe.host.effects import RequestTest
from engine.observe.host.local import HOST
from engine.observe.platforms.discovered import (
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredService,
    ExposedAddress,
    ExposureKind,
    kind_of,
)
from engine.observe.platforms.health_checks import (
    COMMON_HEALTH_PATHS,
    PageResponse,
    is_health_path,
    is_proxied_response,
    is_proxy,
)
from engine.observe.telemetry.redirects import RequestTarget

TIMEOUT_S = 3.0
PAGE_TIMEOUT_S = 15.0
"""Timeout for a user-facing page. It is long so that a currently slow site is still found."""
CONNECT_TIMEOUT_S = 3.0
MAX_CLUSTER_SERVICES = 20
"""Maximum number of cluster services whose external addresses are requested."""
MAX_PORTS = 8
GOOD_BELOW = 400
MAX_NAMES = 2
_WRONG_HOST_STATUSES = (HTTPStatus.BAD_REQUEST, HTTPStatus.MISDIRECTED_REQUEST)
"""Statuses returned by a server that requires a specific Host header."""


def _session(
    test: RequestTest, local: Iterable[DiscoveredService] = (), timeout_s: float = TIMEOUT_S
) -> aiohttp.ClientSession:
    """Return a session that sends the ``local`` services only the requests that are safe."""
    return HOST.http_session(
        test,
        timeout_s,
        connect_timeout_s=CONNECT_TIMEOUT_S,
        permits=partial(may_request, tuple(local)),
        keeps_cookies=True,  # Some sites set a cookie and redirect to themselves.
    )


async def pages_of(services: Iterable[DiscoveredService]) -> dict[str, FrontPage]:
    """Return the page at ``/`` of each local service that has one."""
    known = tuple(services)
    async with _session(RequestTest.FRONT_PAGE, known, PAGE_TIMEOUT_S) as session:
        found = await asyncio.gather(*(_front(session, it) for it in known))
    return {it.name: page for it, page in zip(known, found, strict=True) if page}


async def cluster_pages(services: Iterable[DiscoveredService]) -> dict[str, FrontPage]:
    """Return the user-facing page of each cluster service, even if it is unreachable from here."""
    known = [it for it in services if it.addresses and not kind_of(it.program)[1]]
    known.sort(key=lambda it: it.addresses[0].exposure)
    exposed = [it for it in known if it.addresses[0].exposure is not ExposureKind.CLUSTER_INTERNAL][
        :MAX_CLUSTER_SERVICES
    ]
    known = [
        *exposed,
        *(it for it in known if it.addresses[0].exposure is ExposureKind.CLUSTER_INTERNAL),
    ]
    async with _session(RequestTest.FRONT_PAGE, (), PAGE_TIMEOUT_S) as session:
        found = await asyncio.gather(
            *(_first_working_address(session, it.addresses) for it in known)
        )
    return {it.name: page for it, page in zip(known, found, strict=True) if page}


async def _first_working_address(
    session: aiohttp.ClientSession, addresses: Sequence[ExposedAddress]
) -> FrontPage | None:
    """Return the page at the first of a Kubernetes service's ``addresses`` that serves one.

    Return None if the service responds but has no page. If no address responds, return the first
    one, marked as unreachable.
    """
    inside = [it.url for it in addresses if it.exposure is ExposureKind.CLUSTER_INTERNAL]
    internal_url = next(iter(inside), "")
    silent: set[str] = set()
    has_answered = False
    # A cluster-internal name does not resolve here, or resolves to an unrelated host.
    for it in [it for it in addresses if it.url not in inside][:MAX_PORTS]:
        if urlsplit(it.url).netloc in silent:
            continue
        url, page = it.url, await _fetch_url(session, it.url, it.host)
        if page is not None and _is_https_redirect(url, page.leads_to):
            # The redirect comes from the ingress, so it shows nothing about the service.
            url = url.replace("http:", "https:", 1)
            page = await _fetch_url(session, url, it.host)
        if page is None:
            silent.add(urlsplit(it.url).netloc)
            continue
        if page.status < GOOD_BELOW:
            path = urlsplit(url).path
            is_for_people = page.is_for_people and (path == "/" or not is_health_path(path))
            return FrontPage(url, it.host, is_for_people, it.exposure, internal_url=internal_url)
        has_answered |= page.status < HTTPStatus.INTERNAL_SERVER_ERROR
    first = addresses[0]
    silence = FrontPage(
        first.url, first.host, exposure=first.exposure, is_reached=False, internal_url=internal_url
    )
    return None if has_answered else silence


def _is_https_redirect(url: str, leads_to: str) -> bool:
    """Check whether a redirect only upgrades ``url`` to HTTPS on the same host."""
    there, here = urlsplit(urljoin(url, leads_to)), urlsplit(url)
    return (here.scheme, there.scheme) == ("http", "https") and here.hostname == there.hostname


async def monitoring_tools_at(urls: Iterable[str]) -> dict[str, MonitoringTool]:
    """Return the monitoring tools found at ``urls``, by URL."""
    unique_urls = tuple(dict.fromkeys(urls))
    async with _session(RequestTest.METRICS) as session:
        found = await asyncio.gather(*(_monitoring_tool(session, it) for it in unique_urls))
    return {url: kind for url, kind in zip(unique_urls, found, strict=True) if kind is not None}


async def _monitoring_tool(session: aiohttp.ClientSession, url: str) -> MonitoringTool | None:
    # Send the requests in sequence: each may cost a site as much as a full page.
    return identify_monitoring_tool(
        *[await _fetch_url(session, urljoin(url, it)) for it in ("/", *STATUS_PATHS)]
    )


async def _front(session: aiohttp.ClientSession, service: DiscoveredService) -> FrontPage | None:
    """Return the service's front page, or None if it has none."""
    if service.state or kind_of(service.program)[1]:
        return None
    return await front_page(session, service)


async def with_proxy_warning(
    entry_point: DiscoveredEntryPoint,
    page: FrontPage,
    services: Iterable[DiscoveredService],
    calls: Iterable[DiscoveredCall],
) -> DiscoveredEntryPoint:
    """Return the given probe, with a warning added if a proxy serves the probed page without the application.

    Such a probe would keep passing while the application is down.
    """
    by_name = {it.name: it for it in services}
    callees = [by_name[it.callee] for it in calls if it.caller == entry_point.service]
    backends = [it for it in callees if not kind_of(it.program)[1]]
    async with _session(RequestTest.FRONT_PAGE, by_name.values()) as session:
        proxy = by_name[entry_point.service]
        warning = entry_point.warning or await proxy_warning(session, page, proxy, backends)
    return msgspec.structs.replace(entry_point, warning=warning)


async def choose_probe(
    services: Sequence[DiscoveredService],
    calls: Sequence[DiscoveredCall],
    pages: Mapping[str, FrontPage],
    monitoring_urls: Container[str],
) -> DiscoveredEntryPoint | None:
    """Choose the URL with which to probe the fleet, or return None if there is none.

    A URL that reaches the application through its reverse proxy is preferred to the application's own port.
    """
    probe = choose_probe_target(services, calls, pages, monitoring_urls)
    if probe is not None:
        probe = await with_proxy_warning(probe, pages[probe.service], services, calls)
        if not probe.warning:
            return probe
    others = [
        it for it in services if it.name not in pages or pages[it.name].url not in monitoring_urls
    ]
    async with _session(RequestTest.FRONT_PAGE, services, PAGE_TIMEOUT_S) as session:
        for proxy in services:
            is_entrance = probe is None or probe.service == proxy.name
            if is_entrance and proxy.ports and is_proxy(proxy.program):
                backends = _backends(proxy, others, calls, pages.get(proxy.name))
                if better := await _better_probe(session, proxy, pages.get(proxy.name), backends):
                    return better
    return probe


def _has_page(page: FrontPage | None) -> bool:
    answer = page.answer if page is not None else None
    return answer is not None and answer.status < GOOD_BELOW and not answer.leads_to


def _backends(
    proxy: DiscoveredService,
    services: Iterable[DiscoveredService],
    calls: Iterable[DiscoveredCall],
    page: FrontPage | None,
) -> list[DiscoveredService]:
    """Return the web services that ``proxy`` forwards to.

    If the proxy serves no page and has no known calls, return all web services.
    """
    web = [it for it in services if it is not proxy and not it.state and not kind_of(it.program)[1]]
    callees = {it.callee for it in calls if it.caller == proxy.name}
    return [it for it in web if it.name in callees or not (callees or _has_page(page))][:MAX_PORTS]


async def _better_probe(
    session: aiohttp.ClientSession,
    proxy: DiscoveredService,
    page: FrontPage | None,
    backends: Sequence[DiscoveredService],
) -> DiscoveredEntryPoint | None:
    """Return a probe that reaches the application behind ``proxy``, if the proxy's ``page`` does not.

    Return None if ``page`` is good enough or nothing better is found.
    """
    if not backends:
        return None
    if (
        page is not None
        and _has_page(page)
        and not await proxy_warning(session, page, proxy, backends)
    ):
        return None
    if through := await page_through(session, proxy, backends):
        return probe_of(proxy.name, through)
    direct: list[DiscoveredEntryPoint] = []
    for backend in backends:
        named = msgspec.structs.replace(backend, sites=backend.sites or proxy.sites)
        own = await front_page(session, named)
        if own is None or not _has_page(own) or own.warning:
            continue
        if not _has_page(page) or await is_stable(session, own, proxy):
            direct.append(probe_of(backend.name, own))
    if not direct:
        return None
    best = min(direct, key=lambda it: not it.is_page)
    warning = (
        f"no request through {proxy.name} reached the application, so the probe requests {best.service} directly. "
        f"It will not detect a failure of {proxy.name} or of its certificate. "
        f'{SET_URL} If that page is served through {proxy.name}, also set service = "{proxy.name}".'
    )
    return msgspec.structs.replace(best, warning=warning)


async def with_own_health(
    services: tuple[DiscoveredService, ...], calls: Iterable[DiscoveredCall]
) -> tuple[DiscoveredService, ...]:
    """Return ``services``, each with a health endpoint that the service itself serves, if there is one.

    An endpoint that a service only forwards to a backend is dropped. A service that requires a Host
    header is requested with the site names of its callers.
    """
    by_name = {it.name: it for it in services}
    behind: dict[str, list[DiscoveredService]] = {}
    sites: dict[str, list[str]] = {}
    for call in calls:
        behind.setdefault(call.caller, []).append(by_name[call.callee])
        sites.setdefault(call.callee, []).extend(by_name[call.caller].sites)
    async with _session(RequestTest.HEALTH_CHECK, services) as session:

        async def own(service: DiscoveredService) -> DiscoveredService:
            found = await _with_own_endpoint(session, service, behind.get(service.name, []))
            return found if found.health else await _by_name(session, found, sites)

        return tuple(await asyncio.gather(*map(own, services)))


async def _by_name(
    session: aiohttp.ClientSession, service: DiscoveredService, sites: Mapping[str, Sequence[str]]
) -> DiscoveredService:
    """Look for a health endpoint of a service that requires a Host header.

    Common health paths are tried with the host names of the service and its callers. Return
    ``service`` with the first that works, or else unchanged.
    """
    names = tuple(dict.fromkeys((*service.sites, *sites.get(service.name, ()))))[:MAX_NAMES]
    if service.state or kind_of(service.program)[1] or not names:
        return service
    for port in service.ports[:MAX_PORTS]:
        url = f"http://{service.address_of(port)}"
        plain = await _fetch_url(session, f"{url}{COMMON_HEALTH_PATHS[0]}")
        if plain is None or plain.status not in _WRONG_HOST_STATUSES:
            continue
        for name, path in product(names, COMMON_HEALTH_PATHS):
            page = await _fetch_url(session, f"{url}{path}", name)
            if await _is_health_endpoint(session, RequestTarget(f"{url}{path}", name), page):
                return msgspec.structs.replace(service, health=f"{url}{path}", host=name)
    return service


async def _with_own_endpoint(
    session: aiohttp.ClientSession, service: DiscoveredService, behind: list[DiscoveredService]
) -> DiscoveredService:
    """Return ``service`` with the first common health endpoint that is not just proxied to a backend."""
    web = [it for it in behind if not kind_of(it.program)[1]]
    if not service.health or service.health in service.pages or not web:
        return service
    url = urlsplit(service.health)
    others = [f"http://{it.address_of(port)}" for it in web for port in it.ports][:MAX_PORTS]
    for path in COMMON_HEALTH_PATHS[COMMON_HEALTH_PATHS.index(url.path) :]:
        page = f"{url.scheme}://{url.netloc}{path}"
        mine = await _fetch_url(session, page)
        if mine is None or not await _is_health_endpoint(session, RequestTarget(page), mine):
            continue
        theirs = await asyncio.gather(*(_fetch_url(session, f"{it}{path}") for it in others))
        if not any(
            it is not None and is_proxied_response(service.program, mine, it) for it in theirs
        ):
            return msgspec.structs.replace(service, health=page)
    return msgspec.structs.replace(service, health="")


async def _fetch_url(
    session: aiohttp.ClientSession, url: str, host: str = ""
) -> PageResponse | None:
    """Request ``url`` with the Host header ``host``. Return None if there is no HTTP response."""
    return await fetch(session, RequestTarget(url, host))


async def _is_health_endpoint(
    session: aiohttp.ClientSession, target: RequestTarget, page: PageResponse | None
) -> bool:
    """Check whether ``page`` is a real health response: HTTP 200, and not a catch-all HTML page."""
    if page is None or page.status != HTTPStatus.OK:
        return False
    return page.kind != "text/html" or not await is_catch_all(session, target, page)
