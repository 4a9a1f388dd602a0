"""Counts and durations in fixed time bins, for signals derived from spans and logs. No I/O."""

from array import array
from collections import deque
from collections.abc import Iterable

BIN_S = 15.0
"""Width of a time bin for spans and log lines."""
MAX_BINS = 256
"""Maximum number of bins per signal, just over one hour."""
MAX_VALUES = 48
"""Maximum number of durations stored per bin. Further events are only counted."""


class Bin:
    """The event count, error count and sample durations of one 15-second time bin."""

    __slots__ = ("count", "errors", "index", "values")

    def __init__(self, index: int) -> None:
        self.index = index
        """The bin's index. The bin starts at ``place * BIN_S``."""
        self.count = 0
        self.errors = 0
        self.values = array("d")
        """Up to ``MAX_VALUES`` of the durations, in milliseconds."""


class Binned:
    """The recent 15-second time bins of one stream of spans or log lines. The oldest are dropped."""

    __slots__ = ("bins",)

    def __init__(self) -> None:
        self.bins: deque[Bin] = deque(maxlen=MAX_BINS)

    def add(
        self, at_s: float, value: float | None = None, *, error: bool = False, times: int = 1
    ) -> None:
        """Add the given number of events to the time bin that contains ``at_s``, with an optional duration.

        An event that is older than the newest bin is counted in that bin.
        """
        index = int(at_s // BIN_S)
        newest = self.bins[-1] if self.bins else None
        if newest is None or newest.index < index:
            newest = Bin(index)
            self.bins.append(newest)
        newest.count += times
        newest.errors += times * error
        if value is not None and len(newest.values) < MAX_VALUES:
            newest.values.append(value)

    def between(self, from_s: float, to_s: float) -> list[Bin]:
        """Return the time bins that start at or after ``from_s`` and before ``to_s``, oldest first."""
        return [each for each in self.bins if from_s <= each.index * BIN_S < to_s]


def tally(bins: Iterable[Bin]) -> tuple[int, int]:
    """Return the total number of events and of errors in the time bins ``bins``."""
    count = errors = 0
    for each in bins:
        count += each.count
        errors += each.errors
    return count, errors
