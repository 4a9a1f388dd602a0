"""Forecasts of which limited resources will be exhausted. No I/O.

Each limited resource of each service (memory, disk, files, pool, queue, quota) has its own
forecaster (``engine.core.stats.time_to_limit``). The input is the used fraction, so the limit is always 1 and
units do not matter. A forecast stays active while the rise continues. If usage drops back, the rise
is erased from the history, so that the same leak is detected again after a restart.
"""

from collections import deque
from dataclasses import dataclass, replace
from math import inf

from engine.core.stats.ramp import HISTORY_SAMPLES
from engine.core.stats.time_to_limit import LimitCrossing, TimeToLimitForecaster

MAX_WATCHED = 4_096
"""Maximum number of tracked signals. Samples of further signals are dropped and counted."""
MAX_SHARE = 1_000.0
"""Largest valid used fraction. Demand can exceed the limit, but not a thousandfold."""
MAX_UNCONFIRMED_SAMPLES = 10
"""A forecast expires after this many samples that did not confirm it."""
SILENT_S = 10.0
SILENT_PERIODS = 3.0
"""A forecast expires if its signal is silent for both ``SILENT_S`` and this many sample periods."""
FALLBACK_FRACTION = 0.5
"""The fraction of the rise below which the signal counts as having dropped back."""
MAX_HORIZON_S = 30 * 86_400.0
"""Forecasts are capped at one month ahead."""


@dataclass(frozen=True, slots=True)
class ExhaustionForecast:
    """A forecast that a resource will be exhausted if its trend continues. Times are Unix seconds."""

    service: str
    kind: str
    """The kind of resource, as the caller named it."""
    share: float
    """The used fraction in the newest sample."""
    usual_share: float
    """The used fraction before the rise began."""
    began_s: float
    confirmed_s: float
    """When the forecast was last confirmed."""
    crosses_s: float
    earliest_s: float
    latest_s: float
    samples: int
    """Number of samples in the rise."""
    earlier_peak: float = 0.0
    """The highest used fraction in the last rise that was forecast and then fell back, or 0."""


class _TrackedResource:
    """The recent usage samples and the exhaustion forecast of one resource of one service."""

    def __init__(self) -> None:
        self.runway = TimeToLimitForecaster(1.0, is_above=True)
        self.past: deque[tuple[float, float]] = deque(maxlen=HISTORY_SAMPLES)
        self.active_forecast: ExhaustionForecast | None = None
        self.unsaid = 0
        """Number of samples since the forecast was last confirmed."""
        self.peak = self.earlier_peak = 0.0

    def add(self, at_s: float, service: str, kind: str, share: float) -> None:
        self.past.append((at_s, share))
        crossing = self.runway.step(at_s, share)
        if crossing is not None:
            forecast = _make_forecast(crossing, at_s, service, kind, share, self.past)
            self.active_forecast, self.unsaid = replace(forecast, earlier_peak=self.earlier_peak), 0
            self.peak = max(self.peak, share)
        elif self.active_forecast is not None:
            self.unsaid, self.peak = self.unsaid + 1, max(self.peak, share)
            self._cancel_if_recovered(share)

    def _cancel_if_recovered(self, share: float) -> None:
        """Cancel the exhaustion forecast if the resource's usage has fallen back towards its usual level.

        The samples of the rise are also erased from the history, so that the same leak is detected again.
        """
        active = self.active_forecast
        assert active is not None
        climbed = active.share - active.usual_share
        if share > active.usual_share + FALLBACK_FRACTION * climbed:
            return
        kept = [(at_s, earlier) for at_s, earlier in self.past if at_s < active.began_s]
        self.runway, self.active_forecast = TimeToLimitForecaster(1.0, is_above=True), None
        self.earlier_peak, self.peak = self.peak, 0.0
        self.past.clear()
        for at_s, earlier in kept:
            self.past.append((at_s, earlier))
            self.runway.step(at_s, earlier)

    def has_active_forecast(self, now_s: float) -> bool:
        """Check whether the resource has an exhaustion forecast that has not expired at ``now_s``."""
        if self.active_forecast is None or self.unsaid > MAX_UNCONFIRMED_SAMPLES:
            return False
        (first_s, _), (last_s, _) = self.past[0], self.past[-1]
        period_s = (last_s - first_s) / max(1, len(self.past) - 1)
        return now_s - last_s <= max(SILENT_S, SILENT_PERIODS * period_s)


class ExhaustionForecaster:
    """Forecasts exhaustion for all limited resources of one system. Pass it every sample in order."""

    def __init__(self) -> None:
        self._watched: dict[tuple[str, str], _TrackedResource] = {}
        self.dropped = 0
        """Number of samples dropped because they were invalid or exceeded ``MAX_WATCHED`` signals."""

    def add(self, at_s: float, service: str, kind: str, share: float) -> bool:
        """Add a sample of how much of one resource a service uses, as a fraction of its limit.

        Returns False if the sample is dropped because it is invalid or too many resources are tracked.
        """
        watched = self._watched.get((service, kind))
        # This form of the comparison also rejects NaN.
        if not 0.0 <= share <= MAX_SHARE:
            self.dropped += 1
            return False
        if watched is None:
            if len(self._watched) >= MAX_WATCHED:
                self.dropped += 1
                return False
            watched = self._watched[service, kind] = _TrackedResource()
        watched.add(at_s, service, kind, share)
        return True

    def active_forecasts(self, now_s: float) -> tuple[ExhaustionForecast, ...]:
        """Return the forecasts that are active at ``now_s``, soonest first."""
        found = [
            watched.active_forecast
            for watched in self._watched.values()
            if watched.active_forecast is not None and watched.has_active_forecast(now_s)
        ]
        return tuple(sorted(found, key=lambda foreseen: foreseen.crosses_s))


def _make_forecast(
    crossing: LimitCrossing,
    at_s: float,
    service: str,
    kind: str,
    share: float,
    past: deque[tuple[float, float]],
) -> ExhaustionForecast:
    began_s = at_s - crossing.age_s
    latest_s = crossing.latest_s if crossing.latest_s < inf else MAX_HORIZON_S
    return ExhaustionForecast(
        service,
        kind,
        share,
        crossing.usual,
        began_s,
        at_s,
        at_s + min(crossing.left_s, MAX_HORIZON_S),
        at_s + min(crossing.earliest_s, MAX_HORIZON_S),
        at_s + min(latest_s, MAX_HORIZON_S),
        sum(time_s >= began_s for time_s, _ in past),
    )
