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
from engine.outputs.summary.builder import SummaryContext, build_summary
from engine.outputs.summary.formatting import describe_losses, headline
from engine.outputs.summary.model import UserImpact
from engine.reports.incidents.views.situation import open_problems
from engine.reports.incidents.views.trends import impact_service
from engine.stream.state import TrendRow
from tests.cluster_harness import AGENTS
from tests.unit.agents.checked_site import DB, PROXY, WEB, WIKI, Site
from tests.unit.agents.test_site_outages import fail, server

__all__ = ["server"]


def first_title(site: Site, *failing: ServiceName) -> str:
    """Open an incident that the agents have neither diagnosed nor cited findings for."""
    for observation in site._observe():
        site.windows[0].add(observation)
    anomalies = tuple(Anomaly(SignalId(it, SignalKind.ERRORS), 900, 0, 1, 999) for it in failing)
    key = site.state_machine.next_key(failing[0])
    for agent in AGENTS:
        site.harness.submit(agent, IncidentOpened(key, anomalies))
    assert site.state_machine.incidents[key].status is IncidentStatus.OPEN
    found, _ = open_problems(site.state_machine, site.windows[0], {}, now_ms=site.now_ms)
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


@pytest.mark.parametrize(("probed_s", "shown_s"), [(10, 50), (45, 45)])
def test_a_probe_that_missed_most_of_an_outage_does_not_give_its_duration(
    server: Site, probed_s: int, shown_s: int
) -> None:
    fail(server, "wiki.test", 500)
    server.run(20)
    began_ms, ended_ms = server.now_ms - 50_000, server.now_ms
    probed = UserImpact("user", 990, lasted_ms=1_000 * probed_s, is_probe_only=True)
    seen = SummaryContext(
        since_ms=began_ms,
        ended_ms=ended_ms,
        user_impact=probed,
        site_outages=((began_ms, ended_ms),),
    )

    summary = build_summary(server.incidents[0], server.state_machine, seen)

    assert f"for {shown_s} s" in describe_losses(summary)
    assert probed_s == shown_s or "probes" not in headline(summary)


@pytest.mark.parametrize(
    ("status", "subject", "charted"), [(500, "", ""), (200, "user", ""), (500, "user", PROXY)]
)
def test_a_probe_that_does_not_see_the_outage_is_not_its_impact_chart(
    server: Site, status: int, subject: str, charted: str
) -> None:
    fail(server, "wiki.test", status)
    server.run(60, step_s=3)
    seen = SummaryContext(user_impact=UserImpact(subject))
    summary = build_summary(server.incidents[0], server.state_machine, seen)
    trend = TrendRow(PROXY, server.now_ms, 10_000, (0,), (0,), (5,), is_probe=True)

    assert impact_service(summary, server.state_machine.manifest, {PROXY: trend}) == charted
