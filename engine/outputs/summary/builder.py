"""Construction of an incident summary from the ledger and the engine's observations. No I/O."""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

import msgspec
from msgspec.structs import replace

from engine.agents.diagnosis.citations import citation_of, cited_id
from engine.agents.diagnosis.scope import moved_findings
from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.change_suspects import SAME_RELEASE_MS
from engine.agents.symptoms.site_outages import is_independent_backend
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.cause_status import CauseStatus, IncidentCause, incident_cause
from engine.consensus.state_machine.epochs import was_closed_by_removal
from engine.consensus.state_machine.incident_history import incident_in
from engine.consensus.state_machine.recovery_status import RecoveryStatus
from engine.consensus.state_machine.service_changes import find_change
from engine.consensus.state_machine.state import IncidentLifecycleState, IncidentStatus
from engine.core.types import (
    Anomaly,
    ChangeInitiator,
    ChangeVerdict,
    CitationKind,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentAcknowledged,
    PlanRequested,
    Policy,
    ServiceName,
    SignalKind,
)
from engine.observe.changes.verdicts.blame import blamed_changes, cited_change
from engine.observe.checks.registry import CHECKS
from engine.observe.fleet.finding_refs import machine_subject
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.known_causes import CAUSES
from engine.observe.telemetry.probe_failures import TLS_CAUSES
from engine.outputs.summary.actions import actions_taken, changes_before
from engine.outputs.summary.exits import with_recorded_exit
from engine.outputs.summary.findings import (
    as_past,
    failing_sites,
    findings_of,
    is_failover,
    registry_finding,
    sites_with_error_page,
    suspected_dependency,
)
from engine.outputs.summary.impact import PROBE_CALLER
from engine.outputs.summary.model import (
    AnomalyTexts,
    CommitRange,
    ExternalAlert,
    IncidentSummary,
    OffLedgerDetails,
    PagingEvent,
    ResponderNote,
    SuspectedCause,
    UserImpact,
)
from engine.outputs.summary.names import label, labelled_anomaly
from engine.outputs.summary.outage_times import SAME_END_MS, clipped, total_ms
from engine.outputs.summary.phrases import anomaly_texts
from engine.outputs.summary.requested_plans import manual_action_result
from engine.outputs.summary.traffic_impact import Periods
from engine.outputs.summary.walks import with_dependency, with_walked_cause
from engine.stream.changes import WhatChanged
from engine.stream.findings import ShownFinding
from engine.stream.state import TimelineEntry

SURE_PERMILLE = 800
"""Probability, in per mille, from which a suspected cause is reported as a fact."""
KNOWN_CAUSE_PERMILLE = 500
"""Lower probability threshold for reporting a cause as a fact if it occurred before and a fix for it worked."""
MAX_SUSPECTS = 3

EvidenceClassifier = Callable[[HypothesisEvidence], str | None]
"""Function that maps a quoted log line to a cause id in ``engine.observe.telemetry.known_causes``, or to None if the line is not trusted."""


class SummaryContext(msgspec.Struct, frozen=True):
    """Inputs to an incident summary that are not part of the incident's own state."""

    since_ms: int = 0
    """Earliest known start of the impact."""
    ended_ms: int = 0
    user_impact: UserImpact = msgspec.field(name="felt", default=UserImpact())
    anomalies: Sequence[Anomaly] | None = msgspec.field(name="signs", default=None)
    """The anomalies to report, or None to report all anomalies of the incident."""
    alerts: tuple[ExternalAlert, ...] = ()
    notes: tuple[ResponderNote, ...] = msgspec.field(name="said", default=())
    called: tuple[PagingEvent, ...] = ()
    commits: tuple[CommitRange, ...] = ()
    """The commits between releases, including releases of other incidents."""
    approved_by: str = ""
    taken_over_by: str = ""
    was_escalated: bool = msgspec.field(name="was_handed_over", default=False)
    noticed_ms: int = 0
    """Time when the agents first reported the incident, or 0 if that is ``since_ms``.

    Earlier changes do not count as responses to it.
    """
    frozen_ms: int = 0
    unfrozen_by: str = msgspec.field(name="thawed_by", default="")
    findings: Sequence[ShownFinding] = ()
    """The incident's findings with their texts. Empty if the summary may go to an LLM."""
    what_changed: WhatChanged | None = None
    served_ms: int = 0
    site_outages: Periods = ()


