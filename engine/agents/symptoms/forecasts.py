"""Forecasts of the resources that will soon reach their limit. No I/O."""

from collections.abc import Collection

import msgspec

from engine.agents.symptoms.finding_anomalies import signal_of
from engine.core.stats.exhaustion_forecasts import ExhaustionForecast
from engine.core.types import (
    Anomaly,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.checks.datastores.freed_connections import FREED_CONNECTIONS
from engine.observe.checks.host.forecast import (
    MINUTE_MS,
    NEARLY_FULL_SHARE,
    RELIEF_SHARE,
    URGENT_SHARE,
)
from engine.observe.checks.host.leaks import LEAK
from engine.observe.checks.host.postponed import POSTPONED
from engine.observe.telemetry.sliding_window import SlidingWindow

HORIZON_MS = 600_000
"""The swarm acts on a limit that is reached within this time. Later ones only cause a warning."""
FORECAST_PERMILLE = 900
"""The likelihood that a forecast comes true: the precision measured in ``docs/design/detection.md``."""
POSTPONED_LEAKS = frozenset({POSTPONED.id, FREED_CONNECTIONS.id})
"""The checks whose warnings keep an incident open."""


class LimitForecast(msgspec.Struct, frozen=True):
    """A forecast of when a resource will reach its limit. Times are in Unix milliseconds."""

    signal: SignalId
    began_ms: int
    """When the trend began."""
    crosses_at_ms: int
    earliest_ms: int
    latest_ms: int
    anomaly: Anomaly
    """The forecast expressed as a current anomaly."""


def forecasts(window: SlidingWindow, now_ms: int) -> tuple[LimitForecast, ...]:
    """Return the forecasts of resources that will reach their limit, soonest first."""
    if window.is_stale(now_ms):
        return ()
    active = window.outlook.active_forecasts(now_ms / 1_000)
    if not window.is_rehearsal:  # Drills inject the same fault again and again.
        active = tuple(it for it in active if not _has_drained_before(it))
    return tuple(_forecast(it) for it in active if not _is_left_to_check(it, window, now_ms))


def has_leak_finding(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a direct check predicts that a leak in ``service`` will soon reach a limit."""
    return any(it.leaking_service == service for it in window.checks.critical(now_ms))


def has_postponed_leak(window: SlidingWindow, services: Collection[str], now_ms: int) -> bool:
    """Check whether one of ``services`` has a postponed leak that is not known to have ended."""
    return any(
        it.check.id in POSTPONED_LEAKS and not {it.service, *it.affected}.isdisjoint(services)
        for it in window.checks.uncleared(now_ms)
    )


def without_other_forecasts(
    anomalies: list[Anomaly], subject: str, window: SlidingWindow, now_ms: int
) -> list[Anomaly]:
    """Give each forecast of a check its own incident. Limits that approach together share no cause."""
    found = [(it, signal_of(it, window.manifest)) for it in window.checks.critical(now_ms)]
    ahead = {signal for it, signal in found if it.check.is_forecast}
    ahead -= {signal for it, signal in found if not it.check.is_forecast}
    own = [it for it in anomalies if it.signal.service == subject]
    if any(it.signal in ahead for it in own):
        return own
    return [it for it in anomalies if it.signal not in ahead] or anomalies


def _has_drained_before(foreseen: ExhaustionForecast) -> bool:
    """Check whether a queue is no fuller than in its last burst, which stayed clear of the limit."""
    return (
        foreseen.kind == SignalKind.QUEUE
        and 0 < foreseen.earlier_peak < NEARLY_FULL_SHARE
        and foreseen.share < min(NEARLY_FULL_SHARE, foreseen.earlier_peak + RELIEF_SHARE / 2)
    )


def _is_left_to_check(foreseen: ExhaustionForecast, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a direct check reads the same resource, and there is time to see if it levels off."""
    return (
        foreseen.kind in (SignalKind.MEMORY, SignalKind.FILES)
        and foreseen.share < URGENT_SHARE
        and 1_000 * foreseen.crosses_s - now_ms > MINUTE_MS
        and not window.is_rehearsal
        and window.checks.has_run(LEAK.id, foreseen.service, now_ms)
    )


def _forecast(foreseen: ExhaustionForecast) -> LimitForecast:
    signal = SignalId(ServiceName(foreseen.service), SignalKind(foreseen.kind))
    observed, usual = (round(1_000 * share) for share in (foreseen.share, foreseen.usual_share))
    anomaly = Anomaly(signal, observed, usual, foreseen.samples, FORECAST_PERMILLE)
    return LimitForecast(
        signal,
        began_ms=round(1_000 * foreseen.began_s),
        crosses_at_ms=round(1_000 * foreseen.crosses_s),
        earliest_ms=round(1_000 * foreseen.earliest_s),
        latest_ms=round(1_000 * foreseen.latest_s),
        anomaly=anomaly,
    )
