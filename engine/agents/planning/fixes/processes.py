"""The remedies that act on a process: a runtime parameter, a rollback and a restart. No I/O.

They need no reading of the cause, so they are the last resort, and each role votes on them in its
own way. Their target comes only from the orchestrator's status in this agent's window, never from a
log, a label or another agent.
"""

from abc import abstractmethod
from collections.abc import Sequence

from engine.agents.diagnosis.service_facts import changed_ms
from engine.agents.planning.detect import detection
from engine.agents.planning.fixes.remedy import Readings, Remedy, Screening
from engine.agents.symptoms.change_suspects import allows_rollback
from engine.agents.symptoms.delayed_sources import lacks_reason_to_restart
from engine.agents.symptoms.full_databases import restarts_full_database
from engine.agents.symptoms.routes import (
    has_retrying_caller,
    removable_replicas,
    reroute_actions,
)
from engine.agents.symptoms.service_internals import internal_state
from engine.agents.symptoms.suppression import action_block_reason
from engine.core.types import (
    AssessmentVerdict,
    EndSession,
    FaultKind,
    FlushCache,
    Hypothesis,
    RemediationPlan,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    SignalKind,
)
from engine.observe.fleet.manifest import Manifest, ServiceStatus
from engine.observe.telemetry.sliding_window import SlidingWindow

SHED_S = 10
"""Duration of load shedding, which is enough for a service to catch up."""
SCALED_S = 20
"""Minimum lifetime of an added replica. After that it is removed once it is not needed."""
MIN_PERMILLE = 100
"""A less probable hypothesis does not justify any action."""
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


class ProcessRemedy(Remedy):
    """The rules that all remedies for a process share."""

    requirement = "that the target is the current process, value or session"

    @abstractmethod
    def fixes(self, hypothesis: Hypothesis, status: ServiceStatus, view: Readings) -> list[Repair]:
        """Return the actions for a suspect with the given status, best first."""

    def propose(self, hypothesis: Hypothesis, view: Readings) -> list[Repair]:
        """Return the actions for the suspect, if its orchestrator reports a process."""
        status = view.window.status(hypothesis.service)
        return (
            []
            if status is None or status.process_instance is None
            else self.fixes(hypothesis, status, view)
        )

    def steps(self, action: Repair, view: Readings) -> tuple[Repair, ...]:
        """Return only ``action``."""
        return (action,)

    def explain(self, action: Repair, suspected: Hypothesis, view: Readings) -> Hypothesis:
        """Return the diagnosis unchanged."""
        return suspected

    def screen(self, plan: RemediationPlan, view: Readings) -> Screening:
        """Stop while the target is blocked, and skip an action against latency on a starved machine."""
        action, window, now_ms = plan.actions[0], view.window, view.now_ms
        if action_block_reason(window, action, now_ms) or restarts_full_database(
            action, window, now_ms
        ):
            return Screening.STOP  # Do not restart another service instead.
        is_starved = is_only_host_overload(plan, window, window.manifest, now_ms)
        return Screening.SKIP if is_starved else Screening.PROPOSE

    def assess(self, action: Repair, hypothesis: Hypothesis, view: Readings) -> AssessmentVerdict:
        """Accept an action whose target is current."""
        status = view.window.status(action.service)
        if (
            status is None
            or status.process_instance is None
            or not view.window.knows_status(action.service, view.now_ms)
        ):
            return AssessmentVerdict.ABSTAIN
        return AssessmentVerdict.ACCEPT if is_current(action, status) else AssessmentVerdict.REJECT

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the current status shows that the action's target has changed or gone."""
        status = window.status(action.service)
        return (
            status is not None
            and window.knows_status(action.service, now_ms)
            and not is_current(action, status)
        )


