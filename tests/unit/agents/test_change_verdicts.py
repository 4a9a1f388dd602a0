"""Five agents judge deployments, blame the bad ones and revert only those."""

import pytest
from msgspec.structs import replace

from engine.agents.diagnosis.collection import collect_evidence
from engine.agents.diagnosis.direct_causes import Outage
from engine.agents.diagnosis.mechanisms import processes
from engine.agents.diagnosis.model import Strength
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    AssessmentVerdict,
    ChangeDeclared,
    ChangeJudged,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    PlanAssessed,
    PlanProposed,
    PlanRejected,
    RevertChange,
    RevertRequested,
    RollBack,
)
from engine.observe.changes.model import Change, EarlierSecrets, UndoStep, route_digest
from engine.observe.changes.undo_risks import ALARM_ONLY, IN_PLACE
from engine.observe.changes.verdicts.blame import blamed_changes
from engine.observe.changes.verdicts.ids import Metric, Reason
from engine.observe.checks.host.leaks import LEAK
from engine.observe.checks.model import CheckedObject, FindingSeverity
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.checks.traffic_readings import ServiceSockets
from engine.observe.telemetry.probe_failures import REFUSED, status_reason
from engine.observe.telemetry.samples import HealthCheckResult, HealthObservation
from engine.outputs.summary.what_changed import cited_changes
from engine.reports.incidents.postmortem.action_items import derive_action_items
from engine.reports.incidents.views.plan_warnings import specific_warnings
from tests.cluster_harness import AGENTS, DIAGNOSIS, OPERATOR, RESOLUTION
from tests.unit.agents.checked_site import DB, DNS, ERRORS, FLEET, LOCK, PROXY, REDIS, WEB, WORKER
from tests.unit.agents.deployed_site import (
    PAGE,
    DeployedSite,
    Response,
    breaks_one_page,
    state_of,
    works,
)

HEALTHY, UNHEALTHY, INCONCLUSIVE = ChangeVerdict


def answers(status: int, took_ms: int = 40) -> Response:
    return lambda _route, _age_s: (status, took_ms)


def verdict_of(
    site: DeployedSite, change: Change, limit_s: int = 130
) -> tuple[ChangeVerdict | None, str]:
    site.run(3)
    site.run_until(lambda: site.agreed(change).verdict, limit_s - 3)
    return site.agreed(change).verdict, site.agreed(change).reason


def undos(site: DeployedSite) -> list[RevertChange | RollBack]:
    return [it for it in site.actions if isinstance(it, (RevertChange, RollBack))]


def blamed(site: DeployedSite) -> list[bytes]:
    hypothesis = site.cause.hypothesis
    return list(blamed_changes(hypothesis)) if hypothesis else []


def escalate(site: DeployedSite) -> None:
    site.run_until(
        lambda: site.incidents and site.incidents[-1].status is IncidentStatus.ESCALATED, 150
    )


def test_a_good_release_is_healthy_within_about_a_minute() -> None:
    site = DeployedSite()
    assert verdict_of(site, site.deploy(), 65) == (HEALTHY, Reason.NO_REGRESSION)
    assert not site.incidents


def test_a_release_that_breaks_one_page_is_judged_blamed_and_reverted() -> None:
    site = DeployedSite()
    change = site.deploy(breaks_one_page)
    assert verdict_of(site, change, 60) == (UNHEALTHY, Reason.ERRORS)
    figure = site.agreed(change).figures[0]
    assert (figure.metric, figure.about, figure.before, figure.after) == (
        Metric.ERRORS,
        route_digest(PAGE),
        0,
        1_000,
    )
    site.execute()
    assert site.reverted == [RevertChange(WEB, change.id, state_of(WEB, 1), state_of(WEB, 0))]
    assert (site.cause.service, site.cause.fault, blamed(site)) == (
        WEB,
        FaultKind.BAD_DEPLOY,
        [change.id],
    )
    site.run(90)
    assert [(bool(it.closed_at), len(it.attempts)) for it in site.incidents] == [(True, 1)]
    assert [site.agreed(it).verdict for it in site.changes] == [UNHEALTHY, HEALTHY]


def test_an_incident_that_opens_first_waits_for_the_verdict() -> None:
    site = DeployedSite()
    change = site.deploy(answers(500))
    site.probe_failure = status_reason(500)
    site.execute()
    assert len(site.incidents) == 1
    assert blamed(site) == [change.id]
    assert {type(it) for it in site.actions} == {RevertChange}


def test_restarted_agents_repeat_no_report_or_verdict() -> None:
    site = DeployedSite()
    verdict_of(site, site.deploy())
    site.run(5)
    site.submitted.clear()
    site.restart_agents()
    site.run(120, step_s=2)
    assert not [it for it in site.submitted if isinstance(it, (ChangeObserved, ChangeJudged))]


