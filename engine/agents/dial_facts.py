"""What one agent's window knows of the inside of a service, for a diagnosis and for a repair (pure)."""

from math import sqrt

from engine.agents.beyond_repair import CHANGE_REACH_MS, line_of_cause
from engine.agents.complaints import has_failing_replica
from engine.agents.ill_links import ill_callers
from engine.agents.ways import ILL_SHARE, LATELY_MS, REMEMBERED_MS, runs_to_spare
from engine.cluster.dials import Dial
from engine.diagnosis.inside import Inside
from engine.telemetry.samples import HealthAnswer
from engine.telemetry.series import Counts, LinkSeries
from engine.telemetry.sliding_window import SlidingWindow
from engine.vocabulary import Knob, ServiceName, SignalKind

FLOODED_TIMES = 1.25
"""As much as usual: from there on it is worth a thought, and the next seconds tell."""
SPREADS = 3.0
"""So many more than usual come by chance, in standard deviations of a Poisson count."""
WELL_TIMES = 10
"""One call of so many may fail while all is well."""
LEAST_ATTEMPTS = 15


def inside_of(
    window: SlidingWindow, service: ServiceName, now_ms: int, is_cut_off: bool | None = None
) -> Inside:
    """What is known of the inside of a service now; ``is_cut_off`` where that has been found out."""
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
        # Who is asked again because no answer arrives does not have too much to do.
        asked_times=0.0 if is_cut_off else _asked_times(window, service, now_ms),
        is_cut_off=is_cut_off,
        has_ill_run=bool(runs_to_spare(status)) or has_failing_replica(window, service, now_ms),
        named=said.cause if (said := line_of_cause(window, service, now_ms)) is not None else "",
    )


def settings_changed_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """When the configuration that is live went live; None when that was long ago, or at the start."""
    dial = dial_of(window, service, Knob.SETTINGS)
    if dial is None or not dial.since_ms or dial.since_ms < now_ms - CHANGE_REACH_MS:
        return None
    return dial.since_ms


def dial_of(window: SlidingWindow, service: ServiceName, knob: Knob) -> Dial | None:
    """How something of a service stands, by its orchestrator's word; None where it has none."""
    status = window.status(service)
    return status.dial(knob) if status is not None else None


def _asked_times(window: SlidingWindow, service: ServiceName, now_ms: int) -> float:
    """How many times as much is asked as when all was well, of a service that lives and fails much of it."""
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
    """Calls a second while few of them failed; 0 where that was not seen for long enough.

    What is usual (``LinkSeries.habit``) has learnt from the flood, too, when that lasts.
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
