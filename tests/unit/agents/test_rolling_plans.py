"""Plans run host by host, spare the last healthy instance, and share their trust between instances."""

import asyncio
from pathlib import Path

from msgspec.structs import replace

from engine.agents.planning.changes.other_causes import survey
from engine.agents.planning.fixes.drains import DrainRemedy
from engine.agents.planning.fixes.instance_safety import plan_obstacle
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.planning.verify.steps import CLEARANCE_MS
from engine.agents.planning.verify.verification import is_over
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.earned_trust import has_earned_trust
from engine.consensus.state_machine.incident_history import newest_results
from engine.core.clock import SystemClock
from engine.core.codec import digest_of
from engine.core.paths import DataPaths
from engine.core.types import (
    AssessmentVerdict,
    ChangeKind,
    InstanceId,
    ManualResolution,
    RestartService,
    StartService,
    StepCleared,
    UndoRequested,
)
from engine.observe.changes.model import ChangeReadings
from engine.remediation.actuator.authorization import authorization_objection
from engine.reports.incidents.views.blockers import blocking_reason
from engine.server.operators.operator_commands import OperatorCommandRouter
from engine.stream.commands import DisplayedPlan, Operator
from tests.cluster_harness import AGENTS, OPERATOR, VERIFIER, signer_of
from tests.memory_bus import MemoryBus
from tests.unit.agents.checked_site import PROXY
from tests.unit.agents.several_hosts import Hosts
from tests.unit.remediation.actuator.fake_orchestrator import FIRST


async def test_ten_hosts_are_fixed_in_turn_across_restarts_of_the_actuators(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 10)
    hosts.begin(hosts.plan())
    await hosts.work(8)
    assert hosts.steps == [(0, False)]
    hosts.restart_actuators()
    await hosts.work(200)
    assert hosts.steps == [(it, False) for it in range(10)]
    assert hosts.harness.status() is IncidentStatus.ACTED


async def test_a_step_needs_current_clearances_of_two_agents(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path)
    hosts.begin(hosts.plan())
    cleared = StepCleared(hosts.harness.key, hosts.harness.certificate_name, 0, False, 1 << 60)
    assert "does not wait" in hosts.harness.ignored(AGENTS[0], replace(cleared, step=1))
    hosts.harness.submit(AGENTS[0], cleared)
    await hosts.send(hosts.request())
    hosts.run(1)
    request = hosts.request()
    hosts.now_ms += CLEARANCE_MS
    await hosts.send(request)
    assert not hosts.steps


async def test_a_failed_step_stops_the_plan_and_only_the_done_steps_are_undone(
    tmp_path: Path,
) -> None:
    hosts = Hosts(tmp_path, 4)
    hosts.shop.running[hosts.names[2]] = InstanceId(1, 1, "other")
    hosts.begin(plan := hosts.plan())
    await hosts.work(60)
    incident = hosts.harness.incident
    assert incident.status is IncidentStatus.ESCALATED
    assert blocking_reason(incident, hosts.state_machine) == (
        "the plan did not finish; done: shop on h0, shop on h1; stopped at shop on h2: the action "
        "was not done: the process instance has changed since the plan was made; "
        "not attempted: shop on h3"
    )
    undo = UndoRequested(hosts.harness.command(), incident.key, incident.version, plan_digest(plan))
    hosts.harness.submit(OPERATOR, undo)
    await hosts.work(60)
    assert hosts.steps == [(0, False), (1, False), (2, True), (3, True)]
    assert incident.attempts[0].is_undone


async def test_an_instance_that_still_fails_after_its_step_stops_the_plan(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path)
    hosts.erring = set(hosts.names)
    hosts.begin(hosts.plan())
    await hosts.work(120)
    assert hosts.steps == [(0, False)]
    assert hosts.harness.status() is IncidentStatus.ESCALATED
    assert "could not confirm that shop on h0 is healthy" in hosts.harness.attempt.why_not


