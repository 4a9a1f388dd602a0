"""Trends, hosts, gaps, log pages and reliability figures, from their inputs."""

import sqlite3
from datetime import UTC
from random import Random

import pytest
from msgspec.structs import replace

from engine.core.lifecycle import ContainerHealth
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    CheckReport,
    CollectorStatus,
    FindingSeverity,
    HostUsage,
    RequestTotals,
)
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import ChecksObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents import recorded_details
from engine.reports.incidents.postmortem.reliability import reliability
from engine.reports.incidents.recorded_details import DetailKind, read_details, write_detail
from engine.reports.incidents.views.fleet import service_rows
from engine.reports.incidents.views.gaps import ConfiguredMonitoring, gap_rows
from engine.reports.incidents.views.hosts import host_rows
from engine.reports.incidents.views.log_tail import MAX_LINE_CHARS, MAX_LINES, LogTails
from engine.reports.incidents.views.trends import STEP_MS, STEPS, TrendRecorder
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import LogQuery
from engine.stream.state import NO_DATA, Health, LinkRow, NodeRole, NodeRow, ScreenState, ServiceRow
from tests.unit.agents.checked_site import DB, FLEET, Site

DAY_MS = 86_400_000
T = 20_000 * DAY_MS
WEB = ServiceRow("web", Health.OK, "1", 1, 0.0, 0.0, 0.0)


def trend_of(*intervals):
    """Return the trend of web, given its row and its probe in each interval."""
    recorder = TrendRecorder()
    for step, (row, probe) in enumerate((*intervals, (WEB, None))):
        links = {"users>web": probe} if probe else {}
        for at_ms in range(0, STEP_MS, 1_000) if row else ():
            recorder.see(
                ScreenState(T + step * STEP_MS + at_ms, services={"web": row}, links=links)
            )
    return recorder.rows.get("web")


def test_a_trend_distinguishes_no_requests_from_no_measurement():
    busy = replace(WEB, rate=2.0, errors=0.25, mean_ms=40.0, counts_requests=True)
    quiet = replace(WEB, counts_requests=True)
    trend = trend_of((busy, None), (quiet, None), (WEB, None), (None, None), (busy, None))
    assert trend.requests_per_minute[-6:] == (NO_DATA, 120, 0, NO_DATA, NO_DATA, 120)
    assert trend.errors_permille[-5:] == (250, NO_DATA, NO_DATA, NO_DATA, 250)
    assert trend.latency_ms[-2:] == (NO_DATA, 40)
    assert (len(trend.latency_ms), trend.end_ms, trend.is_probe) == (STEPS, T + 5 * STEP_MS, False)
    assert trend_of((WEB, None)) is None


def test_probes_fill_a_trend_only_while_there_are_no_requests():
    failing = LinkRow("users", "web", 0.0, 1.0, 0.0, 900.0, Health.BROKEN)
    probed = trend_of((replace(WEB, counts_requests=True), failing))
    assert probed.is_probe
    assert (probed.requests_per_minute[-1], probed.errors_permille[-1]) == (NO_DATA, 1_000)
    assert not trend_of((replace(WEB, rate=0.1), failing)).is_probe


def test_a_proxy_that_logs_nothing_while_it_is_down_shows_the_errors_of_its_probe():
    failing = LinkRow("users", "web", 0.0, 1.0, 0.0, 900.0, Health.BROKEN)
    silent = replace(WEB, counts_requests=True)
    trend = trend_of((replace(silent, rate=2.0), None), (silent, failing))
    assert not trend.is_probe
    assert trend.errors_permille[-2:] == (0, 1_000)


def test_a_trend_begins_again_when_the_clock_is_set_back():
    recorder = TrendRecorder()
    for at_ms in (T, T + STEP_MS, T - 3_600_000):
        assert bool(recorder.rows) == (at_ms < T)
        recorder.see(ScreenState(at_ms, services={"web": replace(WEB, rate=1.0)}))
    assert recorder.rows == {}


