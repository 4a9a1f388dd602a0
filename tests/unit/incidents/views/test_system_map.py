"""The map's rows, and what status, doctor, the web page and a replay make of them."""

import argparse
import json

import msgspec
import pytest
from msgspec.structs import replace

from controlroom.window.scene.map_objects import floor_rows
from engine.cli.common import engine_state
from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor import instance as doctor_instance
from engine.cli.status import command as status
from engine.core.limitation import Limitation
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.observe.checks.model import CheckReport, CollectorStatus
from engine.observe.topology.model import DISCOVERY_SUBJECT
from engine.outputs.web.overview_page import overview_page
from engine.reports.incidents.detail_recorder import DetailRecorder
from engine.reports.incidents.recorded_details import DetailKind, read_details
from engine.reports.incidents.state_history import StateHistory, read_state_history
from engine.reports.incidents.stored_queries import StoredRows
from engine.reports.incidents.views.log_tail import LogTails
from engine.reports.incidents.views.status_report import (
    FleetStatus,
    fleet_status,
    status_lines,
    status_object,
)
from engine.reports.incidents.views.system_map import MapView
from engine.stream.state import Health, MuteRow
from engine.stream.state_delta import diff
from tests.mapped_fleet import BANK, NOW_MS, report, shown
from tests.unit.agents.checked_site import FLEET


def test_a_service_whose_site_is_down_is_not_healthy():
    state = shown(report(down="z.example"))
    web = replace(state.services["web"], seen_by="status")
    assert doctor_instance._service(web).status is DoctorStatus.WARN
    assert [it.status for it in doctor_instance.site_findings(state)] == [
        DoctorStatus.WARN,
        DoctorStatus.OK,
    ]
    assert fleet_status(state) is FleetStatus.CRITICAL


def test_a_muted_site_that_is_down_is_a_warning():
    mute = MuteRow("site:z.example", "site", "z.example", "", "operator")
    state = replace(shown(report(down="z.example")), mutes={mute.target: mute})
    printed = msgspec.to_builtins(status_object(state))
    assert (printed["status"], printed["sites"][0]["state"]) == ("warning", "down")


def test_a_mute_of_a_healthy_site_is_a_warning_only_if_nobody_asked_for_it():
    for origin, result in (("operator", FleetStatus.OK), ("known-problem", FleetStatus.WARNING)):
        mute = MuteRow("site:z.example", "site", "z.example", "", origin)
        assert fleet_status(replace(shown(report()), mutes={mute.target: mute})) is result


def test_a_failing_service_is_never_ok_whoever_has_muted_it():
    state = shown(report())
    services = state.services | {"web": replace(state.services["web"], health=Health.BROKEN)}
    for origin in ("operator", "known-problem", "false-alarm"):
        mute = MuteRow("service:web", "service", "web", "", origin)
        muted = replace(state, services=services, mutes={mute.target: mute})
        assert fleet_status(muted) is FleetStatus.WARNING


def test_a_stale_report_is_unknown_even_if_its_clock_is_ahead():
    view, last = MapView(), report(at_ms=NOW_MS + 60_000)
    assert fleet_status(shown(last, view=view)) is FleetStatus.OK
    state = shown(last, view=view, at_ms=NOW_MS + 21_000)
    assert state.sites["s00.example"].health is state.externals[BANK].health is Health.UNKNOWN
    assert fleet_status(state) is FleetStatus.UNKNOWN


def test_an_old_probe_in_a_new_report_is_unknown():
    later_ms = NOW_MS + 3_600_000
    assert fleet_status(shown(report(at_ms=later_ms), at_ms=later_ms)) is FleetStatus.UNKNOWN


def test_a_site_on_two_machines_shows_its_worse_state():
    state = shown(report(down="s00.example"), replace(report(), node="b"))
    assert state.sites["s00.example"].health is Health.BROKEN


def test_a_fleet_without_a_map_gets_its_tree_from_the_manifest():
    state = shown()
    assert {it.name for it in state.map.lines} == {it.name for it in FLEET.service}
    assert any(it.depth for it in state.map.lines)
    assert fleet_status(state) is FleetStatus.OK
    assert overview_page(state, "", None) == overview_page(replace(state, map=None), "", None)


def test_an_unchanged_map_is_sent_and_stored_once_and_is_replayed(tmp_path):
    view, path = MapView(), tmp_path / STATE_HISTORY_FILE_NAME
    history = StateHistory(path)
    recorder = DetailRecorder(history, LogTails(first_number=1), lambda _: None)
    states = [
        shown(report(500, at_ms=it), view=view, at_ms=it)
        for it in range(NOW_MS, NOW_MS + 3_000, 1_000)
    ]
    for state in states:
        recorder.see(state)
        history.see(state, 1_000_000 * state.at_ms)
    history.close()
    assert diff(states[0], states[-1]).only_time
    for kind in (DetailKind.MAP, DetailKind.MAP_HEALTH):
        assert len(read_details(path, kind, object)) == 1
    *_, (_, stored) = read_state_history(path)
    assert (stored.map, stored.sites) == (None, {})
    assert StoredRows(tmp_path / "ledger.sqlite").in_state(stored) == states[-1]


def test_the_one_failing_site_of_100_is_in_view_and_its_name_stays_text():
    name = "z<i>\x1b[2J"
    state = shown(report(99, name))
    html = "".join(overview_page(state, "", None).parts.values())
    assert html.index("z&lt;i&gt;") < html.index("s00.example") < html.index("<details>")
    assert "<i>" not in html
    assert "\x1b" not in "".join(status_lines(state))
    assert {f"site:{name}>nginx", f"web>external:{BANK}"} <= floor_rows(state).links.keys()


def test_status_shows_a_freeze():
    state = shown(report())
    frozen = replace(state, swarm=replace(state.swarm, frozen=True))

    assert [status_object(it)["is_frozen"] for it in (state, frozen)] == [False, True]
    (line,) = set(status_lines(frozen)) - set(status_lines(state))
    assert line.startswith("Automation is frozen")


def test_status_ends_with_what_was_left_out():
    assert list(status_lines(shown(report())))[-1] == "  caddy: Its configuration cannot be read."


def test_status_is_unknown_without_an_engine(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(engine_state, "TIMEOUT_S", 0.0)
    assert status.run(argparse.Namespace(data_dir=tmp_path, connect="", json=True)) == 3
    assert "not running" in json.loads(capsys.readouterr().out)["error"]


def test_a_site_whose_visitors_fail_is_not_counted_as_up():
    found = report(3)
    first, second, *rest = found.sites
    sites = (replace(first, is_degraded=True), replace(second, is_doubted=True), *rest)
    summary = next(status_lines(shown(replace(found, sites=sites))))
    assert f"Sites: 1 degraded, 1 unknown, {len(rest)} up." in summary


@pytest.mark.parametrize("has_map", [True, False])
def test_a_failed_scan_for_services_is_not_ok(has_map):
    healthy = report() if has_map else CheckReport(at_ms=NOW_MS)
    failed = CollectorStatus(name=DISCOVERY_SUBJECT, checks=())
    failed = failed.because(Limitation("The last scan for services failed"))
    state = shown(replace(healthy, collectors=(*healthy.collectors, failed)))

    assert fleet_status(state) is FleetStatus.UNKNOWN
    assert "The last scan for services failed" in list(status_lines(state))[1]
