"""A round of walks that is incomplete does not show that two sites have different causes."""

import pytest

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.model import CheckedObject, CheckReport
from engine.observe.checks.sites.catalogue import DENIED_PATH
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.walk.model import Cause, Step, StepResult, Walk
from engine.server.walks import walk_collector
from engine.server.walks.walk_collector import MachineState, WalkCollector

SHOP, WIKI = SITES = ("shop.test", "wiki.test")
SHARED = Cause(True, CheckedObject("path", "/run/db"), "", services=("db",), check=DENIED_PATH.id)


def walked(site, cause=SHARED):
    return Walk(site, Availability.DOWN, "", (Step("request", StepResult.FAILED, ""),), cause)


@pytest.fixture
def sites_after(monkeypatch):
    """Return a function that runs one round with the given walks, and returns the cause's sites."""
    down = tuple(SiteHealth(it, Availability.DOWN, has_worked=True) for it in SITES)
    collector = WalkCollector(lambda: MachineState(CheckReport(at_ms=1, sites=down), (), ()), ())
    collector.prepare()
    times_ms = iter(range(100_000, 1_000_000, 100_000))

    def run(*walks):
        monkeypatch.setattr(walk_collector, "run_walks", lambda *_, **__: walks)
        result = collector.collect(CheckContext(now_ms=next(times_ms)))
        [finding] = result.findings
        assert {it.cause_sites for it in result.chains} <= {finding.cause_sites, ()}
        return finding.cause_sites

    return run


def test_a_cause_is_limited_to_no_sites_if_one_that_is_down_was_not_walked(sites_after):
    skipped = Walk(WIKI, Availability.UNKNOWN, f"{WIKI} was not walked: the walks took 10 s")

    assert sites_after(walked(SHOP), skipped) == ()
    assert sites_after(walked(SHOP), walked(WIKI, None)) == (SHOP,)


def test_a_kept_cause_gains_a_site_that_has_just_met_it(sites_after):
    sites_after(walked(SHOP), walked(WIKI))
    later = sites_after(walked(SHOP), walked(WIKI, None), walked("blog.test"))
    assert set(later) == {*SITES, "blog.test"}


def test_a_site_keeps_a_shared_cause_that_one_of_its_walks_has_missed(sites_after):
    assert sites_after(walked(SHOP), walked(WIKI)) == SITES
    assert sites_after(walked(SHOP), walked(WIKI, None)) == SITES
    assert sites_after(walked(SHOP), walked(WIKI, None)) == (SHOP,)
