"""Drawing of the stationary objects: agents and their gauges, services and the actuator. No I/O."""

from collections.abc import Callable, Mapping
from typing import NamedTuple

import numpy as np

from controlroom.window.scene.agent_ring import HEIGHT, Seats
from controlroom.window.scene.bands import ArcTable, Bands
from controlroom.window.scene.buffers import (
    Bytes,
    CurveBuffer,
    Floats,
    PointBuffer,
    lifted,
    rgba,
    shaded,
)
from controlroom.window.scene.comets import CROSS
from controlroom.window.scene.fleet import FleetLayout
from controlroom.window.scene.incident import ACTUATOR
from controlroom.window.scene.incident_timing import IncidentTiming
from controlroom.window.scene.map_objects import SHAPES, kind_and_name
from controlroom.window.scene.palette import (
    BAD,
    DIM,
    GOLD,
    HEALTH,
    INK,
    KINDS,
    LINE,
    OK,
    Colour,
)
from controlroom.window.scene.votes import RoundTally
from engine.stream.state import AgentRow, Health, ServiceRow

GAUGES = ((0.84, 0.94), (1.0, 1.18))
"""Inner and outer radii of the prepare and commit gauges, for an agent of radius ``GAUGE_BODY``."""
GAUGE_BODY = 0.5
MAX_FULL_GLOW_AGENTS = 14
"""Number of agents up to which their halos are drawn at full brightness."""
SERVICE_HEIGHT = 0.42
"""Height of a service's mesh as a multiple of its radius (see ``shapes``)."""
SPIKE, BIPYRAMID = 8, 9
"""Indexes into ``shapes.heads``."""
OpacityLookup = Callable[[str], float]
"""Callback that returns an object's opacity factor by ID: 1, or less if others are in focus."""


class AgentDecorations(NamedTuple):
    """The agents' halos, markers and rings, cached for reuse across frames."""

    halos: tuple[Floats, Bytes, Floats]
    """Positions, colours and sizes of the halo splats."""
    heads: tuple[Floats, Bytes, Floats, Bytes]
    """Positions, colours, sizes and shapes of the markers above the agents."""
    bands: ArcTable


def agents(
    plan: Seats,
    at: Floats,
    rows: Mapping[str, AgentRow],
    quarantine_progress: Floats,
    bodies: PointBuffer,
    dim: OpacityLookup,
) -> AgentDecorations:
    """Draw each agent as a glowing shape that shows its role.

    The consensus leader also gets a crown, and an agent that is down gets a cross.
    """
    n = len(plan.ids)
    bands, worn = Bands(), PointBuffer(512)
    shown = np.array([dim(f"agent:{agent}") for agent in plan.ids])
    colours = plan.colours.astype(float)
    for i, agent in enumerate(plan.ids):
        row = rows.get(agent)
        if quarantine_progress[i] > 0:
            colours[i] += (np.array(BAD) - colours[i]) * quarantine_progress[i]
            _quarantine_marker(at[i], plan.size, bands, worn)
        elif row is not None and row.health is Health.BROKEN:
            colours[i] *= 0.3
            worn.put(lifted(at[i], 1.7 * plan.size), rgba(BAD, 1.0)[None], 0.2, CROSS)
        if row is not None and row.primary:
            _crown(at[i], plan.size, bands, worn)
    tint = (colours * (0.25 + 0.75 * shown[:, None])).astype(np.uint8)
    bodies.put(at, shaded(tint, np.ones(n)), plan.size, plan.shapes)
    # Blending is additive, so dim the halos when many agents are close together.
    glow = 0.16 * min(1.0, max(0.1, MAX_FULL_GLOW_AGENTS / max(1, n)))
    halos = (at, shaded(tint, glow * shown), np.full(n, 1.55 * plan.size))
    some = slice(worn.count)
    wear = (worn.positions[some], worn.colours[some], worn.sizes[some], worn.shapes[some])
    return AgentDecorations(halos, wear, bands.keep())


