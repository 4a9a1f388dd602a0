"""The planner submits each operation once and on time, and never two that conflict."""

from dataclasses import dataclass, field

import msgspec
import pytest

from engine.agents.planning.detect.opening import DEPUTY_OPENS_AFTER_MS
from engine.agents.planning.fixes.repair_planning import is_outdated
from engine.agents.planning.past_attempts import recovered_before_action
from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.proposals import PEER_PROPOSES_AFTER_MS
from engine.agents.planning.stopwatch import Now
from engine.agents.planning.timeouts import deadlines
from engine.agents.planning.vote.statement_log import StatementFile
from engine.consensus.cluster.policy import StepTimeouts
from engine.consensus.state_machine import Attempt, IncidentLifecycleState, IncidentStatus
from engine.consensus.state_machine.step_timeouts import AWAITED_IN
from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import (
    AgentId,
    AgentRole,
    AssessmentVerdict,
    AutomationFrozen,
    CertificateSigned,
    CommandId,
    Digest,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentStep,
    InstanceId,
    MaintenanceEnded,
    MaintenanceStarted,
    Operation,
    PlanAssessed,
    PlanOutdated,
    PlanProposed,
    ServiceName,
    StepTimedOut,
)
from engine.observe.checks.model import RequestTotals
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import (
    AlertObservation,
    HealthCheckResult,
    HealthObservation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    NOT_AFTER_MS,
    OPERATOR,
    PAYMENTS,
    RESOLUTION,
    ClusterHarness,
    restart,
    signer_of,
)
from tests.shop_stream import ServiceImpairment, SimulatedShop

SPAN_MS = 60_000
IN_TIME_MS = NOT_AFTER_MS - 30_000


@dataclass
class Memory:
    """An in-memory statement log."""

    statements: dict[str, Operation] = field(default_factory=dict)

    def recall(self, identity: str) -> Operation | None:
        return self.statements.get(identity)

    def remember(self, identity: str, operation: Operation) -> None:
        self.statements[identity] = operation


def planner_of(
    harness: ClusterHarness, agent: AgentId = DETECTION, memory: Memory | None = None
) -> AgentPlanner:
    """Return a planner with an empty telemetry window."""
    return AgentPlanner(
        agent, signer_of(agent), harness.state_machine, SlidingWindow(MANIFEST), memory or Memory()
    )


def at(unix_ms: int) -> Now:
    """Return a time at which both clocks have the same value."""
    return Now(unix_ms, unix_ms)


def decided() -> ClusterHarness:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    return harness


def proposed() -> ClusterHarness:
    harness = ClusterHarness()
    harness.open()
    harness.propose(restart())
    return harness


# --- waiting --------------------------------------------------------------------------------------


def test_planning_does_not_time_out_while_the_orchestrator_restarts_the_suspect() -> None:
    harness = ClusterHarness()
    harness.open()
    crashed = Hypothesis(ServiceName("payments"), FaultKind.CRASH, 900, ())
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (crashed,)))
    planner = planner_of(harness)

    def operations_at(second: int) -> list[Operation]:
        at_ms = 1_000 * second
        life = ProcessLifecycle(ProcessLifecycleState.DEAD, 1_000, again=True)
        status = ServiceStatus(ServiceName("payments"), False, InstanceId(7, 1_000, ""), life=life)
        planner._window.add(StatusObservation(at_ms, FleetStatus((status,))))
        return [it for it in planner.step(at(at_ms)) if isinstance(it, StepTimedOut)]

    assert not any(operations_at(second) for second in range(1, 30))
    # After 30 seconds of unsuccessful restarts, the incident must be escalated.
    steps = [it.step for second in range(30, 60) for it in operations_at(second)]
    assert steps == [IncidentStep.PROPOSE, IncidentStep.PLAN]


# --- certifying -----------------------------------------------------------------------------------


def test_certifies_a_decided_plan_once() -> None:
    harness = decided()
    planner = planner_of(harness)

    (certified,) = planner.step(at(IN_TIME_MS))

    assert isinstance(certified, CertificateSigned)
    assert harness.submit(DETECTION, certified)[0].kind == "certified"
    assert planner.step(at(IN_TIME_MS + 1)) == []


@pytest.mark.parametrize("now_ms", [NOT_AFTER_MS, NOT_AFTER_MS - SPAN_MS - 1])
def test_does_not_sign_a_plan_that_has_expired_or_outlives_the_policy_limit(now_ms: int) -> None:
    assert planner_of(decided()).step(at(now_ms)) == []


