"""Chooses the sites and services of this machine to walk, and runs those walks."""

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from urllib.parse import urlsplit

from msgspec.structs import replace

from engine.checks.model import CheckReport
from engine.checks.sites.history import ProbeResult
from engine.checks.sites.read.probes import TIMEOUT_S
from engine.checks.sites.settings import SiteConfig
from engine.checks.sites.targets import PageTarget, page_targets
from engine.checks.traffic.request_samples import LoggedRequest
from engine.config.services import internal_name
from engine.core.codec import Malformed
from engine.topology.health import Availability, SiteHealth
from engine.topology.model import Site, SystemMap
from engine.topology.proxy.model import Address
from engine.topology.proxy.programs import program_named
from engine.walk.model import FailedVisits, Walk, WalkedService
from engine.walk.read.system import LocalSystem
from engine.walk.visits import failed_visits
from engine.walk.walker import walk_service, walk_site

TIME_LIMIT_S = 30.0
"""No further walk starts after this time."""
HANG_TIMEOUT_S = 3.0
"""How long the walk waits for a site that has just left a probe unanswered."""
MAX_NAMED = 20


def run_walks(
    target: str,
    services: Mapping[str, WalkedService],
    report: CheckReport,
    settings: Sequence[SiteConfig],
    requests: Sequence[LoggedRequest] = (),
    reached: dict[Address, float] | None = None,
    time_limit_s: float = TIME_LIMIT_S,
) -> Iterator[Walk]:
    """Yield the walk of ``target``. By default, walk everything and yield the walks that find a problem.

    ``requests`` are the visitors' recent requests, and ``reached`` is that of ``LocalSystem``.

    Raises:
        Malformed: ``target`` is no site and no service of this machine.
    """
    system_map, deadline_s = report.system_map or SystemMap(), time.monotonic() + time_limit_s
    health = {it.name: it for it in report.sites}
    sites, names = _select(target, system_map, services) if target else _all(report, services)
    system, explained = LocalSystem(services, TIMEOUT_S, reached), set[object]()
    for site in sites:
        known = health.get(site.name, SiteHealth(site.name))
        page, is_late = _page(site, settings, known.detail), time.monotonic() > deadline_s
        if page is None or is_late:
            why = (
                f"the walks took {time_limit_s:g} s"
                if is_late
                else known.detail or "it has no probe"
            )
            if target or known.state is Availability.DOWN:
                yield Walk(site.name, Availability.UNKNOWN, f"{site.name} was not walked: {why}")
            continue
        system.timeout_s = HANG_TIMEOUT_S if "no response" in known.detail else TIMEOUT_S
        visits = _visits(page, known, requests, system_map, report.at_ms)
        with suppress(PermissionError):  # The check of the sites reports that it needs root.
            walk = walk_site(page, services, system, visits, served := _served(known))
            if served and walk.state is Availability.DOWN:
                # The fault may be newer than the probe.
                system.timeout_s = HANG_TIMEOUT_S
                again = walk_site(page, services, system, visits)
                walk = again if again.cause and again.cause.is_confirmed else walk
            if "no response" in walk.summary and "no response" in known.detail:
                walk = replace(walk, summary=f"{site.name} is down ({known.detail})")
            is_problem = walk.state is Availability.DOWN or bool(walk.cause and walk.cause.check)
            if target or is_problem:
                explained |= {walk.cause and walk.cause.object, *(it.name for it in walk.steps)}
                yield walk
    for name in names:
        if f"{name} is not running" not in explained and time.monotonic() <= deadline_s:
            walk = walk_service(name, services, system)
            found = walk.cause and walk.cause.object
            is_news = not services[name].is_running or (found and found not in explained)
            if target or (walk.state is Availability.DOWN and is_news):
                explained.add(found)
                yield walk


def _all(
    report: CheckReport, services: Mapping[str, WalkedService]
) -> tuple[list[Site], list[str]]:
    """Return all sites and the services that run or have failed, those that are down first."""
    order = {Availability.DOWN: 0, Availability.UNKNOWN: 1, Availability.UP: 2}
    ranks = {it.name: order.get(it.state, 1) for it in report.sites}
    mapped = report.system_map.sites if report.system_map else ()
    running = [it.name for it in services.values() if it.is_running and not it.is_job]
    has_proxy = bool(mapped) or any(map(program_named, running))
    failed = [it.name for it in services.values() if _has_failed(it, has_proxy=has_proxy)]
    sites = sorted((it for it in mapped if it.name in ranks), key=lambda it: ranks[it.name])
    return sites, [*failed, *running]


def _has_failed(service: WalkedService, *, has_proxy: bool) -> bool:
    """Check whether a service is down unasked. A stopped proxy counts if no other is left."""
    if service.is_running or service.is_job:
        return False
    if service.was_stopped:
        return program_named(service.name) is not None and not has_proxy
    return service.exit not in ("", "code 0")


def _served(health: SiteHealth) -> ProbeResult | None:
    """Return the probe's own result if it shows no fault, so that the request is not repeated."""
    detail = health.detail.partition(";")[0].rpartition(": ")[2]
    is_up = health.state is Availability.UP
    is_prompt = health.state is Availability.UNKNOWN and detail == "HTTP 401"
    return ProbeResult(detail, is_complete=is_up) if is_up or is_prompt else None


def _visits(
    page: PageTarget,
    health: SiteHealth,
    requests: Sequence[LoggedRequest],
    system_map: SystemMap,
    now_ms: int,
) -> FailedVisits | None:
    site = page.site
    siblings = [it for it in system_map.sites if it.proxy == site.proxy and it is not site]
    # A log that does not name the site still shows the backend.
    backends = set(site.callees) - {name for it in siblings for name in it.callees}
    own = (
        it
        for it in requests
        if it.service == site.proxy
        if it.site == site.name
        or (not it.site and (not siblings or it.upstream_service in backends))
    )
    return failed_visits(own, now_ms, [f"GET {page.path}"] * (health.state is Availability.UP))


def _page(site: Site, settings: Sequence[SiteConfig], detail: str) -> PageTarget | None:
    """Return the probed page that the site's health names. The path of a typed URL is not requested."""
    pages = page_targets(site, settings)
    return next(
        (it for it in pages if detail.startswith(f"{it.path}: ")), pages[0] if pages else None
    )


def _select(
    target: str, system_map: SystemMap, services: Mapping[str, WalkedService]
) -> tuple[list[Site], list[str]]:
    host = ""
    with suppress(ValueError):
        host = urlsplit(target if "://" in target else f"//{target}").hostname or ""
    sites = [it for it in system_map.sites if it.name in (target, host) or host in it.host_names]
    if sites:
        return sites[:1], []
    for name in services:
        if target == name or ("://" not in target and internal_name(name) == target):
            sites = [it for it in system_map.sites if name in (it.proxy, *it.callees)]
            return sites, [] if sites else [name]
    known = [*(it.name for it in system_map.sites), *services]
    listed = ", ".join(known[:MAX_NAMED]) + (" and more" if len(known) > MAX_NAMED else "")
    raise Malformed(
        f"{target[:80]!r} is no site and no service of this machine. Found: {listed or 'none'}"
    )
