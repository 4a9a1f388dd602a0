"""Five agents during deployments, upgrades and starts: no action, and no hidden outage."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.consensus.state_machine import IncidentStatus
from engine.core.lifecycle import (
    ON_DEMAND,
    ActionHold,
    LifecycleTracking,
    OrchestratorPhase,
    track_lifecycle,
)
from engine.core.types import (
    FaultKind,
    Hypothesis,
    InstanceId,
    Operation,
    PlanProposed,
    RestartService,
    ServiceName,
)
from engine.integrations.docker.replicas import findings
from engine.integrations.docker.state import DockerContainer, state_from_docker
from engine.observe.fleet.manifest import FleetStatus, ReleaseChange, ServiceStatus
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import (
    USERS,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    Observation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import AGENTS, MANIFEST, PAYMENTS, ClusterHarness, signer_of
from tests.unit.agents.test_planner import Memory
from tests.unit.remediation.orchestrators.test_docker_replicas import created, iso, running

BEGAN_MS = 1_800_000_000_000
RUNNING = ObservedState(True, "first", 7, BEGAN_MS - 3_600_000)
ORDERS = ServiceName("orders")
PROBE_EVERY_S = 5
CRASHED = replace(RUNNING, alive=False, exit="code 1")


class Site:
    """The probe requests ``orders``, which calls ``payments``. Only ``payments`` changes."""

    def __init__(self) -> None:
        self.harness, self.now_ms = ClusterHarness(), BEGAN_MS
        self.windows = [SlidingWindow(MANIFEST, cadence=UNDECLARED) for _ in AGENTS]
        self.planners = [
            AgentPlanner(agent, signer_of(agent), self.harness.state_machine, window, Memory())
            for agent, window in zip(AGENTS, self.windows, strict=True)
        ]
        self.courses: dict[str, LifecycleTracking] = {}
        self.operations: list[Operation] = []
        self.requests = self.errors = 0
        self.run(40)

    def run(
        self,
        seconds: int,
        payments: ObservedState | None = RUNNING,
        *,
        failing: bool = False,
        health: str = "",
        hold: ActionHold = ActionHold.NONE,
        error_line: str = "",
    ) -> None:
        """Let time pass. If ``payments`` is not given, the orchestrator reports nothing."""
        for _ in range(seconds):
            self.now_ms += 1_000
            seen: list[Observation] = []
            if payments is not None:
                seen.append(
                    StatusObservation(self.now_ms, self._status(payments, hold or payments.hold))
                )
            if self.now_ms // 1_000 % PROBE_EVERY_S == 0:
                self.requests, self.errors = self.requests + 1, self.errors + failing
                seen.append(LinkObservation(self.now_ms, USERS, ORDERS, self.requests, self.errors))
            if health:
                seen.append(
                    HealthObservation(self.now_ms, PAYMENTS, HealthCheckResult.UNWELL, 5, health)
                )
            if error_line:
                seen.append(LogObservation(self.now_ms, ORDERS, "error", error_line, 1))
            for window in self.windows:
                for it in seen:
                    window.add(it)
            for planner in self.planners:
                for operation in planner.step(Now(self.now_ms, self.now_ms)):
                    self.harness.submit(planner.agent, operation)
                    self.operations.append(operation)

    def _status(self, payments: ObservedState, hold: ActionHold) -> FleetStatus:
        statuses = []
        for spec in MANIFEST.service:
            observed = payments if spec.name == PAYMENTS else RUNNING
            course, _ = track_lifecycle(
                spec.name, self.courses.get(spec.name), observed, self.now_ms
            )
            self.courses[spec.name] = course
            statuses.append(
                ServiceStatus(
                    spec.name,
                    observed.alive,
                    InstanceId(observed.pid, observed.started_ms, "1"),
                    observed.exit,
                    observed.past,
                    findings=observed.findings,
                    life=replace(course.life, hold=hold),
                )
            )
        return FleetStatus(tuple(statuses))

    def restarted(self) -> ObservedState:
        return ObservedState(True, f"run {self.now_ms}", 8, self.now_ms)

    def stopped(self) -> ObservedState:
        return replace(RUNNING, alive=False, on_purpose=True, ended_ms=self.now_ms)

    @property
    def statuses(self) -> list[IncidentStatus]:
        return [it.status for it in self.harness.state_machine.incidents.values()]

    @property
    def plans(self) -> list[PlanProposed]:
        return [it for it in self.operations if isinstance(it, PlanProposed)]

    @property
    def suspect(self) -> Hypothesis:
        (incident,) = self.harness.state_machine.open_incidents
        assert incident.last_diagnosis is not None
        return incident.last_diagnosis.hypotheses[0]


def of_docker(containers: Sequence[DockerContainer], passed: Sequence[str] = ()) -> ObservedState:
    observed = state_from_docker(containers, {})
    return replace(observed, findings=findings(containers, {}, {}, passed))


def test_a_deployment_with_a_short_outage_opens_nothing() -> None:
    site = Site()
    site.run(18, of_docker([created("a", site.now_ms)]), failing=True)
    started = of_docker([running("a", site.now_ms)])
    site.run(10, started, failing=True)
    site.run(30, started)

    assert site.statuses == []


def test_a_long_migration_that_fails_no_user_opens_nothing() -> None:
    site = Site()
    site.run(150, of_docker([created("a", site.now_ms)]))

    assert site.statuses == []


def test_a_stuck_deployment_is_escalated_and_its_container_is_never_started() -> None:
    site = Site()
    held = of_docker([created("a", site.now_ms)])
    site.run(32, held, failing=True)
    assert site.harness.state_machine.open_incidents

    site.run(120, held, failing=True)

    assert (site.statuses, site.plans) == ([IncidentStatus.ESCALATED], [])
    assert site.suspect.service == PAYMENTS
    assert "Container shop-a" in site.suspect.evidence[0].template


def test_the_steps_of_a_deployment_share_one_grace_period() -> None:
    site = Site()
    site.run(18, site.stopped(), failing=True)
    site.run(22, of_docker([created("a", site.now_ms)]), failing=True)
    assert site.statuses == []

    site.run(12, of_docker([running("a", site.now_ms)]), failing=True)

    assert site.harness.state_machine.open_incidents


def test_an_outage_after_a_restart_opens_an_incident_within_30_s_and_restarts_nothing() -> None:
    site = Site()
    observed = site.restarted()
    site.run(30, observed, failing=True)
    assert site.harness.state_machine.open_incidents

    site.run(15, observed, failing=True)

    assert (site.statuses, site.plans) == ([IncidentStatus.ESCALATED], [])
    assert site.suspect.service == PAYMENTS


@pytest.mark.parametrize(("status", "is_outage"), [(500, True), (503, False)])
def test_errors_after_a_start_open_an_incident_at_once(status: int, is_outage: bool) -> None:
    site = Site()
    site.run(12, site.restarted(), failing=True, health=f"HTTP status {status}")

    assert (bool(site.statuses), site.plans) == (is_outage, [])


@pytest.mark.parametrize("seconds", range(31, 44, 4))
def test_a_slow_release_that_comes_up_during_its_incident_is_left_alone(seconds: int) -> None:
    site = Site()
    observed = replace(
        site.restarted(), past=(ReleaseChange("0", 1), ReleaseChange("1", site.now_ms))
    )
    site.run(seconds, observed, failing=True)
    site.run(30, observed)

    assert site.plans == []
    assert not site.harness.state_machine.open_incidents


def test_a_start_that_is_usually_slow_opens_nothing() -> None:
    site = Site()
    for seconds in (32, 38):
        opened = len(site.statuses)
        observed = site.restarted()
        site.run(seconds, observed, failing=True)
        site.run(40, observed)

    assert (opened, len(site.statuses)) == (1, 1)


def test_one_long_outage_does_not_become_the_usual_start() -> None:
    site = Site()
    observed = site.restarted()
    site.run(100, observed, failing=True)
    site.run(40, observed)
    assert not site.harness.state_machine.open_incidents

    site.run(52, site.restarted(), failing=True)

    assert site.harness.state_machine.open_incidents


@pytest.mark.parametrize("probe_fails", [True, False])
def test_the_start_of_a_stopped_dependency_awaits_approval_when_its_callers_fail(
    probe_fails: bool,
) -> None:
    site = Site()
    stopped = site.stopped()
    line = "" if probe_fails else "CannotConnectError: no route to <text>"
    site.run(28, stopped, failing=probe_fails, error_line=line)
    assert site.harness.state_machine.open_incidents

    site.run(30, stopped, failing=probe_fails, error_line=line)

    assert site.statuses == [IncidentStatus.AWAITING_APPROVAL]
    assert (site.suspect.service, site.suspect.kind) == (PAYMENTS, FaultKind.CRASH)


def test_rare_errors_keep_the_incident_about_a_stopped_dependency_open() -> None:
    site = Site()
    stopped = site.stopped()
    for _ in range(10):
        site.run(8, stopped)
        site.run(1, stopped, error_line="CannotConnectError: no route to <text>")

    assert site.statuses == [IncidentStatus.AWAITING_APPROVAL]


def test_an_everyday_error_line_is_not_blamed_on_a_stopped_service() -> None:
    site = Site()
    site.run(40, error_line="cannot parse feed <text>")
    site.run(60, site.stopped(), error_line="cannot parse feed <text>")

    assert site.statuses == []


@pytest.mark.parametrize(
    "down", [CRASHED, replace(CRASHED, exit="code 0", phase=OrchestratorPhase.ENDED)]
)
def test_a_package_upgrade_that_stops_a_service_briefly_opens_nothing(down: ObservedState) -> None:
    site = Site()
    site.run(15, down, failing=True, hold=ActionHold.UPGRADE)
    observed = site.restarted()
    site.run(3, observed, failing=True, hold=ActionHold.UPGRADE)
    site.run(30, observed)

    assert site.statuses == []


def test_a_long_package_upgrade_is_escalated_without_a_plan() -> None:
    site = Site()
    site.run(70, CRASHED, failing=True, hold=ActionHold.UPGRADE)

    assert (site.statuses, site.plans) == ([IncidentStatus.ESCALATED], [])
    assert site.suspect.service == PAYMENTS


def test_a_service_that_stays_down_after_an_upgrade_is_restarted() -> None:
    site = Site()
    site.run(10, CRASHED, failing=True, hold=ActionHold.UPGRADE)
    site.run(15, CRASHED, failing=True)

    assert [type(it) for it in site.plans[0].plan.actions] == [RestartService]


def unhealthy(name: str, now_ms: int) -> DockerContainer:
    log = [{"Start": iso(now_ms), "ExitCode": -1, "Output": "Health check exceeded timeout (5s)"}]
    return running(name, BEGAN_MS - 60_000, Health={"Status": "unhealthy", "Log": log})


def test_one_unhealthy_replica_opens_an_incident_that_names_it() -> None:
    site = Site()
    first, second = (running(it, BEGAN_MS - 60_000) for it in "ab")
    site.run(60, of_docker([first, second]))
    site.run(10, of_docker([first, unhealthy("b", site.now_ms)], passed=["a", "b"]))

    assert site.suspect.service == PAYMENTS
    assert site.suspect.evidence[0].template == "Container shop-b fails its Docker health check"
    assert site.plans


def test_a_container_that_never_passed_its_health_check_is_escalated_not_restarted() -> None:
    site = Site()
    site.run(90, of_docker([unhealthy("a", site.now_ms)]))

    assert (site.statuses, site.plans) == ([IncidentStatus.ESCALATED], [])


def test_a_restart_during_which_the_orchestrator_does_not_answer_opens_nothing() -> None:
    site = Site()
    observed = site.restarted()
    site.run(16, None, failing=True)
    site.run(3, observed, failing=True)
    site.run(20, observed)

    assert site.statuses == []


def test_a_silent_orchestrator_delays_an_outage_only_briefly() -> None:
    site = Site()
    site.run(30, None, failing=True)

    assert site.harness.state_machine.open_incidents


def test_a_service_that_is_idle_until_needed_is_not_blamed_for_an_outage() -> None:
    site = Site()
    idle = replace(CRASHED, exit=ON_DEMAND, phase=OrchestratorPhase.ENDED)
    site.run(20, idle)
    assert site.statuses == []

    site.run(50, idle, failing=True)

    assert (site.statuses, site.plans) == ([IncidentStatus.ESCALATED], [])
