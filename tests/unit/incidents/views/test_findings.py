"""Notifications, lists and the UI name the object that a direct check has found."""

from pathlib import Path

import msgspec

from engine.checks.model import CheckedObject
from engine.incidents.finding_store import FILE_NAME, read_findings
from engine.incidents.postmortem.listing import row_of, with_finding_text
from engine.incidents.views import Projection
from engine.notify.channel import Notification
from engine.notify.delivery import DeliveryAction
from engine.notify.engine_status import EngineStatusReport, FieldLabel
from engine.notify.grouping import NotificationGrouper
from engine.notify.json_payload import body_of
from tests.unit.agents.checked_site import DB, WEB
from tests.unit.incidents.views.findings_site import COMMAND, LOCK, ROUTE, ShownSite, lock_summary


def locked(folder: Path) -> ShownSite:
    site = ShownSite(folder)
    site.lock(12)
    site.run(10)
    return site


def test_a_notification_names_the_confirmed_cause_and_the_next_command(tmp_path: Path) -> None:
    problem = locked(tmp_path).problem
    facts = {it.label: it.words for it in problem.facts}

    assert problem.title == f"Cause (confirmed): {lock_summary(12)}"
    assert facts[FieldLabel.CONFIRMED] == lock_summary(12)
    assert (facts[FieldLabel.NEXT_COMMAND], problem.do) == (COMMAND, f"Run: {COMMAND}")
    assert "%" not in str(facts)


def test_a_webhook_has_the_cause_status_and_the_finding(tmp_path: Path) -> None:
    report = EngineStatusReport(1, "site", "00", 0, troubles=(locked(tmp_path).problem,))
    (message,) = NotificationGrouper().step(report, (), 1)
    data = msgspec.json.decode(body_of(Notification(DeliveryAction.OPEN, message, "1"), 1))["data"]

    assert data["cause_status"] == "confirmed"
    assert data["finding"]["object"] == {"kind": "session", "name": "4711"}
    assert (data["finding"]["check"], data["finding"]["next_command"]) == (LOCK.id, COMMAND)


def test_changing_numbers_and_a_restart_do_not_change_the_notification(tmp_path: Path) -> None:
    site = locked(tmp_path)
    first = site.problem
    for queries in (40, 20):
        site.lock(queries)
        site.run(3)
    site.restart_engine()
    site.run(1)

    assert site.problem == first
    site.heal()
    site.run(30)
    ((stored,),) = read_findings(site.ledger).values()
    assert stored.worst.summary == lock_summary(40)


def test_a_list_row_has_the_checks_cause_and_no_text_of_the_monitored_system(
    tmp_path: Path,
) -> None:
    site = locked(tmp_path)
    row = row_of(site.incidents[0], 1, 0, council=site.council)

    assert (row.cause_status, row.service) == ("confirmed", DB)
    assert (row.told, row.kind) == (LOCK.cause, LOCK.fault)
    assert row.title == f"{LOCK.title} (session 4711, service db, 12 queries)"
    stored = read_findings(site.ledger)[row.key]
    assert with_finding_text(row, [it.worst for it in stored]).title == lock_summary(12)


def test_a_damaged_store_is_replaced(tmp_path: Path) -> None:
    (tmp_path / FILE_NAME).write_bytes(b"not a database" * 500)

    assert lock_summary(12) in locked(tmp_path).problem.title
    assert read_findings(tmp_path / "ledger.sqlite")


def test_a_symptom_is_named_and_not_called_a_confirmed_cause(tmp_path: Path) -> None:
    site, summary = ShownSite(tmp_path), "62% of requests to /news/* fail with HTTP 500"
    site.failing_per_s = 6
    site.find(ROUTE, WEB, object=CheckedObject("route", "/news/*"), summary=summary, limit=9)
    site.run(20)
    problem = site.problem

    assert problem.title.startswith(summary)
    assert problem.cause_status != "confirmed"
    assert "100%" not in str(problem.facts)


def test_notices_have_no_text_of_the_monitored_system(tmp_path: Path) -> None:
    site = locked(tmp_path)
    assert site.texts is not None
    projection = Projection(site.council, site.windows[0])
    projection.findings = site.texts.worst
    state = projection.state(site.now_ms)

    assert state.incident is not None
    assert (state.incident.cause_status, state.incident.cause) == ("confirmed", lock_summary(12))
    assert "ALTER" not in str(state.notices)
