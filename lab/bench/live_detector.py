"""Benchmark of one agent's detector on a busy fleet: CPU time, slowest evaluation and memory."""

import itertools
import random
import time
import tracemalloc
from typing import NamedTuple

from engine.agents.analysis.detection.live_detector import LiveDetector
from engine.observe.telemetry.records import LogRecord, MetricKind, MetricPoint, TraceSpan

SERVICES, SECONDS = 200, 60
SPANS = LINES = 2_000
"""Spans and log lines per second."""
SERIES_PER_SERVICE, SCRAPE_S = 100, 15
METRICS = ("latency_p95_ms", "errors_total", "cpu_usage", "handled_total", "memory_bytes")
"""Metric names, used in rotation, so one series in five is latency and one is errors."""
WARMUP_S = 600
"""Seconds of metrics fed in before measuring. The detector evaluates nothing during that time."""
START_S = 1_700_000_000.0
NAMES = [f"service-{number}" for number in range(SERVICES)]


class LiveDetectorCost(NamedTuple):
    """Resource usage of one agent's detector."""

    cores: float
    longest_check_ms: float
    memory_mib: float
    """Memory held by the detector's objects at the end."""


def cost(seed: int, *, with_memory: bool = False) -> LiveDetectorCost:
    """Feed busy telemetry to a detector and return its resource usage.

    ``with_memory`` traces allocations, which slows the detector, so use it in a separate run.
    """
    rng = random.Random(seed)
    if with_memory:
        tracemalloc.start()
    watch = LiveDetector(NAMES, list(itertools.pairwise(NAMES)))
    for second in range(WARMUP_S):
        _take(watch, _samples(rng, second))
        watch.active_anomalies(START_S + second + 1.0)
    spent_ns = longest_ns = 0
    for second in range(WARMUP_S, WARMUP_S + SECONDS):
        records = [*_samples(rng, second), *_spans(rng, second), *_lines(rng, second)]
        began_ns = time.process_time_ns()
        _take(watch, records)
        check_started_ns = time.process_time_ns()
        watch.active_anomalies(START_S + second + 1.0)
        ended_ns = time.process_time_ns()
        spent_ns += ended_ns - began_ns
        longest_ns = max(longest_ns, ended_ns - check_started_ns)
    memory_mib = 0.0
    if with_memory:
        memory_mib = tracemalloc.get_traced_memory()[0] / (1 << 20)
        tracemalloc.stop()
    return LiveDetectorCost(spent_ns / SECONDS / 1e9, longest_ns / 1e6, memory_mib)


def _take(watch: LiveDetector, records: list[MetricPoint | TraceSpan | LogRecord]) -> None:
    for record in records:
        watch.take(record)


def _samples(rng: random.Random, second: int) -> list[MetricPoint | TraceSpan | LogRecord]:
    """Return the synthetic metric samples that are scraped in this second.

    Each service is scraped every 15 seconds.
    """
    found: list[MetricPoint | TraceSpan | LogRecord] = []
    for service in NAMES[second % SCRAPE_S :: SCRAPE_S]:
        for number in range(SERIES_PER_SERVICE):
            metric = METRICS[number % len(METRICS)]
            is_total = metric.endswith("_total")
            value = second * (number + 1.0) if is_total else rng.gauss(100.0, 5.0)
            kind = MetricKind.COUNTER if is_total else MetricKind.GAUGE
            found.append(MetricPoint(START_S + second, service, f"{metric}_{number}", value, kind))
    return found


def _spans(rng: random.Random, second: int) -> list[MetricPoint | TraceSpan | LogRecord]:
    """Return one second of spans: a server span and a client span for each call."""
    found: list[MetricPoint | TraceSpan | LogRecord] = []
    for number in range(SPANS // 2):
        caller_index = rng.randrange(SERVICES - 1)
        trace, took_ms = f"{second}-{number}", rng.lognormvariate(3.0, 0.3)
        at_s = START_S + second + number / SPANS
        served = TraceSpan(
            at_s, NAMES[caller_index + 1], "GET /", trace, "2", "1", took_ms, error=False
        )
        client_span = TraceSpan(
            at_s, NAMES[caller_index], "call", trace, "1", "", took_ms + 1.0, error=False
        )
        found += [served, client_span]
    return found


def _lines(rng: random.Random, second: int) -> list[MetricPoint | TraceSpan | LogRecord]:
    """Return one second of log records as templates, the form that an agent receives."""
    return [
        LogRecord(
            START_S + second, rng.choice(NAMES), "info", f"served order <number> in step {kind}"
        )
        for kind in (rng.randrange(20) for _ in range(LINES))
    ]
