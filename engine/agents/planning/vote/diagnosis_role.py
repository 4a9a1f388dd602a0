"""The diagnosis role's vote: whether its own diagnosis supports a plan. No I/O."""

from collections.abc import Collection

from engine.agents.diagnosis.service_ranking import Diagnosis, rank
from engine.agents.planning.fixes.repair_fit import fixes_hypothesis
from engine.agents.planning.judgement import PlanJudgement
from engine.agents.symptoms.broken_links import cut_off_callers
from engine.agents.symptoms.persistent_slowness import stays_slow_after_restart
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    RemediationPlan,
    Repair,
    RestartService,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow


def assess(
    window: SlidingWindow,
    manifest: Manifest,
    plan: RemediationPlan,
    now_ms: int,
    among: Collection[ServiceName] | None = None,
    replaced: Collection[ServiceName] = (),
) -> PlanJudgement:
    """Vote on a plan by whether this agent's own diagnosis supports its target and its action."""
    return assess_against(rank(window, manifest, now_ms, among, replaced), window, plan, now_ms)


def assess_against(
    diagnosis: Diagnosis, window: SlidingWindow, plan: RemediationPlan, now_ms: int
) -> PlanJudgement:
    """Vote on a plan by whether ``diagnosis`` supports its target and its action."""
    if not diagnosis.hypotheses:
        return PlanJudgement(
            AssessmentVerdict.ABSTAIN, 0, reason="its own diagnosis names no suspect"
        )
    targets = {action.service for action in plan.actions}
    of_target = [h for h in diagnosis.hypotheses if h.service in targets]
    suspected = sum(h.probability_permille for h in of_target)
    fixed_permille = sum(
        h.probability_permille
        for h in of_target
        if any(_is_remedy(action, h, window, now_ms) for action in plan.actions)
    )
    best = diagnosis.hypotheses[0]
    if suspected >= 500 and fixed_permille * 2 >= suspected:
        return PlanJudgement(
            AssessmentVerdict.ACCEPT,
            fixed_permille,
            of_target[0].evidence,
            reason="its own diagnosis names the target, and the action fixes that fault",
        )
    if suspected >= 500 and fixed_permille * 5 <= suspected:
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            fixed_permille,
            of_target[0].evidence,
            reason="its own diagnosis names the target, but the action does not fix that fault",
        )
    elsewhere = sum(h.probability_permille for h in diagnosis.hypotheses) - suspected
    if elsewhere >= 700:
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            suspected,
            best.evidence,
            reason="its own diagnosis names another service",
        )
    return PlanJudgement(
        AssessmentVerdict.ABSTAIN, suspected, reason="its own diagnosis is not certain enough"
    )


def _is_remedy(action: Repair, hypothesis: Hypothesis, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether ``action`` would fix the fault if ``hypothesis`` is right."""
    if not fixes_hypothesis(action, hypothesis):
        return False
    if isinstance(action, SetParameter) and action.parameter is RuntimeParameterKind.ROUTE:
        return action.about in cut_off_callers(window, hypothesis.service, now_ms)
    may_not_help = isinstance(action, RestartService) and hypothesis.kind is FaultKind.SLOW
    return not (may_not_help and stays_slow_after_restart(window, hypothesis.service, now_ms))
