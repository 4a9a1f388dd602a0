"""Lets the findings of direct checks decide a diagnosis, and limit the plans that follow. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.agents import detection
from engine.agents.diagnosis import MAX_EVIDENCE, MAX_HYPOTHESES, MIN_PERMILLE
from engine.agents.direct_causes import DirectCause, with_dependencies
from engine.agents.finding_anomalies import VISITORS
from engine.core.types import (
    MAX_TEXT,
    Hypothesis,
    HypothesisEvidence,
    RemediationPlan,
    RestartService,
    RollBack,
    SignalId,
    SignalKind,
)
from engine.telemetry.known_causes import cause_in
from engine.telemetry.sliding_window import SlidingWindow

CONFIRMED_PERMILLE = 990
SUSPECTED_PERMILLE = 840
"""The probability of a finding that may be an effect. The diagnosis then waits briefly for more."""
FINDING_WEIGHT = 9_000
MIN_CLIENTS = 3
"""So many clients must fail before an access log alone justifies an action without approval."""
_CLIENT_MADE_KINDS = frozenset({SignalKind.LOGS})
"""Signals that a client's own failing requests also produce."""


def with_direct_cause(
    inferred: Sequence[Hypothesis], cause: DirectCause | None
) -> tuple[Hypothesis, ...]:
    """Return the hypotheses with ``cause`` in first place. If a machine is the cause, return none."""
    if cause is None:
        return tuple(inferred)
    if not cause.service:
        return ()
    check = cause.finding.check
    permille = CONFIRMED_PERMILLE if cause.is_confirmed else SUSPECTED_PERMILLE
    shown = HypothesisEvidence(
        SignalId(cause.service, SignalKind.EVENTS), FINDING_WEIGHT, check.title[:MAX_TEXT]
    )
    evidence = next((it.evidence for it in inferred if it.service == cause.service), ())
    # A log line about another cause may be left over from an earlier incident.
    supporting = [
        it
        for it in evidence
        if it.template != shown.template and cause_in(it.template) in ("", check.cause)
    ]
    first = Hypothesis(cause.service, check.fault, permille, (shown, *supporting)[:MAX_EVIDENCE])
    others = [
        replace(it, probability_permille=it.probability_permille * (1_000 - permille) // 1_000)
        for it in inferred
        if (it.service, it.kind) != (first.service, first.kind)
    ]
    return (first, *(it for it in others if it.probability_permille >= MIN_PERMILLE))[
        :MAX_HYPOTHESES
    ]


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
        it.service in near and not it.is_silence and it.recorded.limit >= MIN_CLIENTS
        for it in traffic
    ):
        return False
    return not any(
        it.signal.service in near
        and it.signal.caller != VISITORS
        and it.signal.kind not in _CLIENT_MADE_KINDS
        for it in detection.fast_anomalies(window, manifest, now_ms)
    )