def test_failed_probes_after_a_reboot_do_not_show_that_a_change_never_started():
    site = DeployedSite(per_s=0)
    change = site.deploy(kind=ChangeKind.CONFIG)
    site.run(150, step_s=5)
    site.restart_agents()
    site.probe_failure = status_reason(502)
    site.run(40, step_s=2)
    assert site.agreed(change).verdict is INCONCLUSIVE
    assert not undos(site)


def test_too_little_traffic_is_inconclusive_until_there_is_more() -> None:
    site = DeployedSite()
    site.traffic.per_s = 0.05
    change = site.deploy()
    assert verdict_of(site, change) == (INCONCLUSIVE, Reason.TOO_LITTLE_TRAFFIC)
    site.traffic.per_s = 3
    site.run_until(lambda: site.agreed(change).verdict is HEALTHY, 60)


def test_a_slow_start_is_not_reverted() -> None:
    site = DeployedSite()
    change = site.deploy(lambda _route, age_s: (502 if age_s < 60 else 200, 40))
    site.probe_failure = status_reason(502)
    site.run(60)
    site.heal()
    assert verdict_of(site, change) == (HEALTHY, Reason.NO_REGRESSION)
    assert not site.actions


def test_a_release_that_never_comes_up_is_reverted() -> None:
    site = DeployedSite()
    change = site.deploy(answers(502))
    site.probe_failure = status_reason(502)
    site.execute()
    assert site.agreed(change).reason == Reason.NOT_STARTED


def test_a_server_and_its_worker_that_crash_share_one_incident_and_one_plan() -> None:
    site = DeployedSite()
    site.deploy(service=WORKER)
    site.deploy(answers(502))
    site.probe_failure = status_reason(502)
    site.run(2)
    site.crash(WORKER)
    site.run(4)
    site.crash(WEB)
    site.execute()
    site.run(60)
    assert sorted(it.service for it in site.reverted) == [WEB, WORKER]
    assert [bool(it.closed_at) for it in site.incidents] == [True]


@pytest.mark.parametrize("delay_s", [0, 4, 20])
@pytest.mark.parametrize("fault", ["lock", "redis", "killed"])
def test_a_harmless_release_just_before_an_unrelated_fault_is_not_blamed(
    fault: str, delay_s: int
) -> None:
    site = DeployedSite()
    change = site.deploy()
    site.run(delay_s)
    site.traffic.respond = answers(502 if fault == "killed" else 500)
    site.probe_failure = status_reason(500)
    if fault == "lock":
        site.run(10)
        site.find(LOCK, DB)
    else:
        site.crash(REDIS if fault == "redis" else WEB, "signal 9")
    site.run(100, step_s=2)
    assert site.cause.service == {"lock": DB, "redis": REDIS, "killed": WEB}[fault]
    assert not undos(site)
    assert not blamed(site)
    assert site.agreed(change).verdict is not UNHEALTHY


@pytest.mark.parametrize("seed", [2, 6, 7])
def test_two_unrelated_outages_do_not_add_up_to_a_bad_release(seed):
    site = DeployedSite(seed, per_s=1)
    change = site.deploy()
    for pause_s, outage_s in ((15, 20), (55, 35)):
        site.run(pause_s)
        site.traffic.respond = breaks_one_page
        site.find(LOCK, DB)
        site.run(outage_s)
        site.traffic.respond = works
        site.heal()
    for _ in range(30):
        site.run(2)
        assert site.agreed(change).verdict is not UNHEALTHY


def test_failures_without_a_known_cause_that_begin_later_do_not_blame_the_release() -> None:
    site = DeployedSite()
    change = site.deploy()
    site.run(15)
    site.traffic.respond, site.probe_failure = answers(500), status_reason(500)
    assert verdict_of(site, change) == (INCONCLUSIVE, Reason.OTHER_CAUSE)
    site.run(60)
    assert not undos(site)


def test_an_old_change_without_traffic_is_not_blamed_for_a_later_hang() -> None:
    site = DeployedSite()
    site.traffic.per_s = 0
    change = site.deploy()
    site.run(400, step_s=10)
    site.restart_agents()
    site.run(40, step_s=4)
    site.traffic.per_s, site.traffic.respond = 3, answers(504)
    site.fail_users()
    site.run(140, step_s=2)
    assert site.agreed(change).verdict is INCONCLUSIVE
    assert not undos(site)


def test_a_release_that_came_with_a_flag_is_not_reverted() -> None:
    site = DeployedSite()
    site.deploy(breaks_one_page)
    site.harness.submit(
        OPERATOR,
        ChangeDeclared(site.harness.command(), WEB, ChangeKind.FLAG, "new-cart", site.now_ms),
    )
    escalate(site)
    assert not site.actions


