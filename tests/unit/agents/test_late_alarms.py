"""A cloud's alarm is a symptom, and it clears minutes after a fix."""

import pytest

from engine.agents.symptoms.delayed_sources import related_to_subject
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import Anomaly, SignalId, SignalKind
from engine.observe.checks.delayed_traffic import DelayedTraffic
from engine.observe.telemetry.samples import AlertObservation, HealthCheckResult
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.situation import closed_incident_summaries, open_problems
from tests.cluster_harness import MANIFEST, PAYMENTS
from tests.shop_stream import ServiceImpairment, SimulatedShop
from tests.unit.agents.test_firsthand import RelayedShop, swarm_of


def set_alarm(swarm, *, firing):
    for window in swarm.windows.values():
        window.add(
            AlertObservation(
                swarm.stream.now_ms, PAYMENTS, "errors", firing=firing, delay_ms=240_000
            )
        )


def test_an_alarm_alone_is_escalated_and_restarts_nothing():
    swarm = swarm_of(SimulatedShop)
    set_alarm(swarm, firing=True)

    for _ in range(60):
        swarm.live(1)
        assert swarm.act() == []

    assert [it.status for it in swarm.incidents] == [IncidentStatus.ESCALATED]


@pytest.mark.parametrize("is_resolved", [True, False])
def test_an_alert_that_only_expires_is_no_verified_recovery(is_resolved, monkeypatch):
    monkeypatch.setattr("engine.observe.telemetry.firing_alerts.LATE_MS", 0)
    swarm = swarm_of(SimulatedShop)
    for window in swarm.windows.values():
        window.alerts_last_ms = 40_000
    set_alarm(swarm, firing=True)
    swarm.live(30)
    if is_resolved:
        set_alarm(swarm, firing=False)

    swarm.until_all_closed(120)

    (ended,) = closed_incident_summaries(swarm.harness.state_machine)
    assert ended.is_unverified is not is_resolved


def test_a_fix_does_not_count_as_failed_while_its_alarm_may_be_late():
    swarm = swarm_of(RelayedShop)
    swarm.stream.page = HealthCheckResult.UNWELL
    swarm.stream.harm[PAYMENTS] = ServiceImpairment(error_share=0.9)
    set_alarm(swarm, firing=True)
    assert swarm.until_acted(60) == [PAYMENTS]

    swarm.live(180)
    assert [it.status for it in swarm.incidents] == [IncidentStatus.ACTED]
    window = next(iter(swarm.windows.values()))
    (problem,), _ = open_problems(
        swarm.harness.state_machine, window, {}, now_ms=swarm.stream.now_ms
    )
    assert problem.awaits_requests

    set_alarm(swarm, firing=False)
    swarm.until_all_closed(60)
    assert [(it.status, len(it.attempts)) for it in swarm.incidents] == [
        (IncidentStatus.RECOVERED, 1)
    ]


def test_failures_in_one_minute_share_an_incident_only_if_they_share_a_dependency():
    window, names = SlidingWindow(MANIFEST), ("cart", "catalog", "payments")
    seen = [Anomaly(SignalId(it, SignalKind.EVENTS), 1_000, 0, 1, 990) for it in names]
    assert related_to_subject(seen, PAYMENTS, window) == seen

    window.checks.delayed = {it: DelayedTraffic(service=it, delay_ms=1) for it in names}

    assert related_to_subject(seen, PAYMENTS, window) == seen[1:]
