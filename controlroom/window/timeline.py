"""The window's history of states, messages and incident events on one time axis. No I/O.

The axis is a monotonic clock in seconds: the local clock for a live engine, and the engine's clock
for a recording. Messages carry timestamps from the engine's machine. Live messages are shifted by
the smallest delay seen for any batch, so that nothing is shown later than necessary.

All storage is bounded, and dropped items are counted. The window queries the data around one
moment, so pausing, scrubbing and slow playback cost no more than following live.
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Sequence
from operator import attrgetter

import msgspec

from engine.core.types import TraceEvent
from engine.stream.state import ScreenState, TimelineEntry
from engine.stream.state_delta import list_delta

MAX_STATES = 24_000
"""Number of states kept: 20 minutes at 20 per second. States share their unchanged rows."""
MAX_MESSAGES = 250_000
"""Number of messages kept. It exceeds the engine's trace size (200,000), so a recording fits."""
MAX_MARKS = 4_096
MAX_FLIGHT_S = 10.0
"""Maximum plausible message latency. A longer one means that the sender's clock is unreliable."""
_EVICTION_DIVISOR = 64
"""The oldest entries are evicted 1/64 of the capacity at a time, to avoid frequent list shifts."""


class TimedState(msgspec.Struct, frozen=True, gc=False):
    """A snapshot of the engine's state and the time at which the window received it."""

    t_s: float
    state: ScreenState


class TimedMessage(msgspec.Struct, frozen=True, gc=False):
    """One consensus message as recorded by its receiver, with times on the timeline's axis."""

    received_s: float
    """Time at which the message was received or rejected."""
    number: int
    """Serial number, from 1 in order of arrival at the window. Used as the message's ID for picking."""
    sent_s: float
    """Time at which the message was sent, or ``received_s`` if that is missing or implausible."""
    event: TraceEvent

    @property
    def refused(self) -> str:
        """The reason why the receiver rejected the message, or an empty string if it was accepted."""
        return self.event.refused


class TimelineMark(msgspec.Struct, frozen=True, gc=False):
    """One event of an incident with its time, for the playback bar and the captions."""

    t_s: float
    entry: TimelineEntry
    incident: str


_received = attrgetter("received_s", "number")
_time = attrgetter("t_s")


