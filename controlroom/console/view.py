"""The base class of the console's views, and the polling of queries for a view."""

from collections.abc import Awaitable, Callable, Mapping
from datetime import tzinfo
from functools import partial
from typing import ClassVar, NamedTuple

from textual.message import Message
from textual.widget import Widget

from controlroom.console.command_sender import ConsoleCommandSender
from controlroom.console.investigation_screen import InvestigationStarter
from controlroom.console.key_bindings import DEFAULT_KEYS
from controlroom.console.panel import Panel
from controlroom.shared.incidents import IncidentSelection
from controlroom.shared.store import ScreenStore
from engine.stream.past_incidents import PastIncidents
from engine.stream.queries import QueryFailed, QuerySource, StreamQuery
from engine.stream.recording import StreamRecording
from engine.stream.state import ScreenState

HistoryOpener = Callable[[], PastIncidents]
"""Opens the displayed engine's ledger. Raises ``ValueError`` if it cannot."""


class ViewContext(NamedTuple):
    """The data sources and services that all views of one engine or recording share."""

    store: ScreenStore
    queries: QuerySource
    sender: ConsoleCommandSender
    zone: tzinfo | None
    """The time zone of displayed times, or None for local time."""
    past: HistoryOpener | None = None
    """Opens the engine's ledger, from which a past incident is replayed."""
    keys: Mapping[str, str] = DEFAULT_KEYS
    """The displayed key of each of the console's bindings, by the binding's id."""
    selection: IncidentSelection = IncidentSelection()
    """The incident to which commands apply. Each screen replaces this by its own."""
    investigate: InvestigationStarter | None = None
    """Asks the engine for a model's investigation of an incident. None in a replay."""


class View(Widget):
    """The content of one tab. Subclasses compose panels and fill them in ``paint``.

    The ``BINDINGS`` of a subclass apply while the view is visible and take precedence over the
    console's own keys. A binding with an ``id`` can be remapped and is in the command palette.
    """

    NAME: ClassVar[str]
    """The name by which ``open_view`` finds the view."""
    FIRST_FOCUS: ClassVar[str] = "*"
    """A selector for the widget that has the focus when the view opens."""
    DEFAULT_CSS = """
    View { height: 1fr; overflow: hidden; }
    View Panel { width: 1fr; height: 1fr; }
    """

    class Requested(Message):
        """Message that asks the screen to switch to another view."""

        def __init__(self, name: str, subject: str) -> None:
            super().__init__()
            self.name = name
            self.subject = subject

    class ReplayRequested(Message):
        """Message that asks the console to replay a recording from the start of an incident."""

        def __init__(self, recording: StreamRecording, incident: str) -> None:
            super().__init__()
            self.recording = recording
            self.incident = incident

    def __init__(self, context: ViewContext) -> None:
        super().__init__(id=f"{self.NAME}-view")
        self.context = context
        self._polls: list[Callable[[int], None]] = []
        self.panels: list[Panel] = []
        self.paints = 0
        """The number of times that the view was painted."""
        self._painted_state: ScreenState | None = None
        self._painted_inputs: object = None

    def paint(self, state: ScreenState) -> None:
        """Fill the panels from ``state``.

        This is called only while the view is visible, and only after a change of the state, of a
        polled answer or of a panel's size, selection or filter, or after ``invalidate``.
        """
        raise NotImplementedError

    def enter(self, subject: str) -> None:
        """Prepare to become visible. ``subject`` is the id of the item to select, or empty."""

    def tick(self, now_ns: int) -> None:
        """Do periodic work. This is called on every frame while the view is visible."""

    def moved_to_incident(self) -> str:
        """Return the key of the incident that the user has marked since the last paint, or ""."""
        return ""

    def chosen_text(self) -> str:
        """Return the text for the clipboard and for the details dialog."""
        panel = self.screen.focused
        return panel.chosen_text if isinstance(panel, Panel) else ""

    def invalidate(self) -> None:
        """Make the next frame call ``paint``."""
        self._painted_state = None

    def open_view(self, name: str, subject: str = "") -> None:
        """Switch to the view ``name`` and select the item ``subject`` in it."""
        self.post_message(self.Requested(name, subject))

    def poll[Query: StreamQuery, Answer](
        self, ask: Callable[[Query], Awaitable[Answer]], every_s: float
    ) -> PolledQuery[Query, Answer]:
        """Return a query that is sent with ``ask`` and repeated while the view is visible.

        With an infinite ``every_s``, each query is sent only once.
        """
        polled = PolledQuery(self, ask, every_s)
        self._polls.append(polled.tick)
        return polled

    def frame(self, now_ns: int) -> None:
        """Paint the view if one of its inputs has changed, and send the queries that are due."""
        self.panels = self.panels or list(self.query(Panel))
        self.tick(now_ns)
        state = self.context.store.shown
        is_changed = state is not self._painted_state or self._inputs() != self._painted_inputs
        if is_changed and self.size.width:
            self._painted_state, self._painted_inputs = state, self._inputs()
            self.paints += 1
            self.paint(state)
        for poll in self._polls:
            poll(now_ns)

    def _inputs(self) -> object:
        panels = [(it.outer_size, it.chosen, it.filter, it.rows_near_view) for it in self.panels]
        return self.outer_size, self.context.selection.key, panels


class PolledQuery[Query: StreamQuery, Answer]:
    """The newest answer to the query that a view displays. At most one request is in flight."""

    def __init__(
        self, view: View, ask: Callable[[Query], Awaitable[Answer]], every_s: float
    ) -> None:
        self._view = view
        self._ask = ask
        self._every_ns = every_s * 1e9
        self._query: Query | None = None
        self._answer: Answer | None = None
        self._due_ns: float = 0
        self._is_waiting = False
        self.error = ""
        """Why the newest request failed, or an empty string."""

    def get(self, query: Query | None) -> Answer | None:
        """Return the newest answer to ``query``, or None if there is none yet.

        A different query discards the previous answer, and None stops the polling.
        """
        if query != self._query:
            self._query, self._answer, self.error, self._due_ns = query, None, "", 0
        return self._answer

    def refresh(self) -> None:
        """Repeat the query on the next frame."""
        self._due_ns = 0

    def tick(self, now_ns: int) -> None:
        """Send the query if it is due."""
        if self._query is not None and not self._is_waiting and now_ns >= self._due_ns:
            self._is_waiting, self._due_ns = True, now_ns + self._every_ns
            # A coroutine would never be awaited if the view closed before the worker started.
            fetch: Callable[[], Awaitable[None]] = partial(self._fetch, self._query)
            self._view.run_worker(fetch, group="queries", exit_on_error=False)

    async def _fetch(self, query: Query) -> None:
        answer: Answer | None
        try:
            answer, error = await self._ask(query), ""
        except QueryFailed as failure:
            answer, error = self._answer, str(failure)
        finally:
            self._is_waiting = False
        if query == self._query and (answer, error) != (self._answer, self.error):
            self._answer, self.error = answer, error
            self._view.invalidate()
