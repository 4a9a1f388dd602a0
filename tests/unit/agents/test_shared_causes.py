"""Symptoms that a dependency causes in its callers: failed health checks and error logs."""

import pytest
from msgspec.structs import replace

from engine.agents.symptoms.old_logs import logs_a_fault
from engine.agents.symptoms.orchestrator_findings import current_findings
from engine.consensus.state_machine import IncidentStatus
from engine.core.lifecycle import OrchestratorPhase
from engine.integrations.docker.replicas import findings
from engine.integrations.docker.state import DockerContainer
from engine.observe.fleet.findings import OrchestratorFindingKind
from engine.observe.fleet.manifest import FleetStatus
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.telemetry.samples import LogObservation
from tests.unit.agents.test_errors_behind_proxy import BEGAN_MS, PROXY, REDIS, SHOP, Site
from tests.unit.agents.test_work_in_progress import of_docker, unhealthy
from tests.unit.remediation.orchestrators.test_docker_replicas import iso, running

A, B = (running(it, BEGAN_MS - 60_000) for it in "ab")


class DockerSite(Site):
    """A site whose status includes Docker's findings."""

    def _status(self) -> FleetStatus:
        services = super()._status().services
        return FleetStatus(
            tuple(replace(it, findings=self.observed_states[it.name].findings) for it in services)
        )


def failing(name: str, now_ms: int) -> DockerContainer:
    """Return a container that has failed too few checks to be marked unhealthy."""
    log = [{"Start": iso(now_ms), "ExitCode": 1}]
    return running(name, BEGAN_MS - 60_000, Health={"Status": "healthy", "Log": log})


def with_replicas(service: str = SHOP) -> Site:
    site = DockerSite(has_health_check=False)
    site.observed_states[service] = of_docker([A, B])
    site.run(130, 200)
    return site


def statuses(site: Site) -> list[IncidentStatus]:
    return [it.status for it in site.harness.state_machine.incidents.values()]


@pytest.mark.parametrize("is_marked", [True, False])
def test_replicas_that_fail_together_are_escalated_not_restarted(is_marked: bool) -> None:
    site = with_replicas()
    second = (unhealthy if is_marked else failing)("b", site.now_ms - 9_000)
    site.observed_states[SHOP] = of_docker([unhealthy("a", site.now_ms), second], passed="ab")
    site.run(45, 504)

    assert (statuses(site), site.plans) == ([IncidentStatus.ESCALATED], [])
    diagnosis = site.harness.state_machine.open_incidents[0].last_diagnosis
    assert diagnosis is not None
    assert "all other replicas" in diagnosis.hypotheses[0].evidence[0].template


def test_replicas_without_dependencies_share_no_cause() -> None:
    site = with_replicas(REDIS)
    site.observed_states[REDIS] = of_docker(
        [unhealthy(it, site.now_ms) for it in "ab"], passed="ab"
    )
    site.run(1, 200)

    found = current_findings(site.windows[0], REDIS, site.now_ms)
    assert {it.kind for it in found} == {OrchestratorFindingKind.UNHEALTHY}


def test_a_halted_replica_is_not_part_of_a_shared_failure() -> None:
    found = findings([unhealthy(it, BEGAN_MS) for it in "ab"], {}, {"b": BEGAN_MS}, "ab")

    assert [it.kind for it in found] == [
        OrchestratorFindingKind.UNHEALTHY,
        OrchestratorFindingKind.HALTED,
    ]


def after_an_outage() -> Site:
    """Return a site where Docker marked a replica unhealthy just as users were served again."""
    site = with_replicas()
    began_ms = site.now_ms
    site.run(44, 504)
    site.run(3, 200)
    site.observed_states[SHOP] = of_docker([unhealthy("a", began_ms), B], passed="ab")
    site.run(28, 200)
    return site


def test_a_stale_unhealthy_mark_leads_to_no_restart() -> None:
    site = after_an_outage()

    assert (len(statuses(site)), site.plans) == (1, [])
    assert not site.harness.state_machine.open_incidents


def test_a_replica_that_stays_unhealthy_after_an_outage_is_restarted() -> None:
    site = after_an_outage()
    site.run(20, 200)

    assert site.plans[0].plan.hypothesis.service == SHOP


@pytest.mark.parametrize("goes_on", [False, True])
def test_lines_from_before_a_dependency_came_back_are_no_fault(goes_on: bool) -> None:
    site = with_replicas()
    window = site.windows[0]

    def log(seconds: int, status: int) -> None:
        for _ in range(seconds):
            site.run(1, status)
            window.add(LogObservation(site.now_ms, PROXY, "critical", "backend has no server", 1))

    site.observed_states[SHOP] = replace(
        site.observed_states[SHOP], alive=False, exit="code 1", phase=OrchestratorPhase.RETRYING
    )
    log(40, 503)
    site.observed_states[SHOP] = ObservedState(True, "again", 9, site.now_ms, restarts=1)
    log(2, 503)
    if goes_on:
        log(18, 200)
    else:
        site.run(18, 200)

    assert logs_a_fault(window, PROXY, 0, site.now_ms) is goes_on
