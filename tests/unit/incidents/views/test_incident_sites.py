"""The first notification of a site's incident starts with the site's host name."""

import pytest

from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    Anomaly,
    IncidentOpened,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.incidents.views.situation import troubles
from tests.cluster_harness import AGENTS
from tests.unit.agents.checked_site import DB, PROXY, WEB, WIKI, Site
from tests.unit.agents.test_site_outages import fail, server

__all__ = ["server"]


def first_title(site: Site, *failing: ServiceName) -> str:
    """Open an incident that the agents have neither diagnosed nor cited findings for."""
    for observation in site._observe():
        site.windows[0].add(observation)
    anomalies = tuple(Anomaly(SignalId(it, SignalKind.ERRORS), 900, 0, 1, 999) for it in failing)
    key = site.council.next_key(failing[0])
    for agent in AGENTS:
        site.harness.say(agent, IncidentOpened(key, anomalies))
    assert site.council.incidents[key].status is IncidentStatus.OPEN
    found, _ = troubles(site.council, site.windows[0], {}, now_ms=site.now_ms)
    return next(it.title for it in found if it.key == key)


@pytest.mark.parametrize("failing", [(DB,), (PROXY,), (PROXY, WEB)])
def test_a_site_that_is_down_is_named_before_the_agents_cite_it(
    server: Site, failing: tuple[ServiceName, ...]
) -> None:
    server.now_ms += 1_000
    fail(server, "shop.test", 502)

    assert first_title(server, *failing).startswith("shop.test: ")


def test_errors_of_the_proxy_do_not_hide_the_only_site_of_a_backend(server: Site) -> None:
    assert first_title(server, PROXY, WIKI).startswith("wiki.test: ")


def test_the_outage_of_an_unrelated_site_is_not_named(server: Site) -> None:
    server.now_ms += 1_000
    fail(server, "wiki.test", 502)

    assert "wiki.test" not in first_title(server, DB)


def test_the_site_of_another_incident_is_not_named(server: Site) -> None:
    fail(server, "wiki.test", 500)
    server.run(20)
    server.now_ms += 1_000
    fail(server, "shop.test", 502)

    assert first_title(server, PROXY).startswith("shop.test: ")
