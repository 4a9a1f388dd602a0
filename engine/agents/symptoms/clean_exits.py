"""Checks whether a server that exited cleanly by itself is still needed. No I/O.

A database that receives SIGTERM exits with 0, just like a job. That may be intended, so it is not a
fault by itself. Once its checks or those of its callers fail, it counts as down like any other
service.
"""

from engine.agents.symptoms.probe_evidence import probe_passes
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import ServiceName
from engine.observe.telemetry.series import LinkSeries
from engine.observe.telemetry.sliding_window import Link, SlidingWindow

SPAN_MS = 6_000
MIN_FAILURES = 3
MIN_FAILURE_SHARE = 0.1
"""A small share of requests always fails."""
LOGGED_MS = 60_000
"""The period in which a caller must log ``MIN_FAILURES`` errors."""
SHUTDOWN_MS = 15_000
"""Callers may fail this long before the recorded exit of a service, while it shuts down."""
LAST_ERRORS_MS = 3_000
"""Errors this soon after a stop come from open connections. The caller may work without the service."""
RECENT_STOP_MS = 600_000


def has_quit(window: SlidingWindow, service: str) -> bool:
    """Check whether ``service`` exited cleanly by itself although it should keep running."""
    view = window.life(service)
    return view is not None and view.life.state is ProcessLifecycleState.QUIT


def has_quit_unmissed(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` exited cleanly and its absence causes no failures."""
    return has_quit(window, service) and not is_missed(window, service, now_ms)


def is_missed(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a stopped service is needed: it or a possible caller shows failures."""
    everybody = () if window.manifest.call else (it.name for it in window.manifest.service)
    needing = {service, *window.manifest.callers_of(service), *everybody}
    if any(logs_errors_without(window, it, service, now_ms) for it in needing):
        return True
    return any(window.bad_answers(it, 0, now_ms) for it in needing) or any(
        _fails(window, link, series, now_ms)
        for link, series in window.links.items()
        if link[1] in needing
    )


def logs_errors_without(
    window: SlidingWindow, caller: ServiceName, service: ServiceName, now_ms: int
) -> bool:
    """Check whether ``caller`` keeps logging errors that began when ``service`` was stopped."""
    view = window.life(service)
    if caller == service or view is None or view.life.state is not ProcessLifecycleState.STOPPED:
        return False
    stopped_ms = view.life.since_ms
    if view.met_ms - stopped_ms > SHUTDOWN_MS:
        return False  # This agent did not see the log before the stop.
    lately = window.logs(caller, max(stopped_ms + LAST_ERRORS_MS, now_ms - LOGGED_MS), now_ms)
    errors = [it for it in lately if it.level in ("error", "critical")]
    if not errors:
        return False
    usual = {it.template for it in window.logs(caller, 0, stopped_ms - SHUTDOWN_MS)}
    return sum(it.count for it in errors if it.template not in usual) >= MIN_FAILURES


def misses_stopped(
    window: SlidingWindow, caller: ServiceName, now_ms: int, *, recently: bool = False
) -> bool:
    """Check whether ``caller`` logs errors because a dependency has been stopped for too long.

    If ``recently`` is true, a stop counts only if it is recent enough for the agent to still have
    log lines from before it.
    """
    return any(
        (view := window.life(it.callee)) is not None
        and view.is_overdue(now_ms)
        and not (recently and now_ms - view.life.since_ms > RECENT_STOP_MS)
        and logs_errors_without(window, caller, it.callee, now_ms)
        for it in window.manifest.call
        if it.caller == caller
    )


def _fails(window: SlidingWindow, link: Link, series: LinkSeries, now_ms: int) -> bool:
    if window.is_probe_link(link):
        return not probe_passes(series, now_ms)
    counts = series.counts(now_ms - SPAN_MS, now_ms)
    return series.failures(counts) >= max(MIN_FAILURES, MIN_FAILURE_SHARE * counts.attempts)
