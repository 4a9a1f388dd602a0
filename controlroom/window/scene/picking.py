"""Hit testing: finds the object under the pointer without querying the renderer. No I/O."""

from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import Floats
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.incident import ACTUATOR
from controlroom.window.scene.model import SceneFrame

SLACK_PX = 7.0
"""Distance in pixels by which a click may miss an object and still select it."""
MESSAGE_PX = 10.0
LINK_PX = 6.0


class PickedObject(NamedTuple):
    """The ID and position of the object under the pointer."""

    id: str
    """One of ``agent:ID``, ``service:NAME``, ``link:CALLER>CALLEE``, ``message:NUMBER``, ``actuator``."""
    position: tuple[float, float, float]


def pick(frame: SceneFrame, eye: SceneCamera, x: float, y: float) -> PickedObject | None:
    """Return the object at pixel (``x``, ``y``), preferring solid objects, then messages, then links."""
    bodies = [f"agent:{agent}" for agent in frame.seats.ids]
    bodies += [f"service:{name}" for name in frame.fleet_layout.names]
    bodies.append("actuator")
    positions = np.concatenate([frame.agents, frame.fleet_layout.positions, ACTUATOR[None]])
    radii = np.concatenate(
        [
            np.full(len(frame.agents), frame.seats.size),
            np.full(len(frame.fleet_layout.names), frame.fleet_layout.size),
            [0.4],
        ]
    )
    found = _nearest(positions, radii, eye, x, y, SLACK_PX)
    if found is not None:
        return PickedObject(bodies[found], _tuple(positions[found]))
    if len(frame.heads):
        found = _nearest(frame.heads, np.zeros(len(frame.heads)), eye, x, y, MESSAGE_PX)
        if found is not None:
            number = int(frame.messages.number[found])
            return PickedObject(f"message:{number}", _tuple(frame.heads[found]))
    return _link(frame, eye, x, y)


def _nearest(
    positions: Floats, radii: Floats, eye: SceneCamera, x: float, y: float, slack: float
) -> int | None:
    """Return the index of the frontmost object at the pixel (``x``, ``y``).

    If no object covers the pixel, return the closest one within ``slack`` pixels, or None.
    """
    if not len(positions):
        return None
    at, depth = eye.project(positions)
    away = np.hypot(at[:, 0] - x, at[:, 1] - y) - radii * eye.scale(depth)
    inside = np.flatnonzero((away <= 0) & (depth > 0))
    if len(inside):
        return int(inside[np.argmin(depth[inside])])
    near = np.flatnonzero((away <= slack) & (depth > 0))
    return int(near[np.argmin(away[near])]) if len(near) else None


def _link(frame: SceneFrame, eye: SceneCamera, x: float, y: float) -> PickedObject | None:
    curves = frame.fleet_layout.curves
    if not len(curves):
        return None
    at, depth = eye.project(curves.reshape(-1, 3))
    away = np.hypot(at[:, 0] - x, at[:, 1] - y)
    away[depth <= 0] = np.inf
    best = int(np.argmin(away))
    if away[best] > LINK_PX + 4.0:
        return None
    caller, callee = frame.fleet_layout.links[best // curves.shape[1]]
    return PickedObject(f"link:{caller}>{callee}", _tuple(curves.reshape(-1, 3)[best]))


def related(frame: SceneFrame, thing: str) -> frozenset[str]:
    """Return the IDs of the selected scene object and of the objects directly connected to it.

    These objects stay highlighted while the rest of the scene is dimmed.
    """
    kind, _, name = thing.partition(":")
    found = {thing}
    if kind == "service":
        for caller, callee in frame.fleet_layout.links:
            if name in (caller, callee):
                found |= {f"link:{caller}>{callee}", f"service:{caller}", f"service:{callee}"}
    elif kind == "link":
        caller, _, callee = name.partition(">")
        found |= {f"service:{caller}", f"service:{callee}"}
    elif kind == "role":
        members = next(
            (rows for role, rows in frame.seats.groups if role == name), np.zeros(0, int)
        )
        found |= {f"agent:{frame.seats.ids[i]}" for i in members.tolist()}
    elif kind == "message":
        rows = frame.messages
        for index in np.flatnonzero(rows.number == int(name)).tolist():
            found |= {
                f"agent:{frame.seats.ids[int(rows.sender[index])]}",
                f"agent:{frame.seats.ids[int(rows.receiver[index])]}",
            }
    return frozenset(found)


def search(frame: SceneFrame, words: str) -> list[str]:
    """Return the IDs of scene objects whose name contains the search text: agents, services, then links."""
    wanted = words.strip().lower()
    if not wanted:
        return []
    names = [f"agent:{agent}" for agent in frame.seats.ids]
    names += [f"service:{name}" for name in frame.fleet_layout.names]
    names += [f"link:{caller}>{callee}" for caller, callee in frame.fleet_layout.links]
    return [name for name in names if wanted in name.partition(":")[2].lower()]


def _tuple(position: Floats) -> tuple[float, float, float]:
    return float(position[0]), float(position[1]), float(position[2])
