"""Verification of whether an incident is resolved or its fix has failed. No I/O.

``engine.agents.symptoms.recovery`` compares the telemetry before and after a fix. This module applies that
to one of several open incidents.
"""

from collections.abc import Collection

from engine.agents.diagnosis.scope import (
    affected_by_others,
    causes_of,
    is_about_findings,
    joined_services,
    split_off_services,
)
from engine.agents.planning.past_attempts import (
    did_not_hold,
    is_shedding_load,
    load_shedding_ms,
    revert_after_ms,
)
from engine.agents.planning.stopwatch import Now, Stopwatch
from engine.agents.symptoms import forecasts, recovery
from engine.agents.symptoms.probe_evidence import probes_show_recovery
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import Link, SlidingWindow


def is_over(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    since_ms: int,
    now_ms: int,
    ignored: recovery.Leftovers = recovery.NO_LEFTOVERS,
) -> bool:
    """Check whether the services of ``incident``, including merged ones, are back at baseline.

    Only data after ``since_ms`` counts.
    """
    joined = joined_services(incident, state_machine)
    if is_about_findings(incident) and not joined and not causes_of(incident):
        # Only the findings keep a machine's incident open, and the planner checks those.
        return now_ms - since_ms >= recovery.MIN_RECOVERY_MS and not window.is_stale(now_ms)
    if not all(window.has_passed_health_check(service, 0) for service in joined):
        return False
    ahead = forecasts.forecasts(window, now_ms)
    if any(forecast.signal.service == incident.subject for forecast in ahead):
        return False  # The limit is still forecast. A lack of impact so far is not a recovery.
    unrelated = split_off_services(incident, state_machine)
    own = [
        it for it in incident.anomalies if it.signal.caller or it.signal.service not in unrelated
    ]
    if not window.cadence.health_ms and not probes_show_recovery(window, own, since_ms):
        return False  # This agent has not probed since then, or has never had a good result.
    causes = causes_of(incident)
    about = causes | joined if causes else causes
    apart = affected_by_others(incident, state_machine) | window.unrelated
    # Another incident excuses failed calls to a service, but not the fault that opened this one.
    excused = apart & _opened_by(incident)
    if not causes and not recovery.are_healthy(window, excused, since_ms, now_ms):
        return False
    user_links = _affected_user_links(incident, state_machine.manifest)
    apart |= _silent_callers(about, window, now_ms)
    return recovery.has_recovered(
        window, state_machine.manifest, since_ms, now_ms, about, apart, user_links, ignored
    )


def _silent_callers(
    services: Collection[ServiceName], window: SlidingWindow, now_ms: int
) -> set[ServiceName]:
    """Return the callers on other hosts that have stopped reporting. They cannot show a recovery."""
    manifest = window.manifest
    nodes = {it.node for it in manifest.service if it.name in services}
    callers = {it for name in services for it in manifest.callers_of(name)}
    return {
        it.name
        for it in manifest.service
        if it.name in callers and it.node not in nodes and not window.knows_status(it.name, now_ms)
        if window.status_age_ms(now_ms, it.name) is not None
    }


def _opened_by(incident: IncidentLifecycleState) -> set[ServiceName]:
    """Return the services whose own state, as opposed to the calls to them, opened ``incident``."""
    return {
        it.signal.service
        for it in incident.anomalies
        if not it.signal.caller and it.likelihood_permille >= recovery.ALARM_PERMILLE
    }


def _affected_user_links(incident: IncidentLifecycleState, manifest: Manifest) -> set[Link]:
    """Return the links from users on which any agent saw this incident."""
    seen = (incident.anomalies, *incident.witnesses.values())
    signals = (it.signal for anomalies in seen for it in anomalies)
    return {
        (it.caller, it.service)
        for it in signals
        if recovery.is_external_caller(it.caller, manifest)
    }


def has_failed(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    stopwatch: Stopwatch,
    now: Now,
) -> bool:
    """Check whether the latest repair attempt made things worse, or started a process that has since died."""
    attempt = incident.attempt
    acted_ms = stopwatch.entered(incident, now).unix_ms
    if now.unix_ms < acted_ms + revert_after_ms(attempt):
        return False
    judged_ms = acted_ms
    if load_shedding_ms(attempt):
        if is_shedding_load(attempt, window):
            return False
        # Requests that were shed on purpose do not show that the fix failed.
        judged_ms = stopwatch.let_in(incident, now).unix_ms
    # A forecast problem may have had an impact before the action, which is not the action's fault.
    has_worsened = all(
        recovery.has_worsened(
            window, state_machine.manifest, before_ms, judged_ms, now.unix_ms, causes_of(incident)
        )
        for before_ms in (stopwatch.opened_ms(incident, now), acted_ms)
    )
    # If there is no undo, a fix that did not last ends the attempt at once.
    undoes = attempt.live is not None and bool(attempt.live.plan.undo)
    return has_worsened or (not undoes and did_not_hold(attempt, window, acted_ms))
