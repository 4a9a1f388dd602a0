"""Weighs the results of a site's probes against what its visitors get. No I/O."""

from collections.abc import Iterable, Mapping, Sequence

from engine.observe.checks.acceptance import how_to_accept
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.sites.browsing import not_checked
from engine.observe.checks.sites.findings import Page
from engine.observe.checks.sites.history import (
    HOUR_MS,
    ProbeHistory,
    ProbeResult,
)
from engine.observe.checks.sites.menus import is_in_menu
from engine.observe.checks.sites.page_shapes import PageChange
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.checks.traffic.findings import (
    ALL_ROUTES,
    LATENCY,
    ROUTE_ERRORS,
    SITE_ERRORS,
    UPSTREAM_ERRORS,
)
from engine.observe.checks.traffic.routes import without_site
from engine.observe.checks.traffic.visited_pages import VisitedPage
from engine.observe.topology.model import Site
from engine.observe.topology.proxy.audience import Audience
from engine.observe.topology.reachable import RESTRICTED

VISITED_FOR_MS = 72 * HOUR_MS
"""A page is probed for this long after its last visit, which covers a weekend."""
MAX_CANDIDATES = 16
LOG_DELAY_MS = 3_000
UNSERVED_FOR_MS = 900_000
"""A page that the probe has not got for this long is no longer probed."""
_VIEW_NAMES = """about api app archive article articles blog calendar catalog catalogue categories
category contact dashboard docs documentation events explore faq features forum gallery help home
imprint index issues items library login main_page menu news overview page pages posts pricing
privacy product products profile projects search services shop signin store support tags team teams
terms topics webmail wiki"""
_VIEWS = frozenset(_VIEW_NAMES.split())
"""The conventional names of pages that only show something."""
_ERROR_CHECKS = (ROUTE_ERRORS.id, SITE_ERRORS.id, UPSTREAM_ERRORS.id)


def visited_paths(
    site: Site,
    chosen: Mapping[str, int],
    common: Sequence[VisitedPage],
    histories: Mapping[str, ProbeHistory],
    now_ms: int,
) -> dict[str, int]:
    """Return the paths that may be probed, with their last visits. The ``chosen`` ones stay first."""
    found, front = {}, histories.get(f"{site.name}/")
    menu = front.usual.menu if front and front.usual else ()
    for path, visited_ms in {**chosen, **{it.path: it.served_ms for it in common}}.items():
        past = histories.get(f"{site.name}{path}") or ProbeHistory()
        # It may need a login, or have been deleted.
        is_useless = past.result and not (past.is_down or past.result.is_complete)
        if is_useless and path != "/" and past.probed_ms - past.served_ms > UNSERVED_FOR_MS:
            continue
        is_harmless = is_view(path) or is_in_menu(path, menu)
        if now_ms - visited_ms < VISITED_FOR_MS and is_harmless:
            found[path] = visited_ms
    return dict(list(found.items())[:MAX_CANDIDATES])


def is_view(path: str) -> bool:
    """Check whether each segment of ``path`` has the conventional name of a page without effects."""
    return all(it.partition(".")[0] in _VIEWS for it in path.lower().split("/") if it)


def weighed(
    page: Page, result: ProbeResult, front: ProbeHistory, common: Sequence[VisitedPage]
) -> ProbeResult:
    """Return ``result`` as it counts for the site. ``front`` is the history of the front page."""
    target, history = page
    visits = next((it for it in common if it.path == target.path), None)
    is_refused = visits is not None and visits.is_refused
    if target.is_mount and not result.is_failure and not _is_mount_point(target):
        return _without_refusal(result, history, front, is_refused=is_refused)
    if not result.is_denied or is_refused:
        return result
    route = target.route
    if route is not None and route.is_restricted and route.audience is not Audience.NOBODY:
        return not_checked(RESTRICTED)
    began_ms = history.since_ms if history.is_down else history.contrary_since_ms
    is_failing = history.is_down or history.contrary
    serves_others = is_failing and visits is not None and visits.served_ms > began_ms + LOG_DELAY_MS
    if serves_others or not (history.was_complete or result.status):
        return not_checked("it rejects requests from this server")
    return result


