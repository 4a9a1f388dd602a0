"""A service's internal state as an agent sees it: locks, full resources, load, settings. No I/O."""

from math import sqrt

from engine.agents.analysis.diagnosis.internal_state import ServiceInternals
from engine.agents.symptoms.broken_links import cut_off_callers
from engine.agents.symptoms.change_suspects import suspected_since_ms
from engine.agents.symptoms.logged_causes import RECENT_CHANGE_MS, find_cause_line
from engine.agents.symptoms.orchestrator_findings import has_failing_replica
from engine.agents.symptoms.routes import (
    DEGRADED_SHARE,
    RECENT_MS,
    REMEMBERED_MS,
    removable_replicas,
)
from engine.core.types import MAX_TEXT, FaultKind, RuntimeParameterKind, ServiceName
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.series import Counts, LinkSeries
from engine.observe.telemetry.sliding_window import SlidingWindow

OVERLOAD_FACTOR = 1.25
"""The multiple of the usual load from which an overload is considered."""
CHANCE_SIGMAS = 3.0
"""The increase that can occur by chance, in standard deviations of a Poisson count."""
HEALTHY_CALLS_PER_FAILURE = 10
"""A link counts as healthy if at most one in this many calls fails."""
MIN_ATTEMPTS = 15


def internal_state(
    window: SlidingWindow, service: ServiceName, now_ms: int, is_cut_off: bool | None = None
) -> ServiceInternals:
    """Return what is known of a service's locks, full resources, load and settings changes.

    ``is_cut_off`` is whether its callers cannot reach it, and is computed if omitted.
    """
    status = window.status(service)
    if status is None or not window.knows_status(service, now_ms):
        return ServiceInternals()
    if is_cut_off is None:
        is_cut_off = bool(cut_off_callers(window, service, now_ms))
    used_up = [
        it.check.title[:MAX_TEXT]
        for it in window.checks.critical(now_ms)
        if it.is_cause and it.service == service and it.check.fault is FaultKind.USED_UP
    ]
    return ServiceInternals(
        settings_ms=settings_changed_ms(window, service, now_ms),
        waiting=max((it.waiting for it in status.blockers), default=0),
        is_full=any(it.is_full for it in status.parameters)
        or any(not it.waiting for it in status.blockers)
        or window.is_out_of_files(service, now_ms)
        or bool(used_up),
        full_by_check=next(iter(used_up), ""),
        # Retries caused by lost responses are not an overload.
        load_factor=0.0 if is_cut_off else _load_factor(window, service, now_ms),
        is_cut_off=is_cut_off,
        has_unhealthy_instance=bool(removable_replicas(status))
        or has_failing_replica(window, service, now_ms),
        named=log_count.cause
        if (log_count := find_cause_line(window, service, now_ms)) is not None
        else "",
    )


def settings_changed_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """Return when a service's settings were last changed.

    Return None if the evidence clears that change or, for settings that the change log does not
    have, if it was long ago or they have not changed since the service started.
    """
    if (since_ms := suspected_since_ms(window, service, settings=True)) is not None:
        return since_ms
    parameter = find_parameter(window, service, RuntimeParameterKind.SETTINGS)
    if (
        parameter is None
        or not parameter.since_ms
        or parameter.since_ms < now_ms - RECENT_CHANGE_MS
    ):
        return None
    return parameter.since_ms


def find_parameter(
    window: SlidingWindow, service: ServiceName, parameter_kind: RuntimeParameterKind
) -> RuntimeParameter | None:
    """Return a service's runtime parameter as the orchestrator reports it, or None."""
    status = window.status(service)
    return status.find_parameter(parameter_kind) if status is not None else None


def _load_factor(window: SlidingWindow, service: ServiceName, now_ms: int) -> float:
    """Return how many times its normal load an overloaded service receives, or 0 if not overloaded.

    A service counts as overloaded only if it passes its health check while calls to it fail or are slow.
    """
    answers = window.answers(service, now_ms - RECENT_MS, now_ms)
    if not answers or answers[-1] is not HealthCheckResult.HEALTHY:
        return 0.0
    attempts = bad = 0
    usual = 0.0
    for (_, callee), series in window.links.items():
        if callee != service or not series.carries_requests:
            continue
        counts = series.counts(now_ms - RECENT_MS, now_ms)
        attempts += counts.attempts
        bad += _bad_count(counts)
        if _bad_count(counts):
            usual += _healthy_call_rate(series, now_ms) * counts.span_ms / 1_000
        else:
            usual += counts.attempts
    if attempts < MIN_ATTEMPTS or bad < DEGRADED_SHARE * attempts or usual <= 0:
        return 0.0
    chance = CHANCE_SIGMAS * sqrt(usual)
    return attempts / usual if attempts >= max(OVERLOAD_FACTOR * usual, usual + chance) else 0.0


def _healthy_call_rate(series: LinkSeries, now_ms: int) -> float:
    """Return a link's calls per second during recent healthy periods, or 0 without enough data.

    The baseline (``LinkSeries.baseline``) is not used, because it adapts to a lasting overload.
    """
    healthy_steps = [
        step
        for step in series.steps(now_ms - REMEMBERED_MS, now_ms - RECENT_MS)
        if HEALTHY_CALLS_PER_FAILURE * _bad_count(step.counts) <= step.counts.attempts
    ]
    span_ms = sum(step.end_ms - step.begin_ms for step in healthy_steps)
    if span_ms < RECENT_MS:
        return 0.0
    return sum(step.counts.attempts for step in healthy_steps) * 1_000 / span_ms


def _bad_count(counts: Counts) -> int:
    return max(counts.failures, counts.late)
