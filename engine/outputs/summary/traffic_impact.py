"""An incident's user impact according to access logs. No I/O.

A log gives a lower bound: it lacks the requests that never reached the proxy, and may show a request
whose client gave up as a success. A probe measures only one URL. If probes fail more often than
logged requests, the log's rate is therefore reported as "at least".
"""

from collections.abc import Collection, Iterable
from statistics import median_high, median_low

from msgspec.structs import replace

from engine.core.types import ImpactMeasured
from engine.observe.telemetry.request_counts import RequestStep
from engine.outputs.summary.model import UserImpact

WINDOW_MS = 30_000
"""The period over which the current error rate is computed."""
RECOVERY_MS = 10_000
"""Users count as recovered when requests have succeeded for this long."""
MIN_FAILED = 3
"""Fewer failed requests do not give a meaningful rate."""
STEADY_PERMILLE = 200
"""A reported error rate is kept until the measured one differs by this much, or by a factor of 3."""
MAX_SERVICES_PER_AGENT = 8
LOG_DELAY_MS = 5_000
"""Access logs are read in intervals, so their times may differ from those of probes by this much."""
MIN_OUTAGE_PERMILLE = 20
"""A smaller share of failed requests may be background errors, whose times do not date an outage."""

Periods = tuple[tuple[int, int], ...]
"""Start and end times in Unix milliseconds, oldest first. An end of 0 means that it is ongoing."""


def current_traffic_impact(
    steps: Iterable[RequestStep],
    services: Collection[str],
    before: UserImpact | None,
    since_ms: int = 0,
) -> UserImpact | None:
    """Return the error rate of the users' requests to ``services``, as a share of all their requests.

    It is computed from the recent requests and the previous result. Return None if too few requests
    have failed so far. ``steps`` may lack the failures before ``since_ms``.
    """
    entering = [it for it in steps if it.is_entry]
    failing = [it for it in entering if it.failed and it.target in services]
    last_ms = max((it.at_ms for it in failing), default=0)
    newest_ms = max((it.at_ms for it in entering if it.target in services), default=0)
    if newest_ms and newest_ms - max(last_ms, since_ms) >= RECOVERY_MS:
        if before is None:
            return None  # Any failures ended before the incident opened.
        return replace(before, healthy_since_ms=before.healthy_since_ms or last_ms or newest_ms)
    failed = sum(it.failed for it in failing)
    if failed < MIN_FAILED:
        return before
    first_ms = min(it.at_ms for it in failing)
    requests = sum(it.requests for it in entering if first_ms <= it.at_ms <= last_ms)
    permille = round(1_000 * failed / requests)
    if before is not None:
        low, high = sorted((permille, before.permille))
        permille = before.permille if high - low < STEADY_PERMILLE and high < 3 * low else permille
    return UserImpact(permille=permille)


class MeasuredTraffic:
    """The agents' counts of the users' requests during one incident, from the ledger."""

    def __init__(self) -> None:
        self._by_agent: dict[str, dict[str, ImpactMeasured]] = {}

    def add(self, agent: str, measured: ImpactMeasured) -> None:
        """Record how many requests to one service an agent counted. Only its first report is used."""
        counts = self._by_agent.setdefault(agent, {})
        if len(counts) < MAX_SERVICES_PER_AGENT:
            counts.setdefault(measured.service, measured)

    def totals(self, f: int) -> tuple[int, int] | None:
        """Return the numbers of failed and total requests, as counted by the median agent.

        Return None until 2f + 1 agents have reported, where f is the number that may be faulty.
        """
        totals = sorted(
            (sum(it.failed for it in counts.values()), sum(it.requests for it in counts.values()))
            for counts in self._by_agent.values()
        )
        return totals[len(totals) // 2] if len(totals) > 2 * f else None

    def outage(self, closed_ms: int, f: int, min_permille: int = MIN_OUTAGE_PERMILLE) -> Periods:
        """Return the period from the first to the last failed request, or none if too few have failed."""
        failed, requests = self.totals(f) or (0, 0)
        if not closed_ms or failed < MIN_FAILED or 1_000 * failed < min_permille * requests:
            return ()
        reports = [[it for it in one.values() if it.failed] for one in self._by_agent.values()]
        reports = [it for it in reports if it]
        first_age_ms = median_low(max(it.first_age_ms for it in one) for one in reports)
        last_age_ms = median_high(min(it.last_age_ms for it in one) for one in reports)
        period = (closed_ms - first_age_ms, closed_ms - last_age_ms)
        return (period,) if first_age_ms > last_age_ms else ()

    def extended(self, probed: Periods, closed_ms: int, f: int) -> Periods:
        """Return the periods in which probes failed, extended to the failures in the access logs.

        A probe requests one URL, so it may see only a small part of an outage. The result is
        ``probed`` if that is empty, or if the logs show no failures outside it.
        """
        if not (probed and (logged := self.outage(closed_ms, f))):
            return probed
        ((first_ms, last_ms),) = logged
        (since_ms, _), (_, end_ms) = probed[0], probed[-1]
        is_earlier = first_ms < since_ms - LOG_DELAY_MS
        is_later = bool(end_ms) and last_ms > end_ms + LOG_DELAY_MS
        if not is_earlier and not is_later:
            return probed
        return ((first_ms if is_earlier else since_ms, last_ms if is_later else end_ms),)

    def with_logged_duration(self, impact: UserImpact, closed_ms: int, f: int) -> UserImpact:
        """Return ``impact`` with the start and duration of the outage extended by the access logs."""
        if not (impact.since_ms and impact.lasted_ms):
            return impact
        probed = ((impact.since_ms, impact.since_ms + impact.lasted_ms),)
        ((since_ms, end_ms),) = self.extended(probed, closed_ms, f)
        return replace(impact, since_ms=since_ms, lasted_ms=end_ms - since_ms)

    def applied_to(self, impact: UserImpact, subject: str, f: int) -> UserImpact:
        """Return the given user impact with counted requests in place of estimates, if any request failed.

        If probes failed at a higher rate, the result is marked as a lower bound.
        """
        failed, requests = self.totals(f) or (0, 0)
        has_probe_failed = not impact.is_kept and bool(impact.permille or impact.lasted_ms)
        if failed < (MIN_FAILED if has_probe_failed else 1):
            is_probe_only = has_probe_failed and requests > 0 and not impact.failed
            return replace(impact, is_probe_only=True) if is_probe_only else impact
        permille = round(1_000 * failed / max(requests, failed))
        is_lower_bound = has_probe_failed and permille < impact.permille
        if is_lower_bound and failed <= impact.failed:
            return impact  # Request metrics counted more failures than the log.
        return replace(
            impact if not impact.is_kept else UserImpact(),
            subject=subject,
            permille=permille,
            failed=failed,
            requests=max(requests, failed),
            is_counted=True,
            is_lower_bound=is_lower_bound,
            is_probe_only=False,
        )
