"""Buffers of recently published states and events, and their encoding into frames. No I/O.

A state gets a sequence number when it is first sent. The newest ``STATE_RING_SIZE`` states are kept, sharing
their rows, so that a client at any of them can catch up with one merged delta. Events are kept in
one shared ring buffer, with a cursor per client. Frames that several clients need are encoded only
once.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from itertools import islice

import msgspec

from engine.stream.frames import (
    delta_frame,
    events_frame,
    snapshot_frame,
    snapshot_payload,
    text_frame,
)
from engine.stream.state import ScreenState
from engine.stream.state_delta import diff
from engine.stream.wire import (
    EventsLost,
    Lane,
    LaneEvent,
    LaneEventBatch,
    ResumePosition,
    StateSnapshot,
)

STATE_RING_SIZE = 256
"""Number of states from which a client can resume: 12 s at 20 per second."""
EVENT_RING_SIZE = 65_536
MAX_EVENTS_PER_FRAME = 512
"""Maximum number of events per frame, which keeps a frame well below the send buffer's size."""
HEARTBEAT_S = 1.0
"""Interval between updates while nothing but the timestamp changes."""
NO_STATE = -1
"""Sequence number that marks a client as having no state."""


class EventRing:
    """Ring buffer of the newest events, numbered from 1."""

    def __init__(self, size: int = EVENT_RING_SIZE) -> None:
        self._events: deque[LaneEvent] = deque(maxlen=size)
        self.last = 0

    def extend(self, events: Iterable[LaneEvent]) -> None:
        """Append ``events``, dropping the oldest ones if the buffer is full."""
        for event in events:
            self._events.append(event)
            self.last += 1

    @property
    def first(self) -> int:
        """Number of the oldest event in the buffer."""
        return self.last - len(self._events) + 1

    def after(self, number: int, limit: int) -> list[LaneEvent]:
        """Return up to ``limit`` events that follow the event with the sequence number ``number``.

        The first of them must still be in the buffer.
        """
        skip = number + 1 - self.first
        return list(islice(self._events, skip, skip + limit))


class Cursor(msgspec.Struct, frozen=True):
    """A client's position in the stream: the sequence numbers of the last state and event sent to it.

    Clients that were sent the same frames share one cursor object.
    """

    seq: int = NO_STATE
    eseq: int = 0


class Publication:
    """Buffer of recent states and events, which builds the frames that bring a client up to date."""

    def __init__(self, epoch: int) -> None:
        self.current = StateSnapshot(epoch, 0, ScreenState())
        self.events = EventRing()
        self._ring: dict[int, StateSnapshot] = {0: self.current}
        self._t_ns = 0
        self._next: ScreenState | None = None
        self._committed_s = float("-inf")
        self._ready: dict[tuple[str, Sequence[Lane], Cursor, int], tuple[bytes, Cursor]] = {}
        self._payloads: dict[str, bytes] = {}
        self.encoded = 0
        """Number of frame bundles that were encoded instead of found in the cache."""

    def offer(self, state: ScreenState) -> None:
        """Queue ``state`` for publication, replacing any queued state that has not been published yet."""
        self._next = state

    def happened(self, events: Iterable[LaneEvent]) -> None:
        """Append timeline, ledger or trace events to the buffer of events to send to clients."""
        self.events.extend(events)
        self._ready.clear()

    @property
    def waiting(self) -> bool:
        """Whether a state is queued for publication."""
        return self._next is not None

    def commit(self, now_s: float, t_ns: int) -> bool:
        """Make the queued state the current one, with the next sequence number. Return True if done.

        Returns False if no state is queued. A state in which only the time has changed stays queued
        until the next heartbeat.
        """
        if self._next is None:
            return False
        late = now_s - self._committed_s >= HEARTBEAT_S * 0.9
        if not late and diff(self.current.state, self._next).only_time:
            return False
        self._committed_s, self._t_ns = now_s, t_ns
        self.current = StateSnapshot(self.current.epoch, self.current.seq + 1, self._next)
        self._next = None
        self._ring[self.current.seq] = self.current
        self._ring.pop(self.current.seq - STATE_RING_SIZE, None)
        self._ready.clear()
        self._payloads.clear()
        return True

    def cursor(self, resume: ResumePosition | None) -> Cursor:
        """Return the position in the stream at which a newly connected client starts.

        ``resume`` is the position that a reconnecting client asked for, or None for a new client.
        """
        if resume is None:
            return Cursor(NO_STATE, self.events.last)
        if resume.epoch != self.current.epoch:
            return Cursor(NO_STATE, 0)
        seq = resume.seq if 0 < resume.seq <= self.current.seq else NO_STATE
        return Cursor(seq, max(0, min(resume.eseq, self.events.last)))

    def is_current(self, cursor: Cursor, lanes: Sequence[Lane]) -> bool:
        """Check whether a client at ``cursor`` has received the newest state and all its events."""
        return cursor.seq == self.current.seq and (not lanes or cursor.eseq == self.events.last)

    def bundle(
        self, form: str, lanes: Sequence[Lane], cursor: Cursor, skipped: int = 0
    ) -> tuple[bytes, Cursor]:
        """Return the WebSocket frames that a client needs next, joined, and its position after them.

        Args:
            form: The client's subprotocol (binary or JSON).
            lanes: The kinds of event that the client subscribed to.
            cursor: The client's current position in the stream.
            skipped: Number of states that the client was too slow for. If not 0, it gets a snapshot.
        """
        key = (form, lanes, cursor, skipped)
        found = self._ready.get(key)
        if found is None:
            events, eseq = self._event_frames(form, lanes, cursor.eseq)
            frames = events + self._state_frame(form, cursor, skipped)
            found = frames, Cursor(self.current.seq, eseq)
            self.encoded += 1
            self._ready[key] = found
        return found

    def _state_frame(self, form: str, cursor: Cursor, skipped: int) -> bytes:
        current = self.current
        if cursor.seq == current.seq and not skipped:
            return b""
        old = None if skipped else self._ring.get(cursor.seq)
        if old is not None:
            delta = delta_frame(form, old, current, self._t_ns)
            # Always send a single-step delta. Send a merged one only if it is smaller than a
            # snapshot.
            if old.seq + 1 == current.seq or len(delta) < len(self._snapshot(form, 0)):
                return delta
        return self._snapshot(form, skipped)

    def _snapshot(self, form: str, skipped: int) -> bytes:
        current = self.current
        if form not in self._payloads:
            self._payloads[form] = snapshot_payload(form, current.state)
        marked = StateSnapshot(current.epoch, current.seq, current.state, bool(skipped), skipped)
        return snapshot_frame(form, marked, self._payloads[form], self._t_ns)

    def _event_frames(self, form: str, lanes: Sequence[Lane], eseq: int) -> tuple[bytes, int]:
        ring = self.events
        if not lanes or eseq == ring.last:
            return b"", ring.last
        lost = b""
        if eseq + 1 < ring.first:
            lost = text_frame(EventsLost(eseq + 1, ring.first - 1))
            eseq = ring.first - 1
        found = ring.after(eseq, MAX_EVENTS_PER_FRAME)
        upto = eseq + len(found)
        wanted = tuple(event for event in found if event.lane in lanes)
        message = LaneEventBatch(self.current.epoch, eseq, upto, wanted)
        return lost + events_frame(form, message, self._t_ns), upto
