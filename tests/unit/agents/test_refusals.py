"""Which outages of a site look intended."""

import pytest

from engine.agents.planning.fixes.refusals import turns_clients_away
from engine.observe.changes.verdicts.blame import BlameStatus, Judgement, Suspicion
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.topology.model import Route, Site
from engine.observe.topology.proxy.model import RouteKind
from tests.unit.agents.checked_site import PROXY
from tests.unit.agents.deployed_site import DeployedSite


@pytest.mark.parametrize(
    ("status", "kind", "is_intended"),
    [
        (503, RouteKind.RESPONSE, True),
        (503, RouteKind.UPSTREAM, False),
        (403, RouteKind.UPSTREAM, True),
    ],
)
def test_only_a_refusal_or_a_fixed_answer_looks_intended(status, kind, is_intended):
    fleet = DeployedSite()
    fleet.find(SITE_DOWN, PROXY, site="wiki.test", value=status)
    fleet.run(4)
    window = fleet.windows[0]
    window.checks.sites["wiki.test"] = Site("wiki.test", PROXY, routes=(Route("/", kind),))
    edit = Suspicion(PROXY, (), (), fleet.now_ms, BlameStatus.BLAMED, Judgement())
    assert turns_clients_away(edit, window, fleet.now_ms) == is_intended
