"""Groups the entries of a fleet into services with instances. No I/O.

The manifest has one entry for each copy of an application, such as ``shop`` and ``shop-app2``, and
the ledger refers to those entries. The order of joining decides which of them has the plain name, so
the names that people read and type are derived here, and are the same in any order.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.core.text_forms import instance_label
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import MAX_CACHED_MANIFESTS, Manifest, ServiceSpec

SEVERAL_HOSTS_SINCE = (5, 3)
"""The format from which instances share their trust, and calls between nodes are learned."""
ENGINE_NODE = "engine"
"""The name under which people see the engine's own machine, whose ``node`` is empty."""


class _Index(NamedTuple):
    fleet: Manifest
    namesakes: Mapping[str, tuple[ServiceSpec, ...]]
    instances: Mapping[str, tuple[ServiceSpec, ...]]


_Neighbour = tuple[str, str, str]
_indexes: dict[int, _Index] = {}


def service_name(fleet: Manifest, entry: str) -> str:
    """Return the name that the namesakes of ``entry`` share, such as ``shop`` for ``shop-app2``."""
    namesakes = _index(fleet).namesakes.get(entry, ())
    return _plain_name(namesakes[0]) if len(namesakes) > 1 else entry


def namesakes_of(fleet: Manifest, entry: str) -> tuple[ServiceSpec, ...]:
    """Return ``entry`` and the entries that have the same name on other nodes, ordered by node."""
    return _index(fleet).namesakes.get(entry, ())


def instances_of(fleet: Manifest, entry: str) -> tuple[ServiceSpec, ...]:
    """Return ``entry`` and the entries that can replace it, ordered by node.

    They are namesakes with the same resource settings, such as the unit and the release link, that
    have a caller or a dependency in common. Data stores and jobs have no other instances, and neither has a proxy in front of its namesakes.
    """
    return _index(fleet).instances.get(entry, ())


def siblings_of(fleet: Manifest, entry: str) -> tuple[ServiceName, ...]:
    """Return the other instances of the service to which ``entry`` belongs."""
    return tuple(it.name for it in instances_of(fleet, entry) if it.name != entry)


def label_of(fleet: Manifest, entry: str) -> str:
    """Return ``shop on app1`` for an entry that has namesakes, and otherwise the entry's name."""
    namesakes = namesakes_of(fleet, entry)
    if len(namesakes) < 2:
        return entry
    own = next(it for it in namesakes if it.name == entry)
    return instance_label(_plain_name(own), own.node or ENGINE_NODE)


def entry_named(fleet: Manifest, name: str) -> ServiceSpec | None:
    """Return the entry that has this name, or that ``SERVICE-NODE`` or ``SERVICE@NODE`` stands for."""
    found = (
        it
        for it in fleet.service
        for mark in "-@"
        if name == f"{_plain_name(it)}{mark}{it.node or ENGINE_NODE}"
    )
    return fleet.spec(name) or next(found, None)


def _plain_name(spec: ServiceSpec) -> str:
    return spec.name.removesuffix(f"-{spec.node}") if spec.node else spec.name


def _index(fleet: Manifest) -> _Index:
    kept = _indexes.get(id(fleet))
    if kept is None or kept.fleet is not fleet:
        if len(_indexes) >= MAX_CACHED_MANIFESTS:
            _indexes.clear()
        kept = _indexes[id(fleet)] = _build_index(fleet)
    return kept


def _build_index(fleet: Manifest) -> _Index:
    by_name: dict[str, list[ServiceSpec]] = defaultdict(list)
    for spec in sorted(fleet.service, key=lambda it: (it.node, it.name)):
        by_name[_plain_name(spec)].append(spec)
    calls = {(it.caller, it.callee) for it in fleet.call if it.known_by != "guess"}
    neighbours = _neighbours(fleet, calls)
    namesakes, instances = (
        dict[str, tuple[ServiceSpec, ...]](),
        dict[str, tuple[ServiceSpec, ...]](),
    )
    for specs in map(tuple, by_name.values()):
        alike: dict[tuple[str, str], list[ServiceSpec]] = defaultdict(list)
        for it in specs:
            is_in_front = any(
                (it.name, to.name) in calls and (to.name, it.name) not in calls for to in specs
            )
            is_alone = it.stateful or it.job or it.kind != "http" or is_in_front or not it.bound
            alike[it.name if is_alone else "", it.bound].append(it)
            namesakes[it.name] = specs
        for group in (it for each in alike.values() for it in _related(each, neighbours)):
            instances |= dict.fromkeys((it.name for it in group), group)
    return _Index(fleet, namesakes, instances)


def _neighbours(fleet: Manifest, calls: Iterable[tuple[str, str]]) -> dict[str, set[_Neighbour]]:
    """Return the callers and callees of each entry, each by its plain name and its part of the map.

    Two proxies that each call their host's ``shop`` thus have a callee in common if calls connect them.
    """
    plain = {str(it.name): _plain_name(it) for it in fleet.service}
    known = sorted(it for it in calls if it[0] in plain)
    parts = {name: {name} for name in plain}
    for caller, callee in known:
        if parts[caller] is not parts[callee]:
            parts[caller] |= parts[callee]
            parts |= dict.fromkeys(parts[callee], parts[caller])
    first = {id(it): min(it) for it in {id(it): it for it in parts.values()}.values()}
    found: dict[str, set[_Neighbour]] = defaultdict(set)
    for caller, callee in known:
        part = first[id(parts[caller])]
        found[caller].add(("callee", plain[callee], part))
        found[callee].add(("caller", plain[caller], part))
    return found


def _related(
    specs: Sequence[ServiceSpec], neighbours: Mapping[str, set[_Neighbour]]
) -> Iterator[tuple[ServiceSpec, ...]]:
    """Split namesakes into those that common neighbours connect. Any host can have an ``nginx``."""
    groups: list[tuple[set[str], set[_Neighbour]]] = []
    for spec in specs:
        names, near = {str(spec.name)}, set(neighbours.get(spec.name, ()))
        for group in [it for it in groups if not near.isdisjoint(it[1])]:
            groups.remove(group)
            names, near = names | group[0], near | group[1]
        groups.append((names, near))
    return (tuple(it for it in specs if it.name in names) for names, _ in groups)
