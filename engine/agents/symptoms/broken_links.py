"""Checks whether a fault is in a service or in the network path from its callers. No I/O.

A callee is healthy if it passes every health check and counts no failures while its callers do.
Then something in between responds in its place, drops traffic or fails to resolve its name, and
restarting either end does not help. The service's own metrics are compared with those of its
callers for the same period.
"""

from collections.abc import Sequence

from engine.agents.symptoms.change_suspects import suspected_release_ms
from engine.agents.symptoms.logged_causes import RECENT_CHANGE_MS, find_cause_line
from engine.agents.symptoms.routes import DEGRADED_SHARE, removable_replicas
from engine.agents.symptoms.slow_health_checks import has_slow_health_checks
from engine.core.types import ServiceName
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.series import Counts, LinkSeries
from engine.observe.telemetry.sliding_window import SlidingWindow

RECENT_MS = 3_500
EARLIER_MS = 20_000
ANSWERS_MS = 5_000
MIN_HEALTH_CHECKS = 3
SCRAPE_SPAN_MS = 5_500
"""Slightly more than the interval between two scrapes of a service's own metrics."""
MIN_CALLS = 5
FAILURE_RATIO = 5
"""If callers count this many failures for each that the callee counts, the link is at fault."""
OWN_SHARE = 0.5
"""A service that works for less than this share of its callers' wait is not causing the wait."""
QUICK_MS = 100
"""No caller times out sooner. A service that works longer may be the cause of the wait."""
QUICK_FACTOR = 2
"""For a normally slow service, this multiple of the usual latency still counts as quick."""
MIN_MISSED_CALLS = 10
"""Number of calls that must have been expected before their absence counts."""
SIMILAR_COUNT_RATIO = 0.8
"""Two call counts are treated as equal if the smaller is at least this share of the larger."""
ERROR_LEVELS = ("error", "critical")


