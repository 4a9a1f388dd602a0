"""Detection of slowness that a restart would not fix. No I/O.

If a service is as fast as usual but its callers see it as slow, the time is lost in the network. If
it answers every check slowly, or times out but keeps working, it gets too little CPU. A new process
would have the same problem.
"""

from engine.agents.broken_links import ill_callers
from engine.agents.slow_health_checks import answers_late
from engine.core.types import ServiceName
from engine.telemetry.samples import HealthAnswer
from engine.telemetry.sliding_window import SlidingWindow

LOOK_BACK_MS = 10_000
QUESTION_MS = 1_000
"""Interval between two health checks."""
LEAST_SILENT_MS = 3_000


def is_slow_for_good(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` would be just as slow after a restart."""
    return works_on(window, service, now_ms) or bool(ill_callers(window, service, now_ms))


def may_work_on(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether it is too early to tell if an unresponsive service is hung or only slow."""
    is_asked = bool(window.answers(service, now_ms - LOOK_BACK_MS, now_ms))
    return is_asked and _silent_ms(window, service, now_ms) < LEAST_SILENT_MS


def works_on(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` responds slowly, or times out but still calls other services."""
    if answers_late(window, service, now_ms):
        return True
    silent_ms = _silent_ms(window, service, now_ms)
    if silent_ms < LEAST_SILENT_MS:
        return False
    since_ms = now_ms - silent_ms + QUESTION_MS
    return any(
        series.counts(since_ms + series.lag_ms, now_ms).asked_bytes
        for (caller, _), series in window.links.items()
        if caller == service
    )


def _silent_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int:
    """Return for how long all health checks have timed out, or 0 if there were no checks."""
    answers: list[HealthAnswer] = []
    for back_ms in range(QUESTION_MS, LOOK_BACK_MS + 1, QUESTION_MS):
        answers = window.answers(service, now_ms - back_ms, now_ms)
        if any(it is not HealthAnswer.SILENT for it in answers):
            return back_ms - QUESTION_MS
    return LOOK_BACK_MS if answers else 0
