"""The result of one agent's assessment of a plan. No I/O."""

import msgspec

from engine.agents.symptoms.external_faults import has_stale_pool
from engine.agents.symptoms.logged_causes import is_stray, line_needing_operator
from engine.agents.symptoms.orchestrator_findings import finding_needing_operator
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    HypothesisEvidence,
    RemediationPlan,
    RollBack,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.telemetry.sliding_window import SlidingWindow


class PlanJudgement(msgspec.Struct, frozen=True):
    """An agent's vote on a repair plan (accept, reject or abstain), with a score and evidence."""

    verdict: AssessmentVerdict
    score_permille: int
    evidence: tuple[HypothesisEvidence, ...] = ()
    reason: str = ""
    """Why the agent votes so, in a fixed phrase without text from the monitored system."""


def reject_plan(
    plan: RemediationPlan,
    score_permille: int = 0,
    service: ServiceName | None = None,
    *,
    reason: str = "",
) -> PlanJudgement:
    """Return a vote against ``plan``, with evidence that the fault it claims was not seen.

    The evidence names ``service``, or by default the service that the plan suspects.
    """
    signal = SignalId(service or plan.hypothesis.service, claimed_signal(plan))
    return PlanJudgement(
        AssessmentVerdict.REJECT,
        score_permille,
        (HypothesisEvidence(signal, -5_000),),
        reason=reason,
    )


def vote_by_readings(
    verdict: AssessmentVerdict,
    plan: RemediationPlan,
    requirement: str,
    service: ServiceName | None = None,
) -> PlanJudgement:
    """Return a rejection or an abstention, because the readings do not show ``requirement``."""
    if verdict is AssessmentVerdict.REJECT:
        return reject_plan(plan, service=service, reason=f"its readings do not show {requirement}")
    return PlanJudgement(verdict, 0, reason=f"its readings do not yet show {requirement}")


def claimed_signal(plan: RemediationPlan) -> SignalKind:
    """Return the kind of signal, such as latency, that would show the fault that ``plan`` claims."""
    kind = plan.hypothesis.kind
    if kind is FaultKind.BAD_DEPLOY or any(isinstance(it, RollBack) for it in plan.actions):
        return SignalKind.RELEASE
    if kind in (FaultKind.CRASH, FaultKind.HANG):
        return SignalKind.LIVENESS
    if kind in (FaultKind.SLOW, FaultKind.LOCKED):
        return SignalKind.LATENCY
    return SignalKind.TRAFFIC if kind is FaultKind.OVERLOADED else SignalKind.ERRORS


def reject_if_operator_needed(
    window: SlidingWindow, plan: RemediationPlan, now_ms: int, *, ignores_stray: bool = False
) -> PlanJudgement | None:
    """Return a rejection if a log or the orchestrator shows a cause that needs an operator.

    Otherwise return None. The proposer may have read the log before the cause appeared.
    """
    service = plan.hypothesis.service
    line = line_needing_operator(window, service, now_ms)
    if line is not None and ignores_stray and is_stray(line, window, service, now_ms):
        line = None
    if line is not None and not has_stale_pool(window, service, now_ms):
        counterevidence = HypothesisEvidence(
            SignalId(service, SignalKind.LOGS), -4_000, line.template
        )
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            0,
            (counterevidence,),
            reason="the service logs a cause that only a person can fix",
        )
    finding = finding_needing_operator(window, service, now_ms)
    if finding is not None:
        counterevidence = HypothesisEvidence(
            SignalId(service, SignalKind.EVENTS), -4_000, finding.in_words
        )
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            0,
            (counterevidence,),
            reason="the orchestrator reports a problem that only a person can fix",
        )
    return None
