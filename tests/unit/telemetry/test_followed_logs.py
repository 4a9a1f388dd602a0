"""Tailing a log from file to templates, with output from many kinds of logger."""

import json
from pathlib import Path

import pytest

from engine.config.loader import EngineSettings, LogFile
from engine.core.clock import SystemClock
from engine.core.types import ServiceName
from engine.observe.telemetry.adapters.log_lines import LogFormat, LogReader, read
from engine.observe.telemetry.followed_logs import FollowedLog, FollowedLogs
from engine.observe.telemetry.logs import Tail, TemplateCounter
from engine.observe.telemetry.records import LogRecord
from engine.observe.telemetry.samples import LogObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.telemetry.source_register import SourceRegister
from engine.server.telemetry.log_sources import LogSources
from tests.cluster_harness import MANIFEST

AT = b"2026-05-27T01:50:36.912345678Z"
FRAME = b"\tat shop.orders.pricing.DiscountRule.applyTo(DiscountRule.java:41)\n"


class Followed:
    """One log that a process tails."""

    def __init__(self, directory: Path, form: LogFormat) -> None:
        self.path = directory / "orders.log"
        self.path.touch()
        self.form = form
        self.tail = Tail(self.path)
        assert self.poll() == []

    def poll(self) -> list[tuple[str, str]]:
        counter = TemplateCounter()
        for line in self.tail.poll():
            record = read(line, self.form, "orders", 1.0)
            assert record is not None, line
            counter.add(record.severity, record.body)
        return list(counter.take())


@pytest.mark.parametrize(
    ("form", "line", "level", "template"),
    [
        (LogFormat.JSON, b'{"level":50,"time":1779846636912,"pid":7,"msg":"card declined"}', "error", "card declined"),
        (LogFormat.JSON, b'{"t":{"$date":"2026-05-27T01:50:36.912+00:00"},"s":"E","c":"STORAGE","id":22435,"ctx":"conn12","msg":"closed","attr":{}}', "error", "closed"),
        (LogFormat.JSON, b'{"timestamp":"2026-05-27T01:50:36.912Z","level":"ERROR","fields":{"message":"pool is empty"},"target":"shop::db"}', "error", "pool is empty"),
        (LogFormat.JSON, b'{"level":"error","msg":"order refused: K\xf6ln"}', "error", "order refused: K\ufffdln"),
        (LogFormat.PLAIN, b"2026-05-27 01:50:36 nightly backup finished without error", "info", "nightly backup finished without error"),
        (LogFormat.PLAIN, AT + b' stderr F {"level":"error","msg":"disk is full"}', "error", "disk is full"),
    ],
)  # fmt: skip
def test_a_line_gets_the_expected_level_and_template(
    tmp_path: Path, form: LogFormat, line: bytes, level: str, template: str
) -> None:
    log = Followed(tmp_path, form)
    log.path.write_bytes(line + b"\n")

    assert log.poll() == [(level, template)]


def test_the_line_that_names_a_fault_is_seen_before_a_thousand_frames(tmp_path: Path) -> None:
    log = Followed(tmp_path, LogFormat.PLAIN)
    head = b'Exception in thread "main" java.lang.StackOverflowError: rules call each other\n'
    log.path.write_bytes(head + FRAME * 1_024)

    assert log.poll()[0] == (
        "error",
        "Exception in thread <text> java.lang.StackOverflowError: rules call each other",
    )


def test_the_last_line_before_a_rotation_is_seen(tmp_path: Path) -> None:
    log = Followed(tmp_path, LogFormat.PLAIN)
    log.path.write_bytes(b"2026-05-27 01:50:36 FATAL heap is used up, process ends\n")
    log.path.rename(tmp_path / "orders.log.1")
    log.path.write_bytes(b"2026-05-27 01:50:37 INFO started again\n")

    assert log.poll() == [
        ("critical", "heap is used up, process ends"),
        ("info", "started again"),
    ]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-be", "utf-16-le", "utf-32-be", "utf-32-le"])
