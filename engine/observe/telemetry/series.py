"""Recent call counts between two services (a link), and the baseline learned from them. No I/O.

A counter resets to 0 when its process restarts. Only increases are stored, as in Prometheus'
``increase``, so a reset never looks like a drop or a burst.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from operator import add, lt, sub

import msgspec

from engine.observe.telemetry.samples import LinkObservation

RETENTION_MS = 120_000
"""How long readings are kept."""
MIN_POINTS = 4
"""Number of readings kept regardless of age, because a probe may run only once a minute or less."""
MAX_POINTS = 256
"""Maximum number of readings per series."""
BASELINE_DELAY_MS = 15_000
"""Age at which data enters the baseline, so that the data being evaluated is not part of it."""
BASELINE_HALF_LIFE_MS = 600_000
STARVED_LATE_SHARE = 0.8
"""Share of slow calls that is tolerated while the machine is starved of CPU.

On the healthy demo shop, 73 % of calls were slow for five seconds while fifteen agents started on
its only CPU.
"""
PRIOR_REQUESTS = 200.0
PRIOR_SHARE = 0.005
"""Prior error share of a link without history: one request in 200."""
WORKING_CALLS, WORKING_SHARE = 30, 0.02
"""A link is known to work once this many recent calls had at most this share of failures."""
OUTAGE_FAILURES, OUTAGE_SHARE = 5, 0.1
"""On a link that has worked, this many recent failures with this share are never learned."""


class Counts(msgspec.Struct, frozen=True, gc=False):
    """The requests, errors, connections and bytes between two services during one interval."""

    span_ms: int = 0
    requests: int = 0
    errors: int = 0
    late: int = 0
    busy_ms: int = 0
    connections: int = 0
    connect_failures: int = 0
    request_bytes: int = 0
    answered_bytes: int = 0

    @property
    def failures(self) -> int:
        """Number of failed requests, or of failed connections if requests are not counted.

        A refused connection also fails a request, so the maximum avoids counting it twice.
        """
        return max(self.errors, self.connect_failures)

    @property
    def attempts(self) -> int:
        """Number of requests, or of connection attempts if requests are not counted."""
        return max(self.requests, self.connections + self.connect_failures, self.errors)


class CounterInterval(msgspec.Struct, frozen=True, gc=False):
    """The call counts between two services from one counter reading to the next."""

    begin_ms: int
    end_ms: int
    counts: Counts


class LinkBaseline:
    """The normal error rate, latency and traffic between two services, as slow moving averages.

    Outliers are clipped before they are learned (winsorised), so a minute of failure does not
    become normal. A real change is followed within minutes.
    """

    def __init__(self) -> None:
        self.requests = PRIOR_REQUESTS
        self.errors = PRIOR_REQUESTS * PRIOR_SHARE
        self.late = PRIOR_REQUESTS * PRIOR_SHARE
        self.busy_ms = 0.0
        self.timed_requests = 0.0
        self.learnt_ms = 0.0

    @property
    def error_share(self) -> float:
        """Baseline share of failed requests."""
        return self.errors / self.requests

    @property
    def late_share(self) -> float:
        """Baseline share of slow requests."""
        return self.late / self.requests

    @property
    def mean_ms(self) -> float | None:
        """Baseline mean latency, or None until 20 requests have been timed."""
        return self.busy_ms / self.timed_requests if self.timed_requests >= 20 else None

    def mean_of(self, min_requests: float) -> float | None:
        """Return the baseline mean latency, or None until the given minimum number of requests have been timed."""
        return self.busy_ms / self.timed_requests if self.timed_requests >= min_requests else None

    @property
    def per_second(self) -> float:
        """Baseline number of requests per second."""
        return (self.requests - PRIOR_REQUESTS) * 1_000 / self.learnt_ms if self.learnt_ms else 0.0

    def learn(self, counts: Counts) -> None:
        """Update the baseline with one interval's counts."""
        keep = 0.5 ** (counts.span_ms / BASELINE_HALF_LIFE_MS)
        # The prior does not decay, so an idle link is still expected to have almost no errors.
        attempts = counts.attempts
        max_errors = attempts * min(1.0, 2 * self.error_share + 0.01)
        max_late = attempts * min(1.0, 2 * self.late_share + 0.01)
        prior = PRIOR_REQUESTS * PRIOR_SHARE
        self.requests = PRIOR_REQUESTS + (self.requests - PRIOR_REQUESTS) * keep + attempts
        self.errors = prior + (self.errors - prior) * keep + min(counts.failures, max_errors)
        self.late = prior + (self.late - prior) * keep + min(counts.late, max_late)
        self.learnt_ms = self.learnt_ms * keep + counts.span_ms
        if counts.requests and counts.busy_ms:
            usual = self.mean_ms
            max_busy_ms = counts.busy_ms if usual is None else 3 * usual * counts.requests
            self.timed_requests = self.timed_requests * keep + counts.requests
            self.busy_ms = self.busy_ms * keep + min(counts.busy_ms, max_busy_ms)


