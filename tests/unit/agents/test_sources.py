"""A restarted agent reports recovery only after the signal that opened the incident is healthy.

Such an agent never observed the failure, so the absence of anomalies proves nothing.
"""

import pytest

from engine.agents.planning.detect.sources import is_source_healthy
from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import (
    ChangeInitiator,
    IncidentOpened,
    IncidentRecovered,
    InstanceId,
    Operation,
    ServiceChangeKind,
    ServiceChangeObserved,
    ServiceName,
    SourceKind,
    SymptomSource,
    SymptomSourcesCited,
    SymptomSourcesCleared,
)
from engine.core.types import ChangeInitiator as Who
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.firing_alerts import DEFAULT_REPEAT_INTERVAL_MS, LATE_MS
from engine.observe.telemetry.samples import (
    USERS,
    AlertObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import AGENTS, MANIFEST, PAYMENTS, ClusterHarness, signer_of
from tests.unit.agents.test_planner import Memory

BEGAN_MS = 1_800_000_000_000
LONG_AGO_MS = BEGAN_MS - 3_600_000


class Fleet:
    """A user's own fleet, whose agents can be restarted."""

    def __init__(self) -> None:
        self.harness, self.now_ms = ClusterHarness(), BEGAN_MS
        self.planners: dict = {}
        for agent in AGENTS:
            self.start(agent)

    def start(self, agent) -> None:
        window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
        planner = AgentPlanner(
            agent, signer_of(agent), self.harness.state_machine, window, Memory()
        )
        self.planners[agent] = (planner, window)

    def report(self, *seen) -> None:
        for _, window in self.planners.values():
            for it in seen:
                window.add(it)

    def pass_s(
        self, seconds: int, answer: HealthCheckResult | None = None, life=None
    ) -> list[Operation]:
        """Let time pass and return the operations that were submitted and took effect."""
        applied = []
        for _ in range(seconds):
            self.now_ms += 1_000
            runs = tuple(
                ServiceStatus(it.name, True, InstanceId(7, LONG_AGO_MS, "1"), life=life)
                for it in MANIFEST.service
            )
            self.report(StatusObservation(self.now_ms, FleetStatus(runs)))
            if answer is not None:
                self.report(HealthObservation(self.now_ms, PAYMENTS, answer))
            for agent, (planner, _) in self.planners.items():
                for operation in planner.step(Now(self.now_ms, self.now_ms)):
                    events = self.harness.submit(agent, operation)
                    applied += [operation] if events[0].kind != "ignored" else []
        return applied


def test_a_repeated_alert_keeps_its_incident_open() -> None:
    fleet = Fleet()
    fleet.pass_s(12)
    began_ms = fleet.now_ms
    for _ in range(4):
        observation = AlertObservation(
            began_ms, PAYMENTS, "b5a5", firing=True, received_ms=fleet.now_ms
        )
        fleet.report(observation)
        fleet.pass_s(5)
        fleet.now_ms += DEFAULT_REPEAT_INTERVAL_MS

    fleet.pass_s(5)
    assert fleet.harness.state_machine.open_incidents


def alert(at_ms: int, *, firing: bool) -> AlertObservation:
    return AlertObservation(at_ms, PAYMENTS, "b5a5", firing)


def kinds(operations: list[Operation]) -> set[type]:
    return {type(it) for it in operations}


def test_restarting_all_agents_does_not_resolve_an_incident_opened_by_an_alert() -> None:
    fleet = Fleet()
    fleet.pass_s(12)
    fleet.report(alert(fleet.now_ms, firing=True))
    assert {IncidentOpened, SymptomSourcesCited} <= kinds(fleet.pass_s(5))

    for agent in AGENTS:
        fleet.start(agent)
    assert not {IncidentRecovered, SymptomSourcesCleared} & kinds(fleet.pass_s(60))
    assert fleet.harness.state_machine.open_incidents
    fleet.report(alert(fleet.now_ms, firing=False))
    fleet.pass_s(15)

    assert not fleet.harness.state_machine.open_incidents


def test_an_alert_that_is_not_repeated_resolves_after_its_timeout() -> None:
    fleet = Fleet()
    fleet.pass_s(12)
    fleet.report(alert(fleet.now_ms, firing=True))
    fleet.pass_s(5)

    fleet.now_ms += DEFAULT_REPEAT_INTERVAL_MS - 20_000
    fleet.pass_s(10)
    assert fleet.harness.state_machine.open_incidents
    fleet.now_ms += 20_000 + LATE_MS
    fleet.pass_s(20)

    assert not fleet.harness.state_machine.open_incidents


def test_the_senders_repeat_interval_is_learned_from_its_alerts() -> None:
    """For example, kube-prometheus repeats an alert only after twelve hours."""
    fleet, open_after = Fleet(), []
    fleet.pass_s(12)
    began_ms = fleet.now_ms
    for _ in range(3):
        fleet.report(
            AlertObservation(began_ms, PAYMENTS, "b5a5", firing=True, received_ms=fleet.now_ms)
        )
        fleet.pass_s(5)
        fleet.now_ms += 3 * DEFAULT_REPEAT_INTERVAL_MS - 20_000
        fleet.pass_s(20)
        open_after.append(bool(fleet.harness.state_machine.open_incidents))

    assert open_after == [False, True, True]
    fleet.now_ms += 2 * LATE_MS
    fleet.pass_s(20)
    assert not fleet.harness.state_machine.open_incidents


def test_a_failed_health_check_must_pass_again_before_an_agent_reports_recovery() -> None:
    fleet = Fleet()
    fleet.pass_s(12, HealthCheckResult.HEALTHY)
    fleet.pass_s(6, HealthCheckResult.UNWELL)
    incident = fleet.harness.state_machine.open_incidents[0]
    case = fleet.harness.state_machine.cases[incident.key]
    assert {it.kind for it in case.sources} == {SourceKind.HEALTH}

    for agent in AGENTS:
        fleet.start(agent)
    fleet.pass_s(30)
    assert fleet.harness.state_machine.open_incidents
    fleet.pass_s(15, HealthCheckResult.HEALTHY)

    assert not fleet.harness.state_machine.open_incidents


def test_an_agent_that_has_not_checked_since_the_failure_does_not_report_recovery() -> None:
    """Agents check in rotation, so most of them last saw a good result from before the failure."""
    fleet, orders = Fleet(), ServiceName("orders")
    fleet.report(HealthObservation(BEGAN_MS, orders, HealthCheckResult.HEALTHY))
    fleet.pass_s(12, HealthCheckResult.HEALTHY)

    for _ in range(20):
        for agent, service in zip(AGENTS, (PAYMENTS, orders), strict=False):
            for after_ms in (1, 2):
                seen = HealthObservation(fleet.now_ms + after_ms, service, HealthCheckResult.SILENT)
                fleet.planners[agent][1].add(seen)
        assert IncidentRecovered not in kinds(fleet.pass_s(1))

    assert fleet.harness.state_machine.open_incidents


def test_a_manual_change_to_a_service_is_recorded_in_the_log_once() -> None:
    fleet = Fleet()
    done = ProcessLifecycle(
        ProcessLifecycleState.RESTARTED,
        BEGAN_MS + 2_000,
        ChangeInitiator.PERSON,
        up_ms=BEGAN_MS + 3_000,
    )

    operations = fleet.pass_s(10, life=done)

    lives = fleet.harness.state_machine.lives
    assert lives[PAYMENTS] == [
        ServiceChangeObserved(
            PAYMENTS, ServiceChangeKind.RESTARTED, ChangeInitiator.PERSON, BEGAN_MS + 2_000
        )
    ]
    assert (
        len(
            [
                it
                for it in operations
                if isinstance(it, ServiceChangeObserved) and it.service == PAYMENTS
            ]
        )
        == 2
    )


@pytest.mark.parametrize(
    ("kind", "state"),
    [
        (SourceKind.ORCHESTRATOR, ProcessLifecycleState.RESTARTED),
        (SourceKind.PROBE, ProcessLifecycleState.RESTARTED),
        (SourceKind.PROBE, ProcessLifecycleState.STOPPED),
    ],
)
def test_a_service_suppressed_for_manual_work_does_not_count_as_healthy(
    kind: SourceKind, state: ProcessLifecycleState
) -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    gone = ProcessLifecycle(state, BEGAN_MS, Who.PERSON)
    run = ServiceStatus(PAYMENTS, False, InstanceId(7, BEGAN_MS, "1"), life=gone)
    window.add(LinkObservation(BEGAN_MS, USERS, PAYMENTS, requests=1, errors=0))
    for second in range(1, 5):
        at_ms = BEGAN_MS + 1_000 * second
        window.add(StatusObservation(at_ms, FleetStatus((run,))))
        window.add(LinkObservation(at_ms, USERS, PAYMENTS, requests=1 + second, errors=second))

    assert not is_source_healthy(window, SymptomSource(kind, PAYMENTS), BEGAN_MS, BEGAN_MS + 4_500)
