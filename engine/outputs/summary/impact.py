"""Measurement of an incident's user impact from the engine's state snapshots. No I/O.

The failure rate comes from the probe of the user-facing URL or, without a probe, from all external
requests. The number of failed requests always comes from external requests, so the total number of
requests is reported only when the failure rate comes from them too.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from itertools import pairwise
from math import exp

from msgspec.structs import replace

from engine.outputs.summary.model import CommitRange, IncidentSummary, OffLedgerDetails, UserImpact
from engine.outputs.summary.traffic_impact import MeasuredTraffic, Periods
from engine.stream.changes import ChangeHistory
from engine.stream.findings import FindingsByIncident
from engine.stream.state import Health, LinkRow, ScreenState, ServiceRow

MAX_GAP_MS = 5_000
"""Maximum gap between two state snapshots. Requests during a longer gap are not counted."""
MAX_PAUSE_MS = 60_000
"""After a pause longer than this, earlier wall-clock times are not comparable with later ones."""
RECOVERY_MS = 10_000
"""Users count as recovered after this long without failures.

A shorter break is part of the outage.
"""
ERROR_RATE_WINDOW_MS = 30_000
"""Approximate time window over which the current failure rate is averaged."""
MAX_RECENT_STATES = 64
"""Number of recent state snapshots kept to measure the impact before an incident was detected."""
MIN_IMPACT_PERMILLE = 20
"""Minimum share of failed requests, in per mille, that counts as user impact."""
MAX_TRACKED_INCIDENTS = 64
"""Maximum number of incidents whose user impact is tracked."""
RATE_ROUNDING = 0.1
"""Request rates in state snapshots are rounded to this many requests per second."""
SLO_KEPT = "every request of the SLO probe succeeded"
PROBE_CALLER = "users"
"""Caller name of the swarm's own probe, which requests the user-facing URL every few seconds."""


def is_discontinuous(passed_ms: int) -> bool:
    """Check whether the clock jumped or the process was suspended between two readings."""
    return not -MAX_GAP_MS <= passed_ms <= MAX_PAUSE_MS


def _probe_errors(links: Iterable[LinkRow]) -> list[float]:
    """Return the error rate of each user-facing probe that has data."""
    return [
        it.errors for it in links if it.caller == PROBE_CALLER and it.health is not Health.UNKNOWN
    ]


class _FailureCounter:
    """Counter of total and failed requests during the periods in which requests fail."""

    def __init__(self) -> None:
        self.is_measured = False
        self.requests = self.failed = 0.0
        self.now = 0.0
        """The current failure rate, or the last one if the failures have stopped."""
        self.last_ms = 0
        """Time of the last failure, or 0 if there was none."""
        self.good_ms = 0
        """How long requests have been measured to succeed since the last failure."""
        self._since_last_failure = (0.0, 0.0)
        self._newest = (0.0, 0.0)

    def add(self, at_ms: int, passed_ms: int, requests: float, failed: float) -> None:
        self.is_measured = True
        since_last_failure = (
            self._since_last_failure[0] + requests,
            self._since_last_failure[1] + failed,
        )
        if not failed or 1_000 * failed < MIN_IMPACT_PERMILLE * requests:
            self._since_last_failure = since_last_failure
            self.good_ms += passed_ms if requests else 0
            return
        goes_on = 0 <= at_ms - self.last_ms < RECOVERY_MS
        more = since_last_failure if goes_on else (requests, failed)
        fades = exp(-passed_ms / ERROR_RATE_WINDOW_MS) if goes_on else 0.0
        self.requests, self.failed = self.requests + more[0], self.failed + more[1]
        self._newest = (self._newest[0] * fades + more[0], self._newest[1] * fades + more[1])
        self.now = self._newest[1] / self._newest[0]
        self._since_last_failure, self.last_ms, self.good_ms = (0.0, 0.0), at_ms, 0

    @property
    def share(self) -> float:
        """The fraction of requests that failed during the outage."""
        return self.failed / self.requests if self.requests else 0.0


