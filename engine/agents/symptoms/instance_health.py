"""Whether one instance of a service is up and serves its requests. No I/O."""

from engine.agents.symptoms.change_suspects import suspected
from engine.agents.symptoms.suppression import is_stopped
from engine.core.types import (
    ServiceName,
)
from engine.observe.changes.verdicts.blame import BlameStatus
from engine.observe.telemetry.sliding_window import SlidingWindow

RECENT_MS = 20_000
MIN_FAILURES, REQUESTS_PER_FAILURE = 2, 20
"""The requests of an instance fail if at least two, and one in twenty, do."""


def request_counts(window: SlidingWindow, service: str, since_ms: int) -> tuple[int, int]:
    """Return the failed and all requests of ``service`` that were counted after ``since_ms``."""
    steps = [it for it in window.checks.requests.since(since_ms) if it.target == service]
    return sum(it.failed for it in steps), sum(it.requests for it in steps)


def fails_requests(window: SlidingWindow, service: str, since_ms: int) -> bool:
    """Check whether more than a stray request of ``service`` has failed after ``since_ms``."""
    failed, requests = request_counts(window, service, since_ms)
    return failed >= MIN_FAILURES and failed * REQUESTS_PER_FAILURE >= requests


def is_up(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether current readings show that ``service`` runs and passes its health check."""
    status = window.status(service)
    return (
        status is not None
        and status.alive
        and window.knows_status(service, now_ms)
        and not (is_stopped(window, service) or window.is_halted(service, now_ms))
        and window.has_passed_health_check(service, 0)
    )


def is_healthy(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` is up, serves its requests and runs no blamed change."""
    return (
        is_up(window, service, now_ms)
        and not fails_requests(window, service, now_ms - RECENT_MS)
        and not any(
            it.blame_status is BlameStatus.BLAMED and not it.is_requested
            for it in suspected(window, (service,))
        )
    )
