"""The ``rulebook`` repair strategy: fixed rules that can use all of the agents' actions. No I/O.

Drills compare the agents with it. It reads each service's status and the failure counts of the
calls between services. It applies the first matching rule that it has not tried yet, then waits to
see whether that helped.
"""

from collections.abc import Iterator, Sequence

from engine.agents.planning.fixes.processes import SHED_S
from engine.agents.symptoms.logged_causes import find_cause_line
from engine.agents.symptoms.routes import degraded_callers
from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.types import (
    EndSession,
    FlushCache,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.observe.fleet.manifest import Manifest, ServiceStatus
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.sliding_window import SlidingWindow

FAILURE_THRESHOLD = 3
"""Consecutive failed health checks before a restart, like Kubernetes' ``failureThreshold``."""
RECENT_MS = 15 * 60_000
"""A change older than this is not considered the cause of a current failure."""
STEP_WAIT_MS = 10_000
"""How long to wait for a step to take effect."""
PAGED_SPAN_MS, PAGED_SHARE, MIN_PAGED_REQUESTS = 5_000, 0.05, 3
"""The paging threshold: time window, share of bad requests and minimum number of them.

This burn rate would exhaust any monthly error budget, and is more than a single blip.
"""
OVERLOAD_FACTOR = 1.5
HEALTHY_REQUESTS_PER_ERROR = 10
"""A service counts as healthy if it reports fewer than one error in this many requests."""


class Rulebook:
    """Selects the next fix for an incident from a fixed list of rules, and tracks the fixes already tried."""

    def __init__(self, manifest: Manifest) -> None:
        """Start with no steps tried."""
        self._manifest = manifest
        self._tried: set[tuple[ServiceName, str, str]] = set()
        self._waits_until_ms = 0

    def step(self, window: SlidingWindow, now_ms: int) -> Repair | None:
        """Return the next untried fix for the recent telemetry in ``window``.

        Return None if no rule applies, or if the previous fix still needs time to take effect.
        """
        if now_ms < self._waits_until_ms or window.is_stale(now_ms):
            return None
        for action in applicable_actions(window, self._manifest, now_ms):
            about = action.about if isinstance(action, SetParameter) else ""
            step = action.service, tag_of(action), about
            if step not in self._tried:
                self._tried.add(step)
                self._waits_until_ms = now_ms + STEP_WAIT_MS
                return action
        return None


def applicable_actions(window: SlidingWindow, manifest: Manifest, now_ms: int) -> Iterator[Repair]:
    """Yield the fixes of all rules that match the recent telemetry in ``window``, in priority order."""
    known = [window.status(spec.name) for spec in manifest.service]
    services = [it for it in known if it is not None and it.process_instance is not None]
    if any(find_cause_line(window, it.name, now_ms) for it in services):
        return  # A service's log shows a cause that only a person can fix.
    yield from _process_actions(services, window, now_ms)
    if should_page(window, manifest, now_ms):
        yield from _store_actions(services)
        yield from _revert_actions(services, now_ms)
        if should_page(window, manifest, now_ms - PAGED_SPAN_MS):
            # By now a failing service has recorded the failures in its own metrics.
            yield from _call_failure_actions(services, window, manifest, now_ms)


def _process_actions(
    services: Sequence[ServiceStatus], window: SlidingWindow, now_ms: int
) -> Iterator[Repair]:
    """Yield a restart, then a rollback, for each service that is down or failed three health checks."""
    for status in services:
        answers = window.answers(status.name, now_ms - STEP_WAIT_MS, now_ms)[-FAILURE_THRESHOLD:]
        is_silent = len(answers) == FAILURE_THRESHOLD and HealthCheckResult.HEALTHY not in answers
        if status.process_instance is not None and (not status.alive or is_silent):
            yield RestartService(status.name, status.process_instance)
            yield from rollback_actions(status, now_ms)


def _store_actions(services: Sequence[ServiceStatus]) -> Iterator[Repair]:
    """Yield fixes for the database and the cache.

    For the database, end the session that blocks the most others. For a full cache, enlarge it,
    then flush it.
    """
    for status in services:
        waited_for = [it for it in status.blockers if it.waiting]
        for blocker in sorted(waited_for, key=lambda it: -it.waiting)[:1]:
            yield EndSession(status.name, blocker.session, blocker.started_ms)
        for parameter in status.parameters:
            if parameter.is_full and parameter.may_be:
                yield SetParameter(
                    status.name, parameter.parameter, parameter.now, parameter.may_be[0]
                )
            if parameter.is_full and status.process_instance is not None:
                yield FlushCache(status.name, status.process_instance)


def _revert_actions(services: Sequence[ServiceStatus], now_ms: int) -> Iterator[Repair]:
    """Yield actions that revert recent releases and configuration changes, newest first."""
    found: list[tuple[int, Repair]] = []
    for status in services:
        parameter = status.find_parameter(RuntimeParameterKind.SETTINGS)
        if parameter is not None and parameter.may_be and now_ms - parameter.since_ms <= RECENT_MS:
            parameter_change = SetParameter(
                status.name, RuntimeParameterKind.SETTINGS, parameter.now, parameter.may_be[0]
            )
            found.append((parameter.since_ms, parameter_change))
        found += [(status.changes[-1].live_since_ms, it) for it in rollback_actions(status, now_ms)]
    yield from (action for _, action in sorted(found, key=lambda it: -it[0]))


def _call_failure_actions(
    services: Sequence[ServiceStatus], window: SlidingWindow, manifest: Manifest, now_ms: int
) -> Iterator[Repair]:
    """Yield load shedding, rerouting and restarts for services whose callers see failures.

    Services deepest in the call graph come first.
    """
    for status in sorted(services, key=lambda it: -len(manifest.callers_of(it.name))):
        failing = degraded_callers(window, status.name, now_ms)
        into = [it for (_, callee), it in window.links.items() if callee == status.name]
        counts = [it.counts(now_ms - PAGED_SPAN_MS, now_ms) for it in into]
        request_rate = sum(it.attempts * 1_000 / max(1, it.span_ms) for it in counts)
        admitted = status.find_parameter(RuntimeParameterKind.ADMITTED)
        is_flooded = request_rate > OVERLOAD_FACTOR * sum(it.baseline.per_second for it in into)
        if failing and is_flooded and admitted is not None and admitted.may_be:
            parameter_change = (admitted.now, admitted.may_be[0])
            yield SetParameter(
                status.name, RuntimeParameterKind.ADMITTED, *parameter_change, lapses_s=SHED_S
            )
        reroutes = list(_reroute_actions(status, failing))
        served = window.served(status.name, now_ms - STEP_WAIT_MS)
        spec = manifest.spec(status.name)
        if (
            spec is None
            or spec.stateful
            or (served and HEALTHY_REQUESTS_PER_ERROR * served[1] < served[0])
        ):
            yield from reroutes  # The service's own metrics look healthy, so try rerouting first.
        if (
            failing
            and status.process_instance is not None
            and spec is not None
            and not spec.stateful
        ):
            yield RestartService(status.name, status.process_instance)
        yield from reroutes


def _reroute_actions(status: ServiceStatus, callers: Sequence[str]) -> Iterator[Repair]:
    """Yield a switch to the alternative route for each of ``callers`` that has one."""
    for caller in callers:
        route = status.find_parameter(RuntimeParameterKind.ROUTE, caller)
        if route is not None and route.may_be:
            yield SetParameter(
                status.name, RuntimeParameterKind.ROUTE, route.now, route.may_be[0], caller
            )


def rollback_actions(status: ServiceStatus, now_ms: int) -> Iterator[Repair]:
    """Yield a rollback to the previous release if the live release is recent."""
    ran = [it.release for it in status.changes]
    earlier = ran[: ran.index(ran[-1])] if ran else []
    if (
        earlier
        and status.process_instance
        and now_ms - status.changes[-1].live_since_ms <= RECENT_MS
    ):
        yield RollBack(status.name, status.process_instance, earlier[-1])


def should_page(window: SlidingWindow, manifest: Manifest, now_ms: int) -> bool:
    """Check whether enough customer requests fail or are slow to page someone."""
    entry_links = [it for (caller, _), it in window.links.items() if manifest.spec(caller) is None]
    counts = [it.counts(now_ms - PAGED_SPAN_MS, now_ms) for it in entry_links]
    bad = sum(max(it.failures, it.late) for it in counts)
    return bad >= MIN_PAGED_REQUESTS and bad >= PAGED_SHARE * sum(it.attempts for it in counts)
