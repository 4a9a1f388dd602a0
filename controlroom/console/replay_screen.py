"""Replay of a past incident in all views, with playback controls."""

import time
from datetime import tzinfo
from typing import TYPE_CHECKING, ClassVar

from textual.binding import Binding, BindingType

from controlroom.console.closing import ClosesOnce
from controlroom.console.command_sender import ConsoleCommandSender
from controlroom.console.draw.history import scrub_lines
from controlroom.console.main_screen import MainScreen
from controlroom.console.view import ViewContext
from controlroom.shared.playback import Playback
from controlroom.shared.recording_player import RecordingSource
from engine.stream.query_client import ReplayQueries
from engine.stream.recording import StreamRecording

if TYPE_CHECKING:
    from controlroom.console.draw.text import StyledLine
    from controlroom.shared.store import ScreenStore

FAR = 1 << 30


class PastScreen(ClosesOnce[None], MainScreen):
    """Screen that shows the recorded state at any moment of a past incident."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("left_square_bracket", "move(-1)", "Earlier", id="past.earlier"),
        Binding("right_square_bracket", "move(1)", "Later", id="past.later"),
        Binding("left_curly_bracket", "event(-1)", "Previous event", show=False, id="past.before"),
        Binding("right_curly_bracket", "event(1)", "Next event", show=False, id="past.next"),
        Binding("less_than_sign", f"move(-{FAR})", "Beginning", show=False, id="past.first"),
        Binding("greater_than_sign", f"move({FAR})", "End", show=False, id="past.last"),
        Binding("p", "play", "Play or pause", id="past.play"),
        Binding("escape,h", "leave", "History", id="past.leave"),
    ]

    def __init__(self, recording: StreamRecording, zone: tzinfo | None, incident: str = "") -> None:
        self.playback = Playback(recording, incident)
        self._recording = recording
        self._queries = ReplayQueries(recording, lambda: self.playback.shown)
        super().__init__(zone)
        self.view = self.views["incident"]
        self._incident = self.context.selection.key = incident
        self._live: ScreenStore | None = None
        self._now_ns = 0

    def _own_context(self, context: ViewContext) -> ViewContext:
        """Point the views at the recording. Their commands are refused, as in any replay."""
        store = self.playback.store
        source = RecordingSource(self._recording, time.monotonic_ns)
        sender = ConsoleCommandSender(self.app, store, source, source.link(store.take), lambda: 0)
        return (
            super()
            ._own_context(context)
            ._replace(
                store=store, queries=self._queries, sender=sender, past=None, investigate=None
            )
        )

    def _follow(self, store: ScreenStore, now_ns: int) -> None:
        """Stay on the replayed incident, and announce nothing."""
        self.context.selection.key = self._incident

    def paint(self, store: ScreenStore, now_ns: int) -> None:
        """Draw the past incident at the playback position.

        ``store`` holds the live state, which is used only for the banner about a current incident.
        """
        self._live, self._now_ns = store, now_ns
        self.playback.tick(now_ns)
        super().paint(self.playback.store, now_ns)

    def banners(self, store: ScreenStore, now_ns: int, width: int) -> list[StyledLine]:
        """Return the playback bar and the status of the live incident, if any."""
        assert self._live is not None, "paint sets the live store first"
        return scrub_lines(self.playback, self._live, width, self.context.zone)

    def action_move(self, by: int) -> None:
        """Step to an earlier or later frame."""
        self.playback.step(by)

    def action_event(self, by: int) -> None:
        """Jump to the next or the previous event."""
        self.playback.next_thing(by)

    def action_play(self) -> None:
        """Start or pause playback."""
        self.playback.toggle(self._now_ns)

    def action_leave(self) -> None:
        """Clear the filter if there is one, or else return to the list of past incidents."""
        if not self.clear_filter():
            self.dismiss()
