"""Animation of consensus messages as comets that fly from sender to receiver. No I/O.

The head's shape shows the message kind, and the tail shows where it came from. An accepted message
ends in a flash, and a rejected or missing one falls.
"""

from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import Bytes, Floats, Mask, PointBuffer, shaded
from controlroom.window.scene.messages import FALLS_S, MessageFate, MessageRows, opacity
from controlroom.window.scene.palette import (
    BAD,
    CONFLICT_COLOUR,
    DIM,
    KIND_NAMES,
    KIND_STYLES,
    WARN,
)

MAX_HEADS = 1_200
"""Maximum number of comets with a 3D head. With more, each comet is drawn as a single splat."""
TAILS = ((120, 14), (400, 8), (MAX_HEADS, 3), (1 << 30, 1))
"""Pairs of (maximum comet count, splats per comet). Thousands of full tails would blur into fog."""
MAX_SPLATS = 8_192
TAIL = 0.2
"""Length of a tail, as a fraction of the flight path."""
BOUNCE = 0.86
"""Fraction of the flight path at which a rejected message bounces off."""
LOST = 0.52
"""Fraction of the flight path at which a missing message falls."""
LATE_MS = 250.0
"""Latency from which a message counts as late, and gets a glow and a label with its latency."""
STILL_AT = 0.62
"""Fraction of the flight path at which a comet is held in reduced-motion mode."""
FLASH = 0.34
MAX_FULL_BRIGHTNESS_COMETS = 60
"""Number of simultaneous comets up to which they are drawn at full brightness."""
MIN_BRIGHTNESS = 0.16
CROSS = 6
"""Index of the head shape of a rejected message."""
CONFLICT_SHAPE = 3
"""Index of the head shape (a cube) of the second of two conflicting messages from one agent."""

_COLOURS: Bytes = np.array([style.colour for style in KIND_STYLES], np.uint8)
_SHAPES: Bytes = np.array([style.shape for style in KIND_STYLES], np.uint8)
_SIZES = {
    "pre-prepare": 0.17,
    "prepare": 0.13,
    "commit": 0.13,
    "view-change": 0.17,
    "new-view": 0.23,
    "status": 0.04,
    "passed-on": 0.07,
}
_HEADS: Floats = np.array([_SIZES.get(name, 0.06) for name in KIND_NAMES], np.float32)
_BENDS = {"prepare": 0.075, "commit": -0.075, "view-change": 0.11, "pre-prepare": 0.0}
_LANES: Floats = np.array([_BENDS.get(name, 0.03) for name in KIND_NAMES], np.float32)
"""Sideways bend of the path by message kind, as a fraction of its length, to separate the phases."""
_CONFLICT_LANES: Floats = np.array([0.0, 0.17, -0.17], np.float32)
"""Extra sideways bend that sends a Byzantine agent's two conflicting messages to opposite sides."""
_PATH_FRACTION: Floats = np.array([1.0, BOUNCE, LOST], np.float32)
"""Fraction of the flight path that a message travels, indexed by ``MessageFate``."""
_STATUS = KIND_NAMES.index("status")


class FlightPaths(NamedTuple):
    """Quadratic Bézier curves from senders to receivers. Each field has shape ``(m, 3)``."""

    start: Floats
    middle: Floats
    stop: Floats

    def at(self, u: Floats) -> Floats:
        """Return the points at the fractions ``u`` along the curves.

        A ``u`` of shape ``(m,)`` gives ``(m, 3)``, and one of shape ``(m, k)`` gives ``(m, k, 3)``.
        """
        u = u.astype(np.float32)[..., None]
        v = 1.0 - u
        start, middle, stop = self
        if u.ndim == 3:
            start, middle, stop = start[:, None], middle[:, None], stop[:, None]
        found: Floats = (v * v) * start + (2.0 * u * v) * middle + (u * u) * stop
        return found


def flight_paths(rows: MessageRows, at: Floats) -> FlightPaths:
    """Return the curves along which consensus messages fly, given the positions of the agents."""
    start, stop = at[rows.sender], at[rows.receiver]
    displacement = stop - start
    length = np.sqrt(np.einsum("ij,ij->i", displacement, displacement))
    lane = _LANES[rows.kind] + _CONFLICT_LANES[rows.twin]
    middle = (start + stop) * np.float32(0.5)
    middle[:, 0] -= lane * displacement[:, 1]
    middle[:, 1] += lane * displacement[:, 0]
    middle[:, 2] += np.float32(0.12) * length + np.float32(0.25)
    return FlightPaths(start, middle, stop)


