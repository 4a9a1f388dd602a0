"""Writes an incident's brief from the same summary as its notifications. No I/O.

A brief quotes logs, findings and changes, so an LLM receives it only through the investigation tools.
"""

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, voting
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.recovery_status import RecoveryStatus
from engine.consensus.state_machine.state import IncidentLifecycleState, ProposalState
from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.core.types import AssessmentVerdict
from engine.observe.checks.wording import listed
from engine.observe.telemetry.stacks import PYTHON_TRACEBACK_HEAD
from engine.outputs.notify.engine_status import EscalationAlarm
from engine.outputs.notify.message import to_plain_line
from engine.outputs.summary.change_text import (
    MAX_EXCERPT_LINE_CHARS,
    diff_excerpt,
    is_named_release,
)
from engine.outputs.summary.findings import is_symptom, sites_with_error_page
from engine.outputs.summary.formatting import (
    MINUTE_MS,
    broke,
    capitalize_first,
    describe_alerts,
    describe_change,
    describe_change_coverage,
    describe_impact,
    describe_instance_comparison,
    describe_losses,
    describe_problem,
    describe_response,
    describe_site_outage,
    follow_up_task,
    format_user_share,
    is_observed_crash,
    service_names,
    short_headline,
    symptom_texts,
    with_repeat_counts,
)
from engine.outputs.summary.model import IncidentSummary, PrecedingChange
from engine.outputs.summary.names import command_name, label, labelled_plan
from engine.outputs.summary.requested_plans import proposal_origin
from engine.outputs.summary.walks import all_hops, walk_command
from engine.reports.incidents.views.blockers import AWAITING_ACTUATOR, blocking_reason
from engine.reports.incidents.views.change_facts import change_to_undo, undo_step
from engine.reports.incidents.views.commands import proposal_to_show
from engine.reports.incidents.views.operation_text import actions_in_words
from engine.reports.incidents.views.plan_details import PlanDetails
from engine.stream.briefs import FixStep, IncidentBrief, IncidentNote
from engine.stream.changes import with_short_paths
from engine.stream.incident_status import state_label
from engine.stream.labels import required_votes
from engine.stream.state import TimelineEntry

MAX_EVIDENCE = 8
MAX_EVIDENCE_CHARS = 240
MAX_DETAILS = 3
MAX_CHANGES = 6
MAX_NOTES = 10
_WITHOUT_CURRENT_FIX = frozenset({IncidentStatus.ESCALATED, IncidentStatus.TAKEN_OVER})


class BriefContext(msgspec.Struct, frozen=True, kw_only=True):
    """The inputs of a brief that are neither in the ledger nor in the incident summary."""

    now_ms: int = 0
    plan: PlanDetails | None = None
    """The description of the plan that ``fix_to_show`` returns."""
    alarm: EscalationAlarm | None = None
    no_plan: str = ""
    """Why the agents hold a restart back."""
    timeline: Sequence[TimelineEntry] = ()
    log_line: str = ""
    """A real, redacted log line, which replaces the log template of the diagnosis."""
    observations: tuple[str, ...] = ()
    """Further evidence, such as the failed health checks."""
    proposal_texts: Mapping[bytes, str] = {}
    impact_service: str = ""
    recent_errors_permille: int = 0
    """The highest share of failed requests to ``impact_service`` in the last minute."""
    why_uncounted: str = ""
    """Why the request counts are incomplete, if they are."""
    measures_users: bool = True
    """Whether any probe or request count would show that user requests fail."""
    failing_work: tuple[str, ...] = ()
    """The incident's workers, queues and jobs that fail now."""


