"""Detection of slowness that a restart would not fix. No I/O.

If a service is as fast as usual but its callers see it as slow, the time is lost in the network. If
it answers every check slowly, or times out but keeps working, it gets too little CPU. A new process
would have the same problem.
"""

from engine.agents.symptoms.broken_links import cut_off_callers
from engine.agents.symptoms.slow_health_checks import has_slow_health_checks
from engine.core.types import ServiceName
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.sliding_window import SlidingWindow

LOOKBACK_MS = 10_000
CHECK_INTERVAL_MS = 1_000
"""Interval between two health checks."""
MIN_SILENT_MS = 3_000


def stays_slow_after_restart(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` would be just as slow after a restart."""
    return is_slow_but_working(window, service, now_ms) or bool(
        cut_off_callers(window, service, now_ms)
    )


def may_be_only_slow(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether it is too early to tell if an unresponsive service is hung or only slow."""
    has_health_results = bool(window.answers(service, now_ms - LOOKBACK_MS, now_ms))
    return has_health_results and _silent_ms(window, service, now_ms) < MIN_SILENT_MS


def is_slow_but_working(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` responds slowly, or times out but still calls other services."""
    if has_slow_health_checks(window, service, now_ms):
        return True
    silent_ms = _silent_ms(window, service, now_ms)
    if silent_ms < MIN_SILENT_MS:
        return False
    since_ms = now_ms - silent_ms + CHECK_INTERVAL_MS
    return any(
        series.counts(since_ms + series.lag_ms, now_ms).request_bytes
        for (caller, _), series in window.links.items()
        if caller == service
    )


def _silent_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int:
    """Return for how long all health checks have timed out, or 0 if there were no checks."""
    answers: list[HealthCheckResult] = []
    for back_ms in range(CHECK_INTERVAL_MS, LOOKBACK_MS + 1, CHECK_INTERVAL_MS):
        answers = window.answers(service, now_ms - back_ms, now_ms)
        if any(it is not HealthCheckResult.SILENT for it in answers):
            return back_ms - CHECK_INTERVAL_MS
    return LOOKBACK_MS if answers else 0
