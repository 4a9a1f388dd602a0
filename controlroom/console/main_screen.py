"""The console's frame: status line, tab bar, banners, the visible view and the key hints."""

from datetime import tzinfo
from typing import ClassVar, Protocol, cast

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Container
from textual.screen import Screen
from textual.widgets import Input, Static

from controlroom.console.draw.bars import KeyHint, hint_line, tab_at, tab_bar
from controlroom.console.draw.status import MAX_BANNERS, banner_lines, top_line
from controlroom.console.draw.text import StyledLine
from controlroom.console.key_bindings import TABS, VIEW_KEYS
from controlroom.console.panel import Panel
from controlroom.console.view import View, ViewContext
from controlroom.console.views.incident import IncidentView
from controlroom.console.views.registry import VIEWS
from controlroom.shared.incidents import IncidentSelection, brief_of, incidents_of, name_of
from controlroom.shared.store import LinkStatus, ScreenStore
from engine.stream.state import IncidentRow, ScreenState

MIN_WIDTH = 60
MIN_HEIGHT = 16
ALWAYS_HINTED = ("keys", "quit")
"""The ids of the bindings whose hints are never dropped for lack of space."""
MAX_FILTER_LENGTH = 100
BUSY_NS = 5_000_000_000
"""For this long after a key press or a click, nothing switches the view or the incident."""
AWAY_NS = 300_000_000_000
"""After this long without input, the console follows the engine's choice of incident."""
SETTLED_NS = 1_000_000_000
"""A key press this soon after an unrequested change of incident was meant for the previous one."""


class ViewHost(Protocol):
    """What a ``MainScreen`` needs from its app."""

    view_context: ViewContext
    last_input_ns: int | None
    """The time of the user's last key press or click, or None if there was none."""


