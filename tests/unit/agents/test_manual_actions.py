"""Five agents handle declared incidents and requested plans, and rate each incident's severity."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.detect.severity import MeasuredImpact, severity_of
from engine.agents.planning.fixes.manual_actions import offered_plans
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.core.types import (
    AuthorId,
    AutomationFrozen,
    ClientAuthorized,
    ClientScope,
    IncidentDeclared,
    IncidentKey,
    IncidentTakenOver,
    OutcomeKind,
    PlanRequested,
    RemediationPlan,
    RestartService,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.outputs.summary.builder import build_summary
from engine.outputs.summary.formatting import describe_response
from engine.reports.incidents.views.situation import open_problems
from tests.cluster_harness import AGENTS, ANOMALY, MANIFEST, OPERATOR
from tests.unit.agents.checked_site import DB, DISK, ERRORS, LOCK, WEB, WIKI, Site

BOT = AuthorId("bot")


def newest(site: Site) -> IncidentLifecycleState:
    site.harness.key = site.incidents[-1].key
    return site.incidents[-1]


def run_until(site: Site, status: IncidentStatus, limit_s: int = 200) -> None:
    for _ in range(limit_s):
        if site.incidents and newest(site).status is status:
            return
        site.run(1)
    raise AssertionError(f"{[(it.key, it.status) for it in site.incidents]} is not {status}")


def restart_plan(site: Site, service: ServiceName) -> RemediationPlan:
    offered = offered_plans(service, site.state_machine, site.windows[0], site.now_ms)
    return next(it for it in offered.plans if isinstance(it.actions[0], RestartService))


def request(site: Site, plan: RemediationPlan, author: AuthorId = OPERATOR, key: str = "") -> None:
    operation = PlanRequested(site.harness.command(), IncidentKey(key), plan)
    assert site.harness.submit(author, operation)[0].kind == "plan-requested"


def declare(site: Site, subject: str) -> None:
    site.harness.submit(
        OPERATOR, IncidentDeclared(site.harness.command(), subject, 3, "Odd totals")
    )


def execute_restart(site: Site, service: ServiceName) -> None:
    run_until(site, IncidentStatus.CERTIFIED, 10)
    site.fixed.add(service)
    site.restart(service)
    site.harness.act()


def reasons(site: Site) -> set[str]:
    return set(site.state_machine.handling_of(newest(site).key).requests[-1].reasons.values())


def with_client(site: Site) -> Site:
    harness = site.harness
    scopes = (ClientScope.PROPOSE,)
    harness.submit(OPERATOR, ClientAuthorized(harness.command(), BOT, *harness.key_of(BOT), scopes))
    harness.begin_epoch()
    return site


def escalate_lock(site: Site) -> None:
    site.find(LOCK, DB)
    site.fail_users()
    run_until(site, IncidentStatus.ESCALATED)


def test_the_incident_of_a_manual_restart_closes_itself_so_the_next_fix_is_automatic() -> None:
    site = Site()
    request(site, restart_plan(site, WEB))
    execute_restart(site, WEB)
    run_until(site, IncidentStatus.RECOVERED, 30)
    summary = build_summary(newest(site), site.state_machine)
    site.run(200, step_s=4)

    site.fixed.clear()
    site.processes[WEB] = replace(site.processes[WEB], alive=False)
    run_until(site, IncidentStatus.CERTIFIED, 60)

    assert len(site.incidents) == 2
    assert describe_response(summary) == (
        "Alice requested to restart web: the action is done, and the service is healthy."
    )


def test_the_incident_of_an_action_with_an_unknown_outcome_waits_for_a_healthy_service() -> None:
    site = Site()
    request(site, restart_plan(site, WEB))
    run_until(site, IncidentStatus.CERTIFIED, 10)

    site.harness.act(OutcomeKind.UNKNOWN)

    assert newest(site).status is IncidentStatus.ESCALATED
    run_until(site, IncidentStatus.RECOVERED, 30)
    assert "unknown" in describe_response(build_summary(newest(site), site.state_machine))


def test_a_failure_that_is_confirmed_after_a_takeover_is_handled_and_pages() -> None:
    site = Site()
    declare(site, WEB)
    run_until(site, IncidentStatus.ESCALATED)
    incident, harness = newest(site), site.harness
    harness.submit(OPERATOR, IncidentTakenOver(harness.command(), incident.key, incident.version))
    site.run(60, step_s=4)

    site.processes[WEB] = replace(site.processes[WEB], alive=False)
    run_until(site, IncidentStatus.AWAITING_APPROVAL, 60)

    (problem,), _ = open_problems(site.state_machine, site.windows[0], {}, {}, site.now_ms)
    assert (problem.acknowledged, problem.never_pages) == ("", False)


def test_one_agents_report_of_errors_does_not_raise_a_declared_severity() -> None:
    site = Site()
    site.harness.submit(OPERATOR, IncidentDeclared(site.harness.command(), "host", 4, "Slow disk"))
    errors = replace(ANOMALY, signal=SignalId(WEB, SignalKind.ERRORS))
    site.find(DISK)
    site.run(10)

    newest(site).witnesses[AGENTS[-1]] += (errors,)  # As if a faulty agent had reported them too.
    site.run(30)

    assert site.state_machine.handling_of(newest(site).key).assessed_severity == 4


def test_the_agents_reject_a_plan_whose_process_was_replaced_and_report_why() -> None:
    site = Site()
    plan = restart_plan(site, WEB)
    site.restart(WEB)
    site.run(2)

    request(site, plan)
    run_until(site, IncidentStatus.SUBSIDED, 30)

    assert (
        "was not accepted: the target"
        in build_summary(newest(site), site.state_machine).action_result
    )
    assert newest(site).attempt.certificate is None
    assert reasons(site) == {
        "the target of restart-service on web has changed, or a safety rule protects it"
    }


def test_agents_without_a_current_status_do_not_accept_a_request() -> None:
    site = Site()
    plan = restart_plan(site, WEB)
    site.has_status = False
    site.run(20, step_s=4)

    request(site, plan)
    run_until(site, IncidentStatus.SUBSIDED, 60)

    assert newest(site).attempt.certificate is None
    assert reasons(site) == {"the status of web is out of date"}


def test_a_manual_action_fixes_an_escalated_incident_and_earns_no_trust() -> None:
    site = Site()
    escalate_lock(site)

    request(site, restart_plan(site, DB))
    execute_restart(site, DB)
    site.heal()
    run_until(site, IncidentStatus.RECOVERED)

    assert len(site.incidents) == 1
    assert site.state_machine.records == {}


def test_an_api_clients_plan_for_a_healthy_service_is_rejected_whatever_it_claims() -> None:
    site = with_client(Site())
    escalate_lock(site)
    plan = restart_plan(site, WIKI)
    claimed = replace(plan, hypothesis=replace(plan.hypothesis, probability_permille=1_000))

    request(site, claimed, BOT, newest(site).key)
    run_until(site, IncidentStatus.ESCALATED, 60)

    assert newest(site).attempt.certificate is None
    assert reasons(site) == {"the readings show no fault in wiki"}


def test_an_api_clients_plan_that_fixes_another_kind_of_fault_is_rejected() -> None:
    site = with_client(Site())
    escalate_lock(site)

    request(site, restart_plan(site, DB), BOT, newest(site).key)
    run_until(site, IncidentStatus.ESCALATED, 60)

    assert reasons(site) == {"the plan does not fix the fault in db (locked)"}


def test_an_api_clients_plan_that_helps_waits_for_a_person() -> None:
    site = with_client(Site())
    site.kill(WEB)
    site.fail_users()
    while not site.incidents:
        site.run(1)
    incident, harness = newest(site), site.harness
    harness.submit(OPERATOR, IncidentTakenOver(harness.command(), incident.key, incident.version))

    site.run(10)
    request(site, restart_plan(site, WEB), BOT, incident.key)
    run_until(site, IncidentStatus.AWAITING_APPROVAL, 30)
    site.run(20, step_s=4)

    assert incident.status is IncidentStatus.AWAITING_APPROVAL
    harness.approve()
    run_until(site, IncidentStatus.CERTIFIED, 10)


@pytest.mark.parametrize("subject", [WEB, MANIFEST.slo.subject, "host"])
def test_a_declared_incident_without_a_fault_is_diagnosed_and_stays_open(subject: str) -> None:
    site = Site()

    declare(site, subject)
    run_until(site, IncidentStatus.ESCALATED)
    site.run(60, step_s=4)

    (incident,) = site.incidents
    assert incident.status is IncidentStatus.ESCALATED
    assert incident.last_diagnosis is not None
    assert not site.actions
    assert site.state_machine.severity_of(incident.key) == 3


@pytest.mark.parametrize("subject", [WEB, MANIFEST.slo.subject])
def test_the_fix_for_a_declared_incident_needs_approval(subject: str) -> None:
    site = Site()
    site.kill(WEB)
    site.fail_users()

    declare(site, subject)
    site.run(30)

    assert site.incidents[0].status is IncidentStatus.AWAITING_APPROVAL
    assert [it.service for it in site.actions] == [WEB]


def test_no_plan_is_offered_during_a_freeze() -> None:
    site = Site()
    site.harness.submit(OPERATOR, AutomationFrozen(site.harness.command()))

    offered = offered_plans(WEB, site.state_machine, site.windows[0], site.now_ms)

    assert offered == ((), "automation is frozen")


@pytest.mark.parametrize(
    ("impact", "severity"),
    [
        (MeasuredImpact(100, 50), 1),
        (MeasuredImpact(is_probed=True, probe_fails=True), 1),
        (MeasuredImpact(100, 10, is_probed=True, probe_fails=True), 2),
        (MeasuredImpact(100, 49), 2),
        (MeasuredImpact(100, 5), 2),
        (MeasuredImpact(100, slow=50), 2),
        (MeasuredImpact(), 2),
        (MeasuredImpact(100, 4), 3),
        (MeasuredImpact(2, 1), 3),
        (MeasuredImpact(100, service_fails=True), 3),
        (MeasuredImpact(100), 4),
        (MeasuredImpact(is_probed=True), 4),
    ],
)
def test_the_severity_follows_the_measured_impact(impact: MeasuredImpact, severity: int) -> None:
    assert severity_of(impact) == severity


def test_the_severity_rises_with_the_failing_requests_and_does_not_fall() -> None:
    site = Site()
    site.failing_per_s = 2
    site.find(ERRORS, WEB)
    site.run(20)
    key = newest(site).key
    assert site.state_machine.severity_of(key) == 2

    site.failing_per_s = 9
    site.run(10)
    assert site.state_machine.severity_of(key) == 1

    site.failing_per_s = 1
    site.run(20)
    assert site.state_machine.severity_of(key) == 1


def test_a_finding_without_user_impact_has_the_lowest_severity() -> None:
    site = Site()
    site.find(DISK)
    site.run(10)
    assert site.state_machine.severity_of(newest(site).key) == 0

    site.run(20)

    assert site.state_machine.severity_of(newest(site).key) == 4
