"""Streaming estimate of a signal's normal range. No I/O."""

from math import asinh

LOW, HIGH = 0.05, 0.95
WARM_UP = 50
"""Number of samples that are needed before the range is known."""
_COMPRESSION = 2.0
_MIN_WIDTH = 1e-12


class NormalRange:
    """The 5 % and 95 % quantiles of a stream, by stochastic approximation (Robbins & Monro 1951)."""

    def __init__(self) -> None:
        self._early: list[float] = []
        self._seen = 0
        self._low = self._high = 0.0
        self.width = _MIN_WIDTH
        """The distance between the low and the high quantile. It is always above 0."""

    @property
    def is_known(self) -> bool:
        """Whether enough samples (``WARM_UP``) have been seen to estimate the normal range."""
        return self._seen >= WARM_UP

    def learn(self, value: float) -> None:
        """Update the estimate of the signal's normal range with one sample."""
        self._seen += 1
        low, high = self._low, self._high
        if self._seen > WARM_UP:
            step = self.width * (3.0 / self._seen if self._seen < 1_000 else 0.003)
            low += step * LOW if value > low else step * (LOW - 1.0)
            high += step * HIGH if value > high else step * (HIGH - 1.0)
        else:
            self._early.append(value)
            if self._seen < WARM_UP:
                return
            self._early.sort()
            low = self._early[round(LOW * (WARM_UP - 1))]
            high = self._early[round(HIGH * (WARM_UP - 1))]
            self._early = []
        self._low, self._high, width = low, high, high - low
        # Keep the width positive even for a nearly constant signal.
        min_width = 1e-9 * abs(high) + _MIN_WIDTH
        self.width = max(min_width, width)

    def normalize(self, value: float) -> float:
        """Rescale ``value`` so that the signal's normal range runs from 0 to about 1.

        Values far outside that range are compressed logarithmically.
        """
        return asinh((value - self._low) / self.width / _COMPRESSION) * _COMPRESSION
