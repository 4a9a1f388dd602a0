"""Finds the routes of a site whose visitors' requests fail. They are never requested again. No I/O."""

import math
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import pairwise

from engine.observe.checks.traffic.log_fields import ABANDONED
from engine.observe.checks.traffic.request_samples import LoggedRequest, RequestSample
from engine.observe.checks.traffic.routes import without_site
from engine.observe.walk.model import FailedVisits

RECENT_MS, MIN_FAILURES, TOGETHER_MS = 120_000, 3, 2_000
LAST_PAUSES, PAUSE_FACTOR, SERVED_SPAN_MS = 5, 3, 3_600_000


def served_routes(
    requests: Iterable[LoggedRequest], now_ms: int, since_ms: int = 0
) -> frozenset[str]:
    """Return the routes that have served visitors in the last hour, or none if those visits have ceased.

    Visits have ceased if the current pause is the longest, or one of the last is much longer than
    each earlier one. So a few requests by the person who looks into an outage do not count as visits.
    """
    since_ms = max(since_ms, now_ms - SERVED_SPAN_MS)
    served = [it.sample for it in requests if it.sample.status < 300 and it.sample.at_ms > since_ms]
    times = [*sorted(it.at_ms for it in served), now_ms]
    pauses = [later - earlier for earlier, later in pairwise(times)]
    usual, last = pauses[:-LAST_PAUSES], pauses[-LAST_PAUSES:]
    if not usual or max(last) > PAUSE_FACTOR * max(usual):
        return frozenset()
    if pauses[-1] > max(pauses[:-1]):
        return frozenset()
    return frozenset(without_site(it.route) for it in served)


def failed_visits(
    requests: Iterable[LoggedRequest],
    now_ms: int,
    working: Collection[str] = (),
    proven_ms: Mapping[str, int] | None = None,
) -> FailedVisits | None:
    """Return the recent failures that no success of their route has followed.

    ``working`` holds the routes that a probe has just been served. If visits to one of them have
    failed together with the others, that outage is over. ``proven_ms`` limits that, for each
    route, to the failures until a time.
    """
    failures, served = defaultdict[str, list[LoggedRequest]](list), set[str]()
    for it in sorted(requests, key=lambda it: (it.sample.at_ms, it.sample.number)):
        route = without_site(it.sample.route)
        if it.sample.is_failed:
            failures[route].append(it)
        elif it.sample.status < 400:
            served.add(route)
            failures.pop(route, None)
    served.update(working)
    over_ms = 0
    for route in failures.keys() & working:
        own, until_ms = failures.pop(route), (proven_ms or {}).get(route, math.inf)
        over_ms = max([over_ms, *(it.sample.at_ms for it in own if it.sample.at_ms <= until_ms)])
        if later := [it for it in own if it.sample.at_ms > until_ms]:
            failures[route] = later
    since_ms = max(now_ms - RECENT_MS, over_ms + 1_000)
    current = {route: it for route, it in failures.items() if it[-1].sample.at_ms > since_ms}
    if not current:
        return None
    route = max(current, key=lambda it: (it in served, len(current[it])))
    last = current[route][-MIN_FAILURES:]
    began_ms = min(it.sample.at_ms - max(0, it.sample.duration_ms) for it in last)
    broken = [it.sample for name, own in current.items() if name in served for it in own]
    return FailedVisits(
        total=sum(map(len, current.values())),
        route=route,
        status=Counter(it.sample.status for it in last).most_common(1)[0][0],
        age_s=max(0, now_ms - began_ms) / 1_000,
        services=tuple(dict.fromkeys(filter(None, (it.upstream_service for it in last)))),
        is_outage=len(broken) >= MIN_FAILURES and not _is_closed_tab(broken),
        has_worked=route in served,
    )


def _is_closed_tab(failed: Sequence[RequestSample]) -> bool:
    """Check for different requests that were abandoned at once, in a log without durations."""
    times = [it.at_ms for it in failed]
    return (
        all(it.status == ABANDONED and it.duration_ms < 0 for it in failed)
        and len({it.route for it in failed}) == len(failed)
        and max(times) - min(times) <= TOGETHER_MS
    )
