"""The Incident view: what is broken, why, the proposed fix and the key to press."""

from contextlib import suppress
from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical

from controlroom.console.draw.brief import brief_lines, brief_title, prompt_line
from controlroom.console.draw.overview import incident_lines
from controlroom.console.draw.text import StyledLine, TextRole, TextSpan, note_line, wrap_exact
from controlroom.console.draw.timeline import entry_text, key_of, short_timeline_lines
from controlroom.console.investigation_screen import InvestigationScreen
from controlroom.console.panel import Panel
from controlroom.console.view import View, ViewContext
from controlroom.shared.incidents import DisplayedIncident, incidents_of
from engine.stream.opinions import ModelOpinion
from engine.stream.queries import IncidentQuery, QueryFailed
from engine.stream.state import ScreenState

TWO_COLUMNS_WIDTH = 160
MAX_LISTED_INCIDENTS = 3
UNWRAPPED = 1 << 20
_INSET = 2


class IncidentView(View):
    """The brief of the selected open incident, or of a past incident that the user opened."""

    NAME = "incident"
    FIRST_FOCUS = "#brief"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("l", "service", "Logs and charts", id="incident.service"),
        Binding("c", "change", "Blamed change", id="incident.change"),
        Binding("I", "investigate", "Investigate", id="incident.investigate"),
    ]
    DEFAULT_CSS = """
    IncidentView.wide { layout: horizontal; }
    IncidentView > Vertical { height: auto; width: 3fr; }
    IncidentView.wide > #timeline { width: 2fr; }
    """

    def __init__(self, context: ViewContext) -> None:
        super().__init__(context)
        self.past = ""
        """The key or number of the past incident that the user opened, or an empty string."""
        self._shown: DisplayedIncident | None = None
        self._details = self.poll(context.queries.incident, every_s=3)
        self._list = Panel(id="incidents", select_first=True)
        self._brief = Panel(id="brief")
        self._prompt = Panel(id="prompt", choosing=False)
        self._timeline = Panel(id="timeline", title="timeline", follow=True)
        self._listed = ""
        """The list's selection at the last paint. It differs after the user has moved in the list."""

    def compose(self) -> ComposeResult:
        """Lay out the open incidents, the brief, the keys to press and the timeline."""
        yield Vertical(self._list, self._brief, self._prompt)
        yield self._timeline

    def enter(self, subject: str) -> None:
        """Show the incident with the key or number ``subject``, or else the selected one."""
        keys = incidents_of(self.context.store.shown)
        key = next((it for it in keys if subject in (it, it.rpartition("#")[2])), "")
        self.past = "" if key else subject
        self.context.selection.key = key or self.context.selection.key

    def tick(self, now_ns: int) -> None:
        """Select the incident to which the user has moved in the list."""
        if key := self.moved_to_incident():
            self.enter(key)

    def moved_to_incident(self) -> str:
        """Return the key of the incident that the user has marked since the last paint, or ""."""
        return self._list.chosen if self._list.chosen != self._listed else ""

    def _incident(self, state: ScreenState) -> DisplayedIncident | None:
        if self.past:
            details = self._details.get(IncidentQuery(self.past))
            return DisplayedIncident.of_details(details) if details else None
        row = self.context.selection.row(state)
        if row is None:
            return None
        shown = DisplayedIncident.of(row, state)
        details = self._details.get(None if row is state.incident else IncidentQuery(row.key))
        return shown._replace(timeline=details.timeline) if details else shown

    def paint(self, state: ScreenState) -> None:
        """Give the brief as much height as it can use, and the timeline the rest."""
        (width, height), zone = self.size, self.context.zone
        is_wide = width >= TWO_COLUMNS_WIDTH
        self.set_class(is_wide, "wide")
        side = width * 2 // 5 if is_wide else width
        width = (width - side if is_wide else width) - _INSET
        before, shown = self._shown, self._incident(state)
        self._shown = shown
        height -= self._paint_list(state, shown, width) + self._paint_prompt(state, shown, width)
        if shown is None:
            self._brief.set_title("incident")
            lines = [note_line(it) for it in wrap_exact(self._placeholder(), width)]
        else:
            self._brief.set_title(brief_title(shown, state.at_ms, zone))
            for_timeline = 0 if is_wide else max(0, min(8, (height - 14) // 2))
            lines = brief_lines(shown, state, width, height - 1 - for_timeline, zone)
        given = min(height, len(lines) + 1)
        self._brief.set_height(given)
        self._brief.show(lines)
        if before is not None and shown is not None and before.key != shown.key:
            self._brief.action_end(-1)
        self._timeline.display = shown is not None and (is_wide or height - given >= 2)
        events = short_timeline_lines(shown.timeline if shown else (), side - _INSET, zone)
        self._timeline.show(events or [note_line(self._details.error or "no events yet")])

    def _placeholder(self) -> str:
        if self.past:
            return self._details.error or "reading the incident …"
        if self.context.store.is_empty:
            return "No data from the engine yet."
        return f"No incident is open. Press {self.context.keys['history']} for past incidents."

    def _paint_list(self, state: ScreenState, shown: DisplayedIncident | None, width: int) -> int:
        lines = incident_lines(state, width)
        keys = [it.key for it in lines]
        is_needed = shown is not None and shown.key in keys and len(keys) > 1
        max_rows = 1 if self.size.height < 18 else MAX_LISTED_INCIDENTS
        height = min(len(lines), max_rows) + 1 if is_needed else 0
        self._list.set_height(height)
        self._list.set_title(
            f"{len(lines)} open incidents  {self.context.keys['next-incident']} next"
        )
        self._list.show(lines)
        if shown is not None and is_needed:
            self._list.select(shown.key)
        self._listed = self._list.chosen
        return height

    def _paint_prompt(self, state: ScreenState, shown: DisplayedIncident | None, width: int) -> int:
        text, role = "", TextRole.PLAIN
        if shown is not None and shown.row is not None:
            text, role = prompt_line(shown.row, shown.brief, state.at_ms, self.context.keys)
        lines = [StyledLine("", (TextSpan(it, role),)) for it in wrap_exact(text, width) if text]
        self._prompt.set_height(len(lines))
        self._prompt.show(lines)
        return len(lines)

    def chosen_text(self) -> str:
        """Return the selected event, or else the whole brief with the parts that did not fit."""
        shown, zone = self._shown, self.context.zone
        if shown is None:
            return ""
        if self.screen.focused is self._timeline:
            for entry in shown.timeline:
                if key_of(entry) == self._timeline.chosen:
                    return entry_text(entry, zone)
        lines = [
            *brief_lines(shown, self.context.store.shown, UNWRAPPED, None, zone),
            note_line(""),
            *short_timeline_lines(shown.timeline, None, zone),
        ]
        return "\n".join(it.text for it in lines).rstrip()

    def _link(self, action: str) -> str:
        """Return the service or the change that the incident blames, or an empty string."""
        shown = self._shown
        if shown is None or shown.row is None:
            return ""
        if action == "change":
            return next(iter(shown.row.blamed_changes or ()), "")
        row, subject = shown.row, shown.key.partition("/")[2].rpartition("#")[0]
        # The service that an operator named outweighs a mere suspicion.
        is_named = bool(shown.brief.declared_by) and row.cause_status != "confirmed"
        names = (
            *([subject] if is_named else []),
            *(row.suspect, row.target, subject, shown.brief.impact_service),
        )
        return next((it for it in names if it and it in self.context.store.shown.services), "")

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Grey out the links to a service or a change if the incident names none."""
        if action == "investigate":
            return self._shown is not None or None
        return action not in ("service", "change") or bool(self._link(action)) or None

    def action_service(self) -> None:
        """Open the suspected service, or else the incident's own service, in the Service view."""
        self.open_view("service", self._link("service"))

    def action_change(self) -> None:
        """Open the blamed change in the Changes view."""
        self.open_view("changes", self._link("change"))

    def action_investigate(self) -> None:
        """Show a model's investigation of the incident, and start one if there is none."""
        if (shown := self._shown) is None:
            return
        context, last = self.context, shown.brief.opinion

        async def opinion() -> ModelOpinion | None:
            nonlocal last
            row = incidents_of(context.store.shown).get(shown.key)
            if row is not None and row.brief is not None:
                last = row.brief.opinion
            else:
                with suppress(QueryFailed):
                    last = (await context.queries.incident(IncidentQuery(shown.key))).brief.opinion
            return last

        self.app.push_screen(InvestigationScreen(shown.key, opinion, context.investigate))
