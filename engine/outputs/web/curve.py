"""Time series of the user request failure rate, with a bounded number of points. No I/O."""

from collections.abc import Iterator

import msgspec

STEP_MS = 10_000
MAX_POINTS = 240
"""Maximum number of points. Beyond that, the step length is doubled."""
UNKNOWN = -1


class FailureRateCurve(msgspec.Struct, frozen=True, omit_defaults=True):
    """The failure rate of user requests in per mille, at equal time steps."""

    begins_ms: int = 0
    step_ms: int = STEP_MS
    failing: tuple[int, ...] = ()
    """The failure rate at each step, or ``UNKNOWN`` if it was not measured."""

    @property
    def ends_ms(self) -> int:
        """End time of the last step."""
        return self.begins_ms + self.step_ms * len(self.failing)

    @property
    def worst(self) -> int:
        """The highest failure rate, or ``UNKNOWN`` if nothing was measured."""
        return max(self.failing, default=UNKNOWN)

    def after(self, at_ms: int, permille: int) -> FailureRateCurve:
        """Return the curve with a measurement at ``at_ms`` added.

        Within a step, the newest value wins.
        """
        # Restart if the clock is now before the curve's start, or the curve would freeze until the
        # clock catches up.
        if not self.failing or at_ms < self.begins_ms:
            return FailureRateCurve(at_ms - at_ms % STEP_MS, STEP_MS, (permille,))
        index = (at_ms - self.begins_ms) // self.step_ms
        if index < len(self.failing) - 1:
            return self  # The clock was set back slightly.
        if index >= 2 * MAX_POINTS:
            return self._coarser().after(at_ms, permille)
        gap = (UNKNOWN,) * (index - len(self.failing))
        grown = FailureRateCurve(
            self.begins_ms, self.step_ms, (*self.failing[:index], *gap, permille)
        )
        return grown if len(grown.failing) <= MAX_POINTS else grown._coarser()

    def last(self, points: int) -> FailureRateCurve:
        """Return a curve with only the newest ``points`` points."""
        left_out = max(0, len(self.failing) - points)
        return FailureRateCurve(
            self.begins_ms + left_out * self.step_ms, self.step_ms, self.failing[left_out:]
        )

    def _coarser(self) -> FailureRateCurve:
        pairs = (self.failing[it : it + 2] for it in range(0, len(self.failing), 2))
        return FailureRateCurve(self.begins_ms, 2 * self.step_ms, tuple(map(_mean_of_known, pairs)))

    def stretches(self) -> Iterator[tuple[int, tuple[int, ...]]]:
        """Yield the start index and values of each contiguous measured segment."""
        begins, found = 0, list[int]()
        for index, permille in enumerate((*self.failing, UNKNOWN)):
            if permille != UNKNOWN:
                found.append(permille)
                continue
            if found:
                yield begins, tuple(found)
            begins, found = index + 1, []


def _mean_of_known(pair: tuple[int, ...]) -> int:
    known = [it for it in pair if it != UNKNOWN]
    return round(sum(known) / len(known)) if known else UNKNOWN
