"""Builds the alarms that need a person's attention. No I/O.

They cover incidents that the swarm cannot resolve, a swarm that can no longer monitor, and more
Byzantine agents than consensus tolerates. ``engine.outputs.notify`` delivers them.
"""

from collections.abc import Collection, Mapping
from typing import Literal

import msgspec

from engine.agents.diagnosis.citations import cited_finding
from engine.agents.planning.fixes.plan_doubts import restart_doubt
from engine.agents.planning.vote.firsthand import RELAYED_ONLY, is_relayed_only
from engine.agents.symptoms.backlogs import growing_queue
from engine.agents.symptoms.probe_evidence import services_blocking_users
from engine.agents.symptoms.suppression import is_stopped, restart_block_reason
from engine.consensus.cluster.approval_reasons import MAY_NOT_START, WAITS_FOR_PEER
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.cause_status import incident_cause
from engine.consensus.state_machine.incident_history import incident_in
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.installation import COMMAND, CONSOLE_COMMAND
from engine.core.types import FaultKind, Hypothesis, OutcomeKind, ServiceName, SignalKind
from engine.observe.changes.verdicts.blame import cited_change
from engine.observe.checks.work import WORK_CHECK_IDS
from engine.observe.fleet.findings import (
    OrchestratorFinding,
    remedy_for_finding,
)
from engine.observe.fleet.instances import label_of
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.owner_advice import OWNER_ADVICE
from engine.observe.telemetry.known_causes import CAUSES
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import EscalationAlarm
from engine.outputs.summary.builder import (
    classify_template,
    confirmed_cause,
    describe_hypothesis,
    is_stopped_by_freeze,
)
from engine.outputs.summary.findings import ledger_findings
from engine.outputs.summary.formatting import logged_cause_id
from engine.outputs.summary.model import SuspectedCause
from engine.outputs.summary.names import label, labelled
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.blockers import (
    blocking_reason,
    instance_reason,
    not_done_because,
)
from engine.reports.incidents.views.commands import (
    NO_BINDINGS,
    describe_proposed_fix,
    proposal_to_show,
)
from engine.reports.incidents.views.failed_restarts import failed_restart_advice
from engine.reports.incidents.views.first_step import NOT_FOUND, NOTHING_LEFT, with_first_step
from engine.reports.incidents.views.manual_status import manual_advice
from engine.reports.incidents.views.operation_text import action_in_words
from engine.reports.incidents.views.summaries import cause_from_log_line

CHECK_MANUALLY = (
    "check whether the failure is real, because no agent observes it directly, and "
    "configure a health check for the service"
)
FIX_FAILED_PREFIX = "the failure persists after an attempt to"
FROZEN, FROZEN_REMEDY = (
    "all automation is frozen",
    f"fix it manually, or allow automatic fixes again with {COMMAND} unfreeze",
)
_CHANGE_FAULTS = (FaultKind.BAD_DEPLOY, FaultKind.BAD_SETTINGS)
MAX_DEPENDENCIES = 6
"""Maximum number of dependencies that an alarm suggests checking next."""


