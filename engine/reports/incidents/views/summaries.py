"""Builds the incident summaries for notifications. No I/O.

A single Byzantine agent cannot inject text. Service names come from the manifest. An anomaly must
have been reported by more agents than can be Byzantine (f + 1). Log lines and alerts are included
only if the engine received them itself.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.agents.diagnosis.scope import (
    initial_services,
    is_about_findings,
    is_apart_from_users,
    is_user_facing,
    scope_of,
)
from engine.agents.diagnosis.timing import LEAD_MS
from engine.agents.planning.detect.sources import alert_digest
from engine.agents.symptoms.call_graph import with_dependencies
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.cause_status import incident_cause
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.types import (
    Anomaly,
    HypothesisEvidence,
    IncidentKey,
    ServiceName,
    SignalKind,
    SourceKind,
)
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.fleet.finding_refs import is_visitors
from engine.observe.fleet.findings import in_current_wording
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import IncidentResolution
from engine.outputs.summary.builder import (
    SummaryContext,
    approved_in,
    build_summary,
    classify_template,
    notes_in,
    recorded_classifier,
    suspects_of,
    taken_over_in,
    unfrozen_by_in,
    was_escalated_in,
)
from engine.outputs.summary.exits import with_observed_exits
from engine.outputs.summary.findings import failing_sites
from engine.outputs.summary.formatting import describe_response, follow_up_task, headline
from engine.outputs.summary.impact import MIN_IMPACT_PERMILLE, ImpactTracker
from engine.outputs.summary.model import (
    ExternalAlert,
    IncidentSummary,
    OffLedgerDetails,
    UserImpact,
)
from engine.outputs.summary.outage_times import MeasuredFailures
from engine.outputs.summary.traffic_impact import WINDOW_MS, current_traffic_impact
from engine.outputs.summary.what_changed import (
    what_changed,
    with_later_changes,
    with_later_verdicts,
)
from engine.reports.incidents.views.incident_sites import down_sites, only_site
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.stream.changes import change_as_of

MAX_ANOMALIES = 2
SAME_FAILURE_MS = 30_000
"""Log lines of one template that are this close to its newest line belong to the same failure."""
MAX_CLOSED_INCIDENTS = 16
"""Maximum number of closed incidents whose outcome is reported. No more than this are ever open at once."""


def closed_incident_summaries(
    state_machine: IncidentStateMachine,
    timelines: IncidentTimelines | None = None,
    impact_tracker: ImpactTracker | None = None,
) -> tuple[IncidentResolution, ...]:
    """Return the outcomes of the most recently closed incidents. ``timelines`` supplies times and notes."""
    closed = [it for it in state_machine.incidents.values() if it.status.is_closed]
    newest = sorted(closed, key=lambda it: it.closed_at)[-MAX_CLOSED_INCIDENTS:]
    return tuple(
        _resolution(closed_incident_summary(it, state_machine, timelines, impact_tracker))
        for it in newest
    )


def _resolution(summary: IncidentSummary) -> IncidentResolution:
    return IncidentResolution(
        summary.incident,
        describe_response(summary),
        f"{headline(summary).rstrip('.')}. The service was removed"
        if summary.is_removed
        else headline(summary),
        follow_up_task(summary),
        summary.ended_ms,
        summary.is_unverified,
        summary.served_ms,
    )


def closed_incident_summary(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    timelines: IncidentTimelines | None,
    impact_tracker: ImpactTracker | None,
) -> IncidentSummary:
    """Return the summary of a closed incident, with its total impact and what was done."""
    key = incident.key
    before = impact_tracker.last_summaries.get(key) if impact_tracker is not None else None
    known = before.suspects if before is not None else ()
    read = {it.orchestrator_finding: "" for it in known} | {it.line: it.cause_id for it in known}
    timeline = timelines.timeline(key) if timelines is not None else ()
    closed_ms = timelines.closed_ms.get(key, 0) if timelines is not None else 0
    if impact_tracker is not None and before is not None:
        before = impact_tracker.last_summaries[key] = _with_last_changes(
            before, incident, state_machine, impact_tracker, closed_ms
        )
    impact = _total_impact(incident, state_machine, impact_tracker)
    if impact_tracker is not None and (measured := impact_tracker.measured.get(key)) is not None:
        impact = measured.with_logged_duration(impact, closed_ms, state_machine.genesis.f)
    opened_ms = timelines.opened_ms.get(key, 0) if timelines is not None else 0
    failures = MeasuredFailures(
        timelines.site_outages.get(key, ()) if timelines is not None else ()
    )
    if impact_tracker is not None:
        failures = MeasuredFailures(
            failures.sites,
            *impact_tracker.failed_probes(key),
            impact_tracker.measured.get(key),
            timelines is not None and key in timelines.with_failing_visits,
        )
    acted_ms = max([opened_ms, *(it.at_ms for it in timeline if it.kind == "acted")])
    seen = SummaryContext(
        since_ms=_since_ms(key, opened_ms, impact, impact_tracker),
        served_ms=failures.served_ms(acted_ms, closed_ms, state_machine.genesis.f),
        site_outages=failures.sites,
        noticed_ms=opened_ms,
        ended_ms=closed_ms,
        user_impact=impact,
        alerts=before.alerts if before is not None else (),
        notes=notes_in(timeline),
        commits=impact_tracker.commits if impact_tracker is not None else (),
        approved_by=approved_in(timeline),
        unfrozen_by=unfrozen_by_in(timeline),
        taken_over_by=taken_over_in(timeline),
        was_escalated=was_escalated_in(timeline),
        findings=impact_tracker.findings.get(key, ()) if impact_tracker is not None else (),
        what_changed=before.what_changed if before is not None else None,
    )
    # Use a log line that agents quote only if the engine saw it too while the incident was open.
    summary = build_summary(incident, state_machine, seen, lambda it: read.get(it.template))
    if impact_tracker is not None:
        impact_tracker.served[key] = summary.served_ms
    suspects = with_observed_exits(summary.suspects, None, known)
    return replace(summary, suspects=suspects, site=before.site if before is not None else "")


def _with_last_changes(
    before: IncidentSummary,
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    impact_tracker: ImpactTracker,
    closed_ms: int,
) -> IncidentSummary:
    """Add the verdicts and the changes from before the closure that came too late for ``before``."""
    history, listed = impact_tracker.change_history, before.what_changed
    if history is None or listed is None:
        return before
    listed = with_later_verdicts(listed, history.changes)
    made = tuple(it for it in history.changes if before.since_ms < it.at_ms <= closed_ms)
    if not made:
        return replace(before, what_changed=listed)
    history = replace(history, changes=made)
    current = what_changed(incident, state_machine, history, before.suspects, before.since_ms)
    return replace(before, what_changed=with_later_changes(listed, current, closed_ms))


def recorded_summary(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    timelines: IncidentTimelines,
    impact_tracker: ImpactTracker,
    details: OffLedgerDetails,
    now_ms: int,
) -> IncidentSummary:
    """Return an incident's summary at ``now_ms`` of a replay, where ``details`` replaces telemetry."""
    if incident.status.is_closed:
        return closed_incident_summary(incident, state_machine, timelines, impact_tracker)
    impact = _current_impact(incident, state_machine, impact_tracker)
    opened_ms = timelines.opened_ms.get(incident.key, 0)
    changed = details.what_changed
    if changed is not None:
        # The stored list is the last one. Only a diagnosis blames a change.
        blamed = [change_as_of(it, now_ms) for it in changed.blamed if it.at_ms <= now_ms]
        others = [change_as_of(it, now_ms) for it in changed.others if it.at_ms <= now_ms]
        if incident.last_conclusive_diagnosis is None:
            blamed, others = [], [*blamed, *others]
        changed = replace(changed, blamed=tuple(blamed), others=tuple(others))
    seen = SummaryContext(
        since_ms=_since_ms(incident.key, opened_ms, impact, impact_tracker),
        noticed_ms=opened_ms,
        user_impact=impact,
        anomalies=agreed_anomalies(incident, state_machine)[:MAX_ANOMALIES],
        alerts=details.alerts,
        findings=impact_tracker.findings.get(incident.key, ()),
        commits=details.commits,
        what_changed=changed,
    )
    summary = build_summary(incident, state_machine, seen, recorded_classifier(details))
    impact_tracker.last_summaries[incident.key] = summary
    return summary