class _DowntimeCounter:
    """Total downtime seen by the probe. Each outage lasts from a failure to the next success."""

    def __init__(self) -> None:
        self.since_ms = 0
        """Start time of the first outage."""
        self.until_ms = 0
        """End time of the last outage, or 0 while it continues."""
        self._bad_ms = self._before_ms = 0

    def add(self, pages: Iterable[LinkRow]) -> None:
        checked = [it for it in pages if it.health not in (None, Health.UNKNOWN)]
        bad = [it.since_ms for it in checked if it.health is Health.BROKEN]
        if bad:
            self._bad_ms, self.until_ms = min(bad), 0
            self.since_ms = self.since_ms or self._bad_ms
        elif checked and self._bad_ms:
            self.until_ms = max(it.since_ms for it in checked)
            self._before_ms = self.lasted_ms(self.until_ms)
            self._bad_ms = 0

    def lasted_ms(self, at_ms: int) -> int:
        return self._before_ms + (max(0, at_ms - self._bad_ms) if self._bad_ms else 0)


class ImpactMeter:
    """Running measurement of the user impact of one open incident."""

    def __init__(self, *, is_whole: bool = True) -> None:
        """Start measuring with no requests counted.

        ``is_whole`` is false if the start of the incident was missed, so that total counts are unknown.
        """
        self._is_whole = is_whole
        self._at_ms = 0
        self._probe_results = _FailureCounter()
        """Probe results, weighted by time because the probe runs continuously."""
        self._requests = _FailureCounter()
        self._unserved = _DowntimeCounter()
        self._slo_failed_ms = 0
        """When the SLO probe began to fail."""
        self._slo_served_ms = 0
        """Since when the SLO probe has succeeded, or 0 while it fails."""
        self._first_ms = self._slo_green_ms = 0
        """The time of the first snapshot, and since when the newest one shows the SLO as met."""

    @property
    def probed(self) -> Periods:
        """The period from the first failed probe to the last recovery, if a probe has failed."""
        if self._unserved.since_ms:
            return ((self._unserved.since_ms, self._unserved.until_ms),)
        return ((self._slo_failed_ms, self._slo_served_ms),) if self._slo_failed_ms else ()

    @property
    def is_slo_kept(self) -> bool:
        """Whether the SLO probe has succeeded in every second since before the incident."""
        return self._is_whole and 0 < self._slo_green_ms <= self._first_ms

    def see(self, state: ScreenState) -> None:
        """Update this incident's running totals of requests and failures from a new state snapshot."""
        self._first_ms = self._first_ms or state.at_ms
        slo = state.slo
        self._slo_green_ms = state.at_ms - slo.held_ms if slo is not None and slo.green else 0
        passed_ms = state.at_ms - self._at_ms if self._at_ms else 0
        self._at_ms = state.at_ms  # Also when the clock was set back.
        if is_discontinuous(passed_ms):
            self._unserved, self._slo_failed_ms = _DowntimeCounter(), 0
            self._is_whole &= passed_ms < 0  # A step back loses no requests; a pause does.
        self._unserved.add(it for it in state.links.values() if it.caller == PROBE_CALLER)
        if state.slo is not None and not state.slo.green:
            failed_ms = state.at_ms - state.slo.held_ms
            self._slo_failed_ms = min(self._slo_failed_ms or failed_ms, failed_ms)
            self._slo_served_ms = 0
        elif state.slo is not None:
            self._slo_served_ms = self._slo_served_ms or state.at_ms - state.slo.held_ms
        if not 0 < passed_ms <= MAX_GAP_MS:
            return
        external_links = [it for it in state.links.values() if it.caller not in state.services]
        bad = _probe_errors(external_links)
        if state.slo is not None and state.slo.history:
            bad = [1 - state.slo.history[-1] / 1_000]
        if bad:
            self._probe_results.add(state.at_ms, passed_ms, passed_ms, passed_ms * max(bad))
        if users := [it for it in external_links if it.caller != PROBE_CALLER]:
            requests = sum(it.rate for it in users) * passed_ms / 1_000
            failed = sum(it.rate * it.errors for it in users) * passed_ms / 1_000
            self._requests.add(state.at_ms, passed_ms, requests, failed)

    def user_impact(self, subject: str, lasted_ms: int = 0, *, is_over: bool = True) -> UserImpact:
        """Return the measured user impact on the named feature.

        If the outage is over, the failure rate covers all of it. Otherwise it is the current rate.
        """
        has_probe_results = self._probe_results.is_measured
        best = self._probe_results if has_probe_results else self._requests
        is_healthy = best.last_ms and best.good_ms >= RECOVERY_MS
        return UserImpact(
            subject,
            round(1_000 * (best.share if is_over else best.now)),
            round(self._requests.failed) if self._is_whole else 0,
            round(self._requests.requests) if self._is_whole and not has_probe_results else 0,
            lasted_ms or (self._unserved.lasted_ms(self._at_ms) if is_over else 0),
            healthy_since_ms=best.last_ms if is_healthy else 0,
            since_ms=self._unserved.since_ms or self._slo_failed_ms,
        )


