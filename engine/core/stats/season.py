"""Seasonality: what a signal did at the same phase of earlier periods. No I/O.

The period is the first clear autocorrelation peak after the autocorrelation has been negative. It
is computed over a bounded history with a Fourier transform (Wiener-Khinchin) each time the sample
count doubles, so the cost per sample falls. The expected value is the whole range seen around the
same phase, which tolerates an edge that comes slightly early or late.
"""

from collections import deque

import numpy as np
from numpy.typing import NDArray

from engine.core.stats.baseline import Baseline

HISTORY_SAMPLES = 2_048
"""Number of samples that are searched for a period."""
SEASONS = 3
MIN_CORRELATION = 0.3
PEAK_TOLERANCE = 0.9
"""A peak with this fraction of the highest correlation counts as equally good."""
PHASES = 24
"""Number of phases per period, like the hours of a day."""
LEVEL_SAMPLES = 16.0
"""Number of samples in the moving average. A stretch can be anomalous although none of its values is."""
_FIRST_SEARCH_SAMPLES = 100
_MIN_SEASON_SAMPLES = 3


def season_of(past: NDArray[np.float64]) -> int:
    """Return the length, in samples, of the repeating cycle in the given time series.

    Returns 0 if no pattern repeats at least three times.
    """
    length = len(past)
    in_order = np.sort(past)
    low, high = in_order[length // 50], in_order[-1 - length // 50]
    centred = np.clip(past, low, high)
    centred -= centred.mean()
    spectrum = np.fft.rfft(centred, 1 << (2 * length - 1).bit_length())
    power = spectrum * np.conj(spectrum)
    products = np.fft.irfft(power)[: length // SEASONS]
    if len(products) < _MIN_SEASON_SAMPLES or products[0] <= 1e-12 * max(1.0, float(high * high)):
        return 0
    # Correct for the smaller number of pairs at longer lags.
    correlation = products / products[0] * length / (length - np.arange(len(products)))
    negative = np.flatnonzero(correlation < 0.0)
    if not len(negative):
        return 0
    after = correlation[negative[0] :]
    highest = float(after.max())
    # Multiples of the period correlate equally well, so take the first peak that is good enough.
    season = int(negative[0]) + int(np.argmax(_peaks(after, PEAK_TOLERANCE * highest)))
    is_peak = 0 < season - negative[0] < len(after) - 1
    return season if is_peak and highest >= MIN_CORRELATION else 0


def _peaks(values: NDArray[np.float64], min_height: float) -> NDArray[np.bool_]:
    """Return a mask of the local maxima of ``values`` that reach the given minimum height."""
    peaks = np.zeros(len(values), dtype=np.bool_)
    inner = values[1:-1]
    peaks[1:-1] = (inner >= values[:-2]) & (inner > values[2:]) & (inner >= min_height)
    return peaks


class SeasonalBaseline:
    """A baseline for a signal with a repeating cycle, such as daily traffic.

    For each part of the cycle, it holds the usual range of the value and of its moving average.
    """

    def __init__(self) -> None:
        self._past: deque[float] = deque(maxlen=HISTORY_SAMPLES)
        self._seen = 0
        self._next_search_at = _FIRST_SEARCH_SAMPLES
        self._of_value, self._of_level = Baseline(), Baseline()
        self._level = 0.0
        self.length = 0
        """The period in samples, or 0 while none is known."""

    def surprise(self, normalized: float) -> float:
        """Add a normalized sample to the baseline, and return how unusual it is for this part of the cycle.

        The score is on a log10 scale. It is 0 if no cycle has been detected in the signal.
        """
        self._keep(normalized)
        return self._learn(self._seen, normalized) if self.length else 0.0

    def _keep(self, normalized: float) -> None:
        """Add a sample to the history.

        Each time the number of samples has doubled, the length of the signal's cycle is estimated again.
        """
        if self._seen >= self._next_search_at:
            self._next_search_at *= 2
            self._estimate_period()
        self._past.append(normalized)
        self._seen += 1

    def _estimate_period(self) -> None:
        """Estimate the length of the signal's cycle. If it changed, rebuild the baselines from the history."""
        length = season_of(np.array(self._past))
        if length == self.length:
            return
        self.length, self._level = length, self._past[0]
        self._of_value, self._of_level = Baseline(), Baseline()
        if length:
            for seen, normalized in enumerate(self._past, self._seen - len(self._past) + 1):
                self._learn(seen, normalized)

    def _learn(self, seen: int, normalized: float) -> float:
        phase = seen % self.length // max(1, self.length // PHASES)
        self._level += (normalized - self._level) / LEVEL_SAMPLES
        return self._of_value.surprise(phase, normalized) + self._of_level.surprise(
            phase, self._level
        )
