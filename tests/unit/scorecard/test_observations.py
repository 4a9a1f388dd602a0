"""The scorecard parses the product's real output. A missed field would wrongly look like no activity."""

from pathlib import Path

import msgspec
import pytest

import main
from engine.observe.fleet.findings import OrchestratorFindingKind
from engine.outputs.notify.channel import DeliveryAction, Notification
from engine.outputs.notify.json_payload import body_of
from engine.outputs.notify.message import NotificationMessage, NotificationStage
from engine.reports.incidents.replay import read_recording
from engine.stream.changes import ShownChange, WhatChanged
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.past_incidents import PastIncident
from engine.stream.state import TimelineEntry
from lab.scorecard import observations
from lab.scorecard.observations import Observations
from lab.scorecard.recording import ChangeRecord, WarningRecord

LEDGER = Path(__file__).parents[3] / "assets" / "incidents" / "kill-payments" / "ledger.sqlite"


def test_a_recorded_incident_gives_its_action_and_its_diagnosis(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    state, seen = read_recording(LEDGER).frames[-1].state, Observations()
    for entry in state.timeline:
        seen.add_entry(state.incident.key, entry)
    listing = tmp_path / "list.json"
    assert main.main(["incident", "list", "--ledger", str(LEDGER), "--json", str(listing)]) == 0
    seen.add_diagnoses(listing.read_bytes())
    (incident,) = seen.incidents.values()
    assert (incident.service, incident.kind, incident.is_open) == ("payments", "crash", False)
    assert [action.service for action in seen.actions] == ["payments"]


@pytest.mark.parametrize(("outcome", "count"), [("done", 1), ("unknown", 1), ("not-done", 0)])
def test_an_action_counts_unless_it_is_known_not_to_have_happened(outcome, count):
    seen = Observations()
    seen.add_entry("a#1", TimelineEntry(1_000, 1, "acted", "actuator", "", outcome))
    assert len(seen.actions) == count


@pytest.mark.parametrize("stage", NotificationStage)
def test_a_webhook_counts_unless_its_incident_is_over(stage):
    seen = Observations()
    notification = Notification(
        DeliveryAction.OPEN, NotificationMessage("m", "shop", stage, "", keys=("a#1",)), "id"
    )
    seen.add_webhook(body_of(notification, 1_000), at=1.0)
    expected = [] if stage is NotificationStage.OVER else [("a#1",)]
    assert [it.incidents for it in seen.notifications] == expected


def test_an_open_incident_from_before_a_scenario_is_found():
    seen = Observations()
    for key, at_ms, kind in [
        ("a#1", 1_000, "open"),
        ("a#1", 2_000, "closed"),
        ("a#2", 9_900, "open"),
        ("a#3", 10_100, "open"),
    ]:
        seen.add_entry(key, TimelineEntry(at_ms, 1, kind, "council", ""))
    assert seen.open_at(10.0) == ["a#2"]


def test_the_products_form_of_a_change_gives_its_verdict_its_rollback_and_its_blame():
    shown = ShownChange(
        id="c1",
        service="web",
        kind="release",
        at_ms=1_000,
        verdict="unhealthy",
        judged_ms=2_000,
        reverted_ms=3_000,
        diff="+v2",
    )
    seen = Observations()
    seen.add_changes(msgspec.json.encode([shown]))
    assert seen.changes == {
        "c1": ChangeRecord("c1", "web", "release", 1, "+v2", "unhealthy", 2, True, 3)
    }
    seen.add_entry("a#1", TimelineEntry(1_000, 1, "open", "council", ""))
    row = {"key": "a#1", "what_changed": WhatChanged(blamed=(shown,))}
    seen.add_diagnoses(msgspec.json.encode([row]))
    assert seen.incidents["a#1"].blamed_changes == ("c1",)


def test_a_webhook_gives_its_warnings():
    finding = ShownFinding("00", "disk", FindingObject("mount", "/data"), "Full.", service="db")
    message = NotificationMessage("m", "shop", NotificationStage.WARNING, "", warnings=(finding,))
    seen = Observations()
    seen.add_webhook(body_of(Notification(DeliveryAction.OPEN, message, "id"), 1_000), at=1.0)
    assert seen.warnings == [WarningRecord(1.0, "db", "disk", "mount:/data")]


@pytest.mark.parametrize("kind", OrchestratorFindingKind)
def test_a_listed_finding_of_an_orchestrator_gives_its_kind_and_its_object(kind):
    seen = Observations()
    seen.add_entry("a#1", TimelineEntry(1_000, 1, "open", "council", ""))
    row = PastIncident(
        "a#1", "", "open", 1_000, orchestrator_cause=kind, orchestrator_object="Service index"
    )
    seen.add_diagnoses(msgspec.json.encode([msgspec.structs.asdict(row)]))
    incident = seen.incidents["a#1"]
    assert (incident.orchestrator_cause, incident.orchestrator_object) == (kind, "service:index")


@pytest.mark.parametrize(
    ("reader", "writer"),
    [
        (observations._ListedIncident, PastIncident),
        (observations._ListedChange, ShownChange),
        (observations._ListedFinding, ShownFinding),
        (observations._WhatChanged, WhatChanged),
    ],
)
def test_the_product_writes_each_key_that_is_read(reader, writer):
    assert set(reader.__struct_encode_fields__) <= set(writer.__struct_encode_fields__)
