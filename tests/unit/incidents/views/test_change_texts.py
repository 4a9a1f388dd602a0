"""Texts about changes claim no failure and no restart that did not happen."""

from datetime import UTC
from pathlib import Path

from msgspec.structs import replace

from controlroom.console.draw.ledger import _operations
from engine.cli.change.history import _details
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.state_machine import StateEvent
from engine.core.types import (
    ChangeInitiator,
    ChangeKind,
    IncidentDiagnosed,
    RevertRequested,
    ServiceChangeKind,
    ServiceChangeObserved,
)
from engine.outputs.summary.actions import changes_before
from engine.outputs.summary.change_text import shown_change
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import PrecedingChange
from engine.reports.assistant.ask.first_line import IncidentAnswerer
from engine.reports.incidents.postmortem.builder import build_postmortem
from engine.reports.incidents.postmortem.collector import IncidentCollector
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem
from engine.reports.incidents.postmortem.timeline import phrase_of
from engine.reports.incidents.views.situation import open_problems
from engine.stream.changes import WhatChanged
from tests.cluster_harness import AGENTS, CHECKOUT, OPERATOR, PAYMENTS, VERIFIER
from tests.example_changes import HEALTHY, entry
from tests.unit.agents.checked_site import DB, WEB
from tests.unit.agents.deployed_site import DeployedSite
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS, fixed_crash, write_ledger


def test_a_requested_undo_of_a_healthy_change_claims_no_failure() -> None:
    site = DeployedSite()
    site.change(DB, ChangeKind.SCHEMA)
    site.run(8)
    change = site.deploy()
    site.run(90)
    site.harness.submit(OPERATOR, RevertRequested(site.harness.command(), change.id))
    site.run(30)

    (problem,), _ = open_problems(
        site.state_machine, site.windows[0], {}, {}, site.now_ms, ImpactTracker()
    )
    assert problem.title == "An operator requested the undo of a change of web"
    site.execute()
    site.run(60)
    gathered = IncidentCollector(
        problem.key, site.state_machine, Epochs(Committee(site.harness.genesis, VERIFIER))
    )
    gathered.incident = site.incidents[0]
    text = render_postmortem(build_postmortem(gathered), DocumentFormat.TEXT)
    assert "errors" not in text
    assert "defect" not in text
    assert "the failure followed" not in text
    diagnosis = next(it for it in site.submitted if isinstance(it, IncidentDiagnosed))
    event = StateEvent(1, "diagnosed", AGENTS[1], gathered.key, diagnosis)
    assert "operator requested" in phrase_of(
        event, gathered.incident, state_machine=site.state_machine
    )


def test_the_restart_of_a_deployment_that_is_not_listed_is_not_called_manual() -> None:
    harness = fixed_crash()
    by = ChangeInitiator.PERSON
    for agent in AGENTS:
        harness.submit(
            agent,
            ServiceChangeObserved(PAYMENTS, ServiceChangeKind.RESTARTED, by, BEGAN_MS - 300_000),
        )
    incident = harness.state_machine.incidents[CHECKOUT]
    listed = WhatChanged(others=(shown_change(entry(PAYMENTS, BEGAN_MS - 1_000, HEALTHY)),))

    def texts(logged: WhatChanged) -> str:
        return str(
            [
                it.text
                for it in changes_before(incident, harness.state_machine, BEGAN_MS, (), logged)
            ]
        )

    assert "restarted" in texts(listed)
    assert "restarted" not in texts(replace(listed, omitted=1))


def test_the_first_line_names_only_the_newest_of_many_changes(tmp_path: Path) -> None:
    past = IncidentHistory(write_ledger(fixed_crash(), tmp_path), tmp_path / "cache")
    past.all()
    report = past.postmortem(CHECKOUT)
    assert report.incident_summary is not None
    changes = tuple(PrecedingChange(PAYMENTS, f"edit {it}", BEGAN_MS + it) for it in range(5))

    line = IncidentAnswerer(
        report, replace(report.incident_summary, changes=changes), BEGAN_MS, UTC
    )._changed()

    assert "edit 4" in line
    assert "edit 3" not in line


def test_change_show_does_not_advise_to_undo_an_undo() -> None:
    change = shown_change(entry(WEB, BEGAN_MS, HEALTHY))

    assert "UNDO" in list(_details(change))
    assert "UNDO" not in list(_details(replace(change, is_undo=True)))


def test_the_ledger_panel_does_not_suggest_that_an_entry_was_altered() -> None:
    assert "altered" not in _operations(("diagnosis-1: altered",))
