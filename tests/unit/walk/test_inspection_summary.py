"""The last lines of an inspection agree with its walks, and name what got no request."""

from msgspec.structs import replace

from engine.observe.checks.model import CheckReport
from engine.observe.checks.printing import overall_status, report_lines
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.topology.model import Listener, Route, Service, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.walk.model import Walk
from engine.server.inspection import _unrequested, _with_verdicts


def test_a_site_that_a_walk_has_found_down_is_not_listed_as_undecided():
    sites = [SiteHealth(it, detail="HTTP 403") for it in ("a.test", "b.test")]
    walks = [Walk("a.test", Availability.DOWN, "a.test is down (HTTP 403)")]
    report = CheckReport(at_ms=1, sites=_with_verdicts(sites, walks))
    assert "Neither up nor down: b.test (HTTP 403)." in report_lines(report, verbose=False)


def test_an_application_that_got_no_request_is_listed_as_not_checked():
    ports = {"proxy": 80, "shop": 8001, "api": 40_000, "mail": 25, "direct": 5000}
    services = [Service(it, listeners=(Listener(Address(port=at)),)) for it, at in ports.items()]
    site = Site("a.test", "proxy", routes=(Route("/", RouteKind.UPSTREAM, (), ("shop",)),))
    system_map = SystemMap(sites=(site,), services=(*services, Service("worker")))
    report = CheckReport(at_ms=1, system_map=system_map)
    report = replace(report, collectors=tuple(_unrequested(report, {"direct"}, "")))
    assert next(report_lines(report, verbose=False)).startswith("Not checked: responses of api (")
    assert overall_status(report) == 0
