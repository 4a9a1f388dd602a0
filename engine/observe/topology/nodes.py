"""Combines the maps of several machines. No I/O."""

from collections.abc import Collection, Iterable, Sequence

from msgspec.structs import replace

from engine.observe.topology.builder import MAX_SITES
from engine.observe.topology.model import Site, SystemMap


def on_node(system_map: SystemMap, node: str, services: Collection[str]) -> SystemMap:
    """Label a node's map with its name, and drop what it reports about other nodes' services."""
    return replace(
        system_map,
        hosts=tuple(replace(it, node=node) for it in system_map.hosts[:1]),
        sites=tuple(
            replace(it, node=node)
            for it in system_map.sites[:MAX_SITES]
            if it.proxy in services or (it.is_ingress and set(it.callees) <= set(services))
        ),
        services=tuple(
            replace(
                it,
                node=node,
                instances=tuple(
                    one if one.pod else replace(one, node=node) for one in it.instances
                ),
            )
            for it in system_map.services
            if it.name in services
        ),
        connections=tuple(it for it in system_map.connections if it.caller in services),
        upstreams=tuple(it for it in system_map.upstreams if it.proxy in services),
    )


def combined(maps: Iterable[SystemMap]) -> SystemMap:
    """Return one map of all machines. A site that several machines serve directly is listed for each."""
    parts = list(maps)
    return SystemMap(
        hosts=tuple(it for part in parts for it in part.hosts),
        sites=_without_inner([it for part in parts for it in part.sites]),
        services=tuple({it.name: it for part in parts for it in part.services}.values()),
        externals=tuple({it.name: it for part in parts for it in part.externals}.values()),
        connections=tuple(
            {(it.caller, it.callee): it for part in parts for it in part.connections}.values()
        ),
        omissions=tuple(it for part in parts for it in part.omissions),
        upstreams=tuple(it for part in parts for it in part.upstreams),
    )


def _without_inner(sites: Sequence[Site]) -> tuple[Site, ...]:
    """Leave out a site behind another machine's proxy, unless it has a host name that the outer ones lack."""
    outer: dict[str, list[Site]] = {}
    for site in sites:
        for callee in site.callees:
            outer.setdefault(callee, []).append(site)

    def is_inner(site: Site) -> bool:
        in_front = (it for it in outer.get(site.proxy, ()) if it.node != site.node)
        return any(
            it.proxy not in site.callees and (not site.host_names or it.name == site.name)
            for it in in_front
        )

    return tuple(it for it in sites if not is_inner(it))
