"""The rule by which an agent rates an incident's severity from the impact on users. No I/O.

=====  =====================================================================================
SEV1   Half of the requests fail, or the probe of the user-facing URL fails and no request
       count shows that most users are served.
SEV2   5 % of the requests fail, half are slow, a site is down, or the probe fails or is slow.
       Also if applications read old data from a replica, which no request count shows,
       or if a host is down or cut off.
       Also if nothing measures the users' requests, because no data does not mean no impact.
SEV3   Fewer requests fail or are slow, or a service fails without users noticing.
SEV4   Users are served normally, and only a check or a forecast reports a problem.
=====  =====================================================================================
"""

from collections.abc import Iterable
from typing import NamedTuple

from engine.agents.diagnosis.scope import IncidentScope
from engine.agents.symptoms.probe_evidence import recent_streak
from engine.agents.symptoms.recovery import is_external_caller
from engine.consensus.state_machine import IncidentLifecycleState
from engine.core.types import AuthorId, SignalKind
from engine.observe.checks.datastores.replication import REPLICATION
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

OUTAGE_PERCENT, DEGRADED_PERCENT = 50, 5
DEGRADED_SEVERITY = 2
MIN_BAD_REQUESTS = 5
"""Fewer failed or slow requests than this are no basis for a percentage."""
SPANS_MS = (5_000, 20_000, 60_000)
"""The periods over which requests are counted. The shortest one with enough requests is used."""
ENOUGH_REQUESTS = 20
UNMEASURED_WAIT_MS = 30_000
"""How long after its start an agent waits for data before it rates without any. A rating never falls."""
LOW_IMPACT_WAIT_MS = 15_000
"""How long an incident is open before it may be rated SEV3 or SEV4. A request that hangs is logged late."""
_FAILURE_SIGNALS = frozenset(
    {
        SignalKind.LIVENESS,
        SignalKind.ERRORS,
        SignalKind.LATENCY,
        SignalKind.RESTARTS,
        SignalKind.ALERT,
    }
)


class MeasuredImpact(NamedTuple):
    """What one agent has measured of an incident's effect on users."""

    requests: int = 0
    failed: int = 0
    slow: int = 0
    is_probed: bool = False
    """Whether a probe of a user-facing URL has a current result."""
    probe_fails: bool = False
    probe_is_slow: bool = False
    service_fails: bool = False
    """Whether a service is down, failing or slow, or an alert fires for it."""
    site_is_down: bool = False
    serves_old_data: bool = False
    has_lost_host: bool = False

    @property
    def is_measured(self) -> bool:
        """Whether anything shows how users are served."""
        return self.is_probed or self.requests > 0


def severity_of(impact: MeasuredImpact) -> int:
    """Return the severity from 1 (highest) to 4 that the table of this module gives for ``impact``."""

    def reaches(count: int, percent: int) -> bool:
        return count >= MIN_BAD_REQUESTS and 100 * count >= percent * impact.requests

    are_most_served = 2 * (impact.requests - impact.failed) > max(impact.requests, ENOUGH_REQUESTS)
    if reaches(impact.failed, OUTAGE_PERCENT) or (impact.probe_fails and not are_most_served):
        return 1
    is_degraded = reaches(impact.failed, DEGRADED_PERCENT) or reaches(impact.slow, OUTAGE_PERCENT)
    if (
        is_degraded
        or impact.site_is_down
        or impact.serves_old_data
        or impact.has_lost_host
        or impact.probe_fails
        or impact.probe_is_slow
        or not impact.is_measured
    ):
        return 2
    return 3 if impact.failed or impact.slow or impact.service_fails else 4


def is_too_early(severity: int, open_for_ms: int) -> bool:
    """Check whether a low severity would claim that users are served before their requests can show otherwise."""
    return severity > DEGRADED_SEVERITY and open_for_ms < LOW_IMPACT_WAIT_MS


def serves_old_data(findings: Iterable[TrackedFinding]) -> bool:
    """Check whether an incident's critical findings show a stale replica that applications read."""
    return any(
        it.check.id == REPLICATION.id and it.recorded.object.kind == "replica" for it in findings
    )


def failure_witnesses(incident: IncidentLifecycleState) -> list[AuthorId]:
    """Return the agents that reported a failing service, as opposed to only a finding or a forecast."""
    return [
        agent
        for agent, anomalies in incident.witnesses.items()
        if any(it.signal.kind in _FAILURE_SIGNALS for it in anomalies)
    ]


def measure_impact(
    user_impact_scope: IncidentScope | None,
    window: SlidingWindow,
    now_ms: int,
    *,
    service_fails: bool,
) -> MeasuredImpact:
    """Return the current impact of an incident.

    ``user_impact_scope`` is the incident's scope if it affects users. Otherwise failed requests are not its doing.
    ``service_fails`` must rest on the reports of f + 1 agents, so that no single agent decides it.
    """
    services = (
        user_impact_scope.shows_at | user_impact_scope.suspects
        if user_impact_scope is not None
        else frozenset()
    )
    probes = {
        link[1]: recent_streak(series, 0, now_ms)
        for link, series in window.links.items()
        if window.is_probe_link(link) and window.is_link_current(link, now_ms)
    }
    streaks = [streak for service, streak in probes.items() if service in services]
    probe_fails = any(it.errors for it in streaks)
    requests = failed = slow = 0
    # A proxy that is down logs nothing, so older requests must not outweigh a failing probe.
    for span_ms in SPANS_MS[:1] if probe_fails else SPANS_MS:
        requests, failed, slow = _count_requests(window, services, now_ms - span_ms, now_ms)
        if requests >= ENOUGH_REQUESTS:
            break
    return MeasuredImpact(
        requests,
        failed,
        slow,
        is_probed=bool(probes),
        probe_fails=probe_fails,
        probe_is_slow=any(it.late for it in streaks),
        service_fails=service_fails,
        site_is_down=any(
            it.is_site_outage and it.service in services for it in window.checks.critical(now_ms)
        ),
    )


def _count_requests(
    window: SlidingWindow, services: frozenset[str], from_ms: int, now_ms: int
) -> tuple[int, int, int]:
    """Return the number of users' requests, and how many to ``services`` failed or were slow."""
    counted = [
        (step.target, step.requests, step.failed, step.slow)
        for step in window.checks.requests.since(from_ms)
        if step.is_entry
    ]
    if not counted:  # Metrics would count the requests of an access log a second time.
        for link, series in window.links.items():
            if is_external_caller(link[0], window.manifest) and not window.is_probe_link(link):
                counts = series.counts(from_ms, now_ms)
                counted.append((link[1], counts.attempts, series.failures(counts), counts.late))
    own = [it for it in counted if it[0] in services]
    return sum(it[1] for it in counted), sum(it[2] for it in own), sum(it[3] for it in own)
