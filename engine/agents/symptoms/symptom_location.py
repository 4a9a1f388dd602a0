"""Where a service's failure is visible, and whether it began with a change. No I/O.

Any failure in the call graph affects users, so user impact supports no particular plan. Agents
assess a plan by the service that it would change.
"""

from engine.agents.symptoms.routes import degraded_callers
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow

TRIAL_MS = 5_000
"""Time after a change by which real traffic has exercised it."""
MIN_CALLS = 5
HEALTHY_SHARE, BROKEN_SHARE = 0.1, 0.25
"""Shares of bad calls: at most the first for a healthy service, at least the second for one that is broken from the start."""


def indicator_services(
    window: SlidingWindow, manifest: Manifest, service: ServiceName, now_ms: int
) -> frozenset[ServiceName]:
    """Return the services whose calls and health checks show the health of ``service``.

    That is the service itself if it has request metrics. A datastore's queries are not counted, so
    its callers are included. Without any call telemetry, all direct and indirect callers are
    included.
    """
    into = [link for link in window.links if link[1] == service]
    if not any(window.is_link_current(link, now_ms) for link in into):
        return frozenset({service, *manifest.callers_of(service)})
    if any(window.links[link].carries_requests for link in into):
        return frozenset({service})
    return frozenset({service, *(ServiceName(caller) for caller, _ in into)})


def failing_datastore(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> ServiceName | None:
    """Return a datastore of ``service`` that is full, locked or unresponsive, or None.

    A service that is blocked by its datastore is not the one to fix.
    """
    for call in window.manifest.call:
        status = window.status(call.callee)
        if call.caller != service or call.protocol == "http" or status is None:
            continue
        if not window.knows_status(call.callee, now_ms):
            continue
        has_known_cause = any(it.is_full for it in status.parameters) or bool(status.blockers)
        if (
            has_known_cause
            or not status.alive
            or service in degraded_callers(window, call.callee, now_ms)
        ):
            return call.callee
    return None


def worked_after_change(
    window: SlidingWindow, service: ServiceName, change_ms: int, now_ms: int
) -> bool | None:
    """Return whether ``service`` worked right after a change, or None if that is unknown."""
    until_ms = min(now_ms, change_ms + TRIAL_MS)
    alive = window.alive_since(service, change_ms, until_ms)
    if alive and not alive[-1]:
        return False  # The change stopped the previous process, so only the latest poll counts.
    into = [it for (_, callee), it in window.links.items() if callee == service]
    counts = [
        it.counts(change_ms + it.lag_ms, until_ms + it.lag_ms) for it in into if it.carries_requests
    ]
    attempts = sum(it.attempts for it in counts)
    if attempts < MIN_CALLS:
        return None
    bad = sum(max(it.failures, it.late) for it in counts) / attempts
    if bad >= BROKEN_SHARE:
        return False
    return True if bad <= HEALTHY_SHARE and now_ms >= change_ms + TRIAL_MS else None
