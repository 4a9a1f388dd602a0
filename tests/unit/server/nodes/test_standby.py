"""The standby notifier: when it pages, what it receives, and what remains in the record."""

import pytest

from engine.cli.incident.host_outages import describe_outage, outage_rows
from engine.cli.node.spread import SpreadPlan, describe_plan
from engine.core.paths import DataPaths
from engine.outputs.notify.engine_status import EngineStatusReport, NotificationStage, OpenProblem
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifyConfig
from engine.server.external_monitor.standby_detector import EngineOutage, StandbyDetector
from engine.server.external_monitor.standby_messages import standby_status
from engine.server.external_monitor.standby_settings import StandbySettings, standby_channels
from engine.server.nodes.agent_placement import plan_agent_moves
from engine.server.nodes.join_protocol import StandbyReport
from engine.server.nodes.own_host_incidents import HOLD_MS, OwnHostIncidents
from engine.server.nodes.redundancy import Layout, choose_bus_nodes, survival
from engine.server.nodes.standby_registry import StandbyRegistry
from engine.stream.findings import FindingObject, ShownFinding

UNIX_MS = 1_800_000_000_000


def play(*phases, outages=()):
    """Return the outages after phases of (state, seconds)."""
    detector, now_ms = StandbyDetector(outages, 0), 0
    for state, seconds in phases:
        for _ in range(seconds):
            now_ms += 1_000
            if state == "up":
                detector.engine_contact(now_ms)
            elif state != "cut off":
                detector.witness("app2", now_ms)
            detector.step(now_ms, UNIX_MS + now_ms, host_responds=state in ("up", "stopped"))
    return detector.outages


def test_a_dead_host_is_one_outage_from_the_last_contact_to_the_first():
    assert play(("up", 10), ("off", 90), ("stopped", 10), ("up", 20)) == [
        EngineOutage(UNIX_MS + 10_000, True, ("app2",), UNIX_MS + 70_000, False, UNIX_MS + 111_000)
    ]


def test_a_short_reboot_is_recorded_without_a_page():
    (outage,) = play(("up", 10), ("off", 45), ("stopped", 40), ("up", 20))
    assert (outage.paged_ms, outage.ended_ms) == (0, UNIX_MS + 96_000)


@pytest.mark.parametrize(
    "phases",
    [[("stopped", 200)], [("cut off", 900)], [("cut off", 900), ("off", 8)]],
    ids=["engine restarts", "standby is cut off", "a witness reconnects before the engine"],
)
def test_no_outage_is_recorded_if(phases):
    assert play(("up", 10), *phases, ("up", 20)) == []


def test_an_engine_that_stays_stopped_pages_without_blaming_its_host():
    (outage,) = play(("up", 10), ("stopped", 310))
    assert outage.paged_ms
    assert not outage.is_host_down


def test_a_brief_return_does_not_end_the_outage():
    (outage,) = play(("up", 10), ("off", 90), ("up", 8), ("off", 90))
    assert not outage.ended_ms


def test_a_restarted_standby_continues_its_outage():
    before = play(("up", 10), ("off", 90))
    assert play(("off", 200), outages=before) == before


def test_the_page_names_the_site_and_the_resolution_has_its_key():
    settings = StandbySettings("shop", "lb", ("haproxy",), "www.example.test")
    paged, ended = (
        standby_status(play(*phases)[0], settings, "app1", "00", UNIX_MS, has_quorum=False)
        for phases in ([("off", 90)], [("off", 90), ("up", 20)])
    )
    (problem,) = paged.problems
    assert problem.title == "Host lb is down, with the site www.example.test"
    assert any("nothing is detected or fixed" in it.words for it in problem.facts)
    assert (ended.problems, [it.key for it in ended.ended]) == ((), [problem.key])


def test_the_standby_gets_only_the_secrets_of_channels_that_work_elsewhere(tmp_path):
    for name in ("slack-bot-token", "slack-app-token", "pagerduty-routing-key", "heartbeat-url"):
        (tmp_path / name).write_text("made-up")
        (tmp_path / name).chmod(0o600)
    notify = NotifyConfig(
        slack="#ops",
        webhook="http://127.0.0.1:9/hook",
        command=("/bin/true",),
        teams=True,
        page=("command", "pagerduty", "teams"),
        heartbeat=True,
    )
    channels = standby_channels(notify, Secrets(str(tmp_path), {}))
    assert channels.names == ["slack", "pagerduty"]
    assert set(channels.secrets) == {"slack-bot-token", "pagerduty-routing-key"}
    assert set(channels.left_out) == {"webhook", "command", "teams"}
    assert not channels.notify.heartbeat
    plan = "\n".join(describe_plan(SpreadPlan({}, ("app1",), "app1", ""), channels))
    assert "slack-bot-token, pagerduty-routing-key" in plan
    assert "made-up" not in plan


def test_a_machine_that_takes_the_standbys_name_is_not_the_standby(tmp_path):
    registry = StandbyRegistry(DataPaths(tmp_path).make())
    registry.assign("app1", b"key")
    assert [registry.node({"app1": key}) for key in (b"key", b"other")] == ["app1", ""]


def test_a_reported_outage_is_listed_once_with_its_end_and_its_page(tmp_path):
    paths = DataPaths(tmp_path).make()
    registry = StandbyRegistry(paths)
    registry.assign("app1", b"key")
    for ended_ms in (0, UNIX_MS + 90_000):
        outage = EngineOutage(UNIX_MS, True, (), UNIX_MS + 60_000, True, ended_ms)
        report = StandbyReport(b"", "app1", UNIX_MS, True, (outage,))
        registry.take(report, UNIX_MS, "lb", "www.example.test", ("haproxy",))
    (row,) = outage_rows(paths.engine_ledger)
    assert (row.key, row.opened_ms, row.closed_ms) == ("outage-1", UNIX_MS, UNIX_MS + 90_000)
    assert "the standby notifier on app1 paged at" in describe_outage(row)
    assert (registry.can_page(UNIX_MS), registry.can_page(UNIX_MS + 60_000)) == (True, None)


@pytest.mark.parametrize(("hosts", "critical"), [(3, 2), (4, 1), (5, 0), (9, 0)])
def test_only_five_hosts_keep_fixing_after_any_loss_but_three_page(hosts, critical):
    nodes = tuple(f"n{it}" for it in range(1, hosts))
    agents = dict.fromkeys("abcde", "")
    agents |= plan_agent_moves(agents, nodes)
    result = survival(Layout(agents, 4, ("", *choose_bus_nodes([], nodes, "")), nodes, "n1"))
    assert (len(result.stops_fixes), result.standby) == (critical, "n1")


@pytest.mark.parametrize(("buses", "reachable"), [(("",), ("a", "b")), (("", "a"), ("a",))])
def test_a_standby_without_a_bus_server_or_a_witness_does_not_count(buses, reachable):
    assert survival(Layout({}, 4, buses, reachable, "a")).standby == ""


def test_the_returning_engine_holds_back_only_the_incident_about_its_own_host():
    def down(host):
        finding = ShownFinding("00", "host.down", FindingObject("host", host), "")
        return OpenProblem(host, host, "", NotificationStage.PEOPLE, finding=finding)

    status = EngineStatusReport(0, "shop", "00", 0, problems=(down("engine"), down("db")))
    incidents = OwnHostIncidents()
    assert [it.key for it in incidents.held_back(status, 0).problems] == ["db"]
    assert incidents.held_back(status, HOLD_MS) == status
