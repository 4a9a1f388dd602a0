"""A signal's baseline: the range of values seen so far in each context. No I/O.

A context is a number that describes the circumstances, such as the signal's previous level or the
position in its daily cycle. The baseline also counts how rarely a value fell outside its range. The
distance outside the range is not modelled, because that needs a scale, and a scale tuned for one
system is wrong for the next.
"""

from math import log10

STEP = 0.2
"""The size of one context bucket, in widths of the normal range."""


class Baseline:
    """The range of values that a signal has had in each context, such as each hour of the day."""

    def __init__(self) -> None:
        self._known: dict[float, tuple[float, float]] = {}
        self._seen = self._new = 0

    def surprise(self, situation: float, normalized: float) -> float:
        """Add a sample to the baseline and return how unusual the sample is.

        The inputs are the normalized value and the context in which it occurred, such as the time
        of day. The score is 0 inside the range known for that context. Outside, it is -log10 of the
        fraction of all samples that were outside their range.
        """
        self._seen += 1
        known = self._known.get(situation)
        if known is None:
            self._known[situation] = known = (normalized, normalized)
        elif known[0] <= normalized <= known[1]:
            return 0.0
        # Also widen the ranges of the neighbouring contexts.
        for near in (situation - 1, situation, situation + 1):
            if near in self._known:
                low, high = self._known[near]
                self._known[near] = (
                    min(low, normalized - STEP / 2),
                    max(high, normalized + STEP / 2),
                )
        self._new += 1
        return log10((self._seen + 1) / self._new)
