"""The reasons of failed probes and health checks, for notifications and the console. No I/O."""

from collections.abc import Iterator

from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.observe.fleet.instances import label_of
from engine.observe.telemetry.probe_failures import (
    HEALTH_CHECK,
    PROBE,
    REFUSED,
    TIMEOUT,
    CheckFailure,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import FieldLabel, NotificationField
from engine.outputs.summary.model import IncidentSummary

MAX_CHECKS = 3


def failed_checks(
    incident: IncidentLifecycleState, summary: IncidentSummary, window: SlidingWindow | None
) -> Iterator[NotificationField]:
    """Yield one notification field that lists the failed probes and health checks of ``incident``.

    Yield nothing if no check failed.
    """
    if found := failed_check_texts(incident, summary, window):
        yield NotificationField(FieldLabel.FAILED_CHECK, "; ".join(found))


def failed_check_texts(
    incident: IncidentLifecycleState, summary: IncidentSummary, window: SlidingWindow | None
) -> list[str]:
    """Describe each failed probe and health check of ``incident``."""
    suspects = summary.suspects[:1]
    found = [f"{it.name} {it.check}" for it in suspects if it.check]
    if window is not None:
        services: set[str] = {it.signal.service for it in incident.anomalies}
        services.update(it.service for it in suspects)
        is_about_users = bool(summary.user_impact.subject) and not summary.user_impact.is_kept
        found += [
            f"{label_of(window.manifest, it.service)} {it.text}"
            for it in window.check_failures.current()
            if (it.service in services or (it.check == PROBE and is_about_users))
            and not _is_outdated(it, window)
        ]
    return list(dict.fromkeys(found))[:MAX_CHECKS]


def _is_outdated(failure: CheckFailure, window: SlidingWindow) -> bool:
    """Check whether a failed health check is obsolete because the service was still starting.

    That is the case if the check was refused or timed out, and the service has answered since.
    """
    view = window.life(failure.service)
    is_unanswered = failure.check == HEALTH_CHECK and failure.reason in (REFUSED, TIMEOUT)
    return is_unanswered and view is not None and failure.at_ms < view.erring_ms


def with_failed_check(note: str, window: SlidingWindow, service: str, now_ms: int) -> str:
    """Return the status text ``note`` of ``service``, with the reason for a failed check appended."""
    failures = window.check_failures.current(now_ms, service)
    failure = next((it for it in failures if not _is_outdated(it, window)), None)
    if failure is None or window.dead_for(service, now_ms)[0]:
        return note
    return f"{note} ({failure.text})" if note else failure.text
