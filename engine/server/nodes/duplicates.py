"""Detects a service that still runs on a node after it was moved away. No I/O."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from engine.observe.fleet.manifest import FleetStatus, Manifest


class DuplicateService(NamedTuple):
    """A moved service that is still running on its old node. An empty node name is the engine's host."""

    service: str
    node: str
    moved_to: str
    since_ms: int


class DuplicateServiceDetector:
    """Tracks the former nodes of each service, and which of them still run it.

    The history is needed because two nodes may run unrelated services with the same name.
    """

    def __init__(self, fleet: Manifest) -> None:
        """Start with ``fleet``, the service list with which the cluster was created."""
        self._fleet = fleet
        self._former: set[tuple[str, str]] = set()
        """Pairs of a former node and a service name."""
        self._since_ms: dict[tuple[str, str], int] = {}

    def follow(self, fleet: Manifest) -> None:
        """Compare the new service list ``fleet`` with the last one, and record which services left a node."""
        known = self._former | {(it.node, str(it.name)) for it in self._fleet.service}
        nodes = {str(it.name): it.node for it in fleet.service}
        self._former = {
            (node, service)
            for node, service in known
            # A copy that was added to the fleet under its new name is wanted.
            if nodes.get(service, node) != node and _renamed(service, node) not in nodes
        }
        self._since_ms = {key: ms for key, ms in self._since_ms.items() if key in self._former}
        self._fleet = fleet

    def observe(
        self, node: str, status: FleetStatus, now_ms: int, shared: Collection[str] = ()
    ) -> None:
        """Record which services that were moved away from ``node`` are still running there.

        Services in ``shared``, such as Kubernetes workloads, are visible from every node and are ignored.
        """
        alive = {str(it.name): it.alive for it in status.services}
        for key in self._former:
            names = {key[1], _renamed(key[1], node)} & alive.keys()
            if key[0] != node or not names:
                continue  # Without data, keep the last result.
            if any(alive[name] and name not in shared for name in names):
                self._since_ms.setdefault(key, now_ms)
            else:
                self._since_ms.pop(key, None)

    def forget_unbound(self, node: str, bound: Collection[str]) -> None:
        """Stop reporting duplicates on ``node`` for services that the node no longer monitors.

        The caller passes the services that the node still monitors.
        """
        for at, service in list(self._since_ms):
            if at == node and service not in bound and _renamed(service, node) not in bound:
                del self._since_ms[at, service]

    def on(self, node: str) -> Iterator[DuplicateService]:
        """Yield the services that were moved away from ``node`` but still ran there at its last report."""
        for (at, service), since_ms in sorted(self._since_ms.items()):
            if at == node and (spec := self._fleet.spec(service)) is not None:
                yield DuplicateService(service, node, spec.node, since_ms)


def _renamed(service: str, node: str) -> str:
    """Return ``SERVICE-NODE``, the name that a node uses for a service whose name is taken elsewhere."""
    return f"{service}-{node}"
