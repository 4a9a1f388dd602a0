"""Five agents propose and assess users' commands, starts of stopped services and worker restarts."""

from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.agents.planning.fixes import planning
from engine.agents.planning.fixes.manual_actions import offered_plans
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.symptoms.stopped_services import is_forgotten
from engine.config.loader import EngineSettings, with_bindings
from engine.consensus.cluster import action_catalogue
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.operation_sizes import version_of
from engine.consensus.state_machine.planning import action_digest
from engine.core.clock import SystemClock
from engine.core.lifecycle import OrchestratorPhase
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    PlanRequested,
    Policy,
    RemediationPlan,
    Repair,
    RestartService,
    RunCommand,
    ServiceName,
    StartService,
)
from engine.observe.checks.datastores.queues import BUSY_CONSUMER, STUCK_CONSUMER, UNCONSUMED
from engine.observe.checks.model import CheckedObject, CheckReport, CollectorStatus, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.platforms.tools import ActionRefusedError
from engine.observe.telemetry.records import label_digests
from engine.observe.telemetry.samples import USERS, AlertObservation, LinkObservation
from engine.observe.topology.health import Availability, WorkHealth, WorkKind
from engine.outputs.summary.builder import build_summary
from engine.outputs.summary.formatting import describe_problem
from engine.outputs.summary.guarded_phrases import irreversibility_warning
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.run_command import RunCommandHandler
from engine.remediation.user_actions import BindingsWithActions, UserAction
from engine.reports.incidents.views.commands import describe_plan_commands
from engine.reports.incidents.views.plan_warnings import specific_warnings
from tests.unit.agents.checked_site import DB, FLEET, REDIS, WEB, WIKI, WORKER, Site
from tests.unit.agents.test_manual_actions import BOT, request, run_until, with_client

FLAG = ("/usr/local/bin/flag", "off", "two words")
ON_ALERT = UserAction("flag-off", FLAG, WEB, alert="SlowSearch", labels={"tier": "1"})
ON_FINDING = UserAction("purge", FLAG, finding=STUCK_CONSUMER.id, object="mail")
MAIL = CheckedObject("queue", "mail")


def site_with(*actions: UserAction, has_status: bool = True) -> Site:
    fleet = with_bindings(replace(FLEET, earns_trust=True), EngineSettings(action=actions))
    return Site(checks=CHECKS, fleet=fleet, has_status=has_status)


def alert(
    site: Site, name: str = "SlowSearch", tier: str = "1", agents: int = 5, **more: bool
) -> None:
    labels = label_digests({"alertname": name, "tier": tier})
    seen = AlertObservation(site.now_ms, WEB, "f1", True, name=name, labels=labels)
    for window in site.windows[:agents]:
        window.add(replace(seen, **more))


def waiting_plan(site: Site) -> RemediationPlan:
    incident = site.incidents[-1]
    assert incident.status is IncidentStatus.AWAITING_APPROVAL
    return list(incident.attempt.proposals.values())[-1].plan


def execute(site: Site) -> None:
    """Approve the waiting plan, and report that the actuator has executed it."""
    site.harness.key = site.incidents[-1].key
    site.harness.approve()
    site.run(3)
    site.harness.act()


def verdict(site: Site, action: Repair, kind: FaultKind, agent: int = 0) -> AssessmentVerdict:
    hypothesis = Hypothesis(action.service, kind, 900, ())
    plan = action_catalogue.plan((action,), hypothesis, site.state_machine.manifest, site.now_ms)
    view = IncidentView(
        site.incidents[-1], site.state_machine, site.windows[agent], None, site.now_ms
    )
    return planning.assess(plan, view).verdict


def stop(site: Site, service: ServiceName, **more: object) -> None:
    stopped = ObservedState(False, "first", 7, 1, ended_ms=site.now_ms, on_purpose=True)
    site.processes[service] = replace(stopped, **more)


# --- Users' own actions ---


@pytest.mark.parametrize(("plugin", "reasons"), [("swap", ()), ("", ("any-plugin",))])
def test_a_command_that_any_plugin_triggers_always_asks(plugin, reasons) -> None:
    site = site_with(UserAction("purge", FLAG, WEB, finding="command.result", object=plugin))
    site.find(CHECKS["command.result"], WEB, object=CheckedObject("command", "swap"))
    site.run(30)
    assert waiting_plan(site).approval_reasons == reasons


