"""Findings of direct checks open incidents, confirm causes and limit what the agents do."""

import pytest

from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.cause_status import CauseStatus, incident_cause
from engine.consensus.state_machine.check_findings import active_findings
from engine.core.types import (
    CauseIdentified,
    FactsRecorded,
    FaultKind,
    FindingsCleared,
    FindingsRaised,
    ImpactMeasured,
    MaintenanceStarted,
    RestartService,
    RollBack,
)
from engine.observe.checks.model import FindingSeverity
from engine.observe.telemetry.check_results import UNVERIFIED_MS
from engine.observe.telemetry.probe_failures import status_reason
from engine.observe.telemetry.samples import LogObservation
from tests.cluster_harness import AGENTS, OPERATOR
from tests.unit.agents.checked_site import (
    CONNECTIONS,
    DB,
    DISK,
    DNS,
    ERRORS,
    FILLING,
    LOCK,
    OVERLOAD,
    QUEUE,
    REDIS,
    SAVES,
    WEB,
    WIKI,
    WORKER,
    Site,
)

TOO_MANY = "sorry, too many clients already"
WARNING = FindingSeverity.WARNING
ESCALATED = IncidentStatus.ESCALATED


def confirmed_check(site: Site) -> str | None:
    """Return the check that confirms the newest incident's cause, "" for a dead process, or None."""
    if site.cause.status is not CauseStatus.CONFIRMED:
        return None
    return site.cause.finding.check if site.cause.finding is not None else ""


def reported_causes(site: Site) -> set[tuple[str, FaultKind]]:
    return {(it.service, it.fault) for it in site.submitted if isinstance(it, CauseIdentified)}


def test_a_lock_is_confirmed_escalated_at_once_and_resolved_only_when_it_ends() -> None:
    site = Site()
    site.find(LOCK, DB)
    site.fail_users()
    site.run(8)
    assert [it.status for it in site.incidents] == [ESCALATED]
    assert (confirmed_check(site), site.cause.service) == (LOCK.id, DB)

    site.probe_failure = ""
    site.run(60)
    assert [it.status for it in site.incidents] == [ESCALATED]

    site.heal()
    site.run(20)
    assert [it.status for it in site.incidents] == [IncidentStatus.SUBSIDED]
    assert confirmed_check(site) == LOCK.id
    assert not site.actions
    assert not site.state_machine.findings


def test_the_ledger_gets_a_warning_once_and_no_information() -> None:
    site = Site()
    site.find(OVERLOAD, severity=FindingSeverity.INFO)
    for value in range(30):
        site.find(DISK, severity=WARNING, value=value)
        site.run(1)
        del site.findings[DISK.id]
        site.run(1)

    assert [type(it) for it in site.submitted] == [FindingsRaised] * len(AGENTS)
    assert [it.check for it in active_findings(site.state_machine).values()] == [DISK.id]
    site.run(61)
    assert not site.state_machine.findings


