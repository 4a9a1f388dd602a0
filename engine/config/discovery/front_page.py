"""Selection of the page of a local service to probe, and a check that it reaches the application."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from http import HTTPStatus
from itertools import compress
from urllib.parse import urljoin, urlsplit

import aiohttp

from engine.config.discovery.probe_target import FrontPage
from engine.config.discovery.site_requests import (
    SiteVisit,
    candidate_names,
    certificate_names,
    fetch,
    has_certificate_for,
    is_local,
    trust_for,
    visit,
)
from engine.core.installation import COMMAND
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.platforms.health_checks import (
    PageResponse,
    is_proxied_response,
    is_proxy,
    is_same_page,
)
from engine.observe.telemetry.adapters.health_tls import SYSTEM
from engine.observe.telemetry.redirects import RequestTarget, port_of, shown_url

MAX_PORTS = 8
HTTPS_PORT = 443
SET_URL = (
    "In [probe], set url to a page that visitors get from the application. Add host if "
    "url has an IP address, and ca_file for a private certificate authority. Check the "
    f"result with {COMMAND} doctor --config FILE."
)


async def front_page(
    session: aiohttp.ClientSession, service: DiscoveredService
) -> FrontPage | None:
    """Return the home page (``/``) of ``service`` that is best suited for a probe, or None.

    The service's ports are tried in turn. A working page from the application is preferred.
    """
    best: SiteVisit | None = None
    async for found in _visits(session, service):
        if best is None or _rank(found, service) < _rank(best, service):
            best = found
        if not any(_rank(best, service)):
            break
    return await _as_front(session, best, service) if best is not None else None


async def page_through(
    session: aiohttp.ClientSession, proxy: DiscoveredService, backends: Sequence[DiscoveredService]
) -> FrontPage | None:
    """Return a page of ``proxy`` that really comes from one of its ``backends``, or None.

    The proxy's ports and host names are tried in turn.
    """
    async for found in _visits(session, proxy):
        if found.is_good:
            theirs = await _backend_pages(session, backends, found.target.name)
            if any(_is_passed_on(found.answer, it, proxy) for it in theirs):
                return await _as_front(session, found, proxy)
    return None


def _rank(found: SiteVisit, service: DiscoveredService) -> tuple[bool, bool, bool]:
    # Caddy answers an unknown host name with an empty page.
    is_own = (found.answer.is_file or not found.answer.body) and is_proxy(service.program)
    is_server_error = found.answer.status >= HTTPStatus.INTERNAL_SERVER_ERROR
    return not found.is_good, not (found.is_good or is_server_error), is_own


async def _visits(
    session: aiohttp.ClientSession, service: DiscoveredService
) -> AsyncIterator[SiteVisit]:
    """Request ``/`` on each port of ``service``, and yield the results that are a page or a redirect.

    For each port, requests with one of the service's host names come first.
    """
    candidates = await asyncio.to_thread(candidate_names, service.certificates)
    for port in sorted(service.web_ports, key=lambda it: it != HTTPS_PORT)[:MAX_PORTS]:
        async for found in _visits_at(session, service, port, candidates):
            if _is_front(found):
                yield found


async def _visits_at(
    session: aiohttp.ClientSession,
    service: DiscoveredService,
    port: int,
    candidates: tuple[str, ...],
) -> AsyncIterator[SiteVisit]:
    url, names = f"http://{service.address_of(port)}/", service.sites
    plain = await visit(session, RequestTarget(url), names)
    covered: tuple[str, ...] = ()
    # A TLS port closes a plain connection, or answers it with status 400.
    if plain is None or plain.answer.status == HTTPStatus.BAD_REQUEST or plain.is_tls:
        secure = plain.target.url if plain is not None and plain.is_tls else url
        certified = await _certified_names(secure, (*names, *candidates))
        if certified is not None:
            covered = await _covered_names(secure, candidates)
            names = names or certified
            if secure == url:
                url = url.replace("http:", "https:", 1)
                plain = await visit(session, RequestTarget(url), names)
        elif plain is None and not is_proxy(service.program):
            return
    names = tuple(dict.fromkeys((*names, *covered)))
    async for named in _named_visits(session, url, names, is_silent=plain is None):
        if _needs_name(named, plain):
            yield named
    if plain is not None:
        yield plain
    others = tuple(it for it in candidates if it not in names)
    async for named in _named_visits(session, url, others, is_silent=plain is None):
        # A redirect that repeats the Host header does not show that the server has such a site.
        if not named.answer.leads_to and (
            plain is None or not is_same_page(named.answer, plain.answer)
        ):
            yield named


async def _named_visits(
    session: aiohttp.ClientSession, url: str, names: tuple[str, ...], *, is_silent: bool
) -> AsyncIterator[SiteVisit]:
    """Request ``url`` once with each of the given host names, and yield the results.

    If the requests are likely to time out (``is_silent``), they are sent concurrently.
    """
    for batch in [names] if is_silent else [(it,) for it in names]:
        for found in await asyncio.gather(
            *(visit(session, RequestTarget(url, it), names) for it in batch)
        ):
            if found is not None:
                yield found


async def _certified_names(url: str, sites: tuple[str, ...]) -> tuple[str, ...] | None:
    parts = urlsplit(url)
    address, port = parts.hostname or "", port_of(parts)
    names = await certificate_names(address, port)
    if names is not None:
        return names
    # Some servers refuse a handshake without a name that they know.
    found = await asyncio.gather(*(certificate_names(address, port, it) for it in sites))
    return next((it for it in found if it is not None), None)


async def _covered_names(url: str, names: tuple[str, ...]) -> tuple[str, ...]:
    parts = urlsplit(url)
    checks = (has_certificate_for(parts.hostname or "", port_of(parts), it) for it in names)
    return tuple(compress(names, await asyncio.gather(*checks)))


def _is_front(found: SiteVisit) -> bool:
    return found.is_redirected or found.answer.status < HTTPStatus.BAD_REQUEST


def _needs_name(named: SiteVisit, plain: SiteVisit | None) -> bool:
    """Check whether a site must be requested by host name, for TLS or to get the right page.

    The check compares the results of two requests, one with the host name and one without.
    """
    return named.is_tls or plain is None or not is_same_page(named.answer, plain.answer)


async def _as_front(
    session: aiohttp.ClientSession, found: SiteVisit, service: DiscoveredService
) -> FrontPage:
    # The probe follows the redirect from / by itself. The path behind it may hold a session, or change.
    target = RequestTarget(urljoin(found.target.url, "/"), found.target.host)
    if not found.is_good and found.target != target:
        found = await visit(session, target, service.sites) or found
    if target.host and await is_local(target.public_url):
        by_name = await fetch(session, RequestTarget(target.public_url), trust=None)
        by_address = await fetch(session, target, trust=None)
        if by_name is not None and by_address is not None and by_name.status == by_address.status:
            target = RequestTarget(target.public_url)
    trust, wrong_dates = SYSTEM, ""
    if found.is_tls:
        trust, wrong_dates = await trust_for(session, target, service.certificates)
    return FrontPage(
        target.url,
        target.host,
        found.answer.is_for_people or not found.is_good,
        ca_file=trust.ca_file,
        verify_tls=trust.verify,
        warning=_warning(found, wrong_dates),
        answer=found.answer,
        is_redirected=found.is_redirected,
    )


def _warning(found: SiteVisit, wrong_dates: str) -> str:
    if found.answer.leads_to:
        return (
            f"the probe would not reach the application: it ends on a redirect to {shown_url(found.answer.leads_to)}, "
            f"which is another site or has no page on this machine. {SET_URL}"
        )
    if wrong_dates or not found.is_good:
        reason = wrong_dates or f"HTTP status {found.answer.status}"
        return (
            f"the probe fails now ({reason}). It opens incidents only after it has succeeded once."
        )
    return ""


async def proxy_warning(
    session: aiohttp.ClientSession,
    page: FrontPage,
    proxy: DiscoveredService,
    backends: Iterable[DiscoveredService],
) -> str:
    """Return a warning if ``proxy`` appears to answer ``page`` without its ``backends``, else an empty string."""
    if page.answer is None or page.answer.leads_to or not is_proxy(proxy.program):
        return ""
    theirs = await _backend_pages(session, backends, RequestTarget(page.url, page.host).name)
    if any(_is_passed_on(page.answer, it, proxy) for it in theirs):
        return ""
    # A backend that redirects or rejects a direct request may answer the proxy differently.
    differs = bool(theirs) and all(
        it.status in (HTTPStatus.OK, HTTPStatus.NOT_FOUND) for it in theirs
    )
    # A page that changes with each request differs from every other, but is not the proxy's own.
    if not page.answer.is_file and not (differs and await is_stable(session, page, proxy)):
        return ""
    what = (
        "looks like a static file"
        if page.answer.is_file
        else "is not a page of the services behind it"
    )
    return (
        f"the probe may not reach the application: the page of {proxy.name} {what}, "
        f"so it would stay healthy during an outage. {SET_URL}"
    )


async def _backend_pages(
    session: aiohttp.ClientSession, backends: Iterable[DiscoveredService], name: str
) -> list[PageResponse]:
    addresses = [it.address_of(port) for it in backends for port in it.web_ports][:MAX_PORTS]
    pages = [await visit(session, RequestTarget(f"http://{it}/", name)) for it in addresses]
    return [it.answer for it in pages if it is not None]


async def is_stable(
    session: aiohttp.ClientSession, page: FrontPage, proxy: DiscoveredService
) -> bool:
    """Check whether a second request for ``page`` returns the same content as the first.

    Only such a page can be compared with the response of a proxy.
    """
    again = await visit(session, RequestTarget(page.url, page.host))
    return (
        again is not None
        and page.answer is not None
        and _is_passed_on(page.answer, again.answer, proxy)
    )


def _is_passed_on(mine: PageResponse, behind: PageResponse, proxy: DiscoveredService) -> bool:
    return is_same_page(mine, behind) or is_proxied_response(proxy.program, mine, behind)
