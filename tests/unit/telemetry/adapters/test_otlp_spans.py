"""Call details read from real SDK spans, under both the old and the new semantic conventions."""

import pytest
from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind as SdkKind
from opentelemetry.trace import StatusCode

from engine.observe.telemetry.adapters import otlp
from engine.observe.telemetry.records import SpanKind, TraceSpan

Attributes = dict[str, str | int]


def sent(
    attributes: Attributes,
    kind: SdkKind = SdkKind.CLIENT,
    *,
    error: bool = False,
    thrown: str | None = None,
) -> TraceSpan:
    """Return a span with ``attributes``, created and encoded by the SDK and parsed by the OTLP receiver."""
    exporter = InMemorySpanExporter()
    provider = TracerProvider(resource=Resource({"service.name": "orders"}))
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    with provider.get_tracer("test").start_as_current_span("call", kind=kind) as span:
        span.set_attributes(attributes)
        if error:
            span.set_status(StatusCode.ERROR, thrown)
    body = encode_spans(exporter.get_finished_spans()).SerializeToString()
    (record,) = otlp.read(otlp.OtlpSignal.TRACES, body, json=False).records
    assert isinstance(record, TraceSpan)
    return record


@pytest.mark.parametrize(
    ("attributes", "peer", "names"),
    [
        ({"server.address": "payments", "server.port": 8080}, "payments:8080", ()),
        ({"net.peer.name": "payments", "net.peer.port": 8080}, "payments:8080", ()),
        ({"http.url": f"http://{'user:secret'}@payments:8080/pay?card=1"}, "payments:8080", ()),
        ({"url.full": "https://payments.shop/pay"}, "payments.shop", ()),
        (
            # Node's HTTP instrumentation with the old conventions.
            {
                "http.url": "http://localhost:5001/pay",
                "http.host": "localhost:5001",
                "net.peer.name": "localhost",
                "net.peer.ip": "127.0.0.1",
                "net.peer.port": 5001,
            },
            "localhost:5001",
            ("127.0.0.1",),
        ),
        (
            {"db.system": "postgresql", "server.address": "10.0.0.7", "server.port": 5432},
            "10.0.0.7:5432",
            ("postgresql",),
        ),
        (
            {"rpc.service": "shop.v1.Payments", "peer.service": "payments-api"},
            "",
            ("payments-api", "Payments"),
        ),
        (
            # The conventions since 1.39.
            {"rpc.method": "shop.v1.Payments/Pay", "service.peer.name": "payments-api"},
            "",
            ("payments-api", "Payments"),
        ),
        (
            # The address of the service registry is not the callee.
            {"server.address": "zookeeper://10.0.0.9:2181/com.shop.Payments:1.0.0:blue"},
            "",
            ("Payments",),
        ),
        ({"http.url": "http://[broken"}, "", ()),
        ({"server.address": "::1", "server.port": 80}, "::1:80", ()),
    ],
)
def test_a_client_span_identifies_its_callee(
    attributes: Attributes, peer: str, names: tuple[str, ...]
) -> None:
    span = sent(attributes)

    assert (span.kind, span.peer, span.peer_names) == (SpanKind.CLIENT, peer, names)


@pytest.mark.parametrize(
    ("attributes", "failed"),
    [
        ({"http.response.status_code": 404, "error.type": "404"}, False),
        ({"http.status_code": 502}, True),
        ({"rpc.grpc.status_code": 0}, False),
        ({"rpc.grpc.status_code": 14}, True),
        ({"error.type": "ConnectionRefusedError"}, True),
        ({"rpc.system.name": "jsonrpc", "rpc.response.status_code": "-32603"}, True),
        ({"http.status_code": 0}, None),
        ({"status": "500"}, None),
    ],
)
def test_a_client_span_gives_the_outcome_of_its_call(
    attributes: Attributes, failed: bool | None
) -> None:
    span = sent(attributes, error=True)

    assert (span.failed, span.error) == (failed, True)


def test_a_server_spans_own_address_is_not_a_peer() -> None:
    span = sent({"server.address": "orders", "http.response.status_code": 200}, SdkKind.SERVER)

    assert (span.kind, span.peer, span.failed) == (SpanKind.SERVER, "", False)


@pytest.mark.parametrize(
    ("thrown", "error"),
    [
        ("CancelledError: ", False),
        ("Get http://payments/charge: context canceled", False),
        ("UniqueViolation: duplicate key value violates unique constraint", False),
        ("ERROR: null value in column violates not-null constraint (SQLSTATE 23502)", False),
        ("OperationalError: server closed the connection", True),
        ("The user aborted a request.", False),
        ("The request was canceled due to the configured HttpClient.Timeout elapsing.", True),
        ("cannot cancel the order: no answer", True),
        ("", True),
    ],
)
def test_a_cancelled_call_or_a_rejected_row_does_not_count_against_the_callee(
    thrown: str, error: bool
) -> None:
    """Many libraries report the error only in the span status."""
    assert sent({}, error=True, thrown=thrown).error is error
