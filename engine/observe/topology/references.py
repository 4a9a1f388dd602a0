"""Which services the rest of the map still needs. No I/O."""

from collections.abc import Collection
from typing import NamedTuple

from engine.observe.topology.builder import MapMemory, is_external
from engine.observe.topology.model import Provenance
from engine.observe.topology.proxy.model import Address

CALL_MAX_AGE_MS = 86_400_000
"""How long an observed call counts. Calls to a dead service are refused, and cannot be observed."""


class References(NamedTuple):
    """The current uses of a machine's services. Each pair is a caller and its callee."""

    configured: frozenset[tuple[str, str]] = frozenset()
    """The routes of proxies, and the addresses in the configuration of services."""
    observed: frozenset[tuple[str, str]] = frozenset()
    unmonitored: frozenset[Address] = frozenset()
    """The addresses that services use, and that belong to no service."""

    def needed(self, missing: Collection[str], *, deleted: Collection[str]) -> set[str]:
        """Return the ``missing`` services that a remaining service uses, directly or through others.

        An observed call does not count for those whose definition a person has ``deleted``.
        """
        calls = self.configured | {it for it in self.observed if it[1] not in deleted}
        unused = set(missing)
        while used := {to for caller, to in calls if to in unused and caller not in unused}:
            unused -= used
        return set(missing) - unused


def references_in(memory: MapMemory, now_ms: int) -> References:
    """Return the references in the latest readings. Unlike connections, they end with a route."""
    # A proxy calls only what its configuration names, although old connections may outlast a reload.
    proxies = {it.proxy for it in memory.system_map.sites}
    configured, observed = set[tuple[str, str]](), set[tuple[str, str]]()
    unmonitored = set[Address]()
    for caller, known in memory.addresses.items():
        for it in known:
            calls = {(caller, name) for name in it.callees if not it.is_taken_over}
            if is_external(it.callees[0]):
                unmonitored.add(it.address)
            elif it.provenance is Provenance.CONFIGURED:
                configured |= calls
            elif caller not in proxies and now_ms - it.seen_ms < CALL_MAX_AGE_MS:
                observed |= calls
    return References(frozenset(configured), frozenset(observed), frozenset(unmonitored))
