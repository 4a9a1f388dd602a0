"""Derives the status of the user-facing probes for the UI. No I/O.

The engine probes only once a minute while all is healthy, so the last result holds until the next
one. Two successes say nothing about the time between them. The agents probe more often, and a newer
result from enough of them takes precedence.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.symptoms.probe_evidence import MIN_BLOCKED_MS, recent_streak
from engine.core.types import AgentProbeReport
from engine.observe.telemetry.series import LinkSeries
from engine.observe.telemetry.sliding_window import CHECK_VALID_MS, Link, SlidingWindow
from engine.outputs.summary.impact import is_discontinuous
from engine.stream.state import Health, LinkRow

HEALTHY, SLOW, FAILING, HANGING = "healthy", "slow", "failing", "hanging"
NO_DATA = "no data"
MAX_SUCCESS_AGE_MS = 120_000
"""Maximum age of a success that still counts as current. Probes run several times a minute."""
MAX_AGENT_RESULTS = 32
"""Maximum number of agent probe results kept. During a failure each agent probes every few seconds."""
REQUESTS_SPAN_MS, MIN_FAILED_REQUESTS, MIN_FAILED_SHARE = 15_000, 3, 0.02
"""Users were not healthy if this many of their requests, and this share, failed within the span."""
_HEALTH = {
    HEALTHY: Health.OK,
    SLOW: Health.WARN,
    FAILING: Health.BROKEN,
    HANGING: Health.BROKEN,
    NO_DATA: Health.UNKNOWN,
}


class _LatestProbe(NamedTuple):
    """The latest probe result of one agent or of the engine."""

    at_ms: int
    failing_ms: int
    """Since when this prober's requests have been failing, or 0 after a success."""
    took_ms: int
    by: str
    """The agent that probed. Empty for the engine itself."""


class UserProbeTracker:
    """Tracks the status of each user-facing probe and the time when that status began.

    That time is remembered even after the individual probe results have been dropped.
    """

    def __init__(self) -> None:
        """Start with no results."""
        self._since: dict[Link, tuple[Health, int]] = {}
        self._tried: deque[AgentProbeReport] = deque(maxlen=MAX_AGENT_RESULTS)
        self._last_success_ms: dict[Link, int] = {}
        """The time of each probe's last success."""
        self._updated_ms = 0

    def record(self, tried: AgentProbeReport) -> None:
        """Record an agent's probe result."""
        if tried not in self._tried:  # Agents repeat their results.
            self._tried.append(tried)

    def with_probe_status(
        self,
        rows: Mapping[str, LinkRow],
        window: SlidingWindow,
        now_ms: int,
        max_byzantine: int = 0,
    ) -> dict[str, LinkRow]:
        """Return the UI's caller-callee rows with the status of the user-facing probes filled in.

        A probe result counts only if more agents agree on it than the number that may be faulty. In
        the demo, the rows count real requests and are returned unchanged.
        """
        found = dict(rows)
        if window.cadence.health_ms:
            return found
        if self._updated_ms and is_discontinuous(now_ms - self._updated_ms):
            self._since, self._last_success_ms = {}, {}
            self._tried.clear()
        self._updated_ms = now_ms
        probed_links = {
            it: series for it, series in window.links.items() if window.is_probe_link(it)
        }
        self._since = {it: since for it, since in self._since.items() if it in probed_links}
        self._last_success_ms = {
            it: at_ms for it, at_ms in self._last_success_ms.items() if it in probed_links
        }
        for link, series in probed_links.items():
            key = ">".join(link)
            if key not in found or not series.carries_requests:
                continue
            answers = self._answers_of(link, series, window, now_ms, max_byzantine + 1)
            word, since_ms = self._judged(link, answers, series, now_ms)
            health = _HEALTH[word]
            known, known_ms = self._since.get(link, (None, 0))
            if known is health:
                since_ms = min(known_ms, now_ms)
            if health is Health.OK:
                # The probe requests one URL, so it may have succeeded while other routes failed.
                since_ms = max(since_ms, _requests_failed_ms(window, link[1], now_ms))
            self._since[link] = health, since_ms
            found[key] = replace(
                found[key],
                errors=float(health is Health.BROKEN),
                mean_ms=float(answers[0].took_ms) if answers else 0.0,
                health=health,
                note=word,
                since_ms=since_ms,
            )
        return found

    def _answers_of(
        self, link: Link, series: LinkSeries, window: SlidingWindow, now_ms: int, enough: int
    ) -> list[_LatestProbe]:
        """Return the newest trustworthy results of one user-facing probe.

        Results are trustworthy if the required number of agents agree on them, or if the engine
        itself probed.
        """
        answers = [
            _LatestProbe(min(it.at_ms, now_ms), it.failing_ms, it.took_ms, it.agent)
            for it in self._tried
            if it.service == link[1] and now_ms - it.at_ms <= CHECK_VALID_MS
        ]
        if window.is_link_current(link, now_ms):
            own, newest = recent_streak(series, 0, now_ms), series.newest
            took_ms = newest.counts.busy_ms if newest is not None else 0
            failing_ms = own.probed_ms if own.errors else 0
            answers.append(_LatestProbe(series.last_ms or now_ms, failing_ms, took_ms, ""))
        return _agreeing_results(answers, enough)

    def _judged(
        self, link: Link, answers: list[_LatestProbe], series: LinkSeries, now_ms: int
    ) -> tuple[str, int]:
        """Return a probe's current status, such as failing or slow, and the time when that status began."""
        if not answers:
            return NO_DATA, series.last_ms or now_ms
        if answers[0].failing_ms:
            word = HANGING if answers[0].took_ms >= MIN_BLOCKED_MS else FAILING
            last_success_ms = self._last_success_ms.get(link, 0)
            # A run of intermittent failures began before the last success: use the failed request.
            since_ms = min(
                it.failing_ms if it.failing_ms >= last_success_ms else it.at_ms - it.took_ms
                for it in answers
            )
            return word, max(since_ms, last_success_ms)
        if now_ms - answers[0].at_ms > MAX_SUCCESS_AGE_MS:
            return NO_DATA, answers[0].at_ms
        self._last_success_ms[link] = max(self._last_success_ms.get(link, 0), answers[0].at_ms)
        own = recent_streak(series, 0, now_ms)
        return (SLOW, own.probed_ms) if own.late else (HEALTHY, answers[-1].at_ms)


def _requests_failed_ms(window: SlidingWindow, service: str, now_ms: int) -> int:
    """Return when a request to ``service`` last failed, or 0 unless many have failed recently."""
    recent = window.checks.requests.since(now_ms - REQUESTS_SPAN_MS)
    steps = [it for it in recent if it.is_entry and service in (it.service, it.upstream)]
    failed, requests = sum(it.failed for it in steps), sum(it.requests for it in steps)
    if failed < max(MIN_FAILED_REQUESTS, MIN_FAILED_SHARE * requests):
        return 0
    return max(it.at_ms for it in steps if it.failed)


def _agreeing_results(answers: Iterable[_LatestProbe], enough: int) -> list[_LatestProbe]:
    """Return the newest probe results that agree on success or failure, newest first.

    They must come from at least the required number of agents, or include the engine's own result.
    Otherwise the list is empty.
    """
    healthy, unhealthy = list[_LatestProbe](), list[_LatestProbe]()
    for it in sorted(answers, key=lambda it: -it.at_ms):
        alike = unhealthy if it.failing_ms else healthy
        alike.append(it)
        if not it.by or len({one.by for one in alike}) >= enough:
            return alike
    return []
