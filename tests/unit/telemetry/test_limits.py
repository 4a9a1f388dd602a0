"""Telemetry parsers at their stated limits, with the most expensive inputs we could construct."""

import gzip
import json

import pytest

from engine.core.io.bounded_json import JsonLimitExceeded
from engine.observe.telemetry import known_causes, templates
from engine.observe.telemetry.adapters import (
    alertmanager,
    log_lines,
    otlp,
    otlp_spans,
    prometheus_api,
)
from engine.observe.telemetry.adapters.cloudwatch import MAX_ALARM_VALUES, alarm_in
from engine.observe.telemetry.adapters.log_lines import MAX_LINE_BYTES
from engine.observe.telemetry.adapters.otlp import (
    MAX_PARTS,
    MAX_RECORDS,
    MAX_ROWS,
    MAX_VALUES,
    OtlpSignal,
)
from engine.observe.telemetry.adapters.prometheus_api import Query
from engine.observe.telemetry.adapters.raw_request import (
    MAX_UNPACKED_BYTES,
    IngestRejection,
    RawIngestRequest,
    read,
)
from engine.observe.telemetry.logs import TemplateCounter
from engine.observe.telemetry.prometheus import TextReader
from engine.observe.telemetry.service_names import ServiceNames
from tests.parser_limits import assert_held_at_its_limit

AT = (1_700_000_000_000_000_000).to_bytes(8, "little")


def part(tag: int, body: bytes) -> bytes:
    """Return a length-delimited protobuf field."""
    size, digits = len(body), b""
    while size > 127:
        size, digits = size >> 7, digits + bytes([size & 127 | 128])
    return bytes([tag << 3 | 2]) + digits + bytes([size]) + body


def text(value: bytes) -> bytes:
    return part(1, value)


WHO = part(1, part(1, text(b"service.name") + part(2, text(b"orders"))))


def request(rows: bytes) -> bytes:
    """Return an export request with one resource and one scope. All three signals use the same field numbers."""
    return part(1, WHO + part(2, rows))


def spans(share: float) -> bytes:
    """Return spans that each have a different callee, named in every possible attribute."""
    named = [*otlp_spans._URLS, *otlp_spans._HOSTS, *otlp_spans._PORTS]
    pairs = b"".join(part(9, text(it.encode()) + part(2, text(b"#####:1"))) for it in named)
    ids = part(1, bytes(16)) + part(2, bytes(8))
    row = part(2, ids + b"\x30\x03\x39" + AT + b"\x41" + AT + pairs)
    parts = otlp.max_parts_in(OtlpSignal.TRACES, row, json=False)
    numbers = range(int(share * min(MAX_ROWS - 2, 0.8 * MAX_PARTS / parts)))
    return request(b"".join(row.replace(b"#####", b"%05d" % number) for number in numbers))


def attributes_of_lines(share: float) -> bytes:
    pair = part(6, text(b"msg") + part(2, text(b"b")))
    line = part(2, b"\x09" + AT + pair * 128)
    parts = otlp.max_parts_in(OtlpSignal.LOGS, line, json=False)
    return request(line * int(share * MAX_PARTS / parts - 1))


def scopes_of_a_talkative_resource(share: float) -> bytes:
    attribute = part(1, text(b"words") + part(2, text(b"x" * int(8e6 * share))))
    return part(1, part(1, attribute) + part(2, b"") * int(share * (MAX_ROWS - 1)))


def buckets(share: float) -> bytes:
    pairs = b"".join(part(9, text(bytes([97 + n])) + part(2, text(b"v" * 31))) for n in range(20))
    counts, bounds = part(6, bytes(8 * 1_000)), part(7, bytes(8 * 999))
    row = b"\x19" + AT + pairs + counts + bounds
    return request(part(2, text(b"m") + part(9, part(1, row) * int(share * MAX_RECORDS / 1_002))))


PROTOBUF = {
    "spans": (OtlpSignal.TRACES, spans),
    "attributes of lines": (OtlpSignal.LOGS, attributes_of_lines),
    "scopes of a talkative resource": (OtlpSignal.METRICS, scopes_of_a_talkative_resource),
    "buckets": (OtlpSignal.METRICS, buckets),
}


@pytest.mark.parametrize(("signal", "build"), PROTOBUF.values(), ids=PROTOBUF)
def test_an_otlp_request_is_parsed_within_limits(signal, build) -> None:
    assert_held_at_its_limit(lambda body: otlp.read(signal, body, json=False), build)


def test_an_otlp_request_in_json_is_parsed_within_limits() -> None:
    row = b'{"timeUnixNano":"1700000000000000000","body":{"kvlistValue":{"values":['
    pair = b'{"key":"a","value":{"intValue":"1"}},'

    def build(share: float) -> bytes:
        line = row + pair * 1_000 + b"{}]}}},"
        lines = line * int(share * MAX_VALUES / 4_100)
        return b'{"resourceLogs":[{"scopeLogs":[{"logRecords":[' + lines + b"{}]}]}]}"

    assert_held_at_its_limit(lambda body: otlp.read(OtlpSignal.LOGS, body, json=True), build)