def test_does_not_sign_while_frozen() -> None:
    harness = decided()
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))

    assert planner_of(harness).step(at(IN_TIME_MS)) == []


def test_abandons_a_decision_only_after_its_certificate_has_expired_for_all_agents() -> None:
    harness = decided()
    planner = planner_of(harness)
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))

    for now_ms in (IN_TIME_MS, NOT_AFTER_MS, NOT_AFTER_MS + 999):
        assert planner.step(at(now_ms)) == []
    assert planner.step(at(NOT_AFTER_MS + 1_000)) == [
        PlanOutdated(CHECKOUT, harness.proposal.digest)
    ]


def test_a_withheld_signature_does_not_make_certification_time_out_before_expiry() -> None:
    planner = planner_of(decided())
    planner.step(at(IN_TIME_MS))

    assert planner.step(at(NOT_AFTER_MS + 999)) == []
    assert planner.step(at(NOT_AFTER_MS + 1_000)) == [
        StepTimedOut(CHECKOUT, 1, IncidentStep.CERTIFY)
    ]


# --- assessing ------------------------------------------------------------------------------------


@pytest.mark.parametrize("now_ms", [NOT_AFTER_MS, NOT_AFTER_MS - SPAN_MS - 1])
def test_rejects_a_plan_that_it_would_not_sign(now_ms: int) -> None:
    harness = proposed()

    explanation, vote = planner_of(harness).step(at(now_ms))

    assert "the plan has expired" in explanation.reason
    assert vote == PlanAssessed(CHECKOUT, harness.proposal.digest, AssessmentVerdict.REJECT, 0)


