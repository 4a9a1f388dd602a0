"""In a fleet without proxies, ingested telemetry reaches the window, the telemetry buffer and diagnosis."""

from collections.abc import Sequence
from pathlib import Path

from structlog.testing import capture_logs

from engine.config.loader import EngineSettings, MetricLimitConfig
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.types import ServiceName, SignalKind
from engine.observe.fleet.manifest import (
    CallSpec,
    Manifest,
    ServiceSpec,
    Slo,
)
from engine.observe.telemetry import recording
from engine.observe.telemetry.buffer import TelemetryBuffer, buffer_time_range
from engine.observe.telemetry.history import History
from engine.observe.telemetry.recorder import export_recording
from engine.observe.telemetry.records import (
    AlertRecord,
    LogRecord,
    MetricKind,
    MetricPoint,
    Record,
    SpanKind,
    TraceSpan,
)
from engine.observe.telemetry.samples import (
    AlertObservation,
    LinkObservation,
    LogObservation,
    Observation,
    UsageObservation,
)
from engine.server.telemetry.live_telemetry import LiveTelemetrySources

AT_MS = 1_800_000_000_000
AT = AT_MS / 1_000
FLEET = Manifest(
    "tiny",
    Slo("web", 990, 1_000, 5_000),
    tuple(ServiceSpec(ServiceName(name), "http", "1") for name in ("web", "order-service")),
    (CallSpec("web", ServiceName("order-service")),),
)
LIMIT = MetricLimitConfig("OrderService", "queue", SignalKind.QUEUE, 100.0)
CALL = TraceSpan(
    AT, "web", "GET", "t", "1", "", 5.0, True, "", SpanKind.CLIENT, "a:80", ("OrderService",), False
)


class RecordedSources:
    """A process's telemetry sources, and everything that they emit."""

    def __init__(self, directory: Path, manifest: Manifest | None = FLEET) -> None:
        self.seen: list[Observation] = []
        self.kept: list[MetricPoint | LogRecord | TraceSpan] = []
        self.remembered: list[MetricPoint | TraceSpan] = []
        settings = EngineSettings("fleet.toml", limit=(LIMIT,))
        self.sources = LiveTelemetrySources(
            settings,
            DataPaths(directory),
            0,
            "agent",
            self.seen.append,
            SystemClock(),
            self._keep,
            manifest,
            self.remembered.append,
        )

    def _keep(self, records: Sequence[MetricPoint | LogRecord | TraceSpan], now_ms: int) -> None:
        assert now_ms >= AT_MS
        self.kept += records

    def ingest(self, *records: Record) -> None:
        self.sources.ingest(records, AT_MS)
        for second in range(1, 10):
            self.sources.ingest([], AT_MS + 1_000 * second)


def test_services_are_known_by_any_spelling_of_their_names(tmp_path: Path) -> None:
    sources = RecordedSources(tmp_path)

    sources.ingest(
        MetricPoint(AT, "OrderService", "queue", 50.0),
        AlertRecord(AT, "order_service", "Slow", True, "1"),
        LogRecord(AT, "ORDER-SERVICE", "error", "disk is full"),
        CALL,
    )

    named = [
        s
        for s in sources.seen
        if isinstance(s, UsageObservation | AlertObservation | LogObservation)
    ]
    assert [seen.service for seen in named] == ["order-service"] * 3
    links = [seen for seen in sources.seen if isinstance(seen, LinkObservation)]
    assert {(s.caller, s.callee, s.requests, s.errors) for s in links} == {
        ("web", "order-service", 1, 0)
    }


def test_errors_forwarded_by_a_proxy_are_attributed_to_its_upstream(tmp_path: Path) -> None:
    sources = RecordedSources(tmp_path)
    forwarded = 'FastCGI sent in stderr: "PHP message: PHP Fatal error: no disk" while reading'

    sources.ingest(
        LogRecord(AT, "web", "error", forwarded), LogRecord(AT, "web", "error", "my own")
    )

    templates = {(it.service, it.template) for it in sources.seen if isinstance(it, LogObservation)}
    assert templates == {("order-service", "PHP Fatal error: no disk"), ("web", "my own")}


