"""The History view: past incidents, with the MTTR and the availability over time."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType

from controlroom.console.draw.charts import MIN_CHART_WIDTH
from controlroom.console.draw.history import (
    brief_lines,
    past_lines,
    reliability_lines,
    reliability_text,
)
from controlroom.console.draw.paragraphs import paragraph, pending_lines
from controlroom.console.draw.text import StyledLine, TextRole, TextSpan, clean
from controlroom.console.panel import Panel
from controlroom.console.view import View, ViewContext
from controlroom.console.views.parts import SearchPanel, is_replay
from engine.core.quantities import pluralize
from engine.stream.briefs import SEVERITY_NAMES
from engine.stream.past_incidents import PastIncident, PastIncidentFilter, PastIncidents
from engine.stream.queries import HistoryQuery, IncidentQuery, QueryFailed, StreamQuery
from engine.stream.state import ScreenState

PERIODS_DAYS = (30, 90, 7)
REFRESH_S = 60.0
MAX_TEXT_WIDTH = 120
"""Maximum line width of a summary in cells. Longer lines are hard to read."""
UNCONFIRMED_STATUSES = frozenset({"claimed", "unfounded"})
"""Statuses of incidents that only one agent reported. These incidents are not listed."""
MIN_HEIGHT_FOR_CHARTS = 16


class _SummaryQuery(StreamQuery, frozen=True):
    """Asks for the summary of an incident. A change of any field fetches a new summary."""

    key: str
    status: str
    width: int
    has_ledger: bool


class HistoryView(View):
    """Charts of reliability, a searchable list of past incidents and the selected one's summary.

    The figures come from the engine. If the console can read the ledger, it also lists the
    incidents before the charted period, shows postmortems and replays incidents, even while the
    engine is down.
    """

    NAME = "history"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("P", "replay", "Replay", id="history.open"),
        Binding("v", "open_incident", "Open", id="history.incident"),
        Binding("z", "period", "Period", id="history.period"),
    ]

    def __init__(self, context: ViewContext) -> None:
        super().__init__(context)
        self._charts = Panel(id="reliability", choosing=False)
        self._list = SearchPanel(id="past", select_first=True, filterable=True)
        self._summary = Panel(id="story", title="summary")
        self._history = self.poll(context.queries.history, REFRESH_S)
        self._ledger = self.poll(self._read_incidents, REFRESH_S)
        self._summaries = self.poll(self._read_summary, REFRESH_S)
        self._days = PERIODS_DAYS[0]
        self._rows: dict[str, PastIncident] = {}
        self._progress = ""
        """The newest progress message of a thread that reads the ledger."""
        self._is_closed = False
        self._open_incidents: object = None
        self._painted: object = None
        self._summary_lines: Sequence[StyledLine] = ()

    def compose(self) -> ComposeResult:
        """Lay out the charts above the list and the summary."""
        yield from (self._charts, self._list, self._summary)

    def on_unmount(self) -> None:
        """Make a thread that reads the ledger stop."""
        self._is_closed = True

    def tick(self, now_ns: int) -> None:
        """Repaint while a thread reports progress."""
        if self._progress:
            self.invalidate()

    def paint(self, state: ScreenState) -> None:
        """Draw the charts, the list and the summary."""
        rows = (state.incident, *state.beside.values())
        incidents = [(row.key, row.status) for row in rows if row is not None]
        if incidents != self._open_incidents:
            self._open_incidents = incidents
            self._history.refresh()
            self._ledger.refresh()
        history = self._history.get(HistoryQuery(self._days))
        stored = self._ledger.get(HistoryQuery() if self.context.past else None)
        errors = (self._history.error, self._ledger.error, self._progress)
        inputs = (
            history,
            stored,
            errors,
            self._days,
            self._list.filter,
            self.size,
            self._list.size,
        )
        if inputs != self._painted:
            self._painted = inputs
            self._paint_charts()
            rows_by_key = {
                it.key: it for it in (*(stored or ()), *(history.incidents if history else ()))
            }
            self._paint_list(rows_by_key, is_loaded=history is not None or stored is not None)
        row, width = self._rows.get(self._list.chosen), self._summary.size.width
        width = min(width, MAX_TEXT_WIDTH)
        query = _SummaryQuery(row.key, row.status, width, self._has_ledger) if row else None
        self._summary.visible = row is not None
        self._summary_lines = self._summaries.get(query if width else None) or ()
        self._summary.show(self._summary_lines or pending_lines(self._summaries.error, width))

    def _paint_charts(self) -> None:
        history, error = self._history.get(HistoryQuery(self._days)), self._history.error
        width, title = self._charts.size.width, f"last {self._days} days"
        if is_replay(self):
            title = f"{self._days} days up to the replay's time"
        if history is None:
            lines = pending_lines(error, width)
        else:
            title += f": {reliability_text(history, self.context.zone)}{' (not up to date)' if error else ''}"
            is_wide = width >= 3 * MIN_CHART_WIDTH
            height = max(4, min(10 if is_wide else 6, self.size.height // 4))
            lines = reliability_lines(history, width, height, self.context.zone)
        self._charts.set_title(title)
        self._charts.show(lines)
        self._charts.set_height(1 + len(lines) * (self.size.height >= MIN_HEIGHT_FOR_CHARTS))

    def _paint_list(self, rows: dict[str, PastIncident], *, is_loaded: bool) -> None:
        self._rows = {key: it for key, it in rows.items() if it.status not in UNCONFIRMED_STATUSES}
        words = self._list.filter.split()
        severities = {word.upper() for word in words} & set(SEVERITY_NAMES.values())
        wanted = PastIncidentFilter(tuple(it for it in words if it.upper() not in severities))
        found = [
            row
            for row in sorted(self._rows.values(), key=lambda it: (-it.opened_ms, it.key))
            if wanted.fits(row)
            and (not severities or SEVERITY_NAMES.get(row.severity) in severities)
        ]
        width = self._list.size.width
        head, lines = past_lines(found, width, self.context.zone)
        if not is_loaded:
            error = self._ledger.error if self.context.past else self._history.error
            lines = pending_lines(error, width)
        elif not lines:
            nothing = "no incident matches the search" if self._rows else "no incidents"
            lines = paragraph(nothing, width, TextRole.DIM)
        if is_loaded and self._ledger.error:
            limit = f"no replays, and no incidents before this period: {self._ledger.error}"
            lines += paragraph(limit, width, TextRole.DIM)
        count = pluralize(len(self._rows), "incident")
        count = f"{len(found)} of {count}" if words else count
        self._list.set_title(self._progress or (count if is_loaded else "incidents"))
        self._list.show(lines, head if found else None)
        self._list.set_height(min(len(lines) + 2, max(5, self.size.height * 2 // 5)))

    def chosen_text(self) -> str:
        """Return the selected incident's whole summary."""
        return "\n".join(line.text.rstrip() for line in self._summary_lines)

    # --- reading the ledger -----------------------------------------------------------------------

    @property
    def _has_ledger(self) -> bool:
        return self.context.past is not None and not self._ledger.error

    async def _in_ledger[T](self, read: Callable[[PastIncidents], T]) -> T:
        """Call ``read`` with the open ledger in a thread.

        Raises:
            QueryFailed: The ledger is unusable.
        """
        open_ledger = self.context.past
        assert open_ledger is not None, "callers check that the ledger is available"

        def run() -> T:
            with closing(open_ledger()) as past:
                return read(past)

        try:
            return await asyncio.to_thread(run)
        except (ValueError, OSError) as error:
            raise QueryFailed(str(error)) from None
        finally:
            self._progress = ""
            self.invalidate()

    def _report_progress(self, line: str) -> None:
        if self._is_closed:
            raise ValueError("the view was closed")
        self._progress = clean(line)

    async def _read_incidents(self, _query: HistoryQuery) -> Sequence[PastIncident]:
        return await self._in_ledger(lambda past: past.all(self._report_progress))

    async def _read_summary(self, query: _SummaryQuery) -> list[StyledLine]:
        if not query.has_ledger:
            details = await self.context.queries.incident(IncidentQuery(query.key))
            return brief_lines(details, query.width)
        postmortem_text = await self._in_ledger(
            lambda past: past.postmortem_text(query.key, query.width)
        )
        return [StyledLine("", (TextSpan(clean(line)),)) for line in postmortem_text.split("\n")]

    async def _replay(self, key: str) -> None:
        self._progress = "opening the replay …"
        try:
            recording = await self._in_ledger(lambda past: past.replay(key))
        except QueryFailed as error:
            self.app.notify(str(error), severity="error")
            return
        if not recording.frames:
            self.app.notify("nothing was recorded for this incident", severity="warning")
        elif self.display and self.screen.is_current:
            self.post_message(self.ReplayRequested(recording, key))

    # --- keys -------------------------------------------------------------------------------------

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Replay the incident that the user opened, or open it if the ledger cannot be read."""
        if message.panel is self._list:
            message.stop()
            (self.action_replay if self._has_ledger else self.action_open_incident)()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Hide the replay if the console cannot read the ledger."""
        return action != "replay" or self._has_ledger

    def action_replay(self) -> None:
        """Replay the selected incident as the console showed it at the time."""
        if self._list.chosen:
            self.run_worker(self._replay(self._list.chosen), group="replay", exclusive=True)

    def action_open_incident(self) -> None:
        """Show the selected incident in the Incident view."""
        if self._list.chosen:
            self.open_view("incident", self._list.chosen)

    def action_period(self) -> None:
        """Chart the next period."""
        self._days = PERIODS_DAYS[(PERIODS_DAYS.index(self._days) + 1) % len(PERIODS_DAYS)]
        self.invalidate()
