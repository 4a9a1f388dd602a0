"""Describes ledger operations as text for timelines and the ledger view. No I/O.

The text is built only from the operations' typed fields.
"""

from collections.abc import Iterable

from engine.consensus.cluster.policy import decode_rules
from engine.consensus.state_machine.incident_history import incident_in
from engine.core.codec import Malformed
from engine.core.types import (
    AgentKeyReplaced,
    Anomaly,
    AssessmentVerdict,
    AttemptApproved,
    AutomationFrozen,
    AutomationUnfrozen,
    CertificateSigned,
    EndSession,
    EquivocationProven,
    FlushCache,
    ForecastWarning,
    Hypothesis,
    HypothesisEvidence,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentRecovered,
    IncidentTakenOver,
    IncidentWorsened,
    InstanceId,
    NoteAdded,
    Operation,
    OutcomeKind,
    PlanApproved,
    PlanAssessed,
    PlanProposed,
    PlanRejected,
    PlanRequested,
    PolicyChanged,
    RedeployRelease,
    RemediationPlan,
    Repair,
    RestartService,
    RevertChange,
    RollBack,
    RuntimeParameterKind,
    SetParameter,
    SignalId,
    SignalKind,
    SloProbeReported,
    StepExecuted,
    StepTimedOut,
    UndoRequested,
    UndoStepExecuted,
)
from engine.observe.changes.model import SHORT_ID_CHARS
from engine.observe.changes.verdicts.blame import cited_change
from engine.outputs.summary.phrases import describe_action
from engine.reports.incidents.views.later_text import (
    describe_later,
    fault_in_words,
    format_utc_time,
    short_change_id,
)

MAX_NAMED = 2
"""Maximum number of anomalies, hypotheses or reasons that are listed. The rest are only counted."""
MAX_PID = 1 << 22
"""The largest process ID on Linux."""
_OUTCOMES = {
    OutcomeKind.DONE: "done",
    OutcomeKind.NOT_DONE: "not done",
    OutcomeKind.UNKNOWN: "outcome unknown",
}

_USED_RESOURCES = {
    SignalKind.FILES: "file descriptor",
    SignalKind.MEMORY: "memory",
    SignalKind.DISK: "disk",
    SignalKind.POOL: "connection pool",
    SignalKind.QUOTA: "quota",
    SignalKind.CPU: "CPU",
}


def describe(operation: Operation) -> str:  # noqa: C901 -- one line an operation
    """Describe a ledger operation in one line, without its author or its type name."""
    match operation:
        case IncidentOpened() | IncidentCorroborated():
            return _listed([anomaly_in_words(anomaly) for anomaly in operation.anomalies])
        case IncidentDiagnosed():
            return _diagnosis_in_words(operation)
        case ForecastWarning():
            at = format_utc_time(operation.crosses_at_ms)
            span = f"{format_utc_time(operation.earliest_ms)} to {format_utc_time(operation.latest_ms)}"
            return f"{usage_in_words(operation.signal)} would reach its limit at {at} UTC ({span})"
        case PlanProposed():
            return plan_in_words(operation.plan)
        case PlanRequested():
            return f"requests: {plan_in_words(operation.plan)}"
        case PlanAssessed():
            return _assessment_in_words(operation)
        case PlanApproved() | PlanRejected() | UndoRequested():
            return f"plan {operation.plan.hex()[:12]}, as of version {operation.version}"
        case AttemptApproved():
            return f"plan {operation.plan.hex()[:12]}{_attempt(operation.attempt)}"
        case AutomationFrozen():
            return "all automation is frozen"
        case AutomationUnfrozen():
            return "automation is unfrozen"
        case IncidentTakenOver():
            return "the agents only observe from now on"
        case NoteAdded():
            return operation.text
        case CertificateSigned():
            return f"signs certificate {operation.body.hex()[:12]}"
        case SloProbeReported():
            colour = "green" if operation.green else "red"
            return f"{operation.subject} {colour} for {operation.held_ms / 1000:.0f} s"
        case StepExecuted():
            run = (
                f", now {describe_process_instance(operation.process_instance)}"
                if operation.process_instance
                else ""
            )
            return f"step {operation.step + 1} {_OUTCOMES[operation.outcome]}{run}"
        case UndoStepExecuted():
            return f"undo of step {operation.step + 1} {_OUTCOMES[operation.outcome]}"
        case IncidentWorsened():
            return f"the telemetry is worse than before{_attempt(operation.attempt)}"
        case IncidentRecovered():
            return f"the telemetry is back to normal{_attempt(operation.attempt)}"
        case StepTimedOut():
            return f"{operation.step} timed out{_attempt(operation.attempt)}"
        case EquivocationProven():
            return f"{operation.culprit}: {operation.kind}"
        case AgentKeyReplaced():
            return f"a new key for {operation.agent}, from the next epoch on"
        case PolicyChanged():
            return f"{_policy_in_words(operation)}, from the next epoch on"
        case _:
            return describe_later(operation)


