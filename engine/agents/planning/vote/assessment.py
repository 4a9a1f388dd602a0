"""An agent's vote on a repair plan: checks common to all agents, then those of its role. No I/O."""

from engine.agents.diagnosis.direct_causes import DirectCause
from engine.agents.diagnosis.hypotheses import hypotheses_of
from engine.agents.diagnosis.model import Decision
from engine.agents.diagnosis.service_ranking import Diagnosis
from engine.agents.planning.detect import detection
from engine.agents.planning.fixes import planning as guarded
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.fixes.changes import justifies_rollback
from engine.agents.planning.fixes.harm import awaits_start_test
from engine.agents.planning.fixes.own_reading import unconfirmed_target
from engine.agents.planning.fixes.plan_doubts import ignores_doubt
from engine.agents.planning.fixes.plan_limits import is_futile, rests_on_few_clients
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.planning.fixes.repair_fit import is_remedy_for
from engine.agents.planning.judgement import PlanJudgement, reject_if_operator_needed
from engine.agents.planning.vote import communication, diagnosis_role, prediction
from engine.agents.planning.vote.firsthand import is_relayed_only
from engine.agents.symptoms.data_loss import loses_unsaved_data
from engine.agents.symptoms.delayed_sources import lacks_reason_to_restart
from engine.agents.symptoms.full_databases import restarts_full_database
from engine.agents.symptoms.suppression import is_plan_blocked
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.core.types import AgentRole, AssessmentVerdict, Policy, RemediationPlan, RestartService
from engine.observe.telemetry.sliding_window import SlidingWindow


def assess_plan(
    role: AgentRole,
    plan: RemediationPlan,
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
    cause: DirectCause | None = None,
    decision: Decision | None = None,
) -> PlanJudgement:
    """Return an agent's vote on a repair plan, based on its role and its recent telemetry.

    ``cause`` is the finding that explains the incident, if this agent knows one, and ``decision`` is
    the agent's whole diagnosis.
    """
    view = IncidentView(incident, state_machine, window, cause, now_ms, decision)
    if not has_valid_expiry(plan, state_machine, now_ms, incident):
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            0,
            reason="the plan has expired, or would stay valid for longer than the policy allows",
        )
    if not plan.approval_reasons and awaits_start_test(plan, window, now_ms):
        reason = "it has no current test of the service's start"
        return PlanJudgement(AssessmentVerdict.ABSTAIN, 0, reason=reason)
    if ignores_doubt(plan, view):
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            0,
            reason="the fault may lie outside the target, and the plan does not ask for approval",
        )
    if reason := unconfirmed_target(plan, window, now_ms):
        return PlanJudgement(AssessmentVerdict.ABSTAIN, 0, reason=reason)
    if guarded.is_guarded(plan):
        judgement = guarded.assess(plan, view)
        return _unless_relayed(judgement, plan, state_machine, window, now_ms, incident)
    if is_futile(plan, cause) or any(
        restarts_full_database(it, window, now_ms) for it in plan.actions
    ):
        return PlanJudgement(
            AssessmentVerdict.REJECT, 0, reason="a finding shows that the plan cannot help"
        )
    restarted = (it.service for it in plan.actions if isinstance(it, RestartService))
    if any(lacks_reason_to_restart(window, it, now_ms) for it in restarted):
        return PlanJudgement(
            AssessmentVerdict.ABSTAIN, 0, reason="an alarm or a metric is no reason for a restart"
        )
    rejection = reject_if_operator_needed(window, plan, now_ms)
    if rejection is not None:
        return rejection
    if is_plan_blocked(window, plan, now_ms):
        # Abstain, because agents learn at different times that an orchestrator has given up.
        return PlanJudgement(
            AssessmentVerdict.ABSTAIN,
            0,
            reason="the target is starting, is being deployed or is being restarted by its orchestrator",
        )
    if justifies_rollback(plan, view):
        # The verdict replaces each role's own signs of a bad release, which miss a single route.
        role = AgentRole.RESOLUTION
    judgement = _by_role(role, plan, view)
    # These roles abstain for want of call counts or log lines, which a check makes unnecessary.
    is_uninformed = role in (AgentRole.PREDICTION, AgentRole.COMMUNICATION) and not window.is_stale(
        now_ms
    )
    if (
        is_uninformed
        and judgement.verdict is AssessmentVerdict.ABSTAIN
        and _fixes_confirmed(plan, cause)
    ):
        judgement = PlanJudgement(
            AssessmentVerdict.ACCEPT,
            900,
            plan.hypothesis.evidence[:1],
            reason="a check has confirmed the fault that the plan fixes",
        )
    return _unless_relayed(judgement, plan, state_machine, window, now_ms, incident)


