"""The main probe waits for the first map only where one is due, and not for long."""

import pytest

from engine.config.loader import EngineSettings
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.observe.checks.model import CheckReport
from engine.observe.checks.settings import ChecksConfig
from engine.observe.telemetry.samples import ChecksObservation
from engine.observe.topology.model import Site, SystemMap
from engine.server.telemetry.live_telemetry import FIRST_MAP_WAIT_S, LiveTelemetrySources

CLOCK, MAPPED = SystemClock(), ChecksConfig(host=False)


def sources_with(checks, directory):
    settings = EngineSettings("fleet.toml", checks=checks)
    return LiveTelemetrySources(settings, DataPaths(directory), 0, "agent", id, CLOCK)


def test_the_sites_are_unknown_until_the_map_arrives_or_is_overdue(tmp_path):
    sources, site = sources_with(MAPPED, tmp_path), Site("a.test", "proxy")
    assert sources._known_sites(CLOCK.monotonic_ns()) is None
    assert sources._known_sites(CLOCK.monotonic_ns() - int(1e9 * FIRST_MAP_WAIT_S)) == []
    report = CheckReport(at_ms=1, system_map=SystemMap(sites=(site,)))
    sources._see_checks(ChecksObservation(1, report))
    assert sources._known_sites(CLOCK.monotonic_ns()) == [site]


@pytest.mark.parametrize("checks", [ChecksConfig(map=False), ChecksConfig(enabled=False)])
def test_nothing_is_awaited_without_a_map(checks, tmp_path):
    assert sources_with(checks, tmp_path)._known_sites(CLOCK.monotonic_ns()) == []
