"""Turns metrics into the requests of each minute, and decides whether they fail."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile
from typing import NamedTuple

from engine.integrations.aws.model import Kind, Measure, Resource
from engine.integrations.aws.resources.cloudwatch import PERIOD_MS, Series
from engine.observe.checks.delayed_traffic import RequestPeriod

DELAY_MS = 420_000
"""The time for a whole minute to pass, for its metrics to arrive and to settle, and for the next poll."""
SETTLE_MS = 60_000
"""The errors of a minute can arrive after its requests, so a younger minute does not show health."""
STALE_MS = 600_000
MIN_FAILED = 5
SUDDEN_SHARE = 0.5
STEADY_MINUTES, MANY_REQUESTS = 5, 20
SILENT_MS = 300_000
"""Metrics are not this late."""


class Failure(NamedTuple):
    """An unbroken series of minutes in which requests have failed."""

    onset_ms: int
    newest: RequestPeriod

    @property
    def text(self) -> str:
        return f"{self.newest.failed:,} of {self.newest.requests:,} requests failed in a minute"


def periods_of(series: Series, subjects: Iterable[str], now_ms: int) -> list[RequestPeriod]:
    """Return the minutes with requests, oldest first, summed over ``subjects``."""
    totals: dict[int, tuple[float, float]] = {}
    for subject in subjects:
        requests, failed, unserved, throttled = (
            series.get((subject, it), {})
            for it in (Measure.REQUESTS, Measure.FAILED, Measure.UNSERVED, Measure.THROTTLED)
        )
        usual = _usual_count(requests, throttled)
        for at_ms in {*requests, *failed, *unserved, *throttled}:
            count, bad = requests.get(at_ms, 0), failed.get(at_ms, 0)
            if not count and (bad or now_ms - at_ms < PERIOD_MS + SETTLE_MS):
                continue  # The minute is incomplete.
            # Throttling is a usual way to pace a function, unless it lets far less through than before.
            lost = unserved.get(at_ms, 0) + (0 if count > usual / 2 else throttled.get(at_ms, 0))
            before = totals.get(at_ms, (0, 0))
            totals[at_ms] = (before[0] + max(count, bad) + lost, before[1] + bad + lost)
    found = (
        RequestPeriod(at_ms, at_ms + PERIOD_MS, round(count), round(bad))
        for at_ms, (count, bad) in sorted(totals.items())
    )
    return [it for it in found if it.requests and (it.is_failing or now_ms - it.to_ms >= SETTLE_MS)]


def _usual_count(requests: Mapping[int, float], throttled: Mapping[int, float]) -> float:
    """Return the fewest requests in a minute before the first throttling."""
    first_ms = min((at_ms for at_ms, it in throttled.items() if it >= MIN_FAILED), default=0)
    return min(requests.get(first_ms - it * PERIOD_MS, 0) for it in range(1, STEADY_MINUTES + 1))


def silence_ms(periods: Sequence[RequestPeriod], now_ms: int) -> int:
    """Return for how long steady requests have been missing altogether, or 0."""
    steady = [it for it in periods[-STEADY_MINUTES - 1 : -1] if it.requests >= MANY_REQUESTS]
    if (
        len(steady) < STEADY_MINUTES
        or periods[-1].from_ms - steady[0].from_ms > STEADY_MINUTES * PERIOD_MS
    ):
        return 0
    return silent_ms if (silent_ms := now_ms - periods[-1].to_ms) > SILENT_MS else 0


def failed_in_a_row(periods: Sequence[RequestPeriod]) -> int:
    """Count the requests since the last minute with a success."""
    return sum(
        it.failed for it in takewhile(lambda it: it.failed == it.requests, reversed(periods))
    )


def traffic_of(series: Series, resource: Resource, now_ms: int) -> list[RequestPeriod]:
    """Return the requests of a resource. A load balancer has only its own errors."""
    if resource.is_paced:
        series = {**series, (resource.arn, Measure.THROTTLED): {}}
    return periods_of(series, resource.target_groups or (resource.arn,), now_ms)


def newest_with_targets(series: Series, resource: Resource, now_ms: int) -> RequestPeriod | None:
    """Return the newest minute of a load balancer as its clients saw it, or None for other resources."""
    if resource.key.kind is not Kind.BALANCER:
        return None
    failed: dict[int, float] = {}
    for group in {it.backend.arn for it in resource.entries}:
        for at_ms, count in series.get((group, Measure.FAILED), {}).items():
            failed[at_ms] = failed.get(at_ms, 0) + count
    periods = periods_of(
        {**series, (resource.arn, Measure.FAILED): failed}, (resource.arn,), now_ms
    )
    return periods[-1] if periods else None


def is_measured(series: Series, resource: Resource) -> bool:
    """Check whether the requests of a resource have been read, even if there were none."""
    return any((it, Measure.REQUESTS) in series for it in (resource.arn, *resource.target_groups))


def failure_in(periods: Sequence[RequestPeriod], now_ms: int) -> Failure | None:
    """Return the failure that lasts until the newest minute, or None."""
    streak = list(takewhile(lambda it: it.is_failing, reversed(periods)))
    if sum(it.failed for it in streak) < MIN_FAILED or now_ms - streak[0].to_ms > STALE_MS:
        return None
    is_clear = len(streak) > 1 or streak[0].failed >= SUDDEN_SHARE * streak[0].requests
    return Failure(streak[-1].from_ms, streak[0]) if is_clear else None


def newest_value(series: Series, subject: str, measure: Measure, now_ms: int) -> float | None:
    """Return the newest value of a metric, or None if it has no recent one."""
    values = series.get((subject, measure), {})
    at_ms = max(values, default=0)
    return values[at_ms] if now_ms - at_ms <= DELAY_MS else None
