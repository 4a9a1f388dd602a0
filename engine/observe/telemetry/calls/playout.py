"""Smoothing of call counters that are reported in batches. No I/O.

Detection looks at the last few seconds of calls between two services, but a source may report a
whole minute at once. Each batch is therefore spread over the time until the next is expected. The
same call may be reported by caller and callee, in spans and in metrics; only the most reliable
active source is counted.
"""

from collections.abc import Sequence
from math import floor

from engine.observe.telemetry.samples import LinkObservation

Key = tuple[int, ...]
"""Identifies a source of counts. Smaller keys are more reliable."""
CALLER_SPANS, CALLEE_SPANS, CALLER_METRICS, CALLEE_METRICS = range(4)
"""Values for the first element of a ``Key``, most reliable first."""
ROUNDING = 1e-6
"""Added before rounding down, because the fractions of a count sum to slightly less than it."""


class SourceLiveness:
    """How long a source of call counts stays active without new data, and how late its counts are."""

    __slots__ = ("lag_ms", "until_ms")

    def __init__(self, lag_ms: int = 0) -> None:
        self.until_ms = 0
        """The source counts as inactive if nothing arrives by this time."""
        self.lag_ms = lag_ms
        """Delay between a call and the time at which it is counted."""


class SmoothedCounters:
    """Two counters, such as calls and errors, whose increases can be spread over time.

    They cover the calls between two services, as one telemetry source reports them.
    """

    __slots__ = ("_done", "_growing", "pulse")

    def __init__(self, pulse: SourceLiveness) -> None:
        self.pulse = pulse
        """Liveness of the source that last updated these counters."""
        self._done = [0.0, 0.0]
        self._growing: dict[tuple[int, int], list[float]] = {}
        """Pending increments, by the start and end of the interval over which they are spread."""

    def add(self, first: float, second: float) -> None:
        """Add the two given amounts to the two counters, such as calls and errors, immediately and without smoothing."""
        self._done[0] += first
        self._done[1] += second

    def grow(self, first: float, second: float, begin_ms: int, end_ms: int) -> None:
        """Add the two given amounts to the two counters, spread evenly from ``begin_ms`` to ``end_ms``."""
        growing = self._growing.setdefault((begin_ms, end_ms), [0.0, 0.0])
        growing[0] += first
        growing[1] += second

    def at(self, now_ms: int) -> tuple[float, float]:
        """Return the values of the two counters at ``now_ms``. Successive queries must not go back in time."""
        first, second = 0.0, 0.0
        for (begin_ms, end_ms), (more, others) in list(self._growing.items()):
            if end_ms <= now_ms:
                self.add(more, others)
                del self._growing[begin_ms, end_ms]
            elif begin_ms < now_ms:
                share = (now_ms - begin_ms) / (end_ms - begin_ms)
                first += more * share
                second += others * share
        return self._done[0] + first, self._done[1] + second


class PreferredCounters:
    """Two counters, such as calls and errors, taken from the most reliable active telemetry source.

    They cover the calls between two services.
    """

    def __init__(self) -> None:
        self._tracks: dict[Key, SmoothedCounters] = {}
        self.chosen: Key | None = None
        """Key of the source in use."""
        self._before = (0.0, 0.0)
        """Offset that keeps the counters continuous when the source changes."""
        self._last = (0.0, 0.0)

    def track(self, key: Key, pulse: SourceLiveness) -> SmoothedCounters:
        """Return the call counters of the given telemetry source, creating them if necessary.

        The caller also passes the record of how long that source counts as active.
        """
        track = self._tracks.get(key)
        if track is None:
            track = self._tracks[key] = SmoothedCounters(pulse)
        track.pulse = pulse
        return track

    def at(self, now_ms: int) -> tuple[float, float, SourceLiveness] | None:
        """Return the two counter values and the liveness of the telemetry source that they come from.

        Return None if no source is active.
        """
        speaking = [key for key, track in self._tracks.items() if track.pulse.until_ms >= now_ms]
        if not speaking:
            return None
        key = min(speaking)
        counted = self._tracks[key].at(now_ms)
        if key != self.chosen:
            if self.chosen is not None:
                self._before = (self._last[0] - counted[0], self._last[1] - counted[1])
            self.chosen = key
        self._last = (counted[0] + self._before[0], counted[1] + self._before[1])
        return (*self._last, self._tracks[key].pulse)


class LinkCounters:
    """The counts of calls, errors and slow calls, and the total latency, between two services."""

    def __init__(self, caller: str, callee: str) -> None:
        self.caller = caller
        self.callee = callee
        self.outcomes = PreferredCounters()
        """Counters of all calls and of failed calls."""
        self.times = PreferredCounters()
        """Counters of slow calls and of total milliseconds."""
        self._totals = (0, 0, 0, 0)

    @property
    def is_counted_by_metrics(self) -> bool:
        """Whether the counts come from metrics instead of spans."""
        return self.outcomes.chosen is not None and self.outcomes.chosen[0] >= CALLER_METRICS

    def reading(self, now_ms: int) -> LinkObservation | None:
        """Return the current call counts between the two services, or None if no source is active.

        None makes the data look stale. Unchanged counts would look as if there were no traffic.
        """
        counted = self.outcomes.at(now_ms)
        if counted is None:
            return None
        timed = self.times.at(now_ms)
        late, busy_ms = timed[:2] if timed is not None else (0.0, 0.0)
        self._totals = _next(self._totals, (counted[0], counted[1], late, busy_ms))
        return LinkObservation(
            now_ms, self.caller, self.callee, *self._totals, lag_ms=counted[2].lag_ms
        )


def _next(
    reported: tuple[int, int, int, int], counted: Sequence[float]
) -> tuple[int, int, int, int]:
    """Round the smoothed call counts to integers that follow on from the previously reported counts.

    The counts never decrease, and errors and slow calls grow by no more than requests do. Rounding
    down could make an error appear before its request, so such an error is deferred.
    """
    requests, errors, late, busy_ms = (floor(value + ROUNDING) for value in counted)
    more = max(0, requests - reported[0])
    return (
        reported[0] + more,
        reported[1] + min(more, max(0, errors - reported[1])),
        reported[2] + min(more, max(0, late - reported[2])),
        max(reported[3], busy_ms),
    )
