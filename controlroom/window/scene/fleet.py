"""Layered layout of the services, with callers on the left and callees on the right. No I/O."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import Floats, Numbers
from controlroom.window.scene.map_objects import kind_and_name

FLOOR = -2.7
WIDTH = 15.0
DEPTH = 8.0
FORWARD = 1.1
"""Offset of the fleet towards the camera, so that it and the agents do not hide each other."""
MAX_SERVICES = 64
"""Maximum number of services drawn. Any further services are only counted."""
MAX_LINKS = 160
MAX_HOSTS = 32
HOST_DEPTH = 1.2
"""Factor for the distance between the rows of hosts, which leaves room for labels."""
HOST_RADIUS = 2.1
"""The radius of a host's ring, if there is enough room."""
MAX_IN_LINE = 6
"""The number of services that fit into a column without touching."""
_SWEEPS = 4


class HostArea(NamedTuple):
    """The circle on the floor in which the services of one host stand."""

    name: str
    centre: Floats
    radius: float


class FleetLayout(NamedTuple):
    """The positions of the services and of the links between them."""

    names: tuple[str, ...]
    positions: Floats
    """The centre of each service's base, with shape ``(m, 3)``."""
    size: float
    links: tuple[tuple[str, str], ...]
    ends: Numbers
    """The caller and callee of each link as indexes into ``names``, with shape ``(k, 2)``."""
    curves: Floats
    """The path of each link, slightly above the floor, with shape ``(k, points, 3)``."""
    row_of: Mapping[str, int]
    omitted_services: int
    omitted_links: int
    hosts: tuple[HostArea, ...] = ()
    """Empty for a fleet on one host."""


def lay_out_fleet(
    services: Iterable[str],
    links: Iterable[tuple[str, str]],
    points: int,
    hosts: Mapping[str, Sequence[str]] | None = None,
) -> FleetLayout:
    """Lay out the services and their links in the 3D scene, with a given number of points per link.

    Callers that are not services, such as customers, are placed too. ``hosts`` has the services of
    each host, which then stand together.
    """
    calls = list(dict.fromkeys(links))
    everyone = list(dict.fromkeys([*services, *(end for call in calls for end in call)]))
    names = tuple(everyone[:MAX_SERVICES])
    index = {name: i for i, name in enumerate(names)}
    known = [call for call in calls if call[0] in index and call[1] in index]
    shown = tuple(known[:MAX_LINKS])
    size = float(np.clip(3.0 / max(1.0, len(names)) ** 0.6, 0.24, 0.72))
    positions, areas = (
        _layered_positions(names, shown, _layers(names, shown)),
        tuple[HostArea, ...](),
    )
    if hosts:
        positions, areas, size = _positions_by_host(names, shown, hosts, size)
    ends = np.array([(index[a], index[b]) for a, b in shown], np.int64).reshape(-1, 2)
    return FleetLayout(
        names, positions, size, shown, ends, _curves(positions, ends, points), index,
        len(everyone) - len(names), len(calls) - len(shown), areas,
    )  # fmt: skip


def _layers(names: Sequence[str], links: Sequence[tuple[str, str]]) -> dict[str, int]:
    """Return each service's column in the layout: the length of the longest call chain to it.

    Sites have the first column to themselves.
    """
    sites = {it for it in names if kind_and_name(it)[0] == "site"}
    layer = {it: int(bool(sites) and it not in sites) for it in names}
    for _ in range(min(len(names), 24)):
        changed = False
        for caller, callee in links:
            if caller != callee and layer[callee] <= layer[caller] < len(names):
                layer[callee] = layer[caller] + 1
                changed = True
        if not changed:
            return layer
    return {name: min(depth, 6) for name, depth in layer.items()}


