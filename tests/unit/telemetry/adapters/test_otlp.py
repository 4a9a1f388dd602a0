"""OTLP requests become records. A damaged request is one error, and bad records do not affect good ones."""

import base64

import msgspec
import pytest
from google.protobuf import json_format
from hypothesis import given
from hypothesis import strategies as st
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import (
    ExportMetricsServiceRequest,
    ExportMetricsServiceResponse,
)
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
    ExportTraceServiceResponse,
)
from opentelemetry.proto.metrics.v1.metrics_pb2 import Metric
from opentelemetry.proto.resource.v1.resource_pb2 import Resource

from engine.core.codec import Malformed
from engine.observe.telemetry.adapters import otlp
from engine.observe.telemetry.adapters.otlp import OtlpSignal
from engine.observe.telemetry.logs import TemplateCounter
from engine.observe.telemetry.records import Batch, LogRecord, MetricKind, MetricPoint, TraceSpan
from engine.observe.telemetry.source_register import SourceRegister

AT_NS = 1_700_000_000_000_000_000
AT = 1_700_000_000.0
TRACE = bytes(range(16))
SPAN = bytes(range(8))


def _resource(service: str) -> Resource:
    resource = Resource()
    pair = resource.attributes.add(key="service.name")
    pair.value.string_value = service
    return resource


def _metrics(*metrics: Metric, service: str = "orders") -> bytes:
    request = ExportMetricsServiceRequest()
    request.resource_metrics.add(resource=_resource(service)).scope_metrics.add(metrics=metrics)
    return request.SerializeToString()


def _spans(service: str = "orders", count: int = 1) -> ExportTraceServiceRequest:
    request = ExportTraceServiceRequest()
    scope = request.resource_spans.add(resource=_resource(service)).scope_spans.add()
    for _ in range(count):
        span = scope.spans.add(trace_id=TRACE, span_id=SPAN, name="POST /orders")
        span.start_time_unix_nano = AT_NS
        span.end_time_unix_nano = AT_NS + 12_500_000
        span.status.code = span.status.STATUS_CODE_ERROR
    return request


def test_a_gauge_is_a_point_and_its_attributes_are_part_of_its_name() -> None:
    metric = Metric(name="queue.length")
    row = metric.gauge.data_points.add(time_unix_nano=AT_NS, as_int=7)
    row.attributes.add(key="queue").value.string_value = 'mail "out"'
    batch = otlp.read(OtlpSignal.METRICS, _metrics(metric), json=False)
    assert batch == Batch((MetricPoint(AT, "orders", "queue.length{queue=\"mail 'out'\"}", 7.0),))


@pytest.mark.parametrize(
    ("temporality", "monotonic", "kind"),
    [(2, True, MetricKind.COUNTER), (1, True, MetricKind.DELTA), (2, False, MetricKind.GAUGE)],
)
def test_a_sum_is_counted_according_to_its_temporality(
    temporality: int, monotonic: bool, kind: MetricKind
) -> None:
    metric = Metric(name="requests")
    metric.sum.aggregation_temporality = temporality  # type: ignore[assignment]
    metric.sum.is_monotonic = monotonic
    metric.sum.data_points.add(time_unix_nano=AT_NS, as_double=3.0)
    batch = otlp.read(OtlpSignal.METRICS, _metrics(metric), json=False)
    assert batch.records == (MetricPoint(AT, "orders", "requests", 3.0, kind),)


def test_a_histogram_becomes_prometheus_style_series() -> None:
    metric = Metric(name="latency")
    metric.histogram.aggregation_temporality = 2  # type: ignore[assignment]
    metric.histogram.data_points.add(
        time_unix_nano=AT_NS, count=6, sum=9.5, bucket_counts=[1, 2, 3], explicit_bounds=[0.5, 1]
    )
    batch = otlp.read(OtlpSignal.METRICS, _metrics(metric), json=False)
    found = {p.metric: p.value for p in batch.records if isinstance(p, MetricPoint)}
    assert found == {
        "latency_count": 6.0,
        "latency_sum": 9.5,
        'latency_bucket{le="0.5"}': 1.0,
        'latency_bucket{le="1"}': 3.0,
        'latency_bucket{le="+Inf"}': 6.0,
    }


