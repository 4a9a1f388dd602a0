"""Lines in three log formats are parsed into records with a timestamp and a severity."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.observe.telemetry.adapters.log_lines import LogFormat, LogReader, read
from engine.observe.telemetry.records import LogRecord

NOW = 1_700_000_000.0


@pytest.mark.parametrize(
    ("form", "line", "severity", "body", "at"),
    [
        (LogFormat.JSON, b'{"level":"ERROR","msg":"no","exception":"KeyError"}', "error", "no [KeyError]", NOW),
        (LogFormat.JSON, b'{"severity":"warn","message":"hm","ts":1700000001500}', "warning", "hm", NOW + 1.5),
        (LogFormat.JSON, b'{"event":"hi","time":"2023-11-14T22:13:21Z"}', "info", "hi", NOW + 1),
        (LogFormat.JOURNALD, b'{"MESSAGE":"out of memory","PRIORITY":"2","__REALTIME_TIMESTAMP":"1700000002000000"}', "critical", "out of memory", NOW + 2),
        (LogFormat.JOURNALD, b'{"MESSAGE":[104,105,255]}', "info", "hi\xef\xbf\xbd".encode("latin-1").decode(), NOW),
        (LogFormat.PLAIN, b"2023-11-14 22:13:23,250 ERROR [pool-1] refused", "error", "[pool-1] refused", NOW + 3.25),
        (LogFormat.PLAIN, b"[2023-11-14T22:13:20+00:00] WARN: slow", "warning", "slow", NOW),
        (LogFormat.JSON, b'{"level":"Fehler","msg":"zu"}', "error", "zu", NOW),
        (LogFormat.JSON, b'{"msg":"KeyError: 3"}', "error", "KeyError: 3", NOW),
        (LogFormat.PLAIN, b"Traceback (most recent call last):", "error", "Traceback (most recent call last):", NOW),
        (LogFormat.PLAIN, b"just words", "info", "just words", NOW),
        (LogFormat.PLAIN, b"2023-11-14 22:13:21 POST /orders 201", "info", "POST /orders 201", NOW + 1),
        (LogFormat.PLAIN, b"2023-11-14 22:13:21.000 UTC [7] LOG:  ready", "info", "[7]   ready", NOW + 1),
        # Levels that are numbers or letters: pino, Python, GELF, MongoDB.
        (LogFormat.JSON, b'{"level":50,"time":1700000001500,"msg":"no"}', "error", "no", NOW + 1.5),
        (LogFormat.JSON, b'{"level":40,"msg":"hm"}', "warning", "hm", NOW),
        (LogFormat.JSON, b'{"level":60,"msg":"gone"}', "critical", "gone", NOW),
        (LogFormat.JSON, b'{"level":4,"short_message":"hm"}', "warning", "hm", NOW),
        (LogFormat.JSON, b'{"t":{"$date":"2023-11-14T22:13:21.000+00:00"},"s":"W","c":"NETWORK","id":7,"msg":"slow"}', "warning", "slow", NOW + 1),
        (LogFormat.JSON, b'{"s":"F","msg":"gone","attr":{"error":"closed"}}', "critical", "gone [closed]", NOW),
        # Nested messages: tracing, loguru. Different letter case: .NET.
        (LogFormat.JSON, b'{"level":"WARN","fields":{"message":"slow"},"target":"shop"}', "warning", "slow", NOW),
        (LogFormat.JSON, b'{"text":"x","record":{"level":{"name":"ERROR","no":40},"message":"no"}}', "error", "no", NOW),
        (LogFormat.JSON, b'{"LogLevel":"Critical","Message":"gone"}', "critical", "gone", NOW),
        (LogFormat.JSON, b'{"level":"error","msg":"K\xf6ln is full"}', "error", "K\ufffdln is full", NOW),
        # Lines wrapped by container runtimes.
        (LogFormat.PLAIN, b'2023-11-14T22:13:21.912345678Z stderr F {"level":"error","msg":"no"}', "error", "no", NOW + 1.912345),
        (LogFormat.JSON, b'2023-11-14T22:13:21Z stdout F {"level":"info","msg":"hi"}', "info", "hi", NOW + 1),
        (LogFormat.PLAIN, b"2023-11-14T22:13:21Z stderr F WARN slow", "warning", "slow", NOW + 1),
        (LogFormat.JSON, b'{"log":"ERROR no\\n","stream":"stderr","time":"2023-11-14T22:13:21Z"}', "error", "no", NOW + 1),
        (LogFormat.PLAIN, b'{"level":"error","msg":"no"}', "error", "no", NOW),
        # systemd labels everything that a service prints as "info".
        (LogFormat.JOURNALD, b'{"MESSAGE":"ERROR no","PRIORITY":"6"}', "error", "ERROR no", NOW),
        # Levels as loggers write them, and the same words inside a sentence or a URL.
        (LogFormat.PLAIN, b"2023/11/14 22:13:20 [error] 7#7: no", "error", "2023/11/14 22:13:20  7#7: no", NOW),
        (LogFormat.PLAIN, b"[Tue Nov 14 22:13:20 2023] [core:warn] [pid 7] hm", "warning", "[Tue Nov 14 22:13:20 2023]  [pid 7] hm", NOW),
        (LogFormat.PLAIN, b"2023-11-14 22:13:21 error: no", "error", "no", NOW + 1),
        (LogFormat.PLAIN, b"2023-11-14 22:13:21\twarn\tshop/main.go:12\thm", "warning", "shop/main.go:12\thm", NOW + 1),
        (LogFormat.PLAIN, b'level=error msg="no"', "error", 'level=error msg="no"', NOW),
        (LogFormat.PLAIN, b"2023-11-14 22:13:21 error while saving", "error", "error while saving", NOW + 1),
        (LogFormat.PLAIN, b"2023-11-14 22:13:21 backup finished without error", "info", "backup finished without error", NOW + 1),
        (LogFormat.PLAIN, b'10.0.0.7 "GET /error HTTP/1.1" 200 12', "info", '10.0.0.7 "GET /error HTTP/1.1" 200 12', NOW),
        (LogFormat.PLAIN, b"served /ERROR in 3 ms", "info", "served /ERROR in 3 ms", NOW),
        (LogFormat.PLAIN, b"no warning, no panic: all well", "info", "no warning, no panic: all well", NOW),
    ],
)  # fmt: skip
def test_a_line_is_parsed_into_time_severity_and_body(
    form: LogFormat, line: bytes, severity: str, body: str, at: float
) -> None:
    assert read(line, form, "orders", NOW) == LogRecord(at, "orders", severity, body)


def test_a_line_cannot_impersonate_another_service() -> None:
    found = read(b'{"msg":"x","service":"payments"}', LogFormat.JSON, "orders", NOW)
    assert found is not None
    assert found.service == "orders"


@pytest.mark.parametrize("line", [b"", b"{}", b"null", b"[]", b'{"msg":3}', b"{" * 9_000])
def test_a_line_that_is_not_an_object_with_a_message_is_ignored(line: bytes) -> None:
    assert read(line, LogFormat.JSON, "orders", NOW) is None
    assert read(line, LogFormat.JOURNALD, "orders", NOW) is None


@given(line=st.binary(max_size=300), form=st.sampled_from(LogFormat))
def test_any_bytes_are_a_record_or_nothing(line: bytes, form: LogFormat) -> None:
    found = read(line, form, "orders", NOW)
    assert found is None or (found.service == "orders" and found.body)


@pytest.mark.parametrize("header", ["usage: app [<flags>]", "Usage of /bin/app:", "USAGE:"])
@pytest.mark.parametrize("form", [LogFormat.PLAIN, LogFormat.JSON])
@pytest.mark.parametrize("position", range(7))
def test_a_usage_text_does_not_inherit_the_level_of_an_error(
    header: str, form: LogFormat, position: int
) -> None:
    error = 'Error parsing arguments: not a valid duration: "30days"'
    lines = [header, "", "Flags:", "  --grace=10m", "      Use with server", "      mode only."]
    lines.insert(position, error)
    later = ["ERROR: cannot start", "  the port is in use"]
    reader = LogReader(form, "app")

    records = {it: reader.read(it.encode(), NOW + 5 * (it in later)) for it in lines + later}

    assert [line for line, it in records.items() if it and it.severity != "info"] == [error, *later]
