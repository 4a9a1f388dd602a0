"""When most of a fleet stops responding at once, the incident is escalated without restarts."""

import pytest

from engine.consensus.state_machine import IncidentStatus
from engine.observe.telemetry.samples import HealthCheckResult, HealthObservation
from tests.cluster_harness import AGENTS, MANIFEST
from tests.unit.agents.test_exception_surges import LoggedFleet

APPS = [it.name for it in MANIFEST.service if it.kind == "http"]
CALM_S, SLOT_S = 150, 2


class ProbedFleet(LoggedFleet):
    """A fleet whose health checks the agents run in rotation. A hung service times out and is checked twice."""

    hanging: tuple[str, ...] = ()

    def ask(self) -> None:
        slot = self.stream.now_ms // 1_000 // SLOT_S
        window = self.windows[AGENTS[slot % len(AGENTS)]]
        for spec in MANIFEST.service:
            answer = (
                HealthCheckResult.SILENT if spec.name in self.hanging else HealthCheckResult.HEALTHY
            )
            for _ in range(1 + (answer is HealthCheckResult.SILENT)):
                window.add(HealthObservation(self.stream.now_ms, spec.name, answer, 30))

    def actions_during(self, seconds: int) -> list[str]:
        done = []
        for _ in range(seconds // SLOT_S):
            self.ask()
            self.live(SLOT_S)
            done += self.act()
        return done


@pytest.mark.parametrize(("hanging", "restarted"), [(APPS, []), (["catalog"], ["catalog"])])
def test_a_hung_service_is_restarted_only_if_it_is_the_only_one(
    hanging: list[str], restarted: list[str]
) -> None:
    fleet = ProbedFleet()
    assert fleet.actions_during(CALM_S) == []
    fleet.hanging = tuple(hanging)

    assert fleet.actions_during(40)[:1] == restarted

    assert fleet.incidents
    if not restarted:
        assert {it.status for it in fleet.incidents} == {IncidentStatus.ESCALATED}