def test_a_log_record_keeps_severity_exception_and_trace() -> None:
    request = ExportLogsServiceRequest()
    scope = request.resource_logs.add(resource=_resource("orders")).scope_logs.add()
    row = scope.log_records.add(time_unix_nano=AT_NS, severity_number=17, trace_id=TRACE)
    row.body.string_value = "payment failed"
    row.attributes.add(key="exception.type").value.string_value = "TimeoutError"
    batch = otlp.read(OtlpSignal.LOGS, request.SerializeToString(), json=False)
    wanted = LogRecord(AT, "orders", "error", "payment failed [TimeoutError]", TRACE.hex())
    assert batch.records == (wanted,)


def test_a_span_is_the_same_in_both_forms_with_hexadecimal_ids_in_json() -> None:
    request = _spans()
    by_protobuf = otlp.read(OtlpSignal.TRACES, request.SerializeToString(), json=False)
    text = json_format.MessageToJson(request)
    for identity in (TRACE, SPAN):
        text = text.replace(base64.b64encode(identity).decode(), identity.hex().upper())
    assert otlp.read(OtlpSignal.TRACES, text.encode(), json=True) == by_protobuf
    wanted = TraceSpan(AT, "orders", "POST /orders", TRACE.hex(), SPAN.hex(), "", 12.5, True)
    assert by_protobuf.records == (wanted,)


def test_unknown_json_fields_are_ignored() -> None:
    body = b'{"resourceSpans": [], "resourceThoughts": [{"traceId": "00"}]}'
    assert otlp.read(OtlpSignal.TRACES, body, json=True) == Batch(())


def test_unusable_records_are_counted_and_reported_to_the_sender() -> None:
    request = _spans("orders", 2)
    request.resource_spans[0].scope_spans[0].spans[0].trace_id = b"short"
    batch = otlp.read(OtlpSignal.TRACES, request.SerializeToString(), json=False)
    assert (len(batch.records), batch.rejected) == (1, 1)
    response = ExportTraceServiceResponse.FromString(
        otlp.encode_response(OtlpSignal.TRACES, batch, json=False)
    )
    assert response.partial_success.rejected_spans == 1
    assert "16 bytes" in response.partial_success.error_message


def test_a_full_success_has_no_partial_success_field() -> None:
    body = otlp.encode_response(OtlpSignal.METRICS, Batch(()), json=False)
    assert not ExportMetricsServiceResponse.FromString(body).HasField("partial_success")
    assert msgspec.json.decode(otlp.encode_response(OtlpSignal.LOGS, Batch(()), json=True)) == {}


@pytest.mark.parametrize("service", ["", "unknown_service:python", "x" * 300])
def test_a_resource_without_a_service_name_is_rejected(service: str) -> None:
    batch = otlp.read(OtlpSignal.TRACES, _spans(service).SerializeToString(), json=False)
    assert (batch.records, batch.rejected) == ((), 1)


@pytest.mark.parametrize(
    "body",
    [
        b"[]",
        b"{",
        b"\xff",
        b'{"resourceSpans": 3}',
        b"[" * 100_000,
        b'{"a":' * 40 + b"1" + b"}" * 40,
    ],
)
def test_a_damaged_json_request_is_one_error(body: bytes) -> None:
    with pytest.raises(Malformed, match="OTLP"):
        otlp.read(OtlpSignal.TRACES, body, json=True)


def test_an_id_that_is_not_hexadecimal_is_named() -> None:
    body = b'{"resourceSpans": [{"scopeSpans": [{"spans": [{"traceId": "not hex"}]}]}]}'
    with pytest.raises(Malformed, match="'not hex' is not hexadecimal"):
        otlp.read(OtlpSignal.TRACES, body, json=True)


@given(body=st.binary(max_size=200), signal=st.sampled_from(OtlpSignal), json=st.booleans())
def test_arbitrary_bytes_are_parsed_or_rejected(
    body: bytes, signal: OtlpSignal, json: bool
) -> None:
    try:
        batch = otlp.read(signal, body, json=json)
    except Malformed:
        return
    assert isinstance(batch, Batch)


