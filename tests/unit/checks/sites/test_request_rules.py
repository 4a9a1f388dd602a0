"""Which pages may be requested, by the access logs and by the routes."""

import pytest
from msgspec.structs import replace

from engine.observe.checks.sites.browsing import visit_page
from engine.observe.checks.sites.findings import is_minor
from engine.observe.checks.sites.history import ProbeHistory, ProbeResult
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.checks.sites.targets import backend_targets, page_targets
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.visited_pages import VisitedPages
from engine.observe.host.http_messages import ExchangeFault, PageReply
from engine.observe.topology.model import Route, Site
from engine.observe.topology.proxy.model import Address, RouteKind

FRONT = Route("/", RouteKind.UPSTREAM, (Address("127.0.0.1", 1),), ("app",))
SITE = Site("a.test", "proxy", ("a.test",), Address("127.0.0.1", 80), routes=(FRONT,))
VISITS = [Request("GET", "/teams", 200, f"192.0.2.{it}") for it in range(3)]


def common(*logs, own=()):
    pages = VisitedPages(lambda it: it.client)
    for writers, requests in logs:
        pages.add(1, requests, tuple(writers), own)
    return {site: [it.path for it in found] for site, found in pages.common().items()}


@pytest.mark.parametrize(
    "fields",
    [
        {"method": "POST"},
        {"status": 302},
        {"target": "/teams?join=1"},
        {"target": "/hook/9f8e7d6c5b4a"},
        {"target": "/a/../teams"},
        {"client": "192.0.2.1"},
        {"agent": "Googlebot/2.1"},
        {"duration_ms": 9_000},
    ],
)
def test_only_plain_page_views_of_several_visitors_count(fields):
    assert common(("a", VISITS)) == {"a": ["/teams"]}
    assert not common(("a", [replace(it, **fields) for it in VISITS]))


def test_the_fleet_is_no_visitor():
    assert not common(("a", VISITS), own={"192.0.2.1"})


def test_a_line_of_a_shared_log_counts_only_if_one_site_is_left_for_it():
    behind = [replace(it, client="127.0.0.1") for it in VISITS]
    other = ("a", [replace(behind[0], target="/news")])
    assert not common(("ab", VISITS))
    assert not common(("abc", VISITS), other)
    assert common(("ab", VISITS), other) == {"b": ["/teams"]}
    assert common(("abc", VISITS), ("a", behind)) == {"a": ["/teams"]}


@pytest.mark.parametrize(
    ("host", "is_own"),
    [
        ("maps.example.com", False),
        ("192.0.2.9", False),
        ("10.0.0.9", True),
        ("maps.service.consul", True),
        ("maps.shop.svc", True),
    ],
)
def test_a_third_party_gets_no_request_and_no_connection(host, is_own):
    route = Route("/maps/", RouteKind.UPSTREAM, (Address(host, 80),), (f"{host}:80",))
    site, sent = replace(SITE, routes=(FRONT, route)), set()
    pages = page_targets(site, (), ["/maps/"])
    visit_page(
        pages[0], lambda it: sent.add(it.target) or PageReply(302, (("location", "/maps/"),))
    )
    assert len(pages) == len(sent) == len(backend_targets(site)) == 1 + is_own


def test_a_declared_health_check_is_requested_below_its_prefix():
    route = Route("/b/", RouteKind.UPSTREAM, (Address("::1", 2),), upstream_path="/", health_path="/ok")  # fmt: skip
    pages = page_targets(replace(SITE, routes=(FRONT, route)), ())
    assert [it.path for it in pages] == ["/", "/b/ok"]


def test_the_settings_can_give_a_wildcard_site_a_name():
    site = replace(SITE, name="*.a.test", host_names=(), name_patterns=("*.a.test",))
    [page] = page_targets(site, [SiteConfig("demo.a.test", ("/",))])
    assert (page.url, page.why_unchecked) == ("http://demo.a.test/", "")


@pytest.mark.parametrize("fault", [ExchangeFault.CLIENT_CERTIFICATE, ExchangeFault.HTTP2])
def test_a_limit_of_the_probe_is_no_failure(fault):
    result = visit_page(page_targets(SITE, ())[0], lambda _: PageReply(fault=fault))
    assert result.why_unchecked
    assert (result.is_failure, result.is_missing) == (False, False)


@pytest.mark.parametrize(("path", "is_standby"), [("rule 1: /", True), ("/cart/", False)])
def test_only_a_standby_may_stop_without_an_outage(path, is_standby):
    site = replace(SITE, routes=(FRONT, Route(path, RouteKind.UPSTREAM, (Address("::1", 2),))))
    front = page_targets(site, ())[0], ProbeHistory(result=ProbeResult("", is_complete=True))
    stopped = backend_targets(site)[1], ProbeHistory(has_worked=True, is_down=True)
    assert is_minor(stopped, [front, stopped]) is is_standby
