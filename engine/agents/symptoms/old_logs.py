"""Whether a log still shows a fault after an incident has ended. No I/O."""

from engine.agents.symptoms.clean_exits import LOGGED_MS
from engine.agents.symptoms.exception_surges import ERROR_LEVELS, own_error_spike
from engine.agents.symptoms.logged_causes import (
    HIGH_SEVERITY_LEVELS,
    MIN_REPEATS,
    RECENT_MS,
    find_cause_line,
    logs_cause_repeatedly,
)
from engine.agents.symptoms.sustained_anomalies import onsets_ms
from engine.core.types import ChangeInitiator as Who
from engine.core.types import ServiceName, SignalId, SignalKind
from engine.observe.telemetry.sliding_window import LogCount, SlidingWindow

IN_TRANSIT_MS = 1_000
"""Lines that are read this soon after the end of an incident may have been written before it."""
BEFORE_ONSET_MS = 30_000
"""The first lines of an anomaly may be this much older than its estimated onset."""


def logs_a_fault(window: SlidingWindow, service: ServiceName, ended_ms: int, now_ms: int) -> bool:
    """Check whether ``service`` keeps logging a known fault or a new exception.

    Only lines after ``ended_ms``, the end of the last incident, count.
    """
    is_repeated = logs_cause_repeatedly(window, service, now_ms)
    thrown = own_error_spike(window, service, now_ms)
    if not is_repeated and thrown is None:
        return False
    ended_ms = max(ended_ms, _relieved_ms(window, service, now_ms))
    if is_repeated and (named := find_cause_line(window, service, now_ms)):
        lines = _lines_after(window, service, ended_ms, now_ms, RECENT_MS)
        if sum(it.count for it in lines if it.cause == named.cause) >= MIN_REPEATS:
            return True
    return thrown is not None and any(
        it.template == thrown.template for it in _lines_after(window, service, ended_ms, now_ms)
    )


def logs_errors(window: SlidingWindow, service: ServiceName, ended_ms: int, now_ms: int) -> bool:
    """Check whether ``service`` has logged an error after ``ended_ms``."""
    return any(it.level in ERROR_LEVELS for it in _lines_after(window, service, ended_ms, now_ms))


def rests_on_old_lines(window: SlidingWindow, signal: SignalId, ended_ms: int, now_ms: int) -> bool:
    """Check whether a sustained log anomaly is based only on lines from before ``ended_ms``.

    ``ended_ms`` is the time at which the last incident ended.
    """
    if signal.kind is not SignalKind.LOGS:
        return False
    ended_ms = max(ended_ms, _relieved_ms(window, signal.service, now_ms))
    if now_ms - ended_ms > LOGGED_MS:
        return False
    onset_ms = onsets_ms(window, now_ms).get(signal, now_ms)
    usual = {it.template for it in window.logs(signal.service, 0, onset_ms - BEFORE_ONSET_MS)}
    lines = _lines_after(window, signal.service, ended_ms, now_ms)
    return not any(it.level in HIGH_SEVERITY_LEVELS and it.template not in usual for it in lines)


def _relieved_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int:
    """Return when a full disk or a dependency's restart last stopped explaining a service's errors."""
    return max(window.checks.space_freed_ms, _dependencies_back_ms(window, service, now_ms))


def _dependencies_back_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int:
    """Return when the most recently restarted dependency of ``service`` began serving again.

    That dependency explains earlier error lines, even if its incident is still open. Return
    ``now_ms`` while a dependency is still starting, and 0 if none was restarted.
    """
    views = [window.life(it.callee) for it in window.manifest.call if it.caller == service]
    return max(
        (
            now_ms if it.is_starting(now_ms) else min(it.serving_ms, it.judged_from_ms)
            for it in views
            if it is not None and it.life.by is not Who.UNKNOWN
        ),
        default=0,
    )


def _lines_after(
    window: SlidingWindow,
    service: ServiceName,
    ended_ms: int,
    now_ms: int,
    span_ms: int = LOGGED_MS,
) -> list[LogCount]:
    from_ms = ended_ms + IN_TRANSIT_MS if ended_ms else 0
    return window.logs(service, max(from_ms, now_ms - span_ms), now_ms)
