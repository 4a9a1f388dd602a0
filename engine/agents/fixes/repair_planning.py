"""The resolution role, which chooses a fix and checks the preconditions of plans. No I/O.

There are only a few, typed remedies. A crashed or hung service is restarted, and a bad release is
rolled back. Unexplained failures lead to a rollback after a recent release, and otherwise to a
restart. Bad settings are reverted, a blocking session is ended, a full cache is enlarged, and an
overload is shed. A caller that cannot reach a healthy service switches to the alternate route. More
traffic gets more replicas, and an unresponsive replica is taken out of rotation.

The targeted process instance, value or session and its previous state come only from the
orchestrator's status in this agent's window, never from a log, a label or another agent. An action
is not repeated within an incident. Latency is not acted on while the whole machine is overloaded.
"""

from collections.abc import Sequence

from engine.agents.detect import detection
from engine.agents.judgement import PlanJudgement, reject_if_operator_needed, reject_plan
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.catalogues import NEWEST, Catalogue
from engine.consensus.cluster.fleet_manifest import Manifest, ServiceStatus
from engine.core.types import (
    AssessmentVerdict,
    EndSession,
    FaultKind,
    FlushCache,
    Hypothesis,
    HypothesisEvidence,
    RemediationPlan,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    SignalId,
    SignalKind,
)
from engine.diagnosis.service_facts import changed_ms
from engine.symptoms.change_suspects import allows_rollback
from engine.symptoms.full_databases import restarts_full_database
from engine.symptoms.orchestrator_findings import has_failing_replica
from engine.symptoms.persistent_slowness import is_slow_but_working
from engine.symptoms.routes import (
    degraded_callers,
    has_retrying_caller,
    removable_replicas,
    reroute_actions,
)
from engine.symptoms.service_internals import internal_state
from engine.symptoms.suppression import action_block_reason
from engine.symptoms.symptom_location import failing_datastore
from engine.telemetry.samples import HealthCheckResult
from engine.telemetry.sliding_window import SlidingWindow

SHED_S = 10
"""Duration of load shedding, which is enough for a service to catch up."""
SCALED_S = 20
"""Minimum lifetime of an added replica. After that it is removed once it is not needed."""
COUNTED_MS, REQUESTS_PER_OWN_FAILURE = 11_000, 10
"""The span of two scrapes of a service's own metrics, and the number of requests per failure below which the service itself counts as failing."""
STARTUP_CRASH_MS = 3_000
"""A release that crashes within this time has never worked."""
MIN_PERMILLE = 100
"""A less probable hypothesis does not justify any action."""
RESTART = "restart-service"
ROLL_BACK = "roll-back"
UNHEALTHY_KINDS = frozenset({FaultKind.CRASH, FaultKind.HANG, FaultKind.ERRORS, FaultKind.SLOW})
"""Kinds of fault that lead to a restart and show in the service's responses."""
DIRECT_SIGNAL_KINDS = frozenset(
    {
        SignalKind.ERRORS,
        SignalKind.LATENCY,
        SignalKind.LIVENESS,
        SignalKind.RESTARTS,
        SignalKind.EVENTS,
        SignalKind.ALERT,
    }
)
"""Signals that show a service's own health. Its logs and resource use also change when other services fail."""
LATENCY_LIKE_KINDS = frozenset({FaultKind.HANG, FaultKind.SLOW, FaultKind.ERRORS})
"""Kinds of fault that mere slowness can mimic. The others have evidence that does not depend on timing."""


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
    if window.is_stale(now_ms):
        return None
    for hypothesis in sorted(hypotheses, key=lambda h: -h.probability_permille):
        if hypothesis.probability_permille < MIN_PERMILLE:
            break
        status = window.status(hypothesis.service)
        if manifest.spec(hypothesis.service) is None or status is None:
            continue
        if not window.knows_status(hypothesis.service, now_ms):
            continue
        if not has_own_symptoms(hypothesis, window):
            continue
        for action in _remedies(hypothesis, status, window, manifest, now_ms):
            if (hypothesis.service, action_catalogue.tag_of(action)) in tried:
                continue
            proposed = action_catalogue.plan(
                (action,), hypothesis, manifest, not_after_ms, catalogue
            )
            if action_catalogue.plan_rejection_reason(proposed, manifest, catalogue):
                continue
            if action_block_reason(window, action, now_ms) or restarts_full_database(
                action, window, now_ms
            ):
                return None  # Do not restart another service instead.
            if not _is_only_host_overload(proposed, window, manifest, now_ms):
                return proposed
    return None