@pytest.mark.parametrize("has_status", [True, False])
def test_an_alert_runs_its_command_after_approval_and_the_command_earns_trust(
    has_status: bool,
) -> None:
    site = site_with(ON_ALERT, has_status=has_status)
    alert(site)
    site.run(20)
    plan = waiting_plan(site)
    assert plan.actions == (RunCommand(WEB, "flag-off", ON_ALERT.trigger.binding),)
    shown = describe_plan_commands(plan, BindingsWithActions({}, [ON_ALERT]))
    assert shown.endswith(": /usr/local/bin/flag off 'two words'")

    execute(site)
    site.run(120, step_s=4)
    assert site.incidents[-1].status is IncidentStatus.ACTED, "an alert takes minutes to resolve"
    alert(site, firing=False)
    site.run(30)
    assert [it.status for it in site.incidents] == [IncidentStatus.RECOVERED]
    site.harness.end_probation()
    assert site.state_machine.mode(plan) is Policy.AUTO
    edited = replace(ON_ALERT, run=(*FLAG, "all")).trigger.binding
    for other in ({"binding": edited}, {"is_relayed": True}):
        changed = replace(plan, actions=(replace(plan.actions[0], **other),))
        assert site.state_machine.mode(changed) is Policy.ASK


def offered_command(site: Site, *, by_operator: bool = True) -> RemediationPlan:
    offered = offered_plans(
        WEB, site.state_machine, site.windows[0], site.now_ms, by_operator=by_operator
    )
    return next(it for it in offered.plans if isinstance(it.actions[0], RunCommand))


async def test_only_an_operators_command_runs_without_its_finding(tmp_path: Path) -> None:
    action = replace(ON_FINDING, run=("/bin/true",))
    site = site_with(action)
    site.run(5)
    healthy = CheckReport(
        at_ms=1, collectors=(CollectorStatus(name="queues", checks=(action.finding,), ran_ms=1),)
    )
    handler = RunCommandHandler(
        [action], ActionLog(tmp_path / "log", SystemClock()), lambda: healthy
    )
    (proposed,) = offered_command(site, by_operator=False).actions

    request(site, offered_command(site))
    run_until(site, IncidentStatus.CERTIFIED, 10)

    assert await handler.dry_run(site.harness.attempt.certificate.plan.actions[0]) == ("/bin/true",)
    assert site.harness.incident.tried == {action_digest(proposed): 1}
    with pytest.raises(ActionRefusedError, match="is not active"):
        await handler.dry_run(proposed)


def test_no_agent_or_api_client_can_mark_a_command_as_manual() -> None:
    site = with_client(site_with(ON_ALERT))
    alert(site)
    site.run(20)
    manual = offered_command(site)
    key = site.incidents[-1].key

    assert verdict(site, manual.actions[0], FaultKind.ERRORS) is AssessmentVerdict.REJECT
    assert "only an operator" in site.harness.ignored(
        BOT, PlanRequested(site.harness.command(), key, manual)
    )
    assert version_of(manual) == (4, 4)


def test_a_relayed_alert_gets_a_plan_that_always_needs_approval() -> None:
    site = site_with(ON_ALERT)
    alert(site, relayed=True)
    site.run(20)
    (action,) = waiting_plan(site).actions
    assert action == RunCommand(WEB, "flag-off", ON_ALERT.trigger.binding, is_relayed=True)
    unmarked = replace(action, is_relayed=False)
    assert verdict(site, unmarked, FaultKind.ERRORS) is AssessmentVerdict.ABSTAIN


@pytest.mark.parametrize("other", [{"name": "Other"}, {"tier": "2"}])
def test_another_alert_runs_no_command(other: dict[str, str]) -> None:
    site = site_with(ON_ALERT)
    alert(site, other.get("name", "SlowSearch"), other.get("tier", "1"))
    site.run(30)
    assert site.incidents
    assert not any(isinstance(it, RunCommand) for it in site.actions)


def test_an_agent_accepts_only_the_agreed_command_for_an_alert_that_it_has_received() -> None:
    site = site_with(ON_ALERT)
    alert(site, agents=4)
    site.run(20)
    action = RunCommand(WEB, "flag-off", ON_ALERT.trigger.binding)
    assert verdict(site, action, FaultKind.ERRORS) is AssessmentVerdict.ACCEPT
    assert verdict(site, action, FaultKind.ERRORS, agent=4) is AssessmentVerdict.ABSTAIN
    for wrong in ({"binding": b"x" * 16}, {"service": WIKI}, {"has_undo": True}):
        assert verdict(site, replace(action, **wrong), FaultKind.ERRORS) is AssessmentVerdict.REJECT


