"""The diagnosis and the walk find the same cause in what real libraries print.

``traces.txt`` is the output of programs that failed against PostgreSQL, MariaDB, an HTTP server and
an unreachable resolver. Each run of frames is cut to two, and the directories are renamed.
"""

import json
import socket
from pathlib import Path

import pytest

from engine.observe.telemetry.adapters.log_lines import LogFormat, LogReader
from engine.observe.telemetry.error_codes import RESOLVER_NUMBERS, CodeKind, codes_in
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.telemetry.logs import TemplateCounter
from engine.observe.walk.errors import decisive_error, severe_errors

_CASES = (Path(__file__).parent / "traces.txt").read_text().split("===== ")[1:]
TRACES = dict(it.split("\n", 1) for it in _CASES)
PLAIN = [it for it in TRACES if not it.startswith("pino")]
CAUSE_BY_FAULT = {
    "column": "schema-mismatch",
    "read-only": "database-read-only",
    "401": "call-unauthorized",
    "403": "call-forbidden",
    "429": "rate-limited",
    "tls": "certificate-untrusted",
    "dns": "resolver-fails",
    "hba": "rights-refused",
    "password": "credential-refused",
    "404": "",
    "bug": "",
}


def expected(name):
    return CAUSE_BY_FAULT[name.split()[-1]]


def live_causes(lines, form=LogFormat.PLAIN):
    reader, counter = LogReader(form, "shop"), TemplateCounter()
    for line in lines:
        if (record := reader.read(line.encode(), 1.0)) is not None:
            counter.add(record.severity, record.body)
    return {it.cause for it in counter.seen(1_000, "shop")} - {""}


def as_json(name):
    """Return a trace as a logger's JSON line, with the first line as the message if it is a header."""
    first, _, rest = TRACES[name].partition("\n")
    message, trace = (first, rest) if first.startswith("ERROR") else ("request ended", TRACES[name])
    return [json.dumps({"level": "error", "message": message, "exception": trace})]


@pytest.mark.parametrize("name", TRACES)
def test_a_trace_has_one_cause_for_the_diagnosis_and_the_walk(name):
    lines = TRACES[name].splitlines()
    journal = [json.dumps({"MESSAGE": it, "PRIORITY": "6"}) for it in lines]
    assert live_causes(lines) == live_causes(journal, LogFormat.JOURNALD) == {expected(name)} - {""}
    assert cause_in(decisive_error(lines).line) == expected(name)


@pytest.mark.parametrize("name", PLAIN)
def test_a_trace_has_the_same_cause_inside_json(name):
    assert live_causes(as_json(name)) == {expected(name)} - {""}
    assert cause_in(decisive_error(as_json(name)).line) == expected(name)


@pytest.mark.parametrize(
    ("name", "start"),
    [
        ("django column", "psycopg.errors.UndefinedColumn:"),
        ("django bug", "AttributeError:"),
        ("requests dns", "socket.gaierror:"),
        ("java mariadb read-only", "Caused by: java.sql.SQLException:"),
        ("node fetch dns", "[cause]: Error: getaddrinfo"),
        ("ruby 401", "/usr/lib/ruby/"),
        ("php pg column", "PHP Fatal error:  Uncaught PDOException:"),
    ],
)
def test_only_the_innermost_exception_is_counted(name, start):
    lines = TRACES[name].splitlines() * 3
    assert decisive_error(lines).line.startswith(start)
    ((error, count),) = severe_errors(lines)
    assert (error.line[: len(start)], count) == (start, 3)


def test_the_innermost_exception_of_dotnet_is_found_in_an_indented_entry():
    lines = [
        "fail: Microsoft.AspNetCore.Server.Kestrel[13]",
        "      An unhandled exception was thrown by the application.",
        "      Microsoft.EntityFrameworkCore.DbUpdateException: An error occurred while saving.",
        "       ---> System.InvalidOperationException: Sequence contains no elements",
        "         at Shop.Cart.Save() in /src/Cart.cs:line 12",
    ]
    assert decisive_error(lines).line.endswith("Sequence contains no elements")


def test_an_exception_is_found_after_hundreds_of_frames():
    frames = '  File "/srv/a.py", line 3, in run\n    step()\n' * 200
    trace = f"Traceback (most recent call last):\n{frames}shop.OutOfStock: item 7"
    line = json.dumps({"message": "Internal Server Error: /", "exc_info": trace})
    assert decisive_error([line]).line == "shop.OutOfStock: item 7"


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({"code": "25006"}, "database-read-only"),
        ({"cause": {"code": "EAI_AGAIN"}}, "resolver-fails"),
        ({"response": {"status": 429}}, "rate-limited"),
        ({"status": 401}, ""),
    ],
)
def test_a_code_counts_if_only_a_field_has_it(fields, cause):
    lines = [json.dumps({"level": 50, "msg": "no", "err": {"stack": "Error: nein", **fields}})]
    assert live_causes(lines) == {cause} - {""}
    assert cause_in(decisive_error(lines).line) == cause


def test_a_long_json_line_in_the_journal_keeps_its_error():
    error = {"message": "Request failed with status code 401", "request": {"dump": "x " * 4_000}}
    line = json.dumps({"level": 50, "err": error, "msg": "no"})
    entry = json.dumps({"MESSAGE": line, "PRIORITY": "6"})
    assert live_causes([entry], LogFormat.JOURNALD) == {"call-unauthorized"}


def test_the_resolvers_numbers_are_those_of_the_c_library():
    for number, name in RESOLVER_NUMBERS.items():
        assert getattr(socket, name) == int(number)
        assert codes_in(f"[Errno {number}] ?")[0][:2] == (CodeKind.RESOLVER, name)
