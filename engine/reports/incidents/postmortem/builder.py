"""Builds a postmortem from an incident's log entries and the engine's state history. No I/O."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import islice, pairwise

from msgspec.structs import replace

from engine.agents.symptoms.recovery import is_external_caller
from engine.consensus.cluster.certificate import certificate_digest, plan_digest
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.fix_effect import FixEffect
from engine.consensus.state_machine.recovery_status import RecoveryStatus
from engine.consensus.state_machine.state import Attempt, IncidentLifecycleState, ProposalState
from engine.core.quantities import format_time_span, pluralize
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    IncidentKey,
    OutcomeKind,
    SignalKind,
)
from engine.observe.fleet.manifest import EXTERNAL_CALLER
from engine.outputs.summary.builder import describe_hypothesis, suspects_of
from engine.outputs.summary.exits import with_recorded_exit
from engine.outputs.summary.formatting import (
    broke,
    describe_problem,
    external_at_fault,
    logged_cause_id,
    request_name,
    summary_text,
)
from engine.outputs.summary.impact import MAX_GAP_MS
from engine.outputs.summary.model import IncidentSummary, SuspectedCause
from engine.outputs.summary.names import labelled_anomaly, labelled_plan, labelled_signal
from engine.outputs.summary.outage_times import clipped
from engine.outputs.summary.requested_plans import proposal_origin
from engine.reports.incidents.postmortem import impact
from engine.reports.incidents.postmortem.action_items import derive_action_items
from engine.reports.incidents.postmortem.change_blocks import undo_items
from engine.reports.incidents.postmortem.collector import IncidentCollector
from engine.reports.incidents.postmortem.final_summary import build_final_summary, has_no_users
from engine.reports.incidents.postmortem.model import (
    CertificateRecord,
    EarlierIncident,
    EvidenceItem,
    FixAttempt,
    Impact,
    Postmortem,
    PostmortemSuspect,
    RootCauseAnalysis,
    StageDurations,
    TimelineMoment,
)
from engine.reports.incidents.postmortem.probe_evidence import NO_EVIDENCE, ProbeEvidence, covers
from engine.reports.incidents.postmortem.timeline import build_timeline
from engine.reports.incidents.postmortem.wording import (
    completed_actions,
    describe_observed_anomaly,
    describe_reason,
)
from engine.reports.incidents.views.incident import affects_users
from engine.reports.incidents.views.operation_text import actions_in_words
from engine.reports.incidents.views.summaries import agreed_anomalies
from engine.stream.state import ScreenState, TimelineEntry

MAX_ANOMALIES = 6
DUE_MS = 7 * 86_400_000
"""Action items are proposed to be due one week after the incident closes."""
MAX_SIMILAR = 20
MAX_CONCURRENT = 3
MAX_FAILURE_PERIODS = 4
"""Maximum number of failure periods in the timeline. If there are more, it shows the first and the last."""


def build_postmortem(
    gathered: IncidentCollector,
    colours: Sequence[impact.ProbeStateChange] = (),
    seen: Sequence[ScreenState] = (),
    doubts: Sequence[str] = (),
    probes: ProbeEvidence = NO_EVIDENCE,
    neighbours: tuple[int, int] = (0, 0),
    replaced: Collection[str] = (),
) -> Postmortem:
    """Build the postmortem of one incident.

    Args:
        gathered: What the log records about the incident.
        colours: The SLO probe's state changes, including those long before the incident.
        seen: The engine's state history during the incident, as far as it is retained.
        doubts: Warnings about data that could not be read.
        probes: The agents' recorded probe results.
        neighbours: When the previous incident ended and the next one began, or 0. Graphs omit both.
        replaced: The agents that have got a new key since the incident.
    """
    incident = gathered.incident
    assert incident is not None, "a postmortem needs an incident that is in the ledger"
    before = _possibly_affecting_users(gathered, gathered.before, seen)
    user_impact = _impact(gathered, incident, colours, seen, before, probes)
    summary = build_final_summary(gathered, replace(user_impact, site_outages=probes.sites), seen)
    began_ms = summary.since_ms
    user_impact = replace(
        user_impact, site_outages=clipped(probes.sites, began_ms, gathered.closed_ms)
    )
    times = _times(gathered, incident, user_impact, summary, is_alone=not before)
    cause = replace(_cause(incident, gathered), is_sure=summary.cause is not None)
    if summary.cause is not None and summary.cause.is_confirmed:
        cause = _confirmed(cause, summary.cause)
    meanwhile = tuple(islice(_concurrent_causes(gathered), MAX_CONCURRENT))
    tries = tuple(_fix_attempts(gathered, incident, summary))
    alike = tuple(_similar_incidents(gathered, cause.suspect, incident))
    from_ms, until_ms = min(neighbours[0], began_ms), max(neighbours[1], gathered.closed_ms)
    charted = [
        it for it in seen if from_ms <= it.at_ms and (not neighbours[1] or it.at_ms <= until_ms)
    ]
    served = impact.success_graph(charted)
    due_ms = gathered.closed_ms + DUE_MS if gathered.closed_ms else 0
    noticed = format_time_span(times.notice_ms) if times.notice_ms is not None else ""
    follow_ups = derive_action_items(
        incident,
        alike,
        times.notice_ms,
        sorted(it for it in gathered.state_machine.proven if it not in replaced),
        is_sure=cause.is_sure,
        cause_id=cause.suspect.cause_id if cause.suspect else "",
        external=external_at_fault(summary.suspects[0]) if summary.suspects else "",
        meanwhile=meanwhile,
        is_frozen=summary.is_frozen,
        confirmed=summary.cause if cause.is_confirmed else None,
        is_requested_undo=summary.cause is not None and summary.cause.is_requested_undo,
        state_machine=gathered.state_machine,
    )
    return Postmortem(
        incident=incident.key,
        cluster=gathered.state_machine.cluster.hex(),
        title=describe_problem(summary),
        status=incident.status,
        is_unverified=summary.is_unverified,
        summary=summary_text(summary, noticed),
        began_ms=began_ms,
        ended_ms=gathered.closed_ms,
        entries=(gathered.first, gathered.last),
        times=times,
        impact=user_impact,
        cause=cause,
        tries=tries,
        timeline=tuple(_timeline(gathered, user_impact)),
        alike=alike,
        tasks=tuple(
            replace(it, owner=next(iter(summary.responders), ""), due_ms=due_ms)
            for it in (*undo_items(summary), *follow_ups)
        ),
        certificates=tuple(_certificates(incident)),
        record=tuple(gathered.record),
        left_out=gathered.left_out,
        served=(served,) if served is not None else (),
        failing=impact.error_graphs(charted, cause.suspect.service if cause.suspect else ""),
        doubts=tuple(doubts),
        incident_summary=summary,
        severity=summary.severity,
        declared_by=summary.declared_by,
        cause_status=summary.cause_status,
        finding=summary.finding,
        what_changed=summary.what_changed,
        meanwhile=meanwhile,
    )


def _concurrent_causes(gathered: IncidentCollector) -> Iterator[str]:
    """Yield a text such as ``mariadb crashed (shop/mariadb#1)`` per concurrent incident with a known cause."""
    for key in (*gathered.before, *gathered.meanwhile):
        other = gathered.state_machine.incidents.get(IncidentKey(key))
        suspects = suspects_of(other, gathered.state_machine) if other is not None else ()
        if best := next((it for it in suspects if it.is_sure), None):
            yield f"{broke(best, over=True)} ({key})"


# --- User impact and durations --------------------------------------------------------------------


def _impact(
    gathered: IncidentCollector,
    incident: IncidentLifecycleState,
    colours: Sequence[impact.ProbeStateChange],
    seen: Sequence[ScreenState],
    before: Sequence[str],
    probes: ProbeEvidence,
) -> Impact:
    seen_by_agents = (it for found in incident.witnesses.values() for it in found)
    # Several agents report the same signal. Keep the first report of each.
    by_signal = {it.signal: it for it in reversed([*incident.anomalies, *seen_by_agents])}
    anomaly_texts = [
        describe_observed_anomaly(labelled_anomaly(gathered.state_machine, it))
        for it in reversed(by_signal.values())
    ]
    by_page = not gathered.state_machine.genesis.probe
    if by_page:
        colours = impact.probe_states_from_history(seen)
    opened_ms, end_ms = gathered.opened_ms, gathered.closed_ms or gathered.newest_ms
    slo = gathered.state_machine.manifest.slo
    bad = impact.periods_during(
        impact.failure_periods(colours), opened_ms, gathered.closed_ms, slo.hold_ms
    )
    # The engine's history is finer, and notifications were made from it, but it may have gaps.
    is_recorded = covers((it.at_ms for it in seen), opened_ms, end_ms, MAX_GAP_MS)
    if probes.bad and not (bad and is_recorded):
        bad = probes.bad
    probed, bad = (
        bad,
        gathered.traffic.extended(bad, gathered.closed_ms, gathered.state_machine.genesis.f),
    )
    by_access_log = bad != probed
    if bad and not by_access_log and has_no_users(gathered, seen):
        return Impact(
            anomaly_texts=tuple(anomaly_texts[:MAX_ANOMALIES])
        )  # The probes saw another outage.
    if before:
        # Failures before this incident opened belong to the earlier incident.
        bad = tuple(
            (max(since_ms, opened_ms), end_ms)
            for since_ms, end_ms in bad
            if not end_ms or end_ms > opened_ms
        )
    evidence = "" if bad else _evidence_of_no_impact(gathered, probes, seen)
    if not bad and not evidence:
        return Impact(
            anomaly_texts=tuple(anomaly_texts[:MAX_ANOMALIES]), failed_probes=probes.failed
        )
    served = [
        permille
        for graph in filter(None, [impact.success_graph(seen)])
        for at_ms, permille in graph.points
        if any(since - 1_000 <= at_ms and (not end or at_ms <= end + 1_000) for since, end in bad)
    ]
    return Impact(
        subject=slo.subject,
        bad=bad,
        bad_ms=sum((end_ms or gathered.newest_ms) - since_ms for since_ms, end_ms in bad),
        worst_permille=None if by_page else min(served, default=None),
        shared_with=(*before, *_possibly_affecting_users(gathered, gathered.meanwhile, seen))
        if bad
        else (),
        anomaly_texts=tuple(anomaly_texts[:MAX_ANOMALIES]),
        by_page=by_page,
        by_access_log=by_access_log,
        evidence=evidence,
        failed_probes=probes.failed,
    )


def _evidence_of_no_impact(
    gathered: IncidentCollector, probes: ProbeEvidence, seen: Sequence[ScreenState]
) -> str:
    """Describe the successful probes that show an incident had no user impact.

    An example is ``3 probes succeeded``. Return an empty string unless they cover the whole incident.
    """
    assert gathered.incident is not None, "only an incident in the ledger has an impact"
    counted, manifest = gathered.beside.user_impact, gathered.state_machine.manifest
    failed, _ = gathered.traffic.totals(gathered.state_machine.genesis.f) or (0, 0)
    if failed or probes.sites or (counted is not None and counted.subject):
        return ""
    if any(
        is_external_caller(it.signal.caller, manifest) and it.signal.kind is SignalKind.ERRORS
        for it in agreed_anomalies(gathered.incident, gathered.state_machine)
    ):
        return ""
    if not gathered.state_machine.genesis.probe:
        count = probes.succeeded if probes.is_complete else 0
        return f"{pluralize(count, 'probe')} succeeded" if count else ""
    # The SLO probe's row stays on screen when the probe stops; only a row that changes is data.
    rows = [(it.at_ms, it.slo) for it in seen if it.slo is not None]
    measured = [at for (_, old), (at, new) in pairwise(rows) if new.green and new != old]
    end_ms = gathered.closed_ms or gathered.newest_ms
    if covers(measured, gathered.opened_ms, end_ms, MAX_GAP_MS):
        return "the SLO probe succeeded throughout"
    return ""


def _possibly_affecting_users(
    gathered: IncidentCollector, others: Iterable[str], seen: Sequence[ScreenState]
) -> tuple[str, ...]:
    """Return those of the other incidents that may have caused the impact on users.

    If the agents probe a URL, these are the incidents of services that the URL depends on.
    """
    pages = {row.callee for state in seen for row in state.links.values() if row.health}
    if not pages or gathered.state_machine.genesis.probe:
        return tuple(others)
    found = ((key, gathered.state_machine.incidents.get(IncidentKey(key))) for key in others)
    return tuple(
        key for key, it in found if it is None or affects_users(it, gathered.state_machine, pages)
    )


def _times(
    gathered: IncidentCollector,
    incident: IncidentLifecycleState,
    impact: Impact,
    summary: IncidentSummary,
    *,
    is_alone: bool,
) -> StageDurations:
    began_ms, has_helped = summary.since_ms, any(it.helped for it in summary.actions)
    # The time to notice needs a failure from before the incident opened. It is unknown if another
    # incident was open, because the first failed request cannot be attributed then.
    notice_ms = (gathered.opened_ms - began_ms or None) if impact.bad and is_alone else None
    is_failing = impact.bad and not impact.bad[-1][1]
    served_ms = 0 if is_failing else summary.served_ms or gathered.closed_ms
    completed_attempts = [it.number for it in incident.attempts if completed_actions(it)]
    decided_ms = gathered.decided_ms.get(completed_attempts[-1]) if completed_attempts else None
    over = bool(served_ms and gathered.closed_ms)
    return StageDurations(
        notice_ms=notice_ms,
        decide_ms=decided_ms - gathered.opened_ms if decided_ms else None,
        fix_ms=max(0, served_ms - decided_ms) if over and decided_ms and has_helped else None,
        total_ms=max(served_ms, gathered.opened_ms) - began_ms if over else None,
    )


def _without_lone_claims(gathered: IncidentCollector) -> list[TimelineEntry]:
    """Return the incident's events without reports of an early recovery that too few agents made."""
    agents = {it.who for it in gathered.record if it.kind == "eased"}
    is_agreed = len(agents) > gathered.state_machine.genesis.f
    return [it for it in gathered.record if is_agreed or it.kind != "eased"]


def _timeline(gathered: IncidentCollector, impact: Impact) -> list[TimelineMoment]:
    """Return the incident's timeline: its ledger events, and when probes failed and recovered."""
    measured = []
    shown = (
        impact.bad if len(impact.bad) <= MAX_FAILURE_PERIODS else (impact.bad[0], impact.bad[-1])
    )
    for index, (since_ms, end_ms) in enumerate(shown):
        text = f"measured that {request_name(impact.subject)} failed again"
        if not index:
            whose = "user" if impact.subject == EXTERNAL_CALLER else impact.subject
            # Other signals may have shown failed requests before this measurement did.
            which = "the first" if since_ms <= gathered.opened_ms else "a"
            text = f"measured {which} failed {whose} request"
        measured.append((since_ms, text))
        if end_ms:
            measured.append(
                (end_ms, f"measured that {request_name(impact.subject)} succeeded again")
            )
    for since_ms, end_ms in impact.site_outages[:MAX_FAILURE_PERIODS] if not shown else ():
        measured.append((since_ms, "measured that a site was down"))
        if end_ms and end_ms != gathered.closed_ms:
            measured.append((end_ms, "measured that the site was up again"))
    who = "swarm" if impact.site_outages or impact.by_page or impact.by_access_log else "probe"
    moments = [
        *build_timeline(_without_lone_claims(gathered), gathered.phrases),
        *(TimelineMoment(at_ms=at_ms, who=(who,), text=text, entry=0) for at_ms, text in measured),
    ]
    return sorted(moments, key=lambda it: it.at_ms)


# --- Cause ----------------------------------------------------------------------------------------


def _cause(incident: IncidentLifecycleState, gathered: IncidentCollector) -> RootCauseAnalysis:
    diagnosis = incident.last_conclusive_diagnosis
    if diagnosis is None or not diagnosis.hypotheses:
        return RootCauseAnalysis()
    first, *others = diagnosis.hypotheses
    found_by = [
        author
        for attempt in incident.attempts
        for author, diagnosed in attempt.diagnoses.items()
        if diagnosed.hypotheses
        and (diagnosed.hypotheses[0].service, diagnosed.hypotheses[0].kind)
        == (first.service, first.kind)
    ]
    suspect = _suspect(first, gathered)
    less_likely = _distinct((_suspect(it, gathered) for it in others), [suspect])
    ruled_out = (_suspect(it, gathered) for it in diagnosis.ruled_out)
    return RootCauseAnalysis(
        suspect=suspect,
        found_by=tuple(dict.fromkeys(found_by)),
        less_likely=less_likely,
        ruled_out=_distinct(ruled_out, [suspect, *less_likely]),
    )


def _confirmed(diagnosed: RootCauseAnalysis, cause: SuspectedCause) -> RootCauseAnalysis:
    """Return the root cause analysis for an incident whose cause has been confirmed.

    It includes the evidence of a diagnosis that agrees with that cause.
    """
    agrees = diagnosed.suspect is not None and diagnosed.suspect.service == cause.service
    suspect = PostmortemSuspect(
        text=broke(cause, over=True),
        service=cause.service,
        kind=cause.kind,
        probability=cause.permille / 1_000,
        reasons=diagnosed.suspect.reasons if agrees and diagnosed.suspect is not None else (),
        cause_id=logged_cause_id(cause),
    )
    analysis = diagnosed if agrees else RootCauseAnalysis()
    return replace(analysis, suspect=suspect, is_confirmed=True)


def _distinct(
    suspects: Iterable[PostmortemSuspect], listed: Iterable[PostmortemSuspect]
) -> tuple[PostmortemSuspect, ...]:
    """Return the suspected causes without duplicates and without those that are already listed.

    Duplicates arise because suspects of different fault kinds have the same text if they cite the same error.
    """
    known = {(it.service, it.text) for it in listed}
    found = []
    for it in suspects:
        if (it.service, it.text) not in known:
            known.add((it.service, it.text))
            found.append(it)
    return tuple(found)


def _suspect(hypothesis: Hypothesis, gathered: IncidentCollector) -> PostmortemSuspect:
    cause = describe_hypothesis(hypothesis, gathered.state_machine, gathered.reads)
    cause = with_recorded_exit(cause, gathered.state_machine, gathered.opened_ms)
    reasons = (
        EvidenceItem(
            text=describe_reason(
                replace(it, signal=labelled_signal(gathered.state_machine, it.signal))
            ),
            weight=it.weight_permille / 1_000,
            service=it.signal.service,
            template=it.template,
        )
        for it in hypothesis.evidence
    )
    return PostmortemSuspect(
        text=broke(cause, over=True),
        service=hypothesis.service,
        kind=hypothesis.kind,
        probability=hypothesis.probability_permille / 1_000,
        reasons=() if cause.is_requested_undo else tuple(reasons),
        cause_id=logged_cause_id(cause),
    )


def _similar_incidents(
    gathered: IncidentCollector, suspect: PostmortemSuspect | None, incident: IncidentLifecycleState
) -> list[EarlierIncident]:
    """Return the earlier incidents with the same suspect, oldest first."""
    if suspect is None or (suspect.kind is FaultKind.ERRORS and not suspect.cause_id):
        return []  # Unexplained errors may have had another cause each time.
    external, incidents = _external_fault(gathered, incident), gathered.state_machine.incidents
    found = [
        EarlierIncident(
            key=it.incident,
            status=it.status,
            is_unverified=has_recovery_status(
                gathered.state_machine, it.incident, RecoveryStatus.UNVERIFIED
            ),
            repair=", ".join(f"{repair} {service}" for service, repair, _ in it.repairs),
            helped=any(helped for _, _, helped in it.repairs),
        )
        for it in gathered.known
        if (it.service, it.fault) == (suspect.service, suspect.kind)
        and _external_fault(gathered, incidents.get(IncidentKey(it.incident))) == external
    ]
    return found[-MAX_SIMILAR:]


def _external_fault(
    gathered: IncidentCollector, incident: IncidentLifecycleState | None
) -> tuple[str, str] | None:
    """Return the external dependency that an incident blames and the id of its cause, or None."""
    suspects = suspects_of(incident, gathered.state_machine) if incident is not None else ()
    best = next(iter(suspects), None)
    return (name, best.cause_id) if best and (name := external_at_fault(best)) else None


# --- Fix attempts ---------------------------------------------------------------------------------


def _fix_attempts(
    gathered: IncidentCollector, incident: IncidentLifecycleState, summary: IncidentSummary
) -> list[FixAttempt]:
    return [
        _with_origin(_fix_attempt(gathered, summary, attempt, proposal), gathered, incident)
        for attempt in incident.attempts
        if (proposal := attempt.live or next(iter(attempt.proposals.values()), None)) is not None
    ]


def _with_origin(
    tried: FixAttempt, gathered: IncidentCollector, incident: IncidentLifecycleState
) -> FixAttempt:
    origin = proposal_origin(
        incident, tried.number, gathered.state_machine, gathered.proposal_texts
    )
    if origin is None:
        return tried
    return replace(
        tried, proposed_by=origin.proposer, reasons=tuple(origin.votes), proposer_text=origin.text
    )


def _fix_attempt(
    gathered: IncidentCollector, summary: IncidentSummary, attempt: Attempt, proposal: ProposalState
) -> FixAttempt:
    plan = proposal.plan
    assessments = proposal.assessments.items()
    approved = proposal.approval is not None
    return FixAttempt(
        number=attempt.number,
        plan=actions_in_words(labelled_plan(gathered.state_machine, plan)),
        risk=plan.risk,
        accepted_by=tuple(
            name for name, it in assessments if it.verdict is AssessmentVerdict.ACCEPT
        ),
        rejected_by=tuple(
            name for name, it in assessments if it.verdict is AssessmentVerdict.REJECT
        ),
        approved_by=gathered.approvals.get(plan_digest(plan), "") if approved else "",
        certificate=certificate_digest(attempt.certificate.body).hex()
        if attempt.certificate is not None
        else "",
        outcome="not applied: the plan was out of date"
        if proposal.digest in gathered.outdated
        else _outcome(summary, attempt, proposal),
    )


def _outcome(summary: IncidentSummary, attempt: Attempt, proposal: ProposalState) -> str:
    action = next((it for it in summary.actions if it.attempt == attempt.number), None)
    if attempt.undo_outcomes and not attempt.may_have_acted:
        has_run = set(attempt.undo_outcomes.values()) != {OutcomeKind.NOT_DONE}
        why = f": {attempt.why_not}" if attempt.why_not else ""
        return f"not applied{why}{'; its undo ran nevertheless' if has_run else ''}"
    if attempt.undo_outcomes:
        undone = all(it is OutcomeKind.DONE for it in attempt.undo_outcomes.values())
        worse = (
            ", made the failure worse," if action and action.why == FixEffect.UNDONE.reason else ""
        )
        return f"applied{worse} and was undone" if undone else "applied; the undo failed"
    if attempt.certificate is None:
        return "rejected" if proposal.refused else "not applied"
    outcomes = set(attempt.outcomes.values())
    if not outcomes:
        return f"not applied: {attempt.why_not}" if attempt.why_not else "no result was reported"
    if outcomes != {OutcomeKind.DONE}:
        why = f": {attempt.why_not}" if attempt.why_not else ""
        return ("not applied" if OutcomeKind.UNKNOWN not in outcomes else "unknown") + why
    if action is None:
        return "applied in an earlier incident; its undo has no result"
    if action.helped is None:
        return f"applied; {action.why}" if action.why else "applied"
    return "applied, and it helped" if action.helped else "applied, but it did not help"


def _certificates(incident: IncidentLifecycleState) -> list[CertificateRecord]:
    return [
        CertificateRecord(
            digest=certificate_digest(it.body).hex(),
            signed_by=tuple(sorted(it.signatures)),
            entry=it.body.sequence_number,
            certificate=it,
        )
        for attempt in incident.attempts
        if (it := attempt.certificate) is not None
    ]
