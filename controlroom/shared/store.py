"""The UI state of the console and the window: engine updates plus user navigation. No I/O.

The store uses no widgets and no clock; time is passed in as monotonic nanoseconds. It keeps the
last minute of states, which share their unchanged rows, so that the user can pause and step back
while live updates continue.
"""

from collections import deque
from enum import StrEnum

import msgspec

from controlroom.shared.drills import DrillResultMessage, finished_drill
from engine.core.installation import COMMAND
from engine.stream.connection import (
    Connected,
    EventsReceived,
    LinkEvent,
    ReconnectPending,
    ReplyReceived,
    StateReceived,
)
from engine.stream.state import QuestionRow, ScreenState, TimelineEntry
from engine.stream.wire import CommandReply

HISTORY_LENGTH = 600
"""Number of states kept for stepping back: one minute at ten updates per second."""
STALE_NS = 3_000_000_000
"""Age at which the state counts as stale. The engine sends at least one update per second."""
MAX_STARTING_ATTEMPTS = 30
"""Connection attempts after which an engine no longer counts as starting: about 30 s."""


_NOTHING = ScreenState()
TIMELINE_HINT = f"for its timeline, run {COMMAND} incident show"
"""Placeholder for the timeline of other open incidents, since the engine sends only one timeline."""


class LinkStatus(StrEnum):
    """The status of the client's connection to the engine."""

    CONNECTING = "connecting"
    LIVE = "live"
    STALE = "stale"
    WAITING = "waiting"
    REPLAY = "replay"
    """A recording is being shown, so no commands can be sent."""


class ReceivedState(msgspec.Struct, frozen=True, gc=False):
    """A snapshot of the engine's state and the time at which the UI client received it."""

    number: int
    """Sequence number that starts at 1 and has no gaps, even across reconnects."""
    received_ns: int
    state: ScreenState


