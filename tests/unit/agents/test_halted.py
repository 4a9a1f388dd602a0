"""A worker that receives no requests and was suspended by a signal."""

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms.recovery import has_recovered
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.types import FaultKind, InstanceId, RestartService, ServiceName
from engine.observe.fleet.manifest import (
    FleetStatus,
    Manifest,
    ServiceSpec,
    ServiceStatus,
)
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.plan_warnings import specific_warnings
from tests.cluster_harness import AGENTS, MANIFEST, VERIFIER, ClusterHarness, signer_of
from tests.unit.agents.test_planner import Memory

BEGAN_MS = 1_800_000_000_000
WORKER = ServiceName("mailer")
NAMES = (ServiceName("site"), WORKER)
FLEET = Manifest("tiny", MANIFEST.slo, tuple(ServiceSpec(it, "http", "1") for it in NAMES))


class Fleet:
    """Two services whose only telemetry is orchestrator status, and the five agents that monitor them."""

    def __init__(self) -> None:
        self.now_ms, self.halted = BEGAN_MS, False
        self.harness = ClusterHarness()
        self.harness.state_machine = IncidentStateMachine(
            self.harness.genesis, self.harness.rules, FLEET, VERIFIER
        )
        self.windows = {agent: SlidingWindow(FLEET, cadence=UNDECLARED) for agent in AGENTS}
        self.planners = {
            agent: AgentPlanner(
                agent, signer_of(agent), self.harness.state_machine, window, Memory()
            )
            for agent, window in self.windows.items()
        }

    def live(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now_ms += 1_000
            process_instance = InstanceId(7, BEGAN_MS - 3_600_000, "1")
            statuses = [
                ServiceStatus(it, True, process_instance, halted=self.halted and it == WORKER)
                for it in NAMES
            ]
            for agent, planner in self.planners.items():
                self.windows[agent].add(
                    StatusObservation(self.now_ms, FleetStatus(tuple(statuses)))
                )
                for operation in planner.step(Now(self.now_ms, self.now_ms)):
                    self.harness.submit(agent, operation)


def test_a_suspended_worker_is_restarted_although_no_caller_fails() -> None:
    fleet = Fleet()
    fleet.live(30)
    fleet.halted = True
    fleet.live(25)

    [incident] = fleet.harness.state_machine.incidents.values()
    assert incident.attempt.live is not None
    plan = incident.attempt.live.plan
    assert (plan.hypothesis.service, plan.hypothesis.kind) == (WORKER, FaultKind.HANG)
    assert [type(it) for it in plan.actions] == [RestartService]


def test_a_brief_debugger_pause_opens_no_incident_and_resuming_resolves_an_open_one() -> None:
    fleet = Fleet()
    fleet.live(30)
    fleet.halted = True
    fleet.live(8)
    fleet.halted = False
    fleet.live(20)
    assert not fleet.harness.state_machine.incidents

    fleet.halted = True
    fleet.live(14)
    fleet.halted = False
    fleet.live(40)
    [incident] = fleet.harness.state_machine.incidents.values()
    assert incident.status is IncidentStatus.SUBSIDED


def test_the_incident_is_not_resolved_while_the_worker_is_suspended() -> None:
    fleet = Fleet()
    window = fleet.windows[AGENTS[0]]
    fleet.live(30)
    fleet.halted = True
    fleet.live(30)
    assert not has_recovered(window, FLEET, fleet.now_ms - 20_000, fleet.now_ms, (WORKER,))

    fleet.halted = False
    fleet.live(30)
    assert has_recovered(window, FLEET, fleet.now_ms - 20_000, fleet.now_ms, (WORKER,))


def test_the_approver_of_a_restart_learns_that_the_worker_can_be_resumed() -> None:
    fleet = Fleet()
    fleet.live(30)
    fleet.halted = True
    fleet.live(25)

    [incident] = fleet.harness.state_machine.incidents.values()
    assert incident.attempt.live is not None
    window = fleet.windows[AGENTS[0]]
    assert "SIGCONT" in " ".join(
        specific_warnings(incident.attempt.live.plan, window, fleet.now_ms)
    )
