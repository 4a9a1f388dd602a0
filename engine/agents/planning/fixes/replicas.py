"""The remedy for one failing replica: restart it, and drain it if it fails again. No I/O."""

from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.consensus.state_machine import IncidentLifecycleState
from engine.core.types import (
    AssessmentVerdict,
    DrainReplica,
    GuardedAction,
    Hypothesis,
    OutcomeKind,
    Repair,
    RestartReplica,
    ServiceName,
)
from engine.observe.fleet.replica_status import (
    ReplicaStatus,
    failing_replicas,
    replica_objection,
)
from engine.observe.telemetry.sliding_window import SlidingWindow


class ReplicaRemedy(Remedy):
    """Acts on the only failing replica of a service, so that the healthy ones keep serving."""

    actions = (RestartReplica, DrainReplica)
    requirement = "that this one replica fails"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[GuardedAction]:
        """Return a restart of the failing replica, or its drain if a restart has not helped."""
        service, status = hypothesis.service, view.window.status(hypothesis.service)
        if status is None or status.process_instance is None:
            return []
        actions: list[GuardedAction] = [
            DrainReplica(service, it.ref, status.process_instance)
            if _was_restarted(service, it.name, view.incident)
            else RestartReplica(service, it.ref, status.process_instance)
            for it in _failing(service, view.window, view.now_ms)
        ]
        return [
            it for it in actions if self.assess(it, hypothesis, view) is AssessmentVerdict.ACCEPT
        ]

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept an action only on a failing replica whose service's other replicas are healthy."""
        if not isinstance(action, RestartReplica | DrainReplica):
            return AssessmentVerdict.REJECT
        service, window = action.service, view.window
        status = window.status(service)
        if status is None or not window.knows_status(service, view.now_ms):
            return AssessmentVerdict.ABSTAIN
        if isinstance(action, DrainReplica) and not (
            action.drained and _was_restarted(service, action.replica.name, view.incident)
        ):
            return AssessmentVerdict.REJECT
        failing = _failing(service, window, view.now_ms)
        drains = isinstance(action, DrainReplica)
        is_wrong = (
            hypothesis.service != service
            or action.process_instance != status.process_instance
            or replica_objection(action.replica, status.replicas, failing, drains=drains)
        )
        return AssessmentVerdict.REJECT if is_wrong else AssessmentVerdict.ACCEPT

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the replica has recovered or was restarted, or the service has changed."""
        status = window.status(action.service)
        if status is None or not window.knows_status(action.service, now_ms):
            return False
        return isinstance(action, RestartReplica | DrainReplica) and (
            action.process_instance != status.process_instance
            or all(it.ref != action.replica for it in _failing(action.service, window, now_ms))
        )


def replica_actions(
    service: ServiceName, window: SlidingWindow, now_ms: int
) -> list[GuardedAction]:
    """Return the restart and the drain of the only failing replica of ``service``, if they are safe."""
    status, failing = window.status(service), _failing(service, window, now_ms)
    if status is None or status.process_instance is None:
        return []
    return [
        kind(service, it.ref, status.process_instance)
        for it in failing
        for kind in (RestartReplica, DrainReplica)
        if not replica_objection(it.ref, status.replicas, failing, drains=kind is DrainReplica)
    ]


def _failing(service: ServiceName, window: SlidingWindow, now_ms: int) -> list[ReplicaStatus]:
    status = window.status(service)
    findings = (it.recorded for it in window.checks.critical(now_ms) if it.service == service)
    return failing_replicas(status.replicas if status else (), findings, now_ms)


def _was_restarted(service: ServiceName, name: str, incident: IncidentLifecycleState) -> bool:
    """Check whether an earlier attempt of the incident may have restarted a replica."""
    return any(
        isinstance(it, RestartReplica)
        and (it.service, it.replica.name) == (service, name)
        and attempt.outcomes.get(step) in (OutcomeKind.DONE, OutcomeKind.UNKNOWN)
        for attempt in incident.attempts[:-1]
        if attempt.certificate is not None
        for step, it in enumerate(attempt.certificate.plan.actions)
    )
