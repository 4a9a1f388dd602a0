"""Maps the discovered services once, with the collectors that later keep the map current."""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.mapping.collectors import MapCollector
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.host import clock
from engine.observe.platforms.discovered import CallEvidence, DiscoveredCall
from engine.observe.topology.builder import is_external
from engine.observe.topology.health import SiteHealth
from engine.observe.topology.model import Connection, Provenance, SystemMap

SAMPLE_CONNECTIONS_S, SAMPLE_EVERY_S = 2.0, 0.05
"""A call lasts only milliseconds, but it recurs."""
PROBE_TIMEOUT_S = 5.0


def map_once(
    services: tuple[ServiceTarget, ...],
    known: Sequence[Connection],
    settings: Sequence[SiteConfig] = (),
) -> tuple[SystemMap, tuple[SiteHealth, ...]]:
    """Return the map of ``services`` and the health of its sites. This call blocks."""
    until_s, mapper = clock.monotonic_s() + SAMPLE_CONNECTIONS_S, MapCollector(known)
    context = CheckContext(now_ms=clock.time_ns() // 1_000_000, services=services, once=True)
    context = replace(context, system_map=mapper.collect(context).system_map)
    probes = SiteCollector(settings, sample=mapper.sample, probe_timeout_s=PROBE_TIMEOUT_S)
    sites = probes.collect(context).sites
    while clock.monotonic_s() < until_s and any(it.pids for it in services):
        mapper.sample(services)
        clock.sleep(SAMPLE_EVERY_S)
    return mapper.collect(context).system_map or SystemMap(), sites


def with_mapped_calls(
    calls: Iterable[DiscoveredCall], system_map: SystemMap
) -> tuple[DiscoveredCall, ...]:
    """Return the calls between services on the map, and the guessed ones that do not contradict it."""
    found = {
        (it.caller, it.callee): CallEvidence.SOCKETS
        if Provenance.OBSERVED in it.known_by
        else CallEvidence.ENVIRONMENT
        for it in system_map.connections
        if not is_external(it.callee)
    }
    rest = (
        it
        for it in calls
        if found.keys().isdisjoint({(it.caller, it.callee), (it.callee, it.caller)})
    )
    return (*(DiscoveredCall(*pair, how) for pair, how in found.items()), *rest)
