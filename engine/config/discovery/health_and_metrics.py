"""Discovery of local services' health endpoints and of a Prometheus server's metrics.

Only standard and declared health checks are requested, on ports that are known to speak HTTP.
"""

import asyncio
from collections.abc import Iterable
from functools import partial
from http import HTTPStatus
from urllib.parse import urljoin

import aiohttp
import msgspec

from engine.config.discovery.http_evidence import may_request
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.site_requests import fetch_or_raise, is_catch_all
from engine.core.codec import Malformed
from engine.core.quantities import pluralize
from engine.observe.host import clock as host_clock
from engine.observe.host.effects import RequestTest
from engine.observe.host.local import HOST
from engine.observe.platforms.discovered import DiscoveredService, DiscoveryResult, kind_of
from engine.observe.platforms.discovery_options import PrometheusAccess
from engine.observe.platforms.health_checks import COMMON_HEALTH_PATHS, PageResponse
from engine.observe.telemetry.adapters.prometheus_api import PrometheusConnection, open_session
from engine.observe.telemetry.adapters.prometheus_discovered import LiveReading
from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
from engine.observe.telemetry.promql.inventory import name_list
from engine.observe.telemetry.redirects import RequestTarget
from engine.observe.telemetry.service_names import ServiceNames

TIMEOUT_S = 2.0
MAX_PORTS = 2
"""Common health paths are not tried on a service with more ports, as it is no ordinary web service."""
QUERY_TIMEOUT_S = 10.0
_NO_ACCESS = PrometheusAccess()


async def with_health(services: tuple[DiscoveredService, ...]) -> tuple[DiscoveredService, ...]:
    """Return ``services``, each with the health endpoint that responded, if any."""
    permits = partial(may_request, services)
    async with HOST.http_session(RequestTest.HEALTH_CHECK, TIMEOUT_S, permits=permits) as session:
        return tuple(await asyncio.gather(*(_with_page(session, it) for it in services)))


async def _with_page(
    session: aiohttp.ClientSession, service: DiscoveredService
) -> DiscoveredService:
    if service.state or kind_of(service.program)[1]:
        return service
    usual = [
        f"http://{service.address_of(port)}{path}"
        for port in service.web_ports
        for path in COMMON_HEALTH_PATHS
    ]
    fallback = ""
    for tried in (*service.pages, *(usual if len(service.web_ports) <= MAX_PORTS else ())):
        try:
            url, page = await _fetch_with_slash(session, tried)
        except TimeoutError:
            break  # Do not add load to a slow service: it still processes abandoned requests.
        except aiohttp.ClientError, OSError, ValueError:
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
    urls: Iterable[str],
    services: Iterable[DiscoveredService],
    access: PrometheusAccess = _NO_ACCESS,
) -> tuple[DiscoveryResult, Metrics]:
    """Query the Prometheus servers at ``urls`` and return the result that covers most services."""
    known = tuple(services)
    names = tuple(it.name for it in known)
    aliases = tuple((it.name, it.aliases) for it in known)
    base_urls = dict.fromkeys(it.rstrip("/") for it in urls)
    found = await asyncio.gather(
        *(query_prometheus_metrics(it, names, aliases, access) for it in base_urls)
    )
    return max(found, key=lambda it: (len(it[1].services), it[0].answered))


async def query_prometheus_metrics(
    url: str,
    services: tuple[str, ...] | None,
    aliases: Iterable[tuple[str, Iterable[str]]] = (),
    access: PrometheusAccess = _NO_ACCESS,
) -> tuple[DiscoveryResult, Metrics]:
    """Read the Prometheus server at ``url`` as live monitoring of ``services`` would.

    If ``services`` is None, take the services from the server's metrics, as the backtest does.
    Return a status message for the user, and the metrics.
    """
    url = url.rstrip("/")
    server = PrometheusConfig(url, **msgspec.structs.asdict(access))
    try:
        async with open_session(server, QUERY_TIMEOUT_S) as session:
            live = LiveReading(
                server, None if services is None else ServiceNames(services, aliases)
            )
            reading = await live.current(PrometheusConnection(url, session), host_clock.time_s())
    except Malformed as error:
        message = str(error) if str(error).startswith(url) else f"{url}: {error}"
        return DiscoveryResult("prometheus", False, _with_flags(message)), Metrics(url)
    left_out = tuple(map(str, reading.left_out))
    if not reading.services:
        message = f"{url}: no metrics for these services"
        if services is None:
            message = f"{url}: no current metric names a service"
        elif not services:
            message = (
                f"{url} responds; to monitor the services in its metrics, use connect --prometheus"
            )
        return DiscoveryResult("prometheus", False, message), Metrics(url)
    kinds = tuple(sorted((name, str(kind)) for name, kind in reading.namer.kinds.items()))
    metrics = Metrics(
        url, reading.sources, reading.label, frozenset(reading.services), access, left_out, kinds
    )
    message = f"{url}: {name_list(metrics.names)} for {pluralize(len(metrics.services), 'service')}"
    return DiscoveryResult("prometheus", True, message), metrics


def _with_flags(message: str) -> str:
    """Replace the settings in an error's fix with the flags of ``connect``."""
    message = message.replace("Set tenant in [[prometheus]]", "Name it with --prometheus-tenant")
    message = message.replace("token_file", "--prometheus-token-file")
    return message.replace("also username", "also --prometheus-username")
