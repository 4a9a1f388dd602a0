"""Chooses what ``inspect`` follows to its cause, and runs those walks."""

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from urllib.parse import urlsplit

from msgspec.structs import replace

from engine.checks.mapping.read.settings import read_mentions
from engine.checks.model import CheckReport
from engine.checks.sites.read.probes import TIMEOUT_S
from engine.checks.sites.settings import SiteConfig
from engine.checks.sites.targets import PageTarget, page_targets
from engine.config.services import internal_name
from engine.core.codec import Malformed
from engine.topology.builder import MapMemory
from engine.topology.health import Availability
from engine.topology.model import Site, SystemMap
from engine.topology.proxy.programs import program_named
from engine.walk.model import Walk, WalkedService
from engine.walk.read.system import LocalSystem
from engine.walk.walker import walk_service, walk_site

TIME_LIMIT_S = 30.0
"""No further walk starts after this time."""
HANG_TIMEOUT_S = 3.0
"""How long the walk waits for a site that has just left a probe unanswered."""
MAX_NAMED = 20


def with_addresses(service: WalkedService, memory: MapMemory) -> WalkedService:
    """Add the addresses on which a service listens, and those that it calls."""
    mapped = (it for it in memory.system_map.services if it.name == service.name)
    listeners = tuple(at.address for it in mapped for at in it.listeners)
    known = [it.address for it in memory.addresses.get(service.name, ())]
    # The map has no connection to an address on which nothing listens.
    named = (it for pid in service.pids[:1] for it in sorted(read_mentions(pid)))
    routes = (at for it in memory.system_map.sites if it.proxy == service.name for at in it.routes)
    ports = {it.port for it in listeners} - {0}
    calls = (*known, *(it for it in named if it.port not in ports and it not in listeners))
    routed = (it for route in routes for it in route.upstreams)
    return replace(service, listeners=listeners, calls=tuple(dict.fromkeys((*calls, *routed))))


def run_walks(
    target: str,
    services: Mapping[str, WalkedService],
    report: CheckReport,
    settings: Sequence[SiteConfig],
) -> Iterator[Walk]:
    """Walk ``target``, by default each site that served no page and each service that has failed.

    Raises:
        Malformed: ``target`` is no site and no service of this machine.
    """
    system_map, deadline_s = report.system_map or SystemMap(), time.monotonic() + TIME_LIMIT_S
    health = {it.name: it for it in report.sites}
    if target:
        sites, names = _select(target, system_map, services)
    else:
        unwell = (it for it in report.sites if it.state is not Availability.UP)
        order = [it.name for it in sorted(unwell, key=lambda it: it.state is not Availability.DOWN)]
        by_name = {it.name: it for it in system_map.sites}
        sites = [by_name[it] for it in order if it in by_name]
        names = [it.name for it in services.values() if _has_failed(it, system_map)]
    explained = set[str]()
    for site in sites:
        detail = health[site.name].detail if site.name in health else ""
        page = _page(site, settings, detail)
        if page is None or time.monotonic() > deadline_s:
            continue
        timeout_s = HANG_TIMEOUT_S if "no response" in detail else TIMEOUT_S
        with suppress(PermissionError):  # The check of the sites reports that it needs root.
            walk = walk_site(page, services, LocalSystem(services, timeout_s))
            if walk.state is Availability.DOWN and "no response" in walk.summary:
                walk = replace(walk, summary=f"{site.name} is down ({detail or 'no response'})")
            explained |= {it.name for it in walk.steps}
            if target or walk.state is Availability.DOWN:
                yield walk
    for name in names:
        if f"{name} is not running" not in explained and time.monotonic() <= deadline_s:
            yield walk_service(name, services, LocalSystem(services, TIMEOUT_S))


def _has_failed(service: WalkedService, system_map: SystemMap) -> bool:
    """Check whether a service is down unasked. A stopped proxy counts if no site is left."""
    if service.is_running or service.is_job:
        return False
    if service.was_stopped:
        return program_named(service.name) is not None and not system_map.sites
    return service.exit not in ("", "code 0")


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
