"""Fetches what each page of the web interface displays from the engine, and lays the page out."""

import asyncio
from contextlib import suppress
from datetime import tzinfo

from engine.core.installation import COMMAND
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.web import controls
from engine.outputs.web.diagnostics_page import (
    NEEDS_OPERATOR,
    TOPICS,
    diagnostic_buttons,
    diagnostics_page,
    is_operator,
)
from engine.outputs.web.exchange import Page, WebRequest
from engine.outputs.web.feed import AnswerPendingError, EngineFeed
from engine.outputs.web.history_page import DEFAULT_PERIOD, PERIODS, history_page
from engine.outputs.web.incident_page import (
    IncidentView,
    PageExtras,
    incident_page,
    incident_rows,
    view_of_details,
    view_of_row,
)
from engine.outputs.web.layout import format_time, incident_number, paragraph, text
from engine.outputs.web.overview_page import overview_page
from engine.outputs.web.service_page import MAX_FILTER_CHARACTERS, ServiceView, service_page
from engine.stream.queries import (
    ChangesQuery,
    Diagnostics,
    HistoryQuery,
    IncidentQuery,
    LogPage,
    LogQuery,
    QueryFailed,
    ServiceDetails,
    ServiceQuery,
    answer_diagnostic,
)
from engine.stream.state import ScreenState

LOG_LINES = 100
SERVICE_CHANGES = 10
MAX_NAME_CHARACTERS = 200
LOADING_RELOAD_S = 2
"""How soon a browser without JavaScript asks again for a page that is still loading."""
DIAGNOSTICS_TIMEOUT_S = 11.0
"""How long a page waits for processes or sessions. The server ends each request after 15 s."""


class PageLoader:
    """Builds the pages that a signed-in browser can open."""

    def __init__(self, feed: EngineFeed, zone: tzinfo | None) -> None:
        """Read from ``feed``, and display times in ``zone``."""
        self._feed = feed
        self._zone = zone

    async def overview(self, request: WebRequest) -> Page:
        """Return the overview page."""
        if (state := await self._feed.state()) is None:
            return self._without_engine("overview")
        buttons = controls.fleet_controls(request.session, state)
        mutes = controls.mute_controls(request.session, state, self._zone)
        return overview_page(state, buttons, self._zone, self._feed.warning, mutes)

    async def incident(self, request: WebRequest) -> Page:
        """Return the page of the incident whose number is the parameter ``id``."""
        if (state := await self._feed.state()) is None:
            return self._without_engine("incident")
        number = request.query.get("id", "")[:MAX_NAME_CHARACTERS]
        try:
            view = await self.incident_view(number, state)
        except AnswerPendingError:
            return self._loading("incident", f"Loading incident #{number}")
        except QueryFailed as error:
            return self._notice("incident", f"Cannot show incident #{number}", str(error))
        buttons = ""
        if view.row is not None and not view.closed_ms:
            buttons = controls.incident_controls(request.session, view.row, state)
        return incident_page(view, PageExtras(buttons), state.at_ms, self._zone, self._feed.warning)

    async def incident_view(self, number: str, state: ScreenState) -> IncidentView:
        """Return an incident from the state or, if it is no longer there, from the ledger.

        Raises:
            QueryFailed: There is no such incident, or the engine cannot read it.
        """
        feed, query = self._feed, IncidentQuery(number)
        row = next((it for it in incident_rows(state) if incident_number(it.key) == number), None)
        if row is None:
            return view_of_details(await feed.ask(feed.queries.incident, query, 15))
        timeline = state.timeline if row is state.incident else ()
        if row is not state.incident:
            with suppress(QueryFailed):
                timeline = (await feed.ask(feed.queries.incident, query, 5)).timeline
        return view_of_row(row, state, timeline)

    async def service(self, request: WebRequest) -> Page:
        """Return the page of the service ``name``, with the log lines that contain ``filter``."""
        feed, name = self._feed, request.query.get("name", "")
        if (state := await feed.state()) is None:
            return self._without_engine("service")
        if (row := state.services.get(name)) is None:
            return self._notice("service", "Unknown service", f"no service is called “{name}”")
        contains, problem = request.query.get("filter", "")[:MAX_FILTER_CHARACTERS], ""
        details = ServiceDetails(name)
        changes = tuple(it for it in state.changes.values() if it.service == name)
        try:
            details = await feed.ask(feed.queries.service, ServiceQuery(name), 5)
        except QueryFailed as error:
            problem = str(error)
        with suppress(QueryFailed):
            query = ChangesQuery(name, SERVICE_CHANGES)
            changes = (await feed.ask(feed.queries.changes, query, 10)).changes
        try:
            log = await feed.ask(feed.queries.log, LogQuery(name, 0, contains, LOG_LINES), 1.5)
        except QueryFailed as error:
            log = LogPage(empty_reason=capitalize_first(str(error)))
        buttons = diagnostic_buttons(request.session, details)
        view = ServiceView(row, details, changes, log, contains, problem, buttons)
        return service_page(view, state, self._zone, feed.warning)

    async def diagnostics(self, request: WebRequest) -> Page:
        """Return the processes or the sessions of the service ``name``. Only a POST reads them."""
        topic, name = request.name, request.query.get("name", "")
        if not is_operator(request.session):
            return self._rejection(403, "Not permitted", NEEDS_OPERATOR)
        if (state := await self._feed.state()) is None:
            return self._rejection(503, "Status unknown", self._feed.warning)
        if (row := state.services.get(name)) is None:
            return self._rejection(404, "Unknown service", f"no service is called “{name}”")
        if request.method != "POST":
            return diagnostics_page(topic, row, None)
        try:
            async with asyncio.timeout(DIAGNOSTICS_TIMEOUT_S):
                answer = await answer_diagnostic(self._feed.queries, TOPICS[topic](name))
        except (QueryFailed, TimeoutError) as error:
            reason = str(error) or f"no answer arrived within {DIAGNOSTICS_TIMEOUT_S:.0f} s"
            answer = Diagnostics(missing=(f"Not read: {reason}.",))
        return diagnostics_page(topic, row, answer, format_time(request.now_ms, self._zone))

    async def history(self, request: WebRequest) -> Page:
        """Return the history page for the period ``days``."""
        feed, requested_days = self._feed, request.query.get("days")
        if await feed.state() is None:
            return self._without_engine("history")
        days = next((it for it in PERIODS if str(it) == requested_days), DEFAULT_PERIOD)
        try:
            history = await feed.ask(feed.queries.history, HistoryQuery(days), 30)
        except AnswerPendingError:
            return self._loading("history", "Loading the history")
        except QueryFailed as error:
            return self._notice("history", "Cannot show the history", str(error))
        return history_page(history, days, self._zone, feed.warning)

    def _loading(self, name: str, title: str) -> Page:
        reason = "the engine is busy. This page loads by itself when the answer arrives."
        return self._notice(name, title, reason)._replace(reload_s=LOADING_RELOAD_S, status=202)

    def _without_engine(self, name: str) -> Page:
        advice = f"this page reconnects by itself. On the engine's host, run {COMMAND} doctor"
        return self._notice(name, "Status unknown", advice)

    def _rejection(self, status: int, title: str, reason: str) -> Page:
        notice = self._notice("diagnostics", title, reason)
        return notice._replace(status=status, is_live=False, warning="")

    def _notice(self, name: str, title: str, reason: str) -> Page:
        body = f"<h1>{text(title)}</h1>{paragraph(capitalize_first(reason))}"
        return Page(title, name, {"heading": body}, self._feed.warning)