def has_own_symptoms(hypothesis: Hypothesis, window: SlidingWindow) -> bool:
    """Check whether the evidence shows that the suspected service itself is failing.

    On a user's fleet, user impact may be the only symptom. A service is not restarted merely
    because it logs more or uses less CPU at that time.
    """
    if window.awaits_all or hypothesis.kind not in UNHEALTHY_KINDS:
        return True
    signals = [it.signal for it in hypothesis.evidence]
    return any(it.kind in DIRECT_SIGNAL_KINDS or it.caller for it in signals)


def assess(
    window: SlidingWindow, manifest: Manifest, plan: RemediationPlan, now_ms: int
) -> PlanJudgement:
    """Assess whether all preconditions of a plan hold in this agent's view of the fleet.

    A plan is rejected if the catalogue forbids it, if it targets an outdated process instance or a
    release that never ran, or if the status contradicts its claim that a service is up or down.
    """
    if action_catalogue.plan_rejection_reason(plan, manifest):
        return reject_plan(plan)
    if window.is_stale(now_ms):
        return PlanJudgement(AssessmentVerdict.ABSTAIN, 0)
    if not has_own_symptoms(plan.hypothesis, window):
        return reject_plan(plan, 50)
    told = reject_if_operator_needed(window, plan, now_ms)
    if told is not None:
        return told
    for action in plan.actions:
        status = window.status(action.service)
        if status is None or status.generation is None:
            return PlanJudgement(AssessmentVerdict.ABSTAIN, 0)
        if not window.knows_status(action.service, now_ms):
            return PlanJudgement(AssessmentVerdict.ABSTAIN, 0)
        if not _is_current(action, status):
            return reject_plan(plan, service=action.service)
        if isinstance(action, RollBack) and not (
            action.to_release in _earlier_releases(status)
            and _may_roll_back(window, action.service, plan.hypothesis)
        ):
            return reject_plan(plan, service=action.service)
    if _contradicts_internal_state(plan, window, now_ms):
        return reject_plan(plan, 50)
    if _contradicts_liveness(plan.hypothesis, window, now_ms) or _is_only_host_overload(
        plan, window, manifest, now_ms
    ):
        signal = SignalId(plan.hypothesis.service, SignalKind.LIVENESS)
        return PlanJudgement(AssessmentVerdict.REJECT, 50, (HypothesisEvidence(signal, -4_000),))
    signals = [
        *(
            SignalId(it.service, SignalKind.RELEASE)
            for it in plan.actions
            if isinstance(it, RollBack)
        ),
        SignalId(plan.hypothesis.service, SignalKind.LIVENESS),
    ]
    return PlanJudgement(
        AssessmentVerdict.ACCEPT, 900, tuple(HypothesisEvidence(it, 2_000) for it in signals)
    )


def _is_only_host_overload(
    plan: RemediationPlan, window: SlidingWindow, manifest: Manifest, now_ms: int
) -> bool:
    """Check whether a plan's only evidence is latency while the machine is short of CPU."""
    return (
        plan.hypothesis.kind in LATENCY_LIKE_KINDS
        and window.own_time.is_short(now_ms)
        and detection.assess(window, manifest, plan, now_ms).verdict is AssessmentVerdict.REJECT
    )


