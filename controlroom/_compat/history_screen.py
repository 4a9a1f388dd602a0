"""The console's history screen: search past incidents, read their timelines and replay them."""

from collections.abc import Callable, Sequence
from contextlib import closing
from datetime import tzinfo
from typing import TYPE_CHECKING, ClassVar

from textual import work
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical
from textual.widgets import Footer, Input
from textual.worker import get_current_worker

from controlroom.console.closing import ClosesOnce
from controlroom.console.draw.history import list_top, past_lines
from controlroom.console.draw.text import StyledLine, TextRole, TextSpan, clean
from controlroom.console.panel import Panel
from controlroom.console.view import View
from engine.stream.past_incidents import PastIncident, PastIncidentFilter, PastIncidents

if TYPE_CHECKING:
    from controlroom.shared.store import ScreenStore
    from engine.stream.recording import StreamRecording
    from engine.stream.state import ScreenState

HistoryOpener = Callable[[], PastIncidents]
"""Callback that opens the displayed engine's ledger. Raises ``ValueError`` if it cannot."""
_INSET = 2
DEBOUNCE_NS = 200_000_000
"""How long an incident must stay selected before its timeline is loaded, to keep scrolling cheap."""
_READING = [StyledLine("", (TextSpan("reading …", TextRole.DIM),))]
MAX_TEXT_WIDTH = 120
"""Maximum line width in cells. Longer lines are hard to read."""
UNCONFIRMED_STATUSES = frozenset({"claimed", "unfounded"})
"""Statuses of incidents that only one agent reported. These incidents are not listed."""


class _Cancelled(Exception):
    """Raised to abort reading the ledger after the user has left the screen."""


class HistoryScreen(ClosesOnce[None]):
    """Screen for searching past incidents, reading their timelines and replaying them."""

    AUTO_FOCUS = "#past"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("slash", "search", "Search", key_display="/", id="history.search"),
        Binding("enter", "replay", "Open", id="history.open"),
        Binding("escape,h", "leave", "Incident", id="history.leave"),
    ]

    def __init__(self, past: HistoryOpener, zone: tzinfo | None) -> None:
        super().__init__()
        self._past = past
        self._zone = zone
        self._said = "reading the ledger …"
        self._all: Sequence[PastIncident] = ()
        self._found: Sequence[PastIncident] = ()
        self._stories: dict[tuple[str, int], list[StyledLine]] = {}
        """Cache of rendered timelines, keyed by incident and line width."""
        self._wanted, self._since_ns = ("", 0), 0
        """Cache key of the selected incident's timeline, and the time at which it was selected."""
        self._told = ("", 0)
        """Cache key of the timeline that was requested last."""
        self._listed: tuple[Sequence[PastIncident], int] = ((), 0)
        self._top = Panel(id="top", choosing=False)
        self._search = Input(placeholder="search by keyword, service or fault kind …", id="search")
        self._list = Panel(id="past")
        self._story = Panel(id="story")

    def compose(self) -> ComposeResult:
        """Lay out the search box, the incident list and the selected incident's timeline."""
        yield self._top
        with Vertical(id="history"):
            yield self._search
            yield self._list
            yield self._story
        yield Footer(compact=True)

    def on_mount(self) -> None:
        """Set the panel titles and start reading the ledger in the background."""
        self._list.border_title, self._story.border_title = "past incidents", "summary"
        self._read()

    def paint(self, store: ScreenStore, now_ns: int) -> None:
        """Draw the past incidents and the selected one's timeline. Cheap if nothing has changed."""
        chosen, width = self.chosen, self.size.width
        self._top.show([list_top(len(self._found), len(self._all), self._said, store, width)])
        wanted = (chosen, min(MAX_TEXT_WIDTH, width - _INSET))
        if wanted != self._wanted:
            self._wanted, self._since_ns = wanted, now_ns
        elif chosen and wanted != self._told and now_ns - self._since_ns >= DEBOUNCE_NS:
            self._told = wanted
            if wanted not in self._stories:
                self._tell(*wanted)
        listed = (self._found, width)
        if self._listed != listed:
            self._listed = listed
            head, lines = past_lines(self._found, width - _INSET, self._zone)
            self._list.show(lines, head)
        self._story.show(self._stories.get(wanted, _READING if chosen else []))

    @property
    def chosen(self) -> str:
        """Key of the selected incident. Defaults to the first one in the list."""
        keys = [row.key for row in self._found]
        if self._list.chosen in keys:
            return self._list.chosen
        return keys[0] if keys else ""

    def chosen_text(self, _state: ScreenState) -> str:
        """Return the selected incident's full timeline, for the clipboard."""
        return "\n".join(line.text.rstrip() for line in self._stories.get(self._wanted, ()))

    # --- background reads -------------------------------------------------------------------------

    @work(thread=True, exclusive=True, group="past")
    def _read(self) -> None:
        try:
            with closing(self._past()) as past:
                rows = past.all(self._go_on)
        except ValueError as error:
            self.app.call_from_thread(self._fail, str(error))
            return
        except _Cancelled:
            return
        self.app.call_from_thread(self._list_all, rows)

    def _go_on(self, line: str) -> None:
        """Show a progress message, or raise ``_Cancelled`` if the worker was cancelled."""
        if get_current_worker().is_cancelled:
            raise _Cancelled
        self._said = clean(line)

    @work(thread=True, exclusive=True, group="story")
    def _tell(self, key: str, width: int) -> None:
        try:
            with closing(self._past()) as past:
                story = past.story(key, width)
        except ValueError as error:
            story = str(error)
        lines = [
            StyledLine(f"{number}", (TextSpan(clean(it)),))
            for number, it in enumerate(story.split("\n"))
        ]
        self.app.call_from_thread(self._stories.__setitem__, (key, width), lines)

    @work(thread=True, exclusive=True, group="past")
    def _open(self, key: str) -> None:
        try:
            with closing(self._past()) as past:
                recording = past.replay(key)
        except ValueError as error:
            self.app.call_from_thread(self._fail, str(error))
            return
        self.app.call_from_thread(self._show, recording, key)

    def _fail(self, why: str) -> None:
        self._said = clean(why)

    def _list_all(self, rows: Sequence[PastIncident]) -> None:
        self._said = ""
        self._all = [row for row in rows if row.status not in UNCONFIRMED_STATUSES]
        self._find(self._search.value)

    def _show(self, recording: StreamRecording, key: str) -> None:
        self._said = ""
        if recording.frames and self.is_current:
            self.post_message(View.ReplayRequested(recording, key))

    # --- user input -------------------------------------------------------------------------------

    def _find(self, words: str) -> None:
        wanted = PastIncidentFilter(tuple(words.split()))
        self._found = [row for row in self._all if wanted.fits(row)]

    def on_input_changed(self, event: Input.Changed) -> None:
        """Filter the list as the user types."""
        self._find(event.value)

    def on_input_submitted(self, _event: Input.Submitted) -> None:
        """Move the focus from the search box to the list."""
        self._list.focus()

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Replay the incident that the user opened in the list. Ignore lines opened in other panels."""
        message.stop()
        if message.panel is self._list:
            self.action_replay()

    def action_search(self) -> None:
        """Move the focus to the search box."""
        self._search.focus()

    def action_replay(self) -> None:
        """Replay the selected incident as the console showed it at the time."""
        if self.chosen:
            self._said = "opening …"
            self._open(self.chosen)

    def action_leave(self) -> None:
        """Go back from the search box to the list, or from the list to the live view."""
        if self.focused is self._search:
            self._list.focus()
        else:
            self.dismiss()
