"""Turns the histories of probes into findings, and into the health of sites. No I/O."""

import shlex
from collections.abc import Sequence

from engine.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.checks.sites.catalogue import PORT_UNRESPONSIVE, SITE_DOWN
from engine.checks.sites.history import ProbeHistory, ProbeResult
from engine.checks.sites.targets import PageTarget, PortTarget
from engine.topology.builder import is_external
from engine.topology.health import Availability, SiteHealth
from engine.topology.model import Site

Page = tuple[PageTarget, ProbeHistory]


def deciding_page(pages: Sequence[Page]) -> Page | None:
    """Return the page that shows the site's state: a new failure, else a success, else any other."""

    def rank(page: Page) -> tuple[bool, bool, bool]:
        it = page[1]
        return it.is_down and it.has_worked, bool(it.result and it.result.is_complete), it.is_down

    return max((it for it in pages if it[1].result), key=rank, default=None)


def site_health(site: Site, pages: Sequence[Page]) -> SiteHealth:
    """Return what the probes show about ``site``. A refused request shows no working application."""
    page = deciding_page(pages)
    if page is None or (result := page[1].result) is None:
        why = "not probed yet" if pages else "its probe is turned off"
        return SiteHealth(
            site.name, detail=why if site.address else f"{site.proxy} does not listen for it"
        )
    target, history = page
    state = Availability.UP if result.is_complete else Availability.UNKNOWN
    others = (
        f"; {it.path}: {past.result.detail}"
        for it, past in pages
        if past.is_down and past.result and it != target
    )
    return SiteHealth(
        site.name,
        Availability.DOWN if history.is_down else state,
        ("" if target.path == "/" else f"{target.path}: ") + result.detail + "".join(others),
        history.has_worked,
        history.probed_ms,
        history.since_ms,
        result.latency_ms if result.status else None,
    )


def site_finding(
    target: PageTarget, history: ProbeHistory, result: ProbeResult, *, once: bool
) -> CheckFinding:
    """Describe a page that is down. The finding's service is the backend, if there is only one."""
    site, route = target.site, target.route
    # A proxy that looks for files refuses a request by itself.
    is_passed_on = result.is_connected and not (result.is_missing and route and route.directory)
    backends = [it for it in target.callees if is_passed_on and not is_external(it)]
    origin = ""
    if route is not None and route.upstreams and is_passed_on:
        names = target.callees or map(str, route.upstreams)
        origin = f"; {site.proxy} passes it to {', '.join(names)}"
        origin += ", where no known service listens" if target.has_no_backend else ""
    elif route is not None and route.directory and result.is_connected:
        origin = f"; {site.proxy} serves it from {route.directory}"
    return CheckFinding(
        check=SITE_DOWN.id,
        severity=_severity(history, once=once),
        object=CheckedObject("site", site.name),
        summary=f"{site.name} is down (GET {target.path}: {result.detail}{origin}).",
        next_command=shlex.join(("curl", "-skI", "--connect-to", f"::{site.address}", target.url)),
        service=backends[0] if len(backends) == 1 else site.proxy,
        affected=tuple(backends) if len(backends) > 1 else (),
        value=result.status,
        since_ms=history.since_ms,
        site=site.name,
    )


def port_finding(
    target: PortTarget, history: ProbeHistory, result: ProbeResult, *, once: bool
) -> CheckFinding:
    """Describe a port that does not answer."""
    port = target.address.port
    return CheckFinding(
        check=PORT_UNRESPONSIVE.id,
        severity=_severity(history, once=once),
        object=CheckedObject("port", str(port)),
        summary=f"{target.server} is running, but does not answer on port {port} ({result.detail}).",
        next_command=shlex.join(("ss", "-tanp", f"sport = :{port}")),
        service=target.server,
        since_ms=history.since_ms,
    )


def _severity(history: ProbeHistory, *, once: bool) -> FindingSeverity:
    return FindingSeverity.CRITICAL if history.has_worked or once else FindingSeverity.INFO
