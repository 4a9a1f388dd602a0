"""Failures beyond the open-incident limit join one incident, which stays open until all end."""

from engine.agents.diagnosis.scope import joined_subjects
from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.types import (
    AgentId,
    Anomaly,
    IncidentOpened,
    InstanceId,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.manifest import (
    FleetStatus,
    Manifest,
    ServiceSpec,
    ServiceStatus,
)
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import AlertObservation, StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import (
    AGENTS,
    DETECTION,
    MANIFEST,
    PREDICTION,
    VERIFIER,
    ClusterHarness,
    signer_of,
)
from tests.unit.agents.test_planner import Memory

BEGAN_MS = 1_800_000_000_000
MANY = [ServiceName(f"s{index:02}") for index in range(18)]
FLEET = Manifest("many", MANIFEST.slo, tuple(ServiceSpec(name, "http", "1") for name in MANY))


class Crowd:
    """Sixteen incidents opened by alerts, and agents that observe all of these alerts."""

    def __init__(self) -> None:
        self.harness, self.now_ms = ClusterHarness(), BEGAN_MS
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
        self.claims: list[tuple[AgentId, str]] = []
        self.live(12)
        for name in MANY[:16]:
            self.alert(name, firing=True)
            alert = Anomaly(SignalId(name, SignalKind.ALERT), 0, 1_000, 1, 970)
            key = self.harness.state_machine.next_key(name)
            self.harness.submit_from_all((DETECTION, PREDICTION), IncidentOpened(key, (alert,)))
            self.harness.state_machine.incidents[key].status = IncidentStatus.ESCALATED

    def alert(self, name: ServiceName, *, firing: bool) -> None:
        for window in self.windows.values():
            window.add(AlertObservation(self.now_ms, name, f"alert {name}", firing))

    def live(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now_ms += 1_000
            process_instance = InstanceId(7, BEGAN_MS - 3_600_000, "1")
            status = FleetStatus(
                tuple(ServiceStatus(name, True, process_instance) for name in MANY)
            )
            for agent, planner in self.planners.items():
                self.windows[agent].add(StatusObservation(self.now_ms, status))
                for operation in planner.step(Now(self.now_ms, self.now_ms)):
                    if isinstance(operation, IncidentOpened):
                        self.claims.append((agent, operation.incident))
                    self.harness.submit(agent, operation)


def test_an_extra_failure_is_reported_once_and_keeps_the_incident_it_joined_open() -> None:
    crowd = Crowd()
    state_machine = crowd.harness.state_machine
    newest = state_machine.open_incidents[-1]
    late = MANY[16:]
    for name in late:
        crowd.alert(name, firing=True)
    crowd.live(12)

    assert sorted(joined_subjects(newest, state_machine)) == late
    assert len(crowd.claims) == len(set(crowd.claims))
    assert len(state_machine.open_incidents) == 16

    crowd.alert(ServiceName(newest.subject), firing=False)
    crowd.live(12)
    assert newest in state_machine.open_incidents
    for name in late:
        crowd.alert(name, firing=False)
    crowd.live(12)

    assert newest not in state_machine.open_incidents
