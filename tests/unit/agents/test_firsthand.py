"""Relayed telemetry alone triggers no action, because forging it would mislead all agents."""

from engine.agents.planning.vote.firsthand import RELAYED_ONLY, has_direct_evidence, is_relayed_only
from engine.consensus.cluster.policy import Rules
from engine.consensus.state_machine import IncidentStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import (
    AlertObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    Observation,
    RelayMarker,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.alarms import escalation_alarms
from tests.cluster_harness import DETECTION, MANIFEST, PAYMENTS
from tests.shop_stream import ServiceImpairment, SimulatedShop
from tests.unit.agents.test_backlogs import CALM, window_with
from tests.unit.agents.test_exception_surges import CATALOG
from tests.unit.agents.test_several_incidents import ActingSwarm


class RelayedShop(SimulatedShop):
    """A shop whose call metrics and logs arrive only by relay. Agents check its health directly."""

    def observe(self) -> list[Observation]:
        seen: list[Observation] = []
        for it in super().observe():
            if isinstance(it, LinkObservation):
                seen.append(RelayMarker(it.at_ms, it.caller, it.callee))
            if isinstance(it, LogObservation):
                seen.append(
                    LogObservation(it.at_ms, it.service, it.level, it.template, it.count, "", True)
                )
            elif (
                isinstance(it, HealthObservation)
                and self.harm.get(it.service, ServiceImpairment()).error_share
            ):
                # The forged failures do not affect the health check.
                seen.append(HealthObservation(it.at_ms, it.service, self.page))
            else:
                seen.append(it)
        return seen

    page = HealthCheckResult.HEALTHY


def swarm_of(stream: type[SimulatedShop], rules: Rules | None = None) -> ActingSwarm:
    swarm = ActingSwarm(rules) if rules is not None else ActingSwarm()
    swarm.stream = stream(seed=3, manifest=MANIFEST)
    swarm.live(60)
    return swarm


def test_errors_forged_by_the_relay_cause_no_action_and_are_escalated_with_the_reason() -> None:
    swarm = swarm_of(RelayedShop)
    swarm.stream.harm[PAYMENTS] = ServiceImpairment(error_share=0.9)

    for _ in range(60):
        swarm.live(1)
        assert swarm.act() == []

    (incident,) = swarm.incidents
    assert incident.status is IncidentStatus.ESCALATED
    (alarm,) = escalation_alarms(
        swarm.harness.state_machine, swarm.windows[DETECTION], swarm.stream.now_ms
    )
    assert alarm.why == RELAYED_ONLY


def test_the_same_errors_are_repaired_when_agents_also_have_direct_evidence() -> None:
    swarm = swarm_of(RelayedShop)
    swarm.stream.page = HealthCheckResult.UNWELL
    swarm.stream.harm[PAYMENTS] = ServiceImpairment(error_share=0.9)

    assert swarm.until_acted(30) == [PAYMENTS]


def test_a_process_exit_is_direct_evidence_even_if_call_metrics_are_relayed() -> None:
    swarm = swarm_of(RelayedShop)
    swarm.stream.kill(PAYMENTS)

    assert swarm.until_acted(20) == [PAYMENTS]


def test_each_agent_reports_whether_it_has_direct_evidence_of_a_failure() -> None:
    window, now_ms = SlidingWindow(MANIFEST, cadence=UNDECLARED), 1_000_000
    assert not has_direct_evidence(window, PAYMENTS, now_ms)

    window.add(AlertObservation(now_ms, PAYMENTS, "a", firing=True, relayed=True))
    assert not has_direct_evidence(window, PAYMENTS, now_ms)
    assert is_relayed_only(window, [PAYMENTS], now_ms)

    window.add(LogObservation(now_ms, PAYMENTS, "error", "disk is full", 1, relayed=True))
    assert is_relayed_only(window, [PAYMENTS], now_ms)

    window.add(LogObservation(now_ms, PAYMENTS, "error", "disk is full", 1))
    assert has_direct_evidence(window, PAYMENTS, now_ms)
    assert not is_relayed_only(window, [PAYMENTS], now_ms)


def test_an_alert_that_an_agent_also_received_directly_is_direct_evidence() -> None:
    window, now_ms = SlidingWindow(MANIFEST, cadence=UNDECLARED), 1_000_000
    window.add(AlertObservation(now_ms, PAYMENTS, "a", firing=True, relayed=True))
    window.add(AlertObservation(now_ms, PAYMENTS, "a", firing=True))

    assert has_direct_evidence(window, PAYMENTS, now_ms)


def test_a_growing_queue_in_relayed_metrics_is_not_direct_evidence() -> None:
    lengths = [*CALM, *(4.0 * index for index in range(24))]
    window, now_ms = window_with(lengths), 15_000 * (len(lengths) - 1)
    window.add(HealthObservation(now_ms, CATALOG, HealthCheckResult.HEALTHY))
    assert has_direct_evidence(window, CATALOG, now_ms)

    window.add(RelayMarker(now_ms, "", ""))

    assert is_relayed_only(window, [CATALOG], now_ms)
