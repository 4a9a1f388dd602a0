"""Parser for OTLP export requests of metrics, logs and traces. No I/O.

It accepts protobuf and JSON as defined in the OpenTelemetry protocol specification 1.x. Individual
items are converted by ``otlp_points``, ``otlp_spans`` and ``otlp_logs``. A request's parts are
counted before decoding, because they can take a hundred times more space in memory.
"""

from collections.abc import Callable, Iterable, Iterator
from enum import StrEnum
from functools import partial
from typing import TYPE_CHECKING, cast

from google.protobuf import json_format
from google.protobuf.message import DecodeError, Message
from msgspec import structs
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import (
    ExportLogsServiceRequest,
    ExportLogsServiceResponse,
)
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import (
    ExportMetricsServiceRequest,
    ExportMetricsServiceResponse,
)
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
    ExportTraceServiceResponse,
)

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.io.bounded_json import JsonLimitExceeded, gc_paused
from engine.observe.telemetry.adapters import log_lines, otlp_parts
from engine.observe.telemetry.adapters.otlp_attributes import (
    ResourceIdentity,
    environment_labels,
    service_of,
)
from engine.observe.telemetry.adapters.otlp_json import fields_of
from engine.observe.telemetry.adapters.otlp_logs import log_of
from engine.observe.telemetry.adapters.otlp_points import MetricOrigin, points
from engine.observe.telemetry.adapters.otlp_spans import span_of
from engine.observe.telemetry.adapters.series import Unusable
from engine.observe.telemetry.records import Batch, Record
from engine.observe.telemetry.service_names import ServiceNames

if TYPE_CHECKING:
    from google.protobuf.descriptor import Descriptor
    from opentelemetry.proto.resource.v1.resource_pb2 import Resource

MAX_DEPTH = 32
"""Maximum nesting depth of a JSON request. OTLP itself needs twelve levels."""
MAX_PARTS = 1_500_000
"""Maximum number of parts in a protobuf request, as counted by ``max_parts_in``.

Parts are spans, points, log records, attributes and values. A collector sends 8,192 spans at once,
with up to thirty attributes each.
"""
MAX_VALUES = 750_000
"""Maximum number of values in a JSON request: 8,192 spans with 20 attributes of four values."""
MAX_ROWS = 40_000
"""Maximum number of spans, log records, points and their enclosing groups per request.

8,192 points, each with its own metric, scope and resource, need 32,768.
"""
MAX_RECORDS = 150_000
"""Maximum number of records per request. 8,192 histograms with 16 buckets produce 147,456."""


class OtlpSignal(StrEnum):
    """The type of telemetry in a request, which is also the last segment of its path."""

    METRICS = "metrics"
    LOGS = "logs"
    TRACES = "traces"


def read(
    signal: OtlpSignal, body: bytes, *, json: bool, names: ServiceNames | None = None
) -> Batch:
    """Parse one export request into a batch of records.

    Raises:
        JsonLimitExceeded: The request exceeds one of this module's limits.
        Malformed: ``body`` is not a valid request. No part of it is used.
    """
    try:
        with gc_paused():
            request, unclear = _request_in(signal, body, json=json), list[str]()
            resources = _Resources(names)
            batch = _collect(_WALKS[signal](request, unclear, resources))
            return structs.replace(batch, unclear=tuple(unclear), warning=resources.warning)
    except JsonLimitExceeded as error:
        raise JsonLimitExceeded(f"OTLP {signal}: {error}; send smaller batches") from None
    except (Malformed, DecodeError) as error:
        raise Malformed(f"OTLP {signal}: {str(error)[:200]}") from None
    except (UnicodeDecodeError, TypeError, ValueError) as error:
        raise Malformed(f"OTLP {signal}: {type(error).__name__}") from None


def _request_in(signal: OtlpSignal, body: bytes, *, json: bool) -> Message:
    kind, form = _REQUESTS[signal], _descriptor_of(signal)
    if json:
        found = bounded_json.read(body, dict[str, object], MAX_VALUES, MAX_DEPTH)
        return kind(**fields_of(form, found))
    parts = otlp_parts.max_parts_in(body, form)
    if parts > MAX_PARTS:
        raise JsonLimitExceeded(f"{parts:,} parts exceed the limit of {MAX_PARTS:,}")
    return kind.FromString(body)


def max_parts_in(signal: OtlpSignal, body: bytes, *, json: bool) -> int:
    """Return an upper bound on the spans, points, log records, attributes and values in a request."""
    if json:
        return body.count(b"{") + body.count(b"[") + body.count(b",")
    return otlp_parts.max_parts_in(body, _descriptor_of(signal))


