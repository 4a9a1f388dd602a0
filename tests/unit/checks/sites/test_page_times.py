"""A probed page that becomes slow, on a site whose visitors' requests are not timed."""

from engine.observe.checks.sites.history import ProbeHistory, ProbeResult
from engine.observe.checks.sites.targets import page_targets
from engine.observe.checks.sites.visitors import slow_page
from engine.observe.topology.model import Route, Site
from engine.observe.topology.proxy.model import Address, RouteKind

ROUTE = Route("/", RouteKind.UPSTREAM, (Address(path="/run/app.sock"),), ("app",))
SITE = Site("shop.test", "nginx", ("shop.test",), Address("127.0.0.1", 80), routes=(ROUTE,))


def finding_after(latencies_ms, history=None):
    history = history or ProbeHistory()
    for latency_ms in latencies_ms:
        now_ms = history.probed_ms + history.interval_ms(history.probed_ms)
        result = ProbeResult("HTTP 200", is_complete=True, status=200, latency_ms=latency_ms)
        history.add(result, now_ms, is_certain=False, is_proof=True)
    return slow_page(SITE, [(page_targets(SITE, ())[0], history)])


def test_a_page_that_stays_slow_is_reported_until_it_is_fast_or_accepted():
    history = ProbeHistory()
    finding = finding_after([80] * 5 + [4_000] * 7, history)
    assert (finding.service, finding.site, finding.object.name) == ("app", "shop.test", "GET /")
    assert finding_after([90], history) is None
    assert finding_after([4_000] * 7, history) is not None
    history.accept()
    assert finding_after([4_000] * 20, history) is None


def test_a_cold_cache_is_not_reported():
    assert finding_after([80] * 5 + [4_000, 90] * 10 + [4_000]) is None


def test_a_page_that_was_always_slow_is_not_reported():
    assert finding_after([3_000] * 30) is None
