"""What the lines of our own probes in an access log show about a route's recovery. No I/O.

Probes never count as visitors. A probe stands in for them only if it has failed together with
them, because visitors can also fail for a reason that no probe meets, such as their session.
"""

from http import HTTPStatus
from typing import NamedTuple

from engine.observe.checks.traffic.cusum import AWAIT_SUCCESS_MS, MIN_QUIET_MS, Episode
from engine.observe.checks.traffic.log_fields import ABANDONED

MAX_PROBED_ROUTES = 1_024
MIN_SUCCESSES = 2
MAX_VISITOR_WAIT_MS = 30_000
"""The longest wait for another failed visit before the probes decide."""


class _Results(NamedTuple):
    failed_ms: int = 0
    successes: int = 0
    """The successful probes since the last failed one."""


class UnprobedFailure(NamedTuple):
    """A failed visit to a route that no probe requests."""

    at_ms: int
    status: int


class ProbedRoutes:
    """The results of the probes in one log, and the failed visits that they do not cover."""

    def __init__(self) -> None:
        self._results: dict[str, _Results] = {}
        self._unprobed: dict[str, UnprobedFailure] = {}

    def add_probe(self, now_ms: int, route: str, status: int) -> None:
        """Record the line of a probe. A refusal, such as HTTP 401, shows nothing."""
        if 400 <= status < ABANDONED:
            return
        known = self._results.pop(route, _Results())
        is_served = status < 400
        self._results[route] = (
            known._replace(successes=known.successes + 1) if is_served else _Results(now_ms)
        )
        if len(self._results) > MAX_PROBED_ROUTES:
            del self._results[next(iter(self._results))]

    def add_failed_visit(
        self, now_ms: int, route: str, upstream: str, status: int, *, has_worked: bool
    ) -> None:
        """Record that a visitor's request to ``upstream`` has failed."""
        # While a backend is away, even the paths that scanners invent fail with a gateway error.
        if route not in self._results and (
            has_worked or status == HTTPStatus.INTERNAL_SERVER_ERROR
        ):
            self._unprobed[upstream] = UnprobedFailure(now_ms, status)

    def add_served_visit(self, upstream: str) -> None:
        """Record that ``upstream`` has served a visitor."""
        self._unprobed.pop(upstream, None)

    def unprobed_failures(self, now_ms: int) -> dict[str, UnprobedFailure]:
        """Return each upstream's last failure on a route without a probe, unless a visit succeeded since."""
        # A failure outlasts the agents' wait, so that they do not take its end for a success.
        self._unprobed = {
            key: it
            for key, it in self._unprobed.items()
            if now_ms - it.at_ms <= 2 * AWAIT_SUCCESS_MS
        }
        return self._unprobed

    def show_recovery(self, route: str, episode: Episode, now_ms: int) -> bool:
        """Check whether the probes of ``route`` failed until the end of ``episode``, and work again."""
        probes = self._results.get(route, _Results())
        return (
            probes.successes >= MIN_SUCCESSES
            and probes.failed_ms >= episode.last_bad_ms - MIN_QUIET_MS
            and now_ms - probes.failed_ms >= MIN_QUIET_MS
            and now_ms - episode.last_bad_ms >= min(episode.quiet_limit_ms, MAX_VISITOR_WAIT_MS)
        )
