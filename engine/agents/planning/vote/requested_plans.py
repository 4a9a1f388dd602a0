"""An agent's vote on a plan that an operator or an API client requested, with its reason. No I/O.

Every requested plan must be safe and name a current target. An operator decides alone whether it is
needed. An API client's plan must also fix a fault that this agent has diagnosed itself, whatever
fault the plan claims.
"""

from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.diagnosis.hypotheses import hypotheses_of
from engine.agents.planning.fixes import planning as guarded
from engine.agents.planning.fixes.manual_actions import (
    missing_readings,
    no_hypothesis,
    safety_objection,
)
from engine.agents.planning.fixes.own_reading import unconfirmed_target
from engine.agents.planning.fixes.processes import MIN_PERMILLE
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.planning.fixes.repair_fit import fixes_hypothesis
from engine.agents.planning.judgement import PlanJudgement
from engine.agents.planning.vote.assessment import assess_plan, has_valid_expiry
from engine.consensus.state_machine.state import PlanRequest
from engine.core.types import AgentRole, AssessmentVerdict, Hypothesis, ServiceName


class ExplainedVote(NamedTuple):
    """An agent's judgement of a requested plan, and the reason in words."""

    judgement: PlanJudgement
    reason: str


def assess_request(role: AgentRole, request: PlanRequest, view: IncidentView) -> ExplainedVote:
    """Return this agent's vote on a requested plan, from its own readings."""
    plan, window, now_ms = request.plan, view.window, view.now_ms
    if not has_valid_expiry(plan, view.state_machine, now_ms, view.incident):
        return _reject(
            "the plan has expired, or would stay valid for longer than the policy allows"
        )
    for action in plan.actions:
        if reason := missing_readings(action.service, window, now_ms):
            return ExplainedVote(PlanJudgement(AssessmentVerdict.ABSTAIN, 0), reason)
    if reason := safety_objection(plan, window, now_ms):
        return _reject(reason)
    if reason := unconfirmed_target(plan, window, now_ms):
        return ExplainedVote(PlanJudgement(AssessmentVerdict.ABSTAIN, 0), reason)
    if request.is_from_operator:
        accepted = PlanJudgement(AssessmentVerdict.ACCEPT, guarded.ACCEPT_PERMILLE)
        return ExplainedVote(
            accepted, "the target is current and no safety rule forbids the action"
        )
    return _assess_need(role, request, view)


def _assess_need(role: AgentRole, request: PlanRequest, view: IncidentView) -> ExplainedVote:
    """Judge an API client's plan like an agent's, but under this agent's own hypothesis."""
    service = request.plan.hypothesis.service
    own = _own_hypothesis(service, view)
    plan = replace(request.plan, hypothesis=own or no_hypothesis(service))
    if not guarded.is_guarded(plan):  # A guarded action is justified by a reading of its target.
        if own is None:
            return _reject(f"the readings show no fault in {service}")
        if not all(it.service == service and fixes_hypothesis(it, own) for it in plan.actions):
            return _reject(f"the plan does not fix the fault in {service} ({own.kind})")
    judgement = assess_plan(
        role,
        plan,
        view.incident,
        view.state_machine,
        view.window,
        view.now_ms,
        view.cause,
        view.decision,
    )
    reasons = {
        AssessmentVerdict.ACCEPT: f"the readings show a fault in {service} that the plan fixes",
        AssessmentVerdict.REJECT: f"the readings show that the plan would not help {service}",
        AssessmentVerdict.ABSTAIN: f"the readings do not show whether the plan would help {service}",
    }
    return ExplainedVote(judgement, reasons[judgement.verdict])


def _own_hypothesis(service: ServiceName, view: IncidentView) -> Hypothesis | None:
    """Return the most probable fault of ``service`` by this agent's diagnosis, or None."""
    # The scope includes the plan's target, but only the readings can make that a suspect.
    ranked = hypotheses_of(view.diagnosis(is_ranked=True))
    likely = (it for it in ranked if it.probability_permille >= MIN_PERMILLE)
    return next((it for it in likely if it.service == service), None)


def _reject(reason: str) -> ExplainedVote:
    return ExplainedVote(PlanJudgement(AssessmentVerdict.REJECT, 0), reason)
