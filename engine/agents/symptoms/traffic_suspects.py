"""The services that findings from access logs point to. No I/O."""

from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.finding_anomalies import rests_on_old_requests, signal_of
from engine.agents.symptoms.logged_causes import RECENT_CHANGE_MS, find_cause_line, released_ms
from engine.agents.symptoms.new_errors import new_errors
from engine.agents.symptoms.site_outages import services_behind
from engine.agents.symptoms.suppression import is_stopped
from engine.core.types import FaultKind, ServiceName
from engine.observe.checks.traffic.findings import ROUTE_ERRORS
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

LOG_DELAY_MS = 3_000
"""The requests that a stopped process served may be counted this much later."""
RECENT_MS = 60_000
GATEWAY_STATUSES = frozenset({502, 503, 504})
MAX_FINAL_STEPS = 3
"""A service worked until its proxy's restart if one of this many last intervals had no failure."""


def traffic_suspects(window: SlidingWindow, now_ms: int) -> dict[ServiceName, TrackedFinding]:
    """Return the services whose requests fail for no visible reason in a dependency, with the finding.

    If the log names no upstream, the suspects are the recently released services behind the proxy.
    A proxy that has not reached the service since its own restart is the suspect instead.
    """
    manifest = window.manifest
    found: dict[ServiceName, TrackedFinding] = {}
    for it in window.checks.critical(now_ms):
        if not it.is_traffic or it.is_silence or not it.service or _has_no_endpoint(window, it):
            continue
        if rests_on_old_requests(window, signal_of(it, manifest), now_ms - RECENT_MS, now_ms):
            continue
        proxy = _proxy_broken_by_restart(window, it)
        if proxy is not None and not _is_unhealthy(window, it.service, now_ms):
            found.setdefault(proxy, it)
            continue
        if it.is_site_outage and services_behind(it, window) <= {it.service}:
            if it.recorded.value not in GATEWAY_STATUSES:  # The proxy serves the site by itself.
                found.setdefault(it.service, it)
            continue
        behind = with_dependencies((it.service,), manifest) - {it.service}
        released = [name for name in sorted(behind) if released_ms(window, name, now_ms)]
        is_proxy = window.checks.requests.is_entry(it.service) and any(
            spec.name in behind and spec.kind == "http" for spec in manifest.service
        )
        for suspect in released if is_proxy else [it.service]:
            needed = with_dependencies((suspect,), manifest) - {suspect}
            is_passed_on = any(_is_troubled(window, name, now_ms) for name in needed)
            if not is_passed_on and needed.isdisjoint(new_errors(window, now_ms)):
                found.setdefault(suspect, it)
    return found


def _has_no_endpoint(window: SlidingWindow, finding: TrackedFinding) -> bool:
    """Check whether an Ingress has no pod to send requests to, so that the service returned no error."""
    site = window.checks.sites.get(finding.site)
    routes = site.routes if site is not None else ()
    return any(it.has_endpoint is False and finding.service in it.callees for it in routes)


def fails_since_start(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether requests to ``service`` began to fail soon after its process started.

    This does not hold for a process that worked at first and now leaves requests unanswered, as in
    a deadlock, because a restart fixes that.
    """
    finding, status = traffic_suspects(window, now_ms).get(service), window.status(service)
    if finding is None or status is None or status.process_instance is None:
        return False
    started_ms = status.process_instance.started_ms
    steps = [it for it in window.checks.requests.since(started_ms) if it.target == service]
    steps = [it for it in steps if it.from_ms > started_ms + LOG_DELAY_MS]
    has_worked = any(it.requests and not it.failed for it in steps)
    # HTTP 500 comes from the service itself. Other failures are the proxy's own responses.
    if has_worked and not any(it.internal_errors for it in steps):
        return False
    age_ms = finding.onset_ms - started_ms
    return finding.check.fault is FaultKind.ERRORS and age_ms < RECENT_CHANGE_MS


def fails_only_on_some_routes(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` answers most requests, and itself returns HTTP 500 on single routes.

    That is a defect in one code path or its data, and a restart would also interrupt the other routes.
    """
    findings = [
        it for it in window.checks.critical(now_ms) if it.is_traffic and it.service == service
    ]
    if not findings or any(it.check.id != ROUTE_ERRORS.id for it in findings):
        return False
    steps = [it for it in window.checks.requests.since(now_ms - RECENT_MS) if it.target == service]
    requests, failed = sum(it.requests for it in steps), sum(it.failed for it in steps)
    return 0 < failed < min(requests / 2, 2 * sum(it.internal_errors for it in steps))


def _proxy_broken_by_restart(window: SlidingWindow, finding: TrackedFinding) -> ServiceName | None:
    """Return the proxy whose restart began the failures of requests to an unchanged service, or None."""
    steps = [
        it
        for it in window.checks.requests.since(finding.onset_ms - 2 * RECENT_CHANGE_MS)
        if it.is_entry and it.target == finding.service != it.service
    ]
    proxy = ServiceName(steps[0].service) if steps else None
    front, back = window.life(proxy or ""), window.life(finding.service)
    if front is None or back is None or finding.onset_ms - front.life.since_ms > RECENT_CHANGE_MS:
        return None
    started_ms = front.life.since_ms
    before = [it for it in steps if back.life.since_ms < it.from_ms and it.at_ms <= started_ms]
    after = [it for it in steps if it.from_ms > started_ms + LOG_DELAY_MS]
    worked = any(not it.failed for it in before[:MAX_FINAL_STEPS])
    # HTTP 500 comes from the service itself, so the proxy has reached it.
    is_cut_off = all(it.failed == it.requests and not it.internal_errors for it in after)
    return proxy if worked and after and is_cut_off else None


def _is_troubled(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    has_finding = any(it.service == service for it in window.checks.critical(now_ms))
    return has_finding or _is_unhealthy(window, service, now_ms)


def _is_unhealthy(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    return bool(
        window.dead_for(service, now_ms)[0]
        or is_stopped(window, service)
        or window.is_halted(service, now_ms)
        or window.keeps_waiting(service, now_ms)
        or window.bad_answers(service, 0, now_ms)
        or find_cause_line(window, service, now_ms)
    )
