"""The seeded choice of faults from what a fleet uses. No I/O."""

import random
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Literal

import msgspec

from lab.faults.usage import DNS_PORT, Usage, listener_of, port_of

Action = Literal[
    "remove",
    "corrupt",
    "forbid",
    "block",
    "refuse",
    "strand",
    "hang",
    "move",
    "occupy",
    "variable",
    "label",
    "command",
    "user",
    "healthcheck",
    "read-only",
    "mount",
    "publish",
    "leave",
    "disconnect",
    "duplicate",
    "owner",
    "mode",
]

DOCKER_FLEETS = ("compose", "traefik")
SYSTEM_FILES = re.compile(
    r"/(proc|sys|dev|tmp|run|var/tmp)/"
    r"|/usr/(s?bin|lib/(x86_64-linux-gnu|aarch64-linux-gnu|locale|systemd|python3\.\d+))/"
    r"|/usr/share/(locale|zoneinfo)/"
    r"|/etc/(passwd|group|shadow|nsswitch\.conf|ld\.so\.cache|pam\.d/|security/|systemd/)"
    r"|/etc/(hosts$|ssl/certs/ca-certificates\.crt)|/usr/local/share/ca-certificates/"
)
"""Temporary files, and files without which the generator, its visits or ``inspect`` could not run."""


class Fault(msgspec.Struct, frozen=True, order=True):
    """One way to break one file, address, route or Compose service. The target is the ground truth."""

    action: Action
    kind: Literal["path", "address", "route", "container"]
    target: str
    unit: str
    """The unit that opens the file or listens at the address. Empty for a route or another host."""
    aliases: tuple[str, ...] = ()
    """Other names of the target, such as a symbolic link."""
    needs_restart: bool = False
    """Whether the unit opens the file only when it starts."""
    patterns: tuple[str, ...] = ()
    """For a container, the regular expressions of which one must match to name the changed thing."""

    part: str = ""
    """The changed part of a container's setting: host, port, address, password or value."""

    @property
    def label(self) -> str:
        """The fault's name, which is unique within a fleet."""
        return f"{self.action} {self.target}"


def plan_faults(usage: Usage, seed: int) -> list[Fault]:
    """Return every possible fault once, in an order that depends only on the arguments."""
    routes = (Fault(how, "route", it, "") for it in usage.routes for how in ("block", "refuse"))
    return draw_faults({*_file_faults(usage), *_address_faults(usage), *routes}, seed)


def draw_faults(faults: Iterable[Fault], seed: int) -> list[Fault]:
    """Return faults in the order that the seed selects.

    Each draw picks an action, then a unit, then a top-level directory, then a target. Without these
    steps, the thousands of source files of one application would crowd out everything else.
    """
    rng = random.Random(seed)
    groups: dict[tuple[str, str, str], list[Fault]] = defaultdict(list)
    for fault in sorted(faults):
        area = fault.target.split("/")[1] if fault.kind == "path" else fault.kind
        groups[fault.action, fault.unit, area].append(fault)
    plan: dict[str, Fault] = {}
    while groups:
        keys = list(groups)
        for level in range(3):
            choice = rng.choice(sorted({key[level] for key in keys}))
            keys = [key for key in keys if key[level] == choice]
        group = groups[keys[0]]
        fault = group.pop(rng.randrange(len(group)))
        plan.setdefault(fault.label, fault)
        if not group:
            del groups[keys[0]]
    return list(plan.values())


def _file_faults(usage: Usage) -> Iterator[Fault]:
    uses = [it for it in usage.at_start | usage.during_visits if not SYSTEM_FILES.match(it.path)]
    written = {it.path for it in uses if it.is_written}
    visited = {(it.unit, it.path) for it in usage.during_visits}
    names: dict[str, set[str]] = defaultdict(set)
    for use in uses:
        names[use.path].add(use.opened_as)
    for use in uses:
        # An earlier copy of a file that a service writes would not match the service's other files.
        actions: tuple[Action, ...] = (
            ("forbid",) if use.path in written else ("remove", "corrupt", "forbid")
        )
        aliases = tuple(sorted(names[use.path] - {use.path}))
        for action in actions:
            needs_restart = (use.unit, use.path) not in visited
            yield Fault(action, "path", use.path, use.unit, aliases, needs_restart)


def _address_faults(usage: Usage) -> Iterator[Fault]:
    addresses: dict[str, list[str]] = defaultdict(list)
    for address in sorted({it.address for it in usage.connections}):
        unit = listener_of(address, usage.listeners)
        addresses[unit].append(address)
        actions: tuple[Action, ...]
        if port_of(address) == DNS_PORT:
            actions = ("block", "refuse")
        elif port_of(address):
            actions = ("block", "move", "occupy") if unit else ("block", "refuse", "strand")
        else:
            actions = ("forbid", "move") if unit else ()
        for action in actions:
            yield Fault(action, "address", address, unit)
    # A stop signal hangs every address of a unit, so these are one fault.
    for unit, (first, *others) in addresses.items():
        if unit:
            yield Fault("hang", "address", first, unit, tuple(others))


def touched_units(fault: Fault, usage: Usage) -> set[str]:
    """Return the units whose processes, sockets or files a fault changes."""
    if fault.action == "strand":
        return {it.unit for it in usage.connections if it.address == fault.target}
    if fault.action in ("block", "refuse"):
        return set()
    uses = usage.at_start | usage.during_visits
    return {fault.unit, *(it.unit for it in uses if it.path == fault.target)}


def in_pairs(faults: Iterable[Fault], usage: Usage) -> Iterator[tuple[Fault, Fault]]:
    """Pair each fault with an earlier one that it cannot undo, because they share no target or unit."""

    def parts(fault: Fault) -> set[str]:
        return {fault.target, *touched_units(fault, usage)}

    waiting: list[Fault] = []
    for fault in faults:
        if other := next((it for it in waiting if parts(it).isdisjoint(parts(fault))), None):
            waiting.remove(other)
            yield other, fault
        else:
            waiting.append(fault)


def corrupted(content: bytes) -> bytes:
    """Return the first half of a file and then a line of garbage, as after an interrupted write."""
    return content[: len(content) // 2] + b"\n}]) \x01\xfe =%\n"


def with_port_moved(content: bytes, port: int, new_port: int) -> bytes:
    """Return a configuration file in which ``new_port`` replaces ``port``, except in comments."""
    number = re.compile(rb"(?<![\w.])%d(?![\w.])" % port)
    return b"".join(
        line
        if line.lstrip().startswith((b"#", b";", b"//"))
        else number.sub(b"%d" % new_port, line)
        for line in content.splitlines(keepends=True)
    )
