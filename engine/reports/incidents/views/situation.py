"""Builds the notifier's input: a short description of each open incident. No I/O.

A single Byzantine agent cannot inject text. Service names come from the manifest, an anomaly must
have been reported by more agents than can be Byzantine (f + 1), and a log line is quoted only if
the engine has read it too. Everything else is typed values in fixed phrases.
"""

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from engine.agents.diagnosis.scope import causes_of, joined_subjects
from engine.agents.planning.past_attempts import is_forecast_leak
from engine.consensus.cluster.approval_reasons import FAULT_RETURNED, describe_approval_reason
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.probation import relapsed_incidents
from engine.consensus.state_machine.recovery_status import RecoveryStatus
from engine.consensus.state_machine.state import IncidentLifecycleState, ProposalState
from engine.core.installation import COMMAND, CONSOLE_COMMAND
from engine.core.quantities import pluralize
from engine.core.types import (
    FaultKind,
    IncidentAcknowledged,
    IncidentKey,
)
from engine.observe.checks.traffic.saturation import SATURATION, rules_in
from engine.observe.checks.work import WORK_CHECK_IDS
from engine.observe.fleet.manifest import EXTERNAL_CALLER
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import (
    LOG_LINE,
    OLD_LOG_LINE,
    EscalationAlarm,
    Failure,
    FieldLabel,
    NotificationField,
    NotificationStage,
    OpenProblem,
    StatedCause,
)
from engine.outputs.notify.message import uncut_command
from engine.outputs.summary.builder import notes_in
from engine.outputs.summary.findings import (
    failing_routes,
    failing_sites,
    sites_with_error_page,
)
from engine.outputs.summary.formatting import (
    affected_sites,
    broke,
    capitalize_first,
    external_at_fault,
    headline,
    logged_cause_id,
    name_sites,
    short_headline,
    symptom_texts,
)
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import ExitKind, IncidentSummary
from engine.outputs.summary.names import command_name, label, labelled
from engine.outputs.summary.phrases import describe_action
from engine.outputs.summary.requested_plans import proposal_origin
from engine.outputs.summary.walks import failing_hop, walk_advice
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.alarms import (
    FROZEN,
    escalation_alarms,
    fault_limit_alarms,
    freeze_alarms,
)
from engine.reports.incidents.views.blockers import AWAITING_ACTUATOR, blocking_reason
from engine.reports.incidents.views.change_facts import (
    change_facts,
    undo_step,
    undo_step_ends_with_command,
)
from engine.reports.incidents.views.check_facts import failed_checks
from engine.reports.incidents.views.commands import NO_BINDINGS, proposal_to_show
from engine.reports.incidents.views.current_failures import current_failures, current_symptoms
from engine.reports.incidents.views.incident import why_no_plan
from engine.reports.incidents.views.manual_status import (
    MAX_PAGING_SEVERITY,
    manual_advice,
    never_pages,
)
from engine.reports.incidents.views.page_outline import (
    NextStep,
    manual_step,
    next_command,
    page_outline,
)
from engine.reports.incidents.views.plan_details import plan_details
from engine.reports.incidents.views.summaries import agreed_anomalies as agreed_anomalies
from engine.reports.incidents.views.summaries import (
    closed_incident_summaries as closed_incident_summaries,
)
from engine.reports.incidents.views.summaries import open_incident_summary
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.reports.incidents.views.undo_plans import describe_undo_plan
from engine.stream.changes import ChangeHistory

MAX_NAMED = 6
MAX_NOTES = 3
CURRENT_LINE_MS = 30_000
"""A line that has not been logged for this long is quoted as a past error."""
CONSOLE = CONSOLE_COMMAND

"""The command with which a person reviews a plan and decides on it."""
_PROGRESS_TEXTS = {
    IncidentStatus.OPEN: "is looking for the cause",
    IncidentStatus.DIAGNOSED: "is looking for a fix",
    IncidentStatus.PROPOSED: "is evaluating a fix",
    IncidentStatus.DECIDED: "has chosen a fix",
    IncidentStatus.CERTIFIED: "is applying a fix",
    IncidentStatus.ACTED: "has applied a fix and is checking the result",
    IncidentStatus.UNDOING: "is undoing its fix",
}
_PLAN_CHOSEN = frozenset(
    {IncidentStatus.DECIDED, IncidentStatus.CERTIFIED, IncidentStatus.ACTED, IncidentStatus.UNDOING}
)
_SYMPTOM_KINDS = frozenset({FaultKind.ERRORS, FaultKind.HANG, FaultKind.SLOW})


