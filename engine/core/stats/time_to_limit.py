"""Forecast of whether and when a signal will reach its limit. No I/O.

The forecaster tracks the headroom, which is the distance to an upper or lower limit. It looks for a
ramp, a steady fall in headroom after a constant level (``engine.core.stats.ramp``), and
extrapolates it. It warns only if the headroom falls below its earlier minimum, so daily cycles,
sawtooth patterns and log rotation cause no warnings. The ramp must not be a step, must last several
samples and must not have reversed. It is not extrapolated much further than its own age.

A slowing ramp is modelled as an exponential through its two halves (Gardner & McKenzie's damped
trend, 1985), which may level off before the limit. An accelerating ramp may be a burst that ends
just as suddenly, so it causes a warning only when little headroom is left.
"""

from collections import deque
from dataclasses import dataclass
from math import exp, log

from engine.core.stats.ramp import Ramp, RampFitter
from engine.core.stats.sample import is_sample

MIN_EXPLAINED = 0.8
MAX_EXTRAPOLATION = 1.2
"""How far a ramp may be extrapolated, as a multiple of its age."""
MIN_NEW_LOW_SHARE = 0.3
"""Fraction of the ramp that must be below all earlier values."""
MAX_JUMP = 0.35
"""Maximum fraction of the ramp that may occur within three samples."""
SLOWING_BEND = 0.15
"""A ramp counts as slowing if ln(late slope / early slope) is below the negative of this value."""
ACCELERATING_BEND = 0.6
"""A ramp counts as accelerating if ln(late slope / early slope) is above this value."""
DAMPED_MARGIN = 1.2
"""A damped trend must be projected to cover this multiple of the headroom to count as reaching the limit."""
CRITICAL_HEADROOM = 0.17
"""Ratio of remaining to consumed headroom below which a warning needs no further confirmation."""
PERSISTENCE = 4
"""Number of samples that must confirm a ramp, with gaps of at most ``FOLLOW_UP_SAMPLES`` samples."""
MAX_REVERSAL = 0.1
"""Maximum fraction of the ramp by which its newest samples may have reversed."""
MIN_SAMPLES_LEFT = 3.0
"""No new warning is issued if the limit is fewer than this many samples away.

It could not be confirmed in time, and such steep rises often reverse just as fast. An existing
warning is still updated.
"""
FOLLOW_UP_SAMPLES = 8
"""Number of samples for which a detected ramp is remembered.

After a warning, its estimate is updated on weaker evidence for this many samples.
"""
MIN_EXPLAINED_FOLLOW_UP = 0.6


@dataclass(frozen=True, slots=True)
class LimitCrossing:
    """An estimate of when a signal will reach its limit if its trend continues."""

    left_s: float
    earliest_s: float
    latest_s: float
    """The end of the confidence interval (two standard errors of the slope). Infinite if it may never cross."""
    age_s: float
    """How long ago the ramp began."""
    usual: float
    """The signal's level before the ramp, in its own unit."""


