"""The scene model, which turns states and messages into the geometry of a frame. No I/O.

``SceneModel`` keeps a bounded history of its inputs. ``frame`` depends only on the render time, so
pausing, scrubbing and slow playback show exactly what was shown live.
"""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np

from controlroom.shared.row_accessors import quarantined_agents
from controlroom.window.scene import comets, fixed_objects, incident, traffic
from controlroom.window.scene.agent_ring import RingAnimation, Seats, agent_positions, seats
from controlroom.window.scene.bands import Bands
from controlroom.window.scene.buffers import CurveBuffer, Floats, PointBuffer, RibbonBuffer, lifted
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.failing_path import NO_PATH, FailingPath
from controlroom.window.scene.fleet import MAX_LINKS, FleetLayout
from controlroom.window.scene.incident_timing import IncidentTiming, compute_incident_timing
from controlroom.window.scene.layers import (
    AgentLayer,
    ChangeDetector,
    FleetLayer,
    RingPositions,
    dim_of,
)
from controlroom.window.scene.map_objects import MAX_EXTERNALS, MAX_SITES
from controlroom.window.scene.messages import MessageRows, MessageTable
from controlroom.window.scene.missing import MissingDelivery
from controlroom.window.scene.votes import RoundTally, tallies_equal, tally
from controlroom.window.timeline import TimedMessage, TimedState
from engine.stream.state import Health, ScreenState

MAX_AGENTS = 1_024
MAX_WAITING = 250_000
COUNTS_PER_S = 20


class Buffers(NamedTuple):
    """The geometry buffers that a renderer references, allocated once and rewritten in place."""

    agents: PointBuffer
    services: PointBuffer
    heads: PointBuffer
    splats: PointBuffer
    links: CurveBuffer
    lines: CurveBuffer
    floor: RibbonBuffer
    gauges: RibbonBuffer
    ribbons: RibbonBuffer


class SceneFrame(NamedTuple):
    """What one frame of the 3D scene shows: the engine's state, object positions and messages.

    Labels, panels and mouse selection use it. The geometry itself is in the buffers.
    """

    t_s: float
    state: ScreenState
    seats: Seats
    agents: Floats
    """The position of each agent, in the order of ``seats.ids``."""
    quarantine_progress: Floats
    """How far each agent has moved out of the ring because of quarantine, from 0 to 1."""
    fleet_layout: FleetLayout
    episode: IncidentTiming | None
    tally: RoundTally | None
    messages: MessageRows
    """The messages that are visible in this frame."""
    heads: Floats
    """The positions of the visible messages."""
    healthy_by_role: Mapping[str, int]
    """Number of healthy agents, by role."""
    turning: bool
    """Whether a view change is being animated."""
    reasons: Mapping[int, str]
    """The rejection reason of each rejected message, by record number."""
    lacks: Mapping[int, MissingDelivery]
    """The missing messages, by record number."""
    contradictions: Mapping[tuple[int, int, int, int], tuple[int, int]]
    """Two conflicting digests from one agent, keyed by sender, kind, view and sequence number."""
    aggregated: dict[str, int]
    """Counts of aggregated or omitted items, by description, for display in the legend."""
    path: FailingPath = NO_PATH


