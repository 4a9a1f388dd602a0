"""Detection of queues that keep growing because their consumer is up but stalled. No I/O.

A healthy queue drains regularly, however long it gets in between. A queue is therefore compared
with its own history. It is reported if its minimum length has risen every minute for five minutes
and it is now several times longer than ever before.
"""

from engine.core.types import Anomaly, ServiceName, SignalId, SignalKind
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.history import MetricSeries
from engine.observe.telemetry.sliding_window import SlidingWindow

BUCKET_S = 60.0
RISING_BUCKETS = 5
"""Number of consecutive buckets in which the minimum length must rise."""
MIN_HISTORY_S = 600.0
"""History that a queue needs before it can count as longer than usual."""
GROWTH_FACTOR = 3.0
MIN_QUEUE_LENGTH = 20.0
"""Queues with fewer entries are ignored."""
BACKLOG_PERMILLE = 960


def growing_queue(window: SlidingWindow, service: ServiceName, now_ms: int) -> str:
    """Return the metric name of a steadily growing queue of ``service``, or an empty string."""
    queues = window.history.queues.get(service, {})
    return next((it for it, each in queues.items() if _only_grows(each, now_ms / 1_000)), "")


def backlog_anomalies(window: SlidingWindow, manifest: Manifest, now_ms: int) -> list[Anomaly]:
    """Return an anomaly for each service that has a steadily growing queue."""
    return [
        Anomaly(SignalId(spec.name, SignalKind.QUEUE), 0, 0, RISING_BUCKETS, BACKLOG_PERMILLE)
        for spec in manifest.service
        if growing_queue(window, spec.name, now_ms)
    ]


def _only_grows(series: MetricSeries, now_s: float) -> bool:
    if (
        not series.times_s
        or series.values[-1] < MIN_QUEUE_LENGTH
        or now_s - series.times_s[-1] > 2 * BUCKET_S
    ):
        return False
    lows: dict[int, float] = {}
    highs: dict[int, float] = {}
    for at_s, value in zip(series.times_s, series.values, strict=True):
        bucket = int(at_s // BUCKET_S)
        lows[bucket] = min(value, lows.get(bucket, value))
        highs[bucket] = max(value, highs.get(bucket, value))
    buckets = list(lows)
    first = len(buckets) - 1
    while first > 0 and lows[buckets[first - 1]] < lows[buckets[first]]:
        first -= 1
    usual = max((highs[it] for it in buckets[:first]), default=0.0)
    has_past = (buckets[first] - buckets[0]) * BUCKET_S >= MIN_HISTORY_S
    return (
        has_past
        and len(buckets) - first > RISING_BUCKETS
        and series.values[-1] > GROWTH_FACTOR * usual
    )
