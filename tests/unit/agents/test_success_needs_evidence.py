"""Five agents claim a success, trust a fix or restart a service only on evidence."""

import pytest
from msgspec.structs import replace

from engine.agents.analysis.detection.live_detector import LiveDetector
from engine.agents.diagnosis.collection import collect_evidence
from engine.agents.diagnosis.direct_causes import Outage
from engine.agents.diagnosis.mechanisms import processes
from engine.agents.planning.fixes.plan_doubts import restart_doubt
from engine.agents.planning.past_attempts import recovered_before_action
from engine.agents.planning.verify.recovery_evidence import is_slowness_learned
from engine.agents.planning.vote.assessment import assess_plan
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.fix_effect import FixEffect, fix_effect
from engine.consensus.state_machine.recovery_status import RecoveryStatus
from engine.consensus.state_machine.state import ActionTrackRecord
from engine.core.types import (
    AgentRole,
    Anomaly,
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    Policy,
    RemediationPlan,
    RestartService,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.checks.traffic_readings import FailedRequests, PeerWait, ServiceSockets
from engine.observe.telemetry.active_anomalies import ActiveAnomaly
from engine.observe.telemetry.samples import HealthCheckResult, HealthObservation, LinkObservation
from engine.observe.telemetry.series import LinkSeries
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.message import NotificationMessage
from engine.reports.incidents.postmortem.listing import row_of
from engine.reports.incidents.postmortem.wording import describe_status
from engine.reports.incidents.views.alarms import escalation_alarms
from engine.reports.incidents.views.situation import closed_incident_summaries, open_problems
from engine.stream.labels import status_label
from tests.cluster_harness import AGENTS
from tests.unit.agents.checked_site import DB, ERRORS, FLEET, PROXY, WEB, WORKER, Site
from tests.unit.agents.test_incident_endings import log
from tests.unit.agents.test_manual_actions import execute_restart, run_until
from tests.unit.agents.test_old_evidence import WORKER_TIMEOUT

CART = FailedRequests(service=WEB, name="GET /cart", status=504, proxy=PROXY)
WAITING = ServiceSockets(service=WEB, waits_for=PeerWait(address="198.51.100.10:80"))


def failing_site(failed: FailedRequests = CART) -> Site:
    site = Site()
    site.failing_per_s, site.failure_status, site.failed = 5, failed.status, (failed,)
    site.find(ERRORS, WEB, value=500, limit=9)
    return site


def restart_and_heal(site: Site) -> Site:
    run_until(site, IncidentStatus.CERTIFIED, 60)
    execute_restart(site, WEB)
    site.heal()
    return site


def plan_for_approval(site: Site) -> RemediationPlan:
    run_until(site, IncidentStatus.AWAITING_APPROVAL, 60)
    return next(iter(site.incidents[-1].attempt.proposals.values())).plan


def effect(site: Site) -> FixEffect:
    return fix_effect(site.incidents[0], site.incidents[0].attempts[0], site.state_machine)


def notification(site: Site, grouper: NotificationGrouper) -> NotificationMessage:
    problems, _ = open_problems(site.state_machine, site.windows[0], {}, now_ms=site.now_ms)
    ended = closed_incident_summaries(site.state_machine)
    status = EngineStatusReport(site.now_ms, "site", "00", 0, problems=problems, ended=ended)
    return grouper.step(status, (), site.now_ms)[-1]


def test_a_fix_is_credited_when_the_failed_route_succeeds_at_last() -> None:
    site = restart_and_heal(failing_site())
    site.run(200, step_s=4)
    assert site.incidents[0].status is IncidentStatus.ACTED
    site.failed = ()
    site.run(5)
    assert effect(site) is FixEffect.HELPED


def test_without_requests_an_incident_closes_as_unverified_and_never_pages() -> None:
    site, grouper = restart_and_heal(failing_site()), NotificationGrouper()
    for _ in range(16):
        site.run(40, step_s=4)
        assert not notification(site, grouper).stage.is_urgent
    assert notification(site, grouper).state == "Closed, recovery not verified"
    assert effect(site) is FixEffect.UNVERIFIED
    assert not site.state_machine.probation
    row = row_of(site.incidents[0], 1, site.now_ms, state_machine=site.state_machine)
    assert (row.status, row.is_unverified) == ("recovered", True)
    assert status_label(row.shown_status) == "closed, not verified"
    assert describe_status(row.shown_status) == "Closed, recovery not verified"


def is_unverified(site: Site) -> bool:
    (ended,) = closed_incident_summaries(site.state_machine)
    return ended.is_unverified


@pytest.mark.parametrize(("service", "has_requests"), [(WEB, True), (WORKER, False)])
def test_a_log_that_falls_silent_is_a_recovery_only_with_a_later_success(
    service: ServiceName, has_requests: bool
) -> None:
    site = Site()
    site.run(40, step_s=4)
    log(site, ("Name or service not known", "name-not-resolved"), 30, service)
    site.run(100, step_s=4)
    assert is_unverified(site) is not has_requests


@pytest.mark.parametrize("recovered", [WORKER, WEB])
def test_a_site_that_comes_back_is_such_a_success_for_its_own_service(recovered):
    site = Site()
    site.run(40, step_s=4)
    log(site, ("Name or service not known", "name-not-resolved"), 30, WORKER)
    for window in site.windows:
        window.checks.site_recovered_ms[recovered] = site.now_ms + 2_000
    site.run(100, step_s=4)
    assert is_unverified(site) is (recovered != WORKER)


class ScriptedDetector(LiveDetector):
    anomalies: tuple[ActiveAnomaly, ...] = ()

    def active_anomalies(self, now_s: float) -> tuple[ActiveAnomaly, ...]:
        return tuple(it for it in self.anomalies if it.since_s <= now_s)


@pytest.mark.parametrize("minutes", [5, 30])
def test_a_metric_anomaly_that_expires_has_not_recovered(minutes: int) -> None:
    site, detector = Site(), ScriptedDetector([WEB], [])
    for window in site.windows:
        window.watch = detector
    since_s = site.now_ms / 1_000 - 60 * minutes
    detector.anomalies = (ActiveAnomaly(WEB, SignalKind.ERRORS, "errors", 0.99, since_s),)
    site.run(60, step_s=2)
    detector.anomalies = ()
    site.run(900, step_s=4)
    (incident,) = site.incidents
    assert incident.status.is_closed is (minutes == 5)
    assert has_recovery_status(site.state_machine, incident.key, RecoveryStatus.UNACCEPTED) is (
        minutes == 30
    )


def test_slow_calls_that_have_become_the_baseline_have_not_recovered() -> None:
    window = SlidingWindow(FLEET)
    anomaly = Anomaly(SignalId(WEB, SignalKind.LATENCY, PROXY), 500, 5, 50, 999)
    for at_s in range(0, 7_201, 5):
        window.add(LinkObservation(1_000 * at_s, PROXY, WEB, 10 * at_s, late=5 * at_s))
    assert is_slowness_learned(anomaly, window)
    window.add(LinkObservation(7_205_000, PROXY, WEB, 72_050, late=36_000))
    assert not is_slowness_learned(anomaly, window)


def test_a_late_request_that_fails_ends_the_wait() -> None:
    site = restart_and_heal(failing_site())
    site.run(120, step_s=4)
    site.failing_per_s = 1
    site.find(ERRORS, WEB, value=500, limit=9)
    run_until(site, IncidentStatus.ESCALATED, 60)
    assert effect(site) is FixEffect.NO_RECOVERY


def test_calls_that_failed_and_then_stopped_are_no_recovery() -> None:
    site, requests, errors = Site(), 0, 0

    def call(seconds: int, failing: int) -> None:
        nonlocal requests, errors
        for _ in range(seconds):
            requests, errors = requests + 10, errors + failing
            for window in site.windows:
                window.add(LinkObservation(site.now_ms, PROXY, WEB, requests, errors))
            site.run(1)

    call(30, 0)
    call(12, 10)
    restart_and_heal(site).run(152, step_s=4)
    assert site.incidents[0].status is IncidentStatus.ACTED
    call(10, 0)
    assert effect(site) is FixEffect.HELPED


def test_an_agent_withdraws_its_recovery_report_when_the_failure_is_back() -> None:
    site = Site()
    site.fail_users()
    run_until(site, IncidentStatus.ESCALATED)
    site.state_machine.cases[site.incidents[0].key].sources.clear()
    site.harness.recover(*AGENTS[:2])
    assert site.incidents[0].attempt.recovered
    site.run(2)
    assert not site.incidents[0].attempt.recovered


def test_a_fix_earns_trust_only_after_it_has_lasted() -> None:
    site = Site(fleet=replace(FLEET, earns_trust=True))
    site.kill(WEB)
    plan = plan_for_approval(site)
    site.harness.approve()
    restart_and_heal(site).run(840, step_s=10)
    assert site.state_machine.mode(plan) is Policy.ASK
    site.run(140, step_s=10)
    assert site.state_machine.mode(plan) is Policy.AUTO


def test_a_second_crash_is_restarted_pages_once_and_costs_the_trust() -> None:
    site, grouper = Site(fleet=replace(FLEET, earns_trust=True)), NotificationGrouper()
    record = site.state_machine.records["web restart-service"] = ActionTrackRecord(helped=5)
    site.kill(WEB)
    restart_and_heal(site).run(120, step_s=4)
    site.processes[WEB] = replace(site.processes[WEB], alive=False)
    run_until(site, IncidentStatus.CERTIFIED, 60)
    page = notification(site, grouper)
    assert page.is_open_page
    assert any("has failed again" in it.words for it in page.facts)
    restart_and_heal(site).run(1)
    later = notification(site, grouper)
    assert (later.stage, later.revision, later.approval_requests) == (
        page.stage,
        page.revision,
        page.approval_requests,
    )
    site.run(40, step_s=2)
    assert record == ActionTrackRecord(helped=0, failed=1)


def test_a_caller_that_dies_during_the_restart_of_its_dependency_is_restarted_too():
    site = Site()
    site.kill(WEB)
    run_until(site, IncidentStatus.CERTIFIED, 60)
    execute_restart(site, WEB)
    site.kill(PROXY)
    site.fail_users()
    site.run(70)
    assert [it.service for it in site.actions][:2] == [WEB, PROXY]


def test_a_callers_failure_that_outlasts_the_cause_gets_its_own_incident():
    site = Site()
    site.kill(DB)
    site.run(5)
    site.failing_per_s = 5
    site.find(ERRORS, WEB, value=500, limit=9)
    run_until(site, IncidentStatus.CERTIFIED, 60)
    assert len(site.incidents) == 1
    execute_restart(site, DB)
    site.run(40, step_s=2)
    assert [it.status.is_closed for it in site.incidents] == [True, False]
    assert site.cause.service == WEB


@pytest.mark.parametrize(("lead_s", "is_suspect"), [(30, True), (65, False)])
def test_a_caller_that_died_long_before_an_outage_is_no_suspect_in_it(lead_s, is_suspect):
    site = Site()
    site.kill(WEB)
    run_until(site, IncidentStatus.CERTIFIED, 60)
    execute_restart(site, WEB)
    site.kill(PROXY)
    outage = Outage(frozenset({WEB}), site.now_ms + 1_000 * lead_s)
    site.run(70, step_s=70)  # No agent diagnoses the caller in the meantime.
    evidence = collect_evidence(
        site.incidents[0], site.state_machine, site.windows[0], outage, site.now_ms
    )
    assert (PROXY in {it.service for it in processes(evidence)}) is is_suspect


def test_a_fault_that_returns_in_a_running_process_needs_approval() -> None:
    site = failing_site()
    findings = site.findings
    restart_and_heal(site).failed = ()
    site.run(120, step_s=4)
    site.failing_per_s, site.failed, site.findings = 5, (CART,), findings
    assert plan_for_approval(site).approval_reasons == ("fault-returned",)


def test_a_service_that_is_blamed_by_elimination_needs_approval() -> None:
    site = failing_site(replace(CART, is_guess=True))
    plan = plan_for_approval(site)
    assert plan.approval_reasons == ("blamed-by-elimination",)
    unattended = replace(plan, approval_reasons=(), not_after_ms=site.now_ms + 5_000)
    for role in AgentRole:
        vote = assess_plan(
            role, unattended, site.incidents[0], site.state_machine, site.windows[0], site.now_ms
        )
        assert vote.verdict is AssessmentVerdict.REJECT


def test_a_service_that_waits_for_another_address_is_escalated_with_that_address() -> None:
    site = failing_site()
    site.sockets = (WAITING,)
    run_until(site, IncidentStatus.ESCALATED, 60)
    assert not site.actions
    (alarm,) = escalation_alarms(site.state_machine, site.windows[0], site.now_ms)
    assert "198.51.100.10:80" in alarm.remedy
    grouper = NotificationGrouper()
    before = notification(site, grouper).revision
    log(site, WORKER_TIMEOUT, 45)
    assert notification(site, grouper).revision == before, "busy workers are no new failure"


def test_a_wait_for_another_address_is_no_repeat() -> None:
    site, grouper = failing_site(), NotificationGrouper()
    site.sockets, findings = (WAITING,), site.findings
    run_until(site, IncidentStatus.ESCALATED, 60)
    before = notification(site, grouper).revision
    site.heal()
    site.failed = ()
    run_until(site, IncidentStatus.SUBSIDED, 60)
    site.failing_per_s, site.failed, site.findings = 5, (CART,), findings
    site.sockets = (replace(WAITING, waits_for=PeerWait(address="198.51.100.13:6432")),)
    run_until(site, IncidentStatus.ESCALATED, 90)
    assert notification(site, grouper).revision > before


def test_another_route_that_fails_behind_an_escalated_incident_is_notified() -> None:
    site, grouper = failing_site(), NotificationGrouper()
    site.sockets = (WAITING,)
    run_until(site, IncidentStatus.ESCALATED, 60)
    before = notification(site, grouper).revision
    site.failed += (replace(CART, name="GET /wiki", status=500),)
    site.run(1)
    page = notification(site, grouper)
    assert page.revision > before
    assert "GET /wiki: HTTP 500" in page.title


def test_a_crashed_service_is_restarted_whatever_it_waited_for() -> None:
    site = failing_site(replace(CART, is_guess=True))
    site.sockets = (WAITING,)
    site.kill(WEB)
    run_until(site, IncidentStatus.CERTIFIED, 10)


@pytest.mark.parametrize("answer", [HealthCheckResult.SILENT, HealthCheckResult.REFUSED])
@pytest.mark.parametrize("is_hidden", [True, False])
def test_a_database_behind_a_firewall_is_not_restarted_and_a_hung_one_is(
    answer: HealthCheckResult, is_hidden: bool
) -> None:
    site = Site()
    site.sockets = (ServiceSockets(service=DB, listens=True, is_accepting=is_hidden),)
    for result in [HealthCheckResult.HEALTHY] * 2 + [answer] * 16:
        for window in site.windows:
            window.add(HealthObservation(site.now_ms, DB, result))
        site.run(2)
    assert site.incidents
    assert bool(site.actions) is not is_hidden


@pytest.mark.parametrize("answer", [HealthCheckResult.HEALTHY, HealthCheckResult.SILENT])
def test_the_firewall_is_suspected_only_if_the_database_does_not_respond(answer):
    site = Site()
    site.sockets = (ServiceSockets(service=DB, listens=True, is_accepting=True),)
    site.run(4)
    window = site.windows[0]
    window.add(HealthObservation(site.now_ms - 1, DB, HealthCheckResult.HEALTHY))
    window.add(HealthObservation(site.now_ms, DB, answer))
    doubt = restart_doubt(Hypothesis(DB, FaultKind.ERRORS, 450, ()), window, site.now_ms)
    assert doubt.is_futile
    assert ("firewall" in doubt.next_step) is (answer is HealthCheckResult.SILENT)


def test_an_unanswered_message_alone_does_not_restart_a_database_unattended() -> None:
    site = Site()
    site.sockets = (
        ServiceSockets(service=DB, listens=True, is_accepting=True, owes_response=True),
    )
    for result in [HealthCheckResult.HEALTHY] * 2 + [HealthCheckResult.SILENT] * 16:
        for window in site.windows:
            window.add(HealthObservation(site.now_ms, DB, result))
        site.run(2)
    assert site.incidents[0].status is IncidentStatus.AWAITING_APPROVAL
    assert [(type(it), it.service) for it in site.actions] == [(RestartService, DB)]


@pytest.mark.parametrize(("last_failure_s", "had_recovered"), [(27, False), (12, True)])
def test_a_pause_between_failures_does_not_take_the_credit_from_a_fix(
    last_failure_s: int, had_recovered: bool
) -> None:
    window = SlidingWindow(FLEET)
    for at_s in range(1, 31):
        window.add(LinkObservation(1_000 * at_s, PROXY, WEB, at_s, min(at_s, last_failure_s) // 3))
        window.add(HealthObservation(1_000 * at_s, WEB, HealthCheckResult.HEALTHY))
    assert recovered_before_action(window, {WEB}, 30_000) is had_recovered


def test_a_long_outage_of_a_call_never_becomes_its_baseline() -> None:
    series = LinkSeries()
    for at_s in range(0, 7_200, 5):
        series.add(LinkObservation(1_000 * at_s, PROXY, WEB, 10 * at_s, 4 * max(0, at_s - 300)))
    assert series.baseline.error_share < 0.01


def test_errors_that_are_noticed_late_do_not_end_an_incident_as_another_fault() -> None:
    site = Site()
    site.kill(WEB)
    site.failed = (replace(CART, service=PROXY),)
    restart_and_heal(site).run(15)
    site.fail_users()
    site.run(40)
    assert not site.incidents[0].status.is_closed


@pytest.mark.parametrize("failing_of_ten", [10, 8])
def test_a_restarted_service_whose_requests_mostly_fail_has_not_recovered(
    failing_of_ten: int,
) -> None:
    site = Site()
    site.kill(WEB)
    restart_and_heal(site).failing_per_s = failing_of_ten
    site.run(25)
    assert not site.incidents[0].status.is_closed
    site.heal()
    site.run(20)
    assert site.incidents[0].status.is_closed


def test_a_fix_after_which_all_requests_keep_failing_is_escalated() -> None:
    site = Site()
    site.kill(WEB)
    restart_and_heal(site).failing_per_s = 10
    run_until(site, IncidentStatus.ESCALATED, 180)
    assert effect(site) is FixEffect.NO_RECOVERY


@pytest.mark.parametrize(
    ("callers", "answer", "needs_approval"),
    [
        ((PROXY,), HealthCheckResult.HEALTHY, True),
        ((PROXY, ""), HealthCheckResult.HEALTHY, False),
        ((PROXY,), HealthCheckResult.SILENT, False),
    ],
    ids=["only the caller", "its own errors too", "a failed health check"],
)
def test_a_healthy_service_that_only_its_callers_blame_needs_approval(
    callers, answer, needs_approval
):
    site = Site()
    window = site.windows[0]
    window.add(HealthObservation(site.now_ms, WEB, answer))
    signals = (SignalId(WEB, SignalKind.ERRORS, it) for it in callers)
    evidence = tuple(HypothesisEvidence(it, 4_000, "") for it in signals)
    doubt = restart_doubt(Hypothesis(WEB, FaultKind.ERRORS, 900, evidence), window, site.now_ms)
    assert (doubt and (doubt.reason, doubt.is_futile)) == (
        ("blamed-by-elimination", False) if needs_approval else None
    )
