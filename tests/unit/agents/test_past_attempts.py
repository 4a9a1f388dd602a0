"""An earlier action is not repeated while the process instance that it started is still running."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.past_attempts import did_not_hold, exhausted_actions
from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.consensus.cluster.genesis import ACTUATOR
from engine.core.types import (
    IncidentStep,
    IncidentWorsened,
    InstanceId,
    Operation,
    OutcomeKind,
    RestartService,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    StepExecuted,
    StepTimedOut,
)
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.telemetry.samples import StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import (
    DETECTION,
    MANIFEST,
    ClusterHarness,
    plan_of,
    restart,
    roll_back,
    signer_of,
)
from tests.shop_stream import ServiceImpairment, SimulatedShop
from tests.unit.agents.test_planner import Memory

PAYMENTS = ServiceName("payments")
LEFT = InstanceId(pid=5000, started_ms=1_000, release="1.0.0")
NEXT = InstanceId(pid=6000, started_ms=2_000, release="1.0.0")


def acted_on(harness: ClusterHarness) -> None:
    """Record that the plan was executed and started the process instance ``LEFT``."""
    harness.submit(ACTUATOR, StepExecuted(harness.certificate_name, 0, OutcomeKind.DONE, LEFT))


def restarted() -> ClusterHarness:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()
    acted_on(harness)
    return harness


def seeing(process_instance: InstanceId, *, alive: bool) -> SlidingWindow:
    window = SlidingWindow(MANIFEST)
    status = ServiceStatus(PAYMENTS, alive, process_instance)
    window.add(StatusObservation(3_000, FleetStatus((status,))))
    return window


@pytest.mark.parametrize(
    ("process_instance", "alive", "held"),
    [(LEFT, True, True), (LEFT, False, False), (NEXT, True, False)],
)
def test_an_action_counts_as_holding_while_the_process_it_started_is_running(
    process_instance: InstanceId, *, alive: bool, held: bool
) -> None:
    attempt = restarted().attempt

    assert did_not_hold(attempt, seeing(process_instance, alive=alive)) is not held


def test_an_action_counts_as_holding_unless_its_process_is_known_to_be_gone() -> None:
    assert not did_not_hold(restarted().attempt, SlidingWindow(MANIFEST))


@pytest.mark.parametrize(
    ("process_instance", "alive", "expected"),
    [
        (LEFT, True, {(PAYMENTS, "restart-service")}),
        (LEFT, False, set()),
        (NEXT, False, set()),
    ],
)
def test_a_restart_is_not_repeated_until_its_new_process_is_gone_too(
    process_instance: InstanceId, *, alive: bool, expected: set[tuple[ServiceName, str]]
) -> None:
    harness = restarted()
    harness.worsen()

    assert len(harness.incident.attempts) == 2
    assert exhausted_actions(harness.incident, seeing(process_instance, alive=alive)) == expected


def test_an_action_that_could_not_be_executed_is_retried_once() -> None:
    harness, found = ClusterHarness(), []
    harness.open()
    for pid in (1, 2, 3):
        harness.decide(restart(pid=pid))
        harness.certify()
        harness.submit(
            ACTUATOR, StepExecuted(harness.certificate_name, 0, OutcomeKind.NOT_DONE, None)
        )
        found.append(exhausted_actions(harness.incident, seeing(LEFT, alive=False)))

    assert [bool(it) for it in found] == [False, True, True]


def test_the_planner_ends_an_attempt_at_once_if_its_restart_did_not_hold() -> None:
    harness = restarted()
    window = seeing(LEFT, alive=False)
    planner = AgentPlanner(DETECTION, signer_of(DETECTION), harness.state_machine, window, Memory())
    worse = IncidentWorsened(harness.incident.key, 1)

    # Until the action finished, the new process instance counted as starting.
    assert worse not in planner.step(Now(3_000, 3_000))
    gone = ServiceStatus(PAYMENTS, alive=False, process_instance=LEFT)
    window.add(StatusObservation(4_000, FleetStatus((gone,))))
    assert worse in planner.step(Now(4_100, 4_100))


def test_a_rollback_whose_process_died_is_not_reverted_to_the_bad_release() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(roll_back())
    harness.certify()
    acted_on(harness)
    window = seeing(LEFT, alive=False)
    planner = AgentPlanner(DETECTION, signer_of(DETECTION), harness.state_machine, window, Memory())

    operations = planner.step(Now(2_900, 2_900))

    assert not any(isinstance(operation, IncidentWorsened) for operation in operations)


# --- load shedding --------------------------------------------------------------------------------


class Shedding:
    """An overloaded service that was set to reject most requests for ten seconds."""

    def __init__(self) -> None:
        self.stream, self.window = SimulatedShop(seed=3), SlidingWindow(MANIFEST)
        self.stream.live(40, self.window)
        self.stream.harm["payments"] = ServiceImpairment(error_share=0.5)
        self.stream.live(7, self.window)
        self.harness = ClusterHarness()
        self.harness.open()
        self.planner = AgentPlanner(
            DETECTION, signer_of(DETECTION), self.harness.state_machine, self.window, Memory()
        )
        self.planner.step(self.now)
        shed = SetParameter(PAYMENTS, RuntimeParameterKind.ADMITTED, "1000", "150", lapses_s=10)
        self.harness.run_to_acted(plan_of(shed, service=PAYMENTS))
        self._admit("150", "1000")
        self.stream.harm["payments"] = ServiceImpairment(error_share=0.85)
        self.planner.step(self.now)

    @property
    def now(self) -> Now:
        return Now(self.stream.now_ms, self.stream.now_ms)

    def _admit(self, now: str, other: str) -> None:
        status = self.stream.status[PAYMENTS]
        self.stream.status[PAYMENTS] = replace(
            status, parameters=(RuntimeParameter(RuntimeParameterKind.ADMITTED, now, (other,)),)
        )

    def let_in(self, harm: ServiceImpairment) -> None:
        """End load shedding and apply ``harm`` to the service."""
        self._admit("1000", "150")
        self.stream.harm["payments"] = harm

    def operations_during(self, seconds: int) -> list[Operation]:
        """Run for ``seconds`` and return the planner's operations about the repair."""
        operations: list[Operation] = []
        for _ in range(seconds):
            self.stream.live(1, self.window)
            operations += [
                it
                for it in self.planner.step(self.now)
                if isinstance(it, IncidentWorsened | StepTimedOut)
            ]
        return operations