def test_abstains_only_after_having_waited_for_its_window() -> None:
    planner = planner_of(proposed())

    assert planner.step(at(IN_TIME_MS)) == []
    _, operation = planner.step(at(IN_TIME_MS + StepTimeouts().assess_ms // 2))

    assert isinstance(operation, PlanAssessed)
    assert operation.verdict is AssessmentVerdict.ABSTAIN


def test_repeats_the_same_vote_after_a_crash_and_is_not_quarantined() -> None:
    harness, memory = proposed(), Memory()
    _, first = planner_of(harness, memory=memory).step(at(NOT_AFTER_MS))

    # The agent would now assess the plan differently, but it has already voted.
    (second,) = planner_of(harness, memory=memory).step(at(IN_TIME_MS))
    harness.submit(DETECTION, first)
    harness.submit(DETECTION, second)

    assert first == second
    assert not harness.state_machine.quarantined


def test_statements_survive_a_crash_on_disk_and_a_torn_record_is_discarded(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    path = tmp_path_factory.mktemp("agent") / "spoken"
    first = PlanAssessed(CHECKOUT, restart_digest(), AssessmentVerdict.ACCEPT, 1)
    memory = StatementFile(path)
    memory.remember("one", first)
    memory.remember("two", first)
    memory.close()
    path.write_bytes(path.read_bytes()[:-3])

    again = StatementFile(path)
    recalled = (again.recall("one"), again.recall("two"))
    again.remember("three", first)
    again.close()
    once_more = StatementFile(path)
    once_more.close()

    assert recalled == (first, None)
    assert once_more.recall("three") == first


def restart_digest() -> Digest:
    harness = proposed()
    return harness.proposal.digest


# --- timeouts -------------------------------------------------------------------------------------


@pytest.mark.parametrize("status", IncidentStatus)
def test_only_steps_that_the_state_machine_awaits_are_reported_as_timed_out(
    status: IncidentStatus,
) -> None:
    incident = IncidentLifecycleState(CHECKOUT, "checkout", status, 1, attempts=[Attempt(1)])

    steps = [step for step, _ in deadlines(incident, StepTimeouts(), 0)]

    assert steps == [step for step in IncidentStep if status in AWAITED_IN[step]]


def test_backup_agents_get_a_turn_before_the_attempt_is_abandoned() -> None:
    incident = IncidentLifecycleState(
        CHECKOUT, "checkout", IncidentStatus.OPEN, 1, attempts=[Attempt(1)]
    )

    times = dict(deadlines(incident, StepTimeouts(), 0))

    assert times[IncidentStep.DIAGNOSE] < times[IncidentStep.PROPOSE] < times[IncidentStep.PLAN]


def test_agents_without_telemetry_eventually_escalate() -> None:
    harness = ClusterHarness()
    harness.open()
    planners = {agent: planner_of(harness, agent) for agent in AGENTS}
    now_ms = IN_TIME_MS

    for _ in range(400):
        now_ms += 500
        for agent, planner in planners.items():
            for operation in planner.step(at(now_ms)):
                harness.submit(agent, operation)

    assert harness.status() is IncidentStatus.ESCALATED
    assert harness.attempt.number == harness.rules.limits.attempts
    assert len(harness.log) < 200


def test_a_timeout_is_reported_once_and_not_early() -> None:
    harness = proposed()
    planner = planner_of(harness)
    timeouts = [
        operation
        for tick in range(40)
        for operation in planner.step(at(IN_TIME_MS + 500 * tick))
        if isinstance(operation, StepTimedOut)
    ]

    assert timeouts == [StepTimedOut(CHECKOUT, 1, IncidentStep.ASSESS)]


def test_agents_never_accept_a_plan_that_expires_too_far_in_the_future() -> None:
    harness = ClusterHarness()
    harness.open()
    endless = msgspec.structs.replace(restart(), not_after_ms=1 << 50)
    harness.submit(RESOLUTION, PlanProposed(CHECKOUT, 1, endless))

    for agent in AGENTS:
        for operation in planner_of(harness, agent).step(at(IN_TIME_MS)):
            harness.submit(agent, operation)

    assert harness.attempt.number == 2


def test_another_role_opens_an_incident_if_detection_does_not_in_time() -> None:
    harness, opened_ms = ClusterHarness(), dict[AgentId, int]()
    for agent in (DETECTION, RESOLUTION):
        window = SlidingWindow(MANIFEST)
        window.add(AlertObservation(IN_TIME_MS, "payments", "page", firing=True))
        planner = AgentPlanner(agent, signer_of(agent), harness.state_machine, window, Memory())
        for after_ms in range(0, 2 * DEPUTY_OPENS_AFTER_MS, 250):
            operations = planner.step(at(IN_TIME_MS + after_ms))
            if any(isinstance(it, IncidentOpened) for it in operations):
                opened_ms.setdefault(agent, after_ms)

    assert opened_ms == {DETECTION: 0, RESOLUTION: DEPUTY_OPENS_AFTER_MS}


def test_agents_of_one_role_propose_one_after_the_other() -> None:
    harness, window, stream = ClusterHarness(), SlidingWindow(MANIFEST), SimulatedShop(seed=1)
    roles = (AgentRole.DETECTION, AgentRole.DIAGNOSIS, *[AgentRole.RESOLUTION] * 3)
    agents = tuple(
        msgspec.structs.replace(member, role=role)
        for member, role in zip(harness.genesis.agents, roles, strict=True)
    )
    harness.genesis = msgspec.structs.replace(harness.genesis, agents=agents)
    harness.state_machine = harness.new_state_machine()
    harness.open()
    harness.submit(
        AGENTS[1], IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 900),), ())
    )
    stream.live(40, window)
    planners = {
        it: AgentPlanner(it, signer_of(it), harness.state_machine, window, Memory())
        for it in AGENTS[2:]
    }

    proposed_ms = dict[AgentId, int]()
    for after_ms in range(0, 4 * PEER_PROPOSES_AFTER_MS, 250):
        for agent, planner in planners.items():
            operations = planner.step(Now(stream.now_ms, after_ms))
            if any(isinstance(it, PlanProposed) for it in operations):
                proposed_ms[agent] = after_ms

    assert list(proposed_ms) == list(AGENTS[2:])
    assert list(proposed_ms.values()) == [0, PEER_PROPOSES_AFTER_MS, 2 * PEER_PROPOSES_AFTER_MS]


def test_a_slow_service_is_restarted_only_after_its_own_metrics_confirm_the_latency() -> None:
    harness, window, stream = (
        ClusterHarness(),
        SlidingWindow(MANIFEST),
        SimulatedShop(seed=1, per_second=30),
    )
    stream.live(40, window)
    stream.harm["payments"] = ServiceImpairment(delay_ms=1_300)
    stream.live(1, window)
    harness.open()
    harness.submit(
        DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.SLOW, 900),), ())
    )
    planner = AgentPlanner(
        RESOLUTION, signer_of(RESOLUTION), harness.state_machine, window, Memory()
    )
    initial_metrics = window.latest_metrics("payments")

    while not (
        proposals := [it for it in planner.step(at(stream.now_ms)) if isinstance(it, PlanProposed)]
    ):
        assert window.latest_metrics("payments") == initial_metrics
        stream.live(1, window)

    assert window.latest_metrics("payments") != initial_metrics
    assert proposals[0].plan.actions[0].service == PAYMENTS