def test_the_voters_reject_a_restart_of_the_last_healthy_instance(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    first, second = hosts.names
    hosts.silent = {second}
    hosts.run(20)
    hosts.harness.key = hosts.state_machine.next_key(first)
    hosts.harness.open()
    proposal = hosts.harness.propose(hosts.plan(RestartService(first, hosts.instance(first))))
    hosts.run(1)
    assert proposal.refused
    assert {it.verdict for it in proposal.assessments.values()} == {AssessmentVerdict.REJECT}
    assert "last healthy" in plan_obstacle(
        proposal.plan, hosts.state_machine, hosts.windows[0], hosts.now_ms
    )


def test_a_later_action_on_the_same_node_spares_the_last_healthy_instance(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    first, second = hosts.names
    hosts.silent = {second}
    hosts.run(20)
    harmless = StartService(first, hosts.now_ms)
    plan = hosts.plan(RestartService(first, FIRST))
    plan = replace(plan, actions=(harmless, *plan.actions))
    reason = plan_obstacle(plan, hosts.state_machine, hosts.windows[0], hosts.now_ms)
    assert "shop on h0, which is the last healthy" in reason


def test_no_instance_is_protected_when_all_fail(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    hosts.erring = set(hosts.names)
    hosts.run(4)
    assert not plan_obstacle(hosts.plan(), hosts.state_machine, hosts.windows[0], hosts.now_ms)


def test_two_incidents_act_on_the_instances_of_a_service_in_turn(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    harness = hosts.harness
    hosts.begin(hosts.plan(RestartService(hosts.names[0], FIRST)))
    running = harness.certificate_name
    harness.key = hosts.state_machine.next_key(hosts.names[1])
    harness.open()
    harness.decide(hosts.plan(RestartService(hosts.names[1], FIRST)))
    assert harness.status() is IncidentStatus.PROPOSED
    harness.act(certificate=running)
    assert harness.status() is IncidentStatus.DECIDED


def test_a_fix_that_lasted_on_one_instance_is_trusted_on_its_sibling(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    state_machine, (first, second) = hosts.state_machine, hosts.names
    hosts.begin(hosts.plan(RestartService(first, FIRST)))
    hosts.harness.act()
    hosts.harness.recover()
    other = hosts.plan(RestartService(second, FIRST))
    assert not has_earned_trust(other, state_machine.records, state_machine.effective_policy)
    hosts.harness.end_probation()
    assert has_earned_trust(other, state_machine.records, state_machine.effective_policy)
    assert newest_results(state_machine.memory, 3, state_machine.effective_policy)[
        f"{second} restart-service"
    ] == (True,)


def test_a_silent_caller_does_not_hide_a_recovery(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    hosts.silent = {PROXY}
    hosts.run(20)
    since_ms = hosts.now_ms - 10_000
    hosts.begin(hosts.plan(RestartService(hosts.names[0], FIRST)))
    hosts.harness.act()
    assert is_over(
        hosts.harness.incident, hosts.state_machine, hosts.windows[0], since_ms, hosts.now_ms
    )


def test_a_change_is_excused_only_by_an_unchanged_sibling_that_fails_alike(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    changed, sibling = hosts.names
    at_ms = hosts.now_ms
    readings = ChangeReadings(
        change=digest_of("change", b""),
        service=changed,
        started_ms=at_ms,
        settled_ms=at_ms,
        until_ms=at_ms,
    )

    def is_excused() -> bool:
        hosts.run(20, step_s=4)
        return survey(
            hosts.windows[0], readings, [ChangeKind.RELEASE], hosts.now_ms
        ).has_other_cause

    hosts.erring = {changed}
    assert not is_excused()
    hosts.erring = {changed, sibling}
    assert is_excused()
    hosts.restart(sibling, "2")
    assert not is_excused()


def test_a_failing_instance_is_drained_and_put_back_only_after_a_repair(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    harness, state_machine, (bad, good) = hosts.harness, hosts.state_machine, hosts.names
    hosts.erring, hosts.weights = {bad}, {bad: 1, good: 0}
    hosts.run(4)
    harness.key = state_machine.next_key(bad)
    harness.open()
    view = IncidentView(harness.incident, state_machine, hosts.windows[0], None, hosts.now_ms)
    assert not DrainRemedy().propose(hosts.plan().hypothesis, view)
    hosts.weights[good] = 1
    hosts.run(1)
    harness.decide(hosts.plan(*DrainRemedy().propose(hosts.plan().hypothesis, view)))
    harness.approve()
    harness.certify()
    harness.act()
    hosts.erring, hosts.weights[bad] = set(), 0
    hosts.run(60, step_s=4)
    assert harness.status() is IncidentStatus.ESCALATED
    shown = DisplayedPlan(harness.key, harness.incident.version, "", 0)
    operator = Operator(OPERATOR, signer_of(OPERATOR), state_machine.genesis.cluster, 0)
    router = OperatorCommandRouter(
        DataPaths(tmp_path), Replay(state_machine), VERIFIER, MemoryBus(), SystemClock(), None, None
    )
    reply = asyncio.run(router.take(operator.close(shown, next(iter(ManualResolution)), 1)))
    assert (reply.accepted, "would stay out of rotation" in reply.reason) == (False, True)
    hosts.restart(bad)
    hosts.run(12)
    assert harness.status() is IncidentStatus.UNDOING
    assert not authorization_objection(
        hosts.request(), [state_machine.genesis], state_machine.manifest, VERIFIER
    )


def test_a_sibling_that_is_out_of_rotation_replaces_no_instance(tmp_path: Path) -> None:
    hosts = Hosts(tmp_path, 2)
    hosts.weights = dict(zip(hosts.names, (1, 0), strict=True))
    hosts.run(1)
    assert plan_obstacle(hosts.plan(), hosts.state_machine, hosts.windows[0], hosts.now_ms)