def _without_refusal(
    result: ProbeResult, history: ProbeHistory, front: ProbeHistory, *, is_refused: bool
) -> ProbeResult:
    """Excuse a page that may have been deleted, unless the front page has been replaced too."""
    is_replaced = front.result is not None and front.result.change is PageChange.REPLACED
    was_lost = history.is_down and history.result and history.result.change is PageChange.REPLACED
    if result.is_missing and is_replaced and (is_refused or was_lost):
        detail = f"{result.detail}, and the front page has been replaced"
        return result._replace(detail=detail, change=PageChange.REPLACED)
    if result.is_missing and history.is_down:
        return not_checked("the page is gone")
    return result._replace(is_missing=False, is_unusable=False)


def _is_mount_point(target: PageTarget) -> bool:
    return target.route is not None and target.path.rstrip("/") == target.route.path.rstrip("/")


def counted_pages(pages: Sequence[Page], *, once: bool) -> list[Page]:
    """Return the probes that decide whether their site is down."""
    counted = []
    for target, past in pages:
        has_changed = past.result is not None and past.result.change
        # The access log reports the errors of a single page, and weighs them by their clients.
        is_left_to_log = target.is_additional and not (has_changed or once) and _is_failing(past)
        if not is_left_to_log and (
            past.was_complete or not target.is_mount or (once and past.is_down)
        ):
            counted.append((target, past))
    # A failed request says more than a failed connection to the same upstreams.
    failing = {
        it.after(past.result.hops).upstreams
        for it, past in counted
        if it.is_requested and past.result and _is_failing(past)
    }
    return [it for it in counted if not (it[0].is_connection and it[0].upstreams in failing)]


def _is_failing(history: ProbeHistory) -> bool:
    return history.is_down or bool(history.contrary)


def proven_ms(target: PageTarget, history: ProbeHistory) -> int:
    """Return when a probe last got a page, or 0 if a login or a cache may treat visitors differently."""
    result = history.result
    if result is None or target.login_route(result.hops, result.status):
        return 0
    route = target.after(result.hops).route
    return 0 if route and route.is_cached else history.served_ms


def visitors_failure(site: Site, pages: Sequence[Page], logged: Iterable[CheckFinding]) -> str:
    """Describe what fails for a site's visitors, or return "". ``logged`` is from the access logs."""
    for target, past in pages:
        if target.is_mount and past.is_down and past.was_complete and past.result:
            return f"{target.path}: {past.result.detail}"
    for it in (it for it in logged if it.check in _ERROR_CHECKS and it.severity):
        if it.site == site.name or (not it.site and it.service in site.callees):
            is_whole = without_site(it.object.name) == ALL_ROUTES
            return "visitors' requests fail" + f" ({it.object.name})" * (not is_whole)
    return ""


def slow_page(site: Site, pages: Sequence[Page]) -> CheckFinding | None:
    """Return the finding for a site's first page whose probes have become slow, or None."""
    for target, past in pages:
        if (times := past.times) and times.is_slow(past.probed_ms):
            return CheckFinding(
                check=LATENCY.id,
                severity=FindingSeverity.CRITICAL,
                object=CheckedObject("route", f"GET {target.path}"),
                summary=f"{site.name}: Probes of GET {target.path} take {times.newest_ms / 1_000:.1f} s; "
                f"the mean was {times.usual_ms} ms. Visitors' requests are not timed.",
                details=(how_to_accept(site.name),),
                service=target.callees[0] if len(target.callees) == 1 else site.proxy,
                value=1_000,
                since_ms=times.slow_since_ms,
                site=site.name,
            )
    return None


def has_unattributed_failure(site: Site, logged: Iterable[CheckFinding]) -> bool:
    """Check whether requests fail in a log of the site's proxy that does not tell its sites apart."""
    errors = (it for it in logged if it.check in _ERROR_CHECKS and it.severity)
    return any(not it.site and it.service == site.proxy for it in errors)
