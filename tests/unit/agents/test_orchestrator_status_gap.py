"""Agents receive no orchestrator status for a few seconds during an incident."""

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.types import InstanceId, ServiceName
from engine.observe.fleet.manifest import (
    FleetStatus,
    Manifest,
    ServiceSpec,
    ServiceStatus,
)
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import AlertObservation, StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import AGENTS, MANIFEST, VERIFIER, ClusterHarness, signer_of
from tests.unit.agents.test_planner import Memory

BEGAN_MS = 1_800_000_000_000
ORDERS = ServiceName("orders")
FLEET = Manifest("tiny", MANIFEST.slo, (ServiceSpec(ORDERS, "http", "1"),))


def test_a_plan_is_proposed_once_the_orchestrator_responds_again() -> None:
    harness = ClusterHarness()
    harness.state_machine = IncidentStateMachine(harness.genesis, harness.rules, FLEET, VERIFIER)
    windows = {agent: SlidingWindow(FLEET, cadence=UNDECLARED) for agent in AGENTS}
    planners = {
        agent: AgentPlanner(agent, signer_of(agent), harness.state_machine, window, Memory())
        for agent, window in windows.items()
    }
    up = ServiceStatus(ORDERS, True, InstanceId(7, BEGAN_MS - 3_600_000, "1"))
    status_resumes_s, gave_plans = 40 + 30, set[int]()

    for second in range(85):
        now_ms = BEGAN_MS + 1_000 * second
        for agent, window in windows.items():
            if second < 40 or second >= status_resumes_s:
                window.add(StatusObservation(now_ms, FleetStatus((up,))))
            if second == 40:
                window.add(AlertObservation(now_ms, ORDERS, "errors", firing=True))
            for operation in planners[agent].step(Now(now_ms, now_ms)):
                harness.submit(agent, operation)
        [*incidents] = harness.state_machine.incidents.values()
        gave_plans |= {it.number for one in incidents for it in one.attempts if it.proposals}

    [incident] = harness.state_machine.incidents.values()
    assert gave_plans, incident.status
    assert incident.attempts[0].proposals == {}
    assert incident.status is not IncidentStatus.ESCALATED
