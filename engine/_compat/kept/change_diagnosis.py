"""Lets a blamed deployment decide an incident's diagnosis. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.changes.verdicts.blame import Standing, Suspicion, cite_change, cited_change
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.service_changes import POD_TEMPLATE
from engine.core.types import ChangeObserved, Hypothesis, ServiceName, SignalKind
from engine.diagnosis.direct_causes import DirectCause
from engine.diagnosis.hypotheses import BLAMED_PERMILLE, MAX_CITED_CHANGES
from engine.diagnosis.scope import causes_of, initial_services, is_user_facing, suspects
from engine.diagnosis.service_ranking import MAX_EVIDENCE, MAX_HYPOTHESES, MIN_PERMILLE
from engine.diagnosis.timing import REPORT_DELAY_MS
from engine.symptoms.call_graph import with_dependencies
from engine.symptoms.change_suspects import (
    CODE_KINDS,
    requested_undo_signals,
    sharing_suspected_release,
    suspected,
)
from engine.symptoms.exits import KILLED, last_exit
from engine.symptoms.orchestrator_findings import blocks_requests
from engine.telemetry.sliding_window import SlidingWindow


def suspected_change(
    incident: IncidentLifecycleState,
    machine: IncidentStateMachine,
    window: SlidingWindow,
    cause: DirectCause | None,
) -> Suspicion | None:
    """Return the deployment that best explains ``incident``, or None if each is cleared or unrelated.

    A finding that explains the incident (``cause``) rules out the deployments of other services.
    """
    if not window.changes.suspicions:
        return None
    if window.is_rehearsal and any(it.signal.kind is SignalKind.FILES for it in incident.anomalies):
        return None  # No verdict covers a leak of files, which the demo shop rolls back unjudged.
    near = _possible_causes(incident, machine)
    # An incident that was opened for a requested undo may share its cause with an escalated one.
    opening_signals = {it.signal for it in incident.anomalies}
    near |= {it.service for it in requested_undo_signals(window) & opening_signals}
    for it in suspected(window, near | sharing_suspected_release(window, near)):
        is_ruled_out = cause is not None and cause.is_confirmed and cause.service != it.service
        if it.is_requested or not is_ruled_out:
            return it
    return None


def is_blocked_by_change(
    incident: IncidentLifecycleState,
    machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
) -> bool:
    """Check whether a suspect has changed, and the orchestrator shows what now blocks its requests.

    A verdict would add nothing to that finding. Releases do not count, because their verdict decides
    on a rollback.
    """
    return any(
        not _is_release(it, window) and blocks_requests(window, it.service, now_ms)
        for it in suspected(window, _possible_causes(incident, machine))
    )


def _is_release(deployment: Suspicion, window: SlidingWindow) -> bool:
    """Check whether a deployment changed code or a pod template. A mere restart of pods does neither."""
    known = filter(None, map(window.changes.by_id.get, deployment.changes))
    objects = (it.record.object for it in known if isinstance(it.record, ChangeObserved))
    return not CODE_KINDS.isdisjoint(deployment.kinds) or any(
        (it.kind, it.name) in POD_TEMPLATE for it in objects
    )


def awaits_change_log(
    incident: IncidentLifecycleState,
    machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
) -> bool:
    """Check whether a suspect has just exited with an error, and a change that explains it may yet be reported."""
    if not (window.changes.reports and machine.law.catalogue.allows(ChangeObserved)):
        return False
    for service in _possible_causes(incident, machine):
        polls, for_ms = window.dead_for(service, now_ms, REPORT_DELAY_MS)
        is_recent = (
            polls > 0 and for_ms < REPORT_DELAY_MS and window.changes.is_current(service, now_ms)
        )
        if is_recent and last_exit(window, service) not in KILLED:
            return True
    return False


def _possible_causes(
    incident: IncidentLifecycleState, machine: IncidentStateMachine
) -> frozenset[ServiceName]:
    manifest = machine.manifest
    near = suspects(incident, machine.open_incidents, manifest)
    if not is_user_facing(incident, manifest):
        # Only failing users can be the fault of a proxy in front of the affected service.
        near &= with_dependencies(
            initial_services(incident, manifest) | causes_of(incident), manifest
        )
    return near


def with_blamed_change(
    inferred: Sequence[Hypothesis], deployment: Suspicion | None
) -> tuple[Hypothesis, ...]:
    """Return the hypotheses with ``deployment`` in first place, if it is blamed."""
    if deployment is None or deployment.standing is not Standing.BLAMED:
        return tuple(inferred)
    own = next((it.evidence for it in inferred if it.service == deployment.service), ())
    cited = [cite_change(deployment.service, it) for it in deployment.changes[:MAX_CITED_CHANGES]]
    evidence = (*cited, *(it for it in own if cited_change(it) is None))[:MAX_EVIDENCE]
    first = Hypothesis(deployment.service, deployment.fault, BLAMED_PERMILLE, evidence)
    others = (
        replace(
            it, probability_permille=it.probability_permille * (1_000 - BLAMED_PERMILLE) // 1_000
        )
        for it in inferred
        if (it.service, it.kind) != (first.service, first.kind)
    )
    return (first, *(it for it in others if it.probability_permille >= MIN_PERMILLE))[
        :MAX_HYPOTHESES
    ]