def escalation_alarms(
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None = None,
    now_ms: int = 0,
    resources: Mapping[str, Binding] = NO_BINDINGS,
) -> list[EscalationAlarm]:
    """Return an alarm for each incident that needs a person now.

    Details on the cause come from recent telemetry. The exact commands of a fix are shown when the
    agents may not run them.
    """
    alarms = []
    is_own = window is not None and not window.is_rehearsal
    for incident in state_machine.open_incidents:
        if incident.status is IncidentStatus.OBSERVED:
            why, remedy = (
                "the policy for this service is observe-only",
                describe_proposed_fix(incident, state_machine, resources),
            )
            alarms.append(
                _with_plan(
                    incident, state_machine, "handed-over", why, f"Incident Commander {remedy}"
                )
            )
        if (
            incident.status is IncidentStatus.AWAITING_APPROVAL
            and is_own
            and not state_machine.frozen
        ):
            # Page for the approval, since nobody watches the console all night.
            remedy = (
                f"Incident Commander {describe_proposed_fix(incident, state_machine, resources)}; "
                f"to approve, run {CONSOLE_COMMAND} and press a"
            )
            alarms.append(_with_plan(incident, state_machine, "asks", "approval required", remedy))
        if incident.status is not IncidentStatus.ESCALATED:
            continue
        blocker = blocking_reason(incident, state_machine)
        alarm = EscalationAlarm(
            id=incident.key,
            kind="handed-over",
            why=blocker or NOTHING_LEFT,
            incident=incident.key,
            attempts=_planned(incident),
        )
        if reason := instance_reason(incident, state_machine):
            alarms.append(msgspec.structs.replace(alarm, why=reason))
            continue
        if (advice := manual_advice(incident, state_machine)) is not None:
            alarms.append(
                msgspec.structs.replace(
                    alarm, why=advice[0], remedy=advice[1], ends_with_command=True
                )
            )
            continue
        confirmed = confirmed_cause(incident, state_machine)
        if confirmed is not None and confirmed.finding is not None:
            alarms.append(_with_confirmed_cause(alarm, confirmed, incident))
            continue
        suspected = incident_cause(state_machine, incident).suspect
        is_about_work = any(
            it.check in WORK_CHECK_IDS for it in ledger_findings(incident, state_machine)
        )
        if suspected is None and not (blocker or is_about_work):
            alarm = msgspec.structs.replace(alarm, why=NOT_FOUND)
        if suspected is not None:
            alarm = _with_failed_fixes(alarm, incident, suspected, state_machine)
            alarm = _with_cause(alarm, suspected, window, now_ms, incident, resources)
            if window is not None and not alarm.line:
                restart_advice = failed_restart_advice(
                    suspected.service, window, state_machine.lives, now_ms
                )
                if restart_advice is not None:
                    alarm = msgspec.structs.replace(
                        alarm,
                        why=restart_advice[0],
                        remedy=restart_advice[1],
                        ends_with_command=False,
                    )
        alarms.append(with_first_step(alarm, incident, state_machine, window, now_ms, resources))
    return alarms


def freeze_alarms(
    state_machine: IncidentStateMachine, recovered: Collection[str] = ()
) -> list[EscalationAlarm]:
    """Return an alarm for each incident that the swarm cannot fix because automation is frozen.

    Incidents that no longer affect users get no alarm.
    """
    return [
        msgspec.structs.replace(
            _with_plan(incident, state_machine, "handed-over", FROZEN, FROZEN_REMEDY),
            id=f"{incident.key} frozen",
        )
        for incident in state_machine.open_incidents
        if incident.key not in recovered and _is_blocked_by_freeze(incident, state_machine)
    ]


