"""The Overview: the health of all services and hosts, and everything that needs attention."""

from textual.app import ComposeResult
from textual.containers import Horizontal, Vertical

from controlroom.console.draw import overview
from controlroom.console.draw.heights import share_height
from controlroom.console.draw.text import note_line
from controlroom.console.panel import Panel
from controlroom.console.view import View, ViewContext
from engine.stream.state import ScreenState

TWO_COLUMNS_WIDTH = 120
MAX_INCIDENT_LINES = 4
_INSET = 2
_TITLES = {
    "warnings": "warnings",
    "hosts": "hosts",
    "mutes": "mutes and known problems",
    "recent-changes": "recent changes",
    "gaps": "not monitored",
}
"""The panels below the services by id, most important first."""
_OPENS = {"services": "service", "open-incidents": "incident", "recent-changes": "changes"}
"""The view that shows an item of each panel."""


class OverviewView(View):
    """Open incidents, services, warnings, hosts, recent changes and what is not monitored."""

    NAME = "overview"
    FIRST_FOCUS = "#services"
    DEFAULT_CSS = """
    OverviewView #below { height: auto; layout: horizontal; }
    OverviewView.narrow #below { layout: vertical; }
    OverviewView #below > Vertical { height: auto; width: 1fr; }
    """

    def __init__(self, context: ViewContext) -> None:
        super().__init__(context)
        self._incidents = Panel(id="open-incidents", title="open incidents")
        self._marked = ""
        """The marked incident at the last paint. It differs after the user has moved in the list."""
        self._services = Panel(id="services", select_first=True, filterable=True)
        self._below = {name: Panel(id=name, title=title) for name, title in _TITLES.items()}
        self._columns = (
            Vertical(*list(self._below.values())[:2]),
            Vertical(*list(self._below.values())[2:]),
        )

    def compose(self) -> ComposeResult:
        """Lay out the incidents, the services and the smaller panels below them."""
        yield self._incidents
        yield self._services
        yield Horizontal(*self._columns, id="below")

    @property
    def service(self) -> str:
        """The selected service."""
        return self._services.chosen

    def tick(self, now_ns: int) -> None:
        """Select the incident to which the user has moved, so that commands apply to it."""
        if key := self.moved_to_incident():
            self.context.selection.key = self._marked = key

    def moved_to_incident(self) -> str:
        """Return the key of the incident that the user has marked since the last paint, or ""."""
        return self._incidents.chosen if self._incidents.chosen != self._marked else ""

    def paint(self, state: ScreenState) -> None:
        """Fill all panels, and hide those that are empty or do not fit."""
        width, height = self.size
        incidents = overview.incident_lines(state, width - _INSET)
        top = min(len(incidents), MAX_INCIDENT_LINES) + bool(incidents)
        self._incidents.set_height(top)
        self._incidents.show(incidents)
        if (key := self.context.selection.key) != self._incidents.chosen:
            self._incidents.select(key)
        self._marked = key
        below = self._paint_below(state, height - top)

        services = self._services
        services.set_height(min(height - top - below, max(1, len(state.services)) + 3))
        visible = None if services.filter else services.rows_near_view
        head, lines = overview.service_lines(state, width - _INSET, visible)
        services.set_title(f"services  {overview.health_counts(state)}".rstrip())
        services.show(lines or [note_line("no service has been reported yet")], head)

    def _paint_below(self, state: ScreenState, height: int) -> int:
        """Fill the panels below the services, and return the height that they take."""
        has_content = [
            bool(state.warnings or state.hosts),
            bool(state.mutes or state.changes or state.gaps),
        ]
        is_wide = self.size.width >= TWO_COLUMNS_WIDTH and all(has_content)
        self.set_class(not is_wide, "narrow")
        width = self.size.width // (2 if is_wide else 1) - _INSET
        lines = {
            "warnings": overview.warning_lines(state, width),
            "hosts": overview.host_lines(state, width),
            "mutes": overview.mute_lines(state, width, self.context.zone),
            "recent-changes": overview.change_lines(state, width, self.context.zone),
            "gaps": overview.gap_lines(state, width),
        }
        wanted = [len(it) + bool(it) for it in lines.values()]
        room = max(height - max(1, len(state.services)) - 2, height // 2)
        if is_wide:
            heights = [*share_height(room, wanted[:2]), *share_height(room, wanted[2:])]
        else:
            heights = share_height(room, wanted)
        for (name, panel), given in zip(self._below.items(), heights, strict=True):
            panel.set_height(given)
            panel.show(lines[name])
        return max(sum(heights[:2]), sum(heights[2:])) if is_wide else sum(heights)

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Open the selected service, incident or change in its own view."""
        if view := _OPENS.get(message.panel.id or ""):
            message.stop()
            self.open_view(view, message.panel.chosen)