def fix_to_show(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> ProposalState | None:
    """Return the fix that is proposed or running, or that ended the incident."""
    proposal = proposal_to_show(incident, state_machine)
    if proposal is None or proposal.refused or incident.status in _WITHOUT_CURRENT_FIX:
        return None
    is_unused = incident.status.is_closed and incident.status is not IncidentStatus.RECOVERED
    return None if is_unused else proposal


def incident_brief(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    summary: IncidentSummary,
    context: BriefContext,
) -> IncidentBrief:
    """Return what the person on call needs to know about ``incident``."""
    plan, declared = context.plan, state_machine.declaration_of(incident.key)
    if plan is not None and incident.is_copied(incident.attempt):
        # The commands, the risk and the warnings are those of the action, not of its undo.
        steps = (FixStep(f"Undo the earlier action: {it.text}", host=it.host) for it in plan.steps)
        plan = msgspec.structs.replace(plan, steps=tuple(steps), risk="", warnings=())
    next_step, next_command = _next_step(incident, state_machine, summary, context)
    changes = with_repeat_counts(_change(it, summary) for it in summary.changes)[:MAX_CHANGES]
    evidence = (to_plain_line(it, MAX_EVIDENCE_CHARS) for it in _evidence(summary, context))
    comparison = filter(None, [describe_instance_comparison(summary)])
    return IncidentBrief(
        headline=short_headline(summary),
        state=_state(incident, state_machine, summary),
        severity=state_machine.severity_of(incident.key),
        impact=_impact(summary, context),
        impact_service=context.impact_service,
        cause=_cause(summary),
        problem=describe_problem(summary) if summary.cause is not None else "",
        evidence=tuple(dict.fromkeys(evidence))[:MAX_EVIDENCE],
        request_path=_request_path(summary),
        what_changed=(*comparison, *changes, *describe_change_coverage(summary)),
        fix=plan.steps if plan is not None else (),
        risk=plan.risk if plan is not None else "",
        warnings=plan.warnings if plan is not None and not summary.is_over else (),
        next_step=next_step,
        next_command=next_command,
        votes=_votes(incident, state_machine),
        acknowledged_by=", ".join(summary.responders),
        declared_by=declared.operator if declared is not None else "",
        proposal=_proposal(incident, state_machine, context),
        notes=tuple(_notes(context.timeline))[-MAX_NOTES:],
        diff=_diff(summary),
    )


def _request_path(summary: IncidentSummary) -> tuple[str, ...]:
    hops = tuple(all_hops(summary))
    # The hops are in the present tense.
    return (f"During the incident: {hops[0]}", *hops[1:]) if hops and summary.is_over else hops


def _diff(summary: IncidentSummary) -> tuple[str, ...]:
    blamed = summary.what_changed.blamed if summary.what_changed is not None else ()
    whole = blamed[0].diff.splitlines() if blamed else []
    if blamed and is_named_release(blamed[0]):
        whole = [it for it in whole if it[:1] not in "-+"]  # They only repeat the two versions.
    # A line with shortened paths is easier to read than one that the excerpt cuts.
    shortened = with_short_paths("\n".join(it[1:] for it in whole), 0).split("\n")
    lines = (
        it[0] + short if len(it) > MAX_EXCERPT_LINE_CHARS else it
        for it, short in zip(whole, shortened, strict=False)
    )
    return tuple(diff_excerpt("\n".join(lines)).splitlines())


def _change(change: PrecedingChange, summary: IncidentSummary) -> str:
    """Describe a change, beginning with how long before the incident it was made."""
    earlier_ms = summary.since_ms - change.at_ms if change.at_ms else 0
    text = with_short_paths(describe_change(change))
    if earlier_ms < 1_000:
        return text
    unit_ms = MINUTE_MS if earlier_ms >= MINUTE_MS else 1_000
    return f"{format_time_span(earlier_ms // unit_ms * unit_ms)} earlier, {text}"


def _state(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine, summary: IncidentSummary
) -> str:
    if summary.is_frozen:
        return "Blocked by a freeze"
    if summary.action_result and incident.status is IncidentStatus.SUBSIDED:
        return "Closed: the action was not done"
    if incident.status.is_automatic and state_machine.worked_on(incident) is not None:
        return "In a maintenance window"
    if summary.is_unverified:
        return "Closed, recovery not verified"
    is_awaited = has_recovery_status(state_machine, incident.key, RecoveryStatus.AWAITED)
    if is_awaited and incident.status is IncidentStatus.ACTED:
        return "Waiting for a request that tests the fix"
    if has_recovery_status(state_machine, incident.key, RecoveryStatus.POSTPONED):
        return "Postponed, usage has not levelled off"
    if has_recovery_status(state_machine, incident.key, RecoveryStatus.UNACCEPTED):
        return "No recovery seen; resolve it by hand"
    return state_label(incident.status)


def _impact(summary: IncidentSummary, context: BriefContext) -> str:
    impact, losses = describe_impact(summary), describe_losses(summary)
    has_error_page = bool(sites_with_error_page(summary.findings))
    outage = describe_site_outage(summary, is_total_expected=summary.is_over)
    outage = outage if has_error_page or not impact else ""
    if summary.is_over:
        user_impact = summary.user_impact
        if (
            user_impact.is_counted and user_impact.requests and not user_impact.is_kept
        ):  # The counts include the share.
            is_timed = user_impact.lasted_ms and not has_error_page
            lasted = f" in {format_time_span(user_impact.lasted_ms)}" if is_timed else ""
            return capitalize_first(f"{losses}{lasted}")
        text = "; ".join(
            filter(None, (impact, losses if user_impact.failed or not impact else outage))
        )
        return capitalize_first(
            text or "the impact on users was not measured", service_names(summary)
        )
    impact = "; ".join(filter(None, (impact, outage)))
    if not impact and context.failing_work:
        return f"Background work is failing: {listed(context.failing_work)}"
    if not impact and context.why_uncounted:
        return f"Unknown: {context.why_uncounted}"
    if not impact and not context.measures_users:
        return "Unknown: no probe or request count measures what users experience"
    if not impact:
        if context.recent_errors_permille:
            share = format_user_share(context.recent_errors_permille)
            is_bound = context.recent_errors_permille < 10  # It reads "less than 1%".
            share = capitalize_first(share) if is_bound else f"Up to {share}"
            return f"{share} of requests to {context.impact_service} failed in the last minute"
        return "No failed user requests have been counted yet"
    since_ms = summary.user_impact.since_ms or summary.since_ms
    # Whole minutes, so that the brief does not change every second.
    lasted_ms = (context.now_ms - since_ms) // MINUTE_MS * MINUTE_MS if since_ms else 0
    if lasted_ms > 0 and not summary.user_impact.healthy_since_ms:
        impact += f"; this began {format_time_span(lasted_ms)} ago"
    return capitalize_first(impact, service_names(summary))


def _cause(summary: IncidentSummary) -> str:
    cause = summary.cause
    if cause is not None and cause.is_requested_undo:
        return capitalize_first(describe_problem(summary), service_names(summary))
    if cause is not None and not cause.is_confirmed and is_observed_crash(cause):
        problem = capitalize_first(describe_problem(summary), service_names(summary))
        return f"{problem}; the agents have not confirmed that this is the cause"
    if cause is not None:
        return f"{'Confirmed' if cause.is_confirmed else 'Suspected'}: {describe_problem(summary)}"
    if not summary.suspects:
        return "Unknown" if summary.is_over else "Not known yet"
    # Errors, hangs and slowness of one service are one suspicion, so each service is named once.
    likeliest = {it.service: it for it in reversed(summary.suspects)}.values()
    named = (broke(it, over=summary.is_over) for it in summary.suspects if it in likeliest)
    return f"Not confirmed. Possibly {', or '.join(named)}"


def _evidence(summary: IncidentSummary, context: BriefContext) -> Iterator[str]:
    best = summary.suspects[0] if summary.suspects else None
    confirming = best.finding if best is not None else None
    others = [it for it in summary.findings if it != confirming]
    if confirming is not None:
        yield from confirming.details[:MAX_DETAILS]
    yield from (it.statement for it in others if not is_symptom(it))
    blamed = summary.what_changed.blamed if summary.what_changed is not None else ()
    for change in (it for it in blamed[:1] if it.verdict_text):
        yield f"Change {change.short_id}: {' '.join(change.verdict_text.splitlines()[:2])}"
    line = context.log_line or (best.line if best is not None else "")
    if line and line != PYTHON_TRACEBACK_HEAD:
        yield f"Log: “{line}”"
    if best is not None and best.check:
        yield f"{best.name} {best.check}"
    yield from context.observations
    yield from (it.statement for it in others if is_symptom(it))
    if summary.alerts:
        yield capitalize_first(describe_alerts(summary.alerts, over=summary.is_over))
    if not summary.findings:  # A finding's anomaly has no values of its own.
        yield from symptom_texts(summary, best.name if best is not None else "")


def _next_step(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    summary: IncidentSummary,
    context: BriefContext,
) -> tuple[str, str]:
    """Return what a person should do now, and a command that helps with it."""
    status, held = incident.status, blocking_reason(incident, state_machine)
    if summary.is_over:
        task = follow_up_task(summary)
        return " ".join(filter(None, (task and f"{task}.", describe_response(summary)))), ""
    if status.is_automatic and (service := state_machine.worked_on(incident)) is not None:
        name = label(state_machine, service)
        step = f"No fix runs while {name} is in a maintenance window. End it when you are done."
        return step, f"{COMMAND} maintenance end {command_name(state_machine.manifest, service)}"
    if summary.is_frozen:
        step = "Unfreeze automation so that a fix can run, or fix the problem yourself."
        return step, f"{COMMAND} unfreeze"
    if status is IncidentStatus.AWAITING_APPROVAL:
        return f"Approve or reject the fix. {capitalize_first(held)}.", ""
    if status is IncidentStatus.OBSERVED and context.plan is not None:
        step = "Apply the fix yourself, because the policy is observe-only. To be asked next time:"
        return step, f"{COMMAND} policy trust {_target(incident, state_machine)} ask"
    if not status.is_automatic:
        return _manual_step(summary, context.alarm)
    if status is IncidentStatus.CLAIMED:
        return "Nothing to do yet: too few agents have detected this problem.", ""
    waiting = (context.no_plan if status is IncidentStatus.DIAGNOSED else "") or (
        held if status in AWAITING_ACTUATOR else ""
    )
    if waiting:
        return f"Incident Commander is waiting: {waiting}.", _finding_command(summary)
    return "Nothing to do now: Incident Commander is working on it.", ""


def _target(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> str:
    proposal = fix_to_show(incident, state_machine)
    service = proposal.plan.actions[0].service if proposal is not None else incident.subject
    return command_name(state_machine.manifest, service)


def _finding_command(summary: IncidentSummary) -> str:
    return walk_command(summary) or (summary.finding.next_command if summary.finding else "")


def _manual_step(summary: IncidentSummary, alarm: EscalationAlarm | None) -> tuple[str, str]:
    """Return the first step and its command for an incident that the agents no longer work on."""
    change, command = change_to_undo(summary), _finding_command(summary)
    if change is not None and change.undo_command and change.owner is None:
        remedy = f"undo change {change.short_id} of {change.label}"
        command = change.undo_command
    elif change is not None:
        by_hand = f"undo change {change.short_id} of {change.label} by hand"
        remedy = undo_step(summary) if change.owner is not None else by_hand
        command = f"{COMMAND} change show {change.short_id}"
    elif alarm is not None and alarm.remedy and not (command and command in alarm.remedy):
        remedy = alarm.remedy
    elif summary.cause is not None:
        remedy = "fix the cause by hand"
    else:
        remedy = f"check {summary.suspects[0].name} first" if summary.suspects else "find the cause"
    why = alarm.why if alarm is not None else "an operator has taken over"
    # The remedy may end with a command, so nothing follows it.
    return f"Not fixed automatically: {why}. {capitalize_first(remedy)}", command


def _votes(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> str:
    proposal, agents = fix_to_show(incident, state_machine), state_machine.genesis.n
    if proposal is None or incident.is_copied(incident.attempt):
        count = len(incident.witnesses)
        return f"{count} of {agents} agents detected the problem" if count else ""
    accepts = proposal.count(AssessmentVerdict.ACCEPT)
    text = f"{accepts} of {agents} agents agree"
    if rejects := proposal.count(AssessmentVerdict.REJECT):
        text += f", {rejects} against"
    if (certificate := incident.attempt.certificate) is not None:
        return f"{text}; {len(certificate.signatures)} signed the fix"
    needed = voting.threshold_of(proposal.plan.risk, state_machine.genesis)
    quorum = state_machine.genesis.quorum
    return f"{text} ({required_votes(needed, quorum)})" if accepts < quorum else text


def _proposal(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine, context: BriefContext
) -> tuple[str, ...]:
    origin = proposal_origin(
        incident, incident.attempt.number, state_machine, context.proposal_texts
    )
    if origin is None:
        return ()
    first = f"Proposed by {origin.proposer}"
    if fix_to_show(incident, state_machine) is None and (
        request := state_machine.current_request(incident)
    ):
        first += f": {actions_in_words(labelled_plan(state_machine, request.plan))}"
    return tuple(filter(None, (first, *origin.votes, origin.text)))


def _notes(timeline: Sequence[TimelineEntry]) -> Iterator[IncidentNote]:
    for it in timeline:
        if it.kind == "noted":
            yield IncidentNote(it.at_ms, it.who, it.text)
        elif it.note is not None:
            yield IncidentNote(it.at_ms, *it.note)
