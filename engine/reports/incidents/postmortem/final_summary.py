"""Builds an incident's summary from everything that is known about it afterwards. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.agents.diagnosis.scope import is_apart_from_users
from engine.outputs.summary.builder import (
    SummaryContext,
    build_summary,
    notes_in,
    taken_over_in,
    unfrozen_by_in,
    was_escalated_in,
)
from engine.outputs.summary.impact import MIN_IMPACT_PERMILLE, ImpactMeter, estimate_logged_requests
from engine.outputs.summary.model import IncidentSummary, UserImpact
from engine.outputs.summary.names import labelled_changes
from engine.outputs.summary.outage_times import MeasuredFailures, as_displayed
from engine.outputs.summary.traffic_impact import MIN_FAILED
from engine.reports.incidents.postmortem.collector import IncidentCollector
from engine.reports.incidents.postmortem.impact import incident_start_ms, site_onset_ms
from engine.reports.incidents.postmortem.model import Impact
from engine.stream.state import ScreenState


def build_final_summary(
    gathered: IncidentCollector, impact: Impact, seen: Sequence[ScreenState]
) -> IncidentSummary:
    """Return the incident summary: what the notifications reported, plus what was learnt later."""
    assert gathered.incident is not None, "a summary needs an incident that is in the ledger"
    onset_ms = site_onset_ms(impact.site_outages, gathered.opened_ms, gathered.beside)
    first_ms = min([onset_ms, *(since_ms for since_ms, _ in impact.bad)])
    began_ms = incident_start_ms(first_ms, gathered.beside.began_ms)
    changes = gathered.beside.what_changed
    closed_ms, acted_ms = gathered.closed_ms, max(gathered.opened_ms, gathered.acted_ms)
    failures = MeasuredFailures(
        impact.site_outages,
        impact.bad,
        bool(impact.shared_with),
        gathered.traffic,
        gathered.had_failing_visits,
    )
    served_ms = failures.served_ms(acted_ms, closed_ms, gathered.state_machine.genesis.f)
    around = SummaryContext(
        served_ms=as_displayed(served_ms, gathered.beside.served_ms, closed_ms),
        site_outages=impact.site_outages,
        since_ms=began_ms,
        noticed_ms=gathered.opened_ms if impact.by_page else 0,
        ended_ms=gathered.closed_ms,
        user_impact=gathered.traffic.applied_to(
            _with_logged_requests(_user_impact(gathered, impact, seen, began_ms), gathered, seen),
            gathered.state_machine.manifest.slo.subject,
            gathered.state_machine.genesis.f,
        ),
        alerts=gathered.beside.alerts,
        commits=gathered.beside.commits,
        what_changed=changes and labelled_changes(gathered.state_machine.manifest, changes),
        notes=notes_in(gathered.record),
        frozen_ms=gathered.frozen_ms,
        unfrozen_by=unfrozen_by_in(gathered.record) if gathered.frozen_ms else "",
        taken_over_by=taken_over_in(gathered.record),
        was_escalated=was_escalated_in(gathered.record),
        findings=gathered.findings,
        called=tuple(gathered.called),
        approved_by=next(reversed(gathered.approvals.values()), ""),
    )
    return build_summary(gathered.incident, gathered.state_machine, around, gathered.reads)


def _user_impact(
    gathered: IncidentCollector, impact: Impact, seen: Sequence[ScreenState], began_ms: int
) -> UserImpact:
    """Return the user impact that the incident's notifications reported.

    If none was stored, compute the impact from the engine's state snapshots.
    """
    counted = gathered.beside.user_impact
    if impact.subject:
        if not impact.bad:
            return UserImpact(impact.subject, is_kept=True, evidence=impact.evidence)
        if counted is None or counted.is_kept:
            counted = _impact_from_history(gathered, seen, began_ms)
        return replace(counted, subject=impact.subject, lasted_ms=impact.bad_ms)
    if counted is not None:
        return counted
    counted = _impact_from_history(gathered, seen, began_ms)
    is_shared = bool(gathered.before or gathered.meanwhile) or has_no_users(gathered, seen)
    return counted if counted.permille >= MIN_IMPACT_PERMILLE and not is_shared else UserImpact()


def has_no_users(gathered: IncidentCollector, seen: Sequence[ScreenState]) -> bool:
    """Check whether no request of users leads to the incident's services."""
    assert gathered.incident is not None, "a summary needs an incident that is in the ledger"
    probed = {row.callee for state in seen for row in state.links.values() if row.health}
    return is_apart_from_users(gathered.incident, gathered.state_machine, probed)


def _with_logged_requests(
    impact: UserImpact, gathered: IncidentCollector, seen: Sequence[ScreenState]
) -> UserImpact:
    """Add what access logs show so far to an open incident, whose requests the ledger does not count yet."""
    is_shared = not impact.subject and (gathered.before or gathered.meanwhile)
    if gathered.closed_ms or impact.failed or is_shared or has_no_users(gathered, seen):
        return impact
    failed, requests = estimate_logged_requests(it for it in seen if it.at_ms >= gathered.opened_ms)
    has_probe_failed = bool(impact.subject) and not impact.is_kept
    if failed < MIN_FAILED or 1_000 * failed < MIN_IMPACT_PERMILLE * requests:
        return replace(impact, is_probe_only=has_probe_failed and requests > 0)
    permille = round(1_000 * failed / requests)
    return replace(
        impact if has_probe_failed else UserImpact(gathered.state_machine.manifest.slo.subject),
        permille=permille,
        failed=failed,
        requests=requests,
        is_lower_bound=has_probe_failed and permille < impact.permille,
    )


def _impact_from_history(
    gathered: IncidentCollector, seen: Sequence[ScreenState], began_ms: int
) -> UserImpact:
    feeling = ImpactMeter()
    for state in seen:
        if state.at_ms >= began_ms and not (
            gathered.closed_ms and state.at_ms > gathered.closed_ms
        ):
            feeling.see(state)
    subject = gathered.state_machine.manifest.slo.subject
    return feeling.user_impact(subject, is_over=bool(gathered.closed_ms))
