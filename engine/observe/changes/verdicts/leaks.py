"""Decides whether a service has leaked memory, files or threads since a deployment. No I/O."""

from collections.abc import Collection, Iterator, Mapping

from engine.core.types import ChangeVerdict, Figure
from engine.observe.changes.model import ChangeReadings, Resource
from engine.observe.changes.verdicts.blame import Judgement
from engine.observe.changes.verdicts.ids import Metric, Reason

MIN_LEAK = {Resource.MEMORY: 48 << 10, Resource.FILES: 24, Resource.TASKS: 24}
"""Less growth is no leak. One handle lost with each request reaches this before a verdict is due."""
MIN_POSSIBLE_LEAK = MIN_LEAK | {Resource.FILES: 4, Resource.TASKS: 4}
"""Less growth does not delay a healthy verdict. The memory of most new processes grows a little."""
LEAK_LASTS_MS = 600_000
"""How long usage must grow before that is a leak, unless the resource is running out."""
LEAK_FACTOR = 1.5
"""A leak takes the usage to at least this multiple of its peak before the change."""
LEAK_REASONS = {
    Resource.MEMORY: Reason.MEMORY_GROWTH,
    Resource.FILES: Reason.FILE_GROWTH,
    Resource.TASKS: Reason.TASK_GROWTH,
}
_METRICS = {
    Resource.MEMORY: (Metric.MEMORY_GROWTH, Metric.MEMORY),
    Resource.FILES: (Metric.FILE_GROWTH, Metric.FILES),
    Resource.TASKS: (Metric.TASK_GROWTH, Metric.TASKS),
}


def judge_leak(readings: ChangeReadings, running_out: Collection[Resource]) -> Judgement | None:
    """Return an unhealthy verdict if new growth has lasted, or its resource is ``running_out``."""
    for resource in _grown(readings, MIN_LEAK):
        before, after = readings.usage[resource]
        if after.peak < LEAK_FACTOR * before.peak:
            continue
        # Caches also grow for a while, so the earlier state must have had as long to fill them.
        is_lasting = after.is_growing and min(after.growth_ms, before.span_ms) >= LEAK_LASTS_MS
        if is_lasting or resource in running_out:
            restarts = Figure(Metric.RESTARTS.value, readings.restarts_before, readings.restarts)
            figures = (*growth_figures(readings, resource), restarts)
            return Judgement(ChangeVerdict.UNHEALTHY, LEAK_REASONS[resource], figures)
    return None


def possible_leak(readings: ChangeReadings) -> Resource | None:
    """Return a resource whose use grows like a leak now, although it may still level off."""
    grown = _grown(readings, MIN_POSSIBLE_LEAK)
    return next((resource for resource in grown if readings.usage[resource][1].is_growing), None)


def growth_figures(readings: ChangeReadings, resource: Resource) -> tuple[Figure, Figure]:
    """Return the rate of growth and the peak, before and after the deployment."""
    (before, after), (rate, peak) = readings.usage[resource], _METRICS[resource]
    return (
        Figure(rate.value, before.per_min if before.is_growing else 0, after.per_min),
        Figure(peak.value, before.peak, after.peak),
    )


def _grown(readings: ChangeReadings, min_growth: Mapping[Resource, int]) -> Iterator[Resource]:
    """Yield the resources whose use has grown steadily by ``min_growth``, as it did not before."""
    for resource, (before, after) in readings.usage.items():
        is_new = before.peak and not (before.is_growing and 4 * before.per_ms >= after.per_ms)
        if is_new and after.growth >= min_growth[resource]:
            yield resource
