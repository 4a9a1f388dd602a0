"""Geometry buffers for one frame: arrays that are allocated once and rewritten in place. No I/O.

A renderer can reference their memory directly, because the arrays never move. Each frame overwrites
the first ``count`` rows and clears any further rows that the previous frame used.
"""

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

Floats = NDArray[np.floating[Any]]
Bytes = NDArray[np.uint8]
Numbers = NDArray[np.int64]
Mask = NDArray[np.bool_]
Column = NDArray[Any]
"""One column of a table whose columns have different dtypes."""


class PointBuffer:
    """Buffer of the points to draw, each with a position, colour, size, shape and direction.

    A point is rendered either as a soft glowing dot (a splat) or as a small 3D mesh (a glyph).
    """

    def __init__(self, capacity: int) -> None:
        """Allocate ``capacity`` points, all invisible."""
        self.capacity = capacity
        self.count = 0
        self.dropped = 0
        """Number of points in this frame that exceeded the capacity."""
        self.version = 0
        """Counter that increases with every change, so that readers can skip unchanged buffers."""
        self.positions: Floats = np.zeros((capacity, 3), np.float32)
        self.colours: Bytes = np.zeros((capacity, 4), np.uint8)
        """Red, green, blue, opacity."""
        self.sizes: Floats = np.zeros(capacity, np.float32)
        self.shapes: Bytes = np.zeros(capacity, np.uint8)
        self.directions: Floats = np.zeros((capacity, 3), np.float32)
        self._last = 0

    def begin(self) -> None:
        """Start refilling the buffer from its first row."""
        self._last, self.count, self.dropped = self.count, 0, 0

    def put(
        self,
        positions: Floats,
        colours: Bytes,
        sizes: Floats | float,
        shapes: Bytes | int = 0,
        directions: Floats | tuple[float, float, float] = (1.0, 0.0, 0.0),
    ) -> None:
        """Append points to this frame's drawing buffer. Points beyond its capacity are dropped and counted."""
        room = self.capacity - self.count
        wanted = len(positions)
        if wanted > room:
            self.dropped += wanted - room
            positions, colours = positions[:room], colours[:room] if colours.ndim == 2 else colours
            sizes = sizes[:room] if isinstance(sizes, np.ndarray) else sizes
            shapes = shapes[:room] if isinstance(shapes, np.ndarray) else shapes
            directions = directions[:room] if isinstance(directions, np.ndarray) else directions
        rows = slice(self.count, self.count + len(positions))
        self.positions[rows] = positions
        self.colours[rows] = colours
        self.sizes[rows] = sizes
        self.shapes[rows] = shapes
        self.directions[rows] = directions
        self.count += len(positions)

    def extend(self, other: PointBuffer) -> None:
        """Append the points of another buffer."""
        if other.count:
            rows = slice(other.count)
            columns = other.positions[rows], other.colours[rows], other.sizes[rows]
            self.put(*columns, other.shapes[rows], other.directions[rows])

    def end(self) -> None:
        """Finish filling the point buffer for this frame, and hide points left over from the last frame."""
        self.version += bool(self.count or self._last)
        rest = slice(self.count, max(self._last, self.count))
        self.colours[rest] = 0
        self.sizes[rest] = 0.0


class Arcs(NamedTuple):
    """A table of circular arcs to draw, one per row.

    Angles are in radians, counter-clockwise from the right.
    """

    centres: Floats
    inner: Floats
    outer: Floats
    begin: Floats
    end: Floats
    colours: Bytes
    facing: Mask
    """Whether each arc faces the camera. The other arcs are horizontal."""


