"""JSON and key-value lines yield the same message as a plain line, without user input."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.observe.telemetry.structured import structured_message
from engine.observe.telemetry.templates import mask_variables

LINES = {
    '{"severity":"error","message":"cannot convert","order":7}': "ERROR: cannot convert",
    '{"level":"warn","msg":"slow answer"}': "slow answer",
    '{"level":50,"msg":"pino"}': "ERROR: pino",
    '{"level":30,"msg":"pino"}': "pino",
    '{"level":3,"short_message":"gelf"}': "ERROR: gelf",
    '{"level":true,"msg":"no level"}': "no level",
    '{"level":"ERROR","fields":{"message":"tracing","error":"closed"}}': "ERROR: tracing [closed]",
    '{"t":{"$date":"x"},"s":"E","msg":"mongod","attr":{"error":"closed"}}': "ERROR: mongod [closed]",
    '{"LogLevel":"Error","Message":".NET","Exception":"IOException: closed"}': "ERROR: .NET [IOException: closed]",
    '{"level":"error","msg":"zap","error":"closed"}': "ERROR: zap [closed]",
    '{"log":{"level":"error"},"message":"ecs","error":{"type":"IOException","message":"closed"}}': "ERROR: ecs [IOException: closed]",
    '{"msg":"failed","exc_type":"KeyError","level":"info"}': "failed [KeyError]",
    '{"exception":"java.lang.IllegalStateException: closed"}': " [java.lang.IllegalStateException: closed]",
    r'{"log":"{\"lvl\":\"fatal\",\"msg\":\"gone\"}\n","stream":"stderr"}': "ERROR: gone",
    r'{"log":"E0822 03:51:21.1 1 server.go:12] failed\n"}': "E0822 03:51:21.1 1 server.go:12] failed",
    r'time="2026-11-30" level=error msg="cannot \"book\"" order=7': 'ERROR: cannot "book"',
    "ts=1 caller=main.go:12 level=info msg=ready": "ready",
    'user=ann level=error msg="panic"': 'user=ann level=error msg="panic"',
    "level=info order=7 level=error": "level=info order=7 level=error",
    '{"order":7}': '{"order":7}',
    "{not an object}": "{not an object}",
    '["msg", "x"]': '["msg", "x"]',
    "plain words": "plain words",
    "": "",
}


@pytest.mark.parametrize("line", LINES)
def test_a_structured_line_yields_its_message(line: str) -> None:
    assert structured_message(line) == LINES[line]


def test_lines_of_one_kind_share_a_template_and_other_kinds_do_not() -> None:
    forms = {
        mask_variables(
            json.dumps({"time": at, "severity": "info", "message": message, "order": at})
        )
        for at in range(5)
        for message in ("booked", f"refused order {at}")
    }

    assert forms == {"booked", "refused order <number>"}


@given(st.text(max_size=200), st.sampled_from(["{", "level=", '{"msg":', "msg="]))
def test_any_input_yields_a_string(rest: str, start: str) -> None:
    assert isinstance(structured_message(start + rest), str)


@given(st.text(max_size=80), st.text(max_size=80))
def test_no_field_but_the_loggers_own_changes_what_is_read(noise: str, other: str) -> None:
    fields = {"level": "info", "msg": "saved"}

    assert structured_message(json.dumps({**fields, "note": noise})) == structured_message(
        json.dumps({**fields, "note": other})
    )
