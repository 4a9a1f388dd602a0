"""The window's state without any widgets: received data, playback position and selection. No I/O.

The window passes in events and the time, and gets a frame to draw. A recording is loaded completely
at the start.
"""

from collections.abc import Sequence

import msgspec

from controlroom.shared.store import ScreenStore
from controlroom.window.captions import AGENTS, SERVICE
from controlroom.window.orbit import Orbit
from controlroom.window.scene.agent_ring import HEIGHT as AGENT_RING_HEIGHT
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.model import SceneFrame, SceneModel
from controlroom.window.scene.picking import PickedObject, related, search
from controlroom.window.timeline import TimedMessage, TimedState, Timeline
from controlroom.window.transport import Transport
from engine.stream.connection import Connected, EventsReceived, LinkEvent, StateReceived
from engine.stream.recording import StreamRecording
from engine.stream.state import ScreenState

PRESENTATION_DISTANCE = 17.0
"""Camera distance in presentation mode: close enough for detail, but far enough for context."""
LATE_S = 0.3
"""Display delay for live messages.

The trace reaches the engine a few tenths of a second late. Without the delay, a message would first
appear in mid-flight.
"""


class SceneSelection(msgspec.Struct, frozen=True):
    """The user's selection, as object IDs from ``scene.picking``."""

    thing: str = ""
    found: tuple[str, ...] = ()
    """The IDs of the search results."""


