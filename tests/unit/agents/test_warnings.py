"""A failure that several agents forecast is fixed before it has impact. One agent's forecast is not enough."""

import pytest

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import DRILL_RULES, Automation, Rules
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    AgentId,
    CertificateSigned,
    FaultKind,
    ForecastWarning,
    IncidentWorsened,
    Operation,
    OutcomeKind,
    Policy,
    RollBack,
    ServiceName,
    SignalId,
    SignalKind,
    StepExecuted,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import AGENTS, MANIFEST, PREDICTION, ClusterHarness, signer_of
from tests.shop_stream import MAX_FILES, ServiceImpairment, SimulatedShop
from tests.unit.agents.test_planner import Memory

CATALOG = ServiceName("catalog")
FILES = SignalId(CATALOG, SignalKind.FILES)


class Swarm:
    """Five planners, each with its own window, monitoring one shop that has a leak."""

    def __init__(self, rules: Rules = DRILL_RULES) -> None:
        self.harness = ClusterHarness(rules)
        self.stream = SimulatedShop(seed=3, manifest=MANIFEST)
        self.windows = {agent: SlidingWindow(MANIFEST) for agent in AGENTS}
        self.planners = {agent: self._make_planner(agent) for agent in AGENTS}
        self.operations: list[tuple[AgentId, Operation]] = []

    def _make_planner(self, agent: AgentId) -> AgentPlanner:
        return AgentPlanner(
            agent, signer_of(agent), self.harness.state_machine, self.windows[agent], Memory()
        )

    def live(self, seconds: int, thinking: tuple[AgentId, ...] = AGENTS) -> None:
        for _ in range(seconds):
            self.stream.live(1, *self.windows.values())
            for _ in range(2):
                self._think(thinking)

    def _think(self, thinking: tuple[AgentId, ...]) -> None:
        now = Now(self.stream.now_ms, self.stream.now_ms)
        for agent in thinking:
            for operation in self.planners[agent].step(now):
                self.operations.append((agent, operation))
                self.harness.submit(agent, operation)

    def leak(self) -> None:
        self.live(55)
        self.stream.release(CATALOG, "1.3.0", ServiceImpairment(leaked_files=5))

    def until_certified(self, timeout_s: int) -> int:
        for second in range(timeout_s):
            self.live(1)
            if any(isinstance(operation, CertificateSigned) for _, operation in self.operations):
                return second
        raise AssertionError("nothing was certified")


def test_a_leak_raises_a_warning_and_is_rolled_back_before_the_resource_is_exhausted() -> None:
    swarm = Swarm()
    swarm.leak()
    swarm.until_certified(40)

    warnings = [
        operation for _, operation in swarm.operations if isinstance(operation, ForecastWarning)
    ]
    attempt = swarm.harness.state_machine.open_incidents[0].attempt
    (diagnosed,) = attempt.diagnoses.values()
    assert {warning.signal for warning in warnings} == {FILES}
    assert (
        len(
            {
                agent
                for agent, submitted in swarm.operations
                if isinstance(submitted, ForecastWarning)
            }
        )
        > 1
    )
    assert swarm.harness.state_machine.open_incidents[0].subject == CATALOG
    assert (diagnosed.hypotheses[0].service, diagnosed.hypotheses[0].kind) == (
        CATALOG,
        FaultKind.LEAK,
    )
    assert attempt.live is not None
    (action,) = attempt.live.plan.actions
    assert isinstance(action, RollBack)
    assert action.to_release == "1.0.0"
    assert swarm.stream.files[CATALOG] < 0.8 * MAX_FILES


def test_a_forecast_incident_is_not_resolved_while_its_leak_continues() -> None:
    swarm = Swarm()
    swarm.leak()
    swarm.until_certified(40)
    swarm.live(2)

    assert not swarm.harness.state_machine.open_incidents[0].attempt.recovered


def test_one_agents_warning_alone_opens_nothing() -> None:
    swarm = Swarm()
    swarm.leak()
    swarm.live(40, (PREDICTION,))

    state_machine = swarm.harness.state_machine
    assert state_machine.warnings[state_machine.next_key(CATALOG)].keys() == {PREDICTION}
    assert state_machine.opened == 0


def test_agents_that_see_no_leak_do_not_confirm_the_warnings_of_others() -> None:
    swarm = Swarm()
    swarm.live(60)
    key = swarm.harness.state_machine.next_key(CATALOG)
    now_ms = swarm.stream.now_ms
    for byzantine_agent in AGENTS[:2]:
        swarm.harness.submit(
            byzantine_agent,
            ForecastWarning(key, FILES, now_ms + 9_000, now_ms + 8_000, now_ms + 10_000),
        )
    swarm.live(10, AGENTS[2:])

    assert swarm.harness.state_machine.opened == 0


def test_a_distant_limit_raises_a_warning_but_opens_no_incident(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("engine.agents.symptoms.forecasts.HORIZON_MS", 5_000)
    swarm = Swarm()
    swarm.leak()
    swarm.live(33)

    assert any(isinstance(operation, ForecastWarning) for _, operation in swarm.operations)
    assert swarm.harness.state_machine.opened == 0


def test_policy_decides_whether_a_preventive_fix_needs_approval() -> None:
    swarm = Swarm(Rules(automation=Automation(medium=Policy.ASK)))
    swarm.leak()
    swarm.live(36)

    (incident,) = swarm.harness.state_machine.open_incidents
    assert incident.status is IncidentStatus.AWAITING_APPROVAL


def test_failures_that_began_before_the_repair_do_not_count_against_it() -> None:
    swarm = Swarm()
    swarm.leak()
    swarm.until_certified(40)
    harness, stream = swarm.harness, swarm.stream
    stream.harm[CATALOG] = ServiceImpairment(error_share=0.6, leaked_files=5)
    swarm.live(6)
    (incident,) = harness.state_machine.open_incidents
    body = incident.attempt.body
    assert body is not None
    harness.submit(ACTUATOR, StepExecuted(certificate_digest(body), 0, OutcomeKind.DONE))
    # In-flight requests keep failing for a few seconds, at a slightly lower rate than before.
    stream.harm[CATALOG] = ServiceImpairment(error_share=0.5)
    swarm.live(6)

    assert incident.status is IncidentStatus.ACTED
    assert not any(isinstance(operation, IncidentWorsened) for _, operation in swarm.operations)
