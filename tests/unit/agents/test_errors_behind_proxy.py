"""Five agents and a service behind a proxy whose new release fails every request."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms.new_errors import new_errors
from engine.agents.symptoms.suppression import restart_block_reason
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.lifecycle import LifecycleTracking, track_lifecycle
from engine.core.types import FaultKind, Hypothesis, InstanceId, PlanProposed, ServiceName
from engine.observe.fleet.manifest import FleetStatus, ReleaseChange, ServiceStatus
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.probe_failures import REFUSED, status_reason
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
from engine.outputs.summary.builder import SURE_PERMILLE
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.check_facts import with_failed_check
from tests.cluster_harness import (
    AGENTS,
    MANIFEST,
    VERIFIER,
    ClusterHarness,
    make_genesis,
    signer_of,
)
from tests.unit.agents.test_planner import Memory

BEGAN_MS = 1_800_000_000_000
PROXY, SHOP, REDIS = map(ServiceName, ("proxy", "shop", "redis"))
FLEET = replace(
    MANIFEST,
    service=tuple(
        replace(MANIFEST.service[0], name=name, kind=kind, aliases=())
        for name, kind in ((PROXY, "http"), (SHOP, "http"), (REDIS, "redis"))
    ),
    call=(
        replace(MANIFEST.call[0], caller=PROXY, callee=SHOP),
        replace(MANIFEST.call[0], caller=SHOP, callee=REDIS),
    ),
)
TYPE_ERROR = (SHOP, "GET / failed TypeError: Cannot read properties of undefined (reading <text>)")
FRAME = (SHOP, "at price (app.js:<number>:<number>)")
NO_UPSTREAM = (PROXY, "dial tcp <address>: connect: connection refused")
NO_REDIS = (SHOP, "redis <url> failed: connect ECONNREFUSED <address>")


class Site:
    """The probe requests ``proxy``, which calls ``shop``, which calls ``redis``."""

    def __init__(self, *routine: tuple[ServiceName, str], has_health_check: bool = True) -> None:
        self.harness, self.now_ms = ClusterHarness(), BEGAN_MS
        self.harness.genesis = make_genesis(manifest=FLEET)
        self.harness.state_machine = IncidentStateMachine(
            self.harness.genesis, self.harness.rules, FLEET, VERIFIER
        )
        self.windows = [SlidingWindow(FLEET, cadence=UNDECLARED) for _ in AGENTS]
        self.planners = [
            AgentPlanner(agent, signer_of(agent), self.harness.state_machine, window, Memory())
            for agent, window in zip(AGENTS, self.windows, strict=True)
        ]
        self.observed_states = {
            it.name: ObservedState(True, "first", 7, BEGAN_MS - 3_600_000) for it in FLEET.service
        }
        self.courses: dict[str, LifecycleTracking] = {}
        self.plans: list[PlanProposed] = []
        self.has_health_check = has_health_check
        self.requests = self.errors = 0
        self.is_probing = True
        self.releases = dict.fromkeys(
            self.observed_states, (ReleaseChange("1", BEGAN_MS - 3_600_000),)
        )
        self.run(40, 200, *routine)

    def restart(self, service: ServiceName) -> None:
        self.observed_states[service] = ObservedState(True, f"run {self.now_ms}", 8, self.now_ms)

    def run(self, seconds: int, status: int, *lines: tuple[ServiceName, str]) -> None:
        for _ in range(seconds):
            self.now_ms += 1_000
            seen: list[Observation] = [StatusObservation(self.now_ms, self._status())]
            if self.is_probing and self.now_ms % 3_000 == 0:
                reason = status_reason(status) if status != 200 else ""
                self.requests, self.errors = self.requests + 1, self.errors + bool(reason)
                probe = LinkObservation(self.now_ms, USERS, PROXY, self.requests, self.errors)
                seen.append(replace(probe, reason=reason))
                if self.has_health_check:
                    seen.append(HealthObservation(self.now_ms, SHOP, HealthCheckResult.HEALTHY, 5))
            seen += [
                LogObservation(self.now_ms, service, "error", text, 1) for service, text in lines
            ]
            for window in self.windows:
                for it in seen:
                    window.add(it)
            for planner in self.planners:
                for operation in planner.step(Now(self.now_ms, self.now_ms)):
                    self.harness.submit(planner.agent, operation)
                    if isinstance(operation, PlanProposed):
                        self.plans.append(operation)

    def _status(self) -> FleetStatus:
        statuses = []
        for name, observed in self.observed_states.items():
            self.courses[name], _ = track_lifecycle(
                name, self.courses.get(name), observed, self.now_ms
            )
            instance = InstanceId(
                observed.pid, observed.started_ms, self.releases[name][-1].release
            )
            life = self.courses[name].life
            statuses.append(
                ServiceStatus(
                    name, observed.alive, instance, changes=self.releases[name], life=life
                )
            )
        return FleetStatus(tuple(statuses))

    @property
    def statuses(self) -> list[IncidentStatus]:
        return [it.status for it in self.harness.state_machine.incidents.values()]

    @property
    def suspect(self) -> Hypothesis:
        (incident,) = self.harness.state_machine.open_incidents
        assert incident.last_diagnosis is not None
        return incident.last_diagnosis.hypotheses[0]


@pytest.mark.parametrize("has_health_check", [True, False])
def test_a_release_that_answers_500_is_the_suspect_and_is_not_restarted(
    has_health_check: bool,
) -> None:
    site = Site(has_health_check=has_health_check)
    site.restart(SHOP)
    site.run(1, 502, NO_UPSTREAM)
    site.run(22, 500, TYPE_ERROR, FRAME)

    assert site.statuses == [IncidentStatus.ESCALATED]
    assert (site.suspect.service, site.suspect.kind) == (SHOP, FaultKind.ERRORS)
    assert site.suspect.probability_permille >= SURE_PERMILLE
    assert site.suspect.evidence[0].template == TYPE_ERROR[1]
    assert "starting" not in restart_block_reason(site.windows[0], SHOP, site.now_ms)
    state = Projection(site.harness.state_machine, site.windows[0]).state(site.now_ms)
    assert "starting" not in str(state)
    site.run(35, 500, TYPE_ERROR, FRAME)
    assert site.plans == []


def test_a_service_that_has_answered_with_errors_is_not_shown_as_refusing_or_slow() -> None:
    site = Site()
    window = site.windows[0]
    site.has_health_check = False
    site.restart(SHOP)
    site.run(1, 502)
    window.add(HealthObservation(site.now_ms, SHOP, HealthCheckResult.REFUSED, 1, REFUSED))
    assert with_failed_check("", window, SHOP, site.now_ms)

    site.run(30, 500, TYPE_ERROR)
    assert with_failed_check("", window, SHOP, site.now_ms) == ""

    window.add(HealthObservation(site.now_ms, SHOP, HealthCheckResult.HEALTHY, 1))
    assert "errors" in restart_block_reason(window, SHOP, site.now_ms)


def test_an_error_of_an_earlier_outage_is_not_routine() -> None:
    site = Site()
    site.run(10, 500, TYPE_ERROR)
    site.run(60, 200)
    site.run(10, 500, TYPE_ERROR)

    assert list(new_errors(site.windows[0], site.now_ms)) == [SHOP]


@pytest.mark.parametrize(
    ("earlier", "kind"),
    [
        ((), FaultKind.BAD_DEPLOY),
        (((SHOP, "mail was not sent"),), FaultKind.BAD_DEPLOY),
        ((TYPE_ERROR,), FaultKind.ERRORS),
    ],
)
def test_a_release_between_two_rare_probes_is_blamed_unless_the_errors_came_first(earlier, kind):
    site = Site()
    site.is_probing = False
    site.run(30, 200, *earlier)
    site.restart(SHOP)
    site.releases[SHOP] += (ReleaseChange("2", site.now_ms),)
    site.is_probing = True
    site.run(22, 500, TYPE_ERROR)

    assert (site.suspect.service, site.suspect.kind) == (SHOP, kind)


def test_a_routine_error_explains_no_outage() -> None:
    site = Site(TYPE_ERROR)
    site.run(10, 500, TYPE_ERROR)

    assert new_errors(site.windows[0], site.now_ms) == {}


def test_the_proxy_is_not_blamed_for_reporting_its_upstream() -> None:
    site = Site()
    site.run(10, 502, NO_UPSTREAM)

    assert new_errors(site.windows[0], site.now_ms) == {}


def test_a_stopped_dependency_remains_the_suspect() -> None:
    site = Site()
    site.observed_states[REDIS] = replace(
        site.observed_states[REDIS], alive=False, on_purpose=True, ended_ms=site.now_ms
    )
    site.run(40, 503, NO_REDIS)

    assert site.suspect.service == REDIS


@pytest.mark.parametrize(
    ("restarted", "status", "lines"),
    [
        (SHOP, 502, (NO_UPSTREAM, NO_REDIS)),
        (SHOP, 503, (NO_REDIS,)),
        (SHOP, 500, ((PROXY, "ConnectionError: shop is unavailable"), NO_REDIS)),
        (REDIS, 500, (NO_REDIS, (REDIS, "the database is starting up"))),
    ],
)
def test_a_start_that_logs_errors_before_it_listens_opens_nothing(
    restarted: ServiceName, status: int, lines: tuple[tuple[ServiceName, str], ...]
) -> None:
    site = Site(has_health_check=False)
    site.restart(restarted)
    site.run(18, status, *lines)
    site.run(30, 200)

    assert site.statuses == []


def test_a_deployment_of_a_service_and_its_store_opens_nothing() -> None:
    site = Site(has_health_check=False)
    site.restart(SHOP)
    site.restart(REDIS)
    site.run(18, 500, NO_REDIS)
    site.run(30, 200)

    assert site.statuses == []


def test_an_error_that_takes_seconds_to_reach_the_probe_is_still_new() -> None:
    site = Site()
    site.run(9, 200, NO_REDIS)
    site.run(9, 500, NO_REDIS)

    assert list(new_errors(site.windows[0], site.now_ms)) == [SHOP]
