"""What comes in by the doors of a fleet without proxies reaches the window, the tape and diagnosis."""

from collections.abc import Sequence
from pathlib import Path

from structlog.testing import capture_logs

from engine.config.loader import Bound, Settings
from engine.consensus.cluster.fleet_manifest import (
    CallSpec,
    Manifest,
    Objective,
    ServiceSpec,
)
from engine.core.clock import SystemClock
from engine.core.paths import RunPaths
from engine.core.types import ServiceName, SignalKind
from engine.server.live_telemetry import Sources
from engine.telemetry import recording
from engine.telemetry.buffer import Tape, reach
from engine.telemetry.history import History
from engine.telemetry.recorder import cut
from engine.telemetry.records import Alert, Kind, LogRecord, Point, Record, Span, SpanKind
from engine.telemetry.samples import AlertSeen, LevelSeen, LinkSeen, LogSeen, Observation

AT_MS = 1_800_000_000_000
AT = AT_MS / 1_000
FLEET = Manifest(
    "tiny",
    Objective("web", 990, 1_000, 5_000),
    tuple(ServiceSpec(ServiceName(name), "http", "1") for name in ("web", "order-service")),
    (CallSpec("web", ServiceName("order-service")),),
)
LIMIT = Bound("OrderService", "queue", SignalKind.QUEUE, 100.0)
CALL = Span(
    AT, "web", "GET", "t", "1", "", 5.0, True, "", SpanKind.CLIENT, "a:80", ("OrderService",), False
)


class Heard:
    """A process' sources, and everything that they hand on."""

    def __init__(self, folder: Path, manifest: Manifest | None = FLEET) -> None:
        self.seen: list[Observation] = []
        self.kept: list[Point | LogRecord | Span] = []
        self.remembered: list[Point | Span] = []
        settings = Settings("fleet.toml", limit=(LIMIT,))
        self.sources = Sources(
            settings,
            RunPaths(folder),
            0,
            "agent",
            self.seen.append,
            SystemClock(),
            self._keep,
            manifest,
            self.remembered.append,
        )

    def _keep(self, records: Sequence[Point | LogRecord | Span], now_ms: int) -> None:
        assert now_ms >= AT_MS
        self.kept += records

    def hear(self, *records: Record) -> None:
        self.sources.hear(records, AT_MS)
        for second in range(1, 10):
            self.sources.hear([], AT_MS + 1_000 * second)


def test_services_are_known_by_any_spelling_of_their_names(tmp_path: Path) -> None:
    heard = Heard(tmp_path)

    heard.hear(
        Point(AT, "OrderService", "queue", 50.0),
        Alert(AT, "order_service", "Slow", True, "1"),
        LogRecord(AT, "ORDER-SERVICE", "error", "disk is full"),
        CALL,
    )

    named = [s for s in heard.seen if isinstance(s, LevelSeen | AlertSeen | LogSeen)]
    assert [seen.service for seen in named] == ["order-service"] * 3
    links = [seen for seen in heard.seen if isinstance(seen, LinkSeen)]
    assert {(s.caller, s.callee, s.requests, s.errors) for s in links} == {
        ("web", "order-service", 1, 0)
    }


def test_what_a_proxy_hands_on_are_the_words_of_whom_it_asks(tmp_path: Path) -> None:
    heard = Heard(tmp_path)
    handed_on = 'FastCGI sent in stderr: "PHP message: PHP Fatal error: no disk" while reading'

    heard.hear(LogRecord(AT, "web", "error", handed_on), LogRecord(AT, "web", "error", "my own"))

    said = {(it.service, it.template) for it in heard.seen if isinstance(it, LogSeen)}
    assert said == {("order-service", "PHP Fatal error: no disk"), ("web", "my own")}


def test_a_stack_trace_that_a_proxy_hands_on_is_all_of_whom_it_asks(tmp_path: Path) -> None:
    heard = Heard(tmp_path)
    lines = (
        'FastCGI sent in stderr: "PHP message: PHP Fatal error: no options',
        "Stack trace:",
        "#0 {main}",
        'thrown in options.php" while reading response header from upstream',
        "my own",
    )

    heard.hear(*(LogRecord(AT, "web", "error", it) for it in lines))

    own = [it.template for it in heard.seen if isinstance(it, LogSeen) and it.service == "web"]
    assert own == ["my own"]


def test_what_a_proxy_cuts_off_does_not_take_its_own_words_along(tmp_path: Path) -> None:
    heard = Heard(tmp_path)
    cut_off = 'FastCGI sent in stderr: "PHP message: ' + "no options " * 180
    own = "connect() failed (111: Connection refused) while connecting to upstream"

    heard.hear(LogRecord(AT, "web", "error", cut_off), LogRecord(AT, "web", "error", own))

    assert "web" in {it.service for it in heard.seen if isinstance(it, LogSeen)}


def test_an_alert_that_has_ended_does_not_begin_again(tmp_path: Path) -> None:
    heard = Heard(tmp_path)
    heard.hear(Alert(AT, "web", "Slow", False, "1"))
    heard.hear(Alert(AT - 60, "web", "Slow", True, "1"))

    assert heard.seen == [AlertSeen(AT_MS, "web", "1", firing=False, heard_ms=AT_MS, name="Slow")]


def test_telemetry_of_a_service_that_the_manifest_does_not_name_is_told_of_once(
    tmp_path: Path,
) -> None:
    heard = Heard(tmp_path)
    with capture_logs() as told:
        heard.hear(Point(AT, "basket", "cpu", 1.0), Point(AT, "WEB", "cpu", 1.0))
        heard.hear(Point(AT, "basket", "cpu", 1.0))

    assert [line["named"] for line in told] == [["basket"]]
    assert told[0]["manifest"] == "web, order-service"


def test_diagnosis_remembers_metrics_and_spans_of_the_fleet_alone(tmp_path: Path) -> None:
    heard = Heard(tmp_path)
    heard.hear(
        Point(AT, "web", "cpu", 1.0),
        Point(AT, "web", "served", 1.0, Kind.COUNTER, "replica"),
        Point(AT, "web", "increase", 1.0, Kind.DELTA),
        Point(AT, "stranger", "cpu", 1.0),
        CALL,
    )

    history = History(["web", "order-service"])
    for record in heard.remembered:
        history.add(record)

    assert set(history.series) == {("web", "cpu"), ("web", "served"), ("web", "increase")}
    assert history.spans_from_s == CALL.end_s
    assert len(heard.kept) == 5


def test_without_a_manifest_everything_stays_as_it_is_told(tmp_path: Path) -> None:
    heard = Heard(tmp_path, manifest=None)
    heard.hear(Point(AT, "OrderService", "queue", 50.0), CALL)

    assert heard.seen == [LevelSeen(AT_MS, "OrderService", SignalKind.QUEUE, 0.5)]
    assert heard.remembered == []


def test_a_recording_keeps_long_series_and_all_that_a_span_says(tmp_path: Path) -> None:
    series = 'http.client.request.duration_bucket{le="0.005",server.address="' + "a" * 800 + '"}'
    tape = Tape(tmp_path / "tape")
    tape.take([Point(AT, "web", series, 1.0, Kind.COUNTER), CALL], AT_MS)
    tape.close()

    found = cut(tmp_path / "tape", FLEET, *reach(tmp_path / "tape"), tmp_path / "cut")

    point, span = recording.read(found.folder).points()
    assert isinstance(point, Point)
    assert (point.metric, span) == (series, CALL)
