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
    gathered: IncidentCollector, felt: Impact, seen: Sequence[ScreenState]
) -> IncidentSummary:
    """Return the incident summary: what the notifications reported, plus what was learnt later."""
    assert gathered.incident is not None, "a summary needs an incident that is in the ledger"
    onset_ms = site_onset_ms(felt.site_outages, gathered.opened_ms, gathered.beside)
    first_ms = min([onset_ms, *(since_ms for since_ms, _ in felt.bad)])
    began_ms = incident_start_ms(first_ms, gathered.beside.began_ms)
    changes = gathered.beside.what_changed
    closed_ms, acted_ms = gathered.closed_ms, max(gathered.opened_ms, gathered.acted_ms)
    failures = MeasuredFailures(
        felt.site_outages,
        felt.bad,
        bool(felt.shared_with),
        gathered.traffic,
        gathered.had_failing_visits,
    )
    served_ms = failures.served_ms(acted_ms, closed_ms, gathered.council.genesis.f)
    around = SummaryContext(
        served_ms=as_displayed(served_ms, gathered.beside.served_ms, closed_ms),
        site_outages=felt.site_outages,
        since_ms=began_ms,
        noticed_ms=gathered.opened_ms if felt.by_page else 0,
        ended_ms=gathered.closed_ms,
        felt=gathered.traffic.applied_to(
            _with_logged_requests(_user_impact(gathered, felt, seen, began_ms), gathered, seen),
            gathered.council.manifest.objective.subject,
            gathered.council.genesis.f,
        ),
        alerts=gathered.beside.alerts,
        commits=gathered.beside.commits,
        what_changed=changes and labelled_changes(gathered.council.manifest, changes),
        said=notes_in(gathered.record),
        frozen_ms=gathered.frozen_ms,
        thawed_by=unfrozen_by_in(gathered.record) if gathered.frozen_ms else "",
        taken_over_by=taken_over_in(gathered.record),
        was_handed_over=was_escalated_in(gathered.record),
        findings=gathered.findings,
        called=tuple(gathered.called),
        approved_by=next(reversed(gathered.approvals.values()), ""),
    )
    return build_summary(gathered.incident, gathered.council, around, gathered.reads)


def _user_impact(
    gathered: IncidentCollector, felt: Impact, seen: Sequence[ScreenState], began_ms: int
) -> UserImpact:
    """Return the user impact that the incident's notifications reported.

    If none was stored, compute the impact from the engine's state snapshots.
    """
    counted = gathered.beside.felt
    if felt.subject:
        if not felt.bad:
            return UserImpact(felt.subject, is_kept=True, evidence=felt.evidence)
        if counted is None or counted.is_kept:
            counted = _impact_from_history(gathered, seen, began_ms)
        return replace(counted, subject=felt.subject, lasted_ms=felt.bad_ms)
    if counted is not None:
        return counted
    counted = _impact_from_history(gathered, seen, began_ms)
    is_shared = bool(gathered.before or gathered.meanwhile) or has_no_users(gathered, seen)
    return counted if counted.permille >= MIN_IMPACT_PERMILLE and not is_shared else UserImpact()


def has_no_users(gathered: IncidentCollector, seen: Sequence[ScreenState]) -> bool:
    """Check whether no request of users leads to the incident's services."""
    assert gathered.incident is not None, "a summary needs an incident that is in the ledger"
    probed = {row.callee for state in seen for row in state.links.values() if row.health}
    return is_apart_from_users(gathered.incident, gathered.council, probed)


def _with_logged_requests(
    felt: UserImpact, gathered: IncidentCollector, seen: Sequence[ScreenState]
) -> UserImpact:
    """Add what access logs show so far to an open incident, whose requests the ledger does not count yet."""
    is_shared = not felt.subject and (gathered.before or gathered.meanwhile)
    if gathered.closed_ms or felt.failed or is_shared or has_no_users(gathered, seen):
        return felt
    failed, asked = estimate_logged_requests(it for it in seen if it.at_ms >= gathered.opened_ms)
    has_probe_failed = bool(felt.subject) and not felt.is_kept
    if failed < MIN_FAILED or 1_000 * failed < MIN_IMPACT_PERMILLE * asked:
        return replace(felt, is_probe_only=has_probe_failed and asked > 0)
    permille = round(1_000 * failed / asked)
    return replace(
        felt if has_probe_failed else UserImpact(gathered.council.manifest.objective.subject),
        permille=permille,
        failed=failed,
        asked=asked,
        is_lower_bound=has_probe_failed and permille < felt.permille,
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
    subject = gathered.council.manifest.objective.subject
    return feeling.felt(subject, is_over=bool(gathered.closed_ms))
