"""Suggests the first step for an escalated incident, and explains why the swarm did not act. No I/O."""

from collections.abc import Mapping

import msgspec

from engine.agents.symptoms.clean_exits import has_quit
from engine.agents.symptoms.suppression import is_stopped
from engine.consensus.state_machine import IncidentStateMachine, voting
from engine.consensus.state_machine.state import IncidentLifecycleState, ProposalState
from engine.core.types import AssessmentVerdict, ServiceName
from engine.observe.fleet.finding_refs import MACHINE_SUBJECT
from engine.observe.platforms.owner_advice import OWNER_ADVICE
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import EscalationAlarm
from engine.outputs.summary.actions import failed_actions
from engine.outputs.summary.names import label, with_node
from engine.outputs.summary.phrases import join_with_and
from engine.remediation.resources.bindings import Binding, LocalBinding
from engine.reports.incidents.views.commands import describe_plan_commands

NOTHING_LEFT = "no safe automatic fix is available"
MAX_NAMED_SERVICES = 4
NOT_FOUND = "the cause is unknown"


def with_first_step(
    alarm: EscalationAlarm,
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
    now_ms: int,
    resources: Mapping[str, Binding],
) -> EscalationAlarm:
    """Return ``alarm`` with a suggested first step for the operator, if it has none yet.

    If the swarm did nothing because too few agents voted for a fix, the alarm also gives that reason.
    """
    lost = _outvoted(incident, state_machine)
    if lost is not None and alarm.why == NOTHING_LEFT:
        needed = voting.threshold_of(lost.plan.risk, state_machine.genesis)
        agreed = (
            f"only {lost.count(AssessmentVerdict.ACCEPT)} of {state_machine.genesis.n} agents voted "
            "for the fix"
        )
        alarm = msgspec.structs.replace(alarm, why=f"{agreed}, and {needed} votes are required")
    if alarm.remedy:
        return alarm
    anomalous_services = [it.signal.service for it in incident.anomalies]
    service = alarm.service or next(iter(anomalous_services), ServiceName(""))
    name = label(state_machine, service)
    if service in {it.service for attempt in incident.attempts for it in failed_actions(attempt)}:
        status = window.status(service) if window is not None else None
        is_running = status is not None and status.alive
        remedy = (
            f"check why the fix for {name} could not be applied, and apply it manually"
            if is_running
            else f"check the log of {name}, which failed to start"
        )
    elif window is not None and _needs_manual_start(window, service, now_ms):
        binding = resources.get(service)
        remedy = f"start {with_node(state_machine.manifest, service)}"
        if isinstance(binding, LocalBinding):
            line = binding.resume_line if is_stopped(window, service) else binding.start_line
            remedy = f"{remedy}: {line}" if line else remedy
            state = window.changes.state(service)
            advice = OWNER_ADVICE.of(binding.package_name)
            if advice and state and state.owner is not None and is_stopped(window, service):
                remedy = f"start {name} by raising its replicas in {advice.source(state.owner)}"
    elif lost is not None:
        remedy = describe_plan_commands(lost.plan, resources, state_machine.manifest)
    elif service == MACHINE_SUBJECT and state_machine.manifest.spec(service) is None:
        remedy = "correct what the check reports; the incident ends when the check passes"
    elif alarm.service or not service:
        remedy = f"check the log of {name}" if service else ""
    else:
        remedy = _check_dependencies_hint(service, state_machine)
    return msgspec.structs.replace(alarm, remedy=remedy)


def _check_dependencies_hint(service: ServiceName, state_machine: IncidentStateMachine) -> str:
    """Suggest checking the logs of ``service`` and its dependencies, for when the cause is unknown."""
    found = [service]
    for caller in found:
        callees = (it.callee for it in state_machine.manifest.call if it.caller == caller)
        found += [it for it in dict.fromkeys(callees) if it not in found]
    named = [label(state_machine, it) for it in found[:MAX_NAMED_SERVICES]]
    return f"check the log{'s' if len(named) > 1 else ''} of {join_with_and(named)}"


def _outvoted(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> ProposalState | None:
    """Return the newest proposed fix that had some support but too few votes to pass, or None.

    Some support means more accepting votes than the number of faulty agents that the swarm tolerates.
    """
    if any(it.certificate is not None for it in incident.attempts):
        return None
    found = [
        it
        for attempt in incident.attempts
        for it in attempt.proposals.values()
        if it.refused
        and it.count(AssessmentVerdict.ACCEPT) > state_machine.genesis.f
        and not voting.has_passed(it, state_machine.genesis)
    ]
    return found[-1] if found else None


def _needs_manual_start(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` is down and must be started manually.

    This is never true of a scheduled job, which its scheduler starts again.
    """
    spec = window.manifest.spec(service)
    if not window.knows_status(service, now_ms) or (spec is not None and spec.job):
        return False
    has_ended = has_quit(window, service) or is_stopped(window, service)
    return has_ended or window.dead_for(service, now_ms)[0] > 0