def test_failures_that_began_before_the_change_make_it_inconclusive() -> None:
    site = DeployedSite()
    site.traffic.respond = breaks_one_page
    site.run(30)
    assert verdict_of(site, site.deploy(breaks_one_page)) == (INCONCLUSIVE, Reason.FAILED_BEFORE)
    assert not undos(site)


def test_an_old_edit_is_blamed_when_a_restart_loads_it() -> None:
    site = DeployedSite()
    change = site.change(kind=ChangeKind.CONFIG, is_loaded=False)
    assert verdict_of(site, change) == (INCONCLUSIVE, Reason.NOT_LOADED)
    site.run(600, step_s=10)
    site.load(WEB, answers(500))
    site.execute()
    assert (site.cause.fault, blamed(site)) == (FaultKind.BAD_SETTINGS, [change.id])


def test_a_proxy_that_cannot_reach_its_backend_after_a_change_is_at_fault() -> None:
    site = DeployedSite()
    site.deploy(answers(503), PROXY, ChangeKind.CONFIG)
    site.probe_failure = status_reason(503)
    site.execute()
    assert (site.cause.service, site.cause.fault) == (PROXY, FaultKind.BAD_SETTINGS)


def test_a_crash_is_not_confirmed_as_the_cause_once_its_release_is_undone():
    site = DeployedSite()
    site.deploy(answers(502))
    site.probe_failure = status_reason(502)
    site.run(4)
    site.crash(WEB, "signal 6")
    site.execute()
    site.fixed.add(WEB)
    site.run(4)
    outage = Outage(frozenset({WEB}), site.now_ms - 30_000)
    evidence = collect_evidence(
        site.incidents[0], site.state_machine, site.windows[0], outage, site.now_ms
    )
    assert [(it.service, it.strength) for it in processes(evidence)] == [(WEB, Strength.POSSIBLE)]


def test_a_crash_at_start_waits_for_the_report_of_its_change() -> None:
    site = DeployedSite()
    site.crash(PROXY)
    site.traffic.per_s, site.probe_failure = 0, REFUSED
    site.errors[PROXY] = ("unknown directive", "settings-refused")
    at_ms = site.now_ms
    site.run(5)
    change = site.change(PROXY, ChangeKind.CONFIG)
    site.changes[-1] = replace(change, record=replace(change.record, at_ms=at_ms), loaded_ms=at_ms)
    site.execute()
    assert (site.cause.service, site.cause.fault) == (PROXY, FaultKind.BAD_SETTINGS)


def test_a_proxy_edit_that_rejects_all_visitors_is_reverted() -> None:
    site = DeployedSite()
    change = site.deploy(answers(429), PROXY, ChangeKind.CONFIG)
    site.execute()
    assert (site.agreed(change).reason, blamed(site)) == (Reason.REJECTED, [change.id])


@pytest.mark.parametrize(
    ("status", "is_probed", "needs_approval"),
    [(403, True, True), (401, False, True), (404, True, False), (502, True, False)],
)
def test_the_undo_of_an_edit_that_refuses_visitors_warns(status, is_probed, needs_approval) -> None:
    site = DeployedSite()
    site.deploy(answers(status), PROXY, ChangeKind.CONFIG)
    site.probe_failure = status_reason(status) if is_probed else ""
    site.execute()
    assert [bool(it.risks) for it in site.reverted] == [needs_approval]
    plan = [it.plan for it in site.submitted if isinstance(it, PlanProposed)][-1]
    assert ("access restriction" in " ".join(specific_warnings(plan, None, 0))) == needs_approval


def test_an_unknown_host_name_in_a_new_variable_leads_to_the_undo() -> None:
    site = DeployedSite()
    site.deploy(answers(500), kind=ChangeKind.ENVIRONMENT)
    site.probe_failure = status_reason(500)
    site.errors[WEB] = ("OperationalError: could not translate host name", "name-not-resolved")
    site.run(4)
    site.find(DNS, WEB)
    site.execute()
    assert (site.cause.service, site.cause.fault) == (WEB, FaultKind.BAD_SETTINGS)


def test_a_leak_hours_later_points_to_its_release() -> None:
    site = DeployedSite(per_s=1)
    site.run(900, step_s=30)
    change = site.deploy()
    site.memory_kib = lambda age_s: 200_000 + round(20 * age_s)
    assert verdict_of(site, change)[0] is HEALTHY
    site.run(2 * 3_600, step_s=240)
    site.run(5)
    assert (site.agreed(change).verdict, site.agreed(change).reason) == (
        UNHEALTHY,
        Reason.MEMORY_GROWTH,
    )
    assert not site.incidents
    site.errors[WEB] = ("MemoryError", "memory-used-up")
    site.traffic.respond, site.probe_failure = answers(500), status_reason(500)
    site.execute()
    assert blamed(site) == [change.id]