EMPTY_CONTEXT = SummaryContext()


def classify_template(evidence: HypothesisEvidence) -> str:
    """Return the ID of the known cause, such as ``disk-full``, that a cited log template indicates.

    The agent's citation is not checked against the real log.
    """
    cause = cited_id(evidence, CitationKind.LOG)
    return cause if cause in CAUSES else ""


def recorded_classifier(beside: OffLedgerDetails) -> EvidenceClassifier:
    """Return a function that maps a cited log template to the ID of a known cause.

    The function prefers the causes that the engine found in the original log lines, which are among
    the given incident details.
    """
    cause_ids = dict(beside.lines)
    return lambda it: cause_ids.get(it.template) or classify_template(it)


def build_summary(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
    seen: SummaryContext = EMPTY_CONTEXT,
    reads: EvidenceClassifier = classify_template,
) -> IncidentSummary:
    """Build the summary of ``incident``: its impact, suspected causes, actions and status.

    The given function maps a cited log line to a known cause, and lines for which it returns None
    are ignored. If no state machine is given, the summary omits the actions of people, deployments
    and orchestrators.
    """
    is_over = incident.status.is_closed
    ranked_anomalies = incident.anomalies if seen.anomalies is None else seen.anomalies
    ranked_anomalies = sorted(ranked_anomalies, key=lambda it: -it.likelihood_permille)
    anomalies = tuple(
        anomaly_texts(labelled_anomaly(state_machine, it), over=is_over) for it in ranked_anomalies
    )
    anomalies = anomalies or tuple(
        AnomalyTexts(it, it, it) for it in _slowness(incident, over=is_over)
    )
    ended = incident.ended
    is_postponed = state_machine is not None and has_recovery_status(
        state_machine, incident.key, RecoveryStatus.POSTPONED
    )
    texts = [as_past(it) for it in seen.findings] if is_over or is_postponed else seen.findings
    noticed_ms = seen.noticed_ms or seen.since_ms
    actions = tuple(
        actions_taken(incident, state_machine, noticed_ms, seen.ended_ms, seen.taken_over_by)
    )
    unfixed_services = {
        it.service for it in actions if it.by is ChangeInitiator.SWARM and it.helped is False
    }
    declaration = state_machine.declaration_of(incident.key) if state_machine is not None else None
    suspects = tuple(
        replace(it, is_sure=False) if _is_in_doubt(it, unfixed_services) else it
        for it in suspects_of(incident, state_machine, reads, texts)
    )
    findings = findings_of(incident, state_machine, texts)
    if (
        state_machine is not None
        and suspects
        and suspects[0].is_sure
        and suspects[0].finding is None
    ):
        blamed = suspects[0].service
        findings = tuple(
            it for it in findings if not _is_other_site(it, blamed, state_machine.manifest)
        )
        if suspects[0].is_confirmed:
            moved = {it.hex() for it in moved_findings(incident, state_machine)}
            kept = (it for it in findings if it.id not in moved)
            findings = _related_first(kept, blamed, state_machine.manifest)
    if suspects and not _is_in_doubt(suspects[0], unfixed_services):
        suspects = (with_walked_cause(suspects[0], findings), *suspects[1:])
    # The successes of one site say nothing about another.
    impact = (
        UserImpact() if seen.user_impact.is_kept and failing_sites(findings) else seen.user_impact
    )
    current = (
        findings_of(incident, state_machine) if impact.healthy_since_ms and not is_over else ()
    )
    if failing_sites(current):
        impact = UserImpact()
    if sites_with_error_page(findings) and (impact.is_counted or impact.permille):
        impact = replace(impact, is_lower_bound=True)
    is_unverified = (
        is_over
        and state_machine is not None
        and has_recovery_status(state_machine, incident.key, RecoveryStatus.UNVERIFIED)
    )
    outages = clipped(seen.site_outages, seen.since_ms, seen.ended_ms) if seen.ended_ms else ()
    sites_down_ms = total_ms(outages, seen.ended_ms)
    if _probe_missed_outage(impact, sites_down_ms):
        impact = UserImpact()
    return IncidentSummary(
        incident=incident.key,
        status=incident.status,
        subject=incident.subject,
        subject_label=_instance_label(state_machine, incident.subject),
        is_over=is_over,
        since_ms=seen.since_ms,
        ended_ms=seen.ended_ms,
        user_impact=impact,
        anomaly_texts=tuple(it.full for it in anomalies),
        anomalies=anomalies,
        anomalous_services=tuple(
            dict.fromkeys(label(state_machine, it.signal.service) for it in ranked_anomalies)
        ),
        alerts=seen.alerts,
        suspects=tuple(with_recorded_exit(it, state_machine, noticed_ms) for it in suspects),
        changes=tuple(
            changes_before(incident, state_machine, noticed_ms, seen.commits, seen.what_changed)
        ),
        called=seen.called,
        actions=actions,
        notes=seen.notes,
        approved_by=_approver(incident, seen),
        responders=_responders(incident, seen),
        ended_as=str(ended.how) if ended is not None else "",
        was_escalated=seen.was_escalated,
        has_calls=state_machine is None or bool(amendments_of(state_machine.genesis).speakers),
        is_frozen=state_machine is not None and is_held_by_freeze(incident, state_machine),
        frozen_ms=seen.frozen_ms,
        unfrozen_by=seen.unfrozen_by,
        findings=findings,
        failover=tuple(filter(is_failover, texts)),
        what_changed=seen.what_changed,
        severity=state_machine.severity_of(incident.key) if state_machine is not None else 0,
        declared_by=declaration.operator if declaration is not None else "",
        declared_title=declaration.title if declaration is not None else "",
        closes_itself=state_machine is not None and state_machine.closes_itself(incident.key),
        is_removed=is_over
        and state_machine is not None
        and was_closed_by_removal(state_machine, incident),
        is_unverified=is_unverified,
        served_ms=0 if is_unverified or seen.served_ms <= seen.since_ms else seen.served_ms,
        sites_down_ms=sites_down_ms,
        action_result=manual_action_result(incident, state_machine)
        if state_machine is not None
        else "",
    )