def _unless_relayed(
    judgement: PlanJudgement,
    plan: RemediationPlan,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
    incident: IncidentLifecycleState,
) -> PlanJudgement:
    """Turn an acceptance that rests on second-hand evidence into an abstention."""
    if judgement.verdict is AssessmentVerdict.ACCEPT and rests_on_relayed(
        plan, state_machine, window, now_ms, incident
    ):
        return PlanJudgement(
            AssessmentVerdict.ABSTAIN,
            0,
            reason="its evidence is too weak or indirect for a fix without approval",
        )
    return judgement


def _fixes_confirmed(plan: RemediationPlan, cause: DirectCause | None) -> bool:
    """Check whether ``plan`` is a remedy for the fault that a check has confirmed."""
    return (
        cause is not None
        and cause.is_confirmed
        and all(
            it.service == cause.service and is_remedy_for(it, cause.finding.check.fault)
            for it in plan.actions
        )
    )


def _by_role(role: AgentRole, plan: RemediationPlan, view: IncidentView) -> PlanJudgement:
    """Assess the plan with the checks specific to ``role``. Each of the five roles has its own."""
    if role is AgentRole.DIAGNOSIS:
        own = Diagnosis(hypotheses_of(view.diagnosis(is_ranked=True)))
        return diagnosis_role.assess_against(own, view.window, plan, view.now_ms)
    assess = {
        AgentRole.DETECTION: detection.assess,
        AgentRole.PREDICTION: prediction.assess,
        AgentRole.RESOLUTION: repair_planning.assess,
        AgentRole.COMMUNICATION: communication.assess,
    }[role]
    return assess(view.window, view.state_machine.manifest, plan, view.now_ms)


def rests_on_relayed(
    plan: RemediationPlan,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
    incident: IncidentLifecycleState | None = None,
) -> bool:
    """Check whether a plan would run without approval although its evidence is second-hand.

    Evidence is second-hand if this agent has it only from the relay that copies telemetry to all agents,
    or only from the requests of a few clients in an access log. The restart of a running Redis with
    unsaved data is treated alike, so that it is never automatic.
    """
    if state_machine.mode(plan, incident) is not Policy.AUTO:
        return False
    if is_relayed_only(window, plan.reached, now_ms) or loses_unsaved_data(plan, window):
        return True
    # A guarded action also needs a reading of its target, which no client can produce.
    return not guarded.is_guarded(plan) and rests_on_few_clients(window, plan, now_ms)


def plan_ttl_ms(
    plan: RemediationPlan,
    state_machine: IncidentStateMachine,
    incident: IncidentLifecycleState | None = None,
) -> int:
    """Return the maximum lifetime of a plan, which is longer if the plan needs approval."""
    return state_machine.rules.plan_ttl.of(state_machine.mode(plan, incident))


def has_valid_expiry(
    plan: RemediationPlan,
    state_machine: IncidentStateMachine,
    now_ms: int,
    incident: IncidentLifecycleState | None = None,
) -> bool:
    """Check whether a plan has not expired and expires within the lifetime that policy allows."""
    return now_ms < plan.not_after_ms <= now_ms + plan_ttl_ms(plan, state_machine, incident)
