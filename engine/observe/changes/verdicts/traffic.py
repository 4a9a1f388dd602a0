"""The requests of each route before and after a deployment, from the access logs' statistics. No I/O."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Mapping
from itertools import zip_longest

import msgspec

from engine.core.stats.ratios import is_significantly_greater
from engine.observe.changes.model import Period, RouteReadings
from engine.observe.changes.verdicts.outages import MIN_OUTAGE_FAILURES, outage_periods
from engine.observe.changes.verdicts.periods import extended, merged
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.traffic.findings import ALL_ROUTES
from engine.observe.checks.traffic.statistics import (
    COARSE_BIN_MS,
    FINE_BIN_MS,
    LATENCY_BOUNDS_MS,
    TrafficSummary,
)

Statistics = Mapping[tuple[str, CheckedObject], TrafficSummary]
"""The requests in a period by access log, and by route or upstream."""
StatisticsReader = Callable[[int, int], Statistics]

WHOLE = ""
"""The name of the route that stands for all requests of the service."""
BASELINE_SPANS_MS = (600_000, 240_000, 120_000, 60_000)
"""The longest of these spans is the baseline, unless it has more failures than the last seconds."""
JUST_BEFORE_MS = 20_000
DAY_MS = 86_400_000
MIN_BASELINE_REQUESTS = 5
"""A route with fewer requests in the baseline's span is compared with the last day."""
SLOW_FACTOR, MIN_SLOW_MS = 3, 500
"""A request is slow if it takes this many times its route's earlier mean, and this long."""
STALLED_MS = 2_500
"""A time in which many of a service's requests took longer than this was an outage, although none failed."""
QUICK_MS = 1_000
"""Only a route that has answered a request within this time can stall."""
PERIOD_MS = 5_000
MAX_ROUTES = 160
MAX_REPORTED_ROUTES = 6
OWN_SHARE = 0.8
"""A log belongs to one service if that upstream answers this share of the log's requests."""


