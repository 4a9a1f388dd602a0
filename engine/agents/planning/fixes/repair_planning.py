"""The resolution role's vote: whether the preconditions of a plan for a process hold. No I/O."""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.diagnosis.service_facts import changed_ms
from engine.agents.planning.fixes.processes import (
    PROCESS_REMEDIES,
    actionable,
    adjustments_for,
    earlier_releases,
    has_own_symptoms,
    is_only_host_overload,
    process_remedy_for,
)
from engine.agents.planning.fixes.selection import first_plan
from engine.agents.planning.judgement import (
    PlanJudgement,
    reject_if_operator_needed,
    reject_plan,
    vote_by_readings,
)
from engine.agents.symptoms.orchestrator_findings import has_failing_replica
from engine.agents.symptoms.persistent_slowness import is_slow_but_working
from engine.agents.symptoms.routes import (
    degraded_callers,
    removable_replicas,
)
from engine.agents.symptoms.service_internals import internal_state
from engine.agents.symptoms.symptom_location import failing_datastore
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.catalogues import NEWEST, Catalogue
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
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
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.sliding_window import SlidingWindow

COUNTED_MS, REQUESTS_PER_OWN_FAILURE = 11_000, 10
"""The span of two scrapes of a service's own metrics, and the number of requests per failure below which the service itself counts as failing."""
STARTUP_CRASH_MS = 3_000
"""A release that crashes within this time has never worked."""
RESTART = "restart-service"
ROLL_BACK = "roll-back"


class _Readings(NamedTuple):
    window: SlidingWindow
    now_ms: int


def plan(
    hypotheses: Sequence[Hypothesis],
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
    not_after_ms: int,
    tried: frozenset[tuple[ServiceName, str]],
    catalogue: Catalogue = NEWEST,
) -> RemediationPlan | None:
    """Return a repair plan for the most probable hypothesis that has an untried fix, or None.

    ``tried`` holds the (service, action name) pairs of earlier attempts, and ``catalogue`` the
    permitted actions. Return None while the agent's telemetry is out of date, because the current
    process instance is then unknown. Also return None while actions on the target are suppressed.
    """
    view = _Readings(window, now_ms)
    found = first_plan(
        PROCESS_REMEDIES, actionable(hypotheses, view), view, manifest, catalogue, tried
    )
    return None if found is None else replace(found, not_after_ms=not_after_ms)


def assess(
    window: SlidingWindow, manifest: Manifest, plan: RemediationPlan, now_ms: int
) -> PlanJudgement:
    """Assess whether all preconditions of a plan hold in this agent's view of the fleet.

    A plan is rejected if the catalogue forbids it, if it targets an outdated process instance or a
    release that never ran, or if the status contradicts its claim that a service is up or down.
    """
    if action_catalogue.plan_rejection_reason(plan, manifest):
        return reject_plan(plan, reason="the catalogue of actions does not permit the plan")
    if window.is_stale(now_ms):
        return PlanJudgement(AssessmentVerdict.ABSTAIN, 0, reason="it has no current telemetry")
    if not has_own_symptoms(plan.hypothesis, window):
        return reject_plan(plan, 50, reason="the target shows no symptom of its own")
    rejection = reject_if_operator_needed(window, plan, now_ms)
    if rejection is not None:
        return rejection
    for action in plan.actions:
        remedy = process_remedy_for(action) or PROCESS_REMEDIES[0]
        verdict = remedy.assess(action, plan.hypothesis, _Readings(window, now_ms))
        if verdict is not AssessmentVerdict.ACCEPT:
            return vote_by_readings(verdict, plan, remedy.requirement, action.service)
    if _contradicts_internal_state(plan, window, now_ms):
        return reject_plan(
            plan, 50, reason="the target's locks, load or recent changes contradict the plan"
        )
    if _contradicts_liveness(plan.hypothesis, window, now_ms) or is_only_host_overload(
        plan, window, manifest, now_ms
    ):
        signal = SignalId(plan.hypothesis.service, SignalKind.LIVENESS)
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            50,
            (HypothesisEvidence(signal, -4_000),),
            reason="the state of the process contradicts the diagnosis",
        )
    signals = [
        *(
            SignalId(it.service, SignalKind.RELEASE)
            for it in plan.actions
            if isinstance(it, RollBack)
        ),
        SignalId(plan.hypothesis.service, SignalKind.LIVENESS),
    ]
    return PlanJudgement(
        AssessmentVerdict.ACCEPT,
        900,
        tuple(HypothesisEvidence(it, 2_000) for it in signals),
        reason="the target is current, and its state fits the diagnosis",
    )