def _remedies(
    hypothesis: Hypothesis,
    status: ServiceStatus,
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
) -> list[Repair]:
    """Return the possible fixes for a hypothesis, best first."""
    if status.generation is None:
        return []
    service = hypothesis.service
    restart = RestartService(hypothesis.service, status.generation)
    back = rollback_actions(status, manifest) if _may_roll_back(window, service, hypothesis) else []
    changed = changed_ms(window, hypothesis.service, now_ms) is not None
    match hypothesis.kind:
        case FaultKind.CRASH | FaultKind.HANG:
            ill = removable_replicas(status)
            spared = [
                SetParameter(service, it.knob, it.now, it.may_be[0], it.about) for it in ill[:1]
            ]
            return [*spared, restart]
        case FaultKind.BAD_DEPLOY:
            return back
        case FaultKind.LEAK:
            # A restart frees the leaked resource but does not stop the leak, so try a rollback
            # first.
            return [*back, restart]
        case FaultKind.ERRORS | FaultKind.SLOW:
            if internal_state(window, service, now_ms).is_cut_off:
                return reroute_actions(
                    window, service, now_ms
                )  # Both ends of the link are healthy.
            return [*back, restart] if changed else [restart]
        case FaultKind.BAD_SETTINGS:
            return _adjustments_for(status, RuntimeParameterKind.SETTINGS)
        case FaultKind.LOCKED:
            waited_for = [it for it in status.blockers if it.waiting]
            longest = sorted(waited_for, key=lambda it: (-it.waiting, it.since_ms))
            return [EndSession(service, it.session, it.started_ms) for it in longest[:1]]
        case FaultKind.USED_UP:
            of_run: list[Repair] = [*back, restart] if changed else [restart]
            # The demo shop's stores are never restarted for this.
            is_told = window.awaits_all and _is_store(service, manifest)
            return _remedies_for_exhaustion(status, [] if is_told else of_run)
        case FaultKind.OVERLOADED:
            more = _adjustments_for(status, RuntimeParameterKind.REPLICAS, lapses_s=SCALED_S)
            less = [
                *_adjustments_for(status, RuntimeParameterKind.ADMITTED, lapses_s=SHED_S),
                *_adjustments_for(status, RuntimeParameterKind.RETRIES),
            ]
            # A retry storm calls for fewer requests rather than more replicas.
            return [*less, *more] if has_retrying_caller(window, service) else [*more, *less]
        case FaultKind.UNREACHABLE:
            return reroute_actions(window, service, now_ms)
        case _:
            # No supported action helps, and a restart may make things worse.
            return []


def _may_roll_back(window: SlidingWindow, service: ServiceName, hypothesis: Hypothesis) -> bool:
    """Check whether ``RollBack`` may act. Only in the demo shop does a predicted leak need no verdict."""
    is_demo_leak = window.awaits_all and hypothesis.kind is FaultKind.LEAK
    return is_demo_leak or allows_rollback(window, service)


def _is_store(service: ServiceName, manifest: Manifest) -> bool:
    spec = manifest.spec(service)
    return spec is not None and spec.stateful


def _remedies_for_exhaustion(status: ServiceStatus, of_run: list[Repair]) -> list[Repair]:
    """Return the fixes for an exhausted resource: end a session, or enlarge a cache.

    If neither a session nor a cache is responsible, return the given actions that replace the
    process (``of_run``).
    """
    holders = [it for it in status.blockers if not it.waiting]
    if holders:
        return [EndSession(status.name, it.session, it.started_ms) for it in holders[:1]]
    if status.generation is None or not any(it.is_full for it in status.dials):
        return of_run  # The log is checked earlier, and a resource that only an operator can free is escalated.
    return _adjustments_for(status, RuntimeParameterKind.CACHE_MB)


def _adjustments_for(
    status: ServiceStatus, knob: RuntimeParameterKind, lapses_s: int = 0
) -> list[Repair]:
    """Return actions that set each runtime parameter of the given kind to its best allowed value."""
    return [
        SetParameter(status.name, knob, dial.now, dial.may_be[0], dial.about, lapses_s)
        for dial in status.dials
        if dial.knob is knob and dial.may_be
    ]