class RouteTraffic(msgspec.Struct):
    """The baseline of a service's routes before one deployment, and their requests since."""

    before: dict[str, TrafficSummary] = {}
    just_before: dict[str, TrafficSummary] = {}
    after: dict[str, tuple[Period, ...]] = {}
    last_minute: dict[str, int] = {}
    """How many requests each route served in the minute before the deployment."""

    def read_baseline(self, read: StatisticsReader, started_ms: int) -> None:
        """Read the requests before ``started_ms``, unless an earlier call found more."""
        end_ms = started_ms - started_ms % FINE_BIN_MS
        last = by_route(read(end_ms - JUST_BEFORE_MS, end_ms))
        recent = last.get(WHOLE, TrafficSummary())
        before: dict[str, TrafficSummary] = {}
        outages = _outages(read, end_ms)
        for span_ms in BASELINE_SPANS_MS:
            shorter = _without_outages(read, end_ms - span_ms, end_ms, outages)
            whole = shorter.get(WHOLE, TrafficSummary())
            if outages and before and whole.requests < MIN_BASELINE_REQUESTS:
                break
            before = shorter
            if not is_significantly_greater(
                whole.failed, whole.requests, recent.failed, recent.requests, 0
            ):
                break
        day = _without_outages(read, end_ms - DAY_MS, end_ms - end_ms % COARSE_BIN_MS, outages)
        for route, it in day.items():
            known = before.get(route, TrafficSummary()).requests
            if known < min(MIN_BASELINE_REQUESTS, it.requests):
                before[route] = it
        if len(before) >= len(self.before):
            self.before, self.just_before = before, last
            minute = by_route(read(end_ms - 60_000, end_ms))
            self.last_minute = {route: it.requests - it.failed for route, it in minute.items()}

    def add(self, requests: Mapping[str, TrafficSummary], from_ms: int, to_ms: int) -> None:
        """Add the requests of each route between two readings."""
        periods = {
            route: self._period(route, it, from_ms, to_ms)
            for route, it in requests.items()
            if (it.requests or it.rejected)
            and (route in self.after or len(self.after) < MAX_ROUTES)
        }
        if WHOLE in periods and len(periods) > 1 and self._has_worked(WHOLE):
            # Visits to a page that never worked, such as a scanner's, must not count against a change.
            broken = (it for route, it in periods.items() if not self._has_worked(route))
            periods[WHOLE] = _without_failures(periods[WHOLE], merged(broken))
        for route, period in periods.items():
            if period.requests or period.rejected:
                self.after[route] = extended(self.after.get(route, ()), period, PERIOD_MS)

    def readings(self) -> tuple[RouteReadings, ...]:
        """Return the readings of the whole service, and of the routes with the most bad requests."""
        if not self.before and not self.after:
            return ()
        sums = {route: merged(it) for route, it in self.after.items() if route != WHOLE}
        bad = {route: it.failed + it.slow + it.rejected for route, it in sums.items()}
        worst = sorted(
            filter(bad.get, bad),
            key=lambda it: (
                not self._has_worked(it),
                -(bad[it] ** 2) / (sums[it].requests + sums[it].rejected),
            ),
        )
        return tuple(map(self._readings, (WHOLE, *worst[:MAX_REPORTED_ROUTES])))

    def _readings(self, route: str) -> RouteReadings:
        before, last = (it.get(route, TrafficSummary()) for it in (self.before, self.just_before))
        return RouteReadings(
            route=route,
            before=self._period(route, before),
            just_before=self._period(route, last),
            served_per_min=self.last_minute.get(route, 0),
            after=self.after.get(route, ()),
        )

    def _has_worked(self, route: str) -> bool:
        before = self.before.get(route)
        return before is not None and 2 * before.failed < before.requests

    def _period(self, route: str, it: TrafficSummary, from_ms: int = 0, to_ms: int = 0) -> Period:
        usual = self.before.get(route, TrafficSummary())
        limit_ms = max(MIN_SLOW_MS, SLOW_FACTOR * usual.duration_ms / max(1, sum(usual.histogram)))
        slow = sum(it.histogram[bisect_left(LATENCY_BOUNDS_MS, limit_ms) + 1 :])
        unanswered = max(0, it.failed - it.internal_errors)
        return Period(
            from_ms,
            to_ms,
            it.requests,
            it.failed,
            unanswered,
            sum(it.histogram),
            slow,
            it.duration_ms,
            it.rejected,
        )


def _outages(read: StatisticsReader, end_ms: int) -> dict[int, dict[str, TrafficSummary]]:
    """Return the requests of the baseline's bins in which some route had an outage, by the bin's start."""
    start_ms = end_ms - BASELINE_SPANS_MS[0]
    routes = by_route(read(start_ms, end_ms))
    failing = [route for route, it in routes.items() if it.failed >= MIN_OUTAGE_FAILURES]
    empty = TrafficSummary()
    if not failing and _stalled(routes.get(WHOLE, empty)) < MIN_OUTAGE_FAILURES:
        return {}
    starts = range(start_ms, end_ms, FINE_BIN_MS)
    bins = [by_route(read(it, it + FINE_BIN_MS)) for it in starts]
    series = ([it.get(route, empty) for it in bins] for route in failing)
    found = [outage_periods([(it.failed, it.requests) for it in own]) for own in series]
    # A route that is never quick, such as an export, is slow by design.
    slow = [route for route, it in routes.items() if route != WHOLE and not _quick(it)]
    wholes = (
        combined((it.get(WHOLE, empty),), combined(it[route] for route in slow if route in it))
        for it in bins
    )
    found.append(outage_periods([(_stalled(it), sum(it.histogram)) for it in wholes]))
    return {starts[at]: bins[at] for indexes in found for at in indexes}


def _quick(requests: TrafficSummary) -> int:
    return sum(requests.histogram[: LATENCY_BOUNDS_MS.index(QUICK_MS) + 1])