def draw(
    rows: MessageRows,
    at: Floats,
    t_s: float,
    splats: PointBuffer,
    heads: PointBuffer,
    *,
    still: bool,
    scale: float = 1.0,
    dim: Floats | None = None,
) -> Floats:
    """Draw the messages in flight at ``t_s`` and return their head positions, shape ``(m, 3)``.

    Args:
        rows: The result of ``MessageTable.in_flight``.
        at: The agents' positions, shape ``(n, 3)``.
        t_s: The render time.
        splats: Output buffer for tails, halos and flashes.
        heads: Output buffer for the 3D heads.
        still: Reduced motion. Comets appear and fade at a fixed point of their path.
        scale: Factor for all sizes, because a large swarm is drawn smaller.
        dim: Opacity factor of each row: 1 for full visibility, less to dim it.
    """
    count = len(rows.number)
    if not count:
        return np.zeros((0, 3), np.float32)
    path = flight_paths(rows, at)
    u = _progress(rows, t_s, still=still)
    seen = opacity(rows, t_s) if dim is None else opacity(rows, t_s) * dim
    colours = _colours(rows)
    refused = rows.fate != MessageFate.TAKEN
    positions = path.at(u)
    if not still:
        after = np.clip((t_s - rows.arrive_s) / FALLS_S, 0.0, 1.0)
        positions[:, 2] -= np.where(refused, 2.4 * after * after, 0.0)
    sizes = np.float32(scale) * _HEADS[rows.kind]
    length = next(k for max_count, k in TAILS if count <= max_count)
    # Blending is additive, so dim each comet in a burst to avoid saturating to white.
    crowd = min(1.0, max(MIN_BRIGHTNESS, (MAX_FULL_BRIGHTNESS_COMETS / count) ** 0.6))
    _tails(rows, path, u, positions, seen * crowd, colours, sizes, splats, length, still=still)
    arrived = (t_s >= rows.arrive_s) & ~refused
    if count <= MAX_HEADS:
        _flashes(rows, at, arrived, seen * crowd, colours, splats, scale)
        _late(rows, arrived, positions, sizes, splats)
        ahead = path.at(np.minimum(u + 0.02, 1.02)) - positions + np.float32(1e-6)
        _bodies(rows, ~arrived, positions, ahead, t_s, (colours, sizes, seen), heads)
    return positions


def _progress(rows: MessageRows, t_s: float, *, still: bool) -> Floats:
    """Return the fraction of its flight path that each message has travelled."""
    if still:
        return np.minimum(STILL_AT, _PATH_FRACTION[rows.fate])
    u = np.clip((t_s - rows.leave_s) / (rows.arrive_s - rows.leave_s), 0.0, 1.0)
    # Ease out, because that is easier to follow than a constant speed.
    eased = u * (1.4 - 0.4 * u)
    return eased * _PATH_FRACTION[rows.fate]


def _colours(rows: MessageRows) -> Bytes:
    colours = _COLOURS[rows.kind]
    if rows.twin.any():
        colours[rows.twin == 1] = BAD
        colours[rows.twin == 2] = CONFLICT_COLOUR
    if rows.fate.any():
        colours[rows.fate == MessageFate.REFUSED] = BAD
        colours[rows.fate == MessageFate.MISSING] = DIM
    return colours


def _bodies(
    rows: MessageRows, chosen: Mask, positions: Floats, ahead: Floats, t_s: float,
    appearance: tuple[Bytes, Floats, Floats], heads: PointBuffer,
) -> None:  # fmt: skip
    colours, sizes, seen = appearance
    some = np.flatnonzero(chosen)
    thrown = (rows.fate[some] != MessageFate.TAKEN) & (t_s >= rows.arrive_s[some])
    shapes = np.where(rows.twin[some] == 2, CONFLICT_SHAPE, _SHAPES[rows.kind[some]])
    shapes = np.where(thrown, CROSS, shapes).astype(np.uint8)
    size = sizes[some] * np.sqrt(seen[some])
    size *= np.minimum(2.0, 1.0 + 0.25 * np.log2(np.maximum(rows.records[some], 1)))
    size *= np.where(rows.twin[some] > 0, 1.6, 1.0)
    size *= np.where(rows.fate[some] == MessageFate.MISSING, 1.25, 1.0)
    heads.put(positions[some], shaded(colours[some], np.ones(len(some))), size, shapes, ahead[some])


def _tails(
    rows: MessageRows, path: FlightPaths, u: Floats, positions: Floats, seen: Floats, colours: Bytes, sizes: Floats,
    splats: PointBuffer, length: int, *, still: bool,
) -> None:  # fmt: skip
    """Draw a glow around each flying consensus message, and a tail of fading dots behind it."""
    quiet = np.where(rows.kind == _STATUS, 0.45, 1.0) * seen
    if length == 1:
        splats.put(positions, shaded(colours, 1.6 * quiet), sizes * np.float32(0.8))
        return
    back = (np.arange(1, length) / length).astype(np.float32)
    along = u.astype(np.float32)[:, None] - back * np.float32(0.55 if still else TAIL)
    behind = path.at(np.maximum(along, 0.0))
    opacities = quiet[:, None] * (0.36 * (1.0 - back) ** 1.6) * (along > 0.0)
    wide = sizes[:, None] * (0.62 * (1.0 - 0.72 * back))
    splats.put(positions, shaded(colours, 0.5 * quiet), sizes * np.float32(1.25))
    tinted = np.repeat(colours, length - 1, axis=0)
    splats.put(behind.reshape(-1, 3), shaded(tinted, opacities.ravel()), wide.ravel())


def _late(
    rows: MessageRows, arrived: Mask, positions: Floats, sizes: Floats, splats: PointBuffer
) -> None:
    """Draw a warning glow around consensus messages whose latency is ``LATE_MS`` or more."""
    chosen = np.flatnonzero(
        (rows.flight_ms >= LATE_MS) & ~arrived & (rows.fate == MessageFate.TAKEN)
    )
    if len(chosen):
        hue = np.tile(np.array(WARN, np.uint8), (len(chosen), 1))
        splats.put(positions[chosen], shaded(hue, np.full(len(chosen), 0.5)), 2.6 * sizes[chosen])


def _flashes(
    rows: MessageRows, at: Floats, arrived: Mask, seen: Floats, colours: Bytes, splats: PointBuffer,
    scale: float,
) -> None:  # fmt: skip
    """Flash the receiver of each accepted message in the message's colour."""
    chosen = np.flatnonzero(arrived & (rows.kind != _STATUS))
    if len(chosen):
        left = seen[chosen]
        size = scale * FLASH * (1.6 - 0.6 * left)
        splats.put(at[rows.receiver[chosen]], shaded(colours[chosen], 0.16 * left), size)
