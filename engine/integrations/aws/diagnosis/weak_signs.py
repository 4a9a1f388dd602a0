"""The signs that prove no outage, but forbid calling something healthy."""

from collections.abc import Sequence

from engine.core.quantities import format_duration
from engine.integrations.aws.diagnosis.traffic import (
    MIN_FAILED,
    STALE_MS,
    failed_in_a_row,
    is_measured,
    newest_value,
    silence_ms,
)
from engine.integrations.aws.model import Measure, Resource
from engine.integrations.aws.resources.cloudwatch import Series
from engine.observe.checks.delayed_traffic import RequestPeriod
from engine.observe.topology.health import Availability

OLD_MESSAGE_S = 900
FAILED_RUNS = 3
"""Lambda makes this many attempts at an event."""


def weak_sign(
    series: Series, resource: Resource, periods: Sequence[RequestPeriod], now_ms: int
) -> str:
    """Return a clause about what deserves a warning, or an empty string."""
    if (count := failed_in_a_row(periods)) >= FAILED_RUNS:
        return f"its last {count:,} requests have failed"
    if resource.entries and silence_ms(periods, now_ms):
        return "its steady requests have stopped"
    throttled = newest_value(series, resource.arn, Measure.THROTTLED, now_ms) or 0
    if periods and not resource.consumed and throttled > max(MIN_FAILED, periods[-1].requests):
        return "most of its calls are throttled"
    if (age_s := backlog_s(series, resource, now_ms)) >= OLD_MESSAGE_S:
        return f"its messages have waited for {format_duration(1_000 * age_s)}"
    return ""


def backlog_s(series: Series, queue: Resource, now_ms: int) -> int:
    """Return the age of the oldest message, or 0 if none waits."""
    return int(queue.messages and (newest_value(series, queue.arn, Measure.AGE_S, now_ms) or 0))


def quiet_state(
    series: Series, resource: Resource, periods: Sequence[RequestPeriod], now_ms: int
) -> tuple[Availability, str]:
    """Return the state of something that is not known to fail. Only a success shows that it is up."""
    if not is_measured(series, resource):
        return Availability.UNKNOWN, "its requests are not measured"
    if sign := weak_sign(series, resource, periods, now_ms):
        return Availability.UNKNOWN, sign
    if not periods or now_ms - periods[-1].to_ms > STALE_MS:
        return Availability.UNKNOWN, f"no requests in the last {format_duration(STALE_MS)}"
    last = periods[-1]
    detail = f"{last.requests - last.failed:,} of {last.requests:,} requests succeeded in a minute"
    return Availability.UNKNOWN if last.is_failing else Availability.UP, detail