def estimate_logged_requests(states: Iterable[ScreenState]) -> tuple[int, int]:
    """Estimate the failed and the total user requests from the access log rates in state snapshots.

    The row of a probed service has the rate of its access log if that exceeds the rate on its links.
    """
    failed = total_requests = 0.0
    logged: dict[str, tuple[int, ServiceRow]] = {}
    for before, state in pairwise(states):
        links = before.links.values()
        for name in {it.callee for it in links if it.caller == PROBE_CALLER}:
            row = before.services.get(name)
            on_links = sum(it.rate for it in links if it.callee == name)
            if row is not None and row.rate > on_links + RATE_ROUNDING:
                logged[name] = (before.at_ms, row)
        for at_ms, row in logged.values():
            if at_ms <= before.at_ms < state.at_ms <= at_ms + MAX_GAP_MS:
                requests = row.rate * (state.at_ms - before.at_ms) / 1_000
                total_requests, failed = total_requests + requests, failed + requests * row.errors
    return round(failed), round(total_requests)


def failing_now(state: ScreenState) -> int | None:
    """Return the current share of failed user requests in per mille, or None if not measured."""
    if state.slo is not None and state.slo.history:
        return round(1_000 * (1 - state.slo.success))
    links = state.links.values()
    if ours := _probe_errors(links):
        return round(1_000 * max(ours))
    external_links = [
        it for it in links if it.caller not in state.services and it.caller != PROBE_CALLER
    ]
    rate = sum(it.rate for it in external_links)
    return round(1_000 * sum(it.rate * it.errors for it in external_links) / rate) if rate else None