class TimeToLimitForecaster:
    """Forecasts when one signal will reach its limit. Pass it every sample."""

    def __init__(self, limit: float, *, is_above: bool) -> None:
        self._limit = limit
        self._sign = 1.0 if is_above else -1.0
        self._ramps = RampFitter()
        self._times: deque[float] = deque(maxlen=512)
        self._shown = 0
        self._last_shown = self._last_warned = -1_000_000
        self._seen = 0

    def step(self, at_s: float, value: float) -> LimitCrossing | None:
        """Add a sample, and return an estimate of when the signal will reach its limit.

        Returns None unless there is a confirmed trend towards the limit.
        """
        if not is_sample(value):
            return None
        headroom = self._sign * (self._limit - value)
        self._ramps.add(headroom)
        self._times.append(at_s)
        self._seen += 1
        is_kept_up = self._seen - self._last_warned <= FOLLOW_UP_SAMPLES
        if headroom <= 0.0 or not (is_kept_up or self._ramps.is_lowest()):
            return None
        ramp = self._ramps.falling()
        if ramp is None or ramp.late_slope >= 0.0:
            return None
        if is_kept_up and ramp.explained >= MIN_EXPLAINED_FOLLOW_UP:
            left = _samples_left(ramp, _bend(ramp))
        else:
            left = self._believed(ramp)
        if left is None:
            return None
        self._last_warned = self._seen
        return self._crossing(ramp, left)

    def _believed(self, ramp: Ramp) -> float | None:
        """Return the number of samples until the given trend reaches the resource's limit.

        Returns None if the trend is not yet reliable enough for a warning.
        """
        bend = _bend(ramp)
        left = _samples_left(ramp, bend)
        if left is None or left < MIN_SAMPLES_LEFT:
            return None
        if not self._is_news(ramp) or not _is_near(ramp, bend, left):
            return None
        if self._seen - self._last_shown > FOLLOW_UP_SAMPLES:
            self._shown = 0
        self._shown += 1
        self._last_shown = self._seen
        return left if _is_close(ramp, bend) or self._shown >= PERSISTENCE else None

    def _is_news(self, ramp: Ramp) -> bool:
        """Check whether the given trend is gradual, fits the data and reaches values not seen before."""
        consumed = ramp.usual - ramp.end
        if ramp.explained < MIN_EXPLAINED or consumed <= 0.0:
            return False
        if self._ramps.turned_back(ramp.age) > MAX_REVERSAL * consumed:
            return False
        before, since = self._ramps.before(ramp.age), self._ramps.since(ramp.age)
        record = float(before.min()) - ramp.end
        if record < MIN_NEW_LOW_SHARE * consumed:
            return False
        jump = float((since[:-3] - since[3:]).max())
        return max(jump, ramp.usual - ramp.begin) <= MAX_JUMP * consumed

    def _crossing(self, ramp: Ramp, left: float) -> LimitCrossing:
        period_s = (self._times[-1] - self._times[-1 - ramp.age]) / ramp.age
        # Neighbouring samples are correlated, so the slope is less certain than its standard error
        # suggests.
        error = 4.0 * ramp.slope_error
        fast, slow = error - ramp.slope, -ramp.slope - error
        left_s = left * period_s
        return LimitCrossing(
            left_s,
            left_s * -ramp.slope / fast,
            left_s * -ramp.slope / slow if slow > 0.0 else float("inf"),
            ramp.age * period_s,
            self._limit - self._sign * ramp.usual,
        )


def _bend(ramp: Ramp) -> float:
    """Return how much a trend is speeding up (positive) or slowing down (negative).

    The value is ln(slope of the trend's second half / slope of its first half).
    """
    if ramp.early_slope >= 0.0:
        return 3.0
    return log(min(max(ramp.late_slope / ramp.early_slope, 0.05), 20.0))


def _samples_left(ramp: Ramp, bend: float) -> float | None:
    """Return the number of samples until the trend reaches the limit, or None if it levels off first."""
    half = ramp.age // 2
    headroom = max(_end(ramp, bend), 1e-9 * abs(ramp.usual))
    if -SLOWING_BEND <= bend <= ACCELERATING_BEND:
        return headroom / -ramp.slope
    # The current slope of an exponential through the midpoints of both halves.
    steepness = -ramp.late_slope * exp(bend / 2.0)
    if bend > 0.0:
        return half / bend * log(1.0 + headroom * bend / (half * steepness))
    still_to_come = steepness * half / -bend
    if still_to_come <= DAMPED_MARGIN * headroom:
        return None
    return half / bend * log(1.0 - headroom / still_to_come)


def _end(ramp: Ramp, bend: float) -> float:
    """Return the signal's current distance from its limit according to the fitted trend.

    Unlike the newest sample, this value is free of noise.
    """
    return ramp.end if -SLOWING_BEND <= bend <= SLOWING_BEND else ramp.bent_end


def _is_close(ramp: Ramp, bend: float) -> bool:
    end = _end(ramp, bend)
    return end <= CRITICAL_HEADROOM * (ramp.usual - end)


def _is_near(ramp: Ramp, bend: float, left: float) -> bool:
    """Check whether the trend will reach the limit soon enough for the forecast to be trusted.

    The forecast is given as the number of samples until the limit. A trend is not extrapolated much
    further than it has lasted.
    """
    if bend > ACCELERATING_BEND:
        return _is_close(ramp, bend)
    trust = MAX_EXTRAPOLATION * (exp(bend) if bend < -SLOWING_BEND else 1.0)
    return left <= trust * ramp.age