class MainScreen(Screen[None]):
    """The screen that shows one view at a time of an engine or a recording."""

    AUTO_FOCUS = ""
    BINDINGS: ClassVar[list[BindingType]] = [
        *VIEW_KEYS,
        Binding("slash", "filter", "Filter", key_display="/", id="panel.filter"),
        Binding("escape", "back", "Clear the filter or go back", show=False, id="back"),
    ]

    def __init__(self, zone: tzinfo | None) -> None:
        super().__init__()
        self._host = cast("ViewHost", self.app)
        self.context = self._own_context(self._host.view_context._replace(zone=zone))
        by_name = {view.NAME: view for view in VIEWS}
        self.views = {name: by_name[name](self.context) for name in TABS if name in by_name}
        self.view = self.views[TABS[0]]
        """The visible view."""
        self.incident: IncidentRow | None = None
        """The selected incident as it was last drawn. Commands apply to this row."""
        self._replaced_ns: int | None = None
        """When another incident last replaced the selected one without the user's request."""
        self._opening_input_ns = self._host.last_input_ns
        """The time of the key press that opened this screen, which is not work on this screen."""
        self._followed: ScreenState | None = None
        self._came_from: View | None = None
        self._filtered: Panel | None = None
        """The panel whose filter is being edited."""
        self._status_for: object = None
        self._bars_for: object = None
        self._tab_bar = StyledLine("", ())
        self._top = Panel(id="top", choosing=False)
        self._tabs = Panel(id="tabs", choosing=False)
        self._banners = Panel(id="banners", choosing=False)
        self._hints = Panel(id="hints", choosing=False)
        self._filter = Input(
            id="filter", placeholder="filter", max_length=MAX_FILTER_LENGTH, select_on_focus=False
        )
        self._small = Static(id="small", markup=False)

    def _own_context(self, context: ViewContext) -> ViewContext:
        """Return the context of this screen's views, given the app's."""
        return context._replace(selection=IncidentSelection())

    def compose(self) -> ComposeResult:
        """Lay out the frame around the views, of which only one is displayed."""
        for view in self.views.values():
            view.display = view is self.view
        yield self._top
        yield self._tabs
        yield self._banners
        yield Container(*self.views.values(), id="body")
        yield self._small
        yield self._filter
        yield self._hints

    def on_mount(self) -> None:
        """Enter the first view."""
        self.show_view(self.view.NAME)

    def on_resize(self) -> None:
        """Replace the view by a message while the terminal is too small."""
        width, height = self.size
        self.set_class(width < MIN_WIDTH or height < MIN_HEIGHT, "small")
        self._small.update(
            f"this terminal is {width}×{height};\n"
            f"the console needs at least {MIN_WIDTH}×{MIN_HEIGHT}"
        )

    # --- drawing ----------------------------------------------------------------------------------

    def paint(self, store: ScreenStore, now_ns: int) -> None:
        """Draw the frame and the visible view. Cheap if nothing has changed."""
        if not self.is_mounted:
            return
        if store.shown is not self._followed:
            self._followed = store.shown
            self._follow(store, now_ns)
        if not self.is_current:
            return
        if self.is_active and (self.focused is None or not self.focused.display):
            self._focus_view()
        self.view.frame(now_ns)  # First, because the view may select another incident.
        is_past = isinstance(self.view, IncidentView) and bool(self.view.past)
        self.incident = None if is_past else self.context.selection.row(store.shown)
        self._paint_status(store, now_ns)
        self._paint_bars()

    def _follow(self, store: ScreenStore, now_ns: int) -> None:
        """Announce new incidents, and switch to one if that interrupts nobody."""
        selection, last_ns = self.context.selection, self._host.last_input_ns
        idle_ns = (
            AWAY_NS if last_ns is None or last_ns == self._opening_input_ns else now_ns - last_ns
        )
        is_busy = idle_ns < BUSY_NS or not self.is_active or self._filtered is not None
        is_away = idle_ns >= AWAY_NS and not is_busy
        before = selection.key
        selection.follow(store.shown, is_busy=is_busy, is_away=is_away)
        if before and selection.key != before:
            self._replaced_ns = now_ns
        if store.paused:
            return
        news = selection.news(store.shown)
        for message in news.messages:
            self.notify(message, timeout=10)
        if news.opened and (is_away or (self.view.NAME == "overview" and not is_busy)):
            self.show_view("incident")
        is_visible = isinstance(self.view, IncidentView) and not self.view.past
        for row in news.opened:
            if not is_visible or (row.key != selection.key and not is_away):
                key = self.context.keys["next-incident" if is_visible else "view.incident"]
                text = f"{brief_of(row).headline}\nPress {key} to see it."
                self.notify(f"New incident {name_of(row)}: {text}", severity="error", timeout=15)

    def marked_incident(self) -> IncidentRow | None:
        """Return the incident to which a command applies.

        A list's mark moves at once, but ``incident`` follows only with the next frame.
        """
        marked = self.view.moved_to_incident()
        rows = incidents_of(self._followed) if self._followed is not None else {}
        return rows.get(marked, self.incident)

    def was_just_replaced(self, now_ns: int) -> bool:
        """Check whether the selected incident changed too recently for the user to have noticed."""
        return self._replaced_ns is not None and now_ns - self._replaced_ns < SETTLED_NS

    def _paint_status(self, store: ScreenStore, now_ns: int) -> None:
        width, status = self.size.width, store.status(now_ns)
        is_old = status in (LinkStatus.WAITING, LinkStatus.STALE)
        with_headline = self.view.NAME != "incident" or self.incident is None
        second = now_ns // 1_000_000_000 if is_old else 0
        inputs = (store.shown, self.incident, with_headline, width, status, second, store.gaps)
        if inputs != self._status_for:
            self._status_for, zone = inputs, self.context.zone
            line = top_line(
                store, now_ns, width, zone, selected=self.incident, with_headline=with_headline
            )
            self._top.show([line])
            self.set_class(is_old, "old")
        banners = self.banners(store, now_ns, width)
        self._banners.set_height(len(banners))
        self._banners.show(banners)

    def banners(self, store: ScreenStore, now_ns: int, width: int) -> list[StyledLine]:
        """Return the banner lines to show above the view."""
        limit = min(MAX_BANNERS, max(2, self.size.height // 8))
        return banner_lines(store, now_ns, width, self.context.zone, limit)

    def _paint_bars(self) -> None:
        width, store = self.size.width, self.context.store
        inputs = (width, self.view, self.view.paints, self.focused, store.paused, self.is_active)
        # The filter's input line hides the bindings of all printable keys.
        if inputs == self._bars_for or self._filtered is not None:
            return
        self._bars_for = inputs
        tabs = [KeyHint(self.context.keys[f"view.{name}"], name.title()) for name in self.views]
        self._tab_bar = tab_bar(tabs, list(self.views).index(self.view.NAME), width)
        self._tabs.show([self._tab_bar])
        hints: dict[str, KeyHint] = {}
        for _, it, enabled, _ in self.active_bindings.values():
            if enabled and it.show:
                hint = KeyHint(self.app.get_key_display(it), it.description)
                hints.setdefault(it.id or it.action, hint)
        always = [hints.pop(name) for name in ALWAYS_HINTED if name in hints]
        self._hints.show([hint_line(list(hints.values()), always, width)])

    def chosen_text(self) -> str:
        """Return the full text of the visible view's selected item."""
        return self.view.chosen_text()

    # --- switching views --------------------------------------------------------------------------

    def show_view(self, name: str, subject: str = "") -> None:
        """Make the view ``name`` visible, and select the item ``subject`` in it."""
        view = self.views.get(name)
        if view is None:
            return
        self._end_filtering()
        if view is not self.view:
            self._came_from, self.view.display = self.view, False
            self.view, view.display = view, True
        view.enter(subject)
        view.invalidate()
        self._focus_view()

    def _focus_view(self) -> None:
        focused = self.focused
        if focused is None or not focused.display or self.view not in focused.ancestors:
            found = self.view.query(self.view.FIRST_FOCUS)
            first = next((it for it in found if it.can_focus and it.display), None)
            self.set_focus(first, scroll_visible=False)

    def action_view(self, name: str) -> None:
        """Switch to the view ``name``. The Incident view opens on an open incident if there is one."""
        if self.view.NAME != "incident":
            self.context.selection.follow(self.context.store.shown, is_busy=False, is_away=False)
        self.show_view(name)

    def on_view_requested(self, message: View.Requested) -> None:
        """Switch to the view that another view links to."""
        self.show_view(message.name, message.subject)

    def on_click(self, event: events.Click) -> None:
        """Switch to the view whose tab was clicked."""
        if event.widget is self._tabs:
            tab_index = tab_at(self._tab_bar, event.screen_x)
            if tab_index is not None:
                self.show_view(list(self.views)[tab_index])

    def action_back(self) -> None:
        """Clear the focused panel's filter if it has one, or else return to the previous view."""
        if not self.clear_filter() and self._came_from is not None:
            self.show_view(self._came_from.NAME)

    # --- filtering --------------------------------------------------------------------------------

    def _filterable(self) -> Panel | None:
        """Return the focused panel if it has a filter, or else the view's first one that has."""
        panels = (self.focused, *(it for it in self.view.panels if it.display))
        return next((it for it in panels if isinstance(it, Panel) and it.filterable), None)

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Hide the filter key in a view without a filter."""
        return action != "filter" or self._filterable() is not None

    def clear_filter(self) -> bool:
        """Remove the current filter, and return whether there was one."""
        panel = self._filtered or self._filterable()
        if panel is None or not (panel.filter or self._filtered):
            return False
        self._end_filtering()
        panel.set_filter("")
        return True

    def action_filter(self) -> None:
        """Replace the key hints by an input line that edits a panel's filter."""
        self._filtered = self._filterable()
        if self._filtered is not None:
            self._filter.value = self._filtered.filter
            self.add_class("filtering")
            self.set_focus(self._filter, scroll_visible=False)

    def on_input_changed(self, event: Input.Changed) -> None:
        """Filter the panel as the user types."""
        if event.input is self._filter and self._filtered is not None:
            self._filtered.set_filter(event.value.strip())

    def on_input_submitted(self, _event: Input.Submitted) -> None:
        """Keep the filter and return to its panel."""
        self._end_filtering()

    def on_input_blurred(self, _event: Input.Blurred) -> None:
        """Keep the filter and close its input line."""
        self._end_filtering()

    def _end_filtering(self) -> None:
        panel, self._filtered = self._filtered, None
        if panel is not None:
            self.set_focus(panel, scroll_visible=False)
            self.remove_class("filtering")