@pytest.mark.parametrize("in_json", [False, True])
def test_a_small_bomb_is_refused_before_it_is_decoded_and_the_limit_is_named(in_json: bool) -> None:
    unpacked = b'{"a":[' + b"{}," * 5_000_000 + b"{}]}" if in_json else b"\x0a\x00" * 8_000_000
    assert len(unpacked) <= MAX_UNPACKED_BYTES
    bomb = RawIngestRequest("/v1/traces", in_json, "gzip", gzip.compress(unpacked))

    with pytest.raises(
        IngestRejection, match=r"exceed the limit of [0-9,]+; send smaller batches"
    ) as why:
        read(bomb, None)

    assert why.value.status == 413


def test_a_large_batch_of_a_collector_is_taken() -> None:
    pairs = b"".join(
        part(9, text(b"http.request.attribute.%d" % n) + part(2, text(b"value of it, %d" % n)))
        for n in range(30)
    )
    ids = part(1, bytes(16)) + part(2, bytes(8))
    span = ids + part(5, b"GET /orders") + b"\x39" + AT + b"\x41" + AT + pairs
    sent = RawIngestRequest("/v1/traces", False, "identity", request(part(2, span) * 8_192))

    batch = read(sent, None)

    assert (len(batch.records), batch.rejected) == (8_192, 0)
    assert batch.weight < 1.2 * 8_192, "it costs its sender what it did"


def test_alerts_are_parsed_within_limits() -> None:
    names = ServiceNames(f"service-{number}" for number in range(50))
    labels = [*alertmanager.SERVICE_LABELS, *alertmanager.MORE_LABELS]

    def build(share: float) -> bytes:
        alerts = (
            ",".join(f'"{label}":"{n}{label}/b{n}/c/d/e/f/g/h"' for label in labels)
            for n in range(int(share * alertmanager.MAX_VALUES / (len(labels) + 5)))
        )
        begun = '{"status":"firing","startsAt":"2026-01-01T00:00:00Z","labels":{'
        return ('{"alerts":[' + ",".join(f"{begun}{it}}}}}" for it in alerts) + "]}").encode()

    assert_held_at_its_limit(lambda body: alertmanager.read(body, names), build)


def test_too_many_alerts_are_refused_with_the_remedy() -> None:
    body = b'{"alerts":[' + b'{"status":"firing"},' * alertmanager.MAX_VALUES + b"{}]}"
    with pytest.raises(JsonLimitExceeded, match="exceed the limit of 100,000; set max_alerts"):
        alertmanager.read(body)


def test_a_prometheus_response_is_parsed_within_limits() -> None:
    query = Query("queue", "queue")

    def build(share: float) -> bytes:
        # Each sample counts as three JSON values.
        samples = b'[1,"7"],' * 1_000
        row = b'{"metric":{"service":"a"},"values":[' + samples + b'[1,"7"]]},'
        rows = row * int(share * prometheus_api.MAX_VALUES / 3_010)
        return b'{"status":"success","data":{"resultType":"matrix","result":[' + rows[:-1] + b"]}}"

    assert_held_at_its_limit(lambda body: prometheus_api.read(body, query), build)


def test_a_metrics_page_is_parsed_within_limits() -> None:
    def build(share: float) -> bytes:
        lines = (b'm{l="%d",' % n + b'a="\\\\",' * 5 + b"} 1" for n in range(int(share * 19_000)))
        return b"\n".join(lines)

    assert_held_at_its_limit(lambda page: TextReader(frozenset("m")).read(page), build)


def test_an_alarm_from_the_queue_is_parsed_within_limits() -> None:
    def build(share: float) -> str:
        metrics = '{"MetricStat":{"Metric":{"Dimensions":[{"name":"a","value":"b"}]}}},'
        trigger = f'"Trigger":{{"Metrics":[{metrics * int(share * MAX_ALARM_VALUES / 8)}{{}}]}}'
        alarm = f'"AlarmName":"a","NewStateValue":"OK","StateChangeTime":"2026-01-01T00:00:00Z",{trigger}'
        return json.dumps({"Message": f"{{{alarm}}}"})

    assert_held_at_its_limit(lambda body: alarm_in(body, {}, "Service"), build)


LINES = {
    "tokens that are none": b"eyJ-",
    "an object of objects": b'{"a":[' + b"{}," * 21_000 + b"{}]}",
    "lists in lists": b"[",
    "escaped quotes": b'\\"',
    "names of errors": b"AError.",
    "schemes": b"a.",
    "spaces": b"password ",
}


@pytest.mark.parametrize("words", LINES.values(), ids=LINES)
def test_a_repetitive_log_line_is_parsed_within_limits(words: bytes) -> None:
    """The line is also counted, so its remaining text is matched against every pattern."""

    def build(share: float) -> bytes:
        longest = int(share * MAX_LINE_BYTES)
        return (b'ERROR "x:// = @ ' + words * (longest // len(words) + 1))[:longest]

    def read_and_count(line: bytes) -> None:
        for clear in (templates._mask_cached.cache_clear, known_causes.dependency_in.cache_clear):
            clear()
        record = log_lines.read(line, log_lines.LogFormat.PLAIN, "orders", 1.0)
        if record is not None:
            TemplateCounter().add(record.severity, record.body)

    assert_held_at_its_limit(read_and_count, build)
