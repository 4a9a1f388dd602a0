"""Verdicts on containers behind a shared proxy that has no access log."""

import pytest
from msgspec.structs import replace

from engine.core.lifecycle import ContainerHealth
from engine.core.types import ChangeKind, ChangeVerdict, RevertChange
from engine.integrations.docker.state import Config, HealthCheckTiming, state_from_docker
from engine.observe.checks.model import CheckedObject, FindingSeverity
from engine.observe.checks.sites.catalogue import SITE_DOWN, WRONG_ADDRESS
from engine.observe.checks.traffic_readings import ServiceSockets
from engine.observe.fleet.manifest import CallSpec
from engine.observe.telemetry.probe_failures import status_reason
from engine.observe.topology import model
from engine.observe.topology.proxy.model import RouteKind
from tests.unit.agents.checked_site import DB, FLEET, OVERLOAD, PROXY, REDIS, WEB, WIKI, WORKER
from tests.unit.agents.deployed_site import DeployedSite
from tests.unit.remediation.orchestrators.test_docker_replicas import running

PROJECTS = {PROXY: "proxy", WEB: "shop", WORKER: "shop", DB: "shop", WIKI: "wiki", REDIS: "wiki"}
CALLS = ((PROXY, WEB), (PROXY, WIKI), (WEB, DB), (WIKI, REDIS))
HOST = replace(FLEET, call=tuple(CallSpec(*it) for it in CALLS))
MISSING = 'exec: "curl": executable file not found in $PATH'


class DockerHost(DeployedSite):
    """Two projects with one site each. The agents' own probe requests the site of ``probed``."""

    def __init__(self, probed=WIKI, projects=PROJECTS):
        self.probed, self.projects = probed, projects
        super().__init__(per_s=0, fleet=HOST)
        for window in self.windows:
            window.checks.sites = {
                it: model.Site(
                    it, PROXY, routes=(model.Route("/", RouteKind.UPSTREAM, callees=(it,)),)
                )
                for it in (WEB, WIKI)
            }

    def up(self, health, status, kind=ChangeKind.RELEASE):
        change = self.deploy(kind=kind)
        self.report_health(health)
        self.answer(status)
        return change

    def report_health(self, status, output=""):
        health = {"Status": status, "Log": [{"ExitCode": 1, "Output": output}]}
        it = state_from_docker([running("a", 1_000, Health=health)], {})
        self.processes[WEB] = replace(
            self.processes[WEB], health=it.health, phase=it.phase, may_take_ms=it.may_take_ms
        )

    def answer(self, status, site=WEB):
        earlier = self.findings.pop(site, None)
        if site == self.probed:
            self.probe_failure = "" if status == 200 else status_reason(status)
        if status != 200:
            self.find(SITE_DOWN, site, object=CheckedObject("site", site), site=site, value=status)
            new = self.findings.pop(SITE_DOWN.id)
            self.findings[site] = replace(earlier or new, value=status)

    def overload(self):
        self.find(OVERLOAD, severity=FindingSeverity.WARNING, since_ms=self.now_ms - 600_000)

    def listen(self):
        self.sockets = (ServiceSockets(service=WEB, listens=True),)

    def undone(self):
        return {it.change for it in self.actions if isinstance(it, RevertChange)}

    def _report(self):
        report = super()._report()
        states = (replace(it, group=self.projects[it.service]) for it in report.states)
        return replace(report, states=tuple(states))


@pytest.mark.parametrize("probed", [WEB, WIKI])
@pytest.mark.parametrize(
    ("healths", "status", "is_overloaded"),
    [
        (("starting", "starting", "healthy"), 404, False),
        (("starting", "unhealthy", "healthy"), 404, True),
        (("", "", ""), 502, True),
    ],
)
def test_a_slow_start_is_neither_blamed_nor_reported(healths, status, is_overloaded, probed):
    host = DockerHost(probed)
    if is_overloaded:
        host.overload()
    change = host.up(healths[0], status)
    host.run(30, step_s=2)
    host.report_health(healths[1])
    host.run(110, step_s=2)
    host.report_health(healths[2])
    host.listen()
    host.run(6)
    assert host.agreed(change).verdict is None
    host.answer(200)
    host.run(40, step_s=2)

    assert not host.incidents
    assert host.agreed(change).verdict is not ChangeVerdict.UNHEALTHY


