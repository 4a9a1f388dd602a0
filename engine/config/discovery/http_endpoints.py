"""Discovery of user-facing pages, and of health endpoints that are only proxied.

Only GET requests are sent, and only to addresses on which a service listens or that its cluster exposes.
"""

import asyncio
from collections.abc import Container, Iterable, Mapping, Sequence
from enum import Enum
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
from engine.config.discovery.monitoring_tools import OF_WATCHERS, MonitoringTool, watcher_in
from engine.config.discovery.probe_target import Front, people_use, probe_of
from engine.config.discovery.site_requests import fetch, is_catch_all
from engine.remediation.orchestrators.discovered import (
    Address,
    Found,
    FoundCall,
    Promised,
    Way,
    kind_of,
)
from engine.remediation.orchestrators.health_checks import (
    USUAL,
    Answer,
    is_page,
    is_passed_on,
    is_proxy,
)
from engine.telemetry.redirects import Target

__all__ = [
    "Front",
    "choose_probe",
    "pages_elsewhere",
    "pages_of",
    "watchers_at",
    "with_own_health",
    "with_proxy_warning",
]

WITHIN_S = 3.0
PAGE_WITHIN_S = 15.0
"""Timeout for a user-facing page. It is long so that a currently slow site is still found."""
CONNECTED_WITHIN_S = 3.0
MOST_ELSEWHERE = 20
"""Maximum number of cluster services whose external addresses are requested."""
MOST_PORTS = 8
GOOD_BELOW = 400
MOST_NAMES = 2
_REFUSES_STRANGERS = (HTTPStatus.BAD_REQUEST, HTTPStatus.MISDIRECTED_REQUEST)
"""Statuses returned by a server that requires a specific Host header."""


def _session(within_s: float = WITHIN_S) -> aiohttp.ClientSession:
    timeout = aiohttp.ClientTimeout(total=within_s, sock_connect=CONNECTED_WITHIN_S)
    # Some sites set a cookie and redirect to themselves, also when they are requested by address.
    return aiohttp.ClientSession(timeout=timeout, cookie_jar=aiohttp.CookieJar(unsafe=True))


async def pages_of(services: Iterable[Found]) -> dict[str, Front]:
    """Return the page at ``/`` of each local service that has one."""
    known = tuple(services)
    async with _session(PAGE_WITHIN_S) as session:
        found = await asyncio.gather(*(_front(session, it) for it in known))
    return {it.name: page for it, page in zip(known, found, strict=True) if page}


async def pages_elsewhere(services: Iterable[Found]) -> dict[str, Front]:
    """Return the user-facing page of each cluster service, even if it is unreachable from here."""
    known = [it for it in services if it.addresses and not kind_of(it.program)[1]]
    known.sort(key=lambda it: it.addresses[0].way)
    asked = [it for it in known if it.addresses[0].way is not Way.WITHIN][:MOST_ELSEWHERE]
    known = [*asked, *(it for it in known if it.addresses[0].way is Way.WITHIN)]
    async with _session(PAGE_WITHIN_S) as session:
        found = await asyncio.gather(*(_elsewhere(session, it.addresses) for it in known))
    return {it.name: page for it, page in zip(known, found, strict=True) if page}