@given(cut=st.integers(0, 400), flip=st.integers(0, 7))
def test_a_request_that_was_damaged_on_the_way_is_read_or_refused(cut: int, flip: int) -> None:
    body = bytearray(_spans(count=5).SerializeToString())
    body[cut % len(body)] ^= 1 << flip
    try:
        otlp.read(OtlpSignal.TRACES, bytes(body), json=False)
    except Malformed as error:
        assert "OTLP traces" in str(error)  # noqa: PT017 - either outcome is right


def test_a_bucket_of_an_http_client_is_taken_with_all_its_attributes() -> None:
    metric = Metric(name="http.client.request.duration", unit="s")
    metric.histogram.aggregation_temporality = 2  # type: ignore[assignment]
    row = metric.histogram.data_points.add(
        time_unix_nano=AT_NS, count=1, sum=0.2, bucket_counts=[1, 0], explicit_bounds=[0.005]
    )
    attributes = {
        "http.request.method": "GET",
        "http.response.status_code": "200",
        "network.protocol.version": "1.1",
        "server.address": "payments.shop.svc.cluster.local",
        "server.port": "8080",
    }
    for key, value in attributes.items():
        row.attributes.add(key=key).value.string_value = value

    batch = otlp.read(OtlpSignal.METRICS, _metrics(metric), json=False)

    assert (len(batch.records), batch.rejected) == (4, 0)


def test_a_histogram_without_a_value_is_a_gap_and_no_0() -> None:
    metric = Metric(name="latency")
    metric.histogram.aggregation_temporality = 2  # type: ignore[assignment]
    metric.histogram.data_points.add(time_unix_nano=AT_NS, flags=1)
    batch = otlp.read(OtlpSignal.METRICS, _metrics(metric), json=False)
    assert (batch.records, batch.rejected) == ((), 0)


def test_replicas_are_distinguished_by_their_resources() -> None:
    request = ExportMetricsServiceRequest()
    for replica in ("a", "b", "b"):
        resource = _resource("orders")
        resource.attributes.add(key="service.instance.id").value.string_value = replica
        metric = Metric(name="queue")
        metric.gauge.data_points.add(time_unix_nano=AT_NS, as_int=1)
        request.resource_metrics.add(resource=resource).scope_metrics.add(metrics=[metric])
    points = otlp.read(OtlpSignal.METRICS, request.SerializeToString(), json=False).records
    one, two, same = (point.source for point in points if isinstance(point, MetricPoint))
    assert one != two == same


def test_a_log_records_level_and_body_are_read_from_any_of_their_fields() -> None:
    request = ExportLogsServiceRequest()
    rows = request.resource_logs.add(resource=_resource("orders")).scope_logs.add().log_records
    by_text = rows.add(time_unix_nano=AT_NS, severity_text="ERROR")
    by_text.body.string_value = "disk is full"
    journal = rows.add(time_unix_nano=AT_NS, severity_number=17).body.kvlist_value
    journal.values.add(key="PRIORITY").value.string_value = "3"
    journal.values.add(key="MESSAGE").value.string_value = "disk is full"
    listed = rows.add(time_unix_nano=AT_NS, severity_number=17).body.array_value
    listed.values.add(string_value="disk")
    listed.values.add(string_value="is full")
    rows.add(time_unix_nano=AT_NS, severity_number=17, event_name="disk is full")
    batch = otlp.read(OtlpSignal.LOGS, request.SerializeToString(), json=False)
    assert batch.records == (LogRecord(AT, "orders", "error", "disk is full"),) * 4