def _is_blocked_by_freeze(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> bool:
    """Check whether an incident is diagnosed and a freeze of automation blocks its next step.

    An incident whose fix is being verified is not blocked.
    """
    if incident.last_diagnosis is None and len(incident.attempts) < 2:
        return False
    # This includes observe mode, where the suggested fix is reported only after the unfreeze.
    return (
        is_stopped_by_freeze(incident, state_machine) and state_machine.worked_on(incident) is None
    )


def _planned(incident: IncidentLifecycleState) -> int:
    """Count the incident's fix attempts in which a plan was proposed.

    An attempt without a plan ends at once, which happens if only a person can fix the failure.
    """
    return sum(bool(it.proposals) for it in incident.attempts)


def _with_plan(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    kind: Literal["handed-over", "asks"],
    why: str,
    remedy: str,
) -> EscalationAlarm:
    """Return an alarm that asks a person to run or approve the swarm's planned fix.

    Each fix attempt gets a different alarm ID.
    """
    alarm = EscalationAlarm(
        id=f"{incident.key} {kind} {incident.attempt.number}",
        kind=kind,
        why=why,
        incident=incident.key,
        attempts=_planned(incident),
        remedy=remedy,
    )
    if (best := incident_cause(state_machine, incident).suspect) is None:
        return alarm
    if (proposal := proposal_to_show(incident, state_machine)) is not None:
        best = proposal.plan.hypothesis  # The agents voted on this cause.
    return msgspec.structs.replace(
        alarm,
        service=best.service,
        fault=best.kind,
        probability_permille=best.probability_permille,
    )


def _with_confirmed_cause(
    alarm: EscalationAlarm, cause: SuspectedCause, incident: IncidentLifecycleState
) -> EscalationAlarm:
    """Return the alarm with its confirmed root cause and the usual fix for that cause added.

    The cause is one that a direct check of the service has confirmed.
    """
    known = CAUSES.get(cause.cause_id)
    why = alarm.why
    if why_not := _execution_failure(incident):
        why = why_not
    elif done := _executed_fixes(incident):
        why = f"{FIX_FAILED_PREFIX} {done}"
    return msgspec.structs.replace(
        alarm,
        why=why,
        service=ServiceName(cause.service),
        fault=cause.kind,
        probability_permille=cause.permille,
        remedy=known.remedy if known is not None else "",
    )


def _execution_failure(incident: IncidentLifecycleState) -> str:
    """Describe the newest fix that the actuator refused or could not finish, or return ""."""
    for attempt in reversed(incident.attempts):
        if why := not_done_because(attempt):
            has_run = any(it is not OutcomeKind.NOT_DONE for it in attempt.outcomes.values())
            return f"the fix {'may be partly applied' if has_run else 'was not applied'}: {why}"
    return ""


def _executed_fixes(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine | None = None
) -> str:
    """List the actions that were executed, as in ``restart web and to restart db``."""
    done = (
        action_in_words(labelled(state_machine, action))
        for attempt in incident.attempts
        if attempt.certificate is not None
        for step, action in enumerate(attempt.certificate.plan.actions)
        if attempt.outcomes.get(step) is OutcomeKind.DONE
    )
    return " and to ".join(dict.fromkeys(done))


def _with_failed_fixes(
    alarm: EscalationAlarm,
    incident: IncidentLifecycleState,
    best: Hypothesis,
    state_machine: IncidentStateMachine,
) -> EscalationAlarm:
    """Add the fixes that did not help, and where to look next, to ``alarm``."""
    done = _executed_fixes(incident, state_machine)
    if not done:
        return alarm
    quoted = (it for it in best.evidence if not cited_change(it))
    called = [
        label(state_machine, it.callee)
        for it in state_machine.manifest.call
        if it.caller == best.service
    ]
    below = f" and of its dependencies: {', '.join(called[:MAX_DEPENDENCIES])}" if called else ""
    return msgspec.structs.replace(
        alarm,
        why=f"{FIX_FAILED_PREFIX} {done}",
        remedy=f"check the log of {label(state_machine, best.service)}{below}",
        line=next((it.template for it in quoted if it.template and not incident_in(it)), ""),
    )


def _with_cause(
    alarm: EscalationAlarm,
    best: Hypothesis,
    window: SlidingWindow | None,
    now_ms: int,
    incident: IncidentLifecycleState,
    resources: Mapping[str, Binding],
) -> EscalationAlarm:
    """Return the alarm with the most likely cause added, and advice on what to do about that cause."""
    why_not = _execution_failure(incident)
    alarm = msgspec.structs.replace(
        alarm,
        service=best.service,
        fault=best.kind,
        probability_permille=best.probability_permille,
    )
    template = best.evidence[0].template if best.evidence else ""
    by_orchestrator = _by_orchestrator(alarm, best, window, now_ms, resources)
    # A bad release must be rolled back, even if its log explains the failure.
    if by_orchestrator is not None and best.kind is FaultKind.BAD_DEPLOY:
        return by_orchestrator
    # Read the cause in the same way as the incident summary does.
    suspected = describe_hypothesis(
        best, None, lambda it: cause_from_log_line(window, it) or classify_template(it)
    )
    cause = CAUSES.get(logged_cause_id(suspected))
    doubt = restart_doubt(best, window, now_ms) if window is not None else None
    is_explained = cause is not None and not cause.restart_fixes
    is_explained |= by_orchestrator is not None or best.kind in _CHANGE_FAULTS
    # A wait for a named address explains a log line about busy workers or timeouts.
    if (
        doubt is not None
        and not why_not
        and (doubt.reason in (WAITS_FOR_PEER, MAY_NOT_START) or not is_explained)
    ):
        why = f"a restart of {_name(best, window)} is unlikely to help, because {doubt.why}"
        return msgspec.structs.replace(alarm, why=why, remedy=doubt.next_step)
    # If a restart has already failed, a cause that a restart would fix is not the explanation.
    if cause is not None and not (cause.restart_fixes and _executed_fixes(incident)):
        return msgspec.structs.replace(
            alarm, why=cause.name, remedy=cause.remedy, line=suspected.line
        )
    if by_orchestrator is not None and by_orchestrator.line == template:
        return by_orchestrator
    if why_not:
        return msgspec.structs.replace(alarm, why=why_not)
    return _with_current_state(alarm, best, window, now_ms)


def _name(best: Hypothesis, window: SlidingWindow | None) -> str:
    return best.service if window is None else label_of(window.manifest, best.service)


def _with_current_state(
    alarm: EscalationAlarm, best: Hypothesis, window: SlidingWindow | None, now_ms: int
) -> EscalationAlarm:
    """Return the alarm with what the suspect's state shows, for a failure without a known cause."""
    template = best.evidence[0].template if best.evidence else ""
    name = _name(best, window)
    waits = restart_block_reason(window, best.service, now_ms) if window is not None else ""
    if waits:
        why = f"{name} is not restarted because {waits}"
        is_there = window is None or not is_stopped(window, best.service)
        remedy = f"check the log of {name}" if is_there else ""
        return msgspec.structs.replace(alarm, why=why, remedy=remedy)
    if window is not None and growing_queue(window, best.service, now_ms):
        return msgspec.structs.replace(
            alarm,
            why="the service's backlog keeps growing",
            remedy=f"check what {name} is waiting for; if it is just stuck, restart it",
        )
    if window is not None and best.service in services_blocking_users(window, now_ms):
        return msgspec.structs.replace(
            alarm,
            why="the service is running, but requests to it hang",
            remedy=(
                f"check whether {name} is waiting for a lock or another service; if "
                "it is just stuck, restart it"
            ),
        )
    if template and best.evidence[0].signal.kind is SignalKind.LOGS and not alarm.line:
        remedy = f"check the log of {name}"
        why = "the service keeps failing and logs an error"
        return msgspec.structs.replace(alarm, why=why, remedy=remedy, line=template)
    if window is not None and not window.cadence.status_ms and window.status(best.service) is None:
        return msgspec.structs.replace(
            alarm, why="no way to restart or change the service is configured"
        )
    if window is not None and now_ms:
        affected_callers = (best.service, *window.manifest.callers_of(best.service))
        if is_relayed_only(window, affected_callers, now_ms):
            return msgspec.structs.replace(alarm, why=RELAYED_ONLY, remedy=CHECK_MANUALLY)
    return alarm


def _by_orchestrator(
    alarm: EscalationAlarm,
    best: Hypothesis,
    window: SlidingWindow | None,
    now_ms: int,
    resources: Mapping[str, Binding],
) -> EscalationAlarm | None:
    """Return the alarm with the problem that the orchestrator, such as Kubernetes, reported.

    Return None if the evidence for the most likely cause includes no such report.
    """
    evidence = next((it for it in best.evidence if it.signal.kind is SignalKind.EVENTS), None)
    finding = cited_finding(evidence) if evidence is not None else None
    if evidence is None or finding is None:
        return None
    why = "the orchestrator reports the cause"
    remedy, is_command = _remedy_command(finding, best, resources, window)
    if _is_finding_cleared(finding, best.service, window, now_ms):
        why, remedy, is_command = (
            "the problem that the orchestrator reported has cleared",
            "",
            False,
        )
    return msgspec.structs.replace(
        alarm, why=why, remedy=remedy, line=evidence.template, ends_with_command=is_command
    )


def _is_finding_cleared(
    finding: OrchestratorFinding, service: ServiceName, window: SlidingWindow | None, now_ms: int
) -> bool:
    """Check whether the orchestrator, such as Kubernetes, has stopped reporting a service's problem.

    Return False if there is no current status from the orchestrator.
    """
    status = window.status(service) if window is not None else None
    if window is None or status is None or not window.knows_status(service, now_ms):
        return False
    return all((it.kind, it.thing) != (finding.kind, finding.thing) for it in status.findings)


def _remedy_command(
    finding: OrchestratorFinding,
    best: Hypothesis,
    resources: Mapping[str, Binding],
    window: SlidingWindow | None,
) -> tuple[str, bool]:
    """Return the remedy for an orchestrator's finding, and whether it ends with the owner's rollback command."""
    binding = resources.get(best.service)
    advice = (
        OWNER_ADVICE.of(binding.package_name) if isinstance(binding, OrchestratorBinding) else None
    )
    if advice is None:
        return remedy_for_finding(finding), False
    state = window.changes.state(best.service) if window is not None else None
    owner, is_release = state.owner if state else None, best.kind is FaultKind.BAD_DEPLOY
    is_rollback = advice.is_rollback_command
    is_command = bool(owner and is_rollback and is_rollback(finding, owner, is_release))
    return advice.remedy(finding, binding, owner, is_release=is_release), is_command


def fault_limit_alarms(state_machine: IncidentStateMachine) -> list[EscalationAlarm]:
    """Return an alarm if more agents are proven Byzantine than consensus tolerates."""
    if not state_machine.excess:
        return []
    byzantine_agents = ", ".join(sorted(state_machine.proven))
    why = (
        f"{byzantine_agents} are proven Byzantine, but only {state_machine.genesis.f} can be tolerated: "
        "consensus has halted"
    )
    return [EscalationAlarm(id=f"violated-{state_machine.genesis.epoch}", kind="violated", why=why)]
