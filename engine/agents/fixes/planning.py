"""Builds and assesses plans of guarded actions, with the rules of each remedy. No I/O.

A guarded action removes a cause that a reading shows, so it is tried before any restart.
"""

from engine.agents.diagnose.change_diagnosis import suspected_change, with_blamed_change
from engine.agents.diagnose.finding_diagnosis import CONFIRMED_PERMILLE, with_direct_cause
from engine.agents.fixes import workers
from engine.agents.fixes.commands import trigger_wait_ms
from engine.agents.fixes.past_attempts import was_tried
from engine.agents.fixes.registry import REMEDIES
from engine.agents.fixes.remedy import IncidentView, Remedy
from engine.agents.judgement import PlanJudgement, reject_plan
from engine.changes.verdicts.blame import Standing
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.action_guards import is_worker_restart
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.state_machine import Attempt, IncidentLifecycleState
from engine.core.types import (
    AssessmentVerdict,
    GuardedAction,
    Hypothesis,
    RemediationPlan,
    Repair,
    RevertChange,
    ServiceName,
)
from engine.diagnosis.service_ranking import MIN_PERMILLE
from engine.symptoms.finding_anomalies import location_of, signal_of
from engine.telemetry.sliding_window import SlidingWindow

MAX_WAIT_MS = 75_000
"""How long after it opened an incident may wait for readings, such as the verdict on a change."""
ACCEPT_PERMILLE = 900


def is_guarded(proposed: RemediationPlan) -> bool:
    """Check whether a plan contains a guarded action, or restarts a stuck worker under a guard."""
    return is_worker_restart(proposed) or any(
        isinstance(it, GuardedAction) for it in proposed.actions
    )


def current_hypotheses(incident: IncidentLifecycleState) -> tuple[Hypothesis, ...]:
    """Return the hypotheses of the newest diagnosis in the current attempt that has any."""
    diagnoses = reversed(list(incident.attempt.diagnoses.values()))
    return next((it.hypotheses for it in diagnoses if it.hypotheses), ())


def plan(view: IncidentView) -> RemediationPlan | None:
    """Return a plan with the least destructive guarded action that has not been tried, or None."""
    if not _may_plan(view) or view.window.is_stale(view.now_ms):
        return None
    suspected = _suspected(view) or next(filter(None, (it.suspect(view) for it in REMEDIES)), None)
    return (_remedy_plan(suspected, view) if suspected else None) or workers.plan(view)


def _may_plan(view: IncidentView) -> bool:
    """Check whether the ledger's format has guarded actions, and this attempt has a diagnosis."""
    return view.machine.law.catalogue.allows(RevertChange) and bool(view.incident.attempt.diagnoses)


def _remedy_plan(suspected: Hypothesis, view: IncidentView) -> RemediationPlan | None:
    manifest, catalogue = view.machine.manifest, view.machine.law.catalogue
    for remedy in REMEDIES:
        for action in remedy.propose(suspected, view):
            steps = remedy.steps(action, view)
            if was_tried(action, view.incident) or any(_is_held(it, view) for it in steps):
                continue
            hypothesis = remedy.explain(action, suspected, view)
            found = action_catalogue.plan(steps, hypothesis, manifest, view.now_ms, catalogue)
            if not action_catalogue.plan_rejection_reason(found, manifest, catalogue):
                return found
    return None


def is_pending(view: IncidentView) -> bool:
    """Check whether any remedy expects readings that may justify an action."""
    if _may_plan(view) and workers.is_pending(view):
        return True
    suspected = _suspected(view)
    return suspected is not None and any(it.is_pending(suspected, view) for it in REMEDIES)


def assess(proposed: RemediationPlan, view: IncidentView) -> PlanJudgement:
    """Return this agent's vote on a plan of guarded actions. Its readings must justify each one."""
    if is_worker_restart(proposed):
        verdicts = {workers.assess(it, view) for it in proposed.actions}
    else:
        verdicts = {_assess_action(it, proposed.hypothesis, view) for it in proposed.actions}
    verdicts.add(_assess_shape(proposed, view))
    if AssessmentVerdict.REJECT in verdicts:
        return reject_plan(proposed)
    if AssessmentVerdict.ABSTAIN in verdicts:
        return PlanJudgement(AssessmentVerdict.ABSTAIN, 0)
    suspected = _suspected(view)
    evidence = suspected.evidence[:1] if suspected is not None else ()
    return PlanJudgement(AssessmentVerdict.ACCEPT, ACCEPT_PERMILLE, evidence)


def is_outdated(proposed: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the target of any guarded action in a plan has changed or gone."""
    if is_worker_restart(proposed):
        return any(workers.is_outdated(it, window, now_ms) for it in proposed.actions)
    return any(
        remedy.is_outdated(action, window, now_ms)
        for action in proposed.actions
        if isinstance(action, GuardedAction) and (remedy := _remedy_for(action)) is not None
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
    if not isinstance(first, GuardedAction) or (remedy := _remedy_for(first)) is None:
        return AssessmentVerdict.REJECT
    # This agent's readings may not yet show the other targets.
    has_steps = len(remedy.steps(first, view)) > 1
    return AssessmentVerdict.ACCEPT if has_steps else AssessmentVerdict.ABSTAIN


def _assess_action(action: Repair, hypothesis: Hypothesis, view: IncidentView) -> AssessmentVerdict:
    # No honest agent combines a guarded action with a restart, which would escape its own checks.
    if not isinstance(action, GuardedAction) or (remedy := _remedy_for(action)) is None:
        return AssessmentVerdict.REJECT
    if view.window.is_stale(view.now_ms) or _is_held(action, view):
        return AssessmentVerdict.ABSTAIN
    return remedy.assess(action, hypothesis, view)


def _remedy_for(action: GuardedAction) -> Remedy | None:
    return next((it for it in REMEDIES if isinstance(action, it.actions)), None)


def _suspected(view: IncidentView) -> Hypothesis | None:
    """Return the most probable hypothesis, once the incident has a diagnosis in this attempt."""
    if not _may_plan(view):
        return None
    change = suspected_change(view.incident, view.machine, view.window, view.cause)
    if change is not None and change.standing is Standing.BLAMED:
        return with_blamed_change(current_hypotheses(view.incident), change)[0]
    if view.cause is not None and not view.cause.service:
        return Hypothesis(ServiceName(""), view.cause.finding.check.fault, CONFIRMED_PERMILLE, ())
    ranked = with_direct_cause(current_hypotheses(view.incident), view.cause)
    top = max(ranked, key=lambda it: it.probability_permille, default=None)
    if top is not None and top.probability_permille >= MIN_PERMILLE:
        return top
    return _threat(view)


def _threat(view: IncidentView) -> Hypothesis | None:
    """Return the fault that an incident's finding predicts, as a filling disk does before anything fails."""
    manifest, signals = view.machine.manifest, {it.signal for it in view.incident.anomalies}
    for it in view.window.checks.critical(view.now_ms):
        if not it.is_traffic and signal_of(it, manifest) in signals:
            return Hypothesis(location_of(it, manifest), it.check.fault, CONFIRMED_PERMILLE, ())
    return None


def _is_held(action: GuardedAction, view: IncidentView) -> bool:
    """Check whether a deployment or a package upgrade forbids actions on the action's service."""
    observed = view.window.life(action.service)
    return observed is not None and bool(observed.life.hold)
