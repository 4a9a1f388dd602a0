"""CUSUM test for whether nearly all requests of one type stay slow or keep failing. No I/O.

A real fault affects nearly every request, whereas a short stall or burst affects only some. The
input is a series of good or bad observations (for example, whether a call was slow), split into
short time bins. Each bin's score is the log-likelihood ratio of "90 % are bad" against the
baseline. Scores are summed with a floor of zero (Page 1954). The mean time to a false alarm, in
bins, is at least the exponential of the threshold (Lorden 1971).

Failures within one bin usually share a cause. A bin's score is therefore capped by how rare bad
bins are in this series, and by how rare bursts of this length are (``engine.agents.analysis.detection.bursts``).
"""

from math import exp, log

from engine.agents.analysis.detection.bursts import (
    HALVE_COUNTS_AFTER,
    MAX_BURST_BINS,
    MAX_NATS_PER_BIN,
    BurstLengths,
)
from engine.observe.telemetry.bins import BIN_S

FAULT_BAD_SHARE = 0.9
"""Assumed share of bad observations during a fault."""
MIN_BASELINE_SHARE, MAX_BASELINE_SHARE = 0.03, 0.5
"""Limits on the baseline share of bad observations. A mostly bad series cannot indicate a fault."""
MIN_OBSERVATIONS, MIN_BINS = 15, 8
"""Minimum numbers of observations and of time bins for a baseline."""
MAX_DECREASE_PER_BIN = 1.5 * MAX_NATS_PER_BIN
_PRIOR_BAD = 0.5
"""Prior for the baseline: this many bad observations out of ``MIN_OBSERVATIONS``."""
FALSE_ALARMS_PER_SERVICE_DAY = 0.05
THRESHOLD = log(86_400.0 / BIN_S / FALSE_ALARMS_PER_SERVICE_DAY)
"""Alarm threshold (11.7 nats), from the bins per day and the allowed false alarm rate."""
FREEZE_BASELINE_NATS = 8.0
"""Score at or above which the baseline is no longer updated."""


class FailureCusum:
    """Change detector (CUSUM) for one series of good or bad observations, such as request results.

    Observations are counted in time bins. Call ``close`` at the end of each time bin.
    """

    __slots__ = (
        "_bad_bins",
        "_bins",
        "_bursts",
        "_lasted",
        "_seen",
        "_unsure",
        "_wrong",
        "nats",
        "trials",
        "wrong",
    )

    def __init__(self, bursts: BurstLengths | None = None) -> None:
        """Create a series. ``bursts`` is the burst history shared by all series of the same type."""
        self._bursts = bursts
        self.trials = 0
        """Number of observations in the current bin."""
        self.wrong = 0
        self._bins = self._bad_bins = 0.0
        """Number of bins in the baseline, and number of those that were almost entirely bad."""
        self._lasted = 0
        """Number of consecutive bins that raised the score."""
        self._seen = self._wrong = 0.0
        self.nats = 0.0
        """Cumulative score: the log-likelihood ratio of "failing" since the anomaly began."""
        self._unsure = 0

    def add(self, *, wrong: bool) -> None:
        """Count one good or bad observation, such as a request's result, in the current time bin."""
        self.trials += 1
        self.wrong += wrong

    @property
    def baseline(self) -> float:
        """Baseline share of bad observations."""
        return max(MIN_BASELINE_SHARE, (self._wrong + _PRIOR_BAD) / (self._seen + MIN_OBSERVATIONS))

    def close(self) -> float:
        """Score the current time bin, start the next, and return the cumulative anomaly score.

        The score is a natural-log likelihood ratio (nats).
        """
        gain = self._gain()
        if self._seen >= MIN_OBSERVATIONS and self._bins >= MIN_BINS:
            self.nats = max(0.0, self.nats + gain)
        self._unsure = self._unsure + 1 if self.nats >= FREEZE_BASELINE_NATS else 0
        if self._unsure > MAX_BURST_BINS:
            self.nats = self._seen = self._wrong = self._bins = self._bad_bins = 0.0
            self._unsure = 0
        if not self._unsure:
            self._learn()
        self.trials = self.wrong = 0
        return self.nats

    def _gain(self) -> float:
        """Return how much the current time bin changes the anomaly score.

        The change is the natural-log likelihood ratio of "failing" against the baseline.
        """
        baseline, fine = self.baseline, self.trials - self.wrong
        if baseline > MAX_BASELINE_SHARE:
            self._lasted = 0
            return -MAX_DECREASE_PER_BIN
        gain = self.wrong * log(FAULT_BAD_SHARE / baseline) + fine * log(
            (1.0 - FAULT_BAD_SHARE) / (1.0 - baseline)
        )
        if gain > 0.0:
            self._lasted += 1
            rarity = -log((self._bad_bins + exp(-MAX_NATS_PER_BIN)) / (self._bins + 1.0))
            news = self._bursts.news(self._lasted) if self._bursts else MAX_NATS_PER_BIN
            return min(gain, rarity, news)
        # A burst that reached the alarm threshold was an incident. Do not learn it as normal.
        if self._bursts and self._lasted and self.nats < THRESHOLD:
            self._bursts.end(self._lasted)
        self._lasted = 0
        return max(-MAX_DECREASE_PER_BIN, gain)

    def _learn(self) -> None:
        self._bins += 1.0
        self._bad_bins += self.wrong > FAULT_BAD_SHARE * self.trials
        if self._bins > HALVE_COUNTS_AFTER:
            self._bins, self._bad_bins = self._bins / 2.0, self._bad_bins / 2.0
        self._seen += self.trials
        self._wrong += self.wrong
        if self._seen > HALVE_COUNTS_AFTER:
            self._seen, self._wrong = self._seen / 2.0, self._wrong / 2.0
