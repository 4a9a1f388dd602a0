"""Concurrent incidents: each is fixed and verified using only the services in its own scope."""

import pytest

from engine.agents.diagnosis.scope import causes_of, scope_of
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import Automation, Rules
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.core.types import (
    Anomaly,
    OutcomeKind,
    Policy,
    RestartService,
    RollBack,
    ServiceName,
    SignalId,
    SignalKind,
    StepExecuted,
)
from engine.observe.telemetry.samples import AlertObservation
from tests.cluster_harness import MANIFEST
from tests.shop_stream import ServiceImpairment
from tests.unit.agents.test_warnings import Swarm

PAYMENTS, CATALOG, REDIS = map(ServiceName, ("payments", "catalog", "redis"))


class ActingSwarm(Swarm):
    """Five planners, and an actuator that executes the plans they certify."""

    def act(self) -> list[str]:
        """Execute the currently certified plans and return the services acted on."""
        done = []
        for incident in self.harness.state_machine.open_incidents:
            if incident.status is not IncidentStatus.CERTIFIED:
                continue
            certificate = incident.attempt.certificate
            assert certificate is not None
            (action,) = certificate.plan.actions
            match action:
                case RestartService(service):
                    self.stream.restart(service)
                case RollBack(service, _, release):
                    self.stream.release(service, release)
            done.append(str(action.service))
            process_instance = self.stream.status[action.service].process_instance
            name = certificate_digest(certificate.body)
            self.harness.submit(ACTUATOR, StepExecuted(name, 0, OutcomeKind.DONE, process_instance))
        return done

    def until_acted(self, timeout_s: int) -> list[str]:
        for _ in range(timeout_s):
            self.live(1)
            if done := self.act():
                return done
        raise AssertionError(f"nothing was done: {self.harness.state_machine.open_incidents}")

    def until_all_closed(self, timeout_s: int) -> None:
        for _ in range(timeout_s):
            self.live(1)
            self.act()
            if not self.harness.state_machine.open_incidents:
                return
        raise AssertionError(f"still open: {self.harness.state_machine.open_incidents}")

    @property
    def incidents(self) -> list[IncidentLifecycleState]:
        return list(self.harness.state_machine.incidents.values())


@pytest.mark.parametrize("second", [CATALOG, REDIS])
def test_a_new_failure_just_after_a_rollback_does_not_revert_it_and_both_incidents_close(
    second: ServiceName,
) -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    swarm.stream.release(PAYMENTS, "2.0.0", ServiceImpairment(error_share=0.6))
    assert swarm.until_acted(25) == [PAYMENTS]

    swarm.live(1)
    swarm.stream.kill(second)
    swarm.until_all_closed(60)

    assert [it.status for it in swarm.incidents] == [IncidentStatus.RECOVERED] * 2
    assert [causes_of(it) for it in swarm.incidents] == [{PAYMENTS}, {second}]
    assert not any(attempt.undo_orders for it in swarm.incidents for attempt in it.attempts)
    assert all(len(it.attempts) == 1 for it in swarm.incidents)


def test_symptoms_of_an_open_incident_join_it() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    swarm.stream.kill("postgres")
    swarm.live(20)

    (incident,) = swarm.incidents

    assert causes_of(incident) == {ServiceName("postgres")}


def test_an_escalated_incident_does_not_prevent_another_from_opening() -> None:
    swarm = ActingSwarm()
    swarm.live(20)
    for window in swarm.windows.values():
        window.add(AlertObservation(swarm.stream.now_ms, CATALOG, "a", firing=True))
    swarm.live(5)
    (first,) = swarm.incidents
    first.status = IncidentStatus.ESCALATED

    for window in swarm.windows.values():
        window.add(AlertObservation(swarm.stream.now_ms, PAYMENTS, "b", firing=True))
    swarm.live(10)

    assert [it.subject for it in swarm.incidents] == [CATALOG, PAYMENTS]


def test_a_scope_includes_the_callers_of_the_cause_and_the_services_that_lose_traffic() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    swarm.stream.kill(PAYMENTS)
    swarm.live(6)
    scope = scope_of(swarm.incidents[0], MANIFEST)

    def explained(service: str, kind: SignalKind, caller: str = "") -> bool:
        signal = SignalId(ServiceName(service), kind, caller)
        return scope.explains(Anomaly(signal, 900, 10, 50, 990))

    assert scope.causes == {PAYMENTS}
    assert scope.shows_at == {PAYMENTS, "orders", "gateway"}
    assert explained("gateway", SignalKind.ERRORS, "customers")
    assert explained("inventory", SignalKind.TRAFFIC, "orders"), "orders is busy waiting"
    assert not explained("inventory", SignalKind.ERRORS, "orders")
    assert not explained("catalog", SignalKind.LIVENESS)


ASKS = Rules(automation=Automation(Policy.ASK, Policy.ASK, Policy.ASK))


def waiting_for_a_word(service: str) -> ActingSwarm:
    """Return a swarm that has waited 30 seconds for approval to restart ``service``."""
    swarm = ActingSwarm(ASKS)
    swarm.live(30)
    swarm.stream.kill(service)
    swarm.live(45)
    (incident,) = swarm.incidents
    assert causes_of(incident) == {service}
    assert incident.status is IncidentStatus.AWAITING_APPROVAL
    return swarm


def test_a_caller_that_breaks_while_a_plan_waits_is_an_incident_of_its_own() -> None:
    swarm = waiting_for_a_word(PAYMENTS)

    swarm.stream.kill("orders")
    swarm.live(15)

    _, second = swarm.incidents
    assert causes_of(second) == {ServiceName("orders")}


def test_symptoms_that_last_as_long_as_a_plan_waits_open_nothing() -> None:
    swarm = waiting_for_a_word(ServiceName("postgres"))

    swarm.live(60)

    assert len(swarm.incidents) == 1