@pytest.mark.parametrize("probed", [WEB, WIKI])
@pytest.mark.parametrize(
    ("health", "output", "status"),
    [
        ("unhealthy", "", 404),
        ("unhealthy", MISSING, 404),
        *(("healthy", "", it) for it in (404, 502, 504)),
    ],
)
def test_a_site_that_stays_down_after_the_start_is_blamed(health, output, status, probed):
    host = DockerHost(probed)
    if output:
        host.overload()
    change = host.up("starting", status)
    host.run(30, step_s=2)
    host.report_health(health, output)
    host.listen()
    host.run_until(host.undone, 50)

    assert host.undone() == {change.id}


@pytest.mark.parametrize("status", [404, 502, 504])
def test_a_wrong_definition_of_a_listening_container_is_blamed_despite_overload(status):
    host = DockerHost()
    host.overload()
    change = host.up("", status, ChangeKind.UNIT)
    host.listen()
    host.run_until(host.undone, 50)

    assert host.undone() == {change.id}


def test_a_crash_ends_the_time_allowed_for_a_start():
    host = DockerHost()
    host.overload()
    change = host.up("starting", 404)
    host.run(6)
    host.report_health("")
    host.crash(WEB)
    host.run_until(host.undone, 30)

    assert host.undone() == {change.id}


def test_a_start_does_not_hide_the_outage_of_another_site():
    host = DockerHost()
    host.up("starting", 404)
    host.run(10)
    host.answer(502, WIKI)
    host.run_until(lambda: host.incidents, 10)

    assert WIKI in {it.signal.service for it in host.incidents[0].anomalies}


@pytest.mark.parametrize("project", ["shop", "shared"])
def test_a_database_is_a_rival_only_if_it_changed_in_another_project(project):
    host = DockerHost(projects=PROJECTS | {DB: project})
    host.deploy(service=DB, kind=ChangeKind.ENVIRONMENT)
    change = host.up("", 500, ChangeKind.ENVIRONMENT)
    host.run(60, step_s=2)

    assert host.undone() == ({change.id} if project == "shop" else set())


@pytest.mark.parametrize(("dead", "verdict"), [(REDIS, "unhealthy"), (DB, "inconclusive")])
def test_a_dead_service_of_another_project_excuses_only_its_callers(dead, verdict):
    host = DockerHost(projects=PROJECTS | {DB: "shared"})
    change = host.up("", 500)
    host.crash(dead)
    host.run(40, step_s=2)

    assert host.agreed(change).verdict == verdict


def test_the_failing_probe_of_another_project_does_not_count_against_a_change():
    host = DockerHost()
    change = host.up("healthy", 200)
    host.crash(REDIS)
    host.answer(500, WIKI)
    host.run(80, step_s=2)

    assert host.agreed(change).verdict is not ChangeVerdict.UNHEALTHY


@pytest.mark.parametrize(("period_s", "allowed_s"), [(0, 120), (200, 280), (9_000, 600)])
def test_the_health_check_sets_the_time_allowed_for_a_start(period_s, allowed_s):
    timing = HealthCheckTiming(start_period=period_s * 10**9, interval=10**10, retries=2)
    container = running("a", 1_000, Health={"Status": "starting"})
    state = state_from_docker([replace(container, config=Config(healthcheck=timing))], {})

    assert (state.health, state.may_take_ms) == (ContainerHealth.STARTING, allowed_s * 1_000)


def test_an_earlier_outage_of_another_project_does_not_excuse_a_failing_probe():
    host = DockerHost(WEB)
    host.answer(502, WIKI)
    host.run(20, step_s=2)
    change = host.up("healthy", 200)
    host.listen()
    host.probe_failure = status_reason(500)
    host.run_until(host.undone, 160)

    assert host.undone() == {change.id}


@pytest.mark.parametrize("probed", [WEB, WIKI])
@pytest.mark.parametrize("is_redeployed", [False, True])
def test_a_long_outage_during_starts_is_reported_without_an_action(is_redeployed, probed):
    host = DockerHost(probed)
    host.overload()
    host.up("starting" if is_redeployed else "unhealthy", 404)
    host.run(100, step_s=2)
    if is_redeployed:
        host.up("starting", 404)
    host.run(134, step_s=2)

    assert host.incidents
    assert not host.actions


def test_a_wrong_port_is_reported_soon_after_the_start_but_not_during_it():
    host = DockerHost()
    host.up("starting", 502, ChangeKind.UNIT)
    host.find(WRONG_ADDRESS, WEB, cause_sites=(WEB,))
    host.run(60, step_s=2)
    assert not host.incidents
    host.report_health("healthy")
    host.listen()
    host.run(22)

    assert host.incidents