def test_a_release_whose_latency_is_not_measured_is_inconclusive_and_not_blamed_later() -> None:
    site = DeployedSite()
    site.traffic.is_timed = False
    change = site.deploy()
    assert verdict_of(site, change) == (INCONCLUSIVE, Reason.LATENCY_NOT_MEASURED)
    site.run(60, step_s=4)
    site.traffic.respond, site.probe_failure = answers(500), status_reason(500)
    site.run(60, step_s=2)
    assert site.incidents
    assert site.agreed(change).reason == Reason.LATENCY_NOT_MEASURED
    assert not any(isinstance(it, RevertChange) for it in site.actions)


@pytest.mark.parametrize("limit", ["files", "memory"])
def test_a_leaking_release_is_never_healthy_and_is_undone_before_its_limit(limit: str) -> None:
    site = DeployedSite()
    change = site.deploy()
    if limit == "files":
        site.open_files = lambda age_s: 12 + round(3 * age_s)
    else:
        site.memory_kib = lambda age_s: 200_000 + round(3_000 * age_s)
    assert verdict_of(site, change) == (INCONCLUSIVE, Reason.POSSIBLE_LEAK)
    leaked = CheckedObject("limit", limit)
    site.find(LEAK, WEB, object=leaked, severity=FindingSeverity.WARNING)
    site.run(10)
    assert (site.agreed(change).verdict, site.incidents) == (UNHEALTHY, [])
    site.find(LEAK, WEB, object=leaked)
    site.execute()
    assert [it.change for it in site.reverted] == [change.id]
    assert site.actions == site.reverted


def test_a_release_that_fills_a_larger_pool_is_healthy_once_it_is_full() -> None:
    site = DeployedSite()
    change = site.deploy()
    site.open_files = lambda age_s: 12 + round(min(100, age_s))
    site.run(200, step_s=4)
    assert site.agreed(change).verdict is HEALTHY


def test_a_server_without_a_known_caller_is_not_healthy_without_requests() -> None:
    site = DeployedSite()
    site.sockets = (ServiceSockets(service=WORKER, listens=True),)
    assert verdict_of(site, site.deploy(service=WORKER)) == (
        INCONCLUSIVE,
        Reason.TOO_LITTLE_TRAFFIC,
    )


@pytest.mark.parametrize(
    ("before", "failing_s", "verdict"),
    [
        (HealthCheckResult.HEALTHY, range(120), UNHEALTHY),
        (HealthCheckResult.HEALTHY, range(0), INCONCLUSIVE),
        (HealthCheckResult.HEALTHY, range(20), INCONCLUSIVE),
        (HealthCheckResult.HEALTHY, range(60, 120), INCONCLUSIVE),
        (HealthCheckResult.UNWELL, range(120), INCONCLUSIVE),
    ],
)
def test_a_passing_probe_is_ignored_only_if_checks_and_visits_broke_with_the_change(
    before, failing_s, verdict
):
    site = DeployedSite(per_s=0)
    site._totals = replace(site._totals, upstream="")  # The shared log names no backend.
    site.requests_per_s, site.failure_status = 20, 503

    def check(result):
        for window in site.windows:
            window.add(HealthObservation(site.now_ms, WEB, result))
        site.run(4, step_s=2)

    check(before)
    change = site.deploy(kind=ChangeKind.CONFIG)
    for at_s in range(0, 120, 4):
        if at_s in failing_s[:1]:
            site.find(ERRORS, PROXY)
        site.failing_per_s = 3 * (at_s in failing_s)
        check(HealthCheckResult.UNWELL)
    assert site.agreed(change).verdict is verdict


def test_an_error_whose_template_has_only_its_cause_is_an_exception():
    site = DeployedSite()
    site.errors[PROXY] = ("request failed", "")
    site.run(2)
    site.errors = {}
    assert verdict_of(site, site.deploy(service=WORKER))[0] is HEALTHY
    change = site.deploy(service=WORKER, version="3")
    site.errors[WORKER] = ("… column <text> does not exist", "schema-mismatch")
    assert verdict_of(site, change) == (UNHEALTHY, Reason.NEW_EXCEPTIONS)


def test_a_routine_error_with_a_cause_does_not_excuse_a_new_exception():
    site = DeployedSite()
    site.errors[WORKER] = ("… 429 Too Many Requests", "rate-limited")
    site.run(70)
    change = site.deploy(service=WORKER)
    site.errors[WORKER] = ("KeyError: <text>", "")
    assert verdict_of(site, change) == (UNHEALTHY, Reason.NEW_EXCEPTIONS)