def open_problems(
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
    opened_ms: Mapping[IncidentKey, int],
    resources: Mapping[str, Binding] = NO_BINDINGS,
    now_ms: int = 0,
    impact_tracker: ImpactTracker | None = None,
    timelines: IncidentTimelines | None = None,
) -> tuple[tuple[OpenProblem, ...], tuple[EscalationAlarm, ...]]:
    """Return the open problems for the notification channels, and the escalation alarms.

    The alarms go to the targets in the ``[handover]`` settings section. ``impact_tracker`` tracks how
    many user requests have failed since each incident began, and ``timelines`` has the notes.
    """
    alarms = [
        *escalation_alarms(state_machine, window, now_ms, resources),
        *fault_limit_alarms(state_machine),
    ]
    waiting = [it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED]
    accounts: dict[str, IncidentSummary] = {
        it.key: open_incident_summary(it, state_machine, window, opened_ms, impact_tracker, now_ms)
        for it in waiting
    }
    alarms += freeze_alarms(
        state_machine, {key for key, it in accounts.items() if it.user_impact.healthy_since_ms}
    )
    alarms = [_with_undo_step(it, accounts.get(it.incident)) for it in alarms]
    history = impact_tracker.change_history if impact_tracker is not None else None
    by_incident = {alarm.incident: alarm for alarm in alarms if alarm.incident}
    found = [
        _build_failure(
            incident,
            by_incident.get(incident.key),
            state_machine,
            window,
            resources,
            accounts[incident.key],
            why_no_plan(incident, window, now_ms),
            now_ms,
            current_failures(
                *(incident, state_machine, window, accounts[incident.key]),
                *(opened_ms.get(incident.key, 0), now_ms, impact_tracker),
            ),
            impact_tracker.evidence.get(incident.key, "") if impact_tracker is not None else "",
            history,
        )
        for incident in waiting
    ]
    texts = impact_tracker.proposal_texts if impact_tracker is not None else {}
    found = [_with_notes(_with_proposer(it, state_machine, texts), timelines) for it in found]
    quiet = {it.key for it in found if it.never_pages}
    alarms = [it for it in alarms if it.incident not in quiet]
    own = (
        OpenProblem(
            alarm.id,
            alarm.kind,
            "Too many agents are faulty or compromised",
            NotificationStage.PEOPLE,
            (
                NotificationField(FieldLabel.DETAILS, alarm.why),
                NotificationField(
                    FieldLabel.NEXT_STEP,
                    f"run {COMMAND} admin verify, and see docs/design/consensus.md",
                ),
            ),
            is_own=True,
        )
        for alarm in alarms
        if alarm.kind == "violated"
    )
    return (*found, *own), tuple(_with_finding(it, accounts.get(it.incident)) for it in alarms)


def _with_proposer(
    problem: OpenProblem, state_machine: IncidentStateMachine, texts: Mapping[bytes, str]
) -> OpenProblem:
    """Return ``problem`` with the origin of the plan that awaits approval, if an API client proposed it."""
    incident = state_machine.incidents[IncidentKey(problem.key)]
    origin = proposal_origin(incident, incident.attempt.number, state_machine, texts)
    if origin is None or problem.stage is not NotificationStage.ASKS:
        return problem
    values = {
        "Proposed by": origin.proposer,
        "Votes": "".join(origin.votes[:1]),
        "Other votes": "; ".join(origin.votes[1:]),
        "Proposal text": origin.text,
    }
    fields = (NotificationField(label, text) for label, text in values.items() if text)
    labels = [it.label for it in problem.facts]
    at = labels.index(FieldLabel.NEXT_STEP) if FieldLabel.NEXT_STEP in labels else len(labels)
    return replace(problem, facts=(*problem.facts[:at], *fields, *problem.facts[at:]))


