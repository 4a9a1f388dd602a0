"""The engine's own metrics in the Prometheus text format."""

import resource
from collections.abc import Iterable
from typing import NamedTuple

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class EngineMetric(NamedTuple):
    """One metric with its value, help text and type."""

    name: str
    value: float
    meaning: str
    kind: str = "gauge"
    """The Prometheus metric type: ``gauge`` or ``counter``."""


def exposition(metrics: Iterable[EngineMetric]) -> str:
    """Format ``metrics`` as the body of a Prometheus scrape response."""
    lines = []
    for metric in metrics:
        name = f"controlroom_{metric.name}"
        lines.append(f"# HELP {name} {metric.meaning}")
        lines.append(f"# TYPE {name} {metric.kind}")
        lines.append(
            f"{name} {metric.value:g}" if metric.value < 1e6 else f"{name} {metric.value!r}"
        )
    return "\n".join([*lines, ""])


def process_metrics() -> Iterable[EngineMetric]:
    """Yield the CPU time and the peak memory usage of this process."""
    used = resource.getrusage(resource.RUSAGE_SELF)
    yield EngineMetric(
        "cpu_seconds_total",
        used.ru_utime + used.ru_stime,
        "CPU time used by the engine.",
        "counter",
    )
    yield EngineMetric(
        "peak_memory_bytes", used.ru_maxrss * 1024, "Peak memory usage of the engine."
    )