class Timeline:
    """The 3D window's history of engine states, consensus messages and incident events, by time.

    Args:
        max_moments: Maximum number of states kept.
        max_messages: Maximum number of messages kept.
    """

    def __init__(self, max_moments: int = MAX_STATES, max_messages: int = MAX_MESSAGES) -> None:
        self._max_moments = max_moments
        self._max_messages = max_messages
        self._moments: list[TimedState] = []
        self._messages: list[TimedMessage] = []
        self._marks: list[TimelineMark] = []
        self._marked: set[tuple[str, TimelineEntry]] = set()
        self._delay_s: float | None = None
        self._numbered = 0
        self.moments_forgotten = 0
        self.messages_forgotten = 0
        self.messages_lost = 0
        """Number of messages that the engine reports as dropped before they reached this client."""

    # --- input ------------------------------------------------------------------------------------

    def show(self, t_s: float, state: ScreenState) -> None:
        """Store ``state``, received at ``t_s``. A state older than the newest one is ignored."""
        if self._moments and t_s < self._moments[-1].t_s:
            return
        self._mark(t_s, state)
        self._moments.append(TimedState(t_s, state))
        if len(self._moments) > self._max_moments:
            spare = max(1, self._max_moments // _EVICTION_DIVISOR)
            del self._moments[:spare]
            self.moments_forgotten += spare

    def ingest(
        self, events: Sequence[TraceEvent], now_s: float | None = None
    ) -> Sequence[TimedMessage]:
        """Store trace messages and return them with their timeline times, in the order of ``events``.

        Args:
            events: The trace events.
            now_s: The arrival time of a live batch, or None to use the events' timestamps as they are.
        """
        if not events:
            return ()
        if now_s is None:
            self._delay_s = 0.0
        else:
            delay_s = now_s - max(event.received_ns for event in events) / 1e9
            known = self._delay_s
            self._delay_s = delay_s if known is None else min(known, delay_s)
        kept = [self._keep(event, self._delay_s) for event in events]
        excess = len(self._messages) - self._max_messages
        if excess > 0:
            excess = max(excess, self._max_messages // _EVICTION_DIVISOR)
            del self._messages[:excess]
            self.messages_forgotten += excess
        return kept

    def lose(self, count: int) -> None:
        """Add ``count`` to the number of traced messages that the engine dropped before sending them."""
        self.messages_lost += count

    def reset(self) -> None:
        """Forget the measured offset between the engine's clock and the local clock.

        This is needed when the engine process changes, because the new one may use a different clock.
        """
        self._delay_s = None

    def _keep(self, event: TraceEvent, delay_s: float) -> TimedMessage:
        self._numbered += 1
        received_s = event.received_ns / 1e9 + delay_s
        believed = 0 <= event.received_ns - event.sent_ns <= MAX_FLIGHT_S * 1e9
        sent_s = event.sent_ns / 1e9 + delay_s if event.sent_ns and believed else received_s
        sent = TimedMessage(received_s, self._numbered, sent_s, event)
        messages = self._messages
        if not messages or _received(messages[-1]) <= _received(sent):
            messages.append(sent)
        else:
            insort(messages, sent, key=_received)
        return sent

    def _mark(self, t_s: float, state: ScreenState) -> None:
        old = self._moments[-1].state.timeline if self._moments else ()
        _, entries = list_delta(old, state.timeline)
        key = state.incident.key if state.incident is not None else ""
        for entry in entries:
            if (key, entry) in self._marked:
                continue
            happened_s = t_s - max(0, state.at_ms - entry.at_ms) / 1000
            mark = TimelineMark(happened_s, entry, key)
            insort(self._marks, mark, key=_time)
            self._marked.add((key, entry))
        while len(self._marks) > MAX_MARKS:
            oldest = self._marks.pop(0)
            self._marked.discard((oldest.incident, oldest.entry))

    # --- queries ----------------------------------------------------------------------------------

    @property
    def first_s(self) -> float:
        """Time of the earliest stored state, or 0 if there is none."""
        return self._moments[0].t_s if self._moments else 0.0

    @property
    def last_s(self) -> float:
        """Time of the newest stored state, or 0 if there is none."""
        return self._moments[-1].t_s if self._moments else 0.0

    @property
    def is_empty(self) -> bool:
        """Whether no state is stored yet."""
        return not self._moments

    @property
    def counted(self) -> int:
        """Total number of messages ever stored."""
        return self._numbered

    def states_around(self, t_s: float) -> tuple[TimedState, ...]:
        """Return the last two engine states received up to ``t_s`` and the first one after it.

        They are in time order. If ``t_s`` is before the first state, only that state is returned.
        The result is empty if no state is stored.
        """
        after = bisect_right(self._moments, t_s, key=_time)
        return tuple(self._moments[max(0, after - 2) : after + 1])

    def state_at(self, t_s: float) -> ScreenState:
        """Return the engine's state at the time ``t_s``.

        If ``t_s`` is before the first stored state, return that state. If none is stored, return an
        empty state.
        """
        after = bisect_right(self._moments, t_s, key=_time)
        if not self._moments:
            return ScreenState()
        return self._moments[max(0, after - 1)].state

    def messages(self, from_s: float, to_s: float) -> Sequence[TimedMessage]:
        """Return the messages that were in flight at any time in the range, in order of arrival.

        A message is in flight from ``sent_s`` to ``received_s``, inclusive.
        """
        messages = self._messages
        first = bisect_left(messages, (from_s, 0), key=_received)
        beyond = bisect_right(messages, (to_s + MAX_FLIGHT_S, self._numbered), key=_received)
        return [sent for sent in messages[first:beyond] if sent.sent_s <= to_s]

    def marks(
        self, from_s: float = float("-inf"), to_s: float = float("inf")
    ) -> Sequence[TimelineMark]:
        """Return the incident events in the inclusive time range, in time order."""
        first = bisect_left(self._marks, from_s, key=_time)
        return self._marks[first : bisect_right(self._marks, to_s, key=_time)]
