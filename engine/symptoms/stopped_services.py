"""Recognizes a service that somebody stopped and forgot, although others need it. No I/O."""

from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import ChangeInitiator, ServiceName
from engine.symptoms.clean_exits import SHUTDOWN_MS, is_missed
from engine.symptoms.probe_evidence import user_impact_since_ms
from engine.symptoms.suppression import dependents_of
from engine.telemetry.sliding_window import SlidingWindow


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
    from_ms = stopped_ms - SHUTDOWN_MS
    needing = {service, *dependents_of(window.manifest, service)}
    failing = (
        it.failing_since_ms
        for link, it in window.links.items()
        if window.is_own_page(link) and link[1] in needing
    )
    # The newest failure counts, so that a site that has long been broken hides no other site's outage.
    newest_ms = max(filter(None, failing), default=None)
    impact_ms = user_impact_since_ms(window, now_ms, observed=True)
    if any(it is not None and it < from_ms for it in (newest_ms, impact_ms)):
        return False  # The service may have been stopped because of the outage.
    return is_missed(window, service, now_ms) or any(
        it.onset_ms >= from_ms and not needing.isdisjoint((it.service, *it.affected))
        for it in window.checks.critical(now_ms)
        if it.is_traffic
    )