@pytest.mark.parametrize("is_reporting", [True, False])
def test_an_unavailable_check_keeps_the_incident_open_until_that_is_recorded(
    is_reporting: bool,
) -> None:
    site = Site()
    site.find(LOCK, DB)
    site.run(10)
    site.check_error, site.is_reporting = "connection refused", is_reporting
    site.run(UNVERIFIED_MS // 1_000 - 10, step_s=10)
    assert site.state_machine.open_incidents

    site.run(90, step_s=3)
    assert not site.state_machine.open_incidents
    assert {it.unverified for it in site.submitted if isinstance(it, FindingsCleared)} == {True}
    assert "check-unavailable" in {
        it.kind for it in site.submitted if isinstance(it, FactsRecorded)
    }


def test_restarted_agents_without_a_report_do_not_resolve_the_incident() -> None:
    site = Site()
    site.find(LOCK, DB)
    site.run(10)
    site.is_reporting = False
    site.restart_agents()
    site.run(90)
    assert site.state_machine.open_incidents

    site.heal()
    site.is_reporting = True
    site.run(15)
    assert not site.state_machine.open_incidents


def test_a_finding_opens_no_incident_during_maintenance_or_a_restart() -> None:
    site = Site()
    site.harness.submit(
        OPERATOR, MaintenanceStarted(site.harness.command(), (DB,), site.now_ms * 2)
    )
    site.find(LOCK, DB)
    site.restart(REDIS)
    site.run(1)
    site.find(SAVES, REDIS)
    site.run(8)
    del site.findings[SAVES.id]
    site.run(30)

    assert not site.incidents


def test_a_machines_finding_is_an_incident_of_the_machine_that_hides_no_other() -> None:
    site = Site()
    site.find(DISK)
    site.run(60)
    assert [(it.subject, it.status) for it in site.incidents] == [("host", ESCALATED)]
    assert (confirmed_check(site), site.cause.service) == (DISK.id, "")

    site.find(LOCK, DB)
    site.run(15)
    assert (len(site.incidents), confirmed_check(site)) == (2, LOCK.id)

    del site.findings[DISK.id]
    site.run(15)
    assert [it.subject for it in site.state_machine.open_incidents] == [DB]


@pytest.mark.parametrize("preexisting", [True, False])
def test_an_old_finding_does_not_explain_a_new_outage(preexisting: bool) -> None:
    site = Site()
    site.find(SAVES, REDIS, preexisting=preexisting)
    site.run(60 if preexisting else 400, step_s=10)
    site.fail_users()
    site.run(60)

    assert len(site.incidents) == 2
    assert incident_cause(site.state_machine, site.incidents[0]).status is CauseStatus.CONFIRMED
    assert site.cause.status is CauseStatus.UNKNOWN
    site.probe_failure = ""
    site.run(40)
    assert site.state_machine.open_incidents == site.incidents[:1]


@pytest.mark.parametrize(("check", "service"), [(LOCK, WIKI), (LOCK, WORKER), (QUEUE, REDIS)])
def test_a_finding_off_the_users_path_does_not_explain_their_outage(check, service: str) -> None:
    site = Site()
    site.fail_users()
    site.run(10)
    site.find(check, service)
    site.run(40)

    outage, own = site.incidents
    assert incident_cause(site.state_machine, outage).status is CauseStatus.UNKNOWN
    assert own.subject == service


def test_a_cause_is_recorded_after_the_incident_was_escalated() -> None:
    site = Site()
    site.fail_users()
    site.run(70)
    assert [it.status for it in site.incidents] == [ESCALATED]

    site.find(LOCK, DB)
    site.run(20)
    assert (len(site.incidents), confirmed_check(site)) == (1, LOCK.id)


@pytest.mark.parametrize("lock_delay_s", [0, 3])
def test_connections_that_a_lock_uses_up_are_never_the_confirmed_cause(lock_delay_s: int) -> None:
    site = Site()
    site.fail_users()
    site.find(CONNECTIONS, DB)
    site.run(lock_delay_s)
    site.find(LOCK, DB)
    site.run(30)
    del site.findings[LOCK.id]
    site.run(10)

    assert reported_causes(site) == {(DB, FaultKind.LOCKED)}
    assert (len(site.incidents), site.actions) == (1, [])


def test_a_warning_about_a_lock_leaves_exhausted_connections_suspected() -> None:
    site = Site()
    site.find(CONNECTIONS, DB)
    site.find(LOCK, DB, severity=WARNING)
    site.run(20)

    assert site.cause[:2] == (CauseStatus.SUSPECTED, DB)


def test_exhausted_connections_alone_lead_to_a_certified_restart() -> None:
    site = Site()
    site.fail_users()
    site.find(CONNECTIONS, DB)
    site.run(15)

    assert confirmed_check(site) == CONNECTIONS.id
    assert [(type(it), it.service) for it in site.actions] == [(RestartService, DB)]
    assert site.incidents[0].status is IncidentStatus.CERTIFIED


def test_a_full_disk_is_the_cause_of_failed_saves_and_of_a_crash() -> None:
    site = Site()
    site.fail_users()
    site.find(SAVES, REDIS)
    site.find(DISK, affected=(DB, REDIS))
    site.kill(DB)
    site.run(40)

    assert reported_causes(site) == {("", FaultKind.USED_UP)}
    assert site.cause.hypothesis is not None
    assert site.cause.hypothesis.service == DB
    assert not site.actions


def test_two_unrelated_findings_confirm_neither() -> None:
    site = Site()
    site.fail_users()
    site.run(8)
    site.find(LOCK, DB)
    site.find(SAVES, REDIS)
    site.run(30)

    assert not reported_causes(site)
    assert site.cause.status is CauseStatus.SUSPECTED


def test_a_dead_worker_is_the_cause_of_its_queue() -> None:
    site = Site()
    site.kill(WORKER)
    site.run(8)
    site.find(QUEUE, REDIS)
    site.run(20)

    assert reported_causes(site) == {(WORKER, FaultKind.CRASH)}
    assert len(site.incidents) == 1


def test_a_process_that_dies_after_a_release_is_not_a_confirmed_cause() -> None:
    site = Site()
    site.restart(WORKER, release="2")
    site.run(30)
    site.kill(WORKER)
    site.run(20)

    assert site.cause[:2] == (CauseStatus.SUSPECTED, WORKER)


def test_an_overloaded_host_explains_timeouts_and_nothing_is_restarted() -> None:
    site = Site()
    site.fail_users()
    site.failing_per_s, site.failure_status = 5, 504
    site.find(ERRORS, WEB, limit=9)
    site.run(2)
    site.find(OVERLOAD)
    site.run(40)

    assert [it.status for it in site.incidents] == [ESCALATED]
    assert (confirmed_check(site), site.cause.service) == (OVERLOAD.id, "")
    assert not site.actions


@pytest.mark.parametrize("severity", [WARNING, FindingSeverity.CRITICAL])
def test_a_busy_host_hides_no_crash(severity: FindingSeverity) -> None:
    site = Site()
    site.find(OVERLOAD, severity=severity)
    site.run(40)
    site.kill(WEB)
    site.fail_users()
    site.run(15)

    assert (confirmed_check(site), site.cause.service) == ("", WEB)
    assert [it.service for it in site.actions] == [WEB]


def test_a_release_that_answers_500_is_noticed_within_seconds_and_rolled_back() -> None:
    site = Site()
    site.probe_failure = status_reason(500)
    site.restart(WEB, release="2")
    site.failing_per_s = 3
    site.run(3)
    site.find(ERRORS, WEB, limit=9)
    site.run(6)
    assert [it.subject for it in site.incidents] == [site.state_machine.manifest.slo.subject]

    site.run(30)
    assert site.cause[:3] == (CauseStatus.SUSPECTED, WEB, FaultKind.BAD_DEPLOY)
    assert {type(it) for it in site.actions} == {RollBack}
    assert len(site.incidents) == 1


def test_failures_during_a_restart_open_no_incident_although_the_finding_outlasts_it() -> None:
    site = Site()
    site.restart(WEB)
    site.probe_failure, site.failing_per_s, site.failure_status = status_reason(502), 10, 502
    site.run(3)
    site.find(ERRORS, WEB, limit=9)
    site.run(12)
    site.probe_failure, site.failing_per_s = "", 0
    site.run(100)

    assert not site.incidents


@pytest.mark.parametrize(("clients", "is_fixed"), [(1, False), (9, True)])
def test_one_client_cannot_cause_an_unattended_action(clients, is_fixed, monkeypatch):
    # A possible migration would make every rollback ask for approval.
    monkeypatch.setattr(
        "engine.agents.planning.fixes.changes._has_uncompared_schema", lambda *_: False
    )
    site = Site()
    site.restart(WEB, release="2")
    site.run(10)
    site.failing_per_s = 3
    site.find(ERRORS, WEB, limit=clients)
    site.run(60)

    assert site.cause[:3] == (CauseStatus.SUSPECTED, WEB, FaultKind.BAD_DEPLOY)
    assert bool(site.actions) is is_fixed


def test_impact_belongs_only_to_the_incident_that_causes_it() -> None:
    site = Site()
    site.find(LOCK, WIKI)
    site.run(60)
    site.failing_per_s = 4
    site.run(5)
    site.find(ERRORS, WEB, limit=1)
    site.run(95)
    site.heal()
    site.run(20)

    measured = {it.incident: it for it in site.submitted if isinstance(it, ImpactMeasured)}
    harmless, outage = (measured[it.key] for it in site.incidents)
    assert (harmless.failed, outage.failed) == (0, 400)
    assert harmless.requests > outage.requests >= 1_000
    assert outage.first_age_ms - outage.last_age_ms == 99_000


def test_a_symptom_is_escalated_and_only_its_own_object_confirms_the_cause() -> None:
    site = Site()
    site.find(FILLING)
    site.run(15)
    assert [it.status for it in site.incidents] == [ESCALATED]

    site.run(200, step_s=10)
    site.find(SAVES)
    site.run(10)
    assert site.cause.status is CauseStatus.UNKNOWN

    site.find(DISK)
    site.run(10)
    assert (len(site.incidents), confirmed_check(site)) == (1, DISK.id)


def test_the_name_of_a_dead_dependency_that_no_longer_resolves_is_not_the_cause() -> None:
    site = Site()
    site.kill(REDIS)
    site.find(DNS, WEB)
    site.fail_users()
    site.run(20)

    assert reported_causes(site) == {(REDIS, FaultKind.CRASH)}
    assert [it.service for it in site.actions] == [REDIS]


def test_an_upstream_that_fails_without_a_release_is_the_suspect() -> None:
    site = Site()
    site.failing_per_s = 3
    site.find(ERRORS, WEB, limit=1)
    site.run(20)

    assert site.cause[:3] == (CauseStatus.SUSPECTED, WEB, FaultKind.ERRORS)


def test_failures_that_detection_missed_count_for_the_incident_of_their_dependency() -> None:
    site = Site()
    site.failing_per_s = 1
    site.run(8)
    site.find(LOCK, DB)
    site.run(12)
    site.heal()
    site.run(15)

    assert {it.failed for it in site.submitted if isinstance(it, ImpactMeasured)} == {20}


def test_a_log_line_about_an_earlier_cause_is_no_evidence_for_a_finding() -> None:
    site = Site()
    for window in site.windows:
        window.add(LogObservation(site.now_ms, DB, "error", TOO_MANY, 5, "connections-used-up"))
    site.find(LOCK, DB)
    site.run(8)

    assert site.cause.hypothesis is not None
    assert TOO_MANY not in [it.template for it in site.cause.hypothesis.evidence]


@pytest.mark.parametrize("is_checked", [True, False])
def test_a_restart_waits_briefly_for_a_check_to_name_the_client(*, is_checked: bool) -> None:
    site = Site()
    site.checked_service = DB if is_checked else REDIS
    for second in range(14):
        for window in site.windows:
            window.add(LogObservation(site.now_ms, DB, "error", TOO_MANY, 5, "connections-used-up"))
        site.run(1)
        if second == 5:
            assert bool(site.actions) is not is_checked

    assert site.actions


def test_a_service_that_fails_since_its_restart_is_not_restarted_again() -> None:
    site = Site()
    site.restart(WEB)
    site.run(10)
    site.failing_per_s = 3
    site.find(ERRORS, WEB, limit=9)
    site.run(20)

    assert ([it.status for it in site.incidents], site.actions) == ([ESCALATED], [])


def test_an_access_log_that_missed_an_outage_does_not_deny_the_impact() -> None:
    site = Site()
    site.fail_users()
    site.run(20)
    site.heal()
    site.run(30)

    assert [it.status.is_closed for it in site.incidents] == [True]
    assert not any(isinstance(it, ImpactMeasured) for it in site.submitted)


@pytest.mark.parametrize(("clients", "is_fixed"), [(1, False), (9, True)])
def test_the_error_lines_of_one_client_cause_no_unattended_action(
    clients: int, is_fixed: bool
) -> None:
    site = Site()
    site.run(120, step_s=3)
    site.find(ERRORS, WEB, limit=clients, severity=FindingSeverity.INFO)
    line = ("error", "Too many open files", 5, "files-used-up")
    for _ in range(60):
        for window in site.windows:
            window.add(LogObservation(site.now_ms, WEB, *line))
        site.run(1)

    assert site.incidents
    assert bool(site.actions) is is_fixed