def _with_notes(problem: OpenProblem, timelines: IncidentTimelines | None) -> OpenProblem:
    """Return ``problem`` with the newest notes that people wrote on its incident."""
    timeline = timelines.timeline(IncidentKey(problem.key)) if timelines is not None else ()
    entries = [it for it in timeline if it.kind in ("noted", "remarked")][-MAX_NOTES:]
    if not entries:
        return problem
    texts = [it.text for it in notes_in(entries)]
    labels = ("Note", "Earlier note", "Older note")
    fields = map(NotificationField, labels, reversed(texts), strict=False)
    return replace(
        problem,
        facts=(*fields, *problem.facts),
        note=texts[-1],
        note_entry=entries[-1].sequence_number,
    )


def _with_undo_step(alarm: EscalationAlarm, summary: IncidentSummary | None) -> EscalationAlarm:
    """Return ``alarm`` with the undo of the blamed change as its manual fix, if there is one."""
    is_escalated = alarm.kind == "handed-over" and alarm.why != FROZEN
    if summary is None or not is_escalated or not (step := undo_step(summary)):
        return alarm
    return replace(alarm, remedy=step, ends_with_command=undo_step_ends_with_command(summary))


def _with_finding(alarm: EscalationAlarm, summary: IncidentSummary | None) -> EscalationAlarm:
    if summary is None:
        return alarm
    return replace(alarm, cause_status=summary.cause_status, finding=summary.finding)


