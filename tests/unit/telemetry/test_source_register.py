"""Each source reports when it last delivered data, what was dropped, and why it is silent."""

from pathlib import Path

from engine.core.types import DropReason
from engine.observe.telemetry.adapters.log_lines import LogFormat
from engine.observe.telemetry.followed_logs import FollowedLog, FollowedLogs
from engine.observe.telemetry.logs import Tail
from engine.observe.telemetry.records import Batch, LogRecord, MetricPoint
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.shedding import OVERLOAD_MESSAGE
from engine.observe.telemetry.source_register import RECENT_DROP_MS, SourceRegister
from engine.reports.incidents.views.coverage import silent_sources, source_rows
from engine.stream.state import Health

NOW_MS = 1_800_000_000_000
NAMES = ServiceNames(["orders", "payments"])


def points(*services: str) -> Batch:
    return Batch(tuple(MetricPoint(1.0, service, "cpu", 1.0) for service in services))


def test_a_periodic_source_is_marked_broken_after_three_missed_periods() -> None:
    register = SourceRegister()
    source = register.add("Prometheus cpu", every_ms=15_000)
    assert source_rows(register, NOW_MS)["Prometheus cpu"].health is Health.UNKNOWN

    source.took(points("orders"), NOW_MS, NAMES)

    assert source_rows(register, NOW_MS + 45_000)["Prometheus cpu"].health is Health.OK
    row = source_rows(register, NOW_MS + 45_001)["Prometheus cpu"]
    assert (row.health, row.taken, row.why) == (Health.BROKEN, 1, "no data has arrived recently")


def test_a_silent_source_is_detected_in_time_although_the_clock_was_set_back() -> None:
    register, back_ms = SourceRegister(), NOW_MS - 3_600_000
    register.add("Prometheus cpu", every_ms=15_000).took(points("orders"), NOW_MS, NAMES)

    assert source_rows(register, back_ms)["Prometheus cpu"].health is Health.OK
    assert source_rows(register, back_ms + 45_001)["Prometheus cpu"].health is Health.BROKEN


def test_a_failure_is_reported_until_the_source_delivers_again() -> None:
    register = SourceRegister()
    source = register.add("Prometheus cpu")
    source.fail("rate(cpu: unclosed left parenthesis, password=hunter22")

    (notice,) = silent_sources(source_rows(register, NOW_MS))
    assert notice.startswith("no data from Prometheus cpu: rate(cpu: unclosed left parenthesis")
    assert "hunter22" not in notice

    source.spoke(NOW_MS)
    assert silent_sources(source_rows(register, NOW_MS)) == []


def test_an_unknown_service_is_reported_by_name() -> None:
    register = SourceRegister()
    source = register.add("door /v1/metrics")

    source.took(points("basket"), NOW_MS, NAMES)
    row = source_rows(register, NOW_MS)["door /v1/metrics"]
    assert (row.health, row.left_out) == (Health.WARN, 1)
    assert row.drop_reason == DropReason.UNKNOWN_SERVICE
    assert (
        row.why
        == "'basket' is not a monitored service; the monitored services are orders, payments"
    )

    source.took(points("basket", "Orders"), NOW_MS + RECENT_DROP_MS, NAMES)
    row = source_rows(register, NOW_MS + RECENT_DROP_MS)["door /v1/metrics"]
    assert (row.health, row.left_out) == (Health.OK, 2), "counted, and no reason to worry"


def test_a_long_line_of_a_container_is_put_together(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    path.write_text("")
    log = FollowedLog("L", "orders", LogFormat.JSON, Tail(path))
    logs = FollowedLogs([log], SourceRegister())
    assert list(logs.poll(NOW_MS)) == []
    words = "x" * 16_000
    with path.open("a") as file:
        file.write(f'2026-12-20T12:00:00Z stderr P {{"level":"error","stack":"{words}\n')
        file.write("2026-12-20T12:00:00Z stdout F {}\n")
        file.write('2026-12-20T12:00:00Z stderr F ","msg":"disk is full"}\n')

    (batch,) = logs.poll(NOW_MS)

    (line,) = batch.records
    assert isinstance(line, LogRecord)
    assert (line.severity, line.body[:12]) == ("error", "disk is full")


def test_a_log_reports_why_it_yields_nothing(tmp_path: Path) -> None:
    path, register = tmp_path / "orders.log", SourceRegister()
    logs = FollowedLogs([FollowedLog("L", "orders", LogFormat.JOURNALD, Tail(path))], register)

    assert list(logs.poll(NOW_MS)) == []
    assert "check the path" in source_rows(register, NOW_MS)["log L"].why

    path.write_text('{"MESSAGE": "disk is full", "PRIORITY": "3"}\nplain words\n\n')
    (batch,) = logs.poll(NOW_MS)
    row = source_rows(register, NOW_MS)["log L"]
    assert (len(batch.records), row.taken, row.left_out) == (1, 1, 1)
    assert row.why == "lines are not in the format journald; check format in [[log]]"


def test_changed_settings_leave_no_stale_sources_behind() -> None:
    register = SourceRegister()
    register.new("Prometheus requests", 1_000).spoke(NOW_MS, 3)
    register.add("promise to users").fail("404")
    register.add("health of web").fail("refused")

    register.reset()
    register.new("Prometheus requests", 1_000).spoke(NOW_MS + 60_000)
    register.add("promise to users", hint="not asked yet")

    states = [(it.name, it.taken, it.why) for it in register.states(NOW_MS + 60_000)]
    assert states == [("Prometheus requests", 4, ""), ("promise to users", 0, "not asked yet")]


def test_the_overload_notice_depends_on_the_reason_and_not_on_its_text() -> None:
    register = SourceRegister()
    source = register.add("door /v1/logs")

    source.drop(NOW_MS, 1, "reworded", DropReason.OVERLOAD)
    assert silent_sources(source_rows(register, NOW_MS))[0].startswith("telemetry is being dropped")

    source.drop(NOW_MS, 1, f"a sender's field is called {OVERLOAD_MESSAGE}")
    assert silent_sources(source_rows(register, NOW_MS)) == []
