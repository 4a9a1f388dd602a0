"""Evaluation of an agent's own probes and health checks on a user's fleet. No I/O.

Agents probe in rotation (``engine.observe.telemetry.probe_schedule``), so results are few and each has had
a generous timeout. Two failures in a row open an incident, and one confirms an incident that
another agent reported. A check that has never passed is not a fault, and neither is the response of
a service that has just started.
"""

from collections.abc import Collection, Iterable, Mapping
from types import MappingProxyType
from typing import NamedTuple

from engine.agents.symptoms.suppression import is_stopped, suppressed_until_ms
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.core.types import (
    AgentId,
    AgentProbeReport,
    Anomaly,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.probe_schedule import MAX_FAILURES_FOR_FOLLOW_UP, all_checked_ms
from engine.observe.telemetry.samples import USERS, HealthCheckResult, probe_source_name
from engine.observe.telemetry.series import LinkSeries
from engine.observe.telemetry.sliding_window import CHECK_VALID_MS, SlidingWindow

FAILED_PROBE_PERMILLE = (0, 900, 970, 990)
"""Likelihood by number of consecutive failures, with the last value for any more. One failure confirms a claim, and two open an incident."""
SLOW_PERMILLE = (0, 700, 900, 970)
"""Likelihood by number of consecutive slow responses. It is lower because a busy machine also slows a page for a while."""
SLOW_FACTOR = 3.0
"""Multiple of the usual latency that counts as slow. An agent learns the usual latency in about twenty minutes."""
REMEMBERED_MS = CHECK_VALID_MS
MIN_BLOCKED_MS = 3_000.0
"""A probe that failed sooner was not waiting for a blocked service."""
MIN_LATENCY_SAMPLES = 8.0
"""Number of responses that are needed to know a page's usual latency."""
INTERMITTENT_MS = 60_000
INTERMITTENT_FAILURES = 3
"""So many failed probes within ``INTERMITTENT_MS`` are an outage even with good ones between them."""
STEADY_AFTER = 6
"""Good probes in a row that end intermittent failures. One round of follow-up requests provides them."""
CHRONIC_MS = 300_000
"""A failure that has lasted this long, such as that of an abandoned site, is no longer news."""
MIN_WAITING = 3
"""Fewer waiting connections are no reason to probe out of turn. A healthy service often has one or two."""
_UNDIAGNOSED_STATUSES = frozenset({IncidentStatus.CLAIMED, IncidentStatus.OPEN})
_CAUSE_SEARCH_STATUSES = frozenset(
    {IncidentStatus.OPEN, IncidentStatus.DIAGNOSED, IncidentStatus.ESCALATED}
)
NO_SUPPRESSION: Mapping[str, int] = MappingProxyType({})


class ProbeStreak(NamedTuple):
    """The latest consecutive probes of a user-facing URL that all failed or were all slow."""

    errors: int
    late: int
    """Number of responses that took much longer than usual."""
    since_ms: int
    """When the probe last succeeded."""
    probed_ms: int
    """When the first probe of the streak was sent."""


def incident_probe_targets(
    incidents: Iterable[IncidentLifecycleState], manifest: Manifest
) -> frozenset[str]:
    """Return the services and user-facing probes to check more often because of ``incidents``.

    If only user impact is known, the cause may be anywhere below the entry service, so all those
    services are included while the cause is sought. Before and after that, only the services with
    symptoms and the suspects of proposed plans are included, so that many agents see them soon. A
    user-facing probe is always included unless it depends on none of these services.
    """
    signals, sought = set[SignalId](), set[SignalId]()
    planned = set[ServiceName]()
    for incident in incidents:
        if incident.status is IncidentStatus.PROPOSED:
            planned |= suspects_of(incident)
        seen = (incident.anomalies, *incident.witnesses.values())
        found = {anomaly.signal for anomalies in seen for anomaly in anomalies}
        signals |= found
        if incident.status in _CAUSE_SEARCH_STATUSES:
            sought |= found
    probed_services = {it.service for it in sought if it.caller == USERS}
    below = {
        it.name
        for it in manifest.service
        if not probed_services.isdisjoint(manifest.callers_of(it.name))
    }
    unhealthy = below.union(planned, (it.service for it in signals))
    return frozenset(map(str, unhealthy)).union(
        map(probe_source_name, _possible_dependents(unhealthy, manifest))
    )


def suspected_probe_targets(
    incidents: Iterable[IncidentLifecycleState], window: SlidingWindow, now_ms: int
) -> frozenset[str]:
    """Return the services and user-facing probes that are worth a check out of turn.

    They are those of an undiagnosed incident, and those of a service that is suspended or keeps
    connections waiting. Queues are expected during a manual restart, and a probe would only lengthen them.
    """
    manifest = window.manifest
    stuck = {
        it.name
        for it in manifest.service
        if (status := window.status(it.name)) is not None
        and (status.halted or status.unanswered >= MIN_WAITING)
        and (window.is_halted(it.name, now_ms) or window.keeps_waiting(it.name, now_ms))
    }
    if stuck:
        calm = suppressed_until_ms(window, manifest, now_ms)
        stuck = {it for it in stuck if calm.get(it, 0) <= now_ms}
    new = [it for it in incidents if it.status in _UNDIAGNOSED_STATUSES]
    if not (stuck or new):
        return frozenset()
    probes = map(probe_source_name, _possible_dependents(stuck, manifest))
    return incident_probe_targets(new, manifest).union(stuck, probes)


def is_seen_by_own_probe(window: SlidingWindow, anomaly: Anomaly, now_ms: int) -> bool:
    """Check whether ``anomaly`` comes from a probe or health check that no other agent has the result of."""
    signal = anomaly.signal
    if window.cadence.health_ms:
        return False
    if signal.kind is SignalKind.LIVENESS:
        return len(window.bad_answers(signal.service, 0, now_ms)) > 1
    link = (signal.caller, signal.service)
    return link in window.links and window.is_probe_link(link)


def _possible_dependents(services: Collection[ServiceName], manifest: Manifest) -> set[ServiceName]:
    """Return ``services``, their callers, and all services whose dependencies are unknown."""
    if not services:
        return set()
    known = {it.caller for it in manifest.call}
    untold = (it.name for it in manifest.service if it.name not in known)
    return set(services).union(untold, *map(manifest.callers_of, services))


def suspects_of(incident: IncidentLifecycleState) -> set[ServiceName]:
    """Return the services that the pending plans name as the cause."""
    proposals = incident.attempt.proposals.values()
    return {it.plan.hypothesis.service for it in proposals if not it.refused}


def reported_unhealthy(incident: IncidentLifecycleState) -> set[ServiceName]:
    """Return the services that fail health checks according to the agents that saw the incident."""
    seen = (anomaly.signal for found in incident.witnesses.values() for anomaly in found)
    return {it.service for it in seen if it.kind is SignalKind.LIVENESS}


def has_yet_to_probe(
    window: SlidingWindow, service: ServiceName, since_ms: int, now_ms: int
) -> bool:
    """Check whether ``service`` looks healthy only because its last health check predates ``since_ms``."""
    if window.cadence.health_ms or not window.has_health_checks(service):
        return False
    is_unhealthy = bool(window.bad_answers(service, 0, now_ms))
    return not is_unhealthy and not window.has_passed_health_check(service, since_ms)


def probe_due_in_ms(
    window: SlidingWindow,
    services: Collection[ServiceName],
    agents: int,
    opened_ms: int,
    open_for_ms: int,
    now_ms: int,
) -> int:
    """Return the time within which this agent probes ``services``, or 0 if it has since ``opened_ms``."""
    is_due = any(has_yet_to_probe(window, it, opened_ms, now_ms) for it in services)
    return max(0, all_checked_ms(agents) - open_for_ms) if is_due else 0


def gets_no_answer(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether this agent's latest health check of ``service`` was refused or timed out.

    This is always False in the demo, where checks run every second and one failure means little.
    """
    if window.cadence.health_ms:
        return False
    newest = window.bad_answers(service, 0, now_ms)[:1]
    return bool(newest) and newest[0] is not HealthCheckResult.UNWELL


def starting_services(window: SlidingWindow, now_ms: int) -> frozenset[str]:
    """Return the services that were just started and whose health is not known yet.

    Their callers are not probed early, because they are busy enough warming up.
    """
    lives = {it.name: window.life(it.name) for it in window.manifest.service}
    return frozenset(
        str(name)
        for name, view in lives.items()
        if view is not None and view.is_starting(now_ms) and view.is_worked_on(now_ms)
    )


def user_probe_anomalies(
    window: SlidingWindow,
    now_ms: int,
    over_ms: int,
    calm: Mapping[str, int] = NO_SUPPRESSION,
) -> list[Anomaly]:
    """Return the anomalies from this agent's probes of user-facing URLs.

    Each service's failures are suppressed until a given time (``calm``).
    """
    found = []
    for (caller, callee), series in window.links.items():
        if not window.is_probe_link((caller, callee)):
            continue
        since_ms = max(over_ms, calm.get(callee, 0))
        answers = recent_streak(series, since_ms, now_ms)
        runs = (
            (SignalKind.ERRORS, answers.errors, FAILED_PROBE_PERMILLE),
            (SignalKind.LATENCY, answers.late, SLOW_PERMILLE),
        )
        for kind, run, permilles in runs:
            if run:
                permille = permilles[min(run, len(permilles) - 1)]
                found.append(Anomaly(SignalId(callee, kind, USERS), 1_000, 0, run, permille))
    return found


def probe_passes(series: LinkSeries, now_ms: int) -> bool:
    """Check whether this agent's latest user-facing probe was neither failed nor slow."""
    answers = recent_streak(series, 0, now_ms)
    return not answers.errors and not answers.late


def probe_passed_since(window: SlidingWindow, service: ServiceName, since_ms: int) -> bool:
    """Check whether the latest user-facing probe of ``service`` passed and is after ``since_ms``.

    Suppression does not apply here: a manual restart can keep an incident from opening, but cannot
    close one. Failure shares of real traffic are checked in ``engine.agents.symptoms.recovery``.
    """
    link = (USERS, service)
    series = window.links.get(link)
    if series is None or (series.last_ms or 0) <= since_ms:
        return False
    newest = series.newest  # If there is only one result so far, it was a success.
    if newest is None or not window.is_probe_link(link):
        return True
    return not newest.counts.errors and _intermittent(series, 0, newest.end_ms) is None


def user_impact_since_ms(
    window: SlidingWindow, now_ms: int, *, observed: bool = False
) -> int | None:
    """Return since when the user-facing probes or the users' own requests have been failing, or None.

    A probe's failure is dated from its last success or, with ``observed``, from its first failure.
    """
    streaks = [
        recent_streak(it, 0, now_ms)
        for link, it in window.links.items()
        if window.is_probe_link(link)
    ]
    logged = [it.onset_ms for it in window.checks.critical(now_ms) if it.shows_failed_requests]
    probed = (it.probed_ms if observed else it.since_ms for it in streaks if it.errors)
    return min((*logged, *probed), default=None)


def latest_probe_results(
    agent: AgentId, window: SlidingWindow, now_ms: int
) -> tuple[AgentProbeReport, ...]:
    """Return a report of the latest result of each of the agent's probes of user-facing URLs."""
    found = []
    for (caller, callee), series in window.links.items():
        newest = series.newest
        if newest is None or not window.is_probe_link((caller, callee)):
            continue
        answers = recent_streak(series, 0, now_ms)
        failing_ms = answers.probed_ms if answers.errors else 0
        found.append(
            AgentProbeReport(agent, callee, newest.end_ms, failing_ms, newest.counts.busy_ms)
        )
    return tuple(found)


def services_blocking_users(window: SlidingWindow, now_ms: int) -> frozenset[ServiceName]:
    """Return the deepest services on the call path that make user-facing probes time out."""
    probed_services = {
        callee
        for (caller, callee), series in window.links.items()
        if window.is_probe_link((caller, callee)) and _is_waited_for(series, now_ms)
    }
    calls = {(it.caller, it.callee) for it in window.manifest.call}
    # A rare call may be unknown until it is seen waiting.
    calls |= {
        (it.name, callee) for it in window.manifest.service for callee in window.waits_for(it.name)
    }
    below = _transitive_callees(probed_services, calls) | probed_services
    late = {it for it in below if window.keeps_waiting(it, now_ms)}
    passed_on = {it for it in late if not late.isdisjoint(_transitive_callees({it}, calls) - {it})}
    return frozenset(late - passed_on or late)


def _transitive_callees(
    callers: Collection[str], calls: Collection[tuple[str, ServiceName]]
) -> set[ServiceName]:
    """Return all services that ``callers`` call, directly or indirectly."""
    found = set[ServiceName]()
    new = {callee for caller, callee in calls if caller in callers}
    while new:
        found |= new
        new = {callee for caller, callee in calls if caller in new} - found
    return found


def _is_waited_for(series: LinkSeries, now_ms: int) -> bool:
    newest = series.newest
    if newest is None or not recent_streak(series, 0, now_ms).errors:
        return False
    return newest.counts.busy_ms >= MIN_BLOCKED_MS


def probes_show_recovery(
    window: SlidingWindow, anomalies: Collection[Anomaly], since_ms: int
) -> bool:
    """Check whether the probes and health checks that showed ``anomalies`` passed after ``since_ms``.

    A check that has never passed is left out.
    """
    for signal in {it.signal for it in anomalies}:
        if signal.caller == USERS:
            if not probe_passed_since(window, signal.service, since_ms):
                return False
        elif is_stopped(window, signal.service):
            continue  # It was stopped on purpose, so it need not respond.
        elif signal.kind is SignalKind.LIVENESS:
            has_health_checks = window.has_health_checks(signal.service)
            if has_health_checks and not window.has_passed_health_check(signal.service, since_ms):
                return False
    return True


def recent_streak(series: LinkSeries, since_ms: int, now_ms: int) -> ProbeStreak:
    """Return the latest streak of failed or of slow probes after ``since_ms``.

    Intermittent failures count as one streak, so that a success between them does not hide them.
    """
    intermittent = _intermittent(series, since_ms, now_ms)
    if intermittent is not None:
        return intermittent
    errors = late = 0
    usual_ms = series.baseline.mean_of(MIN_LATENCY_SAMPLES)
    begins_ms = probed_ms = now_ms
    for step in reversed(series.steps(now_ms - REMEMBERED_MS, now_ms)):
        counts = step.counts
        if not counts.requests:
            continue
        is_late = bool(
            counts.late and usual_ms is not None and counts.busy_ms > SLOW_FACTOR * usual_ms
        )
        is_alike = (counts.errors and not late) or (is_late and not errors)
        if step.end_ms <= since_ms or not is_alike:
            break
        errors, late = errors + counts.errors, late + is_late
        begins_ms = step.begin_ms
        probed_ms = max(begins_ms, step.end_ms - counts.busy_ms)
    return ProbeStreak(errors, late, begins_ms, probed_ms)


def _intermittent(series: LinkSeries, since_ms: int, now_ms: int) -> ProbeStreak | None:
    """Return the recent failed probes as one streak if the probe is flapping, otherwise None.

    A probe is flapping if failures and successes alternate and it has not yet passed
    ``STEADY_AFTER`` times in a row.
    """
    failures = runs = good = begins_ms = probed_ms = 0
    for step in reversed(series.steps(now_ms - INTERMITTENT_MS, now_ms)):
        if step.end_ms <= since_ms or good >= STEADY_AFTER:
            break
        if not step.counts.errors:
            good += step.counts.requests
            continue
        runs += bool(good) or not failures
        failures, good = failures + step.counts.errors, 0
        if runs == 1 and failures > MAX_FAILURES_FOR_FOLLOW_UP:
            return None  # A continuous outage ends with its first success, whatever came before it.
        begins_ms = step.begin_ms
        probed_ms = max(begins_ms, step.end_ms - step.counts.busy_ms)
    is_intermittent = runs > 1 and failures >= INTERMITTENT_FAILURES
    return ProbeStreak(failures, 0, begins_ms, probed_ms) if is_intermittent else None
