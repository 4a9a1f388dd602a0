"""Learned distribution of how long error bursts last before they end on their own. No I/O.

In many healthy systems requests fail in bursts: all requests of one type fail for a minute, then
none. Only a burst that outlasts earlier ones is evidence of a fault. For each length, the share of
bursts that continued is learned from all series of one type.
"""

from math import exp, log

MAX_NATS_PER_BIN = 2.5
"""Maximum score, in nats, that one time bin or metric step adds; an alarm needs five in a row.

Failures within one bin usually share a cause. This is also the score of a bin before a baseline
exists; that prior weighs as much as one observed bin or burst.
"""
MAX_BURST_BINS = 120
"""Number of time bins (at least half an hour) after which an anomaly becomes the new baseline."""
HALVE_COUNTS_AFTER = 4_000.0
"""Number of bursts, observations, bins or requests after which the learned counts are halved."""


class BurstLengths:
    """Histogram of the lengths, in time bins, of past error bursts of one signal type."""

    __slots__ = ("_over", "_reached")

    def __init__(self) -> None:
        self._reached = [0.0] * MAX_BURST_BINS
        """Number of bursts that lasted at least one bin, two bins, and so on."""
        self._over: list[int] = []

    def news(self, length: int) -> float:
        """Return the maximum anomaly score for an error burst that has lasted ``length`` time bins.

        The score is a natural-log likelihood ratio (nats). Until a burst has been observed, every
        bin gets the same score. One observed burst outweighs that prior.
        """
        if not 1 < length <= MAX_BURST_BINS:
            return MAX_NATS_PER_BIN
        before, now = self._reached[length - 2 : length]
        return min(MAX_NATS_PER_BIN, -log((now + exp(-MAX_NATS_PER_BIN)) / (before + 1.0)))

    def end(self, length: int) -> None:
        """Record that an error burst ended after ``length`` time bins. The next ``learn()`` call counts it."""
        self._over.append(min(length, MAX_BURST_BINS))

    def learn(self) -> None:
        """Add the error bursts that have ended to the histogram of burst lengths.

        All are added at once, so their order within a time bin has no effect.
        """
        for length in self._over:
            for index in range(length):
                self._reached[index] += 1.0
        self._over.clear()
        if self._reached[0] > HALVE_COUNTS_AFTER:
            self._reached = [reached / 2.0 for reached in self._reached]
