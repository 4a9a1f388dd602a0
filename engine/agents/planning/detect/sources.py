"""The alerts, checks and probes ("sources") that revealed an incident, and their recovery. No I/O.

An agent that has just started has seen no failure and could mistake that for recovery. The sources
that opened an incident are therefore recorded in the ledger
(``engine.consensus.state_machine.sources``). An agent reports recovery only after a good result
from each of them. Where all telemetry is expected, as in the demo, missing data never counts as
healthy, so no sources are recorded.
"""

from collections.abc import Iterable, Iterator

from engine.agents.diagnosis.scope import split_off_services
from engine.agents.symptoms.clean_exits import has_quit_unmissed
from engine.agents.symptoms.probe_evidence import probe_passed_since
from engine.agents.symptoms.suppression import is_stopped
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.core.codec import digest_of
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import (
    MAX_ITEMS,
    AgentId,
    Anomaly,
    SignalId,
    SignalKind,
    SourceKind,
    SymptomSource,
)
from engine.observe.telemetry.samples import USERS, health_source_name, probe_source_name
from engine.observe.telemetry.sliding_window import SlidingWindow

DIGEST_BYTES = 8
"""Enough to distinguish the alerts of one service."""


def sources_of(window: SlidingWindow, anomalies: Iterable[Anomaly]) -> tuple[SymptomSource, ...]:
    """Return the alerts, health checks, probes and orchestrator reports that showed ``anomalies``."""
    if window.cadence.health_ms:
        return ()
    found = dict.fromkeys(
        source for anomaly in anomalies for source in _signal_sources(window, anomaly.signal)
    )
    return tuple(found)[:MAX_ITEMS]


def _signal_sources(window: SlidingWindow, signal: SignalId) -> Iterator[SymptomSource]:
    service = signal.service
    if signal.kind is SignalKind.ALERT:
        for alert in window.alerts(service):
            yield SymptomSource(SourceKind.ALERT, service, alert_digest(alert.fingerprint))
    elif signal.kind is SignalKind.LIVENESS:
        if window.has_health_checks(service) and not window.has_passed_health_check(service, 0):
            yield SymptomSource(SourceKind.HEALTH, service)
        elif window.status(service) is not None:
            yield SymptomSource(SourceKind.ORCHESTRATOR, service)
    elif signal.caller == USERS:
        yield SymptomSource(SourceKind.PROBE, service)


def alert_digest(fingerprint: str) -> bytes:
    """Return the short hash of an alert's fingerprint, which the ledger stores instead of its text."""
    return digest_of("alert", fingerprint.encode())[:DIGEST_BYTES]


def is_source_healthy(
    window: SlidingWindow, source: SymptomSource, since_ms: int, now_ms: int
) -> bool:
    """Check whether an alert, check or probe has shown this agent a healthy result after ``since_ms``."""
    service = source.service
    is_owners = source.kind in (SourceKind.HEALTH, SourceKind.ORCHESTRATOR)
    if is_owners and is_stopped(window, service):
        return True  # A service that was stopped on purpose need not respond. User-facing probes must still pass.
    match source.kind:
        case SourceKind.ALERT:
            firing = {alert_digest(it.fingerprint) for it in window.alerts(service)}
            ended = {alert_digest(it) for it in window.ended_alerts(service)}
            # An alert that was not received for a full repeat interval is over.
            is_over = source.digest in ended or window.has_received_all_alerts(now_ms)
            return source.digest not in firing and is_over
        case SourceKind.HEALTH:
            if not window.has_health_checks(service):
                return window.is_unasked(health_source_name(service), now_ms)
            return window.has_passed_health_check(service, since_ms)
        case SourceKind.ORCHESTRATOR:
            status, view = window.status(service), window.life(service)
            is_there = status is not None and status.alive and not status.halted
            is_done = view is not None and view.life.state is ProcessLifecycleState.ENDED
            is_missed = not (is_done or has_quit_unmissed(window, service, now_ms))
            return (is_there or not is_missed) and window.has_status_after(service, since_ms)
        case SourceKind.PROBE:
            link = (USERS, service)
            if link not in window.links or not window.is_link_current(link, now_ms):
                return window.is_unasked(probe_source_name(service), now_ms)
            return probe_passed_since(window, service, since_ms)
        case _:
            return True  # Other kinds are checked on current data in ``aftermath``.


def unrecovered_sources(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    since_ms: int,
    now_ms: int,
) -> tuple[SymptomSource, ...]:
    """Return the alerts, checks and probes of ``incident`` that this agent has not seen recover.

    Only those that at least f+1 agents reported count, so that at least one reporter is honest.
    """
    case = state_machine.cases.get(incident.key)
    known = case.sources.items() if case is not None else ()
    unrelated = split_off_services(incident, state_machine)
    return tuple(
        source
        for source, voters in known
        if state_machine.includes_honest_agent(voters)
        and state_machine.manifest.spec(source.service) is not None
        and (source.kind is SourceKind.PROBE or source.service not in unrelated)
        and not is_source_healthy(window, source, since_ms, now_ms)
    )


def cited_by(
    agent: AgentId, incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> tuple[SymptomSource, ...]:
    """Return the alerts, checks and probes that ``agent`` reported as failing and has not cleared."""
    case = state_machine.cases.get(incident.key)
    return tuple(it for it, who in case.sources.items() if agent in who) if case is not None else ()
