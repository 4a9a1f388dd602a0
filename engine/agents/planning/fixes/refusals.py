"""Recognises a deployment whose failures look intended, whatever its files contain. No I/O."""

from engine.agents.symptoms.site_outages import services_behind
from engine.observe.changes.verdicts.blame import Suspicion
from engine.observe.changes.verdicts.ids import Reason
from engine.observe.telemetry.probe_failures import PROBE, status_reason
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.model import Site
from engine.observe.topology.proxy.model import RouteKind

# nginx uses 444 for a dropped request, and 495 and 496 for client certificates.
_REFUSALS = frozenset(map(status_reason, (401, 403, 407, 410, 423, 429, 444, 451, 495, 496, 511)))
_CLIENT_ERRORS = frozenset(map(status_reason, range(400, 500)))


def turns_clients_away(deployment: Suspicion, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the requests for a changed service are refused, or get its proxy's fixed answer."""
    service = deployment.service
    outages = [
        it
        for it in window.checks.critical(now_ms)
        if it.is_site_outage and service in services_behind(it, window)
    ]
    sites = (window.checks.sites.get(it.site) for it in outages if it.recorded.value)
    if any(it is not None and it.proxy == service and _has_fixed_answer(it) for it in sites):
        return True
    callers = window.manifest.callers_of(service)
    reasons = {status_reason(it.recorded.value) for it in outages} | {
        it.reason
        for it in window.check_failures.current(now_ms)
        if it.service == service or (it.check == PROBE and it.service in callers)
    }
    # The verdict counts all 4xx responses alike, so only a probe can show that they are no refusals.
    is_unexplained = deployment.judgement.reason is Reason.REJECTED and not reasons & _CLIENT_ERRORS
    return is_unexplained or bool(reasons & _REFUSALS)


def _has_fixed_answer(site: Site) -> bool:
    front = [it for it in site.routes if it.path == "/"]
    return bool(front) and all(it.kind is RouteKind.RESPONSE and not it.is_embedded for it in front)
