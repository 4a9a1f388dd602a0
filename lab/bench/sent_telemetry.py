"""Benchmark of the CPU time that five agents and the engine need for a busy fleet's telemetry.

Each of these processes reads all of the telemetry.
"""

import gzip
import itertools
import random
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import (
    ExportMetricsServiceRequest,
)
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.metrics.v1.metrics_pb2 import AGGREGATION_TEMPORALITY_CUMULATIVE

from engine.agents.planning.detect import detection
from engine.agents.planning.detecting_window import create_window
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import CallSpec, Manifest, ServiceSpec, Slo
from engine.observe.telemetry.adapters.raw_request import RawIngestRequest, read
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.ingest import Ingest, Sinks
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.sliding_window import SlidingWindow

if TYPE_CHECKING:
    from engine.observe.telemetry.records import Record


AGENTS = 5
"""Each agent runs a detector. The engine ingests the same data without one."""
SERVICES, SECONDS, EVALUATIONS_PER_SECOND = 200, 5, 4
SPANS = LINES = 2_000
"""Spans and log lines per second. There are also 20,000 series every 15 seconds."""
SERIES_PER_SERVICE, SCRAPE_S = 100, 15
START_NS = 1_700_000_000_000_000_000
NAMES = [f"service-{number}" for number in range(SERVICES)]
"""Default service names. With a different list, the volume per service stays the same."""


def cores(seed: int) -> float:
    """Return the CPU cores that five agents and the engine need for a busy fleet's telemetry."""
    rng = random.Random(seed)
    calls = itertools.pairwise(NAMES)
    manifest = Manifest(
        "busy",
        Slo(NAMES[0], 990, 1_000, 5_000),
        tuple(ServiceSpec(ServiceName(name), "http", "1") for name in NAMES),
        tuple(CallSpec(caller, ServiceName(callee)) for caller, callee in calls),
    )
    agent = _spent_s(rng, manifest, create_window(manifest, cadence=UNDECLARED))
    return AGENTS * agent + _spent_s(rng, manifest, SlidingWindow(manifest, cadence=UNDECLARED))


def _spent_s(rng: random.Random, manifest: Manifest, window: SlidingWindow) -> float:
    """Return the CPU seconds that one process needs for one second of a busy fleet's telemetry."""
    names = ServiceNames(NAMES)
    ingest = Ingest({}, manifest, Sinks(window.add, None, window.remember))
    spent_ns = 0
    for second in range(SECONDS):
        at_ns = START_NS + second * 1_000_000_000
        sent = [spans(rng, at_ns), lines(rng, at_ns), series(second, at_ns)]
        began_ns = time.process_time_ns()
        records: list[Record] = []
        for request in sent:
            records += read(request, names).records
        for evaluation in range(EVALUATIONS_PER_SECOND):
            now_ms = at_ns // 1_000_000 + 1_000 * evaluation // EVALUATIONS_PER_SECOND
            ingest.ingest((), now_ms, records[evaluation::EVALUATIONS_PER_SECOND])
            detection.anomalies(window, manifest, now_ms)
        spent_ns += time.process_time_ns() - began_ns
    return spent_ns / SECONDS / 1e9


def _request(path: str, body: bytes) -> RawIngestRequest:
    return RawIngestRequest(path, False, "gzip", gzip.compress(body, 1))


def spans(rng: random.Random, at_ns: int, names: Sequence[str] = NAMES) -> RawIngestRequest:
    """Build an OTLP request with one second of client and server spans between services."""
    request = ExportTraceServiceRequest()
    for _ in range(SPANS * len(names) // SERVICES // 20):
        caller_index = rng.randrange(len(names) - 1)
        for service, kind in ((names[caller_index], 3), (names[caller_index + 1], 2)):
            rows = request.resource_spans.add()
            rows.resource.attributes.add(key="service.name").value.string_value = service
            scope = rows.scope_spans.add()
            for _ in range(10):
                span = scope.spans.add(
                    trace_id=rng.randbytes(16), span_id=rng.randbytes(8), name="GET /", kind=kind
                )
                span.start_time_unix_nano, span.end_time_unix_nano = at_ns - 20_000_000, at_ns
                span.attributes.add(key="http.response.status_code").value.int_value = 200
                span.attributes.add(key="server.address").value.string_value = names[
                    caller_index + 1
                ]
    return _request("/v1/traces", request.SerializeToString())


def lines(rng: random.Random, at_ns: int, names: Sequence[str] = NAMES) -> RawIngestRequest:
    """Build an OTLP request with one second of log lines."""
    request = ExportLogsServiceRequest()
    for _ in range(LINES * len(names) // SERVICES // 20):
        rows = request.resource_logs.add()
        rows.resource.attributes.add(key="service.name").value.string_value = rng.choice(names)
        scope = rows.scope_logs.add()
        for _ in range(20):
            line = scope.log_records.add(time_unix_nano=at_ns, severity_number=9)
            words = f"served order {rng.randrange(10**6)} in {rng.randrange(99)} ms"
            line.body.string_value = words
    return _request("/v1/logs", request.SerializeToString())


def series(second: int, at_ns: int, names: Sequence[str] = NAMES) -> RawIngestRequest:
    """Build an OTLP request with the metrics of the services that report in this second.

    Each service reports every 15 seconds.
    """
    request = ExportMetricsServiceRequest()
    for service in names[second % SCRAPE_S :: SCRAPE_S]:
        rows = request.resource_metrics.add()
        rows.resource.attributes.add(key="service.name").value.string_value = service
        scope = rows.scope_metrics.add()
        for number in range(SERIES_PER_SERVICE):
            metric = scope.metrics.add(name=f"handled_{number}_total")
            metric.sum.is_monotonic = True
            metric.sum.aggregation_temporality = AGGREGATION_TEMPORALITY_CUMULATIVE
            metric.sum.data_points.add(time_unix_nano=at_ns, as_double=float(second * number))
    return _request("/v1/metrics", request.SerializeToString())