def _stalled(requests: TrafficSummary) -> int:
    return sum(requests.histogram[LATENCY_BOUNDS_MS.index(STALLED_MS) + 1 :])


def _without_outages(
    read: StatisticsReader,
    start_ms: int,
    end_ms: int,
    outages: Mapping[int, Mapping[str, TrafficSummary]],
) -> dict[str, TrafficSummary]:
    routes = by_route(read(start_ms, end_ms))
    bins = [it for at_ms, it in outages.items() if start_ms <= at_ms < end_ms]
    if not bins:
        return routes
    return {
        route: combined((total,), combined(it[route] for it in bins if route in it))
        for route, total in routes.items()
    }


def by_route(statistics: Statistics) -> dict[str, TrafficSummary]:
    """Return the requests of each route in the one log that has the most requests for the service.

    If that log has no durations, they come from the source that has the most, such as the wire.
    """
    logs = [_of_log(statistics, log) for log in dict.fromkeys(log for log, _ in statistics)]
    if not logs:
        return {}
    fullest = max(logs, key=lambda it: it[WHOLE].requests + it[WHOLE].rejected)
    if any(fullest[WHOLE].histogram):
        return fullest
    for route, timed in max(logs, key=lambda it: sum(it[WHOLE].histogram)).items():
        if route in fullest:
            fullest[route] = msgspec.structs.replace(
                fullest[route], histogram=timed.histogram, duration_ms=timed.duration_ms
            )
    return fullest


def _of_log(statistics: Statistics, log: str) -> dict[str, TrafficSummary]:
    """Return one log's routes, without those whose failures or delays belong to other upstreams."""
    rows = [(subject, it) for (name, subject), it in statistics.items() if name == log]
    routes = {subject.name: it for subject, it in rows if subject.kind == "route"}
    whole = routes.pop(ALL_ROUTES, TrafficSummary())
    own = combined(it for subject, it in rows if subject.kind == "upstream")
    if not own.requests or (
        own.requests - own.failed >= OWN_SHARE * (whole.requests - whole.failed)
        and 2 * own.failed >= whole.failed
        and 2 * own.rejected >= whole.rejected
    ):
        return routes | {WHOLE: whole}
    return {
        route: it
        for route, it in routes.items()
        if it.failed <= own.failed
        and it.rejected <= own.rejected
        and it.duration_ms <= own.duration_ms
    } | {WHOLE: own}


def increase(now: Statistics, earlier: Statistics) -> Statistics:
    """Return the requests that ``now`` has in addition to an earlier reading of the same period."""
    found = {key: combined((it,), earlier.get(key)) for key, it in now.items()}
    return {key: it for key, it in found.items() if it.requests or it.rejected}


def combined(
    parts: Iterable[TrafficSummary], minus: TrafficSummary | None = None
) -> TrafficSummary:
    """Return the sum of ``parts``, less the requests in ``minus``."""
    signed = [*((it, 1) for it in parts), *([(minus, -1)] if minus else [])]
    rows = (
        [
            sign * n
            for n in (
                it.requests,
                it.failed,
                it.internal_errors,
                it.duration_ms,
                it.rejected,
                *it.histogram,
            )
        ]
        for it, sign in signed
    )
    sums = [max(0, sum(it)) for it in zip_longest(*rows, [0] * 5, fillvalue=0)]
    return TrafficSummary(
        requests=sums[0],
        failed=min(sums[:2]),
        internal_errors=sums[2],
        duration_ms=sums[3],
        rejected=sums[4],
        histogram=tuple(sums[5:]),
    )


def _without_failures(whole: Period, part: Period) -> Period:
    failed = min(part.failed, whole.failed)
    return msgspec.structs.replace(
        whole,
        requests=whole.requests - failed,
        failed=whole.failed - failed,
        unanswered=min(whole.failed - failed, max(0, whole.unanswered - part.unanswered)),
    )
