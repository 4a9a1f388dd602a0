"""A new site does not learn the page with which the default site answers until the proxy has loaded it."""

import pytest
from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, ServiceFiles, ServiceTarget
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.topology.model import SystemMap
from tests.unit.checks.sites.test_page_shapes import NOTICE
from tests.unit.checks.sites.test_real_verdicts import reply, server  # noqa: F401


@pytest.mark.parametrize(
    ("added_s", "waited_s", "unloaded", "state"),
    [(60, 0, (), "up"), (60, 300, ("new.conf",), "up"), (60, 300, (), "down"), (5, 0, (), "down")],
)
def test_only_a_page_of_a_loaded_site_becomes_the_usual_one(
    server,  # noqa: F811
    added_s,
    waited_s,
    unloaded,
    state,
):
    server.start().until("up")
    probes, now_ms = SiteCollector(probe_timeout_s=60), server.now_ms
    context = CheckContext(
        now_ms=now_ms - added_s * 1_000,
        services=(ServiceTarget(name="nginx", pids=(server.nginx.pid,)),),
        files_of=lambda _: ServiceFiles(unloaded=unloaded),
        system_map=SystemMap(hosts=server.map.hosts),
    )
    probes.collect(context)

    def probe(after_s):
        later = replace(context, now_ms=now_ms + after_s * 1_000, system_map=server.map)
        probes.collect(later)
        while probes._running:
            probes.collect(later)
        return probes.collect(later).sites[0].state

    probe(0)
    probe(waited_s)
    server.app.pages["/"] = reply(body=NOTICE)
    probe(waited_s + 31)
    assert probe(waited_s + 40) == state