class RibbonBuffer:
    """Vertex buffer for the flat, curved strips that draw rings and gauges.

    Each strip consists of ``PARTS`` quadrilaterals and shares no vertices with other strips.
    """

    PARTS = 12

    def __init__(self, capacity: int) -> None:
        """Allocate the vertices for ``capacity`` strips."""
        self.capacity = capacity
        self.count = 0
        self.dropped = 0
        self.version = 0
        corners = capacity * (self.PARTS + 1) * 2
        self.positions: Floats = np.zeros((corners, 3), np.float32)
        self.colours: Bytes = np.zeros((corners, 4), np.uint8)
        steps = np.linspace(0.0, 1.0, self.PARTS + 1, dtype=np.float32)
        self._steps = steps
        self._last = 0

    def quads(self) -> Numbers:
        """Return the fixed vertex indexes of all quads, with shape ``(capacity * PARTS, 4)``."""
        first = np.arange(self.capacity, dtype=np.int64)[:, None] * ((self.PARTS + 1) * 2)
        low = first + np.arange(self.PARTS, dtype=np.int64) * 2
        return np.stack([low, low + 1, low + 3, low + 2], axis=-1).reshape(-1, 4)

    def begin(self) -> None:
        """Start refilling the buffer from its first row."""
        self._last, self.count, self.dropped = self.count, 0, 0

    def put(self, arcs: Arcs, right: Floats, up: Floats) -> None:
        """Convert circular arcs to vertices and append them to this frame's drawing buffer.

        ``right`` and ``up`` are the axes of the plane in which arcs that face the camera are drawn.
        """
        room = self.capacity - self.count
        if len(arcs.inner) > room:
            self.dropped += len(arcs.inner) - room
            arcs = Arcs._make(column[:room] for column in arcs)
        wanted = len(arcs.inner)
        if not wanted:
            return
        angles = arcs.begin[:, None] + (arcs.end - arcs.begin)[:, None] * self._steps
        facing = arcs.facing[:, None]
        across = np.where(facing, right, (1.0, 0.0, 0.0)).astype(np.float32)
        along = np.where(facing, up, (0.0, 1.0, 0.0)).astype(np.float32)
        spokes = (
            np.cos(angles)[..., None] * across[:, None]
            + np.sin(angles)[..., None] * (along[:, None])
        )
        self._write(
            wanted, arcs, spokes * arcs.inner[:, None, None], spokes * arcs.outer[:, None, None]
        )

    def _write(self, wanted: int, arcs: Arcs, inner: Floats, outer: Floats) -> None:
        each = (self.PARTS + 1) * 2
        rows = slice(self.count * each, (self.count + wanted) * each)
        both = np.stack([inner, outer], axis=2) + arcs.centres[:, None, None]
        self.positions[rows] = both.reshape(-1, 3)
        self.colours[rows] = np.repeat(arcs.colours, each, axis=0)
        self.count += wanted

    def end(self) -> None:
        """Finish filling the buffer for this frame, and hide the strips left over from the previous one."""
        self.version += bool(self.count or self._last)
        each = (self.PARTS + 1) * 2
        self.colours[self.count * each : max(self._last, self.count) * each] = 0


class CurveBuffer:
    """Buffer of curves with ``POINTS`` points each."""

    POINTS = 24

    def __init__(self, capacity: int) -> None:
        """Allocate ``capacity`` curves."""
        self.capacity = capacity
        self.count = 0
        self.dropped = 0
        self.version = 0
        self.positions: Floats = np.zeros((capacity * self.POINTS, 3), np.float32)
        self.colours: Bytes = np.zeros((capacity * self.POINTS, 4), np.uint8)
        self._last = 0

    def cells(self) -> Numbers:
        """Return the fixed point indexes of all curves, with shape ``(capacity, POINTS)``."""
        return np.arange(self.capacity * self.POINTS, dtype=np.int64).reshape(-1, self.POINTS)

    def begin(self) -> None:
        """Start refilling the buffer from its first row."""
        self._last, self.count, self.dropped = self.count, 0, 0

    def put(self, curves: Floats, colours: Bytes) -> None:
        """Append curves to the buffer. Curves beyond the capacity are dropped and counted.

        ``curves`` has the shape ``(m, POINTS, 3)``. ``colours`` has one RGBA value per point, ``(m,
        POINTS, 4)``, or one per curve, ``(m, 1, 4)``.
        """
        room = self.capacity - self.count
        if len(curves) > room:
            self.dropped += len(curves) - room
            curves, colours = curves[:room], colours[:room]
        rows = slice(self.count * self.POINTS, (self.count + len(curves)) * self.POINTS)
        self.positions[rows] = curves.reshape(-1, 3)
        shape = (len(curves), self.POINTS, 4)
        self.colours[rows] = np.broadcast_to(colours, shape).reshape(-1, 4)
        self.count += len(curves)

    def end(self) -> None:
        """Finish filling the curve buffer for this frame, and hide curves left over from the last frame."""
        self.version += bool(self.count or self._last)
        self.colours[self.count * self.POINTS : max(self._last, self.count) * self.POINTS] = 0


def rgba(colour: tuple[int, int, int], opacity: float) -> Bytes:
    """Combine a colour and an opacity from 0 to 1 into one row for ``PointBuffer.colours``."""
    return np.array([*colour, round(255 * min(1.0, max(0.0, opacity)))], np.uint8)


def shaded(colours: Bytes, opacities: Floats) -> Bytes:
    """Combine ``(m, 3)`` colours and opacities from 0 to 1 into an ``(m, 4)`` RGBA array."""
    out = np.empty((len(colours), 4), np.uint8)
    out[:, :3] = colours
    out[:, 3] = np.clip(opacities, 0.0, 1.0) * 255.0
    return out


def lifted(position: Floats, by: float) -> Floats:
    """Return the given 3D point raised by the given height, as an array of shape ``(1, 3)``."""
    out = np.array(position, np.float32).reshape(1, 3)
    out[0, 2] += by
    return out