def _build_failure(
    incident: IncidentLifecycleState,
    alarm: EscalationAlarm | None,
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
    resources: Mapping[str, Binding],
    summary: IncidentSummary,
    no_plan: str = "",
    now_ms: int = 0,
    failures: tuple[Failure, ...] = (),
    evidence: str = "",
    history: ChangeHistory | None = None,
) -> OpenProblem:
    proposal, undone = proposal_to_show(incident, state_machine), ""
    if proposal is not None and history is not None:
        undone = describe_undo_plan(proposal.plan, state_machine, history.changes)
    stage = (
        NotificationStage.PEOPLE if alarm is not None and alarm.why == FROZEN else _stage(incident)
    )
    activity = _activity(incident, stage, alarm, state_machine, no_plan)
    is_revised = incident.attempt.number in state_machine.follow_up_of(incident.key).revised
    if is_revised and stage is NotificationStage.FIXING and incident.status not in _PLAN_CHOSEN:
        stage = NotificationStage.PEOPLE  # A plan that fails the vote must not page a second time.
    step = _first_step(incident, stage, alarm, state_machine, summary, undone)
    remedy = (
        NextStep(alarm.remedy, ends_with_command=alarm.ends_with_command) if alarm else NextStep()
    )
    if not (state_machine.frozen or undo_step(summary)) and walk_advice(summary):
        remedy = NextStep(walk_advice(summary))
    actions = _suggested_actions(
        incident, stage, remedy, state_machine, resources, window, now_ms, undone
    )
    if summary.declared_by and 0 < summary.severity <= MAX_PAGING_SEVERITY:
        # A person has asked for help, so the page does not wait for the agents.
        stage = NotificationStage.PEOPLE if stage is NotificationStage.FIXING else stage
    if (advice := manual_advice(incident, state_machine)) is not None:
        activity = f"is waiting for an operator: {advice[0]}"
        step = NextStep(capitalize_first(advice[1]), ends_with_command=True)
    has_returned = bool(relapsed_incidents(state_machine, incident)) and not is_forecast_leak(
        incident
    )
    # Drills inject the same fault into the demo shop again and again.
    if has_returned and not (window is not None and window.is_rehearsal):
        if (returned := describe_approval_reason(FAULT_RETURNED)) not in activity:
            activity += f"; {returned}"
        if stage is NotificationStage.FIXING and _is_fixed_unattended(incident):
            # No request for approval has paged anybody.
            stage = NotificationStage.PEOPLE
            service = summary.suspects[0].name if summary.suspects else summary.subject_name
            step = NextStep(
                capitalize_first(walk_advice(summary))
                or f"Check the log of {service} for why the fault has returned after its fix"
            )
    joined = [label(state_machine, it) for it in joined_subjects(incident, state_machine)]
    more = f" (and {pluralize(len(joined), 'more service')})" if joined else ""
    facts = [
        *change_facts(summary, is_for_person=stage is NotificationStage.PEOPLE),
        *_impact(incident, state_machine, summary),
        *((NotificationField(FieldLabel.ALSO_AFFECTED, ", ".join(joined)),) if joined else ()),
        *failed_checks(incident, summary, window),
        *_cause(summary),
        *_findings(summary),
        *(_failover(summary) if stage is NotificationStage.PEOPLE else ()),
        *_evidence(summary, evidence),
        *_log_line(incident, summary, window, now_ms),
        NotificationField(
            FieldLabel.STATUS,
            f"Incident Commander {activity}",
        ),
        *actions,
    ]
    timed = incident.acknowledged
    person, until_ms = "", 0
    if timed is not None and isinstance(timed.order, IncidentAcknowledged):
        person, until_ms = timed.order.person or timed.operator, timed.order.until_ms
    elif incident.status is IncidentStatus.TAKEN_OVER:
        person = "an operator"
    pending_proposal = proposal if stage is NotificationStage.ASKS else None
    has_plan = proposal is not None and _is_awaiting_person(incident, stage)
    has_news = (
        has_returned
        or advice is not None
        or _has_status_news(incident, state_machine, pending_proposal)
    )
    return OpenProblem(
        key=incident.key,
        subject=incident.subject,
        title=headline(summary) + more,
        short_title=short_headline(summary),
        stage=stage,
        facts=tuple(facts),
        since_ms=summary.since_ms,
        acknowledged=person,
        is_planned=state_machine.worked_on(incident) is not None,
        do=step.text,
        ends_with_command=step.ends_with_command,
        fault=_fault_key(summary),
        acknowledged_until_ms=until_ms,
        healthy_since_ms=summary.user_impact.healthy_since_ms,
        waits_until_ms=pending_proposal.plan.not_after_ms if pending_proposal is not None else 0,
        approved=sum(
            it.approval is not None
            for attempt in incident.attempts
            for it in attempt.proposals.values()
        ),
        is_undiagnosed=not summary.suspects and not summary.declared_by,
        template=summary.suspects[0].line if summary.suspects else "",
        failures=failures,
        cause_status=summary.cause_status,
        finding=summary.finding,
        what_changed=summary.what_changed,
        severity=summary.severity,
        never_pages=never_pages(incident, state_machine),
        symptoms=current_symptoms(incident, state_machine, window, now_ms)
        if window is not None
        else (),
        has_returned=has_returned,
        awaits_requests=has_recovery_status(state_machine, incident.key, RecoveryStatus.AWAITED)
        or has_recovery_status(state_machine, incident.key, RecoveryStatus.POSTPONED)
        or _awaits_late_data(incident, window),
        cause=_stated_cause(summary),
        sites=() if summary.declared_title else tuple(affected_sites(summary)),
        is_revised=bool(state_machine.follow_up_of(incident.key).revised),
        page=page_outline(summary, stage, step, has_plan=has_plan, has_news=has_news),
    )


def _awaits_late_data(incident: IncidentLifecycleState, window: SlidingWindow | None) -> bool:
    """Check for a fix whose effect a late source cannot show yet. The agents' timeouts limit this wait."""
    has_fix = incident.status in (IncidentStatus.CERTIFIED, IncidentStatus.ACTED)
    return has_fix and window is not None and window.source_delay_ms(causes_of(incident)) > 0


def _has_status_news(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    proposal: ProposalState | None,
) -> bool:
    """Check whether the status tells of a fix that was tried, or of what holds one back."""
    if proposal is not None:
        return bool(proposal.plan.approval_reasons)
    return (
        incident.status is not IncidentStatus.ESCALATED
        or any(it.proposals for it in incident.attempts)
        or bool(state_machine.frozen or blocking_reason(incident, state_machine))
        or has_recovery_status(state_machine, incident.key, RecoveryStatus.AWAITED)
    )


def _stated_cause(summary: IncidentSummary) -> StatedCause | None:
    if not summary.suspects:
        return None
    first = summary.suspects[0]
    return StatedCause(first.service, first.kind, first.cause_id or first.finding_kind)


