"""An incident stays open while its own fault lasts, also if another incident affects the service."""

from engine.agents.diagnosis.scope import causes_of
from engine.agents.planning.detect.sources import is_source_healthy
from engine.agents.planning.stopwatch import Now
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import InstanceId, ServiceName, SourceKind, SymptomSource
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.samples import HealthCheckResult, HealthObservation, StatusObservation
from tests.cluster_harness import AGENTS, MANIFEST, PAYMENTS
from tests.unit.agents.test_sources import LONG_AGO_MS, Fleet

PROXY = ServiceName("gateway")


class OverlappingFleet(Fleet):
    """A fleet in which payments fails its health check and no plan is carried out."""

    def run(self, seconds: int, *, payments: HealthCheckResult, is_halted: bool = False) -> None:
        for _ in range(seconds):
            self.now_ms += 1_000
            process = InstanceId(7, LONG_AGO_MS, "1")
            statuses = tuple(
                ServiceStatus(it.name, True, process, halted=is_halted and it.name == PROXY)
                for it in MANIFEST.service
            )
            self.report(
                StatusObservation(self.now_ms, FleetStatus(statuses)),
                HealthObservation(self.now_ms, PAYMENTS, payments),
            )
            for agent, (planner, _) in self.planners.items():
                for operation in planner.step(Now(self.now_ms, self.now_ms)):
                    self.harness.submit(agent, operation)


def with_payments_incident() -> OverlappingFleet:
    fleet = OverlappingFleet()
    fleet.run(30, payments=HealthCheckResult.HEALTHY)
    fleet.run(60, payments=HealthCheckResult.REFUSED)
    assert [it.subject for it in fleet.harness.state_machine.open_incidents] == [PAYMENTS]
    assert causes_of(fleet.harness.state_machine.open_incidents[0]) == {PAYMENTS}
    return fleet


def test_a_stopped_proxy_is_one_incident_that_stays_open() -> None:
    fleet = with_payments_incident()

    fleet.run(45, payments=HealthCheckResult.REFUSED, is_halted=True)

    _, *later = fleet.harness.state_machine.incidents.values()
    assert [(it.subject, it.status.is_closed) for it in later] == [(PROXY, False)]
    diagnosis = later[0].last_diagnosis
    assert diagnosis is not None
    assert [it.service for it in diagnosis.hypotheses[:1]] == [PROXY]


def test_the_proxy_incident_resolves_when_the_proxy_resumes_while_the_other_stays_open() -> None:
    fleet = with_payments_incident()
    fleet.run(14, payments=HealthCheckResult.REFUSED, is_halted=True)

    fleet.run(30, payments=HealthCheckResult.REFUSED)

    first, second = fleet.harness.state_machine.incidents.values()
    assert not first.status.is_closed
    assert second.status is IncidentStatus.SUBSIDED


def test_the_status_of_a_stopped_process_does_not_clear_its_symptom() -> None:
    fleet = OverlappingFleet()
    _, window = fleet.planners[AGENTS[0]]
    source = SymptomSource(SourceKind.ORCHESTRATOR, PROXY)

    fleet.run(5, payments=HealthCheckResult.HEALTHY, is_halted=True)
    assert not is_source_healthy(window, source, fleet.now_ms - 2_000, fleet.now_ms)

    fleet.run(5, payments=HealthCheckResult.HEALTHY)
    assert is_source_healthy(window, source, fleet.now_ms - 2_000, fleet.now_ms)