class SceneModel:
    """The model from which the window's frames are computed.

    Args:
        late_s: Display delay for messages. A live trace takes a few tenths of a second to arrive.
        still: Whether reduced-motion mode is on.
    """

    def __init__(self, *, late_s: float = 0.0, still: bool = False) -> None:
        self.still = still
        self.focus: frozenset[str] = frozenset()
        """IDs of the objects in focus. All others are dimmed, unless the set is empty."""
        self.buffers = Buffers(
            agents=PointBuffer(MAX_AGENTS),
            services=PointBuffer(128),
            heads=PointBuffer(comets.MAX_HEADS + 1_024),
            splats=PointBuffer(comets.MAX_SPLATS + traffic.TOTAL_BEADS + 2_048),
            links=CurveBuffer(MAX_LINKS),
            lines=CurveBuffer(64),
            floor=RibbonBuffer(1_024),
            gauges=RibbonBuffer(1_024),
            ribbons=RibbonBuffer(1_024),
        )
        self._late_s = late_s
        self._turns = RingAnimation()
        self._seats = seats(())
        self._cast: tuple[object, ...] = ()
        self._messages = MessageTable({}, ())
        self._waiting: list[TimedMessage] = []
        self._bands = Bands()
        self._fleet = FleetLayer(self.buffers.services, self.buffers.links, self.buffers.floor)
        self._agent_layer = AgentLayer(self.buffers.agents, self.buffers.lines, self.buffers.gauges)
        self._moved = ChangeDetector()
        self._at: Floats = np.zeros((0, 3), np.float32)
        self._episode: tuple[object, IncidentTiming | None] = (None, None)
        self._tally: tuple[object, RoundTally | None] = (None, None)
        self._healthy_counts_cache: tuple[object, Mapping[str, int]] = (None, {})

    @property
    def messages(self) -> MessageTable:
        """The table of all received trace messages."""
        return self._messages

    @property
    def seats(self) -> Seats:
        """The layout of the agents on the ring."""
        return self._seats

    # --- input ------------------------------------------------------------------------------------

    def show(self, t_s: float, state: ScreenState) -> None:
        """Update the scene's agents, consensus leader and quarantines from a state received at ``t_s``."""
        members = tuple((row.id, row.role) for row in state.agents.values())
        hosts = tuple(row.node_name for row in state.agents.values())
        if members and (members, hosts) != self._cast:
            self._cast = (members, hosts)
            self._seats = seats(members[:MAX_AGENTS], hosts[:MAX_AGENTS])
            number = {role: i for i, (role, _) in enumerate(self._seats.groups)}
            groups = [number[role] for role in self._seats.roles]
            self._messages = MessageTable(
                self._seats.row_of, groups, self._late_s, complete=self._seats.one_by_one
            )
        if self._waiting and self._cast:
            self._messages.take(self._waiting)
            self._waiting.clear()
        if state.swarm is not None and state.swarm.primary:
            self._turns.note(t_s, state.swarm.primary, quarantined_agents(state))

    def ingest(self, records: Sequence[TimedMessage]) -> None:
        """Add traced consensus messages to the scene.

        They are buffered until a state update has named the agents.
        """
        if self._cast:
            self._messages.take(records)
        else:
            self._waiting = [*self._waiting, *records][-MAX_WAITING:]

    # --- output -----------------------------------------------------------------------------------

    def frame(self, t_s: float, moment: TimedState | None, eye: SceneCamera) -> SceneFrame:
        """Write the geometry for ``t_s`` into the buffers and return the frame's description.

        Args:
            t_s: The render time on the timeline's axis.
            moment: The newest state up to that time, or None if there is none yet.
            eye: The camera.
        """
        state = moment.state if moment is not None else ScreenState()
        it = self._incident(moment)
        plan, buffers = self._seats, self.buffers
        at, quarantine_progress, rotation = self._sit(t_s)
        counted = self._count(t_s)
        quorum = state.swarm.quorum if state.swarm is not None else 0
        self._fleet.follow(state, self.focus)
        sitting = RingPositions(plan, at, quarantine_progress, rotation)
        self._agent_layer.follow(sitting, state, self.focus)
        self._agent_layer.count(sitting, counted, quorum, self.focus)
        holding = fixed_objects.holds_certificate(it, t_s)
        frozen = state.swarm is not None and state.swarm.frozen
        self._agent_layer.arm(holding=holding, frozen=frozen)
        self._agent_layer.face(eye)
        moving = (buffers.heads, buffers.splats, buffers.ribbons)
        for buffer in moving:
            buffer.begin()
        self._agent_layer.draw(buffers.splats, buffers.heads)
        self._fleet.draw(t_s, buffers.splats, buffers.heads, still=self.still)
        fixed_objects.actuator(holding, buffers.heads, buffers.splats)
        rows = self._messages.in_flight(t_s)
        heads = self._draw_messages(rows, at, t_s)
        if it is not None:
            brush = incident.Brush(self._bands, buffers.splats, buffers.heads, self.still)
            incident.draw(it, t_s, self._top_of, self._position_of, brush)
        self._bands.draw(buffers.ribbons, eye.right, eye.up)
        for buffer in moving:
            buffer.end()
        return SceneFrame(
            t_s, state, plan, at, quarantine_progress, self._fleet.plan, it, counted, rows, heads,
            self._wells(state), self._turns.turning(t_s), self._messages.reasons,
            self._messages.lacks, self._messages.contradictions, self._aggregated_counts(rows, state),
            path=self._fleet.path,
        )  # fmt: skip

    def _sit(self, t_s: float) -> tuple[Floats, Floats, float]:
        """Return where the agents are at ``t_s``.

        The result has their positions, how far each has moved out of the ring because of
        quarantine, and the ring's rotation.
        """
        plan = self._seats
        quarantine_progress = self._turns.quarantine_progress(plan, t_s, still=self.still)
        rotation = self._turns.rotation_at(plan, t_s, still=self.still)
        if self._moved.by(plan, rotation, float(quarantine_progress.sum())):
            self._at = agent_positions(plan, rotation, quarantine_progress)
        return self._at, quarantine_progress, rotation

    def _count(self, t_s: float) -> RoundTally | None:
        """Return the vote counts of the displayed consensus round, recomputed 20 times per second."""
        if not self._seats.ids:
            return None
        key = (math.floor(t_s * COUNTS_PER_S), self._messages.taken, self._seats)
        if self._tally[0] != key:
            self._tally = (key, self._same_or_new(tally(self._messages, len(self._seats.ids), t_s)))
        return self._tally[1]

    def _same_or_new(self, now: RoundTally | None) -> RoundTally | None:
        """Return the previous vote counts if they equal the new ones, and the new ones otherwise.

        Keeping the same object lets the vote gauges reuse their cached geometry.
        """
        old = self._tally[1]
        if old is not None and now is not None and tallies_equal(old, now):
            return old
        return now

    def _incident(self, moment: TimedState | None) -> IncidentTiming | None:
        if moment is None:
            return None
        if self._episode[0] is not moment.state:
            self._episode = (moment.state, compute_incident_timing(moment.t_s, moment.state))
        return self._episode[1]

    def _wells(self, state: ScreenState) -> Mapping[str, int]:
        """Return the number of healthy agents by role, computed once per state."""
        if self._healthy_counts_cache[0] is not state:
            counts = Counter(row.role for row in state.agents.values() if row.health is Health.OK)
            self._healthy_counts_cache = (state, counts)
        return self._healthy_counts_cache[1]

    def _draw_messages(self, rows: MessageRows, at: Floats, t_s: float) -> Floats:
        dim = None
        if self.focus:
            shown = np.array([dim_of(self.focus, f"agent:{agent}") for agent in self._seats.ids])
            dim = np.maximum(shown[rows.sender], shown[rows.receiver])
        scale = min(1.0, max(0.45, self._seats.size / 0.5))
        return comets.draw(
            rows, at, t_s, self.buffers.splats, self.buffers.heads, still=self.still,
            scale=scale, dim=dim,
        )  # fmt: skip

    def _top_of(self, service: str) -> Floats | None:
        floor = self._fleet.plan
        row = floor.row_of.get(service)
        if row is None:
            return None
        top: Floats = lifted(floor.positions[row], fixed_objects.SERVICE_HEIGHT * floor.size)[0]
        return top

    def _position_of(self, agent: str) -> Floats | None:
        row = self._seats.row_of.get(agent)
        if row is None:
            return None
        position: Floats = self._at[row]
        return position

    def _aggregated_counts(self, rows: MessageRows, state: ScreenState) -> dict[str, int]:
        buffers, floor = self.buffers, self._fleet.plan
        counts = {
            "messages drawn together": int(np.maximum(rows.records - 1, 0).sum()),
            "messages drawn as trails only": len(rows.records)
            if len(rows.records) > comets.MAX_HEADS
            else 0,
            "beads": self._fleet.beads.left,
            "services": floor.omitted_services,
            "sites": max(0, len(state.sites) - MAX_SITES),
            "external dependencies": max(0, len(state.externals) - MAX_EXTERNALS),
            "links": floor.omitted_links,
            "splats": buffers.splats.dropped,
            "heads": buffers.heads.dropped,
            "bands": sum(it.dropped for it in (buffers.ribbons, buffers.gauges, buffers.floor)),
            "records of unknown agents": self._messages.unknown_agent_records,
            "old records dropped": self._messages.forgotten,
        }
        return {what: count for what, count in counts.items() if count}