def rollback_actions(status: ServiceStatus, manifest: Manifest) -> list[Repair]:
    """Return a rollback to the previous release, if there is one."""
    spec, earlier = manifest.spec(status.name), _earlier_releases(status)
    if status.generation is None or spec is None or spec.kind != "http" or not earlier:
        return []
    return [RollBack(status.name, status.generation, earlier[-1])]


def _earlier_releases(status: ServiceStatus) -> list[str]:
    """Return the releases that a rollback may target, oldest first.

    These are the releases from before the current one was first deployed. A bad release that was
    already rolled back is therefore left out.
    """
    ran = [change.release for change in status.changes]
    return ran[: ran.index(ran[-1])] if ran else []


def is_outdated(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the current status shows that the target of ``plan`` has changed or gone."""
    return any(
        status is not None
        and window.knows_status(action.service, now_ms)
        and not _is_current(action, status)
        for action in plan.actions
        for status in (window.status(action.service),)
    )


def _is_current(action: Repair, status: ServiceStatus) -> bool:
    match action:
        case RestartService() | RollBack():
            return action.generation == status.generation
        case FlushCache():
            return action.generation == status.generation
        case SetParameter(knob=knob, old=old, new=new, about=about):
            dial = status.dial(knob, about)
            return dial is not None and dial.now == old and new in dial.may_be
        case EndSession(session=session, started_ms=started_ms):
            return (session, started_ms) in [(it.session, it.started_ms) for it in status.blockers]
        case _:
            return False


def _contradicts_internal_state(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether what is known of the service's locks, load and resources contradicts the plan."""
    service = plan.hypothesis.service
    inside, status = internal_state(window, service, now_ms), window.status(service)
    turned = [it for it in plan.actions if isinstance(it, SetParameter)]
    if any(it.knob is RuntimeParameterKind.ROUTE for it in turned):
        ill = degraded_callers(window, service, now_ms)
        served = window.served(service, now_ms - COUNTED_MS)
        fails = served is not None and REQUESTS_PER_OWN_FAILURE * served[1] > served[0]
        if inside.waiting or inside.is_full or fails:
            return True  # The service is reachable and has a fault of its own.
        return any(it.knob is RuntimeParameterKind.ROUTE and it.about not in ill for it in turned)
    match plan.hypothesis.kind:
        case FaultKind.CRASH:
            # A release that crashes at startup would crash again after a restart.
            lived_ms = _lived_ms(window, service, now_ms)
            only_starts = all(isinstance(it, RestartService) for it in plan.actions)
            can_go_back = status is not None and bool(_earlier_releases(status))
            return (
                only_starts and can_go_back and lived_ms is not None and lived_ms < STARTUP_CRASH_MS
            )
        case FaultKind.LOCKED:
            return not inside.waiting
        case FaultKind.USED_UP:
            by_start = any(isinstance(it, RestartService) for it in plan.actions)
            is_cache = status is not None and any(it.is_full for it in status.dials)
            return by_start if is_cache else not (inside.is_full or inside.named)
        case FaultKind.OVERLOADED:
            return not inside.asked_times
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
                _earlier_releases(status) or _adjustments_for(status, RuntimeParameterKind.SETTINGS)
            )
            told = inside.waiting or inside.is_full or inside.is_cut_off
            told = told or failing_datastore(window, service, now_ms) is not None
            lacks_time = is_slow_but_working(window, service, now_ms)
            only_starts = all(isinstance(it, RestartService) for it in plan.actions)
            return only_starts and bool(told or lacks_time or (is_new and goes_back))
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
    well = len(answers) >= 2 and all(answer is HealthCheckResult.WELL for answer in answers)
    if not window.awaits_all:
        # A user's fleet is probed rarely, so a single success is enough.
        well = bool(answers) and window.is_answered_well(hypothesis.service, now_ms - 3_500)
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
            return not gone and (well or not answers)
        case FaultKind.HANG:
            return gone or well or is_slow_but_working(window, hypothesis.service, now_ms)
        case FaultKind.ERRORS | FaultKind.SLOW | FaultKind.LEAK:
            return gone
        case _:
            return False
