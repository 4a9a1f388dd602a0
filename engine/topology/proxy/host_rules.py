"""Groups rules into virtual hosts, for the proxies in which a host name is only a condition. No I/O."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from engine.topology.proxy.model import MAX_LOCATIONS, Location, VirtualHost, host_names


class HostRule(NamedTuple):
    """A location with the host names or patterns for which it applies. Without any, it applies to all."""

    hosts: tuple[str, ...]
    location: Location


def most_specific_first(rules: Iterable[HostRule]) -> list[HostRule]:
    """Sort ``rules`` so that none hides a narrower one."""
    return sorted(rules, key=lambda it: (-len(it.location.path), not it.hosts))


def hosts_of(shared: VirtualHost, rules: Iterable[HostRule]) -> Iterator[VirtualHost]:
    """Yield a copy of ``shared`` for each set of names with the same rules. The first rule wins."""
    ordered, general = list(rules), list[int]()
    own: dict[str, list[int]] = {it: [] for it in shared.names}
    for index, rule in enumerate(ordered):
        if not rule.hosts and len(general) < MAX_LOCATIONS:
            general.append(index)
        for name in host_names(it.partition(":")[0] for it in rule.hosts):
            own.setdefault(name, []).append(index)
        if "localhost" in rule.hosts:
            own.setdefault("", []).append(index)
    groups: dict[tuple[int, ...], list[str]] = {(): []} if general and not shared.names else {}
    for name, indexes in own.items():
        groups.setdefault(tuple(indexes[:MAX_LOCATIONS]), []).append(name)
    for chosen, names in groups.items():
        found: dict[str, Location] = {}
        for it in (ordered[index].location for index in sorted((*chosen, *general))):
            if "/" not in found and not it.path.startswith(tuple(found)):
                found[it.path] = it
        yield replace(shared, names=host_names(names), locations=tuple(found.values()))