def _crown(at: Floats, size: float, bands: Bands, heads: PointBuffer) -> None:
    """Draw the crown that marks the consensus leader: a gold ring with spikes above the agent."""
    size = max(size, 0.3)
    middle = lifted(at, 1.45 * size)[0]
    bands.ring(middle, (0.62 * size, 0.86 * size), GOLD, 0.95)
    angles = np.arange(5) * 2 * np.pi / 5 + np.pi / 2
    around = [0.74 * size * np.cos(angles), 0.74 * size * np.sin(angles), np.full(5, 0.22 * size)]
    gold = np.tile(rgba(GOLD, 1.0), (5, 1))
    heads.put(middle + np.stack(around, axis=1), gold, 0.27 * size, SPIKE)


def _quarantine_marker(at: Floats, size: float, bands: Bands, heads: PointBuffer) -> None:
    """Draw a dashed red ring around a quarantined agent, and a cross above it."""
    bands.ring(at, (1.75 * size, 1.95 * size), BAD, 0.95, facing=True, dashes=10)
    heads.put(lifted(at, 1.9 * size), rgba(BAD, 1.0)[None], 0.2, CROSS)


def gauges(
    plan: Seats,
    at: Floats,
    tally: RoundTally | None,
    quorum: int,
    quarantine_progress: Floats,
    bands: Bands,
    dim: OpacityLookup,
) -> None:
    """Draw circular gauges of the votes that each agent has received in the current consensus round.

    A notch marks the quorum.
    """
    n = len(plan.ids)
    if not n or not quorum:
        return
    if not plan.one_by_one:
        _shared_gauge(plan, tally, quorum, bands)
        return
    scale = plan.size / GAUGE_BODY
    for i, agent in enumerate(plan.ids):
        if quarantine_progress[i] > 0:
            continue
        prepares = int(tally.prepares[i]) if tally else 0
        commits = int(tally.commits[i]) if tally else 0
        against = int(tally.against[i]) if tally else 0
        for (inner, outer), votes, kind in zip(
            GAUGES, (prepares, commits), ("prepare", "commit"), strict=True
        ):
            colour: Colour = OK if votes >= quorum else KINDS[kind].colour
            lies = against if kind == "prepare" else 0
            rest = max(0, n - votes - lies)
            parts = [(votes, colour, 0.95), (rest, LINE, 0.28), (lies, BAD, 0.95)]
            bands.gauge(
                at[i], (inner * scale, outer * scale), n, parts,
                mark=quorum if kind == "commit" else 0, ink=INK, opacity=dim(f"agent:{agent}"),
            )  # fmt: skip


def _shared_gauge(plan: Seats, tally: RoundTally | None, quorum: int, bands: Bands) -> None:
    """Draw two central gauges in place of per-agent gauges, for a large swarm.

    They show how many agents have received a quorum of prepare votes and of commit votes.
    """
    n = len(plan.ids)
    prepared = int((tally.prepares >= quorum).sum()) if tally else 0
    committed = int((tally.commits >= quorum).sum()) if tally else 0
    centre = np.array((0.0, 0.0, HEIGHT))
    for radius, count, kind in (
        ((1.15, 1.27), prepared, "prepare"),
        ((1.36, 1.56), committed, "commit"),
    ):
        colour = OK if count >= quorum else KINDS[kind].colour
        parts = [(count, colour, 0.95), (n - count, LINE, 0.28)]
        bands.gauge(centre, radius, n, parts, mark=quorum, ink=INK)


