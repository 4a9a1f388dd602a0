"""The limits that a finding, or the lack of one, puts on a plan. No I/O."""

from engine.agents.diagnosis.direct_causes import DirectCause
from engine.agents.diagnosis.timing import (
    METRICS_WAIT_MS,
)
from engine.agents.diagnosis.waits import SYMPTOM_ONLY_KINDS
from engine.agents.planning.detect import detection
from engine.agents.symptoms.call_graph import with_dependencies
from engine.core.types import (
    Hypothesis,
    RemediationPlan,
    RestartService,
    RollBack,
    SignalKind,
)
from engine.observe.fleet.finding_refs import is_visitors
from engine.observe.telemetry.sliding_window import SlidingWindow

MIN_CLIENTS = 3
"""So many clients must fail before an access log alone justifies an action without approval."""
_CLIENT_MADE_KINDS = frozenset({SignalKind.LOGS})
"""Signals that a client's own failing requests also produce."""


def is_futile(plan: RemediationPlan, cause: DirectCause | None) -> bool:
    """Check whether ``cause`` shows that ``plan`` cannot help: it restarts to no effect or acts elsewhere."""
    if cause is None:
        return False
    restarts = [it for it in plan.actions if isinstance(it, RestartService)]
    if not cause.service:
        return bool(restarts) or (not cause.finding.check.restart_helps and cause.is_confirmed)
    if restarts and not cause.finding.check.restart_helps:
        return True
    elsewhere = [it for it in plan.actions if it.service != cause.service]
    # An unconfirmed finding may be the effect of another service's release.
    return any(cause.is_confirmed or not isinstance(it, RollBack) for it in elsewhere)


def rests_on_few_clients(window: SlidingWindow, plan: RemediationPlan, now_ms: int) -> bool:
    """Check whether the only sign of a failure is the requests of a few clients in an access log.

    The error lines that those requests cause do not count as further evidence.
    """
    manifest = window.manifest
    traffic = [it for it in window.checks.uncleared(now_ms) if it.is_traffic and it.is_critical]
    targets = {it.service for it in plan.actions}
    near = with_dependencies(targets, manifest).union(*map(manifest.callers_of, targets))
    # One client's failures are not critical, but their error lines can still open an incident.
    has_failures = traffic or not near.isdisjoint(window.checks.failing_for_one_client(now_ms))
    if not has_failures or any(
        it.service in near
        and not it.is_silence
        and (it.is_site_outage or it.recorded.limit >= MIN_CLIENTS)
        for it in traffic
    ):
        return False
    return not any(
        it.signal.service in near
        and not is_visitors(it.signal.caller)
        and it.signal.kind not in _CLIENT_MADE_KINDS
        for it in detection.fast_anomalies(window, manifest, now_ms)
    )


def is_restart_premature(
    plan: RemediationPlan, window: SlidingWindow, opened_ms: int, now_ms: int
) -> bool:
    """Check whether a restart should wait, because the fault may still turn out to be in the network.

    The service's own metrics tell the two cases apart, and each agent scrapes them at a different time.
    """
    return (
        plan.hypothesis.kind in SYMPTOM_ONLY_KINDS
        and all(isinstance(action, RestartService) for action in plan.actions)
        and now_ms - opened_ms < METRICS_WAIT_MS
        and not has_fresh_metrics(window, plan.hypothesis, opened_ms)
    )


def has_fresh_metrics(window: SlidingWindow, suspected: Hypothesis, since_ms: int) -> bool:
    """Check whether the suspected service's metrics were scraped since ``since_ms``.

    Also return True if the service exposes no metrics.
    """
    observation = window.latest_metrics(suspected.service)
    return observation is None or observation.at_ms >= since_ms