def _is_fixed_unattended(incident: IncidentLifecycleState) -> bool:
    """Check whether a fix for ``incident`` was certified, and no person has approved any."""
    proposals = (it for attempt in incident.attempts for it in attempt.proposals.values())
    is_certified = any(it.certificate is not None for it in incident.attempts)
    return is_certified and all(it.approval is None for it in proposals)


def _fault_key(summary: IncidentSummary) -> str:
    """Return a key for the fault that is the same if the fault recurs."""
    if summary.suspects:
        best = summary.suspects[0]
        check = best.finding.check if best.finding is not None else ""
        stop = ExitKind.STOPPED if best.exit_kind is ExitKind.STOPPED else ""
        parts = (best.service, best.kind, logged_cause_id(best), check, stop)
        return " ".join(filter(None, (*parts, external_at_fault(best))))
    if summary.declared_by:
        return summary.incident  # A declaration is never a repeat.
    return " ".join(sorted(it.name for it in summary.alerts)) or summary.subject


def _stage(incident: IncidentLifecycleState) -> NotificationStage:
    if incident.status is IncidentStatus.AWAITING_APPROVAL:
        return NotificationStage.ASKS
    return NotificationStage.FIXING if incident.status.is_automatic else NotificationStage.PEOPLE


# --- Symptoms and impact --------------------------------------------------------------------------


def _impact(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine, summary: IncidentSummary
) -> Iterator[NotificationField]:
    if symptoms := symptom_texts(summary):
        yield NotificationField(FieldLabel.SYMPTOM, "; ".join(symptoms))
    subject = state_machine.manifest.slo.subject
    callers = [
        label(state_machine, it)
        for it in state_machine.manifest.callers_of(incident.subject)[:MAX_NAMED]
    ]
    if sites_with_error_page(summary.findings):
        # Neither the access log nor the probe of the user-facing URL shows these users.
        sites = name_sites(failing_sites(summary.findings))
        yield NotificationField(FieldLabel.AFFECTED, f"users of {sites}")
    elif summary.user_impact.subject or incident.subject == subject:
        yield NotificationField(
            FieldLabel.AFFECTED,
            _affected_users(summary) if subject == EXTERNAL_CALLER else f"users of {subject}",
        )
    elif callers:
        is_one = len(callers) == 1 and callers[0] != EXTERNAL_CALLER
        yield NotificationField(
            FieldLabel.AFFECTED,
            f"{', '.join(callers)}, which depend{'s' if is_one else ''} on {summary.subject_name}",
        )


def _affected_users(summary: IncidentSummary) -> str:
    """Name the affected users. A failing probe or route does not show that all users are affected."""
    if routes := failing_routes(summary.findings):
        return f"users of {', '.join(routes[:MAX_NAMED])}"
    return "users of the probed URL" if summary.user_impact.is_probe_only else "users"


# --- Cause ----------------------------------------------------------------------------------------


def _cause(summary: IncidentSummary) -> Iterator[NotificationField]:
    if summary.alerts:
        yield NotificationField("Alert", ", ".join(it.name for it in summary.alerts))
    if not summary.suspects:
        if summary.finding is not None and summary.finding.check in WORK_CHECK_IDS:
            yield NotificationField(FieldLabel.CAUSE, "see the finding")
        elif summary.anomaly_texts or not summary.declared_by:
            yield NotificationField(FieldLabel.CAUSE, "unknown")
        return
    best = summary.suspects[0]
    # Errors, hangs and slowness of one service are one suspicion, so only the likeliest is named.
    others = (
        it
        for it in summary.suspects[1:]
        if it.service != best.service or not {it.kind, best.kind} <= _SYMPTOM_KINDS
    )
    named = [best] if best.is_sure else [best, *others]
    yield NotificationField(
        FieldLabel.CONFIRMED if best.is_confirmed else FieldLabel.SUSPECTED,
        ", or ".join(dict.fromkeys(broke(it, over=False) for it in named)),
    )
    if best.orchestrator_finding:
        yield NotificationField(FieldLabel.ORCHESTRATOR, best.orchestrator_finding)


