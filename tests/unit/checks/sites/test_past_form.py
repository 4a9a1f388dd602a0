"""A closed incident does not turn a warning about a site into an outage."""

from engine.observe.checks.sites.findings import site_warnings
from engine.observe.checks.sites.history import ProbeHistory, ProbeResult
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.topology.model import Site
from engine.observe.topology.proxy.model import Address
from engine.outputs.summary.findings import as_past, reported_finding


def test_a_site_that_may_be_broken_was_not_down():
    site = Site(name="shop.test", proxy="nginx", address=Address("127.0.0.1", 80))
    history = ProbeHistory(result=ProbeResult("an empty page", status=200, is_unusable=True))
    [finding] = site_warnings([(PageTarget(site, "/", None), history)], once=True)
    assert as_past(reported_finding(finding, "")).summary == finding.summary