@pytest.mark.parametrize(
    ("body", "attributes", "severity", "expected"),
    [
        ("db gone", {"level": "error"}, "error", "db gone"),
        ("db gone", {"log.level": "WARN"}, "warning", "db gone"),
        ("db gone", {"record": {"level": {"name": "ERROR"}}}, "error", "db gone"),
        ({"msg": "db gone", "level": "error"}, {}, "error", "db gone"),
        (
            {"record": {"message": "db gone", "level": {"name": "CRITICAL"}}},
            *({}, "critical", "db gone"),
        ),
        ({"MESSAGE": "db gone", "PRIORITY": "3"}, {}, "error", "db gone"),
        ('{"level":"error","msg":"db gone"}', {"log.file.name": "a"}, "error", "db gone"),
        ("ERROR db gone", {}, "error", "db gone"),
        ("db gone", {"exception.type": "OSError"}, "error", "db gone [OSError]"),
        ("order 7 taken", {}, "info", "order 7 taken"),
    ],
)
@pytest.mark.parametrize("text", ["", "stderr", "UNSPECIFIED"])
def test_a_level_is_read_wherever_a_collector_leaves_it(
    body: str | dict, attributes: dict, severity: str, expected: str, text: str
) -> None:
    row = {"timeUnixNano": str(AT_NS), "severityText": text, "body": _any(body)}
    (record,) = _logged(row, attributes)

    assert (record.severity, record.body) == (severity, expected)


@pytest.mark.parametrize(
    ("attributes", "expected"),
    [
        (
            {
                "exception.type": "OSError",
                "exception.message": "[Errno 28] No space left on device",
            },
            "not saved [OSError: [Errno 28] No space left on device]",
        ),
        ({"exception.type": "OSError", "exception.message": "not saved"}, "not saved [OSError]"),
        ({"error": "No space left on device"}, "not saved [No space left on device]"),
        ({"error": "true"}, "not saved"),
        (
            {"exception": {"type": "OSError", "message": "No space left on device"}},
            "not saved [OSError: No space left on device]",
        ),
        (
            {
                "exception.type": "ReportError",
                "exception.stacktrace": "ReportError: not saved\n\tat a.B.c(B.java:7)\n"
                "Caused by: java.io.IOException: No space left on device\n\t... 7 more",
            },
            "not saved [ReportError; caused by java.io.IOException: No space left on device]",
        ),
        (
            {
                "exception.type": "ReportError",
                "exception.stacktrace": "OSError: No space left on device\n\n"
                "The above exception was the direct cause of the following exception:\n\n"
                "StoreError: cannot write\n\n"
                "The above exception was the direct cause of the following exception:\n\n"
                "ReportError: not saved\n",
            },
            "not saved [ReportError; caused by OSError: No space left on device]",
        ),
    ],
)
def test_a_log_record_keeps_its_exception_message(attributes: dict, expected: str) -> None:
    row = {"timeUnixNano": str(AT_NS), "severityNumber": 17, "body": _any("not saved")}
    (record,) = _logged(row, attributes)
    counter = TemplateCounter()
    counter.add(record.severity, record.body)
    ((_, template),) = counter.take()

    assert record.body == expected
    assert (counter.cause_of(template) == "disk-full") is ("No space" in expected)


def _any(value: str | dict) -> dict:
    """Return ``value`` in its OTLP encoding."""
    if isinstance(value, str):
        return {"stringValue": value}
    return {"kvlistValue": {"values": [{"key": k, "value": _any(it)} for k, it in value.items()]}}


def _logged(row: dict, attributes: dict) -> tuple[LogRecord, ...]:
    row["attributes"] = [{"key": k, "value": _any(it)} for k, it in attributes.items()]
    name = {"attributes": [{"key": "service.name", "value": _any("orders")}]}
    sent = {"resourceLogs": [{"resource": name, "scopeLogs": [{"logRecords": [row]}]}]}
    records = otlp.read(OtlpSignal.LOGS, msgspec.json.encode(sent), json=True).records
    return tuple(it for it in records if isinstance(it, LogRecord))


def test_log_records_without_a_level_are_reported_with_a_fix() -> None:
    request = ExportLogsServiceRequest()
    rows = request.resource_logs.add(resource=_resource("orders")).scope_logs.add().log_records
    for message in ("order 7 taken", "order 8 taken", "order 9 taken", "ERROR disk is full"):
        rows.add(time_unix_nano=AT_NS).body.string_value = message
    batch = otlp.read(OtlpSignal.LOGS, request.SerializeToString(), json=False)
    source = SourceRegister().add("door /v1/logs")

    source.took(batch, 1_000)

    assert batch.unclear == ("order 7 taken", "order 8 taken", "order 9 taken")
    assert source.unread == "3 lines without a level, most of them like “order <number> taken”"
    assert source.setting.startswith("at the sender: give each record a severity")
