"""A signal's baseline: its range of values in each context, and how rarely it left that range. No I/O.

A context is a number, such as the signal's previous level or the phase of its season. Only the
range of values is stored for each. The distance outside the range is not modelled, because that
needs a scale, and a scale tuned for one system is wrong for the next.
"""

from math import log10

STEP = 0.2
"""The size of one context bucket, in widths of the normal range."""


class Baseline:
    """The range of a signal's values in each context seen so far."""

    def __init__(self) -> None:
        self._known: dict[float, tuple[float, float]] = {}
        self._seen = self._new = 0

    def surprise(self, situation: float, place: float) -> float:
        """Learn the value ``place`` and return its novelty score, which is 0 inside the known range.

        Outside the range, the score is -log10 of the fraction of samples that were outside so far.
        """
        self._seen += 1
        known = self._known.get(situation)
        if known is None:
            self._known[situation] = known = (place, place)
        elif known[0] <= place <= known[1]:
            return 0.0
        # Also widen the ranges of the neighbouring contexts.
        for near in (situation - 1, situation, situation + 1):
            if near in self._known:
                low, high = self._known[near]
                self._known[near] = min(low, place - STEP / 2), max(high, place + STEP / 2)
        self._new += 1
        return log10((self._seen + 1) / self._new)
