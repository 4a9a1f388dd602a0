"""Recognizes a service that somebody stopped and forgot, although others need it. No I/O."""

from collections.abc import Collection

from engine.agents.symptoms.clean_exits import SHUTDOWN_MS, is_missed
from engine.agents.symptoms.probe_evidence import CHRONIC_MS, recent_streak
from engine.agents.symptoms.site_outages import services_behind, site_may_need
from engine.agents.symptoms.suppression import dependents_of
from engine.core.lifecycle import ContainerHealth, ProcessLifecycleState
from engine.core.types import ChangeInitiator, ServiceName
from engine.observe.telemetry.sliding_window import SlidingWindow

SITE_FAILURE_WINDOW_MS = 60_000
"""A site that goes down later after a stop has worked without the stopped service."""
BOOT_MS = 120_000
"""The longest time from a machine's boot until the agents monitor it again."""
CLIENT_ERRORS = range(400, 500)


def manual_stop_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """Return when a person stopped ``service``, or None if it is not stopped.

    A job does not count, and neither does a service that a deployment or an upgrade has stopped.
    """
    view, spec = window.life(service), window.manifest.spec(service)
    if view is None or spec is None or spec.job or not window.knows_status(service, now_ms):
        return None
    life = view.life
    is_manual = life.state is ProcessLifecycleState.STOPPED and life.by is ChangeInitiator.PERSON
    return life.since_ms if is_manual and not life.hold else None


def is_forgotten(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` has been stopped for longer than a restart takes, and others fail since."""
    stopped_ms, view = manual_stop_ms(window, service, now_ms), window.life(service)
    if stopped_ms is None or view is None or not view.is_overdue(now_ms):
        return False
    from_ms = stopped_ms - _lead_ms(window, stopped_ms, now_ms)
    needing = {service, *dependents_of(window.manifest, service)}
    if _failed_before(window, service, needing, from_ms, now_ms):
        return False  # The service may have been stopped because of the outage.
    return is_missed(window, service, now_ms) or any(
        it.onset_ms >= from_ms and not needing.isdisjoint((it.service, *it.affected))
        for it in window.checks.critical(now_ms)
        if it.is_traffic
    )


def counts_as_down(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a stopped service's callers fail, or its stop took a site down."""
    return is_missed(window, service, now_ms) or (
        _took_site_down(window, service, now_ms) and is_forgotten(window, service, now_ms)
    )


def _lead_ms(window: SlidingWindow, stopped_ms: int, now_ms: int) -> int:
    """Return how long before the reported time of a stop its effects may have begun.

    A service that has not run since the boot counts as stopped only from the first poll of its state.
    """
    unwatched_ms = now_ms - window.watched_ms(now_ms) - stopped_ms
    return BOOT_MS if -SHUTDOWN_MS <= unwatched_ms <= BOOT_MS else SHUTDOWN_MS


def _took_site_down(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a site that needs ``service`` went down with its stop, and no crash or release explains that."""
    stopped_ms = manual_stop_ms(window, service, now_ms)
    if stopped_ms is None:
        return False
    paths = (
        services_behind(it, window)
        for it in window.checks.critical(now_ms)
        if it.is_site_outage
        and (
            it.recorded.value not in CLIENT_ERRORS
            or _has_unhealthy_caller(window, service, services_behind(it, window))
        )
        and -_lead_ms(window, stopped_ms, now_ms)
        <= it.onset_ms - stopped_ms
        <= SITE_FAILURE_WINDOW_MS
    )
    return any(
        not any(
            window.dead_for(it, now_ms)[0] or window.changed_ms(it, stopped_ms) is not None
            for it in path - {service}
        )
        for path in paths
        if service in path
    )


def _has_unhealthy_caller(
    window: SlidingWindow, service: ServiceName, path: Collection[str]
) -> bool:
    """Check whether a caller on a site's path is an unhealthy container, for which a proxy answers 404."""
    views = (window.life(it) for it in window.manifest.callers_of(service) if it in path)
    return any(it is not None and it.life.health is ContainerHealth.UNHEALTHY for it in views)


def _failed_before(
    window: SlidingWindow, service: ServiceName, needing: Collection[str], from_ms: int, now_ms: int
) -> bool:
    """Check whether users have been affected since before ``from_ms``.

    An unrelated site that had long been broken does not count if the stop took another one down.
    """
    chronic_ms = from_ms - CHRONIC_MS
    critical = window.checks.critical(now_ms)
    earlier = [it for it in critical if it.shows_failed_requests and it.onset_ms < from_ms]
    if earlier and (
        any(it.onset_ms >= chronic_ms or site_may_need(it, service, window) for it in earlier)
        or not _took_site_down(window, service, now_ms)
    ):
        return True
    probes = {link[1]: it for link, it in window.links.items() if window.is_probe_link(link)}
    onsets = {name: it.failing_since_ms for name, it in probes.items() if it.failing_since_ms}
    if earlier or any(name in needing and it >= from_ms for name, it in onsets.items()):
        probes = {name: it for name, it in probes.items() if onsets.get(name, now_ms) >= chronic_ms}
    # A streak covers intermittent failures, but only for as long as the probe's results are kept.
    streaks = (recent_streak(it, 0, now_ms) for it in probes.values())
    return any(it.errors and it.probed_ms < from_ms for it in streaks) or any(
        onsets.get(name, now_ms) < from_ms for name in probes if name in needing
    )