def test_a_worker_is_judged_by_its_own_exceptions() -> None:
    site = DeployedSite()
    site.errors[PROXY] = ("request failed", "")
    site.run(2)
    site.errors = {}
    assert verdict_of(site, site.deploy(service=WORKER))[0] is HEALTHY
    change = site.deploy(service=WORKER, version="3")
    site.errors[WORKER] = ("KeyError: <word>", "")
    assert verdict_of(site, change) == (UNHEALTHY, Reason.NEW_EXCEPTIONS)


def test_a_bad_package_is_blamed_and_escalated() -> None:
    site = DeployedSite()
    change = site.deploy(breaks_one_page, kind=ChangeKind.PACKAGE)
    escalate(site)
    assert (blamed(site), site.actions) == ([change.id], [])
    site.run(60)
    assert len(site.incidents) == 1


@pytest.mark.parametrize("gap_s", [0, 8])
def test_a_release_with_a_migration_needs_approval(gap_s: int) -> None:
    site = DeployedSite()
    site.change(DB, ChangeKind.SCHEMA)
    site.run(gap_s)
    site.deploy(breaks_one_page)
    site.run_until(lambda: undos(site), 70)
    site.run(5)
    assert [it.has_migration for it in undos(site) if isinstance(it, RevertChange)] == [True]
    assert [it.status for it in site.incidents] == [IncidentStatus.AWAITING_APPROVAL]


def test_an_undo_that_restores_a_secret_needs_approval_and_a_new_rotation() -> None:
    site = DeployedSite()
    site.earlier_secrets = (EarlierSecrets(state_of(WEB, 0), ("SESSION_SECRET",)),)
    site.deploy(breaks_one_page, kind=ChangeKind.ENVIRONMENT)
    site.run_until(lambda: undos(site), 70)
    site.run(5)
    assert [it.status for it in site.incidents] == [IncidentStatus.AWAITING_APPROVAL]
    (plan,) = {it.plan for it in site.submitted if isinstance(it, PlanProposed)}
    assert "secrets of web: SESSION_SECRET." in " ".join(
        specific_warnings(plan, site.windows[0], site.now_ms)
    )

    site.execute()
    site.run(5)
    items = derive_action_items(site.incidents[0], (), None, ())
    assert any(it.text.startswith("Rotate the secrets of web again") for it in items)


@pytest.mark.parametrize(
    ("risk", "warning"), [("lockfiles", "Install the dep"), ("new", "risk new")]
)
def test_an_undo_with_a_risk_needs_approval_and_explains_why(risk: str, warning: str) -> None:
    site = DeployedSite()
    site.undo_risks = (risk,)
    site.deploy(breaks_one_page)
    site.run_until(lambda: undos(site), 70)
    site.run(5)
    assert [it.status for it in site.incidents] == [IncidentStatus.AWAITING_APPROVAL]
    (plan,) = {it.plan for it in site.submitted if isinstance(it, PlanProposed)}
    assert warning in " ".join(specific_warnings(plan, site.windows[0], site.now_ms))


def test_an_earlier_release_of_a_data_store_needs_approval() -> None:
    site = DeployedSite()
    site.deploy(service=DB)
    site.crash(DB)
    site.run_until(lambda: undos(site), 120)
    assert [it.risks for it in undos(site) if isinstance(it, RevertChange)] == [
        ("data-store-version",)
    ]


@pytest.mark.parametrize(
    ("compared", "risks"), [((), ("possible-migration",)), ((ChangeKind.SCHEMA,), ())]
)
def test_an_earlier_image_needs_approval_unless_the_schema_is_known_to_be_the_same(compared, risks):
    site = DeployedSite()
    site.part_name, site.compared = "image", compared
    site.deploy(breaks_one_page)
    site.run_until(lambda: undos(site), 70)
    assert [it.risks for it in undos(site)] == [risks]


def test_a_waiting_undo_is_planned_again_when_a_migration_is_found() -> None:
    site = DeployedSite()
    site.undo_risks = ("possible-migration",)
    site.deploy(breaks_one_page)
    site.run_until(lambda: undos(site), 70)
    site.run(5)
    site.before_migration = (site.states[WEB][0],)
    site.run_until(lambda: any(it.has_migration for it in undos(site)), 60)


def test_the_revert_goes_back_only_to_the_last_healthy_state() -> None:
    site = DeployedSite()
    verdict_of(site, site.deploy())
    site.deploy(breaks_one_page, kind=ChangeKind.ENVIRONMENT)
    site.execute()
    assert [it.restored for it in site.reverted] == [state_of(WEB, 1)]