def open_incident_summary(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
    opened_ms: Mapping[IncidentKey, int],
    impact_tracker: ImpactTracker | None,
    now_ms: int = 0,
) -> IncidentSummary:
    """Return the summary of an open incident, for notifications.

    It uses only facts that several agents or the engine confirm, so one Byzantine agent cannot inject text.
    """
    if window is not None and impact_tracker is not None:
        is_entry = window.checks.requests.is_entry
        impact_tracker.has_access_log = any(
            is_entry(it.name) for it in state_machine.manifest.service
        )
    impact = _current_impact(incident, state_machine, impact_tracker)
    if window is not None and impact_tracker is not None:
        impact = _with_real_traffic(impact, incident, state_machine, window, impact_tracker, now_ms)
    before = impact_tracker.last_summaries.get(incident.key) if impact_tracker is not None else None
    noticed_ms = opened_ms.get(incident.key, 0)
    seen = SummaryContext(
        since_ms=_since_ms(
            incident.key,
            noticed_ms,
            impact,
            impact_tracker,
            _exits_ms(incident, state_machine, window, now_ms),
        ),
        noticed_ms=noticed_ms,
        user_impact=impact,
        anomalies=agreed_anomalies(incident, state_machine)[:MAX_ANOMALIES],
        alerts=_alerts(incident, state_machine, window),
        findings=impact_tracker.findings.get(incident.key, ())
        if impact_tracker is not None
        else (),
        commits=impact_tracker.commits if impact_tracker is not None else (),
    )
    # The cause must not change when its log line leaves the window, or a count in its finding changes.
    known = before.suspects if before is not None else ()
    earlier = {it.orchestrator_finding: "" for it in known if it.orchestrator_finding}
    earlier |= {it.line: it.cause_id for it in known if it.line}

    def reads(evidence: HypothesisEvidence) -> str | None:
        found = cause_from_log_line(window, evidence)
        return earlier.get(evidence.template) if found is None else found

    if impact_tracker is not None and impact_tracker.change_history is not None:
        suspects = tuple(suspects_of(incident, state_machine, reads))
        since_ms = seen.since_ms or now_ms
        found = what_changed(
            incident, state_machine, impact_tracker.change_history, suspects, since_ms
        )
        seen = replace(seen, what_changed=found)
    summary = build_summary(incident, state_machine, seen, reads)
    summary = replace(summary, suspects=with_observed_exits(summary.suspects, window, known))
    if window is not None and not failing_sites(summary.findings):
        summary = replace(
            summary, down_sites=down_sites(incident, state_machine, window, noticed_ms, now_ms)
        )
    if (
        window is not None
        and not impact.is_kept
        and (impact.subject or not is_about_findings(incident))
    ):
        summary = replace(summary, site=only_site(incident, state_machine, window))
    if impact_tracker is not None:
        impact_tracker.last_summaries[incident.key] = summary
    return summary