class ParameterRemedy(ProcessRemedy):
    """Changes a runtime parameter or ends a session, as far as the service's orchestrator offers that."""

    actions = (SetParameter, EndSession, FlushCache)

    def fixes(self, hypothesis: Hypothesis, status: ServiceStatus, view: Readings) -> list[Repair]:
        """Return the adjustments that fit the kind of fault."""
        service, window, now_ms = hypothesis.service, view.window, view.now_ms
        match hypothesis.kind:
            case FaultKind.CRASH | FaultKind.HANG:
                failing = removable_replicas(status)[:1]
                return [
                    SetParameter(service, it.parameter, it.now, it.may_be[0], it.about)
                    for it in failing
                ]
            case FaultKind.ERRORS | FaultKind.SLOW if _is_cut_off(hypothesis, view):
                return reroute_actions(window, service, now_ms)
            case FaultKind.UNREACHABLE:
                return reroute_actions(window, service, now_ms)
            case FaultKind.BAD_SETTINGS:
                return adjustments_for(status, RuntimeParameterKind.SETTINGS)
            case FaultKind.LOCKED:
                waited_for = sorted(
                    (it for it in status.blockers if it.waiting),
                    key=lambda it: (-it.waiting, it.since_ms),
                )
                return [EndSession(service, it.session, it.started_ms) for it in waited_for[:1]]
            case FaultKind.USED_UP:
                if holders := [it for it in status.blockers if not it.waiting]:
                    return [EndSession(service, holders[0].session, holders[0].started_ms)]
                is_full = any(it.is_full for it in status.parameters)
                return adjustments_for(status, RuntimeParameterKind.CACHE_MB) if is_full else []
            case FaultKind.OVERLOADED:
                more = adjustments_for(status, RuntimeParameterKind.REPLICAS, lapses_s=SCALED_S)
                less = [
                    *adjustments_for(status, RuntimeParameterKind.ADMITTED, lapses_s=SHED_S),
                    *adjustments_for(status, RuntimeParameterKind.RETRIES),
                ]
                # A retry storm calls for fewer requests rather than more replicas.
                return [*less, *more] if has_retrying_caller(window, service) else [*more, *less]
            case _:
                return []


class RollbackRemedy(ProcessRemedy):
    """Returns to the previous release, if the change log has no saved state to restore instead."""

    actions = (RollBack,)
    requirement = (
        "that the target is the current process, and that the earlier release may replace it"
    )

    def fixes(self, hypothesis: Hypothesis, status: ServiceStatus, view: Readings) -> list[Repair]:
        """Return a rollback for a bad release or a leak, and for other faults after a recent release."""
        service, window, kind = hypothesis.service, view.window, hypothesis.kind
        is_unexplained = kind not in (FaultKind.CRASH, FaultKind.HANG) and _is_in_process(
            hypothesis, status, view
        )
        follows_release = is_unexplained and changed_ms(window, service, view.now_ms) is not None
        is_due = kind in (FaultKind.BAD_DEPLOY, FaultKind.LEAK) or follows_release
        return (
            rollback_actions(status, window.manifest)
            if is_due and may_roll_back(window, service, hypothesis)
            else []
        )

    def assess(self, action: Repair, hypothesis: Hypothesis, view: Readings) -> AssessmentVerdict:
        """Accept a rollback only to a release that ran before the current one."""
        verdict, status = (
            super().assess(action, hypothesis, view),
            view.window.status(action.service),
        )
        if (
            verdict is not AssessmentVerdict.ACCEPT
            or status is None
            or not isinstance(action, RollBack)
        ):
            return verdict
        is_allowed = action.to_release in earlier_releases(status) and may_roll_back(
            view.window, action.service, hypothesis
        )
        return verdict if is_allowed else AssessmentVerdict.REJECT


class RestartRemedy(ProcessRemedy):
    """Replaces a process whose fault lies in the process itself."""

    actions = (RestartService,)

    def fixes(self, hypothesis: Hypothesis, status: ServiceStatus, view: Readings) -> list[Repair]:
        """Return the restart, unless the fault lies in a link, a session or a cache."""
        if status.process_instance is None or not _is_in_process(hypothesis, status, view):
            return []
        if lacks_reason_to_restart(view.window, hypothesis.service, view.now_ms):
            return []
        return [RestartService(hypothesis.service, status.process_instance)]


PROCESS_REMEDIES: tuple[ProcessRemedy, ...] = (ParameterRemedy(), RollbackRemedy(), RestartRemedy())
"""In the order in which they are tried. A restart frees what a release leaks, but does not stop the leak."""


def process_remedy_for(action: Repair) -> ProcessRemedy | None:
    """Return the remedy that is responsible for ``action``, or None if it is no action on a process."""
    return next((it for it in PROCESS_REMEDIES if isinstance(action, it.actions)), None)


def actionable(hypotheses: Sequence[Hypothesis], view: Readings) -> list[Hypothesis]:
    """Return the hypotheses that can justify an action on a process, the most probable first."""
    window = view.window
    return [
        it
        for it in sorted(hypotheses, key=lambda it: -it.probability_permille)
        if it.probability_permille >= MIN_PERMILLE
        and window.manifest.spec(it.service) is not None
        and window.knows_status(it.service, view.now_ms)
        and has_own_symptoms(it, window)
    ]