def describe_process_instance(process_instance: InstanceId) -> str:
    """Describe a process instance as ``pid 4104``, or as ``instance 5a3c09`` for a container, pod or task."""
    pid = process_instance.pid
    return f"pid {pid}" if pid <= MAX_PID else "instance " + f"{pid:x}"[:6]


def _policy_in_words(configured: PolicyChanged) -> str:
    try:
        return f"policy {decode_rules(configured.rules).in_words()}"
    except Malformed as error:
        return f"invalid policy ({error})"


def action_in_words(action: Repair) -> str:
    """Describe an action, as in ``restart payments (pid 4104, release 1.0.0)``."""
    match action:
        case RestartService(service, process_instance):
            release = f", release {process_instance.release}" if process_instance.release else ""
            return f"restart {service} ({describe_process_instance(process_instance)}{release})"
        case RollBack(service, process_instance, to_release):
            return f"roll {service} back from {process_instance.release} to {to_release}"
        case RedeployRelease(service, to_release):
            return f"deploy {service} {to_release}"
        case SetParameter(service, RuntimeParameterKind.ROUTE, _, new, about):
            return f"route {about} to {service} over the {new} route"
        case SetParameter(service, RuntimeParameterKind.REPLICAS, old, new):
            needed = ", for as long as needed" if action.lapses_s else ""
            return f"scale {service} from {old} to {new} replicas{needed}"
        case SetParameter(service, RuntimeParameterKind.INSTANCE, _, new, about):
            verb = "take" if new == "out" else "put"
            return (
                f"{verb} instance {about} of {service} "
                f"{'out of' if new == 'out' else 'back into'} rotation"
            )
        case SetParameter(service, parameter_kind, old, new, about):
            which = f" of {about}" if about else ""
            back = f", for {action.lapses_s} s" if action.lapses_s else ""
            return f"set {parameter_kind}{which} of {service} from {old} to {new}{back}"
        case EndSession(service, session) if not session.isdecimal():
            return f"end all sessions of {session} on {service}"
        case EndSession(service, session):
            return f"end session {session} of {service}"
        case FlushCache(service):
            return f"flush the cache of {service}"
        case _:
            return describe_action(action, over=False)


def actions_in_words(plan: RemediationPlan) -> str:
    """Describe a plan's actions in order."""
    return ", then ".join(action_in_words(action) for action in plan.actions)


def plan_in_words(plan: RemediationPlan) -> str:
    """Describe a plan's actions, risk, undo steps and blast radius."""
    undo = ", then ".join(map(undo_in_words, plan.undo)) or "none"
    blast_radius = ", ".join(plan.reached) or "nothing else"
    blast_radius += f" and {plan.reached_unnamed} more" if plan.reached_unnamed else ""
    return f"{actions_in_words(plan)}; {plan.risk} risk; undo: {undo}; affects {blast_radius}"


def undo_in_words(action: Repair) -> str:
    """Describe one step of a plan's undo."""
    if isinstance(action, RevertChange):
        return f"apply change {short_change_id(action.change)} of {action.service} again"
    return action_in_words(action)


def hypothesis_in_words(hypothesis: Hypothesis) -> str:
    """Describe a hypothesis, as in ``payments crash``."""
    return f"{hypothesis.service} {fault_in_words(hypothesis.kind)}"