def encode_response(signal: OtlpSignal, batch: Batch, *, json: bool) -> bytes:
    """Encode the response to an accepted request, including the number of rejected items."""
    response, rejected = _RESPONSES[signal]
    filled = response()
    if batch.rejected:
        partial_success = {rejected: batch.rejected, "errorMessage": batch.why}
        json_format.ParseDict({"partialSuccess": partial_success}, filled)
    if json:
        return json_format.MessageToJson(filled, indent=None).encode()
    return filled.SerializeToString()


def encode_error(why: str) -> bytes:
    """Encode an error message as a protobuf ``google.rpc.Status``.

    The message is field 2, a string prefixed with its length as a varint (OTLP/HTTP, "Failures").
    """
    text = why.encode(errors="replace")
    length, left = bytearray(), len(text)
    while left > 0x7F:
        length.append(left & 0x7F | 0x80)
        left >>= 7
    return b"\x12" + bytes(length) + bytes((left,)) + text


# --- Request traversal ----------------------------------------------------------------------------


Step = Callable[[], Iterable[Record]]
"""Converts one item of a request when called. Groups use ``tuple``: counted, but without records."""


class _Resources:
    """Reads the service and the environment of each resource of one request."""

    def __init__(self, names: ServiceNames | None) -> None:
        self._names = names
        self.warning = ""

    def read(self, resource: Resource) -> tuple[str, Step | None]:
        """Return an OTLP resource's service name, and a function that rejects its records if needed.

        The second value is None unless the resource belongs to an environment that is not monitored.
        """
        names = self._names
        service = service_of(resource, names)
        if names is None:
            return service, None
        labels = environment_labels(resource)
        self.warning = self.warning or names.environment_warning(service, labels)
        objection = names.environments.objection(labels)
        return service, partial(_reject, objection) if objection else None


def _reject(why: str) -> Iterable[Record]:
    raise Unusable(why)


def _collect(steps: Iterator[Step]) -> Batch:
    records: list[Record] = []
    rejected, why = 0, ""
    for row, step in enumerate(steps):
        if row == MAX_ROWS:
            raise JsonLimitExceeded(f"more than {MAX_ROWS:,} rows")
        try:
            records += step()
        except Unusable as error:
            rejected, why = rejected + 1, why or str(error)
        if len(records) > MAX_RECORDS:
            raise JsonLimitExceeded(f"more than {MAX_RECORDS:,} records")
    return Batch(tuple(records), rejected, why)


def _metrics(
    request: ExportMetricsServiceRequest, _unclear: list[str], resources: _Resources
) -> Iterator[Step]:
    for resource in request.resource_metrics:
        yield tuple
        service, reject = resources.read(resource.resource)
        identity = ResourceIdentity(resource.resource)
        for scope in resource.scope_metrics:
            yield tuple
            origin = MetricOrigin(service, identity.source_of(scope.scope.name))
            for metric in scope.metrics:
                yield tuple
                yield from (reject or it for it in points(origin, metric))


def _logs(
    request: ExportLogsServiceRequest, unclear: list[str], resources: _Resources
) -> Iterator[Step]:
    for resource in request.resource_logs:
        yield tuple
        service, reject = resources.read(resource.resource)
        for scope in resource.scope_logs:
            yield tuple
            reader = log_lines.LogReader(log_lines.LogFormat.PLAIN, service)
            for row in scope.log_records:
                yield reject or partial(log_of, service, row, reader, unclear)


def _traces(
    request: ExportTraceServiceRequest, _unclear: list[str], resources: _Resources
) -> Iterator[Step]:
    for resource in request.resource_spans:
        yield tuple
        service, reject = resources.read(resource.resource)
        for scope in resource.scope_spans:
            yield tuple
            for row in scope.spans:
                yield reject or partial(span_of, service, row)


_REQUESTS: dict[OtlpSignal, type[Message]] = {
    OtlpSignal.METRICS: ExportMetricsServiceRequest,
    OtlpSignal.LOGS: ExportLogsServiceRequest,
    OtlpSignal.TRACES: ExportTraceServiceRequest,
}
_RESPONSES: dict[OtlpSignal, tuple[type[Message], str]] = {
    OtlpSignal.METRICS: (ExportMetricsServiceResponse, "rejectedDataPoints"),
    OtlpSignal.LOGS: (ExportLogsServiceResponse, "rejectedLogRecords"),
    OtlpSignal.TRACES: (ExportTraceServiceResponse, "rejectedSpans"),
}


def _descriptor_of(signal: OtlpSignal) -> Descriptor:
    # The descriptor's class depends on how the protobuf library was built.
    return cast("Descriptor", _REQUESTS[signal].DESCRIPTOR)


_WALKS: dict[OtlpSignal, Callable[..., Iterator[Step]]] = {
    OtlpSignal.METRICS: _metrics,
    OtlpSignal.LOGS: _logs,
    OtlpSignal.TRACES: _traces,
}
