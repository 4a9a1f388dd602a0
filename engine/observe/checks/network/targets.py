"""Chooses the addresses of other machines that one machine probes. No I/O."""

from collections.abc import Collection
from typing import NamedTuple

from engine.observe.checks.reachability import MAX_PROBES
from engine.observe.topology.builder import MapMemory
from engine.observe.topology.model import Provenance
from engine.observe.topology.peers import Peers
from engine.observe.topology.proxy.model import Address

OBSERVED_ADDRESS_TTL_MS = 3_600_000
"""An address that is only known from a connection is probed for this long after that connection."""
MAX_CANDIDATES_PER_HOST = 8


class Target(NamedTuple):
    """The service behind a probed address, and the local services that call it."""

    node: str
    service: str
    callers: tuple[str, ...] = ()


def probe_targets(
    memory: MapMemory, peers: Peers, reached: Collection[str], now_ms: int
) -> dict[Address, Target]:
    """Return the addresses that local services use and, where an agent runs, one of every other host.

    Several addresses of a host are tried until one is in ``reached``, because a firewall may close most.
    """
    targets: dict[Address, Target] = {}
    for caller, known in memory.addresses.items():
        for it in known:
            if (
                it.provenance is Provenance.OBSERVED
                and now_ms - it.seen_ms > OBSERVED_ADDRESS_TTL_MS
            ):
                continue
            for address in it.remote:
                for service in peers.services_at([address.host], address.port)[:1]:
                    callers = targets[address].callers if address in targets else ()
                    callers = tuple(sorted({*callers, caller}))
                    targets[address] = Target(peers.node_of[service], service, callers)
    covered = {it.node for at, it in targets.items() if str(at) in reached}
    by_node: dict[str, dict[Address, Target]] = {}
    for endpoint in peers.endpoints() if peers.probes_all else ():
        if (node := peers.node_of[endpoint.service]) not in covered:
            by_node.setdefault(node, {})[endpoint.address] = Target(node, endpoint.service)
    for candidates in by_node.values():
        working = [it for it in candidates if str(it) in reached]
        for address in working[:1] or list(candidates)[:MAX_CANDIDATES_PER_HOST]:
            targets.setdefault(address, candidates[address])
    return dict(list(targets.items())[:MAX_PROBES])
