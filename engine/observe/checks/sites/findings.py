"""Turns the histories of probes into findings, and into the health of sites. No I/O."""

import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.observe.checks.acceptance import how_to_accept
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.sites.catalogue import (
    PORT_UNRESPONSIVE,
    SITE_CHANGED,
    SITE_DOWN,
    SITE_REMOVED,
)
from engine.observe.checks.sites.history import ProbeHistory, ProbeMemory, ProbeResult
from engine.observe.checks.sites.targets import PageTarget, PortTarget
from engine.observe.topology.builder import is_external
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.topology.model import PortState, Route, Site
from engine.observe.topology.reachable import is_script_handler

REMOVED_AFTER_MS, REMOVED_UNTIL_MS = 30_000, 86_400_000
BACKEND_LEAVES_MS = 120_000
"""How long a removed site's warning waits for its stopped backends to leave the fleet."""
_CONDITIONAL_FRONT = re.compile(r"rule \d+: /")
Page = tuple[PageTarget, ProbeHistory]


def failing_page(pages: Sequence[Page]) -> Page | None:
    """Return the page whose failure matters most: a new one, and an error before a refusal."""
    return max(
        (it for it in pages if it[1].is_down),
        key=lambda it: (
            it[1].has_worked,
            not is_minor(it, pages),
            not it[0].is_connection,
            bool(it[1].result and it[1].result.is_failure),
        ),
        default=None,
    )


def is_minor(page: Page, pages: Sequence[Page]) -> bool:
    """Check whether visitors may not need a backend that accepts no connection."""
    (target, history), route = page, page[0].route
    if route is None or not target.is_connection:
        return False
    own = [
        past.result
        for it, past in pages
        if it.is_requested and past.result
        if it.after(past.result.hops).upstreams == route.upstreams
    ]
    if (route.is_restricted and not own) or route.path.startswith("internal"):
        return True
    # A rule that takes all paths under a condition, as for a standby, may never apply.
    is_unused = not history.has_worked or _CONDITIONAL_FRONT.fullmatch(route.path)
    if is_unused and not own and _has_other_application(pages[0], route):
        return True
    # The proxy may not have loaded the configuration that names this address.
    is_served = any(it.is_complete and it.status == 200 for it in own) and not route.is_cached
    return not history.has_worked and (is_served or is_script_handler(route))


def _has_other_application(front: Page, route: Route) -> bool:
    """Check whether a site's first page has an application that does not need ``route``, and is not down."""
    target, history = front
    if history.result is None or history.is_down or target.is_connection:
        return False
    used = [it for it in (target.route, target.after(history.result.hops).route) if it]
    is_needed = any(it.upstreams == route.upstreams or it.path == route.path for it in used)
    return not is_needed and any(it.upstreams or it.is_embedded for it in used)


def deciding_page(pages: Sequence[Page], *, once: bool = False) -> Page | None:
    """Return the page that shows the site's state: a new failure, else a success, else any other."""
    failing = failing_page(pages)
    failing = None if failing is None or is_minor(failing, pages) else failing
    if failing and (failing[1].has_worked or once):
        return failing
    results = [(it, it[1].result) for it in pages if it[1].result and not it[0].is_connection]
    doubtful = (it for it, result in results if result.change or result.is_unusable)
    served = (it for it, result in results if result.is_complete)
    return next(doubtful, None) or next(served, failing) or next((it for it, _ in results), None)


def removal_findings(
    worked: Mapping[str, int], current: Collection[str], now_ms: int
) -> Iterator[CheckFinding]:
    """Yield a warning for each site that worked, and has recently left the map."""
    for name, seen_ms in worked.items():
        if name not in current and REMOVED_AFTER_MS <= now_ms - seen_ms < REMOVED_UNTIL_MS:
            yield CheckFinding(
                check=SITE_REMOVED.id,
                severity=FindingSeverity.WARNING,
                object=CheckedObject("site", name),
                summary=f"{name} is no longer in the configuration of a monitored proxy, and is no longer probed.",
                site=name,
            )


def retired_sites(
    memory: ProbeMemory, pids: Mapping[str, Sequence[int]], now_ms: int
) -> Iterator[str]:
    """Yield the sites whose backends have left the fleet or may be leaving, which has its own notice."""
    for name, backends in memory.backends.items():
        remaining = [pids[it] for it in backends if it in pids]
        is_recent = now_ms - memory.worked.get(name, 0) < BACKEND_LEAVES_MS
        if backends and (not remaining or (is_recent and not any(remaining))):
            yield name