def _since_ms(
    key: str,
    opened_ms: int,
    impact: UserImpact,
    impact_tracker: ImpactTracker | None,
    exits_ms: Iterable[int] = (),
) -> int:
    """Return when an incident began: at the first failed probe of any of its sites, at an exit or when it opened.

    The start never moves later than in the incident's previous summary, even if another incident
    may now explain that impact.
    """
    before = impact_tracker.last_summaries.get(key) if impact_tracker is not None else None
    previous_since_ms = before.since_ms if before is not None else 0
    findings = impact_tracker.findings.get(key, ()) if impact_tracker is not None else ()
    onsets = (*exits_ms, *(it.since_ms for it in findings if it.check == SITE_DOWN.id))
    # An older failure was muted, planned or part of an earlier incident.
    earliest_ms = max(
        opened_ms - LEAD_MS, impact_tracker.closed_ms if impact_tracker is not None else 0
    )
    own = (it for it in onsets if it > earliest_ms)
    since_ms = (
        min(filter(None, (opened_ms, impact.since_ms, previous_since_ms, *own))) if opened_ms else 0
    )
    if impact_tracker is not None:
        impact_tracker.began[key] = since_ms if since_ms < opened_ms else 0
    return since_ms


def _exits_ms(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
    now_ms: int,
) -> Iterator[int]:
    """Yield when each service in which the incident was detected has exited, if it is still down."""
    for name in initial_services(incident, state_machine.manifest) if incident.anomalies else ():
        if window is not None and window.dead_for(name, now_ms)[0] and (view := window.life(name)):
            yield view.life.since_ms