def test_a_stack_trace_forwarded_by_a_proxy_is_attributed_entirely_to_its_upstream(
    tmp_path: Path,
) -> None:
    sources = RecordedSources(tmp_path)
    lines = (
        'FastCGI sent in stderr: "PHP message: PHP Fatal error: no options',
        "Stack trace:",
        "#0 {main}",
        'thrown in options.php" while reading response header from upstream',
        "my own",
    )

    sources.ingest(*(LogRecord(AT, "web", "error", it) for it in lines))

    own = [
        it.template for it in sources.seen if isinstance(it, LogObservation) and it.service == "web"
    ]
    assert own == ["my own"]


def test_a_truncated_forwarded_message_does_not_swallow_the_proxys_own_lines(
    tmp_path: Path,
) -> None:
    sources = RecordedSources(tmp_path)
    cut_off = 'FastCGI sent in stderr: "PHP message: ' + "no options " * 180
    own = "connect() failed (111: Connection refused) while connecting to upstream"

    sources.ingest(LogRecord(AT, "web", "error", cut_off), LogRecord(AT, "web", "error", own))

    assert "web" in {it.service for it in sources.seen if isinstance(it, LogObservation)}


def test_an_alert_that_has_ended_does_not_begin_again(tmp_path: Path) -> None:
    sources = RecordedSources(tmp_path)
    sources.ingest(AlertRecord(AT, "web", "Slow", False, "1"))
    sources.ingest(AlertRecord(AT - 60, "web", "Slow", True, "1"))

    assert sources.seen == [
        AlertObservation(AT_MS, "web", "1", firing=False, received_ms=AT_MS, name="Slow")
    ]


def test_telemetry_of_an_unknown_service_is_reported_once(
    tmp_path: Path,
) -> None:
    sources = RecordedSources(tmp_path)
    with capture_logs() as logs:
        sources.ingest(MetricPoint(AT, "basket", "cpu", 1.0), MetricPoint(AT, "WEB", "cpu", 1.0))
        sources.ingest(MetricPoint(AT, "basket", "cpu", 1.0))

    assert [line["named"] for line in logs] == [["basket"]]
    assert logs[0]["manifest"] == "web, order-service"


def test_diagnosis_remembers_metrics_and_spans_of_the_fleet_alone(tmp_path: Path) -> None:
    sources = RecordedSources(tmp_path)
    sources.ingest(
        MetricPoint(AT, "web", "cpu", 1.0),
        MetricPoint(AT, "web", "served", 1.0, MetricKind.COUNTER, "replica"),
        MetricPoint(AT, "web", "increase", 1.0, MetricKind.DELTA),
        MetricPoint(AT, "stranger", "cpu", 1.0),
        CALL,
    )

    history = History(["web", "order-service"])
    for record in sources.remembered:
        history.add(record)

    assert set(history.series) == {("web", "cpu"), ("web", "served"), ("web", "increase")}
    assert history.spans_from_s == CALL.end_s
    assert len(sources.kept) == 5


def test_without_a_manifest_service_names_are_left_unchanged(tmp_path: Path) -> None:
    sources = RecordedSources(tmp_path, manifest=None)
    sources.ingest(MetricPoint(AT, "OrderService", "queue", 50.0), CALL)

    assert sources.seen == [UsageObservation(AT_MS, "OrderService", SignalKind.QUEUE, 0.5)]
    assert sources.remembered == []


def test_a_recording_keeps_long_series_names_and_all_span_fields(tmp_path: Path) -> None:
    series = 'http.client.request.duration_bucket{le="0.005",server.address="' + "a" * 800 + '"}'
    telemetry_buffer = TelemetryBuffer(tmp_path / "tape")
    telemetry_buffer.take([MetricPoint(AT, "web", series, 1.0, MetricKind.COUNTER), CALL], AT_MS)
    telemetry_buffer.close()

    found = export_recording(
        tmp_path / "tape", FLEET, *buffer_time_range(tmp_path / "tape"), tmp_path / "cut"
    )

    point, span = recording.read(found.directory).points()
    assert isinstance(point, MetricPoint)
    assert (point.metric, span) == (series, CALL)