def signal_in_words(signal: SignalId) -> str:
    """Describe a signal, as in ``orders→payments errors``."""
    where = f"{signal.caller}→{signal.service}" if signal.caller else signal.service
    return f"{where} {signal.kind}"


def usage_in_words(signal: SignalId) -> str:
    """Describe a forecast's signal, as in ``the file descriptor usage of catalog``."""
    resource = _USED_RESOURCES.get(signal.kind)
    return f"the {resource} usage of {signal.service}" if resource else signal_in_words(signal)


def anomaly_in_words(anomaly: Anomaly) -> str:
    """Describe an anomaly, as in ``orders→payments errors 89% (usually 0%)``."""
    kind = anomaly.signal.kind
    seen, usual = anomaly.observed_permille, anomaly.expected_permille
    words = signal_in_words(anomaly.signal)
    if kind is SignalKind.RELEASE and seen:
        return f"a change of {anomaly.signal.service} is suspected"
    if kind is SignalKind.RELEASE:
        return f"the new release of {anomaly.signal.service} does not start"
    if kind is SignalKind.QUEUE and not seen:
        return f"the backlog of {anomaly.signal.service} keeps growing"
    if not seen and not usual:
        return f"{words} outside the normal range"  # There are no values to show.
    if kind in (SignalKind.ERRORS, SignalKind.LATENCY):
        return f"{words} {seen / 10:.0f}% (usually {usual / 10:.0f}%)"
    if kind is SignalKind.TRAFFIC:
        return f"{words} at {seen / max(1, usual):.0%} of the baseline"
    if kind is SignalKind.LIVENESS:
        return f"{anomaly.signal.service} is down or not responding"
    if kind is SignalKind.LOGS:
        return f"{anomaly.signal.service} is logging errors"
    if kind is SignalKind.ALERT:
        return f"an alert about {anomaly.signal.service} is firing"
    if kind.is_bounded:
        return f"{words} {seen / 10:.0f}% used and rising (usually {usual / 10:.0f}%)"
    return f"{words} outside the normal range"


def _evidence_source(evidence: HypothesisEvidence) -> str:
    if earlier := incident_in(evidence):
        return f"like {earlier}"
    if change := cited_change(evidence):
        return f"change {change.hex()[:SHORT_ID_CHARS]} of {evidence.signal.service}"
    if evidence.signal.kind is SignalKind.LIVENESS and not evidence.template:
        return f"status of {evidence.signal.service}"
    template = f" “{evidence.template}”" if evidence.template else ""
    return f"{signal_in_words(evidence.signal)}{template}"


def _sources(evidence: Iterable[HypothesisEvidence]) -> list[str]:
    """Name the sources of ``evidence`` for a timeline. Only the postmortem has the weights."""
    return list(dict.fromkeys(map(_evidence_source, evidence)))


def _supporting(evidence: Iterable[HypothesisEvidence]) -> list[str]:
    return _sources(it for it in evidence if it.weight_permille > 0)


def _diagnosis_in_words(diagnosed: IncidentDiagnosed) -> str:
    if not diagnosed.hypotheses:
        return "inconclusive"
    best = diagnosed.hypotheses[0]
    reasons = _listed(_supporting(best.evidence))
    ranking = [hypothesis_in_words(hypothesis) for hypothesis in diagnosed.hypotheses]
    if reasons:
        ranking[0] += f" (evidence: {reasons})"
    ruled_out = ", ".join(
        f"{it.service} {fault_in_words(it.kind)}" for it in diagnosed.ruled_out[:MAX_NAMED]
    )
    return _listed(ranking) + (f"; ruled out: {ruled_out}" if ruled_out else "")


def _assessment_in_words(assessed: PlanAssessed) -> str:
    reasons = _listed(_sources(assessed.evidence))
    score = (
        f" {assessed.score_permille / 1000:.2f}"
        if assessed.verdict != AssessmentVerdict.ABSTAIN
        else ""
    )
    return f"{assessed.verdict}{score}" + (f": {reasons}" if reasons else "")


def _listed(words: list[str]) -> str:
    named = ", ".join(words[:MAX_NAMED])
    return named + (f" and {len(words) - MAX_NAMED} more" if len(words) > MAX_NAMED else "")


def _attempt(number: int) -> str:
    return f", attempt {number}" if number > 1 else ""