@pytest.mark.parametrize("form", [LogFormat.PLAIN, LogFormat.JSON])
def test_a_logs_encoding_follows_its_byte_order_mark(
    tmp_path: Path, encoding: str, form: LogFormat
) -> None:
    line = (
        '{"level":"error","msg":"диск is full"}' if form is LogFormat.JSON else "ERROR диск is full"
    )
    written = f"\ufeff{line}\r\n{line}\r\n".encode(encoding)
    log = Followed(tmp_path, form)
    found = []
    for end in (1, 2, 3, 31, len(written) - 1, len(written)):
        log.path.write_bytes(written[:end])
        found += log.poll()

    assert found == [("error", "диск is full")] * 2


def test_a_wide_character_log_is_followed_from_its_end_and_after_a_burst(tmp_path: Path) -> None:
    log = Followed(tmp_path, LogFormat.PLAIN)
    log.path.write_bytes("\ufeffINFO served\n".encode("utf-16-le") * 3 + b"I")
    log.tail = Tail(log.path)
    assert log.poll() == []
    with log.path.open("ab") as file:
        file.write("INFO ready\n".encode("utf-16-le")[1:])
        file.write("INFO served\n".encode("utf-16-le") * 8_000 + b"E")

    assert log.poll() == [("info", "ready"), ("info", "served")]


@pytest.mark.parametrize(
    ("hole", "encoding"),
    [(0, "utf-16-le"), (0, "utf-16-be"), (1, "utf-8"), (3, "utf-8"), (64, "utf-8")],
)
def test_a_log_without_a_mark_is_read(tmp_path: Path, hole: int, encoding: str) -> None:
    log = Followed(tmp_path, LogFormat.PLAIN)
    log.path.write_bytes(bytes(hole) + "INFO ready\nERROR disk is full\n".encode(encoding))

    assert log.poll()[-1] == ("error", "disk is full")


def test_errors_of_sql_server_are_errors(tmp_path: Path) -> None:
    log = Followed(tmp_path, LogFormat.PLAIN)
    line = "2026-05-27 01:50:36.91 spid51      Error: 9002, Severity: 17, State: 2.\r\n"
    log.path.write_bytes(line.encode("utf-16"))

    ((level, template),) = log.poll()
    assert level == "error"
    assert "Severity" in template


def _followed(*logs: LogFile) -> tuple[FollowedLogs, SourceRegister]:
    """Start tailing ``logs`` and poll once, so that only lines written afterwards count."""
    register = SourceRegister()
    followed = FollowedLogs(
        LogSources(EngineSettings("fleet.toml", log=logs), SystemClock()).logs, register
    )
    assert list(followed.poll(1_000)) == []
    return followed, register


def _grown(followed: FollowedLogs) -> list[tuple[str, str]]:
    batches = followed.poll(1_000)
    return [
        (it.service, it.severity)
        for batch in batches
        for it in batch.records
        if isinstance(it, LogRecord)
    ]


def _in_orders_log(
    directory: Path, text: str, form: LogFormat = LogFormat.PLAIN
) -> list[tuple[str, str]]:
    """Append ``text`` to the log of orders and return the service and severity of each line."""
    return _grown(_orders_log(directory, text, form))


def _orders_log(directory: Path, text: str, form: LogFormat) -> FollowedLogs:
    file = directory / "orders.log"
    file.touch()
    followed, _ = _followed(LogFile("orders", path=str(file), format=form))
    file.write_text(text)
    return followed


def _quoted(directory: Path, text: str, form: LogFormat) -> str:
    """Append ``text`` to the log of orders and return the first error reported."""
    counter = TemplateCounter()
    for batch in _orders_log(directory, text, form).poll(1_000):
        for record in batch.records:
            assert isinstance(record, LogRecord)
            counter.add(record.severity, record.body)
    window = SlidingWindow(MANIFEST)
    for (level, template), count in counter.take().items():
        window.add(LogObservation(1_000, ServiceName("catalog"), level, template, count))
    lines = window.logs("catalog", 0, 1_000)
    return next(it.template for it in lines if it.level in ("error", "critical"))