def _probe_missed_outage(impact: UserImpact, sites_down_ms: int) -> bool:
    """Check whether ``impact`` rests on a probe that succeeded during much of the sites' outage.

    The probe of the user-facing URL may request another site, or accept an error page.
    """
    missed_ms = sites_down_ms - impact.lasted_ms
    is_probed = impact.lasted_ms > 0 and not (impact.is_counted or impact.failed)
    return is_probed and missed_ms > max(SAME_END_MS, sites_down_ms // 3)


def _instance_label(state_machine: IncidentStateMachine | None, entry: str) -> str:
    return "" if (name := label(state_machine, entry)) == entry else name


def _is_other_site(finding: ShownFinding, blamed: str, manifest: Manifest) -> bool:
    """Check whether ``finding`` is about a site whose backend only shares its proxy with ``blamed``."""
    if not (finding.site or failing_sites([finding])):
        return False
    proxies = {it.caller for it in manifest.call if it.callee == finding.service}
    return (
        blamed not in (*proxies, finding.service)
        and any(it.caller in proxies and it.callee == blamed for it in manifest.call)
        and blamed not in with_dependencies((ServiceName(finding.service),), manifest)
    )


def _related_first(
    findings: Iterable[ShownFinding], blamed: str, manifest: Manifest
) -> tuple[ShownFinding, ...]:
    """Put the findings of services that do not need ``blamed`` last, because the first is the symptom."""
    return tuple(
        sorted(findings, key=lambda it: is_independent_backend(it.service, blamed, manifest))
    )


def is_held_by_freeze(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> bool:
    """Check whether a freeze of automation blocks a fix that the swarm would otherwise apply."""
    live = incident.attempt.live
    only_observes = live is not None and state_machine.mode(live.plan) is Policy.OBSERVE
    return is_stopped_by_freeze(incident, state_machine) and not only_observes


def is_stopped_by_freeze(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> bool:
    """Check whether automation is frozen while the swarm is still to plan or apply a fix for ``incident``.

    This also holds if a plan is already approved.
    """
    status = incident.status
    is_ours = status.is_automatic and status not in (IncidentStatus.CLAIMED, IncidentStatus.ACTED)
    return state_machine.frozen and is_ours


def notes_in(timeline: Iterable[TimelineEntry]) -> tuple[ResponderNote, ...]:
    """Return the notes that people wrote in the timeline, each with its author's name."""
    return tuple(
        ResponderNote(it.text if it.kind == "remarked" else f"{it.who}: {it.text}", it.at_ms)
        for it in timeline
        if it.kind in ("noted", "remarked")
    )


def taken_over_in(timeline: Iterable[TimelineEntry]) -> str:
    """Return the person who took the incident over from the swarm, or an empty string."""
    return next((it.who for it in timeline if it.kind == "taken-over"), "")


def approved_in(timeline: Iterable[TimelineEntry]) -> str:
    """Return the person who last approved a plan, or an empty string."""
    return next((it.who for it in reversed(tuple(timeline)) if it.kind == "approved"), "")


def unfrozen_by_in(timeline: Iterable[TimelineEntry]) -> str:
    """Return the person who unfroze automation before the swarm's last action, or an empty string.

    An unfreeze command is also accepted when nothing is frozen. A freeze that began before the
    incident is not in its timeline, so it is inferred from a decision in the same ledger entry as
    the unfreeze.
    """
    found = newest = ""
    is_frozen, unfreeze = False, None
    for it in timeline:
        if it.kind == "frozen":
            is_frozen = True
        elif it.kind == "thawed":
            newest, is_frozen, unfreeze = it.who if is_frozen else newest, False, it
        elif it.kind == "decided" and unfreeze and unfreeze.sequence_number == it.sequence_number:
            newest = unfreeze.who
        elif it.kind == "acted":
            found = newest
    return found


def was_escalated_in(timeline: Iterable[TimelineEntry]) -> bool:
    """Check whether the swarm escalated the incident to people."""
    return any(it.kind == "handed over" for it in timeline)


def _approver(incident: IncidentLifecycleState, seen: SummaryContext) -> str:
    """Return the person who approved the swarm's action, or "" if no approval was needed."""
    decided = [it.live for it in incident.attempts if it.body is not None]
    approved = [it for it in decided if it is not None and it.approval is not None]
    if approved and isinstance(approved[-1].approval, PlanRequested):
        return approved[-1].author
    return (seen.approved_by or "an operator") if approved else ""


def _responders(incident: IncidentLifecycleState, seen: SummaryContext) -> tuple[str, ...]:
    timed = incident.acknowledged
    found = [seen.taken_over_by]
    if timed is not None and isinstance(timed.order, IncidentAcknowledged):
        found.append(timed.order.person or timed.operator)
    found += [it.person for it in seen.called if it.answered]
    return tuple(dict.fromkeys(filter(None, found)))


# --- root cause -----------------------------------------------------------------------------------


def suspects_of(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
    reads: EvidenceClassifier = classify_template,
    texts: Sequence[ShownFinding] = (),
) -> Iterator[SuspectedCause]:
    """Yield the confirmed cause, or else the fleet's top suspects in the last conclusive diagnosis."""
    if (confirmed := confirmed_cause(incident, state_machine, reads, texts)) is not None:
        yield confirmed
        return
    diagnosis = incident.last_conclusive_diagnosis
    hypotheses = diagnosis.hypotheses if diagnosis is not None else ()
    for rank, it in enumerate(hypotheses[:MAX_SUSPECTS]):
        if state_machine is None or state_machine.manifest.spec(it.service) is not None:
            found = describe_hypothesis(it, state_machine, reads)
            if (
                not rank
                and state_machine
                and (cited := suspected_dependency(incident, state_machine))
            ):
                shown = registry_finding(cited)
                found = with_dependency(
                    found, next((it for it in texts if it.id == shown.id), shown)
                )
            # An orchestrator's finding says what is wrong, so only the service has to be certain.
            permille = sum(
                one.probability_permille for one in hypotheses if one.service == it.service
            )
            is_named = rank == 0 and found.orchestrator_finding and permille >= SURE_PERMILLE
            yield replace(found, is_sure=True) if is_named else found


def confirmed_cause(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
    reads: EvidenceClassifier = classify_template,
    texts: Sequence[ShownFinding] = (),
) -> SuspectedCause | None:
    """Return the cause that a direct check or the orchestrator confirms, or None.

    ``texts`` holds the incident's findings as the engine received them.
    """
    cause = incident_cause(state_machine, incident) if state_machine is not None else None
    if cause is None or cause.status is not CauseStatus.CONFIRMED or cause.fault is None:
        return None
    found = SuspectedCause(
        cause.service, cause.fault, 1_000, label=_instance_label(state_machine, cause.service)
    )
    if (hypothesis := _confirmed_stop_diagnosis(incident, cause) or cause.hypothesis) is not None:
        found = describe_hypothesis(hypothesis, state_machine, reads)
    found = replace(found, kind=cause.fault, is_sure=True, is_confirmed=True)
    if cause.finding is None:
        return found
    check = CHECKS.get(cause.finding.check)
    return replace(
        found,
        service=found.service or machine_subject(cause.finding.object.node),
        cause_id=check.cause if check is not None else "",
        finding=findings_of(incident, state_machine, texts)[0],
    )


def _confirmed_stop_diagnosis(
    incident: IncidentLifecycleState, cause: IncidentCause
) -> Hypothesis | None:
    """Return the diagnosis of a confirmed stop, which a diagnosis after the next start must not reword.

    The exception is a new fault of that service, such as a failed start, that still needs a fix.
    """
    needs_fix = cause.hypothesis is not None and incident.status is not IncidentStatus.SUBSIDED
    if cause.finding is not None or needs_fix:
        return None
    diagnoses = (it for attempt in incident.attempts for it in attempt.diagnoses.values())
    for top in (it.hypotheses[0] for it in diagnoses if it.hypotheses):
        cited = {it.kind for it in map(citation_of, top.evidence) if it is not None}
        if top.service == cause.service and CitationKind.STOP in cited:
            return top
    return None


def describe_hypothesis(
    it: Hypothesis,
    state_machine: IncidentStateMachine | None,
    reads: EvidenceClassifier = classify_template,
) -> SuspectedCause:
    """Convert an agent's hypothesis to a suspected cause for the incident summary.

    The result includes the log line, failed check and orchestrator report that support it.
    """
    quoted = [one for one in it.evidence if one.template and not incident_in(one)]
    quoted = [one for one in quoted if not cited_change(one)]
    direct = next(
        filter(None, (CHECKS.get(cited_id(one, CitationKind.CHECK)) for one in quoted)), None
    )
    probe = next((one for one in quoted if cited_id(one, CitationKind.PROBE)), None)
    quoted = [
        one
        for one in quoted
        if not (cited_id(one, CitationKind.CHECK) or cited_id(one, CitationKind.PROBE))
    ]
    believed = [(one, line_cause_id) for one in quoted if (line_cause_id := reads(one)) is not None]
    lines = [(one.template, s) for one, s in believed if one.signal.kind is not SignalKind.EVENTS]
    # Prefer the first line with a known cause; otherwise use the first line.
    line, cause_id = next((it for it in lines if it[1]), lines[0] if lines else ("", ""))
    event = next((one for one, _ in believed if one.signal.kind is SignalKind.EVENTS), None)
    cited = citation_of(event) if event is not None else None
    reason = cited_id(probe, CitationKind.PROBE) if probe is not None else ""
    spec = state_machine.manifest.spec(it.service) if state_machine is not None else None
    return SuspectedCause(
        service=it.service,
        label=_instance_label(state_machine, it.service),
        kind=it.kind,
        permille=it.probability_permille,
        is_sure=_is_sure(it, state_machine),
        cause_id=(direct and direct.cause) or TLS_CAUSES.get(reason, cause_id),
        check=probe.template if probe is not None else "",
        line=line,
        orchestrator_finding=event.template if event is not None else "",
        finding_kind=(cited.id or cited.kind.value) if cited is not None else "",
        finding_object=cited.object if cited is not None else "",
        change_kind=_blamed_kind(it, state_machine),
        is_requested_undo=_is_requested_undo(it, state_machine),
        is_stateful=spec is not None and spec.stateful,
        is_left_behind=state_machine is not None and _is_left_behind(it, state_machine),
        resource=_leaked_resource(it),
    )


def _leaked_resource(hypothesis: Hypothesis) -> SignalKind | None:
    signals = (it.signal for it in hypothesis.evidence if it.signal.service == hypothesis.service)
    kinds = {it.kind for it in signals if it.kind.is_bounded}
    return kinds.pop() if hypothesis.kind is FaultKind.LEAK and len(kinds) == 1 else None


def _is_requested_undo(hypothesis: Hypothesis, state_machine: IncidentStateMachine | None) -> bool:
    found = (
        find_change(state_machine, it)
        for it in blamed_changes(hypothesis)
        if state_machine is not None
    )
    changes = [it for it in found if it is not None]
    return any(it.revert_requested_by is not None for it in changes) and not any(
        it.verdict is ChangeVerdict.UNHEALTHY for it in changes
    )


def _is_left_behind(hypothesis: Hypothesis, state_machine: IncidentStateMachine) -> bool:
    """Check whether a release is blamed only because it was unhealthy in another service."""
    own = [it for key in blamed_changes(hypothesis) if (it := find_change(state_machine, key))]
    if not own or any(it.verdict is ChangeVerdict.UNHEALTHY for it in own):
        return False
    return any(
        it.verdict is ChangeVerdict.UNHEALTHY and it.reverted_by
        for service, changes in state_machine.service_changes.items()
        for it in changes
        if service != hypothesis.service
        and abs(it.record.at_ms - own[0].record.at_ms) <= SAME_RELEASE_MS
    )


def _blamed_kind(hypothesis: Hypothesis, state_machine: IncidentStateMachine | None) -> str:
    found = (
        find_change(state_machine, it)
        for it in blamed_changes(hypothesis)
        if state_machine is not None
    )
    return next((it.record.kind.value for it in found if it is not None), "")


def _is_sure(it: Hypothesis, state_machine: IncidentStateMachine | None) -> bool:
    if it.probability_permille >= SURE_PERMILLE:
        return True
    if it.probability_permille < KNOWN_CAUSE_PERMILLE or state_machine is None:
        return False
    return any(
        (old.service, old.fault) == (it.service, it.kind)
        and any(helped for *_, helped in old.repairs)
        for old in state_machine.memory
    )


def _is_in_doubt(it: SuspectedCause, unfixed_services: Collection[str]) -> bool:
    """Check whether a suspected cause has become doubtful because fixing its service did not help.

    A crash, or a cause that a log line or the orchestrator confirms, is never doubtful.
    """
    has_evidence = (
        bool(it.is_confirmed or it.cause_id or it.orchestrator_finding)
        or it.kind is FaultKind.CRASH
    )
    return it.service in unfixed_services and not has_evidence


_DATABASE = re.compile(
    r"\b(?:for|could not find) (?:user|role)\b|username-password|ora-\d|noauth", re.IGNORECASE
)


def is_about_database(cause: SuspectedCause) -> bool:
    """Check whether the cause is a refused database login, judging by its log line."""
    is_login = cause.cause_id == "credential-refused" or (
        not cause.cause_id and cause.kind is FaultKind.REFUSED
    )
    return is_login and bool(_DATABASE.search(cause.line))


def _slowness(incident: IncidentLifecycleState, *, over: bool) -> tuple[str, ...]:
    """Describe the symptom if the agents found their probes slow, and none found them failing."""
    seen = (it.signal for found in incident.witnesses.values() for it in found)
    kinds = {it.kind for it in seen if it.caller == PROBE_CALLER}
    is_slow = kinds == {SignalKind.LATENCY}
    return (f"user requests {'were' if over else 'are'} slow",) if is_slow else ()
