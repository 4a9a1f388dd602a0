"""Notifications, lists and the UI name the object that a direct check has found."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    Anomaly,
    ImpactMeasured,
    IncidentKey,
    IncidentOpened,
    MaintenanceStarted,
    SignalId,
    SignalKind,
)
from engine.observe.checks.model import CheckedObject, CheckReport, CollectorStatus, FindingSeverity
from engine.observe.telemetry.samples import USERS
from engine.outputs.notify.channel import Notification
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import EngineStatusReport, FieldLabel
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.json_payload import body_of
from engine.outputs.summary.findings import as_past, failing_routes
from engine.outputs.summary.formatting import describe_impact
from engine.outputs.summary.model import IncidentSummary, UserImpact
from engine.outputs.summary.traffic_impact import MeasuredTraffic
from engine.reports.assistant.mcp_tools.formatting import format_fleet_state
from engine.reports.incidents.finding_store import FILE_NAME, read_findings
from engine.reports.incidents.postmortem.listing import row_of, with_finding_text
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.coverage import unavailable_check_rows
from engine.reports.incidents.views.warnings import active_warnings, warning_rows
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.state import Health, ScreenState
from tests.cluster_harness import AGENTS, OPERATOR
from tests.unit.agents.checked_site import DB, PROXY, WEB, WIKI
from tests.unit.incidents.views.findings_site import (
    COMMAND,
    FILLING,
    LOCK,
    ROUTE,
    ShownSite,
    lock_summary,
)


def locked(directory: Path) -> ShownSite:
    site = ShownSite(directory)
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


def test_every_notification_names_the_object_from_the_first_one_on(tmp_path: Path) -> None:
    site, titles = ShownSite(tmp_path), set[str]()
    site.lock(12)
    for _ in range(8):
        site.run(1)
        if any(it.status is not IncidentStatus.CLAIMED for it in site.incidents):
            titles.add(site.problem.title)

    assert titles
    assert [it for it in titles if lock_summary(12) not in it] == []


def test_a_webhook_has_the_cause_status_and_the_finding(tmp_path: Path) -> None:
    report = EngineStatusReport(1, "site", "00", 0, problems=(locked(tmp_path).problem,))
    (message,) = NotificationGrouper().step(report, (), 1)
    data = msgspec.json.decode(body_of(Notification(DeliveryAction.OPEN, message, "1"), 1))["data"]

    assert data["headline"].endswith(f". Run: {COMMAND}")
    assert data["cause_status"] == "confirmed"
    assert (data["cause"]["service"], data["cause"]["kind"]) == (
        data["finding"]["service"],
        "locked",
    )
    assert data["finding"]["object"] == {"kind": "session", "name": "4711"}
    assert (data["finding"]["check"], data["finding"]["next_command"]) == (LOCK.id, COMMAND)


def test_changing_numbers_and_a_restart_do_not_change_the_notification(tmp_path: Path) -> None:
    site = locked(tmp_path)
    site.run(20)  # The agents give a low severity only after a while.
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
    row = row_of(site.incidents[0], 1, 0, state_machine=site.state_machine)

    assert (row.cause_status, row.service) == ("confirmed", DB)
    assert (row.cause_id, row.kind) == (LOCK.cause, LOCK.fault)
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
    projection = Projection(site.state_machine, site.windows[0])
    projection.findings = site.texts.worst
    state = projection.state(site.now_ms)

    assert state.incident is not None
    assert (state.incident.cause_status, state.incident.cause) == ("confirmed", lock_summary(12))
    assert "ALTER" not in str(state.notices)


def test_the_error_rate_comes_from_the_access_log_and_is_steady(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    site.failing_per_s = 6
    site.lock(12)
    site.run(10)
    first = site.problem
    site.failing_per_s = 5
    site.run(40)

    assert first.title.startswith("60% of ")
    assert site.problem.title == first.title
    services = Projection(site.state_machine, site.windows[0]).state(site.now_ms).services
    assert (services[WEB].rate, services[WEB].errors) == (10, 0.5)


def test_failed_requests_do_not_count_for_an_unrelated_incident(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    site.kill(WIKI)
    site.run(10)
    site.failing_per_s = 1
    site.run(5)

    assert "requests fail" not in site.problem.title


def test_failures_that_ended_before_an_incident_are_not_its_impact(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    site.failing_per_s = 10
    site.run(5)
    site.heal()
    site.run(12)
    site.lock(queries=3)
    site.run(5)

    assert site.problem.title.startswith("Cause (confirmed)")


def test_slow_requests_are_not_reported_as_failing(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    slow = Anomaly(SignalId(PROXY, SignalKind.LATENCY, USERS), 1_000, 0, 3, 970)
    key = site.state_machine.next_key(site.state_machine.manifest.slo.subject)
    for agent in AGENTS[:2]:
        site.harness.submit(agent, IncidentOpened(key, (slow,)))

    assert site.problem.title.startswith("User requests are slow")


def test_one_agent_cannot_change_the_counted_impact() -> None:
    traffic = MeasuredTraffic()
    for agent, failed in (("a", 10**9), ("b", 40), ("c", 41)):
        assert traffic.totals(f=1) is None
        traffic.add(agent, ImpactMeasured(IncidentKey("site/web#1"), WEB, 100, failed))

    impact = traffic.applied_to(UserImpact(is_kept=True), "users", f=1)
    assert (impact.failed, impact.requests, impact.is_kept) == (41, 100, False)


@pytest.mark.parametrize(
    ("logged", "shown"),
    [
        (1, "probes of the user-facing URL failed for 47 s"),
        (106, "at least 30% of user requests failed for 47 s"),
        (280, "nearly 100% of user requests failed for 47 s"),
    ],
)
def test_a_failing_probe_does_not_stand_in_for_the_users_in_an_access_log(
    logged: int, shown: str
) -> None:
    traffic = MeasuredTraffic()
    for agent in "abc":
        traffic.add(agent, ImpactMeasured(IncidentKey("site/web#1"), WEB, 280, logged))

    impact = traffic.applied_to(UserImpact("user", 990, lasted_ms=47_000), "user", f=1)
    assert (
        describe_impact(IncidentSummary("site/web#1", "", WEB, is_over=True, user_impact=impact))
        == shown
    )


def test_a_notification_takes_the_duration_from_the_access_log_if_probes_saw_less() -> None:
    traffic = MeasuredTraffic()
    for agent in "abc":
        traffic.add(agent, ImpactMeasured(IncidentKey("site/web#1"), WEB, 158, 33, 50_000, 9_000))

    probed = UserImpact("user", 990, lasted_ms=2_000, since_ms=90_000)
    impact = traffic.with_logged_duration(probed, closed_ms=100_000, f=1)
    assert (impact.since_ms, impact.lasted_ms) == (50_000, 42_000)


def test_a_closed_incident_does_not_speak_of_the_last_seconds() -> None:
    route = FindingObject("route", "GET /orders")
    finding = ShownFinding("", "traffic.route_errors", route, "9 failed in the last 44 s.")
    finding = replace(finding, past_summary="9 failed within 44 s.")

    assert as_past(finding).summary == "9 failed within 44 s."
    assert failing_routes([finding]) == ["GET /orders"]


def test_blocked_workers_are_reported_until_the_cause_is_confirmed(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    site.failing_per_s = 5
    site.find(ROUTE, WEB)
    site.run(10)
    site.impact.evidence = {site.problem.key: "3 of 3 workers of web wait for db"}
    assert FieldLabel.EVIDENCE in [it.label for it in site.problem.facts]

    site.lock(queries=3)
    site.run(10)
    assert FieldLabel.EVIDENCE not in [it.label for it in site.problem.facts]


def test_a_warning_is_muted_during_maintenance(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    site.find(FILLING, DB, severity=FindingSeverity.WARNING, summary="/var is 91% full")
    site.run(20)
    assert site.texts is not None
    (warning,) = active_warnings(
        site.state_machine, site.windows[0], site.texts.newest, site.now_ms
    )
    assert (warning.finding.summary, warning.is_muted) == ("/var is 91% full", False)
    state = ScreenState(warnings=warning_rows([warning]))
    assert format_fleet_state(state) == [f"warning: {FILLING.title} (service db)"]

    site.harness.submit(
        OPERATOR, MaintenanceStarted(site.harness.command(), (DB,), site.now_ms * 2)
    )
    (warning,) = active_warnings(site.state_machine, site.windows[0], {}, site.now_ms)
    assert warning.is_muted


def test_a_check_that_cannot_run_is_listed_with_its_permission() -> None:
    status = CollectorStatus(
        name="postgres", checks=(), service=DB, error="login refused", permission="pg_monitor"
    )
    (row,) = unavailable_check_rows([CheckReport(at_ms=1, collectors=(status,))]).values()

    assert (row.name, row.health) == ("check postgres of db", Health.WARN)
    assert row.why == "cannot run: login refused; needs pg_monitor"


def test_a_check_does_not_repeat_a_service_that_is_named_after_its_product():
    status = CollectorStatus(name="Redis", checks=(), service="redis", error="login refused")
    assert [*unavailable_check_rows([CheckReport(at_ms=1, collectors=(status,))])] == [
        "check Redis"
    ]