def test_an_access_log_gives_a_service_its_rate_errors_and_latency():
    window = SlidingWindow(FLEET, cadence=UNDECLARED)
    for second in (0, 1):
        totals = RequestTotals(
            service="proxy",
            upstream="web",
            requests=5 + 20 * second,
            failed=5 * second,
            duration_ms=600 * second,
        )
        at_ms = T + 1_000 * second
        window.add(ChecksObservation(at_ms, CheckReport(at_ms=at_ms, traffic=(totals,))))
    rows = service_rows(window, T + 2_000)
    assert (rows["web"].rate, rows["web"].errors, rows["web"].mean_ms) == (2.0, 0.25, 30.0)
    assert not rows["db"].counts_requests
    assert not service_rows(window, T + 60_000)["web"].counts_requests


def test_a_host_without_a_recent_report_is_not_healthy():
    nodes = {
        name: NodeRow(name, role, name != "b", 0, "", None, False, (), ())
        for name, role in (("engine", NodeRole.ENGINE), ("a", NodeRole.NODE), ("b", NodeRole.NODE))
    }
    full = CheckFinding(
        check="disk.full",
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject("mount", "/"),
        summary="/ is full.",
    )
    report = CheckReport(at_ms=T, usage=HostUsage(memory=40, disk=100, disk_mount="/"))
    reports = {"": report, "a": replace(report, findings=(full,)), "b": replace(report, at_ms=1)}
    rows = host_rows(nodes, reports, T)
    assert (rows["engine"].health, rows["engine"].cpu, rows["engine"].memory) == ("ok", NO_DATA, 40)
    assert (rows["a"].health, rows["a"].note) == (Health.BROKEN, "/ is full")
    assert (rows["b"].health, rows["b"].disk, rows["b"].note) == ("unknown", NO_DATA, "unreachable")


def test_each_gap_names_its_remedy_and_many_services_share_one():
    window, names = SlidingWindow(FLEET, cadence=UNDECLARED), {it.name for it in FLEET.service}
    denied = CollectorStatus(name="disks", checks=("disk.full",), error="denied", permission="root")
    report = CheckReport(at_ms=T, collectors=(denied,))
    window.add(ChecksObservation(T, report))
    settings = ConfiguredMonitoring(False, names, (), names - {"db"})
    gaps = gap_rows(ScreenState(T + 60_000), settings, window, [report])
    assert "[probe] url" in gaps["probe"].remedy
    assert gaps["check disks"].remedy == "Grant root"
    assert gaps["health"].summary == "No health check tests proxy, web, worker and 3 more"
    assert (gaps["log db"].service, '"db"' in gaps["log db"].remedy) == ("db", True)
    assert not any(it.startswith("status") for it in gaps)


@pytest.mark.parametrize(("error", "is_gap"), [("", False), ("login refused", True)])
def test_a_store_that_is_queried_needs_no_health_check(error, is_gap):
    window, names = SlidingWindow(FLEET, cadence=UNDECLARED), {it.name for it in FLEET.service}
    checks = ("datastore.connections",)
    status = CollectorStatus(name="PostgreSQL", checks=checks, service="db", ran_ms=T, error=error)
    report = CheckReport(at_ms=T, collectors=(status,))
    window.add(ChecksObservation(T, report))
    settings = ConfiguredMonitoring(True, names, names - {"db"}, names)
    assert ("health db" in gap_rows(ScreenState(T + 60_000), settings, window, [report])) is is_gap


def test_a_followed_log_has_each_line_once_and_counts_the_lost_ones():
    logs = LogTails(first_number=1_000)
    logs.add("web", "info", "first", T)
    cursor = logs.page(LogQuery("web")).cursor
    assert logs.page(LogQuery("web", cursor)).lines == ()
    for number in range(MAX_LINES + 5):
        logs.add("web", "info", f"line {number}", T)
    page = logs.page(LogQuery("web", cursor, limit=10))
    assert (page.lines[-1].text, page.skipped) == (f"line {MAX_LINES + 4}", MAX_LINES - 5)
    assert len(logs.page(LogQuery("web", contains="LINE 30", limit=10**9)).lines) == 6
    assert logs.page(LogQuery("web", after=7)).lines, "the cursor of an earlier engine"


