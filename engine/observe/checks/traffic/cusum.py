"""A sequential test for a rise in the share of bad (failed or slow) requests. No I/O.

It is Page's CUSUM for Bernoulli outcomes. Each request adds the log-likelihood ratio of "the share
has risen" against "the share is normal". For independent requests, a threshold of ``h`` gives at
least ``exp(h)`` requests between false alarms (Lorden's bound), so the threshold grows with the
request rate. Real failures come in bursts, so the bad requests must also continue for a while.
"""

from collections import Counter, deque
from collections.abc import Iterable
from itertools import islice
from math import log

import msgspec

MIN_NORMAL_SHARE = 0.01
"""The normal share is never assumed to be lower, so that a few errors are not overrated."""
FALSE_ALARM_INTERVAL_S = 30 * 86_400
MIN_THRESHOLD = 12.0
RECOVERY_THRESHOLD = 6.0
MIN_RECOVERY_SCORE = 2.0
"""The least evidence of a recovery: one success after a total outage, or six if a third failed."""
MIN_BAD_REQUESTS = 4
MIN_BASELINE_REQUESTS = 50
"""A baseline of fewer requests may be far too low, so it also learns during a suspected rise."""
LEARNING_MS = 20_000
"""The first requests of a log define the normal share and are not tested."""
BASELINE_DELAY_MS = 60_000
"""Requests enter the baseline this much later, so that an outage does not become normal."""
BASELINE_HALF_LIFE_MS = 6 * 3_600_000
MIN_QUIET_MS, MAX_QUIET_MS = 10_000, 120_000
"""An episode ends after six usual intervals without a bad request, within these bounds."""
AWAIT_SUCCESS_MS = 600_000
"""How long after the last bad request a success is awaited. After that, the state is unknown."""
MIN_RECOVERY_MS = 3_000
MIN_BAD_RUNS = 3
"""Bad requests must be seen in this many readings. Two short bursts are not an outage."""
CLIENTS_PER_READING = 16
MAX_COUNTED_ROUTES = 256
WINDOW_MS = 60_000
"""The figures of a long episode cover this much time."""


class Outcomes(msgspec.Struct, gc=False):
    """The requests of one route or upstream since the previous reading."""

    good: int = 0
    bad: int = 0
    evidence: float = 0.0
    """The bad requests, each weighted by how surely it shows a fault of the server."""
    unanswered: int = 0
    """Bad requests that no upstream answered, or answered in time. A restart causes those."""
    bad_clients: Counter[int] = msgspec.field(default_factory=Counter)
    """The number of bad requests of each client."""
    good_clients: set[int] = msgspec.field(default_factory=set)
    labels: dict[tuple[str, str, int], int] = msgspec.field(default_factory=dict)
    """The number of bad requests for each route, upstream and status."""


class Episode:
    """The requests since the first bad request of a suspected or confirmed rise."""

    def __init__(self, now_ms: int) -> None:
        self.started_ms = self.last_bad_ms = now_ms
        self.bad_runs = 0
        self.bad_by_route = Counter[str]()
        self.is_significant = False
        """Whether the score has reached the threshold, even if only in a short burst."""
        self._recent: deque[tuple[int, Outcomes]] = deque()

    def add(self, now_ms: int, outcomes: Outcomes) -> None:
        """Record the ``outcomes`` of one reading."""
        if not outcomes.bad + outcomes.good:
            return
        if outcomes.evidence:
            self.last_bad_ms = now_ms
            self.bad_runs += 1
            for (route, _, _), count in outcomes.labels.items():
                if route in self.bad_by_route or len(self.bad_by_route) < MAX_COUNTED_ROUTES:
                    self.bad_by_route[route] += count
        outcomes.bad_clients = Counter(dict(outcomes.bad_clients.most_common(CLIENTS_PER_READING)))
        outcomes.good_clients = set(islice(outcomes.good_clients, 4))
        self._recent.append((now_ms, outcomes))
        # Rare requests need a longer window than busy routes.
        while len(self._recent) > 120 or (
            len(self._recent) > 20 and self._recent[0][0] < self.last_bad_ms - WINDOW_MS
        ):
            self._recent.popleft()

    @property
    def window_start_ms(self) -> int:
        """The time of the oldest reading in ``total``."""
        return self._recent[0][0]

    def counts(self) -> tuple[int, int]:
        """Return the numbers of bad and of good requests in the window."""
        return sum(it.bad for _, it in self._recent), sum(it.good for _, it in self._recent)

    def total(self) -> Outcomes:
        """Return the sum of the readings in the window."""
        total, labels = Outcomes(), Counter[tuple[str, str, int]]()
        for _, it in self._recent:
            total.good += it.good
            total.bad += it.bad
            total.unanswered += it.unanswered
            total.bad_clients.update(it.bad_clients)
            total.good_clients |= it.good_clients
            labels.update(it.labels)
        total.labels = labels
        return total

    @property
    def quiet_limit_ms(self) -> float:
        """The time without a bad request after which the episode ends."""
        if self.bad_runs < MIN_BAD_RUNS:
            return MAX_QUIET_MS
        interval_ms = (self.last_bad_ms - self.started_ms) / (self.bad_runs - 1)
        return min(MAX_QUIET_MS, max(MIN_QUIET_MS, 6 * interval_ms))