class ScreenStore:
    """A UI client's copy of the engine's state, with the last minute of updates for stepping back.

    It also holds where the user has paused and what the user has selected.
    """

    def __init__(self, *, replayed: bool = False, history: int = HISTORY_LENGTH) -> None:
        """Create an empty store.

        Args:
            replayed: Whether the updates come from a recording instead of a live engine.
            history: Number of states to keep for stepping back.
        """
        self._replayed = replayed
        self._moments: deque[ReceivedState] = deque(maxlen=history)
        self._held: ReceivedState | None = None
        self._connected = False
        self._waiting: ReconnectPending | None = None
        self._replies: deque[CommandReply] = deque(maxlen=16)
        self._news: deque[DrillResultMessage] = deque(maxlen=16)
        self.epoch = 0
        """Identifier of the engine start that the live state comes from."""
        self.gaps = 0
        """Number of updates that the engine skipped because this client was too slow."""
        self.answers_names = False
        """Whether this client can answer prompts about unknown names in the telemetry."""
        self.answered: set[str] = set()
        """Telemetry names that the user has already answered. The engine may still list them briefly."""
        self._chosen = ("", 0)
        """Key of the incident that the user selected, and the time of selection.

        An empty key means the incident that the engine selected.
        """
        self._views: deque[tuple[ScreenState, tuple[str, int], ScreenState]] = deque(maxlen=2)
        """Cache of (state, selection, resulting view) for the live state and the paused state."""
        self.selected: dict[str, str] = {}
        """ID of the selected item, by panel. IDs are used because row positions change."""

    # --- incoming events --------------------------------------------------------------------------

    def take(self, event: LinkEvent) -> None:
        """Update the store from an event of the engine connection, such as a new state or a reply."""
        match event:
            case Connected():
                self._connected, self._waiting = True, None
            case ReconnectPending():
                self._connected, self._waiting = False, event
            case StateReceived(snapshot, received_ns):
                number = self._moments[-1].number + 1 if self._moments else 1
                if self._moments and (drill_result := finished_drill(self.live, snapshot.state)):
                    self._news.append(drill_result)
                self._moments.append(ReceivedState(number, received_ns, snapshot.state))
                self.epoch = snapshot.epoch
                self.gaps += snapshot.skipped
            case ReplyReceived(reply):
                self._replies.append(reply)
            case EventsReceived():
                pass  # The state already includes as much of the timeline and ledger as is drawn.

    def replies(self) -> list[CommandReply]:
        """Return and clear the pending command replies."""
        taken = list(self._replies)
        self._replies.clear()
        return taken

    def news(self) -> list[DrillResultMessage]:
        """Return and clear the drill results that have not been shown yet."""
        taken = list(self._news)
        self._news.clear()
        return taken

    # --- displayed state --------------------------------------------------------------------------

    @property
    def live(self) -> ScreenState:
        """The engine's newest state, with the user's selected incident as the displayed one.

        Operator commands are validated against this state, even while the display is paused.
        """
        return self._as_chosen(self._moments[-1].state) if self._moments else _NOTHING

    def _as_chosen(self, state: ScreenState) -> ScreenState:
        """Return ``state`` with the user's selected incident as the displayed one.

        The result is cached to avoid needless redraws.
        """
        for known, chosen, view in self._views:
            if known is state and chosen == self._chosen:
                return view
        view = _with_incident(state, *self._chosen)
        self._views.append((state, self._chosen, view))
        return view

    def select_incident(self, key: str) -> None:
        """Select the open incident with the given key for display.

        The selection is overridden if an incident that opens later affects users.
        """
        self._chosen = (key, self._moments[-1].state.at_ms if self._moments else 0)

    @property
    def shown(self) -> ScreenState:
        """The state to draw: the newest one or, while paused, the one at the pause position."""
        return self._as_chosen(self._held.state) if self._held is not None else self.live

    @property
    def question(self) -> QuestionRow | None:
        """The next unanswered prompt about an unknown service name in the telemetry, if any."""
        if self._replayed:
            return None
        waiting = self.live.questions.values()
        return next((row for row in waiting if row.name not in self.answered), None)

    @property
    def is_empty(self) -> bool:
        """Whether no state has been received yet."""
        return not self._moments

    @property
    def is_engine_starting(self) -> bool:
        """Whether this client waits for the first state of an engine that is still starting."""
        waiting = self._waiting
        if waiting is None or not self.is_empty:
            return False
        return waiting.is_starting and waiting.attempt <= MAX_STARTING_ATTEMPTS

    def status(self, now_ns: int) -> LinkStatus:
        """Return the status of the connection to the engine."""
        if self._replayed:
            return LinkStatus.REPLAY
        if self._waiting is not None and not self.is_engine_starting:
            return LinkStatus.WAITING
        if not self._connected or self.is_empty:
            return LinkStatus.CONNECTING
        return LinkStatus.STALE if self.age_ns(now_ns) > STALE_NS else LinkStatus.LIVE

    def age_ns(self, now_ns: int) -> int:
        """Return the time since the newest state arrived, or 0 if there is none."""
        return max(0, now_ns - self._moments[-1].received_ns) if self._moments else 0

    @property
    def reason(self) -> str:
        """The reason why the engine is disconnected. Empty while it is connected."""
        if self.is_engine_starting:
            return "the engine is starting"
        return self._waiting.reason if self._waiting is not None else ""

    def retry_in_ns(self, now_ns: int) -> int:
        """Return the time until the next reconnect attempt, or 0 while connected or connecting."""
        return max(0, self._waiting.retry_ns - now_ns) if self._waiting is not None else 0

    # --- pausing and stepping back --------------------------------------------------------------

    @property
    def paused(self) -> bool:
        """Whether the display is paused. Live updates are still received."""
        return self._held is not None

    def pause(self) -> None:
        """Pause the display at the current state."""
        if self._held is None and self._moments:
            self._held = self._moments[-1]

    def resume(self) -> None:
        """Show the live state again."""
        self._held = None

    def step(self, by: int) -> None:
        """Pause the display and step forward by the given number of updates (backward if negative).

        The position stays within the stored history.
        """
        self.pause()
        if self._held is None:
            return
        wanted = self._held.number + by
        first, last = self._moments[0], self._moments[-1]
        if wanted <= first.number:
            # If the paused state has dropped out of the history, stepping back stays on it.
            self._held = first if self._held.number >= first.number or by > 0 else self._held
        else:
            self._held = self._moments[min(wanted, last.number) - first.number]

    @property
    def behind(self) -> int:
        """Number of updates by which the paused state is behind the live state."""
        return self._moments[-1].number - self._held.number if self._held is not None else 0

    @property
    def behind_ns(self) -> int:
        """Time by which the paused state is behind the live state."""
        return (
            self._moments[-1].received_ns - self._held.received_ns if self._held is not None else 0
        )


def _with_incident(state: ScreenState, key: str, chosen_ms: int) -> ScreenState:
    """Return ``state`` with the open incident ``key`` as its displayed incident.

    ``chosen_ms`` is the time at which the user selected that incident. If the engine displays one
    that opened later and affects users, ``state`` is returned unchanged.
    """
    chosen, shown = state.beside.get(key), state.incident
    is_news = shown is not None and shown.hurts_users and shown.opened_ms > chosen_ms
    if chosen is None or is_news:
        return state
    others = {name: row for name, row in state.beside.items() if name != key}
    if shown is not None:
        others[shown.key] = shown
    where = f"{TIMELINE_HINT} {key.rpartition('#')[2]}"
    hint = TimelineEntry(chosen.opened_ms, 0, "opened", "", where)
    return msgspec.structs.replace(state, incident=chosen, beside=others, timeline=(hint,))
