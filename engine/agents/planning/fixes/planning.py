"""Builds and assesses plans of guarded actions, with the rules of each remedy. No I/O.

A guarded action removes a cause that a reading shows, so it is tried before any restart.
"""

from collections.abc import Sequence

from engine.agents.diagnosis.hypotheses import CONFIRMED_PERMILLE, hypotheses_of
from engine.agents.planning.fixes import workers
from engine.agents.planning.fixes.commands import trigger_wait_ms
from engine.agents.planning.fixes.registry import LAST_REMEDIES, REMEDIES
from engine.agents.planning.fixes.remedy import IncidentView, Remedy, is_on_hold
from engine.agents.planning.fixes.selection import first_plan
from engine.agents.planning.judgement import PlanJudgement, vote_by_readings
from engine.agents.planning.past_attempts import rejected_actions, was_tried
from engine.consensus.cluster.action_guards import is_worker_restart
from engine.consensus.state_machine import Attempt
from engine.core.types import (
    AssessmentVerdict,
    GenericAction,
    GuardedAction,
    Hypothesis,
    RemediationPlan,
    Repair,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow

ACCEPT_PERMILLE = 900


def is_guarded(proposed: RemediationPlan) -> bool:
    """Check whether a plan contains a guarded action, or restarts a stuck worker under a guard."""
    return is_worker_restart(proposed) or any(
        isinstance(it, GuardedAction) for it in proposed.actions
    )


def plan(view: IncidentView, remedies: Sequence[Remedy] = REMEDIES) -> RemediationPlan | None:
    """Return a plan with the least destructive guarded action that has not been tried, or None."""
    if not view.incident.attempt.diagnoses:
        return None
    suspected = _suspected(view) or next(filter(None, (it.suspect(view) for it in remedies)), None)
    state_machine, rejected = (
        view.state_machine,
        rejected_actions(view.incident, view.state_machine),
    )
    return first_plan(
        remedies,
        filter(None, [suspected]),
        view,
        state_machine.manifest,
        state_machine.effective_policy.catalogue,
        rejected,
    )


def is_pending(view: IncidentView, remedies: Sequence[Remedy] = REMEDIES) -> bool:
    """Check whether any remedy expects readings that may justify an action."""
    suspected = _suspected(view)
    return suspected is not None and any(it.is_pending(suspected, view) for it in remedies)


def assess(proposed: RemediationPlan, view: IncidentView) -> PlanJudgement:
    """Return this agent's vote on a plan of guarded actions. Its readings must justify each one."""
    votes = [_assess_action(it, proposed, view) for it in proposed.actions]
    votes.append((_assess_shape(proposed, view), "that the steps belong together and are untried"))
    for verdict in (AssessmentVerdict.REJECT, AssessmentVerdict.ABSTAIN):
        if requirement := next((text for it, text in votes if it is verdict), ""):
            return vote_by_readings(verdict, proposed, requirement)
    suspected = _suspected(view)
    evidence = suspected.evidence[:1] if suspected is not None else ()
    reason = f"its readings show {votes[0][1]}"
    return PlanJudgement(AssessmentVerdict.ACCEPT, ACCEPT_PERMILLE, evidence, reason)


def is_outdated(proposed: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the target of any guarded action in a plan has changed or gone."""
    return any(
        remedy.is_outdated(action, window, now_ms)
        for action in proposed.actions
        if (remedy := _remedy_for(action, proposed)) is not None
    )


def extra_wait_ms(attempt: Attempt, manifest: Manifest) -> int:
    """Return how much later than usual the effect of an attempt's plan may show."""
    if attempt.live is None:
        return 0
    chosen = attempt.live.plan
    return workers.FIRST_JOB_MS if is_worker_restart(chosen) else trigger_wait_ms(chosen, manifest)


def _assess_shape(proposed: RemediationPlan, view: IncidentView) -> AssessmentVerdict:
    """Check that a plan does not exceed a remedy's limit by repeating or combining justified actions."""
    first, *others = proposed.actions
    if isinstance(first, GuardedAction) and was_tried(first, view.incident):
        return AssessmentVerdict.REJECT
    if not others:
        return AssessmentVerdict.ACCEPT
    is_repeated = len(set(proposed.actions)) < len(proposed.actions)
    if is_repeated or any(type(it) is not type(first) for it in others):
        return AssessmentVerdict.REJECT
    if not isinstance(first, GuardedAction) or (remedy := _remedy_for(first, proposed)) is None:
        return AssessmentVerdict.REJECT
    # This agent's readings may not yet show the other targets.
    has_steps = len(remedy.steps(first, view)) > 1
    return AssessmentVerdict.ACCEPT if has_steps else AssessmentVerdict.ABSTAIN


def _assess_action(
    action: Repair, proposed: RemediationPlan, view: IncidentView
) -> tuple[AssessmentVerdict, str]:
    """Return the verdict on one action, and what the readings must show for it."""
    if (remedy := _remedy_for(action, proposed)) is None:
        return AssessmentVerdict.REJECT, "that every action has a guard"
    if view.window.is_stale(view.now_ms):
        return AssessmentVerdict.ABSTAIN, "the current state of the services"
    if isinstance(action, GuardedAction) and is_on_hold(action, view.window):
        return AssessmentVerdict.ABSTAIN, "that the deployment or upgrade of the service has ended"
    return remedy.assess(action, proposed.hypothesis, view), remedy.requirement


def _remedy_for(action: Repair, proposed: RemediationPlan) -> Remedy | None:
    # No honest agent combines a guarded action with a restart, which would escape its own checks.
    if not isinstance(action, GuardedAction) and not is_worker_restart(proposed):
        return None
    kind = action.kind if isinstance(action, GenericAction) else ""
    remedies = (*REMEDIES, *LAST_REMEDIES)
    return next((it for it in remedies if isinstance(action, it.actions) and it.kind == kind), None)


def _suspected(view: IncidentView) -> Hypothesis | None:
    """Return the leading cause as a hypothesis, once the incident has a diagnosis in this attempt."""
    if not view.incident.attempt.diagnoses:
        return None
    decision = view.diagnosis()
    if hypotheses := hypotheses_of(decision):
        return hypotheses[0]
    # A machine has the fault, or only a symptom is known.
    first = next(iter(decision.causes), decision.symptom)
    return Hypothesis(first.service, first.fault, CONFIRMED_PERMILLE, ()) if first else None
