"""The ingest endpoints accept data from real OpenTelemetry exporters and reject everything else."""

import asyncio
import gzip
import io
import zlib
from collections.abc import AsyncGenerator
from typing import TYPE_CHECKING

import aiohttp
import pytest
import pytest_asyncio
from google.rpc import status_pb2
from opentelemetry.exporter.otlp.proto.http import Compression
from opentelemetry.exporter.otlp.proto.http.log_exporter import OTLPLogExporter
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from structlog.testing import capture_logs

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.net.access import ListenConfig
from engine.observe.telemetry.adapters import listener, otlp
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.listener import IngestServer, serve_ingest
from engine.observe.telemetry.records import Batch, LogRecord, MetricPoint, TraceSpan
from engine.observe.telemetry.service_names import ServiceNames
from tests.until import until

if TYPE_CHECKING:
    from opentelemetry.logs import LogRecord as SdkLog

TOKEN = "t" * 43
ME = Resource.create({"service.name": "orders"})


class Open:
    """Ingest endpoints on a free port, with what a client needs to connect."""

    def __init__(self, intake: Intake, ingest_server: IngestServer, port: int) -> None:
        self.intake = intake
        self.server = ingest_server
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self.headers = {"Authorization": f"Bearer {TOKEN}"}

    async def post(self, path: str, body: bytes, **headers: str) -> tuple[int, str]:
        """Send one request and return its status and text. The token is sent unless ``headers`` override it."""
        typed = {"Content-Type": "application/json", **self.headers, **headers}
        async with (
            aiohttp.ClientSession() as session,
            session.post(self.url + path, data=io.BytesIO(body), headers=typed) as response,
        ):
            return response.status, await response.text()


@pytest_asyncio.fixture
async def opened() -> AsyncGenerator[Open]:
    intake = Intake(limit=100)
    async with serve_ingest(intake, TOKEN, ListenConfig(), SystemClock()) as (ingest_server, port):
        yield Open(intake, ingest_server, port)


@pytest.mark.parametrize(
    "compression", [Compression.Gzip, Compression.Deflate, Compression.NoCompression]
)
async def test_spans_of_the_real_sdk_arrive(opened: Open, compression: Compression) -> None:
    def work() -> None:
        provider = TracerProvider(resource=ME)
        exporter = OTLPSpanExporter(
            f"{opened.url}/v1/traces", headers=opened.headers, compression=compression
        )
        provider.add_span_processor(BatchSpanProcessor(exporter))
        tracer = provider.get_tracer("test")
        with tracer.start_as_current_span("outer"), tracer.start_as_current_span("inner"):
            pass
        provider.shutdown()

    await asyncio.to_thread(work)
    inner, outer = (record for record in opened.intake.take() if isinstance(record, TraceSpan))
    assert (inner.name, outer.name, inner.service) == ("inner", "outer", "orders")
    assert (inner.trace_id, inner.parent_id) == (outer.trace_id, outer.span_id)
    assert outer.duration_ms >= inner.duration_ms > 0


async def test_metrics_of_the_real_sdk_arrive(opened: Open) -> None:
    def work() -> None:
        exporter = OTLPMetricExporter(f"{opened.url}/v1/metrics", headers=opened.headers)
        reader = PeriodicExportingMetricReader(exporter, export_interval_millis=60_000)
        provider = MeterProvider([reader], resource=ME)
        meter = provider.get_meter("test")
        meter.create_counter("orders").add(3, {"route": "/checkout"})
        meter.create_histogram("latency").record(0.2)
        provider.shutdown()

    await asyncio.to_thread(work)
    found = {p.metric: p.value for p in opened.intake.take() if isinstance(p, MetricPoint)}
    assert found['orders{route="/checkout"}'] == 3
    assert found["latency_count"] == 1
    assert found['latency_bucket{le="+Inf"}'] == 1


