"""Derives a machine's announcement from its map, and the fleet's missing calls from all of them. No I/O."""

from collections.abc import Collection, Iterable, Iterator

from engine.observe.topology.builder import MapMemory, is_external
from engine.observe.topology.model import Connection, Provenance
from engine.observe.topology.peers import Announcement

_MEASURED = frozenset({Provenance.CONFIGURED, Provenance.OBSERVED})


def announcement_of(memory: MapMemory, logging: Collection[str]) -> Announcement:
    """Return what a machine publishes. The access logs of the services in ``logging`` are read."""
    system_map = memory.system_map
    local = {it.name for it in system_map.services}
    routed = {name for it in system_map.sites if it.proxy in logging for name in it.callees}
    return Announcement(
        "".join(it.name for it in system_map.hosts[:1]),
        tuple(at for it in system_map.hosts[:1] for at in it.addresses),
        memory.endpoints,
        tuple(
            it
            for it in system_map.connections
            if not is_external(it.callee) and _MEASURED.intersection(it.known_by)
        ),
        tuple(sorted({it.proxy for it in system_map.sites})),
        tuple(sorted(it for it in routed - local if not is_external(it))),
    )


def announced_calls(announcements: Iterable[Announcement]) -> Iterator[Connection]:
    """Yield the calls of all machines, except an application's requests for its own pages."""
    hosts = list(announcements)
    proxies = {name for it in hosts for name in it.proxies}
    calls = [call for it in hosts for call in it.calls]
    routes = {(it.caller, it.callee) for it in calls if it.caller in proxies}
    return (it for it in calls if it.caller in proxies or (it.callee, it.caller) not in routes)
