"""What follows from sources that are minutes late, such as a cloud's alarms and metrics. No I/O."""

from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.logged_causes import find_cause_line
from engine.core.types import Anomaly, ServiceName
from engine.observe.telemetry.known_causes import CAUSES
from engine.observe.telemetry.sliding_window import SlidingWindow


def lacks_reason_to_restart(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether late data shows a failure, and nothing shows a fault in the service's process."""
    if service in window.checks.delayed:  # Its platform replaces a dead instance by itself.
        return not _has_restartable_cause(window, service, now_ms)
    near = (service, *window.manifest.callers_of(service))
    if not any(it.delay_ms for name in near for it in window.alerts(name)):
        return False
    line = find_cause_line(window, service, now_ms)
    return not (
        window.dead_for(service, now_ms)[0]
        or (line is not None and CAUSES[line.cause].restart_fixes)
        or window.is_halted(service, now_ms)
        or window.bad_answers(service, 0, now_ms)
        or _has_restartable_cause(window, service, now_ms)
    )


def related_to_subject(
    anomalies: list[Anomaly], subject: str, window: SlidingWindow
) -> list[Anomaly]:
    """Leave out the failures in a cloud that share no dependency with a new incident's first one.

    All metrics of a minute arrive together, so a common onset does not suggest a common cause.
    """
    first = min(
        (it.signal for it in anomalies),
        key=lambda it: (it.service != subject, not it.caller),
        default=None,
    )
    if first is None or first.service not in window.checks.delayed:
        return anomalies
    needed = {*with_dependencies((first.service,), window.manifest)}
    return [
        it
        for it in anomalies
        if it.signal.service not in window.checks.delayed
        or not needed.isdisjoint(with_dependencies((it.signal.service,), window.manifest))
    ]


def _has_restartable_cause(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    return any(
        it.service == service and it.is_cause and it.check.restart_helps
        for it in window.checks.critical(now_ms)
    )