def test_a_file_shared_by_workers_gives_each_line_once_per_worker(tmp_path: Path) -> None:
    file = tmp_path / "worker.log"
    file.touch()
    workers = [f"shop-worker-{it}" for it in "abc"]
    followed, _ = _followed(
        *(LogFile(it, path=str(file), format=LogFormat.PLAIN) for it in workers)
    )
    file.write_text("ERROR job 12 failed\nshop-worker-b  | ERROR job 13 failed\n")

    assert _grown(followed) == [("shop-worker-a", "error"), ("shop-worker-b", "error")]


def test_a_file_that_names_its_writers_yields_only_its_own_services_lines(tmp_path: Path) -> None:
    file = tmp_path / "syslog"
    file.touch()
    followed, register = _followed(LogFile("orders", path=str(file), format=LogFormat.PLAIN))
    file.write_text(
        "Dec 20 12:00:00 host orders[7]: ERROR disk is full\n"
        "Dec 20 12:00:00 host cron[8]: ERROR cannot run\n\tat cron.Job.run(Job.java:7)\n"
        "Dec 20 12:00:00 host orders-worker[9]: WARN slow\n"
    )

    assert _grown(followed) == [("orders", "error"), ("orders", "warning")]

    (state,) = register.states(100_000)
    assert (state.taken, state.left_out, state.loses) == (2, 2, False)


def test_lines_from_other_services_pods_are_left_out(tmp_path: Path) -> None:
    text = (
        "[pod/orders-7d9f6c5b8-x2x4z/app] ERROR disk is full\n"
        "[pod/payments-7d9f6c5b8-x2x4z/app] ERROR disk is full\n"
    )

    assert _in_orders_log(tmp_path, text) == [("orders", "error")]


def test_logger_names_are_not_mistaken_for_other_services(tmp_path: Path) -> None:
    text = "orders.store | INFO | ready\nsqlalchemy.engine | ERROR | disk is full\n"

    assert _in_orders_log(tmp_path, text) == [("orders", "info"), ("orders", "error")]


def test_unparsed_lines_are_shown_with_the_setting_that_would_parse_them(tmp_path: Path) -> None:
    file = tmp_path / "orders.log"
    file.touch()
    log = LogFile("orders", path=str(file), format=LogFormat.PLAIN)
    followed, register = _followed(log)
    lines = "ready\n" + "".join(
        f"q7 sev:e order {it} of ann@shop.example refused\n" for it in range(5)
    )
    file.write_text(lines)
    assert _grown(followed) == [("orders", "info")] * 6

    (state,) = register.states(1_000)
    assert (
        state.unread
        == "6 lines without a level, most of them like “q7 sev:e order <number> of <mail> refused”"
    )
    assert state.setting.startswith("in its [[log]]: level = ")

    followed, register = _followed(
        LogFile("orders", path=str(file), format=LogFormat.PLAIN, level=r"sev:(\w)")
    )
    with file.open("a") as more:
        more.write("q7 sev:e order 9 refused\nq7 sev:i order 9 taken\n")
        more.write("order 9 lost\n" * 3)
    assert _grown(followed) == [("orders", "error"), *[("orders", "info")] * 4]
    (state,) = register.states(1_000)
    assert (
        state.setting
        == r"in its [[log]]: level = 'sev:(\w)' captures no level word in these lines; adjust the pattern"
    )


def test_an_object_without_a_level_is_shown_by_its_fields(tmp_path: Path) -> None:
    file = tmp_path / "orders.log"
    file.touch()
    followed, register = _followed(LogFile("orders", path=str(file)))
    file.write_text('{"how_bad":"W3","msg":"order 7 of ann@shop.example taken"}\n' * 3)
    assert _grown(followed) == [("orders", "info")] * 3

    (state,) = register.states(1_000)
    assert state.unread == '3 lines without a level, most of them like “{"how_bad":…,"msg":…}”'