class CusumTest:
    """Tests whether the share of bad requests of one route or upstream is above its normal share."""

    def __init__(
        self,
        rises: Iterable[float],
        min_duration_ms: int,
        first_ms: int,
        *,
        needs_success: bool = False,
    ) -> None:
        """Test for each of ``rises``, the shares of normally good requests that turn bad.

        An alarm needs bad requests over ``min_duration_ms``. ``first_ms`` is the time of the log's
        first request. With ``needs_success``, the log's other requests do not end an episode.
        """
        self.is_passing = True
        """Whether most requests were good in the newest reading that had any."""
        self.has_recovered = False
        """Whether good requests ended the last episode, and not only the lack of bad ones."""
        self._needs_success = needs_success
        self._ends_with_success = False
        self.is_alarmed = False
        self.episode: Episode | None = None
        self._scores = dict.fromkeys(rises, 0.0)
        self._recovery = 0.0
        self._recovering_since_ms = 0
        self._min_duration_ms = min_duration_ms
        self._learning_until_ms = first_ms + LEARNING_MS
        self._bad = self._all = 0.0
        self._baseline_ms = first_ms
        self._pending: deque[tuple[int, int, int]] = deque()
        """The time, bad requests and all requests of readings that are not yet in the baseline."""

    @property
    def normal_share(self) -> float:
        """The share of bad requests in the baseline."""
        return self._bad / self._all if self._all else 0.0

    @property
    def baseline(self) -> tuple[float, float]:
        """The bad requests and all requests in the baseline."""
        return self._bad, self._all

    def restore(self, baseline: tuple[float, float]) -> None:
        """Continue from an earlier ``baseline``, so that the log's first requests are tested too."""
        self._bad, self._all = baseline
        self._learning_until_ms = 0

    def update(self, now_ms: int, outcomes: Outcomes, served_ms: int) -> None:
        """Add the ``outcomes`` of one reading. Call this also without requests during an episode.

        ``served_ms`` is when the log last showed any successful request. A log that has gone silent
        does not show a recovery.
        """
        if self.episode is not None:
            # An alarm outlasts the agents' wait, so that they do not take its end for a success.
            awaited_ms = AWAIT_SUCCESS_MS * (2 if self.is_alarmed else 1)
            limit_ms = awaited_ms if self._awaits_success else MAX_QUIET_MS
            if now_ms - self.episode.last_bad_ms > limit_ms:
                self.reset()
        if outcomes.good or outcomes.evidence:
            self.is_passing = outcomes.good > outcomes.evidence
            if self._ends_with_success and not outcomes.evidence:
                self.reset()
            self._ends_with_success = False
        if outcomes.bad + outcomes.good and not self.is_alarmed:
            self._pending.append((now_ms, outcomes.bad, outcomes.bad + outcomes.good))
        is_learning = now_ms < self._learning_until_ms
        if self.episode is None and (is_learning or not outcomes.evidence):
            self._learn(now_ms)
            return
        is_suspect = self._all >= MIN_BASELINE_REQUESTS or not self.is_passing
        self._learn(now_ms - (AWAIT_SUCCESS_MS if is_suspect else BASELINE_DELAY_MS))
        episode = self.episode = self.episode or Episode(now_ms)
        episode.add(now_ms, outcomes)
        # Half a bad request is added (Jeffreys' prior), so that a short history is not overrated.
        normal = min(0.99, max(MIN_NORMAL_SHARE, (self._bad + 0.5) / (self._all + 1)))
        is_quiet = served_ms - episode.last_bad_ms > episode.quiet_limit_ms
        if self.is_alarmed:
            self._test_recovery(now_ms, episode, outcomes, normal)
        else:
            self._test_rise(now_ms, episode, outcomes, normal)
        if is_quiet and self.episode is episode and not self._awaits_success:
            self.reset()

    def reset(self) -> None:
        """End the current episode of bad requests. A significant burst, as during a restart, stays out of the baseline."""
        is_likely = max(self._scores.values()) >= MIN_THRESHOLD / 2
        if self.episode is not None and (self.episode.is_significant or is_likely):
            self.exclude_recent()
        self.has_recovered = self._recovery >= MIN_RECOVERY_SCORE
        self.is_alarmed, self.episode, self._recovery = False, None, 0.0
        self._ends_with_success = False
        self._scores = dict.fromkeys(self._scores, 0.0)

    def exclude_recent(self) -> None:
        """Keep the requests that are not yet in the baseline out of it."""
        self._pending.clear()

    def await_success(self, started_ms: int) -> None:
        """Continue the alarm of a wider outage, which began at ``started_ms``, until a request succeeds."""
        if self.episode is not None:
            self.episode.started_ms = min(self.episode.started_ms, started_ms)
            self.is_alarmed = self.episode.is_significant = self._ends_with_success = True

    def seems_recovered(self, now_ms: int) -> bool:
        """Check whether successes and a long pause have followed the last bad request of an alarm."""
        return (
            self.episode is not None
            and self._recovery >= MIN_RECOVERY_SCORE
            and now_ms - self.episode.last_bad_ms > self.episode.quiet_limit_ms
        )

    @property
    def _awaits_success(self) -> bool:
        is_shown = self._recovery >= MIN_RECOVERY_SCORE if self.is_alarmed else self.is_passing
        return self._needs_success and not is_shown

    def _learn(self, until_ms: int) -> None:
        while self._pending and self._pending[0][0] <= until_ms:
            at_ms, bad, requests = self._pending.popleft()
            decay = 0.5 ** (max(0, at_ms - self._baseline_ms) / BASELINE_HALF_LIFE_MS)
            self._bad, self._all = self._bad * decay + bad, self._all * decay + requests
            self._baseline_ms = at_ms

    def _test_rise(self, now_ms: int, episode: Episode, outcomes: Outcomes, normal: float) -> None:
        bad, good = episode.counts()
        per_s = (bad + good) / max(1.0, (now_ms - episode.window_start_ms) / 1_000)
        threshold = max(MIN_THRESHOLD, log(max(per_s, 1e-3) * FALSE_ALARM_INTERVAL_S))
        for rise, score in self._scores.items():
            step = _log_ratio(outcomes, normal + (1 - normal) * rise, normal)
            # The cap lets good requests cancel a short burst quickly.
            self._scores[rise] = min(2 * threshold, max(0.0, score + step))
        highest = max(self._scores.values())
        episode.is_significant |= highest >= threshold
        if highest == 0:
            self.reset()
        elif (
            highest >= threshold
            and outcomes.evidence
            and bad >= MIN_BAD_REQUESTS
            and episode.bad_runs >= MIN_BAD_RUNS
            and now_ms - episode.started_ms >= self._min_duration_ms
            and _log_ratio(outcomes, normal + (1 - normal) * min(self._scores), normal) > 0
        ):
            self.is_alarmed = True
            self._pending.clear()

    def _test_recovery(
        self, now_ms: int, episode: Episode, outcomes: Outcomes, normal: float
    ) -> None:
        bad, good = episode.counts()
        lowest = normal + (1 - normal) * min(self._scores)
        raised = max(lowest, min(0.9, bad / max(1, bad + good)))
        was_recovering = self._recovery >= RECOVERY_THRESHOLD
        self._recovery = max(0.0, self._recovery - _log_ratio(outcomes, raised, normal))
        if self._recovery < RECOVERY_THRESHOLD:
            return
        if not was_recovering:
            self._recovering_since_ms = now_ms
        self._recovery = min(self._recovery, 2 * RECOVERY_THRESHOLD)
        if now_ms - min(episode.last_bad_ms, self._recovering_since_ms) >= MIN_RECOVERY_MS:
            self.reset()


def _log_ratio(outcomes: Outcomes, raised: float, normal: float) -> float:
    """Return the log-likelihood ratio of the share ``raised`` against the share ``normal``."""
    return outcomes.evidence * log(raised / normal) + outcomes.good * log(
        (1 - raised) / (1 - normal)
    )
