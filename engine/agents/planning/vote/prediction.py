"""The prediction role, which forecasts resource exhaustion and self-recovery. No I/O.

Forecasts are computed from the agent's own recent telemetry by
``engine.core.stats.exhaustion_forecasts``. A forecast is reported to the state machine at once. It
justifies an action only if the resource will run out too soon for an operator to respond.
"""

from engine.agents.analysis.diagnosis.calls import MIN_BAD
from engine.agents.planning.judgement import PlanJudgement, claimed_signal
from engine.agents.symptoms.forecasts import (
    FORECAST_PERMILLE,
    HORIZON_MS,
    forecasts,
    has_leak_finding,
)
from engine.agents.symptoms.orchestrator_findings import has_failing_replica
from engine.agents.symptoms.probe_evidence import gets_no_answer
from engine.agents.symptoms.service_internals import settings_changed_ms
from engine.agents.symptoms.symptom_location import indicator_services, worked_after_change
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    HypothesisEvidence,
    RemediationPlan,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.series import LinkSeries
from engine.observe.telemetry.sliding_window import SlidingWindow

RECENT_MS = 4_500
BEFORE_MS = 13_500
MIN_TIME_LEFT_MS = 1_000
LONG_AGO_MS = 100_000
"""Lookback for the earlier load, which is needed because a lasting overload becomes the baseline."""
GROWTH_FACTOR = 1.2


def expects_recovery(
    window: SlidingWindow, manifest: Manifest, service: ServiceName, now_ms: int
) -> bool | None:
    """Return whether ``service`` is recovering by itself, or None if that is unknown.

    A process that is down does not recover. Otherwise the share of failed or slow calls in the last
    seconds is compared with that in the seconds before. Without call metrics, a service that does
    not respond to this agent is not recovering.
    """
    if window.is_stale(now_ms) or manifest.spec(service) is None:
        return None
    if window.dead_for(service, now_ms)[0] >= 2:
        return False
    around = indicator_services(window, manifest, service, now_ms)
    shares = [
        (_bad_share(series, now_ms - RECENT_MS, now_ms), _bad_share(series, *_before(now_ms)))
        for (_, callee), series in window.links.items()
        if callee in around
    ]
    known = [(late, early) for late, early in shares if late is not None and early is not None]
    affected = [(late, early) for late, early in known if max(late, early) >= 0.05]
    if not affected:
        return False if gets_no_answer(window, service, now_ms) else None
    return all(late <= 0.2 * early for late, early in affected)


def assess(
    window: SlidingWindow, manifest: Manifest, plan: RemediationPlan, now_ms: int
) -> PlanJudgement:
    """Vote on a plan by whether it is needed (the fault will not go away by itself) and in time."""
    signal = SignalId(plan.hypothesis.service, SignalKind.ERRORS)
    if plan.not_after_ms - now_ms < MIN_TIME_LEFT_MS:
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            0,
            (HypothesisEvidence(signal, -5_000),),
            reason="the plan expires before it could run",
        )
    if plan.hypothesis.kind is FaultKind.LEAK:
        return _assess_leak(window, plan.hypothesis.service, now_ms)
    if plan.hypothesis.kind is FaultKind.OVERLOADED and not _load_has_grown(
        window, plan.hypothesis.service, now_ms
    ):
        signal = SignalId(plan.hypothesis.service, SignalKind.TRAFFIC)
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            50,
            (HypothesisEvidence(signal, -3_000),),
            reason="the service's load has not grown",
        )
    suspect = plan.hypothesis.service
    if window.is_halted(suspect, now_ms) or has_failing_replica(window, suspect, now_ms):
        # Only another signal resumes a halted process, and Docker replaces no replica.
        alive = SignalId(plan.hypothesis.service, SignalKind.LIVENESS)
        return PlanJudgement(
            AssessmentVerdict.ACCEPT,
            950,
            (HypothesisEvidence(alive, 3_000),),
            reason="a halted process or a failed replica does not recover by itself",
        )
    if _onset_contradicts_plan(plan, window, now_ms):
        changed = SignalId(plan.hypothesis.service, claimed_signal(plan))
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            100,
            (HypothesisEvidence(changed, -3_000),),
            reason="the time at which the failure began does not fit the plan",
        )
    heals = expects_recovery(window, manifest, plan.hypothesis.service, now_ms)
    if heals is None:
        return PlanJudgement(
            AssessmentVerdict.ABSTAIN,
            0,
            reason="it cannot tell whether the service recovers by itself",
        )
    if heals:
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            100,
            (HypothesisEvidence(signal, -3_000),),
            reason="the service is recovering by itself",
        )
    gone = window.dead_for(plan.hypothesis.service, now_ms)[0] >= 2
    if gone or gets_no_answer(window, plan.hypothesis.service, now_ms):
        signal = SignalId(plan.hypothesis.service, SignalKind.LIVENESS)
    return PlanJudgement(
        AssessmentVerdict.ACCEPT,
        950 if gone else 800,
        (HypothesisEvidence(signal, 3_000),),
        reason="the service is not recovering by itself",
    )


