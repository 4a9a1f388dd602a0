"""Interpretation of why a probe or health check failed, such as whether a restart helps. No I/O."""

from collections.abc import Iterable

from msgspec.structs import replace

from engine.agents.symptoms.logged_causes import released_ms
from engine.core.types import HypothesisEvidence, ServiceName, SignalId, SignalKind
from engine.observe.telemetry.probe_failures import (
    CERTIFICATE_EXPIRED,
    HEALTH_CHECK,
    NOT_FIXED_BY_RESTART,
    TLS_CAUSES,
    CheckFailure,
)
from engine.observe.telemetry.sliding_window import SlidingWindow


def own_failure(window: SlidingWindow, service: str, now_ms: int) -> CheckFailure | None:
    """Return the failed health check or probe that points to ``service`` itself, or None.

    A failed probe of the user-facing URL counts only if TLS failed. Any other probe failure may
    come from a service further down the call path.
    """
    if window.dead_for(service, now_ms)[0]:
        return None  # Every check of a stopped service fails, so the reason is not informative.
    failures = list(window.check_failures.current(now_ms, service))
    tls = (it for it in failures if it.reason in TLS_CAUSES)
    return next(tls, None) or next((it for it in failures if it.check == HEALTH_CHECK), None)


def fails_tls(window: SlidingWindow, service: str, now_ms: int) -> bool:
    """Check whether clients cannot establish TLS with ``service``."""
    failure = own_failure(window, service, now_ms)
    return failure is not None and failure.reason in TLS_CAUSES


def restart_cannot_fix(window: SlidingWindow, service: str, now_ms: int) -> bool:
    """Check whether ``service`` fails a check for a reason that a restart would not change."""
    failure = own_failure(window, service, now_ms)
    return failure is not None and failure.reason in NOT_FIXED_BY_RESTART


def needs_operator(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether neither a restart nor a rollback can fix the failed check of ``service``."""
    failure = own_failure(window, service, now_ms)
    if failure is None or failure.reason not in NOT_FIXED_BY_RESTART:
        return False
    return failure.reason == CERTIFICATE_EXPIRED or released_ms(window, service, now_ms) is None


def with_reason(
    evidence: Iterable[HypothesisEvidence], window: SlidingWindow, service: ServiceName, now_ms: int
) -> list[HypothesisEvidence]:
    """Return ``evidence`` with the reason why the check of ``service`` failed added as text.

    The text goes into the evidence item about the liveness of ``service``.
    """
    failure = own_failure(window, service, now_ms)
    liveness = SignalId(service, SignalKind.LIVENESS)
    return [
        replace(it, template=failure.text) if failure is not None and it.signal == liveness else it
        for it in evidence
    ]
