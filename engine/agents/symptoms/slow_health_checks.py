"""Detection of services that respond slowly to health checks. No I/O.

A health check takes almost no work, so a slow response means that the service gets too little CPU.
A restart would not change that. A service that hangs is different: it responds in time and then not
at all.
"""

from engine.core.types import ServiceName
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.sliding_window import SlidingWindow

RECENT_MS = 8_000
SLOW_RESPONSE_MS = 250
"""A response normally takes a few milliseconds, and up to 200 ms on a busy machine."""
MIN_SLOW_CHECKS = 2


def has_slow_health_checks(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` is slow on health checks while most other services are not.

    It needs two slow responses, or one slow response and one timeout.
    """
    late = _count_slow_checks(window, service, now_ms)
    if not late:
        return False
    answers = window.answers(service, now_ms - RECENT_MS, now_ms)
    if late + answers.count(HealthCheckResult.SILENT) < MIN_SLOW_CHECKS:
        return False
    others = [it.name for it in window.manifest.service if it.name != service]
    checked = [it for it in others if window.answers(it, now_ms - RECENT_MS, now_ms)]
    # If most other services are slow too, this agent is the slow one.
    return 2 * sum(_count_slow_checks(window, it, now_ms) > 0 for it in checked) <= len(checked)


def _count_slow_checks(window: SlidingWindow, service: ServiceName, now_ms: int) -> int:
    """Count the recent health checks that ``service`` answered slowly."""
    waited = window.waited_ms(service, now_ms - RECENT_MS, now_ms)
    return sum(it >= SLOW_RESPONSE_MS for it in waited)
