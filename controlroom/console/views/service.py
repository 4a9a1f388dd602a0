"""The Service view: one service's charts, findings, routes, replicas, dependencies and live log.

On request, the service's processes or database sessions replace these panels.
"""

import math
from functools import partial
from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal, Vertical

from controlroom.console.draw.charts import MARKER_LEGEND, MIN_CHART_WIDTH
from controlroom.console.draw.paragraphs import outdated_lines, paragraph, pending_lines
from controlroom.console.draw.service import (
    CALLER_KEY,
    CALLS_KEY,
    CHANGE_KEY,
    detail_lines,
    diagnostic_lines,
    log_lines,
    log_title,
    route_lines,
    service_lines,
    status_line,
    trend_lines,
)
from controlroom.console.draw.text import StyledLine, TextRole, clean, clock
from controlroom.console.panel import Panel
from controlroom.console.view import View, ViewContext
from controlroom.console.views.parts import SearchPanel, is_replay
from controlroom.shared.log_tail import LogTail
from engine.stream.queries import (
    LogQuery,
    ServiceDetails,
    ServiceQuery,
    SessionsQuery,
    SnapshotQuery,
    answer_diagnostic,
)
from engine.stream.service_names import service_label
from engine.stream.state import ScreenState, ServiceRow

DETAILS_EVERY_S = 3.0
LOG_EVERY_S = 1.0
MIN_WIDTH_FOR_ROUTES = 120
"""The width of the view from which the routes have their own panel."""