@pytest.mark.parametrize("late_s", [0, 3])
def test_requests_rejected_by_load_shedding_do_not_count_against_the_repair(late_s: int) -> None:
    shop = Shedding()
    shed = shop.operations_during(10 + late_s)
    shop.let_in(ServiceImpairment())

    assert shed + shop.operations_during(15) == []


def test_more_failures_after_load_shedding_ends_count_as_worsening() -> None:
    shop = Shedding()
    shop.operations_during(10)
    shop.let_in(ServiceImpairment(error_share=0.95))

    assert shop.operations_during(10) == [IncidentWorsened(shop.harness.incident.key, 1)]


def test_the_recovery_timeout_starts_when_load_shedding_ends() -> None:
    shop = Shedding()
    shop.operations_during(10)
    shop.let_in(ServiceImpairment(error_share=0.5))

    assert shop.operations_during(28) == []
    assert shop.operations_during(4) == [
        StepTimedOut(shop.harness.incident.key, 1, IncidentStep.RECOVER)
    ]


def test_a_restart_after_which_no_process_stays_up_is_repeated_only_once() -> None:
    harness, window = ClusterHarness(), SlidingWindow(MANIFEST)
    harness.open()
    found = []
    for process_instance in (LEFT, NEXT):
        harness.decide(plan_of(RestartService(PAYMENTS, process_instance), service=PAYMENTS))
        harness.certify()
        harness.submit(
            ACTUATOR, StepExecuted(harness.certificate_name, 0, OutcomeKind.UNKNOWN, LEFT)
        )
        found.append(exhausted_actions(harness.incident, window))

    assert found == [frozenset(), {(PAYMENTS, "restart-service")}]