def _onset_contradicts_plan(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the time at which the failure began suggests that the plan will not help.

    A rollback does not help if the service worked at first after its last change. A restart does
    not help if it never worked after that change.
    """
    for action in plan.actions:
        is_turned_back = (
            isinstance(action, SetParameter) and action.parameter is RuntimeParameterKind.SETTINGS
        )
        if not isinstance(action, RollBack | RestartService) and not is_turned_back:
            continue
        released = window.changed_ms(action.service, now_ms - LONG_AGO_MS) or 0
        configured = settings_changed_ms(window, action.service, now_ms) or 0
        changed_ms, goes_back = configured if is_turned_back else released, True
        if isinstance(action, RestartService):
            changed_ms, goes_back = max(released, configured), False
        if (
            changed_ms
            and worked_after_change(window, action.service, changed_ms, now_ms) is goes_back
        ):
            return True
    return False


def _assess_leak(window: SlidingWindow, service: ServiceName, now_ms: int) -> PlanJudgement:
    """Assess whether this agent also forecasts that ``service`` will soon exhaust a resource."""
    near = [
        forecast.signal
        for forecast in forecasts(window, now_ms)
        if forecast.signal.service == service and forecast.crosses_at_ms - now_ms <= HORIZON_MS
    ]
    if has_leak_finding(window, service, now_ms):
        near.append(SignalId(service, SignalKind.EVENTS))
    if not near:
        return PlanJudgement(
            AssessmentVerdict.ABSTAIN, 0, reason="it forecasts no exhausted resource"
        )
    evidence = tuple(HypothesisEvidence(it, 5 * FORECAST_PERMILLE) for it in near[:8])
    return PlanJudgement(
        AssessmentVerdict.ACCEPT,
        FORECAST_PERMILLE,
        evidence,
        reason="it forecasts the same exhausted resource",
    )


def _load_has_grown(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` is up and gets clearly more requests than earlier or than usual."""
    if window.dead_for(service, now_ms)[0]:
        return False
    into = [it for (_, callee), it in window.links.items() if callee == service]
    lately = [it.counts(now_ms - RECENT_MS, now_ms) for it in into]
    request_rate = sum(1_000 * it.attempts / max(1, it.span_ms) for it in lately)
    usual = sum(it.baseline.per_second for it in into)
    earlier = [it.counts(now_ms - LONG_AGO_MS, now_ms - LONG_AGO_MS // 2) for it in into]
    before = sum(1_000 * it.attempts / max(1, it.span_ms) for it in earlier)
    return request_rate > GROWTH_FACTOR * min(usual, before or usual)


def _before(now_ms: int) -> tuple[int, int]:
    return now_ms - BEFORE_MS, now_ms - RECENT_MS


def _bad_share(series: LinkSeries, from_ms: int, to_ms: int) -> float | None:
    counts = series.counts(from_ms, to_ms)
    if counts.attempts < 3:
        return None
    bad = max(counts.failures, counts.late)
    # A healthy link also has one or two bad requests.
    return bad / counts.attempts if bad >= MIN_BAD else 0.0