def cut_off_callers(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> tuple[ServiceName, ...]:
    """Return the callers that cannot reach ``service`` although it is healthy."""
    spec = window.manifest.spec(service)
    if spec is None or not _is_healthy(
        window, service, now_ms, has_health_check=spec.kind == "http"
    ):
        return ()
    callers = [it.caller for it in window.manifest.call if it.callee == service]
    known = [ServiceName(it) for it in callers if window.manifest.spec(it) is not None]
    if spec.kind != "http":
        return _unanswered_callers(window, service, known, now_ms)
    degraded = [it for it in known if _is_degraded(_recent_counts(window, it, service, now_ms))]
    if degraded:
        return tuple(degraded) if _worked_normally(window, service, degraded, now_ms) else ()
    return tuple(it for it in known if _missing_callee(window, it, now_ms) == service)


def answers_any_caller(window: SlidingWindow, store: ServiceName, now_ms: int) -> bool:
    """Check whether a datastore is up and is seen to respond to at least one caller."""
    status = window.status(store)
    return (
        status is not None
        and status.alive
        and any(
            series.counts(now_ms - RECENT_MS, now_ms).answered_bytes
            for (_, callee), series in window.links.items()
            if callee == store and not series.carries_requests
        )
    )


def _recent_counts(window: SlidingWindow, caller: str, callee: ServiceName, now_ms: int) -> Counts:
    return window.links[caller, callee].counts(now_ms - RECENT_MS, now_ms)


def _is_degraded(counts: Counts) -> bool:
    bad = max(counts.failures, counts.late)
    return counts.attempts >= MIN_CALLS and bad >= DEGRADED_SHARE * counts.attempts


def _is_healthy(
    window: SlidingWindow, service: ServiceName, now_ms: int, *, has_health_check: bool
) -> bool:
    """Check whether a service's replicas are all up, nothing blocks it, and its health checks pass."""
    status = window.status(service)
    if status is None or not status.alive or not window.knows_status(service, now_ms):
        return False
    if status.blockers or any(it.is_full for it in status.parameters) or removable_replicas(status):
        return False
    answers = window.answers(service, now_ms - ANSWERS_MS, now_ms)
    if has_health_check and len(answers) < MIN_HEALTH_CHECKS:
        return False
    return all(it is HealthCheckResult.HEALTHY for it in answers) and not has_slow_health_checks(
        window, service, now_ms
    )


def _unanswered_callers(
    window: SlidingWindow, store: ServiceName, callers: Sequence[ServiceName], now_ms: int
) -> tuple[ServiceName, ...]:
    """Return the callers whose new connections to the given datastore get no response.

    The result is empty unless the datastore responds to some other caller.
    """
    counts = {it: _recent_counts(window, it, store, now_ms) for it in callers}
    if not any(it.answered_bytes for it in counts.values()):
        return ()
    return tuple(
        caller
        for caller, it in counts.items()
        # A client waiting for a lock keeps its connection, and a refused client gets a response.
        if it.connections >= MIN_CALLS and it.request_bytes and not it.answered_bytes
    )


def _worked_normally(
    window: SlidingWindow, service: ServiceName, callers: Sequence[ServiceName], now_ms: int
) -> bool:
    """Check whether a service's own metrics were normal while ``callers`` saw failed or slow calls."""
    observation = window.latest_metrics(service)
    if observation is None or now_ms - observation.at_ms > 2 * SCRAPE_SPAN_MS:
        return False
    span = (observation.at_ms - SCRAPE_SPAN_MS, observation.at_ms)
    served = window.served(service, span[0])
    if (
        served is None
        or suspected_release_ms(window, service, now_ms - RECENT_CHANGE_MS) is not None
    ):
        return False
    link_counts = [window.links[caller, service].counts(*span) for caller in callers]
    suffered = sum(max(it.failures, it.late) for it in link_counts)
    if suffered < MIN_CALLS or FAILURE_RATIO * served[1] > suffered:
        return False
    # Callers may time out because the service is slow. Its own processing time shows that.
    worked_ms = window.busy_ms(service, span[0])
    waited_ms = sum(it.busy_ms for it in link_counts) / max(
        1, sum(it.requests for it in link_counts)
    )
    if 2 * sum(it.late for it in link_counts) >= suffered:
        usual_ms = max(window.links[it, service].baseline.mean_ms or 0.0 for it in callers)
        quick_ms = min(OWN_SHARE * waited_ms, max(QUICK_MS, QUICK_FACTOR * usual_ms))
        return worked_ms is not None and worked_ms <= quick_ms
    # Callers may have timed out and retried. Then the service works longer than they wait.
    return worked_ms is None or worked_ms <= max(waited_ms, QUICK_MS)


def _missing_callee(window: SlidingWindow, caller: ServiceName, now_ms: int) -> ServiceName | None:
    """Return the service that ``caller`` has stopped calling and fails without, or None.

    A service whose name does not resolve gets no more calls, and neither do the services that would
    be called after it. Among several, the one that was called most often is chosen. Manifest order
    breaks ties.
    """
    into = [it for (_, callee), it in window.links.items() if callee == caller]
    inbound_counts = [it.counts(now_ms - RECENT_MS, now_ms) for it in into]
    failed, late = sum(it.failures for it in inbound_counts), sum(it.late for it in inbound_counts)
    if failed < MIN_CALLS or 2 * late >= failed:
        return None
    if not _is_healthy(window, caller, now_ms, has_health_check=True) or _has_other_cause(
        window, caller, now_ms
    ):
        return None
    missed: dict[ServiceName, float] = {}
    for call in window.manifest.call:
        series = window.links[call.caller, call.callee]
        if call.caller != caller or not series.carries_requests:
            continue
        counts = series.counts(now_ms - RECENT_MS, now_ms)
        usual = _per_second_before(series, now_ms) * counts.span_ms / 1_000
        if _is_degraded(counts):
            return None  # This link explains the failures.
        if not counts.attempts and MIN_MISSED_CALLS <= usual <= 2 * failed:
            missed[call.callee] = usual
    often = max(missed.values(), default=0.0)
    return next((it for it, usual in missed.items() if usual >= SIMILAR_COUNT_RATIO * often), None)


def _per_second_before(series: LinkSeries, now_ms: int) -> float:
    """Return the usual calls per second on a link: its baseline, or else its rate a few seconds ago."""
    earlier = series.counts(now_ms - EARLIER_MS, now_ms - 2 * RECENT_MS)
    return series.baseline.per_second or 1_000 * earlier.attempts / max(1_000, earlier.span_ms)


def _has_other_cause(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a recent release, a logged error or a datastore explains why ``service`` fails."""
    if suspected_release_ms(window, service, now_ms - RECENT_CHANGE_MS) is not None:
        return True
    if any(it.level in ERROR_LEVELS for it in window.logs(service, now_ms - RECENT_MS, now_ms)):
        return True
    stores = [
        it.callee for it in window.manifest.call if it.caller == service and it.protocol != "http"
    ]
    if any(find_cause_line(window, it, now_ms) is not None for it in (service, *stores)):
        return True
    lately = {it: _recent_counts(window, service, it, now_ms) for it in stores}
    return any(
        not _is_healthy(window, store, now_ms, has_health_check=False)
        or counts.connect_failures
        or (counts.request_bytes and not counts.answered_bytes)
        for store, counts in lately.items()
    )
