"""Tells a container that is still starting from one that its proxy will never reach. No I/O.

A proxy answers 502 until a container listens. One that follows the container's health check has no
route until the check passes, and answers 404.
"""

from collections.abc import Sequence
from http import HTTPStatus

from engine.agents.symptoms.site_outages import services_behind
from engine.agents.symptoms.suppression import REMEMBERED_MS
from engine.consensus.state_machine.cause_status import OVERLOAD_CHECK
from engine.core.lifecycle import LOADING_OUTAGE_MS, ContainerHealth
from engine.core.types import Anomaly, ServiceName, SignalKind
from engine.observe.changes.verdicts.rules import START_MS
from engine.observe.checks.sites.catalogue import DEFINITION_CHECKS
from engine.observe.checks.sites.outages import OWN_STATUSES
from engine.observe.telemetry.probe_failures import PROBE, TIMEOUT, status_reason
from engine.observe.telemetry.sliding_window import SlidingWindow

OVERLOADED_START_MS = 240_000
"""Time allowed for a start on an overloaded machine, where a health check runs out of retries too soon."""
MAX_SILENT_MS = 180_000
"""A longer outage is reported, even if one start or a series of them explains it."""
ROUTE_LAG_MS = 15_000
"""After a container is ready, the proxy adds the route and a probe finds it within this time."""
_NOT_REACHED = frozenset({TIMEOUT, *map(status_reason, (404, 502, 503, 504))})
_START_SYMPTOMS = frozenset(
    {SignalKind.ERRORS, SignalKind.LATENCY, SignalKind.TRAFFIC, SignalKind.LIVENESS}
)


class StartFilter:
    """Keeps the failed requests and health checks of a starting container from opening an incident."""

    def __init__(self, window: SlidingWindow) -> None:
        """Start with no history. The caller keeps the window up to date."""
        self._window = window
        self._unrouted_ms: dict[ServiceName, int] = {}
        self._began_ms: dict[ServiceName, int] = {}
        """When a start first explained the current outage of each of those services."""

    def unexplained(self, anomalies: Sequence[Anomaly], now_ms: int) -> list[Anomaly]:
        """Return the anomalies that no current or just finished start explains."""
        if not anomalies:
            return []
        window = self._window
        names = (it.name for it in window.manifest.service)
        began_ms = {
            it: at_ms
            for it, at_ms in self._began_ms.items()
            if now_ms - self._unrouted_ms[it] < REMEMBERED_MS
        }
        self._unrouted_ms = {
            it: at_ms
            for it, at_ms in self._unrouted_ms.items()
            if 0 <= now_ms - at_ms < ROUTE_LAG_MS and not _has_start_failed(window, it, now_ms)
        } | {it: now_ms for it in names if awaits_route(window, it, now_ms)}
        self._began_ms = {it: began_ms.get(it, now_ms) for it in self._unrouted_ms}
        recent = {it for it, at_ms in self._began_ms.items() if now_ms - at_ms < MAX_SILENT_MS}
        excused = _with_callers(window, recent, now_ms)
        return [
            it
            for it in anomalies
            if it.signal.service not in excused
            or it.signal.kind not in _START_SYMPTOMS
            or window.dead_for(it.signal.service, now_ms)[0]
        ]


def is_container_starting(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a container that was started on purpose is not ready, and still has time."""
    view = window.life(service)
    if view is None or not view.is_deliberate_start or view.erring_ms:
        return False
    health = view.life.health
    if health in (ContainerHealth.NONE, ContainerHealth.CANNOT_RUN):
        return False
    if view.passed_ms:
        return health is ContainerHealth.HEALTHY and now_ms - view.passed_ms < ROUTE_LAG_MS
    if health is ContainerHealth.UNCHECKED and _is_ready(window, service, view.met_ms, now_ms):
        return False
    allowed_ms = max(
        LOADING_OUTAGE_MS if window.checks.sockets(service, now_ms).listens else START_MS,
        view.longest_ms * 5 // 4,
        view.may_take_ms if health is ContainerHealth.STARTING else 0,
        OVERLOADED_START_MS if is_host_overloaded(window, service, now_ms) else 0,
    )
    return now_ms - view.life.since_ms < allowed_ms


def awaits_route(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether requests do not reach ``service``, and the start of its container explains that."""
    if not is_container_starting(window, service, now_ms):
        return False
    statuses = [
        it.value
        for it in window.checks.current(now_ms)
        if it.is_site_outage and service in services_behind(it, window)
    ]
    if statuses:
        return all(it == HTTPStatus.NOT_FOUND or it not in OWN_STATUSES for it in statuses)
    entries = (service, *window.manifest.callers_of(service))
    return any(
        it.check == PROBE and it.service in entries and it.reason in _NOT_REACHED
        for it in window.check_failures.current(now_ms)
    )


def _has_start_failed(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a container is down, or its health check is decided and its definition is wrong.

    Until then, a walk may find a port closed that the container has yet to open.
    """
    if window.dead_for(service, now_ms)[0]:
        return True
    view = window.life(service)
    return (
        view is not None
        and view.life.health in (ContainerHealth.HEALTHY, ContainerHealth.CANNOT_RUN)
        and any(
            it.service == service and it.check in DEFINITION_CHECKS
            for it in window.checks.critical(now_ms)
        )
        and any(
            it.service == service and it.is_site_outage for it in window.checks.critical(now_ms)
        )
    )


def _with_callers(
    window: SlidingWindow, starting: set[ServiceName], now_ms: int
) -> set[ServiceName]:
    """Return the ``starting`` services, and their callers unless another site fails there."""
    if not starting:
        return starting
    failing = {
        it.service
        for it in window.checks.critical(now_ms)
        if it.is_site_outage and starting.isdisjoint(services_behind(it, window))
    }
    return starting.union(*map(window.manifest.callers_of, starting)) - failing


def is_host_overloaded(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether the machine of ``service`` is overloaded, however long it has been."""
    spec = window.manifest.spec(service)
    return window.own_time.is_short(now_ms) or any(
        it.check.id == OVERLOAD_CHECK and spec is not None and it.recorded.object.node == spec.node
        for it in window.checks.current(now_ms)
    )


def _is_ready(window: SlidingWindow, service: ServiceName, since_ms: int, now_ms: int) -> bool:
    if window.has_health_checks(service):
        return max(window.health_ms(service)[1], default=0) > since_ms
    return window.checks.sockets(service, now_ms).listens