async def _elsewhere(session: aiohttp.ClientSession, addresses: Sequence[Address]) -> Front | None:
    """Return the first address that returns a page, or None if those that respond have no page."""
    inside = [it.url for it in addresses if it.way is Way.WITHIN]
    within = next(iter(inside), "")
    silent: set[str] = set()
    has_answered = False
    # A cluster-internal name does not resolve here, or resolves to an unrelated host.
    for it in [it for it in addresses if it.url not in inside][:MOST_PORTS]:
        if urlsplit(it.url).netloc in silent:
            continue
        url, page = it.url, await _asked(session, it.url, it.host)
        if page is not None and _is_secured(url, page.leads_to):
            # The redirect comes from the ingress, so it shows nothing about the service.
            url = url.replace("http:", "https:", 1)
            page = await _asked(session, url, it.host)
        if page is None:
            silent.add(urlsplit(it.url).netloc)
            continue
        if page.status < GOOD_BELOW:
            path = urlsplit(url).path
            is_for_people = page.is_for_people and (path == "/" or not is_page(path))
            return Front(url, it.host, is_for_people, it.way, within=within)
        has_answered |= page.status < HTTPStatus.INTERNAL_SERVER_ERROR
    first = addresses[0]
    silence = Front(first.url, first.host, way=first.way, is_reached=False, within=within)
    return None if has_answered else silence


def _is_secured(url: str, leads_to: str) -> bool:
    """Check whether a redirect only upgrades ``url`` to HTTPS on the same host."""
    there, here = urlsplit(urljoin(url, leads_to)), urlsplit(url)
    return (here.scheme, there.scheme) == ("http", "https") and here.hostname == there.hostname


async def watchers_at(urls: Iterable[str]) -> dict[str, MonitoringTool]:
    """Return the monitoring tools found at ``urls``, by URL."""
    places = tuple(dict.fromkeys(urls))
    async with _session() as session:
        found = await asyncio.gather(*(_watcher(session, it) for it in places))
    return {url: kind for url, kind in zip(places, found, strict=True) if kind is not None}


async def _watcher(session: aiohttp.ClientSession, url: str) -> MonitoringTool | None:
    # Send the requests in sequence: each may cost a site as much as a full page.
    return watcher_in(*[await _asked(session, urljoin(url, it)) for it in ("/", *OF_WATCHERS)])


async def _front(session: aiohttp.ClientSession, service: Found) -> Front | None:
    """Return the service's front page, or None if it has none."""
    if service.state or kind_of(service.program)[1]:
        return None
    return await front_page(session, service)


async def with_proxy_warning(
    promise: Promised, page: Front, services: Iterable[Found], calls: Iterable[FoundCall]
) -> Promised:
    """Return ``promise`` with a warning if a proxy answers its ``page`` without the application."""
    by_name = {it.name: it for it in services}
    callees = [by_name[it.callee] for it in calls if it.caller == promise.service]
    backends = [it for it in callees if not kind_of(it.program)[1]]
    async with _session() as session:
        proxy = by_name[promise.service]
        warning = promise.warning or await proxy_warning(session, page, proxy, backends)
    return msgspec.structs.replace(promise, warning=warning)


async def choose_probe(
    services: Sequence[Found],
    calls: Sequence[FoundCall],
    pages: Mapping[str, Front],
    watchers: Container[str],
) -> Promised | None:
    """Return the probe for the fleet: through its proxy if possible, and else at the application's own port."""
    probe = people_use(services, calls, pages, watchers)
    if probe is not None:
        probe = await with_proxy_warning(probe, pages[probe.service], services, calls)
        if not probe.warning:
            return probe
    others = [it for it in services if it.name not in pages or pages[it.name].url not in watchers]
    async with _session(PAGE_WITHIN_S) as session:
        for proxy in services:
            is_entrance = probe is None or probe.service == proxy.name
            if is_entrance and proxy.ports and is_proxy(proxy.program):
                backends = _backends(proxy, others, calls, pages.get(proxy.name))
                if better := await _better_probe(session, proxy, pages.get(proxy.name), backends):
                    return better
    return probe


def _has_page(page: Front | None) -> bool:
    answer = page.answer if page is not None else None
    return answer is not None and answer.status < GOOD_BELOW and not answer.leads_to


def _backends(
    proxy: Found, services: Iterable[Found], calls: Iterable[FoundCall], page: Front | None
) -> list[Found]:
    """Return the web services that ``proxy`` calls. If it has no page and no known calls, return all of them."""
    web = [it for it in services if it is not proxy and not it.state and not kind_of(it.program)[1]]
    callees = {it.callee for it in calls if it.caller == proxy.name}
    return [it for it in web if it.name in callees or not (callees or _has_page(page))][:MOST_PORTS]


