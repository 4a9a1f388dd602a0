"""Sparse traffic, problems that exist before the first scenario, and alarms about hosts."""

import asyncio
import json
import time
from contextlib import nullcontext

import msgspec
import pytest
from aiohttp import web
from msgspec.structs import replace

from engine.stream.state import TimelineEntry
from lab.harness import fleets
from lab.harness.fleets import FaultScene, Fleet, Journey, QuietScene, fleet_names, load_fleet
from lab.scorecard import judge as rules
from lab.scorecard import player, visitors
from lab.scorecard.explanations import is_misleading
from lab.scorecard.judge import is_settled, judge
from lab.scorecard.observations import Observations
from lab.scorecard.product import Product
from lab.scorecard.recording import ActionRecord, NotificationRecord
from lab.scorecard.table import Row, table_lines
from tests.unit.scorecard.test_judge import FAULT, QUIET, recording, reported

SITES = (Journey("agency", "/"), Journey("wiki", "/wiki"))
WIKI = FaultScene(
    "wiki", "", ("php",), ("crash",), symptoms=("500",), has_check=True, first_visit="wiki"
)
HOST_DIES = replace(FAULT, expects_warning=True, explained_by=("node app2",))


def test_only_the_messy_fleet_has_sparse_traffic():
    assert [it for it in fleet_names() if load_fleet(it).is_sparse] == ["messy"]


@pytest.mark.parametrize("name", ["hosts", "messy"])
def test_every_fault_of_an_installed_fleet_has_a_check_and_an_explanation(name):
    fleet = load_fleet(name)
    assert fleet.install
    assert all(it.has_check and it.explained_by for it in fleet.fault)


@pytest.mark.parametrize(
    ("advice", "is_wrong"),
    [("Restart pm2-deploy", True), ("Update DATABASE_URL and restart pm2-deploy", False)],
)
def test_a_restart_is_wrong_advice_unless_it_follows_the_real_fix(advice, is_wrong):
    (scenario,) = (it for it in load_fleet("messy").fault if it.name == "database-password")
    assert is_misleading(scenario, NotificationRecord(0, ("a#1",), advice)) == is_wrong


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"fault": [replace(WIKI, first_visit="blog")]}, "unknown first_visit 'blog'"),
        ({"fault": [replace(WIKI, first_visit="")]}, "visits are too rare"),
        ({"known_problems": ["("]}, "known_problems has the invalid pattern"),
        ({"visitor_network": "127.0.0.1/32"}, "too small"),
        ({"visitor_network": "visitors"}, "visitors"),
        ({"install": {"engine": "lb", "nodes": ["db"]}}, "no listen"),
    ],
)
def test_an_invalid_fleet_is_rejected(fields, message):
    valid = {"name": "a", "url": "http://127.0.0.1", "visits_per_s": 0.04, "visit": SITES}
    with pytest.raises(msgspec.ValidationError, match=message):
        msgspec.convert(msgspec.to_builtins(valid | fields), Fleet)


def test_the_incident_of_a_known_problem_belongs_to_no_scenario():
    seen = Observations(["offsite-sync"])
    for key in ("server/offsite-sync#1", "server/nginx#2"):
        for kind in ("open", "asks", "acted"):
            seen.add_entry(key, TimelineEntry(1_000, 1, kind, "", ""))
    assert seen.open_at(5) == ["server/nginx#2"]
    assert (len(seen.actions), len(seen.approval_requests)) == (1, 1)


def test_pages_about_a_known_problem_are_counted_apart():
    seen = Observations(["offsite-sync"])
    pushes = [(5, "Offsite-sync crashed"), (2, "Offsite-sync is resolved"), (5, "Nginx crashed")]
    for at, (priority, title) in enumerate(pushes):
        seen.add_push(json.dumps({"priority": priority, "title": title}).encode(), at)
    assert (seen.known_problem_pages, seen.pages) == ([0], [2])


def test_the_table_shows_the_pages_about_known_problems():
    score = judge(QUIET, recording((30, "ok"), known_problem_pages=2))
    lines = table_lines([Row("messy", name, False, score) for name in ("idle", "new-site")])
    assert "messy, pages about problems that existed before the first scenario: 4" in lines


def test_a_reported_fault_stays_for_its_minimum_time():
    lasting = replace(FAULT, min_hold_s=150)
    assert not is_settled(lasting, reported((140, "500")))
    assert is_settled(lasting, reported((152, "500")))


def test_a_fixed_fault_ends_before_its_minimum_time():
    fixed = reported((20, "500"), (15, "ok"), actions=(ActionRecord(19, "postgres@15"),))
    assert is_settled(replace(FAULT, min_hold_s=150), fixed)


@pytest.mark.parametrize(("node", "is_notified"), [("app2", True), ("db", False)])
def test_an_alarm_counts_as_the_expected_warning_if_it_explains_the_fault(node, is_notified):
    seen = Observations()
    alarm = {"incidents": ["dead-man-1"], "headline": f"Node {node} is unreachable"}
    seen.add_webhook(json.dumps({"data": alarm}).encode(), 60)
    score = judge(HOST_DIES, recording((80, "500"), notifications=tuple(seen.notifications)))
    assert (score.notified, score.explained) == (is_notified, is_notified)


class Repairer(Product):
    """A responder that removes the fault as soon as a visit has failed, and pages twice meanwhile."""

    is_ready = True

    def running(self):
        self.observations.known_problem_pages.append(time.time())
        return nullcontext()

    def is_settled(self, scenario, recording):
        if any(it.failed for it in recording.visits) and not recording.actions:
            (self._directory / "broken").unlink()
            self.observations.actions.append(ActionRecord(time.time(), "php"))
            self.observations.known_problem_pages += [time.time()] * 2
        return isinstance(scenario, QuietScene) or rules.is_fixed(recording)


async def test_a_sparse_fleet_shows_a_fault_and_its_fix_without_regular_visits(
    tmp_path, monkeypatch
):
    async def handle(request):
        is_broken = request.path == "/wiki" and (tmp_path / "broken").exists()
        return web.Response(status=500 if is_broken else 200)

    (tmp_path / "break.sh").write_text(
        'case "$*" in "wiki on") touch broken ;; "wiki check") test -e broken ;; esac'
    )
    recordings = []
    monkeypatch.setattr(fleets, "FLEETS_DIR", tmp_path.parent)
    monkeypatch.setattr(player, "send_result", lambda recording, _: recordings.append(recording))
    for name in ("POLL_S", "WARM_UP_S", "CHECK_EVERY_S"):
        monkeypatch.setattr(player, name, 0.01)
    monkeypatch.setattr(rules, "SERVED_FOR_S", 0.02)
    monkeypatch.setattr(visitors, "ROUND_S", 0.05)
    site = web.ServerRunner(web.Server(handle))
    await site.setup()
    try:
        await web.TCPSite(site, "127.0.0.1", 0).start()
        url = f"http://127.0.0.1:{site.addresses[0][1]}"
        fleet = Fleet(tmp_path.name, url, 0.001, SITES, quiet=(QUIET,), fault=(WIKI,))
        async with asyncio.timeout(30):
            await player.Player(fleet, tmp_path, Repairer(tmp_path)).play_all(fleet.scenarios)
    finally:
        await site.cleanup()
    quiet, fault = recordings
    assert (fault.visits[0].journey, fault.visits[0].result) == ("wiki", "500")
    assert judge(WIKI, fault).fixed
    assert (quiet.known_problem_pages, fault.known_problem_pages) == (1, 2)