def test_an_incident_pauses_during_manual_work_and_resumes_where_it_was() -> None:
    harness = ClusterHarness()
    harness.open()
    maintenance = MaintenanceStarted(CommandId("pause"), (ServiceName("payments"),), 9_000_000)
    harness.submit(OPERATOR, maintenance)
    harness.submit(
        DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 900),))
    )
    planner = planner_of(harness)
    planner.step(at(0))

    assert not [it for it in planner.step(at(600_000)) if isinstance(it, StepTimedOut)]
    harness.submit(OPERATOR, MaintenanceEnded(CommandId("done"), (ServiceName("payments"),)))

    assert not [it for it in planner.step(at(600_001)) if isinstance(it, StepTimedOut)]
    late = [it for it in planner.step(at(700_000)) if isinstance(it, StepTimedOut)]
    assert late


def test_an_incident_resolved_before_the_clock_was_set_back_hides_no_new_one() -> None:
    harness, window, stream = ClusterHarness(), SlidingWindow(MANIFEST), SimulatedShop(seed=1)
    harness.open()
    planner = AgentPlanner(DETECTION, signer_of(DETECTION), harness.state_machine, window, Memory())
    planner.step(Now(stream.now_ms, 0))
    harness.recover(*AGENTS)
    planner.step(Now(stream.now_ms, 1_000))

    stream.now_ms -= 3_600_000
    stream.live(40, window)
    stream.harm["payments"] = ServiceImpairment(error_share=0.6)
    operations = list[Operation]()
    for second in range(20):
        stream.live(1, window)
        operations += planner.step(Now(stream.now_ms, 60_000 + 1_000 * second))

    assert any(isinstance(it, IncidentOpened) for it in operations)


# --- the fleet changes while a plan waits ---------------------------------------------------------


def window_with_instance(process_instance: InstanceId, now_ms: int) -> SlidingWindow:
    """Return a window that has just received the current process instance of payments."""
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    status = ServiceStatus(PAYMENTS, True, process_instance)
    window.add(StatusObservation(now_ms, FleetStatus((status,))))
    return window


def test_reports_once_that_the_process_targeted_by_a_waiting_plan_is_gone() -> None:
    harness = proposed()
    window = window_with_instance(InstanceId(5_000, 9_000, "1.0.0"), IN_TIME_MS)
    planner = AgentPlanner(DETECTION, signer_of(DETECTION), harness.state_machine, window, Memory())

    operations = [
        it for _ in range(2) for it in planner.step(at(IN_TIME_MS)) if isinstance(it, PlanOutdated)
    ]

    assert operations == [PlanOutdated(CHECKOUT, harness.proposal.digest)]


def test_a_plan_whose_target_process_still_runs_is_not_outdated() -> None:
    window = window_with_instance(InstanceId(4711, 1_000, "1.0.0"), IN_TIME_MS)

    assert not is_outdated(restart(), window, IN_TIME_MS)


def test_a_recovery_before_the_repair_is_not_credited_to_the_repair() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    window.add(HealthObservation(10_000, PAYMENTS, HealthCheckResult.UNWELL))
    window.add(HealthObservation(11_000, PAYMENTS, HealthCheckResult.HEALTHY))

    assert recovered_before_action(window, {PAYMENTS}, acted_ms=30_000)
    assert not recovered_before_action(window, {PAYMENTS}, acted_ms=12_000)
    assert not recovered_before_action(window, {ServiceName("catalog")}, acted_ms=30_000)
    assert not recovered_before_action(window, {PAYMENTS}, acted_ms=30_000, since_ms=15_000)


def test_a_passing_health_check_is_no_recovery_while_logged_requests_fail() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    window.add(HealthObservation(10_000, PAYMENTS, HealthCheckResult.UNWELL))
    window.add(HealthObservation(11_000, PAYMENTS, HealthCheckResult.HEALTHY))
    for at_ms, failed in ((12_000, 0), (25_000, 5)):
        totals = RequestTotals(service=PAYMENTS, requests=10 + 4 * failed, failed=failed)
        window.checks.requests.add("", [totals], at_ms)
    window.add(HealthObservation(27_000, PAYMENTS, HealthCheckResult.HEALTHY))

    assert not recovered_before_action(window, {PAYMENTS}, acted_ms=30_000)