def _findings(summary: IncidentSummary) -> Iterator[NotificationField]:
    """Yield the first finding other than the confirmed cause, and the command to run next."""
    cause = summary.suspects[0].finding if summary.suspects else None
    if other := next((it for it in summary.findings if it != cause), None):
        yield NotificationField(FieldLabel.FINDING, other.statement)
    if hops := failing_hop(summary):
        yield NotificationField(FieldLabel.REQUEST_PATH, "\n".join(hops))
    details = cause.details if cause is not None and cause.check == SATURATION.id else ()
    yield from (NotificationField("Rule", it) for it in rules_in(details))
    if command := next_command(summary):
        yield NotificationField(FieldLabel.NEXT_COMMAND, command)


def _failover(summary: IncidentSummary) -> Iterator[NotificationField]:
    """Yield the state of each replica that has lost its primary, and the command that promotes it."""
    for number, it in enumerate(summary.failover, 1):
        # The labels are keys in a webhook's body, so they must differ.
        suffix = f" {number}" if summary.failover[1:] else ""
        yield NotificationField(f"{FieldLabel.FAILOVER}{suffix}", it.statement)
        for command in it.details[:1]:
            yield NotificationField(f"{FieldLabel.PROMOTE_COMMAND}{suffix}", uncut_command(command))


def _evidence(summary: IncidentSummary, sentence: str) -> Iterator[NotificationField]:
    """Yield a sentence from the incident's snapshot of evidence, unless the cause is confirmed."""
    if sentence and not (summary.suspects and summary.suspects[0].is_confirmed):
        yield NotificationField(FieldLabel.EVIDENCE, sentence)


def _log_line(
    incident: IncidentLifecycleState,
    summary: IncidentSummary,
    window: SlidingWindow | None,
    now_ms: int,
) -> Iterator[NotificationField]:
    """Yield a notification field that quotes the suspected service's error log line.

    The field is labeled as a past error if the line is no longer logged or users are no longer affected.
    """
    line = summary.suspects[0].line if summary.suspects else ""
    diagnosis = incident.last_conclusive_diagnosis
    if not line or window is None or diagnosis is None:
        return
    cited = (it for hypothesis in diagnosis.hypotheses for it in hypothesis.evidence)
    is_logged = any(
        it.template == line
        for service in {it.signal.service for it in cited if it.template == line}
        for it in window.logs(service, max(0, now_ms - CURRENT_LINE_MS), 1 << 62)
    )
    is_current = is_logged and not summary.user_impact.healthy_since_ms
    yield NotificationField(LOG_LINE if is_current else OLD_LOG_LINE, f"“{line}”")


# --- Response -------------------------------------------------------------------------------------


def _activity(
    incident: IncidentLifecycleState,
    stage: NotificationStage,
    alarm: EscalationAlarm | None,
    state_machine: IncidentStateMachine,
    no_plan: str,
) -> str:
    """Return what Incident Commander is doing about ``incident``, or why it is not fixing it."""
    if (service := state_machine.worked_on(incident)) is not None:
        return f"is waiting: {label(state_machine, service)} is in a maintenance window"
    if has_recovery_status(state_machine, incident.key, RecoveryStatus.AWAITED):
        return "cannot verify a recovery yet: too few requests have arrived where requests failed"
    if has_recovery_status(state_machine, incident.key, RecoveryStatus.POSTPONED):
        return "has only postponed the failure: the usage has not levelled off since the fix"
    if has_recovery_status(state_machine, incident.key, RecoveryStatus.UNACCEPTED):
        return "may not see a recovery: the symptom has become the baseline, so resolve it by hand"
    if state_machine.frozen:
        return "applies no fixes: all automation is frozen"
    if incident.status is IncidentStatus.DIAGNOSED and no_plan:
        return f"is waiting: {no_plan}"
    if stage is NotificationStage.FIXING:
        return _progress(incident, state_machine)
    if incident.status is IncidentStatus.TAKEN_OVER:
        return "only observes: an operator has taken over the incident"
    if alarm is not None and alarm.kind != "asks":
        return f"has not fixed this: {alarm.why}"
    proposal = proposal_to_show(incident, state_machine)
    reasons = proposal.plan.approval_reasons if proposal is not None else ()
    why = "; ".join(map(describe_approval_reason, reasons))
    return f"is waiting for approval: {why}" if why else "is waiting for approval"