def services(
    plan: FleetLayout, rows: Mapping[str, ServiceRow], callers: set[str], bodies: PointBuffer, heads: PointBuffer,
    bands: Bands, dim: OpacityLookup,
) -> None:  # fmt: skip
    """Draw each service with a ring whose dash pattern and colour both show its health."""
    colours = np.empty((len(plan.names), 4), np.uint8)
    for i, name in enumerate(plan.names):
        row = rows.get(name)
        health = row.health if row is not None else Health.UNKNOWN
        shown = dim(f"service:{name}")
        hue = _SERVICE_COLOUR if row is not None or name in callers else DIM
        hue = _KIND_COLOURS.get(kind_and_name(name)[0], hue)
        hue = BAD if health is Health.BROKEN and row is not None else hue
        colours[i] = (*(int(part * (0.25 + 0.75 * shown)) for part in hue), 255)
        if row is None:
            continue
        status = HEALTH[health]
        dashes = {Health.OK: 0, Health.WARN: 12, Health.BROKEN: 6, Health.UNKNOWN: 24}[health]
        wide = 0.055 if health is Health.OK else 0.13
        radius = plan.size * 1.18
        foot = plan.positions[i] + np.array((0.0, 0.0, 0.03), np.float32)
        bands.ring(
            foot,
            (radius, radius + wide),
            status.colour,
            (0.55 if health is Health.OK else 0.95) * shown,
            dashes=dashes,
        )
        if health is Health.BROKEN:
            top = lifted(plan.positions[i], (SERVICE_HEIGHT + 0.62) * plan.size)
            heads.put(top, rgba(BAD, shown)[None], 0.26, CROSS)
    bodies.put(
        plan.positions,
        colours,
        plan.size,
        np.array(
            [
                1 if name not in rows else SHAPES.get(kind_and_name(name)[0], 0)
                for name in plan.names
            ],
            np.uint8,
        ),
    )


_SERVICE_COLOUR = (62, 108, 184)
_KIND_COLOURS = {"site": (70, 160, 170), "external": (150, 120, 180)}


def holds_certificate(it: IncidentTiming | None, t_s: float) -> bool:
    """Check whether, at ``t_s``, the animation shows the actuator holding a plan's certificate.

    The certificate is the quorum of agent signatures that authorizes the plan.
    """
    return it is not None and it.carried_s <= t_s < min(it.struck_s, it.closed_s)


def actuator(holding: bool, heads: PointBuffer, splats: PointBuffer) -> None:
    """Draw the actuator, in gold while it holds a quorum's signed authorization for a plan."""
    hue = GOLD if holding else _STEEL
    heads.put(ACTUATOR[None], rgba(hue, 1.0)[None], 0.36, BIPYRAMID, (1.0, 0.0, 0.0))
    if holding:
        splats.put(ACTUATOR[None], rgba(GOLD, 0.35)[None], 0.62)


def actuator_rings(holding: bool, frozen: bool, bands: Bands) -> None:
    """Draw a ring around the actuator, and two more rings while automation is frozen."""
    hue = GOLD if holding else _STEEL
    bands.ring(ACTUATOR, (0.52, 0.56), hue, 0.8 if holding else 0.35)
    if frozen:
        ice = KINDS["pre-prepare"].colour
        for radius in (0.62, 0.78):
            bands.ring(ACTUATOR, (radius, radius + 0.07), ice, 0.95, facing=True)


_STEEL = (150, 168, 200)


def draw_ring(
    plan: Seats,
    rotation: float,
    quarantine_progress: Floats,
    at: Floats,
    lines: CurveBuffer,
    bands: Bands,
) -> None:
    """Draw the ring on which the agents sit.

    A dashed line connects each quarantined agent, drawn outside the ring, to its former position.
    """
    ring_radius = float(plan.radius.min()) if len(plan.ids) else 0.0
    if not ring_radius:
        return
    points = CurveBuffer.POINTS
    parts = np.linspace(0, 2 * np.pi, 8 * (points - 1) + 1)
    rows = np.arange(8)[:, None] * (points - 1) + np.arange(points)
    angles = parts[rows] + rotation
    ring = np.stack(
        [ring_radius * np.cos(angles), ring_radius * np.sin(angles), np.full_like(angles, HEIGHT)],
        axis=-1,
    )
    lines.put(ring, rgba(LINE, 0.75)[None, None].repeat(8, axis=0))
    for i in np.flatnonzero(quarantine_progress > 0.02):
        angle = plan.angle[i] + rotation
        seat = np.array(
            (plan.radius[i] * np.cos(angle), plan.radius[i] * np.sin(angle), HEIGHT + plan.rise[i])
        )
        tether = seat + (at[i] - seat) * np.linspace(0, 1, points)[:, None]
        colours = np.tile(rgba(BAD, 0.9), (points, 1))
        colours[np.arange(points) % 4 >= 2, 3] = 0
        lines.put(tether[None], colours[None])
        bands.ring(seat, (0.95 * plan.size, 1.1 * plan.size), BAD, 0.7, dashes=8)
