"""Discovery of local services' health endpoints and of a Prometheus server's metrics.

Only GET requests are sent, and only to addresses on which a service listens. No address is guessed.
"""

import asyncio
from collections.abc import Iterable
from http import HTTPStatus
from typing import Any
from urllib.parse import urljoin

import aiohttp
import msgspec

from engine.config.discovery.prometheus_metrics import (
    Metrics,
    choose_service_label,
    request_metrics,
)
from engine.config.discovery.site_requests import fetch_or_raise, is_catch_all
from engine.core.io.command_output import parse_json_output
from engine.core.io.http_body import read_up_to
from engine.remediation.orchestrators.discovered import (
    DiscoveredService,
    DiscoveryResult,
    kind_of,
    pluralize,
)
from engine.remediation.orchestrators.health_checks import COMMON_HEALTH_PATHS, PageResponse
from engine.telemetry.redirects import RequestTarget

__all__ = ["query_best_prometheus", "query_prometheus_metrics", "with_health"]

TIMEOUT_S = 2.0
MAX_PORTS = 2
"""Common health paths are not tried on a service with more ports, as it is no ordinary web service."""
MAX_BYTES = 32 << 20


async def with_health(services: tuple[DiscoveredService, ...]) -> tuple[DiscoveredService, ...]:
    """Return ``services``, each with the health endpoint that responded, if any."""
    timeout = aiohttp.ClientTimeout(total=TIMEOUT_S)
    async with aiohttp.ClientSession(timeout=timeout) as session:
        return tuple(await asyncio.gather(*(_with_page(session, it) for it in services)))


async def _with_page(
    session: aiohttp.ClientSession, service: DiscoveredService
) -> DiscoveredService:
    if service.state or kind_of(service.program)[1]:
        return service
    usual = [
        f"http://{service.address_of(port)}{path}"
        for port in service.ports
        for path in COMMON_HEALTH_PATHS
    ]
    fallback = ""
    for tried in (*service.pages, *(usual if len(service.ports) <= MAX_PORTS else ())):
        try:
            url, page = await _fetch_with_slash(session, tried)
        except TimeoutError:
            break  # Do not add load to a slow service: it still processes abandoned requests.
        except (aiohttp.ClientError, OSError, ValueError):
            continue
        if page.status not in (HTTPStatus.OK, HTTPStatus.NO_CONTENT):
            continue
        if tried in service.pages or not await is_catch_all(session, RequestTarget(url), page):
            return msgspec.structs.replace(service, health=url)
        if page.kind != "text/html":
            # Unlike an index.html, this is computed: it shows at least that the service answers.
            fallback = fallback or url
    return msgspec.structs.replace(service, health=fallback or service.health)


async def _fetch_with_slash(session: aiohttp.ClientSession, url: str) -> tuple[str, PageResponse]:
    """Request ``url`` and return the final URL and the response.

    A redirect is followed only if it just appends a slash, as Django's does.
    """
    page = await fetch_or_raise(session, RequestTarget(url))
    if page.leads_to and urljoin(url, page.leads_to) == f"{url}/":
        return f"{url}/", await fetch_or_raise(session, RequestTarget(f"{url}/"))
    return url, page


async def query_best_prometheus(
    urls: Iterable[str], services: Iterable[DiscoveredService]
) -> tuple[DiscoveryResult, Metrics]:
    """Query the Prometheus servers at ``urls`` and return the result that covers most services."""
    known = tuple(services)
    names = tuple(it.name for it in known)
    aliases = tuple((it.name, it.aliases) for it in known)
    places = dict.fromkeys(it.rstrip("/") for it in urls)
    found = await asyncio.gather(*(query_prometheus_metrics(it, names, aliases) for it in places))
    return max(found, key=lambda it: len(it[1].services))


async def query_prometheus_metrics(
    url: str, services: tuple[str, ...], aliases: Iterable[tuple[str, Iterable[str]]] = ()
) -> tuple[DiscoveryResult, Metrics]:
    """Ask the Prometheus server at ``url`` which request metrics it has for ``services``.

    Return a status message for the user, and the metrics.
    """
    url = url.rstrip("/")
    timeout = aiohttp.ClientTimeout(total=2 * TIMEOUT_S)
    try:
        async with aiohttp.ClientSession(timeout=timeout) as session:
            names = request_metrics(await _data(session, f"{url}/api/v1/label/__name__/values"))
            series = await _data(session, f"{url}/api/v1/series", names[0]) if names else []
    except (aiohttp.ClientError, TimeoutError, OSError):
        return DiscoveryResult("prometheus", False, f"{url}: no response"), Metrics(url)
    except ValueError as error:
        return DiscoveryResult("prometheus", False, f"{url}: {error}"), Metrics(url)
    rows = [it for it in series if isinstance(it, dict)]
    metrics = choose_service_label(url, names, rows, services, aliases)
    if not metrics.names:
        return DiscoveryResult(
            "prometheus", False, f"{url}: no request metrics for these services"
        ), metrics
    said = f"{url}: {metrics.names[0]} for {pluralize(len(metrics.services), 'service')}"
    return DiscoveryResult("prometheus", True, said), metrics


async def _data(session: aiohttp.ClientSession, url: str, match: str = "") -> list[Any]:
    async with session.get(url, params={"match[]": match} if match else {}) as answer:
        if answer.status in {401, 403}:
            raise ValueError("the server requires a token: set token_file in [[prometheus]]")
        body = await read_up_to(MAX_BYTES, answer.content)
    found = parse_json_output(body)
    data = found.get("data") if isinstance(found, dict) else None
    if not isinstance(data, list):
        raise ValueError("the response is not from a Prometheus API")
    return data
