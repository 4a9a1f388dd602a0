"""A maintenance page changes the map, and must not give its site's outage a second incident."""

import pytest
from msgspec.structs import replace

from engine.observe.topology import model
from tests.unit.agents.checked_site import ERRORS, PROXY, WEB
from tests.unit.agents.test_site_outages import fail, server  # noqa: F401


@pytest.mark.parametrize("first", ["probe", "access log"])
def test_a_new_map_does_not_open_a_second_incident(server, first):  # noqa: F811
    server.is_probing, server.failure_status = False, 503
    if first == "probe":
        fail(server, "shop.test", 503)
    else:
        server.failing_per_s = 5
        server.find(ERRORS, WEB, site="shop.test")
    server.run(21, step_s=3)
    for window in server.windows:
        window.checks.sites["shop.test"] = model.Site("shop.test", PROXY)
    if first == "access log":
        fail(server, "shop.test", 503)
    server.findings["shop.test"] = replace(server.findings["shop.test"], service=PROXY)
    server.run(45, step_s=3)

    assert [it.status.is_closed for it in server.incidents] == [False]