def _is_shared(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    impact_tracker: ImpactTracker | None,
) -> bool:
    """Check whether the user impact may have another cause, such as another open incident."""
    if is_apart_from_users(
        incident, state_machine, impact_tracker.probed if impact_tracker else ()
    ):
        return True
    others = [it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED]
    is_about_users = incident.subject == state_machine.manifest.slo.subject
    return not is_about_users and any(it.key != incident.key for it in others)


def _total_impact(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    impact_tracker: ImpactTracker | None,
) -> UserImpact:
    if impact_tracker is None:
        return UserImpact()
    is_shared = _is_shared(incident, state_machine, impact_tracker)
    subject = state_machine.manifest.slo.subject
    impact = impact_tracker.end(incident.key, subject, is_shared=is_shared)
    measured = impact_tracker.measured.get(incident.key)
    return (
        impact
        if measured is None
        else measured.applied_to(impact, subject, state_machine.genesis.f)
    )


def _with_real_traffic(
    probed: UserImpact,
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    impact_tracker: ImpactTracker,
    now_ms: int,
) -> UserImpact:
    """Return an open incident's user impact according to access logs or, failing that, to probes."""
    closed_ms = min(now_ms, impact_tracker.closed_ms)
    steps = window.checks.requests.since(max(now_ms - WINDOW_MS, closed_ms))
    services = _own_services(incident, state_machine)
    real = current_traffic_impact(
        steps, services, impact_tracker.traffic.get(incident.key), closed_ms
    )
    if real is None:
        return probed
    impact_tracker.traffic[incident.key] = real
    is_probe_failing = bool(probed.subject) and not probed.healthy_since_ms
    if real.permille < MIN_IMPACT_PERMILLE or (real.healthy_since_ms and is_probe_failing):
        return probed  # A proxy that is down logs nothing.
    return replace(
        real,
        subject=state_machine.manifest.slo.subject,
        since_ms=probed.since_ms,
        # A request that hangs is logged late, or as a success.
        is_lower_bound=is_probe_failing and real.permille < probed.permille,
    )