def test_a_newer_edit_by_a_person_is_not_reverted() -> None:
    site = DeployedSite()
    site.deploy(breaks_one_page)
    site.run(15)
    site.change(kind=ChangeKind.CONFIG, is_loaded=False)
    escalate(site)
    assert not site.actions


def test_a_revert_that_does_not_help_is_not_reverted_in_turn() -> None:
    site = DeployedSite()
    site.deploy(breaks_one_page)
    site.execute()
    site.traffic.respond, site.probe_failure = answers(500), status_reason(500)
    site.run(200, step_s=2)
    assert len({*undos(site)}) == 1


def test_the_agents_reject_the_revert_of_a_harmless_change() -> None:
    site = DeployedSite()
    change = site.deploy()
    verdict_of(site, change)
    site.fail_users()
    site.run_until(lambda: site.incidents and site.incidents[0].status is IncidentStatus.OPEN, 30)
    incident, action = (
        site.incidents[0],
        RevertChange(WEB, change.id, state_of(WEB, 1), state_of(WEB, 0)),
    )
    site.harness.submit(
        DIAGNOSIS,
        IncidentDiagnosed(
            incident.key, 1, (hypothesis := Hypothesis(WEB, FaultKind.BAD_DEPLOY, 990),), ()
        ),
    )
    plan = action_catalogue.plan((action,), hypothesis, FLEET, site.now_ms + 30_000)
    site.harness.submit(RESOLUTION, PlanProposed(incident.key, 1, plan))
    site.run(10)
    assert {it.verdict for it in site.submitted if isinstance(it, PlanAssessed)} == {
        AssessmentVerdict.REJECT
    }
    (proposal,) = site.incidents[0].attempts[0].proposals.values()
    rejection = next(iter(proposal.assessments.values()))
    accepted = replace(rejection, verdict=AssessmentVerdict.ACCEPT)
    proposal.assessments = dict(zip(AGENTS, [accepted] * 2 + [rejection] * 3, strict=True))
    assert not cited_changes(site.incidents[0], f=1)
    proposal.assessments = dict.fromkeys(AGENTS[:2], accepted)
    assert cited_changes(site.incidents[0], f=1) == [change.id.hex()]


def test_a_request_opens_an_incident_that_reverts_an_inconclusive_change() -> None:
    site = DeployedSite()
    site.traffic.per_s = 0.05
    change = site.deploy()
    verdict_of(site, change)
    site.harness.submit(OPERATOR, RevertRequested(site.harness.command(), change.id))
    site.execute()
    site.run(60)
    assert [it.change for it in site.reverted] == [change.id]
    assert [bool(it.closed_at) for it in site.incidents] == [True]


@pytest.mark.parametrize(("after_s", "verdict"), [(6, None), (90, HEALTHY)])
def test_a_request_reverts_a_change_that_is_healthy_or_not_yet_judged(
    after_s: int, verdict: ChangeVerdict | None
) -> None:
    site = DeployedSite()
    change = site.deploy()
    site.run(after_s)
    assert site.agreed(change).verdict is verdict
    site.harness.submit(OPERATOR, RevertRequested(site.harness.command(), change.id))
    site.execute()
    site.run(60)
    assert [it.change for it in site.reverted] == [change.id]
    assert [bool(it.closed_at) for it in site.incidents] == [True]


@pytest.mark.parametrize(("respond", "service"), [(breaks_one_page, WEB), (answers(500), PROXY)])
def test_a_request_reverts_a_change_whose_incident_is_escalated(respond, service):
    site = DeployedSite()
    change = site.deploy(respond, service=service)
    site.traffic.respond = respond
    site.harness.submit(
        OPERATOR,
        ChangeDeclared(site.harness.command(), service, ChangeKind.FLAG, "new-cart", site.now_ms),
    )
    escalate(site)
    site.harness.submit(OPERATOR, RevertRequested(site.harness.command(), change.id))
    site.execute()
    site.traffic.respond = works
    site.run(180)
    assert [it.change for it in site.reverted] == [change.id]
    assert [bool(it.closed_at) for it in site.incidents] == [True, True]


def test_a_rejected_undo_does_not_return_because_it_was_requested_earlier():
    site = DeployedSite()
    site.change(DB, ChangeKind.SCHEMA)
    site.run(8)
    change = site.deploy(answers(500))
    site.run(100)
    (incident,) = site.incidents
    site.harness.submit(OPERATOR, RevertRequested(site.harness.command(), change.id))
    site.run(5)
    plan = plan_digest(incident.attempt.live.plan)
    site.harness.submit(
        OPERATOR, PlanRejected(site.harness.command(), incident.key, incident.version, plan)
    )
    site.run(60)
    assert [it.status for it in site.incidents] == [IncidentStatus.ESCALATED]

    site.harness.submit(OPERATOR, RevertRequested(site.harness.command(), change.id))
    site.run(10)
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL


def test_a_requested_undo_of_a_healthy_change_waits_for_its_approval() -> None:
    site = DeployedSite()
    site.change(DB, ChangeKind.SCHEMA)
    site.run(8)
    change = site.deploy()
    assert verdict_of(site, change)[0] is HEALTHY
    site.harness.submit(OPERATOR, RevertRequested(site.harness.command(), change.id))
    site.run(100)
    assert [it.status for it in site.incidents] == [IncidentStatus.AWAITING_APPROVAL]
    site.execute()
    assert [(it.change, it.has_migration) for it in site.reverted] == [(change.id, True)]


@pytest.mark.parametrize(("respond", "verdict"), [(works, INCONCLUSIVE), (answers(500), UNHEALTHY)])
def test_a_declared_change_is_judged_but_never_reverted(
    respond: Response, verdict: ChangeVerdict
) -> None:
    site = DeployedSite()
    record = ChangeDeclared(site.harness.command(), WEB, ChangeKind.FLAG, "new-cart", site.now_ms)
    site.harness.submit(OPERATOR, record)
    site.traffic.respond = respond
    assert verdict_of(site, Change(record=record, name="", summary=""))[0] is verdict
    site.run(30)
    assert not site.actions


def test_a_release_that_removes_one_page_is_reported_but_not_reverted():
    site = DeployedSite()
    change = site.deploy(lambda route, _age_s: (404 if route == PAGE else 200, 40))
    assert verdict_of(site, change) == (UNHEALTHY, Reason.REJECTED)
    site.run(60)
    assert site.actions == []


def test_a_verdict_counts_error_lines_that_name_no_exception() -> None:
    site = DeployedSite()
    site.errors[PROXY] = ("request failed", "")
    site.run(2)
    site.errors = {}
    site.run(62)
    change = site.deploy(breaks_one_page)
    site.errors[WEB] = ("redis: connect ECONNREFUSED <ip>", "")
    assert verdict_of(site, change)[0] is UNHEALTHY
    (lines,) = (it for it in site.agreed(change).figures if it.metric == Metric.ERROR_LINES)
    assert lines.before == 0 < lines.after


def site_with_a_good_release() -> DeployedSite:
    site = DeployedSite()
    assert verdict_of(site, site.deploy())[0] is HEALTHY
    return site


def test_a_bad_unit_is_reverted_although_its_restart_loads_an_older_edit_of_the_code():
    site = site_with_a_good_release()
    site.change(is_loaded=False, version="")
    site.run(70)
    unit = site.deploy(answers(500), kind=ChangeKind.UNIT)
    site.execute()
    assert [(type(it), it.change) for it in undos(site)] == [(RevertChange, unit.id)]


def test_code_that_was_edited_in_place_does_not_roll_a_healthy_release_back():
    site = site_with_a_good_release()
    site.load(WEB, answers(500))
    assert verdict_of(site, site.change(version=""))[0] is UNHEALTHY
    site.run(30)
    assert undos(site) == []


def test_a_cause_that_was_logged_before_the_undo_does_not_delay_the_recovery():
    site = DeployedSite()
    site.deploy(answers(500), kind=ChangeKind.CONFIG)
    site.errors[WEB] = ("[emerg] unknown directive", "settings-refused")
    site.execute()
    site.run(25)
    assert [(bool(it.closed_at), len(it.attempts)) for it in site.incidents] == [(True, 1)]


def test_a_verdict_does_not_change_while_a_slow_undo_runs():
    site = DeployedSite()
    change = site.deploy(answers(500))
    site.run_until(lambda: site.incidents and site.incidents[-1].attempt.live, 120)
    site.harness.key = site.incidents[-1].key
    if site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL:
        site.harness.approve()
    site.run_until(lambda: site.incidents[-1].status is IncidentStatus.CERTIFIED, 10)
    site.find(LOCK, DB)
    site.run(20)
    assert site.agreed(change).verdict is UNHEALTHY


def test_a_release_that_makes_a_busy_route_hang_is_unhealthy():
    site = DeployedSite()
    routes = site.traffic.routes
    change = site.deploy(breaks_one_page)
    # A request that hangs is logged only when its client gives up.
    site.traffic.routes = tuple(it for it in routes if it != PAGE)
    site.run(25)
    site.traffic.routes = (*routes, *[PAGE] * 10)
    assert verdict_of(site, change) == (UNHEALTHY, Reason.ERRORS)


def test_an_undone_change_gets_no_credit_for_the_recovery_before_the_undo_is_observed():
    site = DeployedSite(per_s=0)
    change = site.deploy(service=WORKER)
    site.crash(WORKER)
    site.run_until(lambda: site.incidents and site.incidents[0].attempt.certificate, 120)
    site.harness.key = site.incidents[0].key
    given = site.agreed(change).reason

    site.load(WORKER, works, "1")
    site.harness.act()
    site.run(120, step_s=2)

    assert site.agreed(change).reverted_by
    assert (site.agreed(change).verdict, site.agreed(change).reason) == ("unhealthy", given)