def _progress(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> str:
    """Return the current step of an automatic fix, with the chosen plan or what is blocking it."""
    held = blocking_reason(incident, state_machine)
    if held and incident.status in AWAITING_ACTUATOR:
        return f"is waiting: {held}"
    step = _PROGRESS_TEXTS.get(incident.status, "is working on it")
    chosen = incident.attempt.live if incident.status in _PLAN_CHOSEN else None
    detail = held or (_plan_steps(chosen, state_machine) if chosen is not None else "")
    return f"{step}: {detail}" if detail else step


def _plan_steps(proposal: ProposalState, state_machine: IncidentStateMachine) -> str:
    return ", then ".join(
        describe_action(labelled(state_machine, it), over=False) for it in proposal.plan.actions
    )


def _is_awaiting_person(incident: IncidentLifecycleState, stage: NotificationStage) -> bool:
    """Check whether the planned fix is waiting for a person to approve or run it.

    While automation is frozen, an approval would have no effect.
    """
    return stage is NotificationStage.ASKS or incident.status is IncidentStatus.OBSERVED


def _first_step(
    incident: IncidentLifecycleState,
    stage: NotificationStage,
    alarm: EscalationAlarm | None,
    state_machine: IncidentStateMachine,
    summary: IncidentSummary,
    undone: str = "",
) -> NextStep:
    """Return the action that the paged person should take first. It is empty if there is none.

    ``undone`` describes the incident's plan if that undoes changes.
    """
    if stage is NotificationStage.FIXING:
        return NextStep()
    proposal = proposal_to_show(incident, state_machine)
    if proposal is not None and _is_awaiting_person(incident, stage):
        plan = undone or _plan_steps(proposal, state_machine)
        return NextStep(
            f"Approval required: {plan}"
            if stage is NotificationStage.ASKS
            else capitalize_first(plan)
        )
    return manual_step(
        summary,
        alarm.remedy if alarm else "",
        is_frozen=bool(state_machine.frozen),
        ends_with_command=alarm is not None and alarm.ends_with_command,
    )


def _suggested_actions(
    incident: IncidentLifecycleState,
    stage: NotificationStage,
    remedy: NextStep,
    state_machine: IncidentStateMachine,
    resources: Mapping[str, Binding],
    window: SlidingWindow | None,
    now_ms: int,
    undone: str,
) -> Iterator[NotificationField]:
    if stage is NotificationStage.FIXING:
        return
    proposal = proposal_to_show(incident, state_machine)
    if proposal is not None and _is_awaiting_person(incident, stage):
        yield from _plan(proposal, resources, state_machine, window, now_ms, undone)
        if stage is NotificationStage.ASKS:
            yield NotificationField(
                FieldLabel.NEXT_STEP,
                f"press a to approve or r to reject in the console. To open it, run {CONSOLE}",
            )
        else:
            service = command_name(state_machine.manifest, proposal.plan.actions[0].service)
            again = f"To be asked for approval next time, run {COMMAND} policy trust {service} ask"
            yield NotificationField(FieldLabel.NEXT_STEP, f"apply the plan manually. {again}")
        return
    if remedy.ends_with_command:
        yield NotificationField(FieldLabel.NEXT_STEP, remedy.text)
        return
    yield NotificationField(
        FieldLabel.NEXT_STEP,
        f"{remedy.text}. For details, run {CONSOLE}"
        if remedy.text
        else f"run {CONSOLE} for details",
    )


def _plan(
    proposal: ProposalState,
    resources: Mapping[str, Binding],
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
    now_ms: int,
    undone: str,
) -> Iterator[NotificationField]:
    """Yield the facts that a person needs before approving a plan."""
    plan = proposal.plan
    more = f" and {plan.reached_unnamed} more" if plan.reached_unnamed else ""
    details = plan_details(plan, state_machine, resources, window, now_ms)
    yield NotificationField("Plan", undone or details.line)
    if warning := details.warning_line:
        yield NotificationField("Warning", warning)
    reached = ", ".join(label(state_machine, it) for it in plan.reached[:MAX_NAMED])
    yield NotificationField(FieldLabel.BLAST_RADIUS, f"{reached or 'nothing else'}{more}")
    yield NotificationField(FieldLabel.DIGEST, plan_digest(plan).hex()[:12])