async def test_logs_of_the_real_sdk_arrive(opened: Open) -> None:
    def work() -> None:
        from opentelemetry.logs import LogRecord as SdkRecord
        from opentelemetry.logs import SeverityNumber

        provider = LoggerProvider(resource=ME)
        exporter = OTLPLogExporter(f"{opened.url}/v1/logs", headers=opened.headers)
        provider.add_log_record_processor(BatchLogRecordProcessor(exporter))
        sdk_record: SdkLog = SdkRecord(
            timestamp=1_700_000_000_000_000_000,
            severity_number=SeverityNumber.WARN,
            body="slow answer",
        )
        provider.get_logger("test").emit(sdk_record)
        provider.shutdown()

    await asyncio.to_thread(work)
    (record,) = opened.intake.take()
    assert isinstance(record, LogRecord)
    assert (record.service, record.severity, record.body) == ("orders", "warning", "slow answer")


async def test_a_full_intake_rejects_the_request_and_nothing_is_counted_twice(
    opened: Open,
) -> None:
    opened.intake.offer(Batch(tuple(MetricPoint(1.0, "a", "m", 1.0) for _ in range(100))))
    body = b'{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"a"}}]},"scopeMetrics":[{"metrics":[{"name":"m","gauge":{"dataPoints":[{"timeUnixNano":"1700000000000000000","asInt":"1"}]}}]}]}]}'
    status, _ = await opened.post("/v1/metrics", body)
    assert (status, opened.intake.refused, len(opened.intake)) == (503, 1, 100)
    opened.intake.take()
    status, text = await opened.post("/v1/metrics", body)
    assert (status, text, len(opened.intake)) == (200, "{}", 1)


TURNED_AWAY: dict[str, tuple[str, bytes, dict[str, str], int]] = {
    "wrong token": ("/v1/traces", b"{}", {"Authorization": "Bearer wrong"}, 401),
    "another scheme": ("/v1/traces", b"{}", {"Authorization": f"Basic {TOKEN}"}, 401),
    "another host": ("/v1/traces", b"{}", {"Host": "evil.example"}, 403),
    "no such door": ("/v1/profiles", b"{}", {}, 404),
    "a form unknown": ("/v1/traces", b"{}", {"Content-Type": "text/plain"}, 415),
    "a packing unknown": ("/v1/traces", b"{}", {"Content-Encoding": "br"}, 415),
    "does not match its Content-Encoding": (
        "/v1/traces",
        b"no gzip",
        {"Content-Encoding": "gzip"},
        400,
    ),
    "cut": ("/v1/traces", gzip.compress(b"{}" * 99)[:-9], {"Content-Encoding": "gzip"}, 400),
    "a bomb": ("/v1/traces", zlib.compress(bytes(64 << 20)), {"Content-Encoding": "deflate"}, 413),
    "giant": ("/v1/traces", bytes(listener.MAX_BODY_BYTES + 1), {}, 413),
    "no request": ("/v1/traces", b"[]", {}, 400),
    "no message": ("/alertmanager", b"{}", {}, 400),
}


@pytest.mark.parametrize(
    ("path", "body", "headers", "status"), TURNED_AWAY.values(), ids=TURNED_AWAY
)
async def test_invalid_requests_are_rejected(
    opened: Open, path: str, body: bytes, headers: dict[str, str], status: int
) -> None:
    assert (await opened.post(path, body, **headers))[0] == status
    assert (opened.server.turned_away, len(opened.intake)) == (1, 0)


async def test_an_error_response_uses_the_encoding_of_the_request(opened: Open) -> None:
    typed = {"Content-Type": "application/x-protobuf", **opened.headers}
    async with aiohttp.ClientSession(opened.url) as session:
        for body, why in ((b"\xff" * 9, "OTLP traces"), (b"\n" * 500, "OTLP traces")):
            async with session.post("/v1/traces", data=body, headers=typed) as response:
                assert (response.status, response.content_type) == (400, "application/x-protobuf")
                status = status_pb2.Status.FromString(await response.read())
                assert status.message.startswith(why)