def test_a_plan_cannot_repeat_a_command_or_add_a_second_one() -> None:
    other = replace(ON_ALERT, name="other")
    site = site_with(ON_ALERT, other)
    alert(site)
    site.run(20)
    plan = waiting_plan(site)
    (first,) = plan.actions
    view = IncidentView(site.incidents[-1], site.state_machine, site.windows[0], None, site.now_ms)
    assert planning.assess(plan, view).verdict is AssessmentVerdict.ACCEPT
    for second in (first, RunCommand(WEB, other.name, other.trigger.binding)):
        longer = replace(plan, actions=(first, second))
        assert planning.assess(longer, view).verdict is not AssessmentVerdict.ACCEPT


def test_a_command_comes_before_the_built_in_fix_and_runs_once() -> None:
    site = site_with(ON_FINDING)
    site.find(STUCK_CONSUMER, WORKER, object=MAIL)
    site.run(20)
    assert waiting_plan(site).actions == (RunCommand(WORKER, "purge", ON_FINDING.trigger.binding),)
    execute(site)
    site.run(120, step_s=2)
    assert [type(it) for it in waiting_plan(site).actions] == [RestartService]


def test_a_finding_about_another_object_runs_no_command() -> None:
    site = site_with(ON_FINDING)
    site.find(STUCK_CONSUMER, WORKER, object=CheckedObject("queue", "reports"))
    site.run(20)
    assert [type(it) for it in site.actions] == [RestartService]


@pytest.mark.parametrize("on_warning", [True, False])
def test_a_warning_triggers_a_command_only_if_the_settings_allow_it(on_warning: bool) -> None:
    site = site_with(UserAction("scale", FLAG, finding="queue.backlog", on_warning=on_warning))
    site.find(CHECKS["queue.backlog"], REDIS, severity=FindingSeverity.WARNING)
    site.run(30)
    assert {type(it) for it in site.actions} == ({RunCommand} if on_warning else set())


# --- Stopped dependencies ---


def test_a_forgotten_dependency_is_named_and_started_with_approval() -> None:
    site = site_with()
    stop(site, REDIS)
    stopped_ms = site.now_ms
    site.probe_failure, site.failing_per_s = "status 500", 3
    site.run(15)
    assert not site.actions, "it may be the first half of a restart"
    site.run(25)
    plan = waiting_plan(site)
    assert plan.actions == (StartService(REDIS, stopped_ms),)
    summary = build_summary(site.incidents[-1], site.state_machine)
    assert "redis was stopped and not started again" in describe_problem(summary)
    assert summary.cause_status == "confirmed"
    for wrong in (StartService(REDIS, stopped_ms - 60_000), StartService(DB, stopped_ms)):
        assert verdict(site, wrong, FaultKind.CRASH) is AssessmentVerdict.REJECT

    execute(site)
    site.fixed.add(REDIS)
    site.restart(REDIS)
    site.heal()
    site.run(40)
    assert [it.status for it in site.incidents] == [IncidentStatus.RECOVERED]
    assert site.state_machine.mode(plan) is Policy.ASK


def test_a_stop_between_two_rare_probes_does_not_seem_to_follow_the_outage():
    site = site_with()
    site.is_probing = False
    site.run(24, step_s=4)
    stop(site, REDIS)
    site.is_probing, site.probe_failure = True, "status 500"
    site.run(40, step_s=2)
    assert [type(it) for it in waiting_plan(site).actions] == [StartService]


def test_requests_that_hung_during_a_stop_open_no_second_incident() -> None:
    site = site_with()
    stop(site, REDIS)
    site.probe_failure = "status 500"
    site.run(40)
    site.restart(REDIS)
    site.heal()
    while (
        site.state_machine.open_incidents
        and site.now_ms - site.processes[REDIS].started_ms < 60_000
    ):
        site.run(1)
    site.failing_per_s = 3
    site.find(CHECKS["traffic.route_errors"], WEB)
    site.run(2)
    site.failing_per_s = 0
    site.run(30)
    assert len(site.incidents) == 1


def _unneeded(site: Site) -> None:
    stop(site, REDIS)


