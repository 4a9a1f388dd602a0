"""The Overview: the health of all sites, services and hosts, and everything that needs attention."""

from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal, Vertical

from controlroom.console.draw import overview, system_map
from controlroom.console.draw.heights import share_height
from controlroom.console.draw.text import note_line
from controlroom.console.draw.work import work_lines
from controlroom.console.panel import Panel
from controlroom.console.view import View, ViewContext
from engine.stream.state import ScreenState
from engine.stream.system_map import state_counts
from engine.stream.work import work_counts

TWO_COLUMNS_WIDTH = 120
MAP_BESIDE_WIDTH = 150
MAX_INCIDENT_LINES = 4
MIN_WORK_ROOM = 8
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
    """Open incidents, sites, the map, services, warnings, hosts, recent changes and what is not monitored."""

    NAME = "overview"
    FIRST_FOCUS = "#sites, #map, #services"
    BINDINGS: ClassVar[list[BindingType]] = [Binding("v", "map", "Map", id="overview.map")]
    DEFAULT_CSS = """
    OverviewView #beside { height: auto; }
    OverviewView #below { height: auto; layout: horizontal; }
    OverviewView.narrow #below { layout: vertical; }
    OverviewView #below > Vertical { height: auto; width: 1fr; }
    """

    def __init__(self, context: ViewContext) -> None:
        super().__init__(context)
        self._incidents = Panel(id="open-incidents", title="open incidents")
        self._marked = ""
        """The marked incident at the last paint. It differs after the user has moved in the list."""
        self._sites = Panel(id="sites", filterable=True)
        self._map = Panel(id="map", title="map", filterable=True)
        self._sites.set_height(0)
        self._map.set_height(0)
        self._work = Panel(id="work", filterable=True)
        self._work.set_height(0)
        self._has_sites = self._is_map_enlarged = False
        self._focus_next: Panel | None = None
        """The panel that takes the focus once it is displayed."""
        self._services = Panel(id="services", select_first=True, filterable=True)
        self._below = {name: Panel(id=name, title=title) for name, title in _TITLES.items()}
        self._columns = (
            Vertical(*list(self._below.values())[:2]),
            Vertical(*list(self._below.values())[2:]),
        )

    def compose(self) -> ComposeResult:
        """Lay out the incidents, the sites, the services and the smaller panels below them."""
        yield self._incidents
        yield Horizontal(self._sites, self._map, id="beside")
        yield self._work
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
        top += self._paint_sites(state, height - top)
        top += self._paint_work(state, height - top)
        below = self._paint_below(state, height - top)

        services = self._services
        services.set_height(min(height - top - below, max(1, len(state.services)) + 3))
        visible = None if services.filter else services.rows_near_view
        head, lines = overview.service_lines(state, width - _INSET, visible)
        services.set_title(f"services  {overview.health_counts(state)}".rstrip())
        services.show(lines or [note_line("no service has been reported yet")], head)
        if self._focus_next is not None:
            self.screen.set_focus(self._focus_next, scroll_visible=False)
            self._focus_next = None

    def _paint_sites(self, state: ScreenState, height: int) -> int:
        """Fill the sites and the map, and return the height that they take."""
        if self._has_sites != bool(state.sites):
            self._has_sites, self._is_map_enlarged = bool(state.sites), False
            if self.screen.focused in (None, self._services, self._sites, self._map):
                self._focus_next = self._sites if state.sites else self._services
            self.refresh_bindings()
        has_table = self._has_sites and not self._is_map_enlarged
        is_split = has_table and self.size.width >= MAP_BESIDE_WIDTH
        width = self.size.width // (2 if is_split else 1) - _INSET
        tree = system_map.map_lines(state, width) if is_split or self._is_map_enlarged else []
        if has_table:
            height = min(max(len(state.sites) + 2, len(tree) + 1), max(3, height // 2))
            head, lines = system_map.site_lines(state, width)
            self._sites.set_title(
                f"sites  {state_counts(it.health for it in state.sites.values())}"
            )
            self._sites.show(lines, head)
        self._sites.set_height(height if has_table else 0)
        self._map.set_height(height if tree else 0)
        self._map.show(tree)
        return height if self._has_sites else 0

    def _paint_work(self, state: ScreenState, room: int) -> int:
        """Fill the table of background work, and return the height that it takes."""
        head, lines = work_lines(state, self.size.width - _INSET)
        height = min(len(lines) + 2, 2 * room // 5) if lines and room >= MIN_WORK_ROOM else 0
        self._work.set_height(height)
        if height:
            self._work.set_title(f"background work  {work_counts(state)}")
            self._work.show(lines, head)
        return height

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Hide the map's key in a fleet without sites."""
        return action != "map" or self._has_sites

    def action_map(self) -> None:
        """Give the whole view to the map, or return to the tables."""
        self._is_map_enlarged = not self._is_map_enlarged
        self._focus_next = self._map if self._is_map_enlarged else self._sites
        self.invalidate()

    def _paint_below(self, state: ScreenState, height: int) -> int:
        """Fill the panels below the services, and return the height that they take."""
        has_content = [
            bool(state.warnings or state.hosts),
            bool(state.mutes or state.changes or state.gaps or (state.map and state.map.omissions)),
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
        """Open the selected service, incident or change in its own view.

        A site opens its incident or, if it has none, the service behind it.
        """
        if view := _OPENS.get(message.panel.id or ""):
            message.stop()
            self.open_view(view, message.panel.chosen)
        elif message.panel is self._work:
            message.stop()
            if (row := self.context.store.shown.work.get(message.panel.chosen)) and row.service:
                self.open_view("service", row.service)
        elif message.panel in (self._sites, self._map):
            message.stop()
            state, key = self.context.store.shown, message.panel.chosen
            kind, _, name = key.partition(":") if message.panel is self._map else ("site", "", key)
            site = state.sites.get(name) if kind == "site" else None
            names = (*site.failing_services, *site.backends, site.proxy) if site else (name,)
            if site is not None and site.incident:
                self.open_view("incident", site.incident)
            elif service := next((it for it in names if it in state.services), ""):
                self.open_view("service", service)