def _own_services(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> set[str]:
    """Return the services whose failed requests belong to ``incident`` and to no other one.

    An incident that users noticed takes precedence, and then the newer one.
    """
    manifest = state_machine.manifest
    others = [it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED]
    taken: set[str] = set()
    for it in sorted(others, key=lambda it: is_user_facing(it, manifest))[::-1]:
        scope = scope_of(it, manifest)
        services: set[str] = {*scope.shows_at, *(() if scope.causes else scope.suspects)}
        if scope.causes and not is_user_facing(it, manifest):
            # A guessed dependency is no reason to blame this incident.
            services = {
                name
                for name in scope.shows_at
                if not scope.causes.isdisjoint(with_dependencies((name,), manifest))
            }
        if not services and incident_cause(state_machine, it).finding is not None:
            services = {spec.name for spec in manifest.service}  # A machine has the fault.
        if it.key == incident.key:
            return services - taken
        taken |= services
    return set()


def _current_impact(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    impact_tracker: ImpactTracker | None,
) -> UserImpact:
    """Return the incident's current user impact, or none if another incident may be its cause."""
    subject = state_machine.manifest.slo.subject
    if _is_shared(incident, state_machine, impact_tracker):
        return UserImpact()
    impact = (
        impact_tracker.of(incident.key, subject)
        if impact_tracker is not None
        else UserImpact(subject)
    )
    probe = state_machine.probes.get(subject)
    is_broken = probe is not None and not probe.green
    return impact if is_broken or impact.permille >= MIN_IMPACT_PERMILLE else UserImpact()


def _alerts(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow | None,
) -> tuple[ExternalAlert, ...]:
    """Return the external alerts for ``incident`` that enough agents cited to be trusted.

    That takes more agents than the number that may be faulty.
    """
    case = state_machine.cases.get(incident.key)
    if window is None:
        return ()
    cited = {
        (source.service, source.digest)
        for source, voters in (case.sources.items() if case is not None else ())
        if source.kind is SourceKind.ALERT and state_machine.includes_honest_agent(voters)
    }
    services = {service for service, _ in cited}
    found = (
        ExternalAlert(it.name, service)
        for service in sorted(services)
        for it in window.alerts(service)
        if it.name and (service, alert_digest(it.fingerprint)) in cited
    )
    return tuple(dict.fromkeys(found))


def agreed_anomalies(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> Sequence[Anomaly]:
    """Return the incident's anomalies that enough agents reported to be trusted, most likely first.

    That takes more agents than the number that may be faulty. Each anomaly has the values of the
    agent with the median measurement.
    """
    known = {spec.name for spec in state_machine.manifest.service}
    callers = {call.caller for call in state_machine.manifest.call} | known | {""}
    votes = Counter(
        signal for seen in incident.witnesses.values() for signal in {it.signal for it in seen}
    )
    found: dict[object, list[Anomaly]] = {}
    for seen in incident.witnesses.values():
        for it in seen:
            signal = it.signal
            named = signal.service in known and (
                signal.caller in callers or is_visitors(signal.caller)
            )
            if named and votes[signal] > state_machine.genesis.f:
                found.setdefault(signal, []).append(it)
    # Use the median of the agents' measurements.
    middle = [
        sorted(them, key=lambda it: it.observed_permille)[len(them) // 2] for them in found.values()
    ]
    return sorted(middle, key=lambda it: -it.likelihood_permille)


def cause_from_log_line(window: SlidingWindow | None, evidence: HypothesisEvidence) -> str | None:
    """Return the ID of the cause that the engine found in a log line that an agent cites as evidence.

    Return None if the engine has not seen that line itself. The engine's copy is used because
    agents quote only the log template, which lacks variable parts such as which disk is full.
    """
    if window is None:
        return None
    service, text = ServiceName(evidence.signal.service), evidence.template
    if evidence.signal.kind is SignalKind.EVENTS:
        status = window.status(service)
        findings = status.findings if status is not None else ()
        return "" if any(it.in_words == in_current_wording(text) for it in findings) else None
    # A template such as "request failed" may have had another cause in an earlier incident.
    from_ms = (window.last_logged_ms(service, text) or 0) - SAME_FAILURE_MS
    causes = [it.cause for it in window.logs(service, from_ms, 1 << 62) if it.template == text]
    return (next(filter(None, causes), "") or classify_template(evidence)) if causes else None