def test_no_secret_is_shown_or_found_by_a_search():
    logs = LogTails()
    logs.add("web", "error", "\x1b[31mpassword=hunter2\x1b[0m\nnext", T)
    logs.add("web", "info", "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQC7VJTUt9Us8cKj", T)
    logs.add(
        "web", "info", "x" * (MAX_LINE_CHARS - 25) + " postgres://app:hunter2hunter2@db/app", T
    )
    first, key, cut = (it.text for it in logs.page(LogQuery("web")).lines)
    assert (first, key) == ("password=<secret> next", "<secret>")
    assert cut.endswith("x …")
    assert logs.page(LogQuery("web", contains="hunter")).lines == ()


def test_availability_counts_overlapping_outages_once_and_splits_them_at_midnight():
    hour_ms = DAY_MS // 24
    rows = [
        PastIncident("f/a#4", "later", "recovered", T + 20 * hour_ms, T + 21 * hour_ms),
        PastIncident("f/a#3", "open", "recovered", T + 11 * hour_ms, T + 13 * hour_ms),
        PastIncident("f/a#2", "noise", "unfounded", T, T + 1),
        PastIncident("f/a#1", "night", "recovered", T - hour_ms, T + 2 * hour_ms),
    ]
    outages = [(T - hour_ms, T + 2 * hour_ms), (T, T + hour_ms), (T + 11 * hour_ms, 0)]
    period = (T - 10 * hour_ms, T + 12 * hour_ms)
    found = reliability(rows, outages, period, 3, UTC, is_probed=True)
    assert [(it.number, bool(it.closed_ms)) for it in found.incidents] == [
        ("3", False),
        ("1", True),
    ]
    assert [(it.incidents, it.mttr_ms, it.availability) for it in found.days] == [
        (0, None, None),
        (1, 3 * hour_ms, 0.9),
        (1, None, 0.75),
    ]


def test_the_mttr_leaves_out_false_alarms_and_manual_actions():
    rows = [
        PastIncident("f/a#3", "restart", "recovered", T, T + 2_000, is_for_action=True),
        PastIncident("f/a#2", "mistake", "ended by people", T, T + 9_000_000, is_false_alarm=True),
        PastIncident("f/a#1", "outage", "recovered", T, T + 60_000),
    ]
    found = reliability(rows, (), (T, T + DAY_MS // 2), 1, UTC, is_probed=True)
    assert (len(found.incidents), found.mttr_ms, found.days[0].mttr_ms) == (3, 60_000, 60_000)


def test_stored_log_lines_are_bounded_and_do_not_displace_briefs(tmp_path, monkeypatch):
    monkeypatch.setitem(recorded_details.MAX_STORED_BYTES, DetailKind.LOG, 10_000)
    path, rng = tmp_path / "sightings.sqlite", Random(1)
    database = sqlite3.connect(path)
    database.executescript(recorded_details.SCHEMA)
    write_detail(database, DetailKind.BRIEF, "f/a#1", 0, "kept")
    for at_ms in range(1, 2 * recorded_details.TRIM_EVERY_RECORDS):
        write_detail(database, DetailKind.LOG, "web", at_ms, rng.randbytes(1_000))
    database.commit()
    database.close()
    assert [it[0] for it in read_details(path, DetailKind.LOG, bytes)] == list(range(120, 128))
    assert read_details(path, DetailKind.BRIEF, str) == [(0, "f/a#1", "kept")]


def test_only_a_closed_incident_is_listed_as_having_no_automatic_fix():
    waiting = PastIncident("f/a#1", "a crashed", "awaiting_approval", T)
    assert waiting.done == "no fix so far"
    assert replace(waiting, status="recovered", closed_ms=T + 1).done == "no automatic fix"


def test_a_container_with_a_working_health_check_is_no_gap():
    site, names = Site(), {it.name for it in FLEET.service}
    settings = ConfiguredMonitoring(False, names, names - {DB}, names)
    for health, is_gap in (("unchecked", True), ("healthy", False), ("cannot run", True)):
        site.processes[DB] = replace(site.processes[DB], health=ContainerHealth(health))
        site.run(40, step_s=5)
        gaps = gap_rows(ScreenState(site.now_ms), settings, site.windows[0], [])
        assert ("health db" in gaps) == is_gap
