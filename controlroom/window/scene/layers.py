"""Caches for the parts of the scene that rarely change: fleet, agents and gauges. No I/O.

The state changes a few times per second, while frames are drawn 60 times per second. Geometry that
depends only on the state is computed once and reused. Caching does not change the result.
"""

from typing import NamedTuple

import numpy as np

from controlroom.window.scene import fixed_objects, traffic
from controlroom.window.scene.agent_ring import Seats
from controlroom.window.scene.bands import ArcTable, Bands
from controlroom.window.scene.buffers import CurveBuffer, Floats, PointBuffer, RibbonBuffer
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.failing_path import NO_PATH, FailingPath, failing_path
from controlroom.window.scene.fleet import FleetLayout, lay_out_fleet
from controlroom.window.scene.hosts import draw_hosts, host_appearance, services_by_host
from controlroom.window.scene.map_objects import FloorRows, floor_rows
from controlroom.window.scene.votes import RoundTally
from engine.stream.state import Health, ScreenState

DIMMED_OPACITY = 0.14
"""Opacity factor of objects that are not in focus."""
OFF_PATH_OPACITY = 0.55
"""Opacity factor of the other links while a failing path is shown."""
_EMPTY_LAYOUT = lay_out_fleet((), (), CurveBuffer.POINTS)
_EAST, _NORTH = np.array((1.0, 0.0, 0.0)), np.array((0.0, 1.0, 0.0))


class ChangeDetector:
    """Remembers the values from its previous call, so that unchanged geometry is not rebuilt."""

    def __init__(self) -> None:
        self._things: tuple[object, ...] | None = None

    def by(self, *things: object) -> bool:
        """Check whether the arguments differ from those of the previous call.

        Floats and bools are compared by value, and all other objects by identity.
        """
        before, self._things = self._things, things
        if before is None or len(before) != len(things):
            return True
        return any(
            old is not new and not (isinstance(new, float | bool) and old == new)
            for old, new in zip(before, things, strict=True)
        )


def dim_of(focus: frozenset[str], name: str) -> float:
    """Return the opacity factor of the named scene object.

    If any objects are highlighted (``focus``), all other objects are dimmed.
    """
    return 1.0 if not focus or name in focus else DIMMED_OPACITY


class FleetLayer:
    """The cached geometry of the services and the links between them."""

    def __init__(self, bodies: PointBuffer, links: CurveBuffer, floor: RibbonBuffer) -> None:
        self._bodies, self._links, self._floor = bodies, links, floor
        self._crosses = PointBuffer(128 + traffic.MAX_PATH_LINKS)
        self._glow = PointBuffer(traffic.MAX_PATH_LINKS * traffic.PATH_DOTS)
        self.path: FailingPath = NO_PATH
        self._bands = Bands()
        self._changed, self._rebuilt = ChangeDetector(), ChangeDetector()
        self._names: tuple[object, ...] = ()
        self._appearances: tuple[object, ...] = ()
        self.plan: FleetLayout = _EMPTY_LAYOUT
        self.beads = traffic.beads(_EMPTY_LAYOUT, {}, np.zeros(0))

    def follow(self, state: ScreenState, focus: frozenset[str]) -> None:
        """Rebuild the fleet's geometry if the services, their links or the highlighted objects changed."""
        if not self._changed.by(
            state.services,
            state.links,
            state.sites,
            state.externals,
            state.map,
            state.mutes,
            focus,
            state.nodes,
            state.hosts,
            state.incident,
            state.beside,
        ):
            return
        rows = floor_rows(state)
        self._stand(rows, services_by_host(state))
        plan = self.plan
        dim = np.array([dim_of(focus, f"link:{a}>{b}") for a, b in plan.links])
        self.path = failing_path(state)
        if self.path.links and not focus:
            dim *= [1.0 if it in self.path.links else OFF_PATH_OPACITY for it in plan.links]
        self.beads = traffic.beads(plan, rows.links, dim)
        self._links.begin()
        traffic.draw_links(plan, rows.links, self._links, dim)
        self._links.end()
        # Most states change only the traffic, which the bodies and their rings do not show.
        healths = [it.health for it in rows.bodies.values()]
        hosts = [host_appearance(state, it.name) for it in plan.hosts]
        appearances = (self._names, healths, hosts, self.path, focus)
        if appearances == self._appearances:
            return
        self._appearances = appearances
        for buffer in (self._bodies, self._floor, self._crosses, self._glow):
            buffer.begin()
        traffic.draw_path(plan, self.path.links, self._glow, self._crosses, dim)
        draw_hosts(plan, state, self._bands)
        callers = {caller for caller, _ in plan.links}
        fixed_objects.services(
            plan, rows.bodies, callers, self._bodies, self._crosses, self._bands,
            lambda name: dim_of(focus, name),
        )  # fmt: skip
        self._bands.draw(self._floor, _EAST, _NORTH)
        for buffer in (self._bodies, self._floor):
            buffer.end()

    def _stand(self, rows: FloorRows, hosts: dict[str, tuple[str, ...]]) -> None:
        calls = tuple((row.caller, row.callee) for row in rows.links.values())
        names = (tuple(rows.bodies), calls, hosts)
        if names != self._names:
            self._names = names
            self.plan = lay_out_fleet(rows.bodies, calls, CurveBuffer.POINTS, hosts)

    def draw(self, t_s: float, splats: PointBuffer, heads: PointBuffer, *, still: bool) -> None:
        """Draw the per-frame parts: the moving traffic and the markers above the services."""
        heads.extend(self._crosses)
        splats.extend(self._glow)
        traffic.draw(self.plan, self.beads, t_s, splats, heads, still=still)


