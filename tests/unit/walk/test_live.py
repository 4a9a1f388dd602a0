"""The walk in a running instance: when it runs, what it reports, and what people see."""

import pytest
from msgspec.structs import replace

from engine.core.installation import COMMAND
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult
from engine.observe.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.observe.checks.tracking import ReportBuilder
from engine.observe.telemetry.check_results import CheckResults
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.walk.model import WalkedService
from engine.outputs.summary.findings import reported_finding
from engine.server.walks.walk_collector import MachineState, WalkCollector
from tests.unit.agents.checked_site import FLEET
from tests.unit.walk import test_walks
from tests.unit.walk.test_walks import machine  # noqa: F401 - A fixture.

pytestmark = test_walks.pytestmark
SITE_DOWN = CheckFinding(
    check="site.down",
    severity=FindingSeverity.CRITICAL,
    object=CheckedObject("site", "a.test"),
    summary="a.test is down.",
    site="a.test",
)


class Probes(Collector):
    name, checks = "sites", ("site.down",)

    def collect(self, context):
        return CollectorResult((SITE_DOWN,))


class Monitored:
    """The machine of the other tests, with the collector of its walks."""

    def __init__(self, host):
        self.host, self.now_ms = host, 1_000_000
        self.health = SiteHealth("a.test", Availability.UP, "HTTP 200", has_worked=True)
        self.collector = WalkCollector(self.state, ())

    def state(self):
        route = Route("/", RouteKind.UPSTREAM, (self.host.upstream,), ("app",))
        address = Address(*self.host.proxy.server_address)
        site = Site("a.test", "proxy", ("a.test",), address, routes=(route,))
        report = CheckReport(
            at_ms=self.now_ms, system_map=SystemMap(sites=(site,)), sites=(self.health,)
        )
        services = [WalkedService(name=it, pids=(self.host.pid,)) for it in ("proxy", "app")]
        return MachineState(report, services, ())

    def run(self, after_ms=0):
        self.now_ms += after_ms
        self.collector.prepare()
        return self.collector.collect(CheckContext(now_ms=self.now_ms))

    def close_directory(self):
        self.host.status = 502
        (self.host.directory / "run").chmod(0o700)
        self.health = replace(self.health, state=Availability.DOWN, detail="HTTP 502")

    @property
    def requests(self):
        return len(self.host.log.read_text().splitlines()) - 1


@pytest.fixture
def live(machine):  # noqa: F811
    return Monitored(machine)


def test_nothing_is_walked_while_nothing_fails_or_for_a_site_that_never_worked(live):
    assert live.run() == CollectorResult(walked_ms=0)
    live.close_directory()
    live.health = replace(live.health, has_worked=False)
    assert (live.run(60_000), live.requests) == (CollectorResult(walked_ms=0), 0)


def test_a_confirmed_cause_is_a_finding_until_the_site_is_back(live):
    live.close_directory()
    [found] = live.run().findings
    assert (found.check, found.object.name) == ("walk.permission", f"{live.host.directory}/run")
    assert (found.service, found.affected) == ("proxy", ("app",))
    assert found.next_command == f"{COMMAND} inspect a.test"
    assert (live.run(500).findings, live.requests) == ((found,), 1)
    live.health = replace(live.health, state=Availability.UP, detail="HTTP 200")
    assert live.run(500).findings == ()


def test_the_chain_reaches_people_with_the_finding_about_its_site(live):
    live.close_directory()
    builder, probes = ReportBuilder(str, lambda _: False), Probes()
    for collector, result in ((probes, probes.collect(None)), (live.collector, live.run())):
        builder.add(collector)
        builder.record(collector, result, live.now_ms)
    report = builder.report(live.now_ms)
    shown = [reported_finding(it, "") for it in report.findings if it.check == "site.down"]
    (hops,) = [it.chain for it in shown]
    assert f"✗ proxy → {live.host.upstream.path}: permission denied" in hops
    assert [it.split(" ")[0] for it in hops[-2:]] == ["Cause", "Next:"]
    assert shown[0].walk.hops == hops[:-2]


def test_an_agent_knows_by_its_own_clock_whether_a_walk_has_ended():
    results = CheckResults()
    results.add(CheckReport(at_ms=9_000, walked_ms=7_000), 500_000, FLEET)
    results.add(CheckReport(at_ms=9_000, node="old-release"), 500_000, FLEET)
    assert results.awaiting_walk(497_000, 500_000) == set()
    assert results.awaiting_walk(499_000, 500_000) == {""}


def test_a_site_whose_probe_passes_is_degraded_while_a_walk_finds_it_broken():
    sites = tuple(SiteHealth(it, Availability.UP, "HTTP 200") for it in ("a.test", "b.test"))
    denied = replace(SITE_DOWN, check="walk.permission", site="", cause_sites=("a.test",))
    builder = ReportBuilder(str, lambda _: False)
    builder.add(Probes())
    builder.record(Probes(), CollectorResult((denied,), sites=sites), 1)
    assert [it.is_degraded for it in builder.report(2).sites] == [True, False]
