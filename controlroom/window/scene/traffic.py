"""Animation of the traffic between services as beads that move along the links. No I/O.

A bead represents a fraction of a link's requests, not a single request. The number of beads shows
the request rate, their travel time shows the latency, and the fraction of broken beads shows the
error rate. The legend explains this.
"""

import math
from collections.abc import Collection, Mapping
from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import (
    CurveBuffer,
    Floats,
    Mask,
    Numbers,
    PointBuffer,
    rgba,
    shaded,
)
from controlroom.window.scene.comets import CROSS
from controlroom.window.scene.fleet import FleetLayout
from controlroom.window.scene.palette import BAD, INK, LINE, WARN
from engine.stream.state import LinkRow

MAX_BEADS_PER_LINK = 18
TOTAL_BEADS = 1_200
BEAD = 0.052
BROKEN_BEAD = 0.105
MAX_PATH_LINKS, PATH_DOTS = 16, 64
ARROW = 8
"""Index into ``shapes.heads``."""
_BEAD_COLOUR = (132, 178, 240)


def beads_of(rate: float) -> int:
    """Return how many moving dots to draw on a link that carries ``rate`` requests per second.

    An idle link gets none. Otherwise the number grows with the logarithm of the rate.
    """
    return 0 if rate <= 0.05 else min(MAX_BEADS_PER_LINK, round(2 + 5.2 * math.log10(1 + rate)))


def crossing_s(mean_ms: float) -> float:
    """Return the seconds that a traffic dot takes to cross a link with the latency ``mean_ms``.

    The time is rounded to 0.25 s, so that it does not change with every sample.
    """
    return min(6.0, round(4 * (1.4 + 0.9 * math.log10(1 + max(0.0, mean_ms)))) / 4)


def colour_of(errors: float) -> tuple[int, int, int]:
    """Return the colour in which to draw a link between two services, given its error rate."""
    return BAD if errors >= 0.1 else WARN if errors >= 0.02 else LINE


class Beads(NamedTuple):
    """The moving dots that show traffic between services, cached until a link's metrics change."""

    which: Numbers
    """The index of each bead's link."""
    phase: Floats
    """Each bead's starting position, as a fraction of its link."""
    takes_s: Floats
    broken: Mask
    shown: Floats
    left: int
    """Number of beads omitted because of the total limit."""


def beads(plan: FleetLayout, links: Mapping[str, LinkRow], dim: Floats) -> Beads:
    """Compute the moving dots that show each link's request rate, latency and error rate.

    Each link's dots are dimmed by the opacity factor given for that link.
    """
    rows = [links.get(f"{caller}>{callee}") for caller, callee in plan.links]
    counts = np.array([beads_of(row.rate) if row else 0 for row in rows], np.int64)
    shown = np.minimum(counts, max(1, TOTAL_BEADS // max(1, len(rows))))
    which = np.repeat(np.arange(len(rows)), shown)
    number = np.arange(len(which)) - np.repeat(np.cumsum(shown) - shown, shown)
    takes = np.array([crossing_s(row.mean_ms or row.p95_ms) if row else 1.0 for row in rows])
    errors = np.array([row.errors if row else 0.0 for row in rows])[which]
    # Spread the failures evenly over a link's beads, so that the error rate is easy to judge.
    broken = np.floor((number + 1) * errors) > np.floor(number * errors)
    phase = number / np.maximum(1, shown[which]) + which * 0.618
    return Beads(which, phase, takes[which], broken, dim[which], int((counts - shown).sum()))


def draw(
    plan: FleetLayout,
    found: Beads,
    t_s: float,
    splats: PointBuffer,
    heads: PointBuffer,
    *,
    still: bool,
) -> None:
    """Draw the dots that show traffic between services, with failed requests as red crosses.

    In reduced-motion mode (``still``) the dots do not move.
    """
    if not len(found.which):
        return
    u = (found.phase + (0.0 if still else t_s / found.takes_s)) % 1.0
    positions = _points_on_links(plan, found.which, u)
    fade = np.minimum(1.0, 8.0 * np.minimum(u, 1.0 - u)) * found.shown
    healthy = ~found.broken
    colours = np.empty((len(u), 3), np.uint8)
    colours[:] = _BEAD_COLOUR
    splats.put(positions[healthy], shaded(colours[healthy], 0.75 * fade[healthy]), BEAD)
    if found.broken.any():
        colours[:] = BAD
        broken = found.broken
        size = BROKEN_BEAD * np.sqrt(fade[broken])
        heads.put(positions[broken], shaded(colours[broken], np.ones(len(size))), size, CROSS)


def draw_links(
    plan: FleetLayout, links: Mapping[str, LinkRow], lines: CurveBuffer, dim: Floats
) -> None:
    """Draw a curve for each call link between two services, coloured by its error rate."""
    if not len(plan.links):
        return
    rows = [links.get(f"{caller}>{callee}") for caller, callee in plan.links]
    colours = np.stack(
        [
            rgba(colour_of(row.errors if row else 0.0), _weight(row) * float(held))
            for row, held in zip(rows, dim, strict=True)
        ]
    )
    lines.put(plan.curves, colours[:, None])


def draw_path(
    plan: FleetLayout,
    calls: Collection[tuple[str, str]],
    splats: PointBuffer,
    heads: PointBuffer,
    dim: Floats,
) -> None:
    """Draw the links of a failing path as wide, glowing lines with an arrow towards the cause."""
    u = np.linspace(0.0, 1.0, PATH_DOTS)
    for row in [i for i, it in enumerate(plan.links) if it in calls][:MAX_PATH_LINKS]:
        positions = _points_on_links(plan, np.full(PATH_DOTS, row), u)
        # The dots add up, so those of a short link must be fainter.
        length = float(np.linalg.norm(positions[-1] - positions[0]))
        splats.put(positions, rgba(BAD, min(0.7, 0.13 * length) * float(dim[row])), 0.085)
        middle = PATH_DOTS // 2
        direction = positions[middle + 1] - positions[middle - 1]
        if dim[row] == 1.0:
            heads.put(positions[middle][None], rgba(INK, 1.0), 0.27, ARROW, direction)


def _weight(row: LinkRow | None) -> float:
    if row is None:
        return 0.15
    if row.errors >= 0.02:
        return 0.9
    return min(0.6, 0.28 + 0.14 * math.log10(1 + row.rate))


def _points_on_links(plan: FleetLayout, which: Numbers, u: Floats) -> Floats:
    """Return the 3D position of each traffic dot, given its link and its progress along it (0 to 1)."""
    steps = plan.curves.shape[1] - 1
    at = np.minimum(u * steps, steps - 1e-6)
    low = at.astype(np.int64)
    part = (at - low)[:, None]
    found: Floats = plan.curves[which, low] * (1 - part) + plan.curves[which, low + 1] * part
    return found
