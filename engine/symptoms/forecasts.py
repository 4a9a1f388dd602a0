"""Forecasts of the resources that will soon reach their limit. No I/O."""

import msgspec

from engine.core.stats.exhaustion_forecasts import ExhaustionForecast
from engine.core.types import (
    Anomaly,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.telemetry.sliding_window import SlidingWindow

HORIZON_MS = 600_000
"""The swarm acts on a limit that is reached within this time. Later ones only cause a warning."""
FORECAST_PERMILLE = 900
"""The likelihood that a forecast comes true: the precision measured in ``docs/design/detection.md``."""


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
    return tuple(map(_forecast, window.outlook.standing(now_ms / 1_000)))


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