class RingPositions(NamedTuple):
    """The layout and rotation of the ring of agents at one moment."""

    plan: Seats
    at: Floats
    """The position of each agent."""
    quarantine_progress: Floats
    rotation: float


class AgentLayer:
    """The cached geometry of the agents, their ring and their vote gauges."""

    def __init__(self, bodies: PointBuffer, ring: CurveBuffer, gauges: RibbonBuffer) -> None:
        self._bodies, self._ring, self._ribbons = bodies, ring, gauges
        self._bands = Bands()
        self._seated, self._counted, self._faced = (
            ChangeDetector(),
            ChangeDetector(),
            ChangeDetector(),
        )
        self._kept: fixed_objects.AgentDecorations | None = None
        self._around: ArcTable = self._bands.keep()
        self._gauges: ArcTable = self._bands.keep()
        self._rings: ArcTable = self._bands.keep()
        self._armed, self._reported = ChangeDetector(), ChangeDetector()
        self._appearances: list[tuple[str, Health, bool]] = []
        """What is drawn of the agents' rows. It stays the same object while that is unchanged."""

    def follow(self, sitting: RingPositions, state: ScreenState, focus: frozenset[str]) -> None:
        """Rebuild the agents' geometry if their positions, their state or the highlighted objects changed."""
        plan, at, quarantine_progress, rotation = sitting
        if self._reported.by(state.agents):
            appearances = [(it.id, it.health, it.primary) for it in state.agents.values()]
            self._appearances = (
                self._appearances if appearances == self._appearances else appearances
            )
        if not self._seated.by(plan, at, self._appearances, focus):
            return
        self._bodies.begin()
        self._kept = fixed_objects.agents(
            plan,
            at,
            state.agents,
            quarantine_progress,
            self._bodies,
            lambda name: dim_of(focus, name),
        )
        self._bodies.end()
        self._ring.begin()
        fixed_objects.draw_ring(plan, rotation, quarantine_progress, at, self._ring, self._bands)
        self._ring.end()
        self._around = self._bands.keep()

    def count(
        self, sitting: RingPositions, tally: RoundTally | None, quorum: int, focus: frozenset[str]
    ) -> None:
        """Rebuild the vote gauges if their inputs have changed."""
        plan, at, quarantine_progress, _ = sitting
        if self._counted.by(plan, at, tally, float(quorum), focus):
            fixed_objects.gauges(
                plan,
                at,
                tally,
                quorum,
                quarantine_progress,
                self._bands,
                lambda name: dim_of(focus, name),
            )
            self._gauges = self._bands.keep()

    def arm(self, *, holding: bool, frozen: bool) -> None:
        """Rebuild the status rings drawn around the actuator if its status has changed.

        The status is whether the actuator holds the agents' signed authorization for a plan, and
        whether automation is frozen.
        """
        if self._armed.by(holding, frozen):
            fixed_objects.actuator_rings(holding, frozen, self._bands)
            self._rings = self._bands.keep()

    def face(self, eye: SceneCamera) -> None:
        """Turn the gauges and rings to face the camera, if they or the camera have changed."""
        camera_axes = tuple(eye.right.tolist() + eye.up.tolist())
        if self._faced.by(self._kept, self._around, self._gauges, self._rings, *camera_axes):
            self._ribbons.begin()
            if self._kept is not None:
                self._bands.add(self._kept.bands)
            self._bands.add(self._around)
            self._bands.add(self._gauges)
            self._bands.add(self._rings)
            self._bands.draw(self._ribbons, eye.right, eye.up)
            self._ribbons.end()

    def draw(self, splats: PointBuffer, heads: PointBuffer) -> None:
        """Draw the agents' cached halos and markers."""
        if self._kept is not None:
            splats.put(*self._kept.halos)
            heads.put(*self._kept.heads)