def is_outdated(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the current status shows that the target of ``plan`` has changed or gone."""
    return any(
        (process_remedy_for(it) or PROCESS_REMEDIES[0]).is_outdated(it, window, now_ms)
        for it in plan.actions
    )


def _contradicts_internal_state(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether what is known of the service's locks, load and resources contradicts the plan."""
    service = plan.hypothesis.service
    inside, status = internal_state(window, service, now_ms), window.status(service)
    parameter_change = [it for it in plan.actions if isinstance(it, SetParameter)]
    if any(it.parameter is RuntimeParameterKind.ROUTE for it in parameter_change):
        degraded = degraded_callers(window, service, now_ms)
        served = window.served(service, now_ms - COUNTED_MS)
        fails = served is not None and REQUESTS_PER_OWN_FAILURE * served[1] > served[0]
        if inside.waiting or inside.is_full or fails:
            return True  # The service is reachable and has a fault of its own.
        return any(
            it.parameter is RuntimeParameterKind.ROUTE and it.about not in degraded
            for it in parameter_change
        )
    match plan.hypothesis.kind:
        case FaultKind.CRASH:
            # A release that crashes at startup would crash again after a restart.
            lived_ms = _lived_ms(window, service, now_ms)
            only_starts = all(isinstance(it, RestartService) for it in plan.actions)
            can_go_back = status is not None and bool(earlier_releases(status))
            return (
                only_starts and can_go_back and lived_ms is not None and lived_ms < STARTUP_CRASH_MS
            )
        case FaultKind.LOCKED:
            return not inside.waiting
        case FaultKind.USED_UP:
            by_start = any(isinstance(it, RestartService) for it in plan.actions)
            is_cache = status is not None and any(it.is_full for it in status.parameters)
            return by_start if is_cache else not (inside.is_full or inside.named)
        case FaultKind.OVERLOADED:
            return not inside.load_factor
        case FaultKind.BAD_DEPLOY:
            return failing_datastore(window, service, now_ms) is not None
        case FaultKind.BAD_SETTINGS:
            return inside.settings_ms is None
        case FaultKind.ERRORS | FaultKind.SLOW:
            # A restart would not help if there is a recent change to revert.
            is_new = (
                changed_ms(window, service, now_ms) is not None or inside.settings_ms is not None
            )
            goes_back = status is not None and (
                earlier_releases(status) or adjustments_for(status, RuntimeParameterKind.SETTINGS)
            )
            has_known_cause = inside.waiting or inside.is_full or inside.is_cut_off
            has_known_cause = (
                has_known_cause or failing_datastore(window, service, now_ms) is not None
            )
            lacks_time = is_slow_but_working(window, service, now_ms)
            only_starts = all(isinstance(it, RestartService) for it in plan.actions)
            return only_starts and bool(has_known_cause or lacks_time or (is_new and goes_back))
        case _:
            return False


def _lived_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """Return how long a recent release ran before the service went down.

    Return None if the service is up or has no recent release.
    """
    gone, for_ms = window.dead_for(service, now_ms)
    released_ms = changed_ms(window, service, now_ms)
    return now_ms - for_ms - released_ms if gone and released_ms is not None else None


def _contradicts_liveness(hypothesis: Hypothesis, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the status and health checks contradict the hypothesis."""
    gone = window.dead_for(hypothesis.service, now_ms)[0] >= 1
    answers = window.answers(hypothesis.service, now_ms - 3_500, now_ms)
    is_healthy = len(answers) >= 2 and all(
        answer is HealthCheckResult.HEALTHY for answer in answers
    )
    if not window.cadence.health_ms:
        # A user's fleet is probed rarely, so a single success is enough.
        is_healthy = bool(answers) and window.has_passed_health_check(
            hypothesis.service, now_ms - 3_500
        )
    if hypothesis.kind is FaultKind.HANG and window.is_halted(hypothesis.service, now_ms):
        return gone  # The kernel still accepts connections for a suspended process.
    status = window.status(hypothesis.service)
    is_partial = has_failing_replica(window, hypothesis.service, now_ms) or (
        status is not None and bool(removable_replicas(status))
    )
    if hypothesis.kind is FaultKind.HANG and is_partial:
        return gone  # The replica that responds to this agent is not the one that hangs.
    match hypothesis.kind:
        case FaultKind.CRASH:
            # A process that is up but refuses connections is half started, which counts as a crash.
            return not gone and (is_healthy or not answers)
        case FaultKind.HANG:
            return gone or is_healthy or is_slow_but_working(window, hypothesis.service, now_ms)
        case FaultKind.ERRORS | FaultKind.SLOW | FaultKind.LEAK:
            return gone
        case _:
            return False
