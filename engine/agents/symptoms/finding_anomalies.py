"""Converts the critical findings of direct checks to anomalies, which open incidents. No I/O.

A finding from an access log or a site's probe is user impact, with the caller ``VISITORS``. Any other finding
has the signal kind ``EVENTS``. Findings are suppressed during restarts and deployments.
"""

from collections.abc import Mapping

from engine.agents.symptoms.suppression import suppressed_until_ms
from engine.consensus.state_machine.cause_status import OVERLOAD_CHECK
from engine.core.lifecycle import STARTING_STATES
from engine.core.types import Anomaly, FaultKind, ServiceName, SignalId, SignalKind
from engine.observe.checks.traffic.findings import ROUTE_ERRORS
from engine.observe.fleet.finding_refs import VISITORS as VISITORS
from engine.observe.fleet.finding_refs import machine_subject, site_subject
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

FINDING_PERMILLE = 995
OVERLOADED_HOST = OVERLOAD_CHECK
"""The id of the check whose critical finding explains slowness in all services of a machine."""
OUTLASTS_MS = 10_000
"""A finding that began during a restart counts once it has outlasted the restart by this long."""
TRAFFIC_MEMORY_MS = 120_000
"""How long a finding from an access log may rest on requests that failed earlier."""
SILENCE_MS = 30_000
"""After a restart, an access log must be silent for this long before the silence counts."""
MIN_BAD_REQUESTS = 3
MOSTLY_BAD_PERMILLE = 500
IN_FLIGHT_MS = 15_000
"""Requests that hung during an outage may still fail this long after the start that ended it."""


def finding_anomalies(
    window: SlidingWindow, manifest: Manifest, now_ms: int, over_ms: int = 0
) -> list[Anomaly]:
    """Return an anomaly for each critical finding that is not explained by a restart or deployment.

    Requests from before the end of the last incident (``over_ms``) are ignored.
    """
    found = unsuppressed_findings(window, manifest, now_ms, over_ms)
    due = (it for it in found if max(0, now_ms - it.onset_ms) >= it.check.opens_after_ms)
    opening = (it for it in due if it.check.opens_incident or _has_action(it, manifest))
    return [
        Anomaly(signal_of(it, manifest), _bad_permille(it, window), 0, 1, FINDING_PERMILLE)
        for it in opening
    ]


def _has_action(finding: TrackedFinding, manifest: Manifest) -> bool:
    """Check whether a user has bound a command to ``finding``, which then needs an incident."""
    return any(finding.triggers(spec, it) for spec in manifest.service for it in spec.commands)