async def _better_probe(
    session: aiohttp.ClientSession, proxy: Found, page: Front | None, backends: Sequence[Found]
) -> Promised | None:
    """Return a probe that reaches one of ``backends``, or None if ``page`` is the best there is."""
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
    direct: list[Promised] = []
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
    services: tuple[Found, ...], calls: Iterable[FoundCall]
) -> tuple[Found, ...]:
    """Return ``services`` without the health endpoints that are proxied to one of their callees.

    A service that requires a Host header is requested with the site names of its callers.
    """
    by_name = {it.name: it for it in services}
    behind: dict[str, list[Found]] = {}
    sites: dict[str, list[str]] = {}
    for call in calls:
        behind.setdefault(call.caller, []).append(by_name[call.callee])
        sites.setdefault(call.callee, []).extend(by_name[call.caller].sites)
    async with _session() as session:

        async def own(service: Found) -> Found:
            found = await _own(session, service, behind.get(service.name, []))
            return found if found.health else await _by_name(session, found, sites)

        return tuple(await asyncio.gather(*map(own, services)))


async def _by_name(
    session: aiohttp.ClientSession, service: Found, sites: Mapping[str, Sequence[str]]
) -> Found:
    """Return ``service`` with the first common health endpoint that works with a site's Host header."""
    names = tuple(dict.fromkeys((*service.sites, *sites.get(service.name, ()))))[:MOST_NAMES]
    if service.state or kind_of(service.program)[1] or not names:
        return service
    for port in service.ports[:MOST_PORTS]:
        url = f"http://{service.address_of(port)}"
        plain = await _asked(session, f"{url}{USUAL[0]}")
        if plain is None or plain.status not in _REFUSES_STRANGERS:
            continue
        for name, path in product(names, USUAL):
            page = await _asked(session, f"{url}{path}", name)
            if await _is_health_page(session, Target(f"{url}{path}", name), page):
                return msgspec.structs.replace(service, health=f"{url}{path}", host=name)
    return service


async def _own(session: aiohttp.ClientSession, service: Found, behind: list[Found]) -> Found:
    """Return ``service`` with the first common health endpoint that it does not proxy to a backend."""
    web = [it for it in behind if not kind_of(it.program)[1]]
    if not service.health or service.health in service.pages or not web:
        return service
    url = urlsplit(service.health)
    others = [f"http://{it.address_of(port)}" for it in web for port in it.ports][:MOST_PORTS]
    for path in USUAL[USUAL.index(url.path) :]:
        page = f"{url.scheme}://{url.netloc}{path}"
        mine = await _asked(session, page)
        if mine is None or not await _is_health_page(session, Target(page), mine):
            continue
        theirs = await asyncio.gather(*(_asked(session, f"{it}{path}") for it in others))
        if not any(it is not None and is_passed_on(service.program, mine, it) for it in theirs):
            return msgspec.structs.replace(service, health=page)
    return msgspec.structs.replace(service, health="")


async def _asked(session: aiohttp.ClientSession, url: str, host: str = "") -> Answer | None:
    """Request ``url`` with the Host header ``host``. Return None if there is no HTTP response."""
    return await fetch(session, Target(url, host))


async def _is_health_page(
    session: aiohttp.ClientSession, target: Target, page: Answer | None
) -> bool:
    """Check whether ``page`` is a good answer, and not the HTML that every path returns."""
    if page is None or page.status != HTTPStatus.OK:
        return False
    return page.kind != "text/html" or not await is_catch_all(session, target, page)


class Where(Enum):
    """Whether an address leads to this machine or to another."""

    HERE = "here"
    ELSEWHERE = "elsewhere"
