"""Anomaly score of each sample of a signal, based on the signal's own history. No I/O.

Several simple detectors see each value. One looks at the value alone, several at the value given a
moving average of a different length, and one at the value given its seasonal phase. Each reports
how rarely it has seen a novel value, as -log10. The scores are added, as Fisher's method adds the
logarithms of independent probabilities (Fisher 1925). A familiar value in an unfamiliar context is
therefore anomalous too, which a threshold cannot detect.
"""

from collections import deque

from engine.core.stats.baseline import STEP, Baseline
from engine.core.stats.normal_range import NormalRange
from engine.core.stats.sample import is_sample
from engine.core.stats.season import SeasonalBaseline

MAX_SCORE = 15.0
"""The cap on the anomaly score, which is -log10 of a probability."""
LEVELS = (1, 4, 16, 64)
"""The length in samples of each moving average. A length of 1 is the previous value."""
WARM_UP = 150
"""Number of samples before any score is reported. Until then most values are novel."""


class AnomalyScorer:
    """Computes the anomaly scores of one signal. Pass it every sample in order."""

    def __init__(self) -> None:
        self._normal_range = NormalRange()
        self._alone = Baseline()
        self._after = [(index, 1.0 / length, Baseline()) for index, length in enumerate(LEVELS)]
        self._levels: list[float] = []
        self._season = SeasonalBaseline()
        self._seen = 0
        self.gaps = 0
        """Number of invalid samples. They score 0 and are not learnt."""

    def score(self, value: float) -> float:
        """Add the sample ``value`` to the signal's history and return its anomaly score.

        The score is -log10 of a probability, from 0 (normal) to 15.
        """
        if not is_sample(value):
            self.gaps += 1
            return 0.0
        self._seen += 1
        normal_range = self._normal_range
        normal_range.learn(value)
        if not normal_range.is_known:
            return 0.0
        normalized = normal_range.normalize(value)
        levels = self._levels = self._levels or [normalized] * len(LEVELS)
        digits = self._alone.surprise(0, normalized) + self._season.surprise(normalized)
        for number, share, baseline in self._after:
            level = levels[number]
            digits += baseline.surprise(level // STEP, normalized)
            levels[number] = level + (normalized - level) * share
        return min(MAX_SCORE, digits) if self._seen > WARM_UP else 0.0


class PeakScoreFilter:
    """Filter that keeps an anomaly score only when an anomaly begins or gets worse.

    A score is kept if it exceeds all scores in the most recent 3 % of the samples. After a month of
    monitoring, repeats are thus suppressed for about a day.
    """

    RECENT_SHARE = 0.03
    MIN_RECENT = 10

    def __init__(self) -> None:
        self._highest: deque[tuple[int, float]] = deque()
        self._seen = 0

    def new(self, score: float) -> float:
        """Return ``score`` if it is higher than all recent scores, or else 0."""
        self._seen += 1
        recent = max(self.MIN_RECENT, self.RECENT_SHARE * self._seen)
        while self._highest and self._highest[0][0] < self._seen - recent:
            self._highest.popleft()
        is_new = not self._highest or score > self._highest[0][1]
        while self._highest and self._highest[-1][1] <= score:
            self._highest.pop()
        self._highest.append((self._seen, score))
        return score if is_new else 0.0