@pytest.mark.parametrize("why", ["", "no", "n" * 127, "n" * 128, "für" * 9_000])
def test_an_error_status_can_hold_a_message_of_any_length(why: str) -> None:
    assert status_pb2.Status.FromString(otlp.encode_error(why)).message == why


@pytest.mark.usefixtures("fast_time")
async def test_a_slow_sender_is_asked_to_retry(
    opened: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listener, "READ_S", 0.2)
    reader, writer = await asyncio.open_connection("127.0.0.1", opened.port)
    head = f"POST /v1/logs HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer {TOKEN}\r\n"
    writer.write(f"{head}Content-Type: application/json\r\nContent-Length: 99\r\n\r\n{{".encode())

    answer = (await reader.read()).decode()

    writer.close()
    assert answer.startswith("HTTP/1.1 503 ")
    assert "Retry-After: 1" in answer
    assert "Connection: close" in answer


@pytest.mark.usefixtures("fast_time")
async def test_clients_that_never_finish_do_not_affect_others(
    opened: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listener, "IDLE_S", 0.2)
    slow = [
        await asyncio.open_connection("127.0.0.1", opened.port)
        for _ in range(listener.MAX_CONNECTIONS - 1)
    ]
    for _, writer in slow:
        writer.write(b"POST /v1/traces HTTP/1.1\r\nHost: loc")
    assert (await opened.post("/v1/traces", b"{}"))[0] == 200
    # Each slow client is disconnected and sees the end of its stream.
    for reader, writer in slow:
        async with asyncio.timeout(10):
            with pytest.raises((ConnectionResetError, asyncio.IncompleteReadError)):
                await reader.readexactly(1)
        writer.close()
    await until(lambda: opened.server.connections == 0)


async def test_one_connection_too_many_is_closed_and_counted(opened: Open) -> None:
    held = [
        await asyncio.open_connection("127.0.0.1", opened.port)
        for _ in range(listener.MAX_CONNECTIONS + 5)
    ]
    await until(lambda: opened.server.connections_refused == 5)
    for _, writer in held:
        writer.close()


async def test_no_endpoint_opens_beyond_loopback_without_tls() -> None:
    with pytest.raises(Malformed, match="TLS is required"):
        async with serve_ingest(Intake(), TOKEN, ListenConfig(host="0.0.0.0"), SystemClock()):
            pass


async def test_a_sender_is_notified_of_data_for_unknown_services() -> None:
    intake, names = Intake(), ServiceNames(["payments"])
    alert = b'{"status":"firing","startsAt":"2026-01-01T00:00:00Z","labels":{"alertname":"Slow","service":"orders"}}'
    row = b'{"timeUnixNano":"1700000000000000000","body":{"stringValue":"disk is full"}}'
    who = b'{"attributes":[{"key":"service.name","value":{"stringValue":"orders"}}]}'
    lines = (
        b'{"resourceLogs":[{"resource":' + who + b',"scopeLogs":[{"logRecords":[' + row + b"]}]}]}"
    )
    async with serve_ingest(intake, TOKEN, ListenConfig(), SystemClock(), names) as (
        ingest_server,
        port,
    ):
        opened = Open(intake, ingest_server, port)
        with capture_logs() as logged:
            answers = [
                await opened.post("/alertmanager", b'{"version":"4","alerts":[' + alert + b"]}"),
                await opened.post("/v1/logs", lines),
                await opened.post("/v1/logs", lines),
            ]

    assert (len(intake), intake.rejected) == (0, 3)
    for status, text in answers:
        assert status == 200
        assert "orders" in text
        assert "payments" in text
    assert [line["endpoint"] for line in logged] == ["/alertmanager", "/v1/logs"], (
        "each reason once"
    )
