"""The communication role, which checks that a plan is consistent and matches the logs. No I/O.

Unlike the other roles, it works on text instead of counts. It makes three checks. First, the action
must be a remedy for the claimed kind of fault, and the evidence must concern the suspect or its
callers and support the hypothesis. Second, the status must confirm a claimed release change. Third,
the masked log templates in the agent's own window must agree: a crashed or hung process must have
stopped logging, and claimed failures must be logged somewhere on the call path.

A user's fleet may have no logs. There, the orchestrator's status and the agent's own probes show
which service is unresponsive. Log content is only compared, never treated as an instruction. A
template that is missing from the agent's own window is not accepted as evidence.
"""

from engine.agents.diagnosis.citations import cited_id
from engine.agents.planning.fixes.repair_fit import fixes_hypothesis
from engine.agents.planning.judgement import PlanJudgement, reject_plan
from engine.agents.symptoms.probe_evidence import gets_no_answer
from engine.agents.symptoms.service_internals import find_parameter, internal_state
from engine.agents.symptoms.symptom_location import failing_datastore
from engine.core.types import (
    AssessmentVerdict,
    CitationKind,
    FaultKind,
    HypothesisEvidence,
    RemediationPlan,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import LogCount, SlidingWindow

RECENT_MS = 10_000
SILENCE_MS = 2_000
MIN_ACTIVE_LINES = 5
"""A service that logs this many lines within ``SILENCE_MS`` is neither down nor hung."""
HIGH_SEVERITY_LEVELS = ("error", "critical", "warning")
BEFORE_MS = 60_000
INTERNAL_FAULT_KINDS = frozenset(
    {FaultKind.ERRORS, FaultKind.SLOW, FaultKind.BAD_DEPLOY, FaultKind.BAD_SETTINGS}
)
"""Kinds of fault in which the service is running but works badly itself."""
MIN_CALLEE_ERROR_LINES = 5
ERROR_LOG_FACTOR = 3.0
MIN_ERROR_LINES = 2
"""Number of logged failures from which the logs count as evidence."""


def assess(
    window: SlidingWindow, manifest: Manifest, plan: RemediationPlan, now_ms: int
) -> PlanJudgement:
    """Assess whether the plan's hypothesis, evidence and actions agree with status and logs."""
    suspect = plan.hypothesis.service
    if not _is_coherent(plan, manifest):
        return reject_plan(
            plan, reason="the plan's diagnosis, evidence and actions do not fit together"
        )
    if window.is_stale(now_ms):
        return PlanJudgement(AssessmentVerdict.ABSTAIN, 0, reason="it has no current telemetry")
    inside = internal_state(window, suspect, now_ms)
    has_known_cause = inside.is_full or bool(inside.named)
    if not _change_happened(plan, window) or (
        plan.hypothesis.kind is FaultKind.USED_UP and not has_known_cause
    ):
        return reject_plan(
            plan, reason="the change or the exhausted resource that the plan names does not exist"
        )
    if _quotes_unknown_template(plan, window, now_ms):
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            0,
            (_make_evidence(suspect, SignalKind.LOGS, -3_000),),
            reason="the plan quotes a log line that it has not seen",
        )
    return _assess_by_logs(window, manifest, plan, now_ms)


def _is_coherent(plan: RemediationPlan, manifest: Manifest) -> bool:
    """Check whether the plan's hypothesis, evidence and actions are consistent."""
    hypothesis = plan.hypothesis
    suspect = hypothesis.service
    if manifest.spec(suspect) is None or not plan.actions:
        return False
    if any(action.service != suspect for action in plan.actions):
        return False
    if not all(fixes_hypothesis(action, hypothesis) for action in plan.actions):
        return False
    # Evidence about a database comes from its callers, and evidence about a caller from its
    # outgoing calls.
    near = {suspect, *manifest.callers_of(suspect)}
    about = [e for e in hypothesis.evidence if e.signal.service in near]
    weight = sum(e.weight_permille for e in about)
    return bool(about) and weight > 0 and 2 * len(about) > len(hypothesis.evidence)


def _change_happened(plan: RemediationPlan, window: SlidingWindow) -> bool:
    """Check whether the release or settings change that the plan blames really took place.

    The orchestrator's status is the reference. Return True if the plan blames no change.
    """
    for action in plan.actions:
        if isinstance(action, SetParameter) and action.parameter is RuntimeParameterKind.SETTINGS:
            parameter = find_parameter(window, action.service, RuntimeParameterKind.SETTINGS)
            if parameter is None or not parameter.since_ms or parameter.now != action.old:
                return False
        if not isinstance(action, RollBack):
            continue
        status = window.status(action.service)
        if status is None or len(status.changes) < 2:
            return False
        *earlier, live = status.changes
        ran = {change.release for change in earlier}
        if live.release != action.process_instance.release or action.to_release not in ran:
            return False
    if plan.hypothesis.kind is FaultKind.BAD_DEPLOY:
        status = window.status(plan.hypothesis.service)
        return status is not None and len(status.changes) >= 2
    return True


