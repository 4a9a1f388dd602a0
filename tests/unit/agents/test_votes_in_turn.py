"""Agents that probe in rotation vote on their own results, and a plan waits until they have some."""

import pytest

from engine.agents.symptoms.probe_evidence import incident_probe_targets, starting_services
from engine.consensus.cluster.policy import DRILL_RULES, Automation, Rules
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.core.types import Policy, ServiceName
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.probe_schedule import (
    CancelCheckRequest,
    CheckCompletion,
    CheckScheduler,
    RotationSlot,
    SendCheckRequest,
    all_checked_ms,
)
from engine.observe.telemetry.samples import (
    USERS,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    Observation,
    ServiceMetricsObservation,
    StatusObservation,
    probe_source_name,
)
from tests.cluster_harness import AGENTS, DIAGNOSIS, MANIFEST
from tests.shop_stream import GATEWAY, SimulatedShop
from tests.unit.agents.test_several_incidents import ActingSwarm

DATABASE = ServiceName("postgres")
REFUSED, SILENT, HEALTHY = (
    HealthCheckResult.REFUSED,
    HealthCheckResult.SILENT,
    HealthCheckResult.HEALTHY,
)


class OnlyWhoRuns(SimulatedShop):
    """A shop without call metrics or logs, whose orchestrator reports all services as running."""

    def observe(self) -> list[Observation]:
        return [it for it in super().observe() if isinstance(it, StatusObservation)]

    def _counted(self) -> list[ServiceMetricsObservation]:
        return []


class ProbingSwarm(ActingSwarm):
    """A swarm whose agents probe the user-facing URL and the database port in rotation."""

    def __init__(self, rules: Rules = DRILL_RULES, began_s: int = 0) -> None:
        super().__init__(rules)
        self.stream = OnlyWhoRuns(seed=3, manifest=MANIFEST)
        self.stream.now_ms += 1_000 * began_s
        self.answer = HEALTHY
        """The database's health check result. The user-facing page depends on the database."""
        self.visits = {
            (agent, service): CheckScheduler(str(service), [str(service)], RotationSlot(index, 5))
            for index, agent in enumerate(AGENTS)
            for service in (GATEWAY, DATABASE)
        }
        self.pages = dict.fromkeys(AGENTS, (0, 0))
        for window in self.windows.values():
            window.cadence, window.is_rehearsal = UNDECLARED, False

    def live(self, seconds: int, thinking=AGENTS) -> None:
        for _ in range(seconds):
            self.stream.live(1, *self.windows.values())
            for (agent, service), visits in self.visits.items():
                self.ask(agent, service, visits)
            for _ in range(2):
                self._think(thinking)

    def ask(self, agent, service: ServiceName, visits: CheckScheduler) -> None:
        now_ms, window = self.stream.now_ms, self.windows[agent]
        named = incident_probe_targets(
            self.harness.state_machine.open_incidents, MANIFEST
        ) | starting_services(window, now_ms)
        about = {service, probe_source_name(service)} if service == GATEWAY else {service}
        effects = visits.step(now_ms, now_ms, [str(service)] if about & named else [])
        while effects:
            match effects.pop(0):
                case SendCheckRequest(number) if self.answer is not SILENT:
                    effects += visits.answered(number, self.answer, now_ms)
                case CheckCompletion(_, outcomes):
                    for it in outcomes:
                        self.receive(agent, service, it.answer)
                case SendCheckRequest() | CancelCheckRequest():
                    pass

    def receive(self, agent, service: ServiceName, answer: HealthCheckResult) -> None:
        now_ms, window = self.stream.now_ms, self.windows[agent]
        if service == DATABASE:
            window.add(HealthObservation(now_ms, service, answer))
            return
        requests, failed = self.pages[agent]
        self.pages[agent] = requests, failed = requests + 1, failed + (answer is not HEALTHY)
        window.add(LinkObservation(now_ms, USERS, service, requests, failed, 0, 30 * requests))

    def break_down(self, answer: HealthCheckResult, *, by_signal: bool = False) -> None:
        self.live(45)
        assert not self.incidents
        self.answer = answer
        if by_signal:
            self.stream.kill(DATABASE)

    def until_planned(self) -> IncidentLifecycleState:
        for _ in range(30):
            self.live(1)
            for incident in self.incidents:
                if incident.attempt.proposals:
                    return incident
        raise AssertionError(f"no plan: {self.incidents}")


@pytest.mark.parametrize(
    ("answer", "began_s"), [(REFUSED, 0), (REFUSED, 9), (REFUSED, 22), (SILENT, 3), (SILENT, 18)]
)
def test_a_database_that_does_not_answer_is_restarted_by_the_first_plan(
    answer: HealthCheckResult, began_s: int
) -> None:
    swarm = ProbingSwarm(began_s=began_s)
    swarm.break_down(answer)

    assert swarm.until_acted(60) == [DATABASE]
    (incident,) = swarm.incidents
    plans = [it for attempt in incident.attempts for it in attempt.proposals.values()]
    assert len(plans) == 1


@pytest.mark.parametrize("is_probed", [True, False])
def test_four_agents_are_enough_although_all_four_must_observe_the_failure(is_probed: bool) -> None:
    swarm = ProbingSwarm()
    if not is_probed:
        swarm.visits = {it: visits for it, visits in swarm.visits.items() if it[1] != DATABASE}
    swarm.break_down(REFUSED, by_signal=not is_probed)
    swarm.visits = {it: visits for it, visits in swarm.visits.items() if it[0] != DIAGNOSIS}

    done: list[str] = []
    for _ in range(40):
        swarm.live(1, tuple(it for it in AGENTS if it != DIAGNOSIS))
        done += swarm.act()

    assert done == [DATABASE]


@pytest.mark.parametrize("at_once", [True, False])
def test_a_plan_stays_pending_until_a_person_responds(at_once: bool) -> None:
    swarm = ProbingSwarm(Rules(automation=Automation(high=Policy.ASK)))
    swarm.break_down(REFUSED)
    incident = swarm.until_planned()
    swarm.harness.key = incident.key
    if not at_once:
        swarm.live(180)
        assert incident.status is IncidentStatus.AWAITING_APPROVAL

    swarm.harness.approve()

    assert swarm.until_acted(30) == [DATABASE]
    assert len(incident.attempts) == 1


def test_an_agent_whose_later_check_passes_votes_against_a_restart() -> None:
    swarm = ProbingSwarm(began_s=12)
    swarm.break_down(REFUSED)
    incident = swarm.until_planned()
    assert incident.status is IncidentStatus.PROPOSED
    swarm.answer = HEALTHY
    swarm.live(all_checked_ms(len(AGENTS)) // 1_000)

    assert not swarm.act()
    assert incident.attempts[0].live is None