@pytest.mark.parametrize("is_down", [True, False])
def test_a_schema_that_is_read_late_is_not_healthy_while_its_site_is_down(is_down) -> None:
    site = DeployedSite()
    for window in site.windows:
        window.checks.definitions = {**window.checks.definitions, SITE_DOWN.id: SITE_DOWN}
    if is_down:
        site.find(SITE_DOWN, PROXY, value=500, site="shop.test", affected=(WEB,))
    site.run(24, step_s=2)
    site.change(DB, ChangeKind.SCHEMA)
    site.run(80, step_s=2)
    verdicts = {it.verdict for it in site.submitted if isinstance(it, ChangeJudged)}
    assert (ChangeVerdict.HEALTHY in verdicts) is not is_down


@pytest.mark.parametrize("usual_size", [0, 9_000])
def test_an_undo_needs_approval_if_only_an_unusual_page_shows_the_outage(usual_size) -> None:
    site = DeployedSite(per_s=0)
    for window in site.windows:
        window.checks.definitions = {**window.checks.definitions, SITE_DOWN.id: SITE_DOWN}
    site.deploy(kind=ChangeKind.ENVIRONMENT)
    site.find(SITE_DOWN, WEB, value=200, limit=usual_size, site="shop.test")
    site.run_until(lambda: undos(site), 90)
    plans = {it.plan for it in site.submitted if isinstance(it, PlanProposed)}
    assert {it.approval_reasons for it in plans} == {("unusual-page-only",) if usual_size else ()}


@pytest.mark.parametrize(
    ("named", "changed", "is_blamed"), [(PROXY, WEB, True), (WEB, PROXY, False)]
)
def test_successes_in_the_log_do_not_excuse_a_wrong_page_behind_a_cache(named, changed, is_blamed):
    site = DeployedSite()
    for window in site.windows:
        window.checks.definitions = {**window.checks.definitions, SITE_DOWN.id: SITE_DOWN}
    site.deploy(service=changed, kind=ChangeKind.ENVIRONMENT)
    site.find(SITE_DOWN, named, value=200, limit=9_000, site="shop.test", affected=(WEB,))
    site.run(40, step_s=2)
    verdicts = {it.verdict for it in site.submitted if isinstance(it, ChangeJudged)}
    assert (ChangeVerdict.UNHEALTHY in verdicts) is is_blamed
    assert all(it.plan.approval_reasons for it in site.submitted if isinstance(it, PlanProposed))


@pytest.mark.parametrize("later_s", [30, 57])
def test_a_restart_with_new_settings_is_judged_apart_from_code_that_has_worked(later_s):
    site = DeployedSite()
    site.change()  # A script's new code loads without a restart.
    site.run(later_s)
    change = site.deploy(answers(500), kind=ChangeKind.UNIT)
    site.execute()
    assert blamed(site) == [change.id]
    assert [it.restored for it in site.reverted] == [change.record.old]


@pytest.mark.parametrize("logs_errors", [False, True])
def test_a_slowdown_may_be_a_coincidence_unless_the_service_logs_errors(logs_errors):
    site = DeployedSite()
    site.deploy(answers(200, took_ms=4_000))
    if logs_errors:
        site.errors[WEB] = ("the template cache is off", "")
    site.run_until(lambda: undos(site), 200)
    assert (ALARM_ONLY in undos(site)[0].risks) is not logs_errors


@pytest.mark.parametrize("has_restarted", [False, True])
def test_a_deployment_in_place_may_be_unfinished_until_its_restart(has_restarted):
    site = DeployedSite()
    change = site.change()
    site.changes[-1] = replace(change, undo_step=UndoStep(text="reset", is_in_place=True))
    if has_restarted:
        site.load(WEB, works)
    site.traffic.respond = answers(500)
    site.run_until(lambda: undos(site), 200)
    assert (IN_PLACE in undos(site)[0].risks) is not has_restarted


@pytest.mark.parametrize(("baseline", "per_s"), [(400, 2), (20, 0.25)])
def test_a_leak_that_is_small_beside_its_baseline_is_not_healthy(
    baseline: int, per_s: float
) -> None:
    site = DeployedSite()
    site.open_files = lambda _: baseline
    site.run(30, step_s=2)
    change = site.deploy()
    site.open_files = lambda age_s: baseline + round(per_s * age_s)
    assert verdict_of(site, change) == (INCONCLUSIVE, Reason.POSSIBLE_LEAK)
