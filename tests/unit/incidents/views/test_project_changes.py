"""Pages show one edit of a project as one change, and leave out other projects."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.observe.changes.observer import PartsReading
from engine.outputs.summary.change_text import as_one_change, shared_edits, shown_change
from engine.outputs.summary.what_changed import what_changed
from engine.reports.incidents.views import change_facts
from engine.stream.changes import WhatChanged
from tests.example_changes import entry
from tests.unit.agents.checked_site import BEGAN_MS, DB, PROXY, WEB, WIKI
from tests.unit.agents.test_container_verdicts import PROJECTS, DockerHost
from tests.unit.changes.test_tracker import SERVICES, Machine, file
from tests.unit.incidents.views.test_what_changed import history


@pytest.mark.parametrize("probed", [WEB, WIKI])
def test_only_the_proxy_and_the_dependencies_are_listed_from_other_projects(probed):
    host = DockerHost(probed)
    host.answer(500)
    host.run(24, step_s=2)
    changes = history(*(entry(it, BEGAN_MS) for it in PROJECTS))
    changes = replace(changes, groups=PROJECTS | {DB: "shared"})
    found = what_changed(host.incidents[0], host.state_machine, changes, (), host.now_ms)

    assert {it.service for it in found.others} == {PROXY, WEB, DB}
    assert WIKI in found.excluded


def test_the_variables_of_one_project_are_one_change():
    changes = (
        entry(it, BEGAN_MS, kind=ChangeKind.ENVIRONMENT, group=PROJECTS[it], summary=text)
        for it, text in ((WEB, "A changed."), (DB, "B changed."), (WIKI, "A changed."))
    )
    shown = map(as_one_change, shared_edits(map(shown_change, changes)))

    assert [(it.service, it.summary) for it in shown] == [
        ("web, db", "A changed. B changed."),
        ("wiki", "A changed."),
    ]


def test_an_escalation_shows_what_the_undo_has_left(monkeypatch):
    monkeypatch.setattr(change_facts, "describe_what_changed", lambda _: [])
    summary = SimpleNamespace(what_changed=WhatChanged(reminders=("Not started: web.",)))

    assert "Not started: web." in str([*change_facts.change_facts(summary, is_for_person=True)])


def test_the_tracker_records_the_project(tmp_path):
    machine = Machine(tmp_path)
    tracker = machine.stored.tracker
    tracker.update({"containers": PartsReading(groups={"shop": "store"})}, machine.now_ms)
    machine.read(file("a"))
    (change,) = machine.read(file("b"))
    state = machine.stored.state_of("shop", SERVICES)
    machine.stored.close()

    assert change.group == state.group == "store"
