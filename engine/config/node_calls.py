"""Finds the calls from or to services on nodes that the fleet's manifest lacks. No I/O."""

from collections.abc import Iterable

from engine.core.types import MAX_ITEMS, NodeCall, ServiceName
from engine.observe.fleet.manifest import Manifest
from engine.observe.topology.announcements import announced_calls
from engine.observe.topology.model import Provenance
from engine.observe.topology.peers import Announcement


def missing_node_calls(fleet: Manifest, hosts: Iterable[Announcement]) -> tuple[NodeCall, ...]:
    """Return as many of the missing calls as one report can hold. ``[discovery]`` adds local ones."""
    nodes = {str(it.name): it.node for it in fleet.service}
    known = {(it.caller, it.callee) for it in fleet.call}
    missing = {
        (it.caller, it.callee): "environment" if Provenance.CONFIGURED in it.known_by else "sockets"
        for it in announced_calls(hosts)
        if it.caller in nodes and it.callee in nodes and it.caller != it.callee
        if (nodes[it.caller] or nodes[it.callee]) and (it.caller, it.callee) not in known
    }
    return tuple(
        NodeCall(ServiceName(caller), ServiceName(callee), how)
        for (caller, callee), how in sorted(missing.items())[:MAX_ITEMS]
    )