class ServiceView(View):
    """A list of the services, and everything that is known about the selected one."""

    NAME = "service"
    DEFAULT_CSS = """
    ServiceView { layout: horizontal; }
    ServiceView #service-list { width: 20%; min-width: 18; max-width: 32; }
    ServiceView Vertical { width: 1fr; }
    ServiceView.-full-log Horizontal, ServiceView.-full-log #service-charts,
    ServiceView.-full-log #service-list { display: none; }
    ServiceView #diagnostics { display: none; }
    ServiceView.-diagnostics #diagnostics { display: block; }
    ServiceView.-diagnostics Vertical, ServiceView.-diagnostics #service-list { display: none; }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("l", "full_log", "Full log", id="service.log"),
        Binding("f", "pause_log", "Pause log", id="service.pause-log"),
        Binding("f", "follow_log", "Follow log", id="service.follow-log"),
        Binding("A", "request_action", "Run an action", id="service.action"),
        Binding("P", "processes", "Processes", id="service.processes"),
        Binding("C", "sessions", "Sessions", id="service.sessions"),
        Binding("escape", "close_diagnostics", "Close", id="service.close"),
    ]

    def __init__(self, context: ViewContext) -> None:
        super().__init__(context)
        self._list = Panel(id="service-list", title="services", select_first=True, filterable=True)
        self._charts = Panel(id="service-charts", choosing=False)
        self._facts = Panel(id="service-details", title="details")
        self._routes = Panel(id="routes", title="routes")
        self._log = SearchPanel(id="log", follow=True, filterable=True)
        self._diagnostics = Panel(id="diagnostics", filterable=True)
        self._middle = Horizontal(self._facts, self._routes)
        self._details = self.poll(context.queries.service, DETAILS_EVERY_S)
        self._tails = self.poll(self._read_log, LOG_EVERY_S)
        # Never repeated, because a stack tool can pause the processes that it reads.
        self._answer = self.poll(partial(answer_diagnostic, context.queries), math.inf)
        self._requested: SnapshotQuery | SessionsQuery | None = None
        self._painted_answer: object = None
        self._may_have_sessions = False
        self._collected: tuple[tuple[LogQuery, int] | None, LogTail] = (None, LogTail())
        """The lines so far, with their query and the engine start that the cursor belongs to."""
        self._log_query: LogQuery | None = None
        self._paused_tail: LogTail | None = None
        self._painted_log: object = None
        self._painted_charts: object = None
        self._trend_lines: list[StyledLine] = []

    def compose(self) -> ComposeResult:
        """Lay out the list to the left of the charts, the details and the log."""
        yield self._list
        yield Vertical(self._charts, self._middle, self._log)
        yield self._diagnostics

    def enter(self, subject: str) -> None:
        """Select the service ``subject``, if one is given."""
        self._request(None)
        if subject:
            self._list.set_filter("")
            self._list.select(subject)

    def paint(self, state: ScreenState) -> None:
        """Draw the list and the selected service."""
        if self._requested is not None:
            self._paint_diagnostics()
            return
        self._list.show(service_lines(state))
        row = state.services.get(self._list.chosen)
        self._middle.visible = self._log.visible = row is not None
        if row is None:
            self._details.get(None)
            self._tails.get(None)
            self._painted_charts = None
            why = "no service matches the filter" if state.services else "no services are known yet"
            self._charts.set_title("service")
            self._charts.show(paragraph(why, self._charts.size.width, TextRole.DIM))
            return
        self._paint_charts(state, row)
        self._paint_details(state, row.name)
        self._paint_log(row.name)

    def _paint_charts(self, state: ScreenState, row: ServiceRow) -> None:
        width = self._charts.size.width
        trend = state.trends.get(row.name)
        height = max(4, min(10, self.size.height // 5)) if width >= 3 * MIN_CHART_WIDTH else 4
        inputs = (trend, width, height, state.changes, state.incident, state.beside)
        if inputs != self._painted_charts:
            self._painted_charts = inputs
            self._trend_lines = trend_lines(state, row.name, width, height, self.context.zone)
            self._charts.set_height(len(self._trend_lines) + 2)
        self._charts.set_title(clean(row.label) + (f"  ({MARKER_LEGEND})" if trend else ""))
        self._charts.show([status_line(row, width), *self._trend_lines])

    def _paint_details(self, state: ScreenState, name: str) -> None:
        answer, error = self._details.get(ServiceQuery(name)), self._details.error
        details = answer or ServiceDetails(name)
        self._may_have_sessions = answer is not None and answer.may_have_sessions
        self._routes.display = bool(details.routes) and self.size.width >= MIN_WIDTH_FOR_ROUTES
        width = self._facts.size.width
        routes = route_lines(
            details.routes, self._routes.size.width if self._routes.display else width
        )
        if self._routes.display:
            self._routes.show(routes[1:], routes[0])
        lines = detail_lines(
            state, details, width, self.context.zone, () if self._routes.display else routes
        )
        if answer is None:
            lines += pending_lines(error, width)
        else:
            lines = outdated_lines(error, width) + lines
        self._facts.show(
            lines or paragraph("no findings, changes or dependencies", width, TextRole.DIM)
        )

    def _paint_log(self, name: str) -> None:
        query = LogQuery(name, contains=self._log.filter)
        if query != self._log_query:
            self._log_query, self._paused_tail = query, None
        newest, error, width = self._tails.get(query), self._tails.error, self._log.size.width
        shown, is_paused = self._paused_tail or newest, self._paused_tail is not None
        title = log_title(shown or LogTail(), newest or LogTail(), is_paused=is_paused)
        self._log.set_title(f"{clean(name)} {title}")
        if (shown, query, error, width) != self._painted_log:
            self._painted_log = (shown, query, error, width)
            if shown is None:
                self._log.show(pending_lines(error, width))
            else:
                lines = log_lines(shown, query.contains, width, self.context.zone)
                self._log.show(lines + outdated_lines(error, width))

    def _paint_diagnostics(self) -> None:
        self._details.get(None)
        self._tails.get(None)
        answer, error = self._answer.get(self._requested), self._answer.error
        width = self._diagnostics.size.width
        if (answer, error, width) != self._painted_answer:
            self._painted_answer = (answer, error, width)
            self._diagnostics.show(
                pending_lines(error, width) if answer is None else diagnostic_lines(answer, width)
            )

    def _request(self, query: SnapshotQuery | SessionsQuery | None) -> None:
        """Show a new answer to ``query`` in place of the other panels. None restores them."""
        self._requested = query
        self._answer.get(None)
        self.set_class(query is not None, "-diagnostics")
        self.invalidate()
        if query is not None:
            state = self.context.store.live
            what = "processes" if isinstance(query, SnapshotQuery) else "sessions"
            name, at = service_label(state, query.service), clock(state.at_ms, self.context.zone)
            self._diagnostics.set_title(f"{clean(name)} {what}  (requested at {at})")
            self._diagnostics.set_filter("")
            self._diagnostics.select("")
            self._diagnostics.focus()

    async def _read_log(self, query: LogQuery) -> LogTail:
        """Fetch the lines that are new since the last call, and return all lines so far."""
        source = (query, self.context.store.epoch)
        # A replay can jump backward, so each of its answers replaces the previous one.
        continues = self._collected[0] == source and not is_replay(self)
        tail = self._collected[1] if continues else LogTail()
        page = await self.context.queries.log(
            LogQuery(query.service, tail.cursor, query.contains, query.limit)
        )
        self._collected = (source, tail.extended(page))
        return self._collected[1]

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Follow the link to a change or to another service."""
        kind, _, name = message.panel.chosen.partition(":")
        if message.panel is self._list:
            self._facts.focus()
        elif message.panel is self._facts and kind == CHANGE_KEY:
            self.open_view("changes", name)
        elif kind in (CALLS_KEY, CALLER_KEY) and name in self.context.store.shown.services:
            self.enter(name)
        else:
            return
        message.stop()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Offer either to pause or to follow the log, and no action or live reading in a replay."""
        is_open = self._requested is not None
        if action == "close_diagnostics":
            return is_open and not self._diagnostics.filter
        if action in ("processes", "sessions"):
            is_possible = action == "processes" or self._may_have_sessions
            return is_possible and bool(self._list.chosen) and not is_replay(self)
        if is_open:
            return False
        if action in ("pause_log", "follow_log"):
            return (self._paused_tail is None) == (action == "pause_log")
        return action != "request_action" or not is_replay(self)

    def action_full_log(self) -> None:
        """Give the whole view to the log, or restore the other panels."""
        self.toggle_class("-full-log")
        self.call_after_refresh((self._log if self.has_class("-full-log") else self._list).focus)

    def action_pause_log(self) -> None:
        """Hold the displayed log lines. New lines are still collected and counted."""
        self._paused_tail = self._tails.get(self._log_query)
        self.invalidate()

    def action_follow_log(self) -> None:
        """Show the newest log lines again."""
        self._paused_tail = None
        self._log.action_end(1)
        self.invalidate()

    def action_processes(self) -> None:
        """Read the selected service's processes now."""
        self._request(SnapshotQuery(self._list.chosen))

    def action_sessions(self) -> None:
        """Fetch the selected database's sessions now."""
        self._request(SessionsQuery(self._list.chosen))

    def action_close_diagnostics(self) -> None:
        """Return from the processes or the sessions to the other panels."""
        self._request(None)
        (self._log if self.has_class("-full-log") else self._list).focus()

    def action_request_action(self) -> None:
        """Let the operator choose one of the actions that are permitted for the selected service."""
        name = self._list.chosen
        details = self._details.get(ServiceQuery(name)) if name else None
        if details is not None and details.actions:
            self.context.sender.request_action(name, details.actions)
        elif details is not None:
            why = details.no_actions_reason or f"no action is permitted for {name}"
            self.app.notify(why, severity="warning")
        elif name:
            self.app.notify(self._details.error or "the actions are still loading")
