"""User-controlled playback of a recording: pause, step and play. No I/O."""

from bisect import bisect_left, bisect_right

from controlroom.shared.recording_player import MAX_GAP_S, REPLAY_EPOCH
from controlroom.shared.store import ScreenStore
from engine.stream.connection import StateReceived
from engine.stream.recording import StreamRecording
from engine.stream.state import ScreenState
from engine.stream.wire import StateSnapshot


class Playback:
    """The recorded frames of one past incident, and the current playback position."""

    def __init__(self, recording: StreamRecording, incident: str = "") -> None:
        """Start paused at the first recorded frame that shows the given incident.

        If no frame shows the incident, start at the first timeline event.
        """
        frames = recording.frames
        assert frames, "a recording has at least one frame"
        self.store = ScreenStore(replayed=True, history=len(frames))
        """The store from which the UI draws the current frame."""
        self._times_ns = [frame.at_ns for frame in frames]
        self._things = [0]
        """Indexes of the first frame and of the frames in which the timeline changed."""
        known, began = 0, 0
        for index, frame in enumerate(frames):
            self.store.take(
                StateReceived(StateSnapshot(REPLAY_EPOCH, index + 1, frame.state), frame.at_ns)
            )
            if index and len(frame.state.timeline) != known:
                self._things.append(index)
            known = len(frame.state.timeline)
            shown = frame.state.incident
            if not began and shown is not None and shown.key == incident:
                began = index
        self._due_ns: int | None = None
        """Time at which the next frame is due, or None while paused."""
        self.store.pause()
        self.go(began or (self._things[1] if len(self._things) > 1 else 0))

    @property
    def shown(self) -> ScreenState:
        """The state at the playback position."""
        return self.store.shown

    @property
    def index(self) -> int:
        """Zero-based index of the current frame."""
        return self.last - self.store.behind

    @property
    def last(self) -> int:
        """Index of the last frame."""
        return len(self._times_ns) - 1

    @property
    def playing(self) -> bool:
        """Whether playback is running."""
        return self._due_ns is not None

    def go(self, index: int) -> None:
        """Seek to the frame with the given index, clamped to the valid range."""
        self.store.step(min(max(0, index), self.last) - self.index)

    def step(self, by: int) -> None:
        """Pause playback and step forward by the given number of frames (backward if negative)."""
        self._due_ns = None
        self.go(self.index + by)

    def next_thing(self, by: int) -> None:
        """Pause playback and jump to the next event, or to the previous one if the step is negative."""
        self._due_ns = None
        if by > 0:
            found = bisect_right(self._things, self.index)
            self.go(self._things[found] if found < len(self._things) else self.last)
        else:
            self.go(self._things[max(0, bisect_left(self._things, self.index) - 1)])

    def toggle(self, now_ns: int) -> None:
        """Start or pause playback. If playback is at the end, it restarts from the beginning."""
        if self._due_ns is not None:
            self._due_ns = None
            return
        if self.index == self.last:
            self.go(0)
        self._due_ns = now_ns + self._until_next_ns()

    def tick(self, now_ns: int) -> None:
        """Advance playback to the frame that is due at ``now_ns``."""
        while self._due_ns is not None and now_ns >= self._due_ns:
            self.go(self.index + 1)
            self._due_ns = None if self.index == self.last else self._due_ns + self._until_next_ns()

    def _until_next_ns(self) -> int:
        after = min(self.index + 1, self.last)
        return min(int(MAX_GAP_S * 1e9), self._times_ns[after] - self._times_ns[self.index])
