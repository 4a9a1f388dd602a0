"""Two unrelated services crash together: a restart is judged by its own service alone."""

from engine.agents.planning.stopwatch import Now
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import InstanceId, OutcomeKind, ServiceName, StepExecuted
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.samples import StatusObservation
from engine.outputs.summary.builder import build_summary
from tests.cluster_harness import MANIFEST, PAYMENTS
from tests.unit.agents.test_sources import LONG_AGO_MS, Fleet

CATALOG = ServiceName("catalog")


class CrashingFleet(Fleet):
    """A fleet in which only the first certified restart is carried out."""

    def __init__(self) -> None:
        super().__init__()
        self.down: set[ServiceName] = set()
        self.runs = {it.name: InstanceId(7, LONG_AGO_MS, "1") for it in MANIFEST.service}
        self.has_restarted = False

    def run(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now_ms += 1_000
            runs = (
                ServiceStatus(name, name not in self.down, it) for name, it in self.runs.items()
            )
            self.report(StatusObservation(self.now_ms, FleetStatus(tuple(runs))))
            for agent, (planner, _) in self.planners.items():
                for operation in planner.step(Now(self.now_ms, self.now_ms)):
                    self.harness.submit(agent, operation)
            self._restart_once()

    def _restart_once(self) -> None:
        for incident in self.harness.state_machine.open_incidents:
            certificate = incident.attempt.certificate
            if certificate is not None and not self.has_restarted:
                service = certificate.plan.actions[0].service
                self.has_restarted = True
                self.down.discard(service)
                process_instance = self.runs[service] = InstanceId(8, self.now_ms, "1")
                digest = certificate_digest(certificate.body)
                self.harness.submit(
                    ACTUATOR, StepExecuted(digest, 0, OutcomeKind.DONE, process_instance)
                )


def test_a_restart_that_worked_counts_although_an_unrelated_service_stays_down() -> None:
    fleet = CrashingFleet()
    fleet.run(30)

    fleet.down = {CATALOG, PAYMENTS}
    fleet.run(180)

    state_machine = fleet.harness.state_machine
    first, second = state_machine.incidents.values()
    assert {it.signal.service for it in first.anomalies} == {CATALOG, PAYMENTS}
    assert first.status is IncidentStatus.RECOVERED
    assert [it.helped for it in build_summary(first, state_machine).actions] == [True]
    assert {second.subject} == fleet.down
    assert not second.status.is_closed