class Session:
    """The state of one 3D window: received data, playback position, camera and selection.

    Args:
        recording: The recording to replay, or None for a live engine.
        still: Whether reduced-motion mode is on.
    """

    def __init__(self, recording: StreamRecording | None = None, *, still: bool = False) -> None:
        live = recording is None
        self.live = live
        self.timeline = Timeline()
        self.store = ScreenStore(replayed=not live)
        self.scene = SceneModel(late_s=LATE_S if live else 0.0, still=still)
        self.transport = Transport(self.timeline, live=live)
        self.orbit = Orbit(still=still)
        self.choice = SceneSelection()
        self._epoch: int | None = None
        self._frame: SceneFrame | None = None
        if recording is not None:
            self._load(recording)

    # --- input ------------------------------------------------------------------------------------

    def take(
        self, states: Sequence[StateReceived], others: Sequence[LinkEvent], now_s: float
    ) -> None:
        """Store the state updates and the other events that arrived over the engine connection."""
        for event in others:
            self.store.take(event)
            if isinstance(event, EventsReceived):
                self._ingest(event, now_s)
        for event in states:
            self._reset_if_engine_changed(event)
            self.store.take(event)
            self._show(event.received_ns / 1e9, event.snapshot.state)

    def _reset_if_engine_changed(self, event: StateReceived) -> None:
        if self._epoch is not None and event.snapshot.epoch != self._epoch:
            self.timeline.reset()
        self._epoch = event.snapshot.epoch

    def _ingest(self, event: EventsReceived, now_s: float) -> None:
        self.timeline.lose(event.lost)
        events = [it.trace for it in event.events if it.trace is not None]
        self.scene.ingest(self.timeline.ingest(events, now_s))

    def _show(self, t_s: float, state: ScreenState) -> None:
        self.timeline.show(t_s, state)
        self.scene.show(t_s, state)

    def _load(self, recording: StreamRecording) -> None:
        for frame in recording.frames:
            self._show(frame.at_ns / 1e9, frame.state)
        self.scene.ingest(self.timeline.ingest(recording.messages))
        self.store.take(Connected(recording.source))

    # --- output -----------------------------------------------------------------------------------

    def frame(self, now_s: float, width: int, height: int) -> tuple[SceneFrame, SceneCamera]:
        """Return the frame and the camera for the time ``now_s``."""
        t_s = self.transport.position(now_s)
        known = [moment for moment in self.timeline.states_around(t_s) if moment.t_s <= t_s]
        moment = known[-1] if known else self._first()
        self._keep_up(now_s, width, height)
        eye = self.orbit.eye(width, height, now_s)
        self._frame = self.scene.frame(t_s, moment, eye)
        return self._frame, eye

    def _first(self) -> TimedState | None:
        """Return the oldest stored state of the engine, or None if there is none.

        That state is also shown when the playback position is before it.
        """
        around = self.timeline.states_around(self.timeline.first_s)
        return around[0] if around else None

    def _keep_up(self, now_s: float, width: int, height: int) -> None:
        frame = self._frame
        if frame is None:
            return
        scene_radius = float(abs(frame.agents[:, :2]).max()) if len(frame.agents) else 5.2
        self.orbit.fit(width, height, now_s, max(5.2, scene_radius))
        follows = self.orbit.view.follows
        position = self.position_of(follows) if follows else None
        if position is not None:
            self.orbit.keep_up(position, now_s)

    @property
    def shown(self) -> ScreenState:
        """The displayed state."""
        return self._frame.state if self._frame is not None else ScreenState()

    @property
    def last_frame(self) -> SceneFrame | None:
        """The most recently computed frame."""
        return self._frame

    # --- selection --------------------------------------------------------------------------------

    def choose(self, thing: str) -> None:
        """Select the scene object with the given ID and dim unrelated ones. "" clears the selection."""
        self.choice = SceneSelection(thing)
        focus = frozenset[str]()
        if thing and self._frame is not None:
            focus = related(self._frame, thing)
        self.scene.focus = focus

    def find(self, words: str) -> tuple[str, ...]:
        """Return the IDs of the scene objects whose names contain the search text, and dim all others."""
        found = tuple(search(self._frame, words)) if self._frame is not None else ()
        self.choice = SceneSelection(found=found)
        self.scene.focus = frozenset(found)
        return found

    def visit(self, picked: PickedObject, now_s: float) -> None:
        """Select an object, fly the camera to it and follow it."""
        self.choose(picked.id)
        self.orbit.go_to(picked.id, picked.position, now_s)

    def look_at(self, what: str, now_s: float, width: int, height: int) -> None:
        """Point the presentation's camera at a part of the scene, from a moderate distance."""
        it = self._frame.episode if self._frame is not None else None
        position = self.position_of(f"service:{it.service}") if it is not None else None
        if what == SERVICE and it is not None and position is not None:
            self.orbit.go_to("", (position[0], position[1], 0.9), now_s, PRESENTATION_DISTANCE)
        elif what == AGENTS:
            self.orbit.go_to("", (0.0, 0.0, AGENT_RING_HEIGHT - 0.8), now_s, PRESENTATION_DISTANCE)
        else:
            self.orbit.home(width, height, now_s)

    def next_agent(self, by: int) -> str:
        """Return the ID of the agent that is a given number of positions after the selected one.

        If no agent is selected, return the first agent.
        """
        ids = self._frame.seats.ids if self._frame is not None else ()
        if not ids:
            return ""
        kind, _, name = self.choice.thing.partition(":")
        index = ids.index(name) + by if kind == "agent" and name in ids else 0
        return f"agent:{ids[index % len(ids)]}"

    def position_of(self, thing: str) -> tuple[float, float, float] | None:
        """Return the position of an agent or a service, or None if it is not in the scene."""
        frame = self._frame
        kind, _, name = thing.partition(":")
        if frame is None:
            return None
        if kind == "agent" and name in frame.seats.row_of:
            x, y, z = frame.agents[frame.seats.row_of[name]].tolist()
            return x, y, z
        if kind == "service" and name in frame.fleet_layout.row_of:
            x, y, z = frame.fleet_layout.positions[frame.fleet_layout.row_of[name]].tolist()
            return x, y, z
        return None

    def message(self, number: int) -> TimedMessage | None:
        """Return the consensus message with the given serial number, or None if it is not found.

        Only messages within 60 s of the playback position are searched.
        """
        t_s = self._frame.t_s if self._frame is not None else 0.0
        near = self.timeline.messages(t_s - 60.0, t_s + 60.0)
        return next((sent for sent in near if sent.number == number), None)
