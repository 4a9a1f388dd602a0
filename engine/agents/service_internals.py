"""Facts about a service's internal state from an agent's window, for diagnosis and fixes. No I/O."""

from math import sqrt

from engine.agents.broken_links import ill_callers
from engine.agents.logged_causes import CHANGE_REACH_MS, line_of_cause
from engine.agents.orchestrator_findings import has_failing_replica
from engine.agents.routes import ILL_SHARE, LATELY_MS, REMEMBERED_MS, runs_to_spare
from engine.analysis.diagnosis.internal_state import Inside
from engine.consensus.cluster.runtime_parameters import Dial
from engine.core.types import Knob, ServiceName, SignalKind
from engine.telemetry.samples import HealthAnswer
from engine.telemetry.series import Counts, LinkSeries
from engine.telemetry.sliding_window import SlidingWindow

FLOODED_TIMES = 1.25
"""The multiple of the usual load from which an overload is considered."""
SPREADS = 3.0
"""The increase that can occur by chance, in standard deviations of a Poisson count."""
WELL_TIMES = 10
"""A link counts as healthy if at most one in this many calls fails."""
LEAST_ATTEMPTS = 15


def inside_of(
    window: SlidingWindow, service: ServiceName, now_ms: int, is_cut_off: bool | None = None
) -> Inside:
    """Return the internal state of a service. Pass ``is_cut_off`` if it is already known."""
    status = window.status(service)
    if status is None or not window.knows_status(service, now_ms):
        return Inside()
    if is_cut_off is None:
        is_cut_off = bool(ill_callers(window, service, now_ms))
    return Inside(
        settings_ms=settings_changed_ms(window, service, now_ms),
        waiting=max((it.waiting for it in status.blockers), default=0),
        is_full=any(it.is_full for it in status.dials)
        or any(not it.waiting for it in status.blockers)
        or any(it.kind is SignalKind.FILES and it.used >= it.limit for it in status.uses),
        # Retries caused by lost responses are not an overload.
        asked_times=0.0 if is_cut_off else _asked_times(window, service, now_ms),
        is_cut_off=is_cut_off,
        has_ill_run=bool(runs_to_spare(status)) or has_failing_replica(window, service, now_ms),
        named=said.cause if (said := line_of_cause(window, service, now_ms)) is not None else "",
    )


def settings_changed_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """Return when the current configuration went live, or None if long ago or at startup."""
    dial = dial_of(window, service, Knob.SETTINGS)
    if dial is None or not dial.since_ms or dial.since_ms < now_ms - CHANGE_REACH_MS:
        return None
    return dial.since_ms


def dial_of(window: SlidingWindow, service: ServiceName, knob: Knob) -> Dial | None:
    """Return a service's runtime parameter as the orchestrator reports it, or None."""
    status = window.status(service)
    return status.dial(knob) if status is not None else None


def _asked_times(window: SlidingWindow, service: ServiceName, now_ms: int) -> float:
    """Return the load of a live but failing service as a multiple of its healthy load, else 0."""
    answers = window.answers(service, now_ms - LATELY_MS, now_ms)
    if not answers or answers[-1] is not HealthAnswer.WELL:
        return 0.0
    attempts = bad = 0
    usual = 0.0
    for (_, callee), series in window.links.items():
        if callee != service or not series.carries_requests:
            continue
        counts = series.counts(now_ms - LATELY_MS, now_ms)
        attempts += counts.attempts
        bad += _bad(counts)
        if _bad(counts):
            usual += _per_second_when_well(series, now_ms) * counts.span_ms / 1_000
        else:
            usual += counts.attempts
    if attempts < LEAST_ATTEMPTS or bad < ILL_SHARE * attempts or usual <= 0:
        return 0.0
    chance = SPREADS * sqrt(usual)
    return attempts / usual if attempts >= max(FLOODED_TIMES * usual, usual + chance) else 0.0


def _per_second_when_well(series: LinkSeries, now_ms: int) -> float:
    """Return the calls per second while few calls failed, or 0 without enough such data.

    The baseline (``LinkSeries.habit``) is not used, because it adapts to a lasting overload.
    """
    well = [
        step
        for step in series.steps(now_ms - REMEMBERED_MS, now_ms - LATELY_MS)
        if WELL_TIMES * _bad(step.counts) <= step.counts.attempts
    ]
    span_ms = sum(step.end_ms - step.begin_ms for step in well)
    if span_ms < LATELY_MS:
        return 0.0
    return sum(step.counts.attempts for step in well) * 1_000 / span_ms


def _bad(counts: Counts) -> int:
    return max(counts.failures, counts.late)
