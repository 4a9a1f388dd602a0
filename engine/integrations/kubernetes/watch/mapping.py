"""Adds the watched namespaces to a machine's map."""

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.installation import COMMAND
from engine.core.limitation import Limitation
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.objects import parse_objects
from engine.integrations.kubernetes.diagnosis.sites import namespace_map, with_namespaces
from engine.integrations.kubernetes.watch.namespace import caches_in_use
from engine.observe.checks.collector import CollectorResult
from engine.observe.checks.model import CollectorStatus
from engine.observe.topology.model import SystemMap

_KINDS = (
    *("ingresses", "services", "pods", "deployments", "replicasets", "statefulsets"),
    *("daemonsets", "replicationcontrollers", "rollouts"),
)
_Key = tuple[str, ...]


class _Copy(NamedTuple):
    """What the watches had of one namespace at one moment."""

    services: Mapping[str, str]
    text: str = ""
    listed: frozenset[str] = frozenset()


class ClusterMapper:
    """Keeps the map of each namespace that has a monitored workload. It sends no requests."""

    def __init__(self) -> None:
        self._maps: dict[_Key, tuple[int, SystemMap]] = {}
        """For each namespace, a hash of its last copy, and the map of that copy."""

    def snapshot(
        self, bindings: Mapping[str, Kubernetes]
    ) -> Callable[[SystemMap], CollectorResult]:
        """Copy the watched objects in the event loop. A thread may call the returned function."""
        services: dict[_Key, dict[str, str]] = {}
        for name, it in bindings.items():
            own = services.setdefault(it.kubectl, {})
            if not it.is_job:
                own[f"{it.kind} {it.deployment}"] = name
        copies, forbidden = {key: _Copy(it) for key, it in services.items()}, list[str]()
        for cache in caches_in_use():
            if cache.collections["ingresses"].is_forbidden:
                forbidden.append(cache.namespace)
            if cache.kubectl in services:
                watched = (cache.collections[it] for it in _KINDS)
                listed = frozenset(it.resource.kind for it in watched if not it.error)
                copies[cache.kubectl] = _Copy(services[cache.kubectl], cache.text(_KINDS), listed)

        def extend(machine: SystemMap) -> CollectorResult:
            self._maps = {key: self._map_of(key, it) for key, it in copies.items()}
            found = with_namespaces(machine, (it for _, it in self._maps.values()))
            return CollectorResult(system_map=found, unavailable=tuple(_unavailable(forbidden)))

        return extend

    def _map_of(self, key: _Key, copy: _Copy) -> tuple[int, SystemMap]:
        before = self._maps.get(key, (0, SystemMap(is_partial=True)))
        digest = hash((copy.text, copy.listed, *copy.services.items()))
        # A namespace has no watches for a moment while the fleet changes.
        if digest == before[0] or not copy.text:
            return before
        things = replace(parse_objects([copy.text]), listed=copy.listed)
        found = namespace_map(things, copy.services, before[1].sites)
        return digest, replace(found, is_partial="Ingress" not in copy.listed)


def _unavailable(namespaces: list[str]) -> Iterator[CollectorStatus]:
    if namespaces:
        why = Limitation(
            f"no permission to list Ingresses in {', '.join(sorted(set(namespaces)))}",
            f"Apply the output of: {COMMAND} connect --print-permissions",
        )
        yield CollectorStatus(name="Kubernetes sites", checks=()).because(why)
