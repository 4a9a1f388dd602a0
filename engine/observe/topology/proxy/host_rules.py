"""Groups rules into virtual hosts, for the proxies in which a host name is only a condition. No I/O."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.topology.proxy.guards import Guard, guarded
from engine.observe.topology.proxy.matching import matches_name
from engine.observe.topology.proxy.model import (
    MAX_LOCATIONS,
    UNREAD_PATHS,
    Location,
    VirtualHost,
    with_names,
)


class HostRule(NamedTuple):
    """A location with the host names or patterns for which it applies. Without any, it applies to all."""

    hosts: tuple[str, ...]
    location: Location


class HostGuard(NamedTuple):
    """An access or cache rule with the host names or patterns for which it applies."""

    hosts: tuple[str, ...]
    guard: Guard


def most_specific_first(rules: Iterable[HostRule]) -> list[HostRule]:
    """Sort ``rules`` so that none hides a narrower one."""
    return sorted(rules, key=lambda it: (-len(it.location.path), not it.hosts))


def hosts_of(
    shared: VirtualHost, rules: Iterable[HostRule], guards: Iterable[HostGuard] = ()
) -> Iterator[VirtualHost]:
    """Yield a copy of ``shared`` for each set of names with the same rules. The first rule wins."""
    ordered: list[HostRule | HostGuard] = [*rules, *guards]
    general = [at for at, it in enumerate(ordered) if not it.hosts]
    own: dict[str, list[int]] = {it: [] for it in _names(shared)}
    groups: dict[tuple[int, ...], list[str]] = {}
    if not own and any(isinstance(ordered[it], HostRule) for it in general):
        groups[()] = []
    for index, rule in enumerate(ordered):
        named = with_names(
            shared, (it if it.startswith("~") else it.partition(":")[0] for it in rule.hosts)
        )
        names = [*_names(named), *[""] * ("localhost" in rule.hosts)]
        for pattern in named.name_patterns if isinstance(rule, HostGuard) else ():
            names += (it for it in own if matches_name(pattern, it))
        for name in dict.fromkeys(names):
            own.setdefault(name, []).append(index)
    for name, indexes in own.items():
        groups.setdefault(tuple(indexes), []).append(name)
    for chosen, names in groups.items():
        applying = [ordered[it] for it in sorted((*chosen, *general[: MAX_LOCATIONS + 1]))]
        found: dict[str, Location] = {}
        for it in (it.location for it in applying[:MAX_LOCATIONS] if isinstance(it, HostRule)):
            if "/" not in found and not it.path.startswith(
                tuple(at for at in found if at.startswith("/"))
            ):
                found.setdefault(it.path, it)
        locations = [*found.values(), *[UNREAD_PATHS] * (len(applying) > MAX_LOCATIONS)]
        own_guards = [it.guard for it in applying if isinstance(it, HostGuard)]
        yield replace(with_names(shared, names), locations=guarded(locations, own_guards))


def _names(host: VirtualHost) -> tuple[str, ...]:
    return (*host.names, *host.name_patterns, *host.address_names)