def test_a_log_in_another_format_suggests_the_right_format(tmp_path: Path) -> None:
    file = tmp_path / "orders.log"
    file.touch()
    followed, register = _followed(LogFile("orders", path=str(file)))
    file.write_text("order 7 taken\n")

    assert _grown(followed) == []

    (state,) = register.states(1_000)
    assert (state.unread, state.setting) == (
        "1 lines dropped, most of them like “order <number> taken”",
        'in its [[log]]: format = "plain"',
    )


def test_a_plain_text_crash_in_a_json_log_is_read(tmp_path: Path) -> None:
    text = (
        '{"level":30,"msg":"ready"}\nlistening\n/app/orders.js:7\n    throw new Error("no currency")\n\n'
        "Error: no currency\n    at book (/app/orders.js:7:11)\n\nNode.js v22.1.0\n"
        '{"level":30,"msg":"ready"}\n'
    )

    entries = _in_orders_log(tmp_path, text, LogFormat.JSON)
    assert [severity for _, severity in entries] == ["info", "error", "error", "info"]


OF_PYTHON = """\
Traceback (most recent call last):
  File "/srv/catalog/app.py", line 32, in do_GET
    rows = self.rows()
           ^^^^^^^^^^^
  File "/srv/catalog/app.py", line 17, in query
    cur.execute(sql); return cur.fetchall()
    ^^^^^^^^^^^^^^^^
psycopg2.errors.UndefinedColumn: column "discount" does not exist
LINE 1: select id, name, price, discount from part order by id
                                ^
"""
UNDEFINED = "psycopg2.errors.UndefinedColumn: column <text> does not exist"


def _in_journal(text: str, priority: str) -> str:
    lines = text.splitlines()
    return "".join(f"{json.dumps({'MESSAGE': it, 'PRIORITY': priority})}\n" for it in lines)


@pytest.mark.parametrize(
    ("form", "text", "quoted"),
    [
        (LogFormat.PLAIN, f"2026-12-22 12:58:11,206 ERROR catalog GET / failed\n{OF_PYTHON}\n", UNDEFINED),
        (LogFormat.PLAIN, "".join(f"orders-1  | {it}\n" for it in OF_PYTHON.splitlines()), UNDEFINED),
        (LogFormat.JOURNALD, _in_journal(f"ERROR GET / failed\n{OF_PYTHON}", "6"), UNDEFINED),
        (LogFormat.JOURNALD, _in_journal(f"GET / failed\n{OF_PYTHON}", "3"), UNDEFINED),
        (LogFormat.JOURNALD, json.dumps({"MESSAGE": f"GET / failed\n{OF_PYTHON}", "PRIORITY": "3"}) + "\n", f"GET / failed {UNDEFINED}"),
        (LogFormat.JSON, f'{{"level":"info","msg":"ready"}}\n{OF_PYTHON}', UNDEFINED),
        (LogFormat.JSON, json.dumps({"level": "error", "msg": "GET / failed", "exc_info": OF_PYTHON}) + "\n", f"GET / failed [{UNDEFINED}"),
        (
            LogFormat.PLAIN,
            ("ERROR GET / failed\norg.postgresql.util.PSQLException: ERROR: no such column\n"
            "  Hint: there is another.\n  Position: 27\n"
            "\tat shop.Catalog.rows(Catalog.java:17)\n\tat shop.Catalog.rows(Catalog.java:18)\n"),
            "org.postgresql.util.PSQLException: no such column",
        ),
        (
            LogFormat.PLAIN,
            ("fail: Shop.Catalog[0]\n      GET / failed\n      Npgsql.PostgresException (0x80004005): no such column\n\n"
            "      POSITION: 27\n         at Shop.Catalog.Rows() in /src/Catalog.cs:line 17\n"
            "        Exception data:\n          Severity: ERROR\n"),
            "Npgsql.PostgresException (<hex>): no such column",
        ),
        (
            LogFormat.PLAIN,
            ("PrismaClientKnownRequestError: \nInvalid `part.findMany()` invocation:\n\n\nThere is no such column.\n"
            "    at rows (/app/catalog.js:17:12)\n    at rows (/app/catalog.js:18:12)\n"),
            "PrismaClientKnownRequestError: Invalid `part.findMany()` invocation: There is no such column.",
        ),
        (
            LogFormat.PLAIN,
            ("ERROR GET / failed\n/app/catalog.rb:17:in `rows': no such column (PG::UndefinedColumn)\nLINE 1: select discount\n"
            "               ^\n\tfrom /app/catalog.rb:32:in `index'\n\tfrom /app/catalog.rb:33:in `index'\n"),
            "<path>:<number>:in `rows': no such column (PG::UndefinedColumn)",
        ),
    ],
)  # fmt: skip
def test_the_exception_line_of_a_stack_trace_is_quoted(
    tmp_path: Path, form: LogFormat, text: str, quoted: str
) -> None:
    assert _quoted(tmp_path, text, form).startswith(quoted)


