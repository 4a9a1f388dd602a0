"""Uses the instances that did not get a change as controls for the one that did. No I/O."""

from engine.agents.symptoms.change_suspects import SAME_RELEASE_MS
from engine.agents.symptoms.instance_health import (
    RECENT_MS,
    fails_requests,
    is_healthy,
    request_counts,
)
from engine.core.types import ServiceName
from engine.observe.changes.model import ChangeReadings
from engine.observe.changes.verdicts.blame import BlameStatus
from engine.observe.fleet.instances import siblings_of
from engine.observe.telemetry.sliding_window import SlidingWindow

MIN_CONTROL_REQUESTS = 10


def unchanged_siblings(
    window: SlidingWindow, readings: ChangeReadings, now_ms: int
) -> list[ServiceName]:
    """Return the other instances that are known to run without this or another doubtful change."""
    suspicions = window.changes.suspicions
    own, since_ms = suspicions.get(readings.change), readings.started_ms - SAME_RELEASE_MS
    changed = {
        it.service
        for it in suspicions.values()
        if it.started_ms >= since_ms
        or it.blame_status is not BlameStatus.CLEARED
        or (own is not None and own.version and it.version == own.version)
    }
    return [
        it
        for it in siblings_of(window.manifest, readings.service)
        if it not in changed
        and window.knows_status(it, now_ms)
        # A restart shows before the report of the change that it loads.
        and (status := window.status(it)) is not None
        and (status.process_instance is None or status.process_instance.started_ms < since_ms)
    ]


def is_serving_healthily(window: SlidingWindow, sibling: ServiceName, now_ms: int) -> bool:
    """Check whether ``sibling`` is healthy and has served enough requests to show it, without a failure."""
    failed, requests = request_counts(window, sibling, now_ms - RECENT_MS)
    return not failed and requests >= MIN_CONTROL_REQUESTS and is_healthy(window, sibling, now_ms)


def fails_alike(window: SlidingWindow, sibling: ServiceName, service: str, now_ms: int) -> bool:
    """Check whether ``sibling`` fails at least half as large a share of its requests as ``service``."""
    since_ms = now_ms - RECENT_MS
    failed, requests = request_counts(window, sibling, since_ms)
    own_failed, own_requests = request_counts(window, service, since_ms)
    return (
        fails_requests(window, sibling, since_ms)
        and own_failed > 0
        and 2 * failed * own_requests >= own_failed * requests
    )