class ImpactTracker:
    """Tracker of the user impact of each open incident and of recently closed ones."""

    def __init__(self, over: Mapping[str, UserImpact] | None = None) -> None:
        """Start tracking, with the impact of closed incidents that a previous engine process measured."""
        self._by_incident: dict[str, ImpactMeter] = {}
        self._recent: deque[ScreenState] = deque(maxlen=MAX_RECENT_STATES)
        self.over: dict[str, UserImpact] = dict(over or {})
        """The final user impact of each closed incident. It is computed only once."""
        self.last_summaries: dict[str, IncidentSummary] = {}
        """The last summary of each incident while it was open, with alert names and log lines that are not in the ledger."""
        self.began: dict[str, int] = {}
        """When each incident began, or 0 if no failure preceded its detection."""
        self.served: dict[str, int] = {}
        """When the users of each closed incident were served again, or 0 if that is unknown."""
        self._probed: dict[str, tuple[Periods, bool]] = {}
        self.commits: tuple[CommitRange, ...] = ()
        """The commits between the releases that the summaries in ``last_summaries`` mention."""
        self.change_history: ChangeHistory | None = None
        """The recent part of the change log, or None if no changes are observed."""
        self.findings: FindingsByIncident = {}
        """The findings of each incident with their texts, by incident key."""
        self.evidence: Mapping[str, str] = {}
        """By incident key, a sentence from a snapshot of evidence that may point to the cause."""
        self.proposal_texts: Mapping[bytes, str] = {}
        """The texts with which API clients have explained their proposals, by digest."""
        self.traffic: dict[str, UserImpact] = {}
        """The error rate in access logs that was last reported for each open incident."""
        self.measured: Mapping[str, MeasuredTraffic] = {}
        """The agents' counts of user requests, by closed incident."""
        self.has_access_log = False
        """Whether an access log of user requests is read, so that probes do not stand in for users."""
        self.closed_ms = 0
        """When an incident last closed. Requests that failed earlier do not belong to a new one."""
        self._open: frozenset[str] = frozenset()
        self.failing: int | None = None
        """The current share of failed user requests in per mille, or None if not measured."""
        self.probed: frozenset[str] = frozenset()
        """The services that the probes of user-facing URLs request."""

    def see(self, state: ScreenState, open_ones: Iterable[str]) -> None:
        """Update the user impact of each of the given open incidents from a state snapshot."""
        self.failing = failing_now(state)
        self.probed = frozenset(
            it.callee for it in state.links.values() if it.caller == PROBE_CALLER
        )
        open_ones = tuple(open_ones)
        if not self._open.issubset(open_ones):
            self.closed_ms = state.at_ms
        self.closed_ms = min(self.closed_ms, state.at_ms)  # The clock may have been set back.
        self._open = frozenset(open_ones)
        last_ms = self._recent[-1].at_ms if self._recent else 0
        if last_ms and is_discontinuous(state.at_ms - last_ms):
            self.last_summaries = {
                key: replace(it, since_ms=0) for key, it in self.last_summaries.items()
            }
        for key in open_ones:
            feeling = self._by_incident.pop(key, None) or self._begun(state.at_ms)
            feeling.see(state)
            self._by_incident[key] = feeling
        self._recent.append(state)
        for key in list(self._by_incident)[:-MAX_TRACKED_INCIDENTS]:
            del self._by_incident[key]
            self.last_summaries.pop(key, None)
            self.traffic.pop(key, None)
        for by_incident in (self.over, self.began, self.served, self._probed):
            for key in list(by_incident)[:-MAX_TRACKED_INCIDENTS]:
                del by_incident[key]

    def _begun(self, now_ms: int) -> ImpactMeter:
        """Create the user impact meter for a new incident.

        It is fed the last few seconds of state snapshots, to count failures from before the
        incident was detected. Snapshots from before another incident closed are left out.
        """
        # An engine that started during the incident cannot know the total number of failed
        # requests.
        feeling = ImpactMeter(is_whole=bool(self._recent))
        for state in self._recent:
            if 0 < now_ms - state.at_ms < RECOVERY_MS and state.at_ms >= self.closed_ms:
                feeling.see(state)
        return feeling

    def of(self, incident: str, subject: str) -> UserImpact:
        """Return the user impact of an open incident so far. ``subject`` names the affected feature."""
        feeling = self._by_incident.get(incident)
        if feeling is None:
            return UserImpact(subject)
        return self._marked(feeling.user_impact(subject, is_over=False))

    def _marked(self, impact: UserImpact) -> UserImpact:
        return replace(impact, is_probe_only=self.has_access_log and not impact.failed)

    def end(self, incident: str, subject: str, *, is_shared: bool) -> UserImpact:
        """Return the total user impact of a closed incident. It is computed once and then reused.

        The result is empty if nothing was measured, or if another incident may have caused the
        failures (``is_shared``).
        """
        feeling = self._by_incident.get(incident)
        if incident not in self.over and feeling is not None:
            impact = self._marked(feeling.user_impact(subject))
            is_its_own = impact.permille >= MIN_IMPACT_PERMILLE and not is_shared
            self.over[incident] = impact if is_its_own else UserImpact()
            if feeling.is_slo_kept and not (is_its_own or impact.failed):
                self.over[incident] = UserImpact(subject, is_kept=True, evidence=SLO_KEPT)
            self._probed[incident] = (feeling.probed, is_shared)
        return self.over.get(incident, UserImpact())

    def failed_probes(self, incident: str) -> tuple[Periods, bool]:
        """Return when probes failed in a closed incident, and whether another one may be the cause."""
        return self._probed.get(incident, ((), False))

    @property
    def beside(self) -> dict[str, OffLedgerDetails]:
        """Each incident's details that are not in the ledger, such as alert names, by incident key."""
        return {
            key: OffLedgerDetails(
                it.alerts,
                tuple((one.line, one.cause_id) for one in it.suspects if one.cause_id),
                tuple(one.commits for one in it.changes if one.commits is not None),
                self.over.get(key),
                it.what_changed,
                self.began.get(key, 0),
                self.served.get(key, 0),
            )
            for key, it in self.last_summaries.items()
        }