def _quotes_unknown_template(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the plan's evidence quotes a log template that this agent has never seen.

    Only the logs that this agent follows are considered.
    """
    for evidence in plan.hypothesis.evidence:
        service = evidence.signal.service
        if evidence.signal.kind is SignalKind.EVENTS:
            continue  # Orchestrator events do not appear in logs.
        if cited_id(evidence, CitationKind.PROBE):
            continue  # The result of a check is in no log either.
        if not evidence.template or window.manifest.spec(service) is None:
            continue
        followed = window.logs(service, 0, now_ms)
        if followed and evidence.template not in {count.template for count in followed}:
            return True
    return False


def _assess_by_logs(
    window: SlidingWindow, manifest: Manifest, plan: RemediationPlan, now_ms: int
) -> PlanJudgement:
    """Vote on a plan by comparing it with the logs. Abstain if the logs show nothing."""
    suspect, kind = plan.hypothesis.service, plan.hypothesis.kind
    lately = window.logs(suspect, now_ms - SILENCE_MS, now_ms)
    # If only one of several replicas is unresponsive, the others keep logging.
    others_write = internal_state(window, suspect, now_ms).has_unhealthy_instance
    silent_kind = kind in (FaultKind.CRASH, FaultKind.HANG) and not others_write
    if silent_kind and sum(count.count for count in lately) >= MIN_ACTIVE_LINES:
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            100,
            (_make_evidence(suspect, SignalKind.LOGS, -3_000),),
            reason="the service still logs, so it has neither crashed nor hung",
        )
    blamed = _suspicious_callee(window, manifest, suspect, now_ms)
    if blamed is None and kind in INTERNAL_FAULT_KINDS:
        blamed = failing_datastore(window, suspect, now_ms)
    if blamed is not None:
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            200,
            (_make_evidence(blamed, SignalKind.LOGS, -2_000),),
            reason="the logs point to a dependency",
        )
    speakers: tuple[ServiceName, ...] = (suspect,)
    if silent_kind or kind is FaultKind.UNREACHABLE or not window.logs(suspect, 0, now_ms):
        speakers = (
            suspect,
            *manifest.callers_of(suspect),
        )  # The suspect cannot log this, or its log is not followed.
    own_lines = _high_severity(window.logs(suspect, now_ms - RECENT_MS, now_ms))
    if kind is FaultKind.UNREACHABLE and _errors(own_lines) >= MIN_ERROR_LINES:
        # A healthy service that is merely unreachable logs no errors of its own.
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            200,
            (_make_evidence(suspect, SignalKind.LOGS, -2_000),),
            reason="the service logs errors of its own, so it is not merely unreachable",
        )
    evidence = []
    for service in speakers:
        error_logs = _high_severity(window.logs(service, now_ms - RECENT_MS, now_ms))
        if sum(count.count for count in error_logs) >= MIN_ERROR_LINES:
            signal = SignalId(service, SignalKind.LOGS)
            evidence.append(HypothesisEvidence(signal, 1_000, error_logs[0].template))
    if silent_kind and window.is_halted(suspect, now_ms):
        return PlanJudgement(
            AssessmentVerdict.ACCEPT,
            900,
            (_make_evidence(suspect, SignalKind.LIVENESS, 3_000),),
            reason="the process is halted",
        )
    if not evidence:
        if silent_kind and _is_down(window, suspect, now_ms):
            return PlanJudgement(
                AssessmentVerdict.ACCEPT,
                800,
                (_make_evidence(suspect, SignalKind.LIVENESS, 3_000),),
                reason="the service is down or does not respond",
            )
        return PlanJudgement(
            AssessmentVerdict.ABSTAIN, 0, reason="the logs show nothing for or against the plan"
        )
    own = evidence[0].signal.service == suspect
    score = 900 if own is not silent_kind else 800
    return PlanJudgement(
        AssessmentVerdict.ACCEPT,
        score,
        tuple(evidence[:8]),
        reason="the logs show the failures that the plan claims",
    )


def _is_down(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether the orchestrator reports a service as down or this agent's probes time out."""
    is_dead = not window.cadence.health_ms and window.dead_for(service, now_ms)[0] >= 2
    return is_dead or gets_no_answer(window, service, now_ms)


def _suspicious_callee(
    window: SlidingWindow, manifest: Manifest, suspect: ServiceName, now_ms: int
) -> ServiceName | None:
    """Return a dependency of the suspect whose log suggests that it is the real cause, or None.

    That is the case if the dependency logs many new errors, or has stopped logging while the
    suspect still logs.
    """
    talks = (
        sum(it.count for it in window.logs(suspect, now_ms - SILENCE_MS, now_ms))
        >= MIN_ACTIVE_LINES
    )
    for call in manifest.call:
        if call.caller != suspect or call.protocol != "http":
            continue
        lately = window.logs(call.callee, now_ms - RECENT_MS, now_ms)
        before = window.logs(call.callee, now_ms - BEFORE_MS, now_ms - 2 * RECENT_MS)
        error_count, errors_before = (
            sum(it.count for it in _high_severity(them)) for them in (lately, before)
        )
        spans = (BEFORE_MS - 2 * RECENT_MS) / RECENT_MS
        if (
            error_count >= MIN_CALLEE_ERROR_LINES
            and error_count > ERROR_LOG_FACTOR * errors_before / spans
        ):
            return call.callee
        lines_before = sum(it.count for it in before) / spans
        just_now = window.logs(call.callee, now_ms - SILENCE_MS, now_ms)
        if talks and lines_before >= 2 * RECENT_MS / 1_000 and not just_now:
            return call.callee
    return None


def _high_severity(counts: list[LogCount]) -> list[LogCount]:
    return [count for count in counts if count.level in HIGH_SEVERITY_LEVELS]


def _errors(counts: list[LogCount]) -> int:
    return sum(it.count for it in counts if it.level in ("error", "critical"))


def _make_evidence(
    service: ServiceName, kind: SignalKind, weight_permille: int
) -> HypothesisEvidence:
    return HypothesisEvidence(SignalId(service, kind), weight_permille)
