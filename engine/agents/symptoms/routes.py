"""Checks of the network routes from callers to a service, and of callers' retries. No I/O.

A caller may have an alternate route to the same service. Switching helps only the callers that are
affected on the current route.
"""

from engine.core.types import Repair, RuntimeParameterKind, ServiceName, SetParameter
from engine.observe.fleet.manifest import ServiceStatus
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.telemetry.series import Counts, LinkSeries
from engine.observe.telemetry.sliding_window import SlidingWindow

RECENT_MS = 5_000
REMEMBERED_MS = 110_000
MIN_ATTEMPTS = 3
DEGRADED_SHARE = 0.3
"""The share of bad calls from which a link or a service counts as degraded."""
SILENT_SHARE = 0.1
"""A link without request counts is silent below this share of its usual response bytes."""


def degraded_callers(window: SlidingWindow, service: ServiceName, now_ms: int) -> tuple[str, ...]:
    """Return the callers whose calls to ``service`` fail, are slow or get no response, worst first."""
    found = {
        caller: _degraded_share(series, now_ms)
        for (caller, callee), series in window.links.items()
        if callee == service and window.is_link_current((caller, callee), now_ms)
    }
    worst = sorted(found, key=lambda caller: -found[caller])
    return tuple(caller for caller in worst if found[caller] >= DEGRADED_SHARE)


def reroute_actions(window: SlidingWindow, service: ServiceName, now_ms: int) -> list[Repair]:
    """Return actions that move each failing caller of ``service`` to its alternate route, if any."""
    status = window.status(service)
    degraded = degraded_callers(window, service, now_ms)
    if status is None:
        return []
    routes = {
        it.about: it
        for it in status.parameters
        if it.parameter is RuntimeParameterKind.ROUTE and it.may_be
    }
    return [
        SetParameter(
            service, RuntimeParameterKind.ROUTE, parameter.now, parameter.may_be[0], caller
        )
        for caller in degraded
        if (parameter := routes.get(caller)) is not None
    ]


def removable_replicas(status: ServiceStatus) -> tuple[RuntimeParameter, ...]:
    """Return the unresponsive replicas that may be taken out of rotation.

    There are none if a service lists several replicas and no healthy one would take the traffic.
    """
    replicas = [it for it in status.parameters if it.parameter is RuntimeParameterKind.INSTANCE]
    serving = [it for it in replicas if it.now == "in"]
    failing = tuple(it for it in serving if it.may_be)
    return failing if len(replicas) == 1 or len(failing) < len(serving) else ()


def has_retrying_caller(window: SlidingWindow, service: ServiceName) -> bool:
    """Check whether a caller of ``service`` retries, so an overload may be a retry storm."""
    callers = [it.caller for it in window.manifest.call if it.callee == service]
    statuses = [window.status(caller) for caller in callers]
    retries = [it.find_parameter(RuntimeParameterKind.RETRIES) for it in statuses if it is not None]
    return any(it is not None and it.now != "0" for it in retries)


def _degraded_share(series: LinkSeries, now_ms: int) -> float:
    """Return the share of a link's recent calls that are degraded."""
    lately = series.counts(now_ms - RECENT_MS, now_ms)
    if series.carries_requests:
        bad = max(lately.failures, lately.late)
        return bad / lately.attempts if lately.attempts >= MIN_ATTEMPTS else 0.0
    usual = _response_ratio(series.counts(now_ms - REMEMBERED_MS, now_ms - 2 * RECENT_MS))
    # Failed queries are not counted, but a datastore that sends almost no data can be detected.
    return float(lately.request_bytes > 0 and _response_ratio(lately) <= SILENT_SHARE * usual)


def _response_ratio(counts: Counts) -> float:
    """Return the bytes received per byte sent."""
    return counts.answered_bytes / counts.request_bytes if counts.request_bytes else 0.0
