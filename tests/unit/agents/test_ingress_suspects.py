"""Which workload is suspected when the site of an Ingress is down."""

import pytest
from msgspec.structs import replace

from engine.agents.symptoms.traffic_suspects import traffic_suspects
from engine.core.types import ServiceName
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.fleet.manifest import CallSpec
from engine.observe.telemetry.probe_failures import status_reason
from engine.observe.telemetry.samples import LogObservation
from engine.observe.topology import model
from tests.unit.agents.checked_site import CHECKS, FLEET, PROXY, WEB, WIKI, WORKER, Site

HOST = "shop.example"
PASSED_ON = "request failed: GET <url>: server returned error: HTTP/1.1 500 Internal Server Error"


def chain(*, has_endpoint: bool = True) -> Site:
    """Return a fleet in which an Ingress routes to ``web``, which calls ``worker``, which calls ``wiki``."""
    fleet = replace(
        FLEET, call=(CallSpec(PROXY, WEB), CallSpec(WEB, WORKER), CallSpec(WORKER, WIKI))
    )
    site = Site(checks={**CHECKS, SITE_DOWN.id: SITE_DOWN}, fleet=fleet)
    site.requests_per_s = 0
    route = model.Route("/", model.RouteKind.UPSTREAM, callees=(WEB,), has_endpoint=has_endpoint)
    for window in site.windows:
        window.checks.sites[HOST] = model.Site(HOST, "shop/web", routes=(route,), is_ingress=True)
    return site


def fail(site: Site, status: int) -> None:
    site.probe_failure = status_reason(status)
    site.find(SITE_DOWN, WEB, value=status, site=HOST, object=CheckedObject("site", HOST))


def log(site: Site, seconds: int, lines: dict[ServiceName, str]) -> None:
    for _ in range(seconds // 3):
        for window in site.windows:
            for service, text in lines.items():
                window.add(LogObservation(site.now_ms, service, "error", text, 1))
        site.run(3)


def test_the_end_of_a_chain_is_blamed_for_the_errors_that_its_callers_pass_on() -> None:
    site, lost = chain(), {WIKI: "connection to <address> lost"}
    log(site, 6, lost)
    fail(site, 500)
    log(site, 30, {**lost, WEB: PASSED_ON, WORKER: PASSED_ON})

    assert site.incidents[0].last_diagnosis.hypotheses[0].service == WIKI
    assert WEB not in {it.service for it in site.actions}


@pytest.mark.parametrize(("has_endpoint", "suspects"), [(True, [WEB]), (False, [])])
def test_a_workload_without_a_ready_pod_returns_no_errors(
    *, has_endpoint: bool, suspects: list[ServiceName]
) -> None:
    site = chain(has_endpoint=has_endpoint)
    fail(site, 503)
    site.run(3)

    assert list(traffic_suspects(site.windows[0], site.now_ms)) == suspects
