"""Telemetry from an unknown service name produces one question per name, with the likeliest match."""

import msgspec
import pytest

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import CallSpec, Manifest, ServiceSpec, Slo
from engine.observe.telemetry.adapters.raw_request import RawIngestRequest, read
from engine.observe.telemetry.records import (
    AlertRecord,
    Batch,
    LogRecord,
    MetricPoint,
    Record,
    SpanKind,
    TraceSpan,
)
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.source_register import SourceRegister
from engine.observe.telemetry.unknown_services import MAX_CHARACTERS, MAX_UNKNOWN_SERVICES
from engine.reports.incidents.views.questions import MAX_OPEN_QUESTIONS, UnknownNameQuestions
from engine.stream.state import QuestionRow

PAGES = {"api": "http://127.0.0.1:8001/healthz", "web": "http://127.0.0.1:8002/"}


def fleet(*names: str, calls: tuple[tuple[str, str], ...] = (), aliases: str = "") -> Manifest:
    services = tuple(
        ServiceSpec(ServiceName(it), "http", "1", aliases=(aliases,) if aliases and not n else ())
        for n, it in enumerate(names)
    )
    edges = tuple(CallSpec(caller, ServiceName(callee)) for caller, callee in calls)
    return Manifest("shop", Slo("customers", 990, 1_000, 5_000), services, edges)


SHOP = fleet("api", "web")


def spans(name: str, count: int = 60, **more: object) -> list[Record]:
    one = TraceSpan(1.0, name, "GET /", "a", "b", "", 5.0, False, kind=SpanKind.SERVER)
    return [msgspec.structs.replace(one, **more)] * count


def questions_for(
    *records: Record, of: Manifest = SHOP, others: tuple[str, ...] = ()
) -> dict[str, QuestionRow]:
    register = SourceRegister()
    names = ServiceNames.of(of.service)
    register.add("door").took(Batch(tuple(records)), 1_000, names)
    questions = UnknownNameQuestions(register.unknown_services)
    questions.pages, questions.others = PAGES, others
    return questions.rows(of, 1_000)


def test_a_name_that_sends_a_lot_is_asked_about_with_the_likeliest_service() -> None:
    (row,) = questions_for(*spans("bookings-api", 3_464), *spans("api")).values()

    assert row.text == "3,464 spans of bookings-api: which service is this? api, web"
    (row,) = questions_for(*spans("bookings-api", 3_464)).values()
    assert row.text == "3,464 spans of bookings-api: is this api?"
    assert (row.service, row.command) == ("api", "main.py fleet alias api bookings-api")


def test_the_address_in_spans_takes_precedence_over_the_name() -> None:
    (row,) = questions_for(*spans("booking-api", reached="localhost:8002")).values()

    assert (row.service, row.why) == ("web", "it serves requests at localhost:8002, as web does")


def test_the_call_graph_distinguishes_two_candidate_services() -> None:
    shop = fleet("api", "web", "stock", calls=(("web", "stock"), ("api", "web")))
    calls = spans("zeus", kind=SpanKind.CLIENT, peer="stock:80")

    (row,) = questions_for(*calls, of=shop).values()

    assert (row.service, row.why) == ("web", "it calls stock, as web does")


def test_all_telemetry_under_one_name_is_one_question() -> None:
    points = [MetricPoint(1.0, "shop-web", "cpu", 1.0)] * 2
    alert = AlertRecord(1.0, "shop-web", "Down", True, "f")

    (row,) = questions_for(
        *spans("shop-web", 1), *points, LogRecord(1.0, "shop-web", "info", "x"), alert
    )

    found = questions_for(
        *spans("shop-web", 1), *points, LogRecord(1.0, "shop-web", "info", "x"), alert
    )
    assert found[row].text == (
        "1 span, 2 metric values, 1 log line and 1 alert of shop-web: is this web?"
    )


def test_low_volume_known_and_ignored_names_are_not_asked_about() -> None:
    assert not questions_for(*spans("bookings-api", 49))
    assert not questions_for(*spans("bookings-api"), others=("bookings-api",))
    assert not questions_for(*spans("Web"))

    # The question disappears once a command has made the name an alias of that service.
    register = SourceRegister()
    register.add("door").took(Batch(tuple(spans("zeus"))), 1_000, ServiceNames(["api"]))
    questions = UnknownNameQuestions(register.unknown_services)
    assert questions.rows(fleet("api"), 1_000)
    assert not questions.rows(fleet("api", aliases="zeus"), 1_001)


@pytest.mark.parametrize("name", ["a\x1b[2Jpi", "api\nx", "--config", "a" * (MAX_CHARACTERS + 1)])
def test_a_name_that_nobody_can_read_or_paste_is_not_asked_about(name: str) -> None:
    assert not questions_for(*spans(name))


def test_a_name_with_special_characters_is_quoted() -> None:
    (row,) = questions_for(*spans("x; reboot")).values()

    assert row.command == "main.py fleet alias SERVICE 'x; reboot'"
    assert "of 'x; reboot':" in row.text


def test_a_flood_of_unknown_names_yields_no_questions_and_hides_no_likely_match() -> None:
    flood = [it for n in range(2 * MAX_UNKNOWN_SERVICES) for it in spans(f"zeus{n}", 1)]
    many = [it for n in range(MAX_OPEN_QUESTIONS + 1) for it in spans(f"zeus{n}")]

    assert list(questions_for(*spans("bookings-api"), *flood, *many)) == ["bookings-api"]


def test_log_lines_and_alerts_dropped_at_ingest_are_also_asked_about() -> None:
    names = ServiceNames.of(SHOP.service)
    log = b"""{"resourceLogs": [{"resource": {"attributes": [{"key": "service.name", "value":
        {"stringValue": "shop-web"}}]}, "scopeLogs": [{"logRecords": [
        {"timeUnixNano": "1700000000000000000", "body": {"stringValue": "no"}}]}]}]}"""
    alert = b"""{"version": "4", "alerts": [{"status": "firing", "startsAt": "2026-01-01T00:00:00Z",
        "labels": {"alertname": "Slow", "service": "shop-web"}}]}"""
    register = SourceRegister()
    for path, body in (("/v1/logs", log), ("/alertmanager", alert)):
        batch = read(RawIngestRequest(path, True, "identity", body), names)
        register.add(path).took(batch, 1_000, names)

    (row,) = UnknownNameQuestions(register.unknown_services).rows(SHOP, 1_000).values()

    assert row.text == "1 log line and 1 alert of shop-web: is this web?"