def _bad_permille(finding: TrackedFinding, window: SlidingWindow) -> int:
    """Return the share of bad requests in an access log or a cloud's metrics, and else 1,000."""
    traffic = window.checks.delayed.get(finding.service)
    if traffic and traffic.periods and (last := traffic.periods[-1]).is_failing:
        return min(1_000, 1_000 * last.failed // max(1, last.requests))
    is_share = finding.is_traffic and not finding.is_site_outage
    return min(1_000, max(0, finding.recorded.value)) if is_share else 1_000


def unsuppressed_findings(
    window: SlidingWindow, manifest: Manifest, now_ms: int, over_ms: int = 0
) -> list[TrackedFinding]:
    """Return the critical findings that no restart, deployment or closed incident accounts for."""
    critical = window.checks.critical(now_ms)
    if not critical:
        return []
    calm = suppressed_until_ms(window, manifest, now_ms, of_requests=True)
    return [it for it in critical if _counts(it, window, manifest, calm, over_ms, now_ms)]


def signal_of(finding: TrackedFinding, manifest: Manifest) -> SignalId:
    """Return the ID of the signal that represents ``finding`` in an incident.

    For a finding about a machine, the ID names that machine.
    """
    service = location_of(finding, manifest) or ServiceName(
        machine_subject(finding.recorded.object.node)
    )
    if not finding.is_traffic:
        return SignalId(service, SignalKind.EVENTS)
    kind = SignalKind.LATENCY if finding.check.fault is FaultKind.SLOW else SignalKind.ERRORS
    return SignalId(
        service, kind, site_subject(finding.outage_of) if finding.outage_of else VISITORS
    )


def location_of(finding: TrackedFinding, manifest: Manifest) -> ServiceName:
    """Return the service that ``finding`` is about, or "" if the finding is only about a machine.

    If a finding about a machine lists affected services, return the one with the most callers.
    """
    if finding.service or finding.check.id == OVERLOADED_HOST:
        return finding.service
    return max(
        finding.affected, key=lambda it: len(manifest.callers_of(it)), default=ServiceName("")
    )


def bad_requests_since(
    window: SlidingWindow, service: str, since_ms: int, fault: FaultKind | None = None
) -> tuple[int, int]:
    """Return how many requests to ``service`` failed or were slow after ``since_ms``, and the total.

    Slow requests do not count if the ``fault`` in question is errors.
    """
    steps = [
        it
        for it in window.checks.requests.since(since_ms)
        if it.from_ms >= since_ms and service in (it.service, it.upstream)
    ]
    slow = 0 if fault is FaultKind.ERRORS else sum(it.slow for it in steps)
    return sum(it.failed for it in steps) + slow, sum(it.requests for it in steps)


def rests_on_old_requests(
    window: SlidingWindow,
    signal: SignalId,
    since_ms: int,
    now_ms: int,
    *,
    is_explained: bool = False,
) -> bool:
    """Check whether ``signal`` comes from errors in an access log that has had only successes since ``since_ms``.

    The successes may come from other routes or sites. A route or site on which most requests have failed
    therefore still counts as failing, unless the incident has a confirmed cause (``is_explained``).
    """
    if signal.kind is not SignalKind.ERRORS:
        return False
    own = [it for it in window.checks.critical(now_ms) if signal_of(it, window.manifest) == signal]
    if not own or any(it.is_site_outage for it in own):
        return False
    has_several_sites = len(window.checks.sites) > 1
    if not is_explained and any(
        (has_several_sites or it.check.id == ROUTE_ERRORS.id) and it.value >= MOSTLY_BAD_PERMILLE
        for it in own
    ):
        return False
    bad, requests = bad_requests_since(window, signal.service, since_ms, FaultKind.ERRORS)
    return requests > 0 and not bad


def _counts(
    finding: TrackedFinding,
    window: SlidingWindow,
    manifest: Manifest,
    calm: Mapping[str, int],
    over_ms: int,
    now_ms: int,
) -> bool:
    service = location_of(finding, manifest)
    if finding.is_traffic:
        floor_ms = max(
            calm.get(service, 0), over_ms, _last_work_ms(window, manifest, service, over_ms)
        )
        if finding.is_site_outage:
            return finding.onset_ms > floor_ms or now_ms >= floor_ms + OUTLASTS_MS
        if now_ms - floor_ms > TRAFFIC_MEMORY_MS:
            return True
        bad, requests = bad_requests_since(window, service, floor_ms, finding.check.fault)
        return bad >= MIN_BAD_REQUESTS or (not requests and now_ms - floor_ms >= SILENCE_MS)
    # Starting services use the whole machine, so any restart excuses its overload.
    concerned = calm if finding.check.id == OVERLOADED_HOST else (service, *finding.affected)
    calm_ms = max((calm.get(it, 0) for it in concerned), default=0)
    return finding.onset_ms > calm_ms + OUTLASTS_MS or now_ms >= calm_ms + OUTLASTS_MS


def _last_work_ms(
    window: SlidingWindow, manifest: Manifest, service: ServiceName, over_ms: int
) -> int:
    """Return when the last restart of ``service`` or a dependency ended, once it has ended.

    Suppression forgets a restart sooner than a finding from an access log may. A start that
    ended the last incident (closed at ``over_ms``) lasts until the hanging requests have been logged.
    """
    found = (
        window.life(it.name)
        for it in manifest.service
        if it.name == service or service in manifest.callers_of(it.name)
    )
    views = [it for it in found if it is not None]
    ended = (
        it.life.since_ms + IN_FLIGHT_MS
        for it in views
        if it.life.state in STARTING_STATES and it.worked_ms and it.life.since_ms <= over_ms
    )
    return max((*ended, *(it.worked_ms for it in views if it.serving_ms)), default=0)