class LinkSeries:
    """The last two minutes of call counters between two services, and their baseline."""

    def __init__(self) -> None:
        self.baseline = LinkBaseline()
        self.resets = 0
        self.lag_ms = 0
        """Age of the data at the time of each reading (``LinkObservation.lag_ms``)."""
        self.excuses_lateness = False
        """Whether this machine was recently starved of CPU (``own_time``)."""
        self.failing_since_ms: int | None = None
        """Since when all requests have failed, on a link that had a success. It outlasts the readings."""
        self._times: deque[int] = deque()
        self._totals: deque[tuple[int, ...]] = deque()
        self._last_raw: tuple[int, ...] = ()
        self._baselined_until_ms = 0
        self._has_worked = False

    def __len__(self) -> int:
        return len(self._times)

    @property
    def last_ms(self) -> int | None:
        """Time of the newest counter reading, or None if there is none."""
        return self._times[-1] if self._times else None

    @property
    def first_ms(self) -> int | None:
        """Time of the oldest stored counter reading, or None if there is none."""
        return self._times[0] if self._times else None

    @property
    def newest(self) -> CounterInterval | None:
        """The call counts between the last two counter readings, or None if there are fewer than two."""
        last = len(self._times) - 1
        if last < 1:
            return None
        return CounterInterval(
            self._times[last - 1], self._times[last], self._between(last - 1, last)
        )

    @property
    def carries_requests(self) -> bool:
        """Whether requests are counted between the two services, and not only connections.

        Connection counts show little, because a pool can keep its connections open indefinitely.
        """
        return bool(self._last_raw) and self._last_raw[0] > 0

    @property
    def late_share(self) -> float:
        """Share of requests that may be slow while the callee is healthy."""
        usual = self.baseline.late_share
        return max(STARVED_LATE_SHARE, usual) if self.excuses_lateness else usual

    def failures(self, counts: Counts) -> int:
        """Return how many of the failed calls in ``counts`` are attributed to the called service.

        While this machine is starved of CPU, the number of slow calls is subtracted.
        """
        return max(0, counts.failures - counts.late) if self.excuses_lateness else counts.failures

    def add(self, seen: LinkObservation) -> bool:
        """Add one reading of the call counters. Return False if it is not newer than the last one."""
        if self._times and seen.at_ms <= self._times[-1]:
            return False
        raw = (
            seen.requests,
            seen.errors,
            seen.late,
            seen.busy_ms,
            seen.connections,
            seen.connect_failures,
            seen.request_bytes,
            seen.answered_bytes,
        )
        if not self._times:
            self._totals.append((0,) * len(raw))
            self._baselined_until_ms = seen.at_ms
        else:
            reset = any(map(lt, raw, self._last_raw, strict=True))
            self.resets += reset
            grown = raw if reset else map(sub, raw, self._last_raw, strict=True)
            self._totals.append(tuple(map(add, self._totals[-1], grown, strict=True)))
            self._track_failure(seen.at_ms)
        self._last_raw = raw
        self.lag_ms = seen.lag_ms
        self._times.append(seen.at_ms)
        self._learn(seen.at_ms)
        while len(self._times) > MAX_POINTS or (
            len(self._times) > MIN_POINTS and self._times[0] < seen.at_ms - RETENTION_MS
        ):
            self._times.popleft()
            self._totals.popleft()
        return True

    def _track_failure(self, now_ms: int) -> None:
        before, after = self._totals[-2], self._totals[-1]
        requests, errors = after[0] - before[0], after[1] - before[1]
        if requests > errors:
            self.failing_since_ms = None
        elif errors and self.failing_since_ms is None and before[0] > before[1]:
            self.failing_since_ms = now_ms

    def _learn(self, now_ms: int) -> None:
        """Update the baseline with the call counts that are now more than 15 seconds old."""
        for step in self.steps(self._baselined_until_ms, now_ms - BASELINE_DELAY_MS):
            if not self._has_worked:
                past = self.counts(0, step.end_ms)
                is_clean = past.failures <= WORKING_SHARE * past.attempts
                self._has_worked = is_clean and past.attempts >= WORKING_CALLS
            if not (self._has_worked and step.counts.failures and self._is_outage(now_ms)):
                self.baseline.learn(step.counts)
            self._baselined_until_ms = step.end_ms

    def _is_outage(self, now_ms: int) -> bool:
        recent = self.counts(0, now_ms)
        return recent.failures >= max(OUTAGE_FAILURES, OUTAGE_SHARE * recent.attempts)

    def counts(self, from_ms: int, to_ms: int) -> Counts:
        """Return the number of requests, errors and other events between ``from_ms`` and ``to_ms``.

        Only counter readings within that range are used, so the result may undercount but never
        includes outside data.
        """
        first = bisect_left(self._times, from_ms)
        last = bisect_right(self._times, to_ms) - 1
        return self._between(first, last) if last > first else Counts()

    def steps(self, from_ms: int, to_ms: int) -> list[CounterInterval]:
        """Return the call counts from each counter reading to the next, within ``from_ms..to_ms``."""
        first = bisect_left(self._times, from_ms)
        last = bisect_right(self._times, to_ms) - 1
        return [
            CounterInterval(
                self._times[index], self._times[index + 1], self._between(index, index + 1)
            )
            for index in range(first, last)
        ]

    def _between(self, first: int, last: int) -> Counts:
        grown = map(sub, self._totals[last], self._totals[first], strict=True)
        return Counts(self._times[last] - self._times[first], *grown)