def site_health(site: Site, pages: Sequence[Page], *, once: bool = False) -> SiteHealth:
    """Return what the probes show about ``site``. A refused request shows no working application."""
    page = deciding_page(pages, once=once)
    if page is None or (result := page[1].result) is None:
        why = "not probed yet" if pages else "its probe is turned off"
        return SiteHealth(
            site.name,
            detail=why
            if site.address or site.is_ingress
            else f"{site.proxy} does not listen for it",
        )
    target, history = page
    others = [
        f"; {it.path}: {past.result.detail}"
        for it, past in pages
        if past.is_down and past.result and it != target
    ]
    others += ["; the newest probe has failed"] if history.contrary and not history.is_down else []
    others += [f"; {site.port_problem}"] if site.port_state is PortState.WITHDRAWN else []
    is_proven = result.is_complete and not (others or result.change)
    state = Availability.UP if is_proven else Availability.UNKNOWN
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
    """Describe a page that is down. The finding's service is the backend, if there is only one.

    Its ``limit`` is the usual size if only the comparison with the usual page shows the outage.
    """
    target = target.after(result.hops)
    site, route = target.site, target.route
    # A proxy that looks for files refuses a request by itself.
    is_passed_on = result.is_connected and not (
        result.status in (403, 404) and route and route.directory
    )
    backends = [it for it in target.callees if is_passed_on and not is_external(it)]
    origin = ""
    if route is not None and route.upstreams and is_passed_on:
        names = target.callees or map(str, route.upstreams)
        origin = f"; {target.caller} routes it to {', '.join(names)}"
        origin += ", where no known service listens" if target.has_no_backend else ""
    elif route is not None and route.directory and result.is_connected:
        origin = f"; {site.proxy} serves it from {route.directory}"
    options = (
        "-skL" if result.status == 200 or result.hops else "-skI"
    )  # Only an error page's text shows the error.
    command: tuple[str, ...] = ("curl", options, "--connect-to", f"::{site.address}", target.url)
    request = f"GET {target.path}"
    if site.is_ingress and result.is_connected and not result.status:
        namespace, _, name = site.proxy.rpartition(" ")[2].partition("/")
        command = ("kubectl", "--namespace", namespace, "describe", "ingress", name)
        request = f"route {target.path}"
    if not target.is_requested or target.why_unchecked:
        request = f"route {target.path}"
    if target.is_connection or target.why_unchecked:  # A printed request could be an action too.
        command = ("ss", "-lxp" if any(it.path for it in target.upstreams) else "-ltnp")
    return CheckFinding(
        check=SITE_DOWN.id,
        severity=_severity(history, once=once),
        object=CheckedObject("site", site.name),
        summary=f"{site.name} is down ({request}: {result.detail}{origin}).",
        details=(how_to_accept(site.name),) if result.change else (),
        past_summary=f"{site.name} was down ({request}: {result.detail}{origin}).",
        next_command=shlex.join(command),
        service=backends[0] if len(backends) == 1 else "" if site.is_ingress else site.proxy,
        affected=tuple(backends) if len(backends) > 1 else (),
        value=result.status,
        limit=max(1, history.usual.size) if result.change and history.usual else 0,
        since_ms=history.since_ms,
        site=site.name,
    )


def site_warnings(pages: Sequence[Page], *, once: bool) -> Iterator[CheckFinding]:
    """Yield what is suspect about a site that is not known to be down."""
    if (failing := failing_page(pages)) and is_minor(failing, pages) and failing[1].result:
        target, history = failing
        finding = site_finding(target, history, failing[1].result, once=once)
        yield replace(
            finding,
            severity=min(finding.severity, FindingSeverity.WARNING),
            summary=f"A backend of {target.site.name} is unreachable "
            f"(route {target.path}: {failing[1].result.detail}).",
            past_summary="",
        )
    page = deciding_page(pages, once=once)
    if page is None or page[1].is_down or (result := page[1].result) is None:
        return
    target, history = page
    if target.site.port_state is PortState.WITHDRAWN and not once:
        yield CheckFinding(
            check=SITE_REMOVED.id,
            severity=FindingSeverity.WARNING,
            object=CheckedObject("site", target.site.name),
            summary=f"{target.site.name} may be closed to visitors, because {target.site.port_problem}.",
            site=target.site.name,
        )
    has_changed = result.change and (once or history.probed_ms > history.changed_ms > 0)
    if has_changed or (result.is_unusable and once and not failing):
        hint = f" {how_to_accept(target.site.name)}" if has_changed else ""
        yield replace(
            site_finding(target, history, result, once=once),
            check=(SITE_CHANGED if has_changed else SITE_DOWN).id,
            severity=FindingSeverity.WARNING,
            summary=f"{target.site.name} may be broken (GET {target.path}: {result.detail}).{hint}",
            past_summary="",
            details=(),
            since_ms=0,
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