def test_a_line_after_a_stack_trace_keeps_its_own_severity(tmp_path: Path) -> None:
    stack = '  File "/srv/app.py", line 7, in book\n    raise NoPrice\nshop.NoPrice\n'
    text = f"Traceback (most recent call last):\n{stack}ready\n  served\nlistening: 8080\n"

    severities = [severity for _, severity in _in_orders_log(tmp_path, text)]
    assert severities == ["error", "error", "info", "error", "info", "info", "info"]


def test_a_program_that_indents_every_line_is_read_again_after_a_stack_trace(
    tmp_path: Path,
) -> None:
    text = (
        "  at shop.Catalog.rows(Catalog.java:17)\n" + "  served\n" * 32 + "  ERROR disk is full\n"
    )

    assert _in_orders_log(tmp_path, text)[-1] == ("orders", "error")


def test_an_access_line_needs_no_level(tmp_path: Path) -> None:
    file = tmp_path / "access.log"
    followed, register = _followed(LogFile("orders", path=str(file), format=LogFormat.PLAIN))
    line = '127.0.0.1 - - [29/Dec/2026:23:12:05 +0000] "GET /a HTTP/1.1" 404 153 "-" "curl/7.88"\n'
    file.write_text(line * 5)
    assert len(_grown(followed)) == 5

    (state,) = register.states(1_000)
    assert (state.unread, state.setting) == ("", "")


@pytest.mark.parametrize(("after_ms", "is_busy"), [(250, True), (2_000, False)])
def test_a_log_is_busy_by_its_rate_and_not_by_the_size_of_a_poll(
    tmp_path: Path, after_ms: int, is_busy: bool
) -> None:
    followed = _orders_log(tmp_path, f"INFO {'a' * 994}\n" * 50, LogFormat.PLAIN)

    assert list(followed.poll(1_000 + after_ms))

    assert followed.is_busy is is_busy


def test_a_parser_defect_loses_only_its_own_line(tmp_path, monkeypatch):
    parse = LogReader.read

    def defective(reader, line, now_s):
        if line == b"odd":
            raise TypeError
        return parse(reader, line, now_s)

    monkeypatch.setattr(LogReader, "read", defective)
    log, register = Followed(tmp_path, LogFormat.PLAIN), SourceRegister()
    logs = FollowedLogs([FollowedLog("orders", "orders", log.form, log.tail)], register)
    log.path.write_text("before\nodd\nafter\n")

    assert [it.body for batch in logs.poll(1_000) for it in batch.records] == ["before", "after"]
    assert register.add("log orders").left_out == 1