def _layered_positions(
    names: Sequence[str], links: Sequence[tuple[str, str]], layer: Mapping[str, int]
) -> Floats:
    """Return the position of each service, in columns by call depth from left to right.

    Within a column, services are sorted by the mean position of their callers and callees (Sugiyama 1981).
    """
    index = {name: i for i, name in enumerate(names)}
    count = max(layer.values(), default=0) + 1
    rows: list[list[str]] = [[name for name in names if layer[name] == k] for k in range(count)]
    across = {name: _spread(i, len(row)) for row in rows for i, name in enumerate(row)}
    for _ in range(_SWEEPS):
        for row in rows:
            middle = {name: _middle(name, links, across) for name in row}
            row.sort(key=lambda name: (middle[name], name))
            across.update({name: _spread(i, len(row)) for i, name in enumerate(row)})
    out = np.zeros((len(names), 3), np.float32)
    for k, row in enumerate(rows):
        for i, name in enumerate(row):
            bend = 0.5 * np.cos(np.pi * (i / max(1, len(row) - 1) - 0.5)) if len(row) > 2 else 0.0
            x = WIDTH * (k / max(1, count - 1) - 0.5) if count > 1 else 0.0
            if len(row) > MAX_IN_LINE:
                # Two staggered lines, which the outer columns move inwards.
                step = min(1.1, WIDTH / max(1, count - 1) / 4)
                bend = step * (2 * (i % 2) - 1 + 2 * (k == 0) - (k == count - 1))
            out[index[name]] = (x + bend, -DEPTH / 2 * across[name] - FORWARD, FLOOR)
    return out


def _positions_by_host(
    names: Sequence[str],
    links: Sequence[tuple[str, str]],
    hosts: Mapping[str, Sequence[str]],
    size: float,
) -> tuple[Floats, tuple[HostArea, ...], float]:
    """Return the services' positions, the hosts' areas, and the size at which the services fit into them.

    A host is laid out like one service, in the column of the first of its services that a request reaches.
    """
    members = {f"host:{it}": [n for n in hosts[it] if n in names] for it in [*hosts][:MAX_HOSTS]}
    group_of = {it: it for it in names} | {n: host for host, own in members.items() for n in own}
    groups = list(dict.fromkeys([*members, *group_of.values()]))
    layer, called = _layers(names, links), {callee for _, callee in links}
    depth = {it: layer[it] for it in groups if it not in members}
    for host, own in members.items():
        reached = [it for it in own if it in called] or own
        depth[host] = min((layer[it] for it in reached), default=max(layer.values(), default=0))
    columns = sorted(set(depth.values()))
    between = [(group_of[a], group_of[b]) for a, b in links if group_of[a] != group_of[b]]
    centres = _layered_positions(groups, between, {it: columns.index(depth[it]) for it in groups})
    centres[:, 1] = HOST_DEPTH * (centres[:, 1] + FORWARD) - FORWARD
    gaps = np.linalg.norm(centres[:, None] - centres[None], axis=-1)
    radius = min(HOST_RADIUS, 0.47 * float(gaps[gaps > 0].min(initial=np.inf)))
    positions = centres[[groups.index(group_of[it]) for it in names]]
    for own in members.values():
        size = min(size, radius * min(0.27, 0.48 * np.sin(np.pi / max(2, len(own)))))
        for i, name in enumerate(own if own[1:] else ()):
            angle = np.pi + 2 * np.pi * i / len(own)
            positions[names.index(name), :2] += (
                0.62 * radius * np.array((np.cos(angle), np.sin(angle)))
            )
    areas = (HostArea(it.partition(":")[2], centres[i], radius) for i, it in enumerate(members))
    return positions, tuple(areas), float(size)


def _spread(i: int, of: int) -> float:
    """Return a service's position in its column, from -1 to 1, given its index and the column's size.

    The services are evenly spaced around the centre.
    """
    return (i - (of - 1) / 2) * min(1.0, 2.0 / max(1, of - 1)) if of > 1 else 0.0


def _middle(name: str, links: Sequence[tuple[str, str]], across: Mapping[str, float]) -> float:
    near = [across[b] if a == name else across[a] for a, b in links if name in (a, b)]
    return sum(near) / len(near) if near else across[name]


def _curves(positions: Floats, ends: Numbers, points: int) -> Floats:
    """Return a shallow arc for each link, bent sideways so that opposite directions do not overlap."""
    if not len(ends):
        return np.zeros((0, points, 3), np.float32)
    start, stop = positions[ends[:, 0]], positions[ends[:, 1]]
    along = stop - start
    side = np.stack([-along[:, 1], along[:, 0], np.zeros(len(ends), np.float32)], axis=1)
    middle = (start + stop) / 2 + 0.06 * side
    middle[:, 2] += 0.1 + 0.09 * np.linalg.norm(along, axis=1)
    u = np.linspace(0.0, 1.0, points, dtype=np.float32)[None, :, None]
    curves = (
        (1 - u) ** 2 * start[:, None] + 2 * u * (1 - u) * middle[:, None] + u**2 * stop[:, None]
    )
    curves[..., 2] += 0.14
    return np.asarray(curves, np.float32)