def _is_in_process(hypothesis: Hypothesis, status: ServiceStatus, view: Readings) -> bool:
    """Check whether a new process can end the fault."""
    match hypothesis.kind:
        case FaultKind.CRASH | FaultKind.HANG:
            return True
        case FaultKind.LEAK:
            # A store's buffers grow by design, and its restart is an outage of all its clients.
            return view.window.is_rehearsal or not _is_store(
                hypothesis.service, view.window.manifest
            )
        case FaultKind.ERRORS | FaultKind.SLOW:
            return not _is_cut_off(hypothesis, view)
        case FaultKind.USED_UP:
            # The demo shop's stores are never restarted for this.
            is_spared = view.window.is_rehearsal and _is_store(
                hypothesis.service, view.window.manifest
            )
            has_holder = any(not it.waiting for it in status.blockers) or any(
                it.is_full for it in status.parameters
            )
            return not (is_spared or has_holder)
        case _:
            return False


def _is_cut_off(hypothesis: Hypothesis, view: Readings) -> bool:
    """Check whether the fault is in a link whose two ends are healthy."""
    return internal_state(view.window, hypothesis.service, view.now_ms).is_cut_off


def has_own_symptoms(hypothesis: Hypothesis, window: SlidingWindow) -> bool:
    """Check whether the evidence shows that the suspected service itself is failing.

    On a user's fleet, user impact may be the only symptom. A service is not restarted merely
    because it logs more or uses less CPU at that time.
    """
    if window.cadence.calls_ms or hypothesis.kind not in UNHEALTHY_KINDS:
        return True
    signals = [it.signal for it in hypothesis.evidence]
    return any(it.kind in DIRECT_SIGNAL_KINDS or it.caller for it in signals)


def is_only_host_overload(
    plan: RemediationPlan, window: SlidingWindow, manifest: Manifest, now_ms: int
) -> bool:
    """Check whether a plan's only evidence is latency while the machine is short of CPU."""
    return (
        plan.hypothesis.kind in LATENCY_LIKE_KINDS
        and window.own_time.is_short(now_ms)
        and detection.assess(window, manifest, plan, now_ms).verdict is AssessmentVerdict.REJECT
    )


def may_roll_back(window: SlidingWindow, service: ServiceName, hypothesis: Hypothesis) -> bool:
    """Check whether ``RollBack`` may act. Only in the demo shop does a predicted leak need no verdict."""
    is_demo_leak = window.is_rehearsal and hypothesis.kind is FaultKind.LEAK
    return is_demo_leak or allows_rollback(window, service)


def _is_store(service: ServiceName, manifest: Manifest) -> bool:
    spec = manifest.spec(service)
    return spec is not None and spec.stateful


def adjustments_for(
    status: ServiceStatus, parameter_kind: RuntimeParameterKind, lapses_s: int = 0
) -> list[Repair]:
    """Return actions that set each runtime parameter of the given kind to its best allowed value."""
    return [
        SetParameter(
            status.name,
            parameter_kind,
            parameter.now,
            parameter.may_be[0],
            parameter.about,
            lapses_s,
        )
        for parameter in status.parameters
        if parameter.parameter is parameter_kind and parameter.may_be
    ]


def rollback_actions(status: ServiceStatus, manifest: Manifest) -> list[Repair]:
    """Return a rollback to the previous release, if there is one."""
    spec, earlier = manifest.spec(status.name), earlier_releases(status)
    if status.process_instance is None or spec is None or spec.kind != "http" or not earlier:
        return []
    return [RollBack(status.name, status.process_instance, earlier[-1])]


def earlier_releases(status: ServiceStatus) -> list[str]:
    """Return the releases that a rollback may target, oldest first.

    These are the releases from before the current one was first deployed. A bad release that was
    already rolled back is therefore left out.
    """
    ran = [change.release for change in status.changes]
    return ran[: ran.index(ran[-1])] if ran else []


def is_current(action: Repair, status: ServiceStatus) -> bool:
    match action:
        case RestartService() | RollBack():
            return action.process_instance == status.process_instance
        case FlushCache():
            return action.process_instance == status.process_instance
        case SetParameter(parameter=parameter_kind, old=old, new=new, about=about):
            parameter = status.find_parameter(parameter_kind, about)
            return parameter is not None and parameter.now == old and new in parameter.may_be
        case EndSession(session=session, started_ms=started_ms):
            return (session, started_ms) in [(it.session, it.started_ms) for it in status.blockers]
        case _:
            return False