def _finished(site: Site) -> None:
    stop(site, REDIS, on_purpose=False, phase=OrchestratorPhase.ENDED)
    site.fail_users()


def _stopped_during_an_outage(site: Site) -> None:
    site.fail_users()
    site.run(30)
    stop(site, REDIS)


def _unrelated(site: Site) -> None:
    stop(site, WORKER)
    site.fail_users()


@pytest.mark.parametrize("scenario", [_unneeded, _finished, _stopped_during_an_outage, _unrelated])
def test_other_stopped_services_stay_stopped(scenario: Callable[[Site], None]) -> None:
    site = site_with()
    scenario(site)
    site.run(60, step_s=2)
    assert not any(isinstance(it, StartService) for it in site.actions)


def test_a_stop_during_an_outage_does_not_become_its_cause_when_old_probes_expire():
    site = site_with()
    _stopped_during_an_outage(site)
    site.run(180, step_s=6)
    assert not is_forgotten(site.windows[0], REDIS, site.now_ms)


def test_a_site_that_has_long_been_broken_hides_no_forgotten_service():
    site = site_with()
    window = site.windows[0]
    for age_s, requests, errors in ((900, 0, 0), (890, 1, 0), (880, 2, 1)):
        window.add(LinkObservation(site.now_ms - 1_000 * age_s, USERS, WEB, requests, errors))
    assert window.links[USERS, WEB].failing_since_ms is not None
    stop(site, REDIS)
    site.fail_users()
    site.run(30, step_s=6)
    assert is_forgotten(window, REDIS, site.now_ms)


# --- Stuck workers ---


@pytest.mark.parametrize("is_attributed", [True, False])
def test_a_stuck_worker_is_restarted_until_its_queue_moves(is_attributed: bool) -> None:
    site = site_with()
    if is_attributed:
        site.find(STUCK_CONSUMER, WORKER, object=MAIL)
    else:
        site.find(UNCONSUMED, REDIS, object=MAIL, affected=(WORKER,))
    site.run(20)
    plan = waiting_plan(site)
    (action,) = plan.actions
    assert (type(action), action.service) == (RestartService, WORKER)
    assert "jobs that are running may be lost" in irreversibility_warning(plan)
    assert (
        verdict(site, replace(action, service=WEB), FaultKind.BACKLOG) is AssessmentVerdict.REJECT
    )

    execute(site)
    site.fixed.add(WORKER)
    site.restart(WORKER)
    site.run(8)
    assert site.state_machine.open_incidents, "the queue has not moved yet"
    site.heal()
    site.run(20)
    assert [it.status for it in site.incidents] == [IncidentStatus.RECOVERED]
    site.harness.end_probation()
    assert site.state_machine.mode(plan) is Policy.AUTO


@pytest.mark.parametrize("jobs", [(), ("app.export",), None])
def test_the_restart_of_a_worker_that_may_hold_a_job_always_asks(
    jobs: tuple[str, ...] | None,
) -> None:
    site = site_with()
    queue = WorkHealth(
        "mail", WorkKind.QUEUE, Availability.DOWN, consumers=(WORKER,), jobs=jobs, read_ms=60_000
    )
    for it in site.windows:
        it.checks.add(CheckReport(at_ms=1, node="broker", work=(queue,)), site.now_ms, it.manifest)
    site.find(STUCK_CONSUMER, WORKER, object=MAIL)
    site.run(20)

    plan = waiting_plan(site)
    assert ("holds-job" in plan.approval_reasons) is (jobs != ())
    assert (
        "app.export" in " ".join(specific_warnings(plan, site.windows[0], site.now_ms))
    ) is bool(jobs)


def _busy(site: Site) -> None:
    site.find(BUSY_CONSUMER, WORKER, object=MAIL)


def _several_consumers(site: Site) -> None:
    site.find(UNCONSUMED, REDIS, object=MAIL, affected=(WORKER, WEB))


def _waits_for_a_lock(site: Site) -> None:
    site.find(CHECKS["database.blocked"], DB, severity=FindingSeverity.WARNING)
    site.find(STUCK_CONSUMER, WORKER, object=MAIL)


@pytest.mark.parametrize("scenario", [_busy, _several_consumers, _waits_for_a_lock])
def test_other_stalls_are_escalated(scenario: Callable[[Site], None]) -> None:
    site = site_with()
    scenario(site)
    site.run(40)
    assert not site.actions
    assert [it.status for it in site.incidents] == [IncidentStatus.ESCALATED]
