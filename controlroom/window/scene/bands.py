"""Batched drawing of the arcs that make up rings, gauges and crowns. No I/O."""

from itertools import pairwise

import numpy as np

from controlroom.window.scene.buffers import Arcs, Floats, RibbonBuffer
from controlroom.window.scene.palette import Colour

FULL_CIRCLE = 2 * np.pi
TOP = np.pi / 2
GAP = 0.07
"""Gap between two segments of a gauge, as a fraction of one segment."""
_COLUMNS = 12
ArcTable = Floats
"""A cached array of arcs, one per row."""
_Row = tuple[float, float, float, float, float, float, float, int, int, int, float, bool]


class Bands:
    """Collector for the circular arcs (rings and gauges) to draw in one frame of the 3D scene."""

    def __init__(self) -> None:
        self._rows: list[_Row] = []
        self._kept: list[ArcTable] = []

    def arc(
        self,
        centre: Floats,
        radius: tuple[float, float],
        span: tuple[float, float],
        colour: Colour,
        opacity: float,
        *,
        facing: bool,
    ) -> None:
        """Add an arc, bounded by two radii and two angles, to the shapes drawn in this frame."""
        if opacity <= 0.003:
            return
        x, y, z = centre.tolist()
        self._rows.append((x, y, z, *radius, *span, *colour, min(1.0, opacity), facing))

    def ring(
        self,
        centre: Floats,
        radius: tuple[float, float],
        colour: Colour,
        opacity: float,
        *,
        facing: bool = False,
        dashes: int = 0,
        rotation: float = 0.0,
    ) -> None:
        """Add a full ring, solid or dashed, to the shapes drawn in this frame."""
        if not dashes:
            for part in range(4):
                span = (rotation + part * FULL_CIRCLE / 4, rotation + (part + 1) * FULL_CIRCLE / 4)
                self.arc(centre, radius, span, colour, opacity, facing=facing)
            return
        step = FULL_CIRCLE / dashes
        for dash in range(dashes):
            begin = rotation + dash * step
            self.arc(centre, radius, (begin, begin + 0.58 * step), colour, opacity, facing=facing)

    def gauge(
        self,
        centre: Floats,
        radius: tuple[float, float],
        of: int,
        parts: list[tuple[int, Colour, float]],
        *,
        mark: int,
        ink: Colour,
        opacity: float = 1.0,
    ) -> None:
        """Add a circular gauge whose segments fill clockwise from the top, with a threshold notch.

        Args:
            centre: The gauge's centre.
            radius: The inner and outer radius.
            of: Total number of segments.
            parts: The number, colour and opacity of each run of segments, in order.
            mark: Number of segments before the notch, or 0 for no notch.
            ink: The notch's colour.
            opacity: Opacity of the whole gauge.
        """
        if of <= 0:
            return
        step = FULL_CIRCLE / of
        gap = GAP * step if of <= 64 else 0.0
        at = 0
        for count, colour, seen in parts:
            count = min(count, of - at)
            if of <= 64:
                for segment in range(at, at + count):
                    span = (TOP - segment * step - gap / 2, TOP - (segment + 1) * step + gap / 2)
                    self.arc(centre, radius, span, colour, seen * opacity, facing=True)
            else:
                self._long(
                    centre,
                    radius,
                    (TOP - at * step, TOP - (at + count) * step),
                    colour,
                    seen * opacity,
                )
            at += count
        if mark:
            width = radius[1] - radius[0]
            angle = TOP - mark * step
            radii = (radius[0] - 0.55 * width, radius[1] + 0.75 * width)
            half = 0.035 if of <= 64 else 0.03
            self.arc(centre, radii, (angle - half, angle + half), ink, opacity, facing=True)

    def _long(
        self, centre: Floats, radius: tuple[float, float], span: tuple[float, float],
        colour: Colour, opacity: float,
    ) -> None:  # fmt: skip
        """Add an arc of any length to this frame's shapes, split into pieces short enough to look round."""
        pieces = max(1, round(abs(span[1] - span[0]) / (FULL_CIRCLE / 6)))
        ends = np.linspace(span[0], span[1], pieces + 1)
        for begin, end in pairwise(ends.tolist()):
            self.arc(centre, radius, (begin, end), colour, opacity, facing=True)

    def keep(self) -> ArcTable:
        """Return the arcs collected for this frame as a table that later frames can reuse, and clear them."""
        table = np.array(self._rows, np.float32).reshape(-1, _COLUMNS)
        self._rows.clear()
        return table

    def add(self, table: ArcTable) -> None:
        """Add a table of arcs, saved from an earlier frame, to the shapes drawn in this frame."""
        self._kept.append(table)

    def draw(self, ribbons: RibbonBuffer, right: Floats, up: Floats) -> None:
        """Write the arcs collected for this frame to the given vertex buffer, then clear the collection."""
        table = np.concatenate([*self._kept, self.keep()])
        self._kept.clear()
        if not len(table):
            return
        colours = np.empty((len(table), 4), np.uint8)
        colours[:, :3] = table[:, 7:10]
        colours[:, 3] = table[:, 10] * 255
        arcs = Arcs(
            table[:, :3], table[:, 3], table[:, 4], table[:, 5], table[:, 6], colours,
            table[:, 11] > 0,
        )  # fmt: skip
        ribbons.put(arcs, right, up)
