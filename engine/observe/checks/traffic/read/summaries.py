"""Sums the counted requests by service, site, route and upstream."""

from collections.abc import Iterator
from functools import partial

from engine.observe.checks.model import (
    MAX_ROUTES,
    CheckedObject,
    RequestTotals,
    RouteReading,
)
from engine.observe.checks.traffic.findings import (
    ALL_ROUTES,
)
from engine.observe.checks.traffic.read.sources import WIRE, RequestSources
from engine.observe.checks.traffic.request_samples import LoggedRequest
from engine.observe.checks.traffic.statistics import TrafficSummary
from engine.observe.checks.traffic.wire.hops import unseen_sites

ROUTES_SPAN_MS = 60_000
MAX_ROUTES_PER_SERVICE = 10
SITE_SPAN_MS = 300_000


def statistics(
    sources: RequestSources, service: str, start_ms: int, end_ms: int
) -> dict[tuple[str, CheckedObject], TrafficSummary]:
    """Return the requests of each route and upstream in the logs that concern ``service``."""
    found = {}
    for key, log in sources.logs.items():
        monitor, resolve = log.monitor, partial(sources.resolve, log.service)
        upstreams = {
            CheckedObject("upstream", name): it
            for name, it in monitor.upstreams.items()
            if service in (log.service, resolve(name).service)
        }
        if not upstreams and service not in (log.service, resolve("").service):
            continue
        routes = {**monitor.routes, ALL_ROUTES: monitor.site}
        series = {CheckedObject("route", name): it for name, it in routes.items()}
        for subject, it in (series | upstreams).items():
            summary = it.history.between(start_ms, end_ms)
            if summary.requests or summary.rejected:
                found[" ".join(key), subject] = summary
    return found


def kept_requests(
    sources: RequestSources, service: str, from_ms: int, to_ms: int
) -> tuple[list[LoggedRequest], dict[str, int]]:
    """Return the kept requests that ``service`` logged or received from a proxy, or all for ""."""
    found, complete_since_ms = list[LoggedRequest](), dict[str, int]()
    for log in sources.logs.values():
        samples, names = log.monitor.samples, ("", *log.monitor.upstreams)
        behind = {it: sources.resolve(log.service, it).service for it in names}
        if not sources.is_counted(log) or service not in ("", log.service, *behind.values()):
            continue
        complete_since_ms[log.service] = max(
            samples.complete_since_ms,
            log.skipped_ms,
            log.parse_error_ms,
            log.sampled_until_ms,
            complete_since_ms.get(log.service, 0),
        )
        found += [
            LoggedRequest(
                log.service,
                behind.get(it.upstream, ""),
                it,
                it.site or log.monitor.only_site,
            )
            for it in samples.between(from_ms, to_ms)
            if service in ("", log.service, behind.get(it.upstream))
        ]
    return found, complete_since_ms


def count_by_site(sources: RequestSources, now_ms: int) -> dict[str, tuple[int, int]]:
    """Return the requests and failures of five minutes, for each site that a source tells apart."""
    found: dict[str, tuple[int, int]] = {}
    for log in (it for it in sources.logs.values() if it.has_requests):
        monitor = log.monitor
        series = {monitor.only_site: monitor.site} if monitor.only_site else monitor.sites
        for name, it in series.items():
            recent = it.history.between(now_ms - SITE_SPAN_MS, now_ms + 1)
            # Two logs of a site may have the same requests, so the fuller one counts.
            found[name] = max(found.get(name, (0, 0)), (recent.requests, recent.failed))
        for site in sources.map.sites if monitor.sites else ():
            if site.host_names and log.path in site.access_logs:
                found.setdefault(site.name, (0, 0))
    return found


def timed_sites(sources: RequestSources, now_ms: int) -> set[str]:
    """Return the sites for which durations of requests are known."""
    timed = set[str]()
    for log in (it for it in sources.logs.values() if it.is_timed):
        monitor = log.monitor
        if now_ms - monitor.site.last_ms < SITE_SPAN_MS:
            unseen = unseen_sites(log.service, sources.map, sources.wire.watched)
            hidden = {it.name for it in unseen} if log.is_wire else ()
            timed.update(it for it in monitor.sites or log.writers if it not in hidden)
            timed.update(it.name for it in sources.map.sites if log.service in it.callees)
    return timed


def totals(sources: RequestSources) -> Iterator[RequestTotals]:
    """Yield the running totals of each service, for each service behind it."""
    for (service, upstream), counts in sources.totals.items():
        requests, failed, slow, duration_ms, internal_errors = map(round, counts)
        yield RequestTotals(
            service=service,
            upstream=upstream,
            is_entry=sources.is_entry(service),
            requests=requests,
            failed=failed,
            internal_errors=internal_errors,
            slow=slow,
            duration_ms=duration_ms,
        )


def recent_routes(sources: RequestSources, end_ms: int) -> tuple[RouteReading, ...]:
    """Return the last minute of each service's failing and busiest routes, up to ``end_ms``."""
    start_ms, found = end_ms - ROUTES_SPAN_MS, dict[str, list[RouteReading]]()
    for log in filter(sources.is_counted, sources.logs.values()):
        wire = None if log.is_timed else sources.logs.get((log.service, WIRE))
        span_ms = min(ROUTES_SPAN_MS, max(1_000, end_ms - log.monitor.site.first_ms))
        for route, series in log.monitor.routes.items():
            if series.last_ms < start_ms:
                continue
            if (it := series.history.between(start_ms, end_ms)).requests:
                timed = wire.monitor.routes.get(route, series) if wire else series
                reading = RouteReading(
                    service=log.service,
                    route=route,
                    span_ms=span_ms,
                    requests=it.requests,
                    failed=it.failed,
                    p95_ms=timed.history.between(start_ms, end_ms).percentile_ms(0.95),
                )
                found.setdefault(log.service, []).append(reading)
    share = min(MAX_ROUTES_PER_SERVICE, max(1, MAX_ROUTES // max(1, len(found))))
    ranked = (sorted(it, key=lambda it: (-it.failed, -it.requests)) for it in found.values())
    return tuple(it for routes in ranked for it in routes[:share])
