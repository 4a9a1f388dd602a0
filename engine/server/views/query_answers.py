"""Answers the queries of UI clients in a running engine. Files are read outside the event loop."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.core.clock import Clock
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.change_history import LATEST_MS
from engine.reports.incidents.postmortem.listing import row_of
from engine.reports.incidents.postmortem.reliability import without_availability
from engine.reports.incidents.stored_queries import PastIncidentReader, StoredQueries
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.change_facts import change_details
from engine.reports.incidents.views.offered_actions import offered_actions
from engine.reports.incidents.views.undo_progress import undo_obstacle, undo_progress
from engine.server.views.screen_data import ScreenData
from engine.stream.changes import ShownChange
from engine.stream.queries import (
    ChangeDetails,
    ChangeList,
    ChangeQuery,
    ChangesQuery,
    DiagnosticQuery,
    Diagnostics,
    HistoryQuery,
    IncidentDetails,
    IncidentHistory,
    IncidentQuery,
    LogPage,
    LogQuery,
    QueryFailed,
    ServiceDetails,
    ServiceQuery,
)
from engine.stream.service_status import counts_requests

LEDGER_ANSWER_VALID_MS = 60_000
"""How long an answer from the ledger is reused while no incident changes."""
CHANGE_ANSWER_VALID_MS = 1_000
MAX_SHARED_READS = 16


class _SharedReads:
    """Runs blocking reads one at a time in a thread, and shares each result among its queries."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._reads: dict[Hashable, asyncio.Task[Any]] = {}

    async def read[T](self, key: Hashable, work: Callable[[], T]) -> T:
        """Return the result of ``work``, or of an earlier call with the same ``key``.

        A read continues if its client leaves, because a thread cannot be stopped.
        """
        if key not in self._reads:
            if len(self._reads) >= MAX_SHARED_READS:
                oldest = next((it for it, task in self._reads.items() if task.done()), None)
                if oldest is None:
                    raise QueryFailed("the engine is busy with other queries; try again shortly")
                del self._reads[oldest]
            task = self._reads[key] = asyncio.create_task(self._run(work))
            task.add_done_callback(partial(self._forget_failure, key))
        result: T = await asyncio.shield(self._reads[key])
        return result

    async def _run[T](self, work: Callable[[], T]) -> T:
        async with self._lock:
            return await run_in_daemon_thread(work)

    def _forget_failure(self, key: Hashable, task: asyncio.Task[Any]) -> None:
        if (task.cancelled() or task.exception()) and self._reads.get(key) is task:
            del self._reads[key]


class EngineQueries:
    """The ``QuerySource`` of a running engine."""

    def __init__(
        self,
        ledger: Path,
        state_machine: IncidentStateMachine,
        projection: Projection,
        window: SlidingWindow,
        screen: ScreenData,
        clock: Clock,
        diagnose: Callable[[DiagnosticQuery], Awaitable[Diagnostics]] | None = None,
        node_log: Callable[[str, LogQuery], Awaitable[LogPage]] | None = None,
    ) -> None:
        """Answer from the engine's current data and from the files next to ``ledger``.

        ``diagnose`` answers the diagnostic queries, and ``node_log`` fetches log lines from a node.
        """
        self._diagnose = diagnose
        self._node_log = node_log
        self._state_machine = state_machine
        self._projection = projection
        self._window = window
        self._screen = screen
        self._clock = clock
        self._stored = StoredQueries(ledger, partial(_open_history, ledger))
        self._ledger_reads, self._change_reads = _SharedReads(), _SharedReads()

    async def service(self, query: ServiceQuery) -> ServiceDetails:
        """Return a service's routes, replicas, findings and permitted actions."""
        details = self._screen.service(query.service)
        if details is None:
            raise _unknown_service(query.service)
        actions, reason = offered_actions(
            *(query.service, self._state_machine, self._window, self._projection.resources),
            *(self._clock.unix_ms(), self._screen.host),
        )
        spec = self._state_machine.manifest.spec(query.service)
        kind = spec.kind if spec else ""
        return replace(details, actions=actions, no_actions_reason=reason, kind=kind)

    async def log(self, query: LogQuery) -> LogPage:
        """Return a service's newest log lines."""
        spec = self._state_machine.manifest.spec(query.service)
        if spec is None:
            raise _unknown_service(query.service)
        # A service on a node may also send its log to the engine's ingest endpoint.
        page = self._screen.logs.page(query)
        if spec.node and self._node_log is not None:
            try:
                found = await self._node_log(spec.node, query)
            except QueryFailed:
                if page is None:
                    raise
                return page
            return found if found.cursor or page is None else page
        if page is not None:
            return page
        if spec.node:
            return LogPage(empty_reason=f"the log lines of {spec.name} stay on node {spec.node}")
        if spec.name in self._window.checks.delayed:
            reason = (
                f"the log of {spec.name} stays in the cloud; an incident quotes its first error"
            )
            return LogPage(empty_reason=reason)
        if not self._screen.is_log_configured(spec.name):
            reason = f"no log is read for {spec.name}; add a [[log]] section for it to the settings"
            return LogPage(empty_reason=reason)
        reason = f"the log of {spec.name} is followed, but has had no line since the engine started"
        return LogPage(empty_reason=reason)

    async def changes(self, query: ChangesQuery) -> ChangeList:
        """Return the newest entries of the change log."""
        return await self._read_changes(query, partial(self._stored.changes, query, LATEST_MS))

    async def change(self, query: ChangeQuery) -> ChangeDetails:
        """Return a change with its diff."""
        change = await self._read_changes(query, partial(self._stored.change, query))
        return change_details(change, self._undo_obstacle(change))

    async def history(self, query: HistoryQuery) -> IncidentHistory:
        """Return past incidents, with the mean time to recovery and the availability."""
        work = partial(self._stored.history, query, self._clock.unix_ms())
        history, state = await self._read_ledger(query, work), self._screen.published
        return history if counts_requests(state) else without_availability(history)

    async def incident(self, query: IncidentQuery) -> IncidentDetails:
        """Return an open or closed incident."""
        if (details := self._displayed(query.incident)) is not None:
            return details
        return await self._read_ledger(query, partial(self._stored.incident, query))

    async def diagnose(self, query: DiagnosticQuery) -> Diagnostics:
        """Return the answer to a diagnostic query."""
        if self._diagnose is None:
            raise QueryFailed("this engine has no diagnostic data")
        return await self._diagnose(query)

    def _displayed(self, name: str) -> IncidentDetails | None:
        """Return an open incident from the UI state, or None if the state does not have it."""
        state = self._screen.published
        rows = {it.key: it for it in (state.incident, *state.beside.values()) if it is not None}
        for incident in self._state_machine.open_incidents:
            row = rows.get(incident.key)
            if row and row.brief and name in (row.key, row.key.rpartition("#")[2]):
                findings = self._projection.findings.get(row.key, ())
                return IncidentDetails(
                    row_of(
                        incident,
                        row.started_ms,
                        0,
                        state_machine=self._state_machine,
                        findings=findings,
                    ),
                    row.brief,
                    self._projection.timelines.timeline(incident.key),
                    state.trends.get(row.brief.impact_service),
                )
        return None

    def _undo_obstacle(self, change: ShownChange) -> str:
        progress = undo_progress(change, self._state_machine)
        if progress.incident and change.loaded_ms:
            return (
                ""  # In an incident, the agents may also undo a change that another has followed.
            )
        return undo_obstacle(change, self._window.changes, self._clock.unix_ms())

    async def _read_changes[T](self, query: Hashable, work: Callable[[], T]) -> T:
        period = self._clock.unix_ms() // CHANGE_ANSWER_VALID_MS
        return await self._change_reads.read((query, period), work)

    async def _read_ledger[T](self, query: Hashable, work: Callable[[], T]) -> T:
        now_ms = self._clock.unix_ms()
        stages = tuple(
            (key, it.status, self._state_machine.severity_of(key))
            for key, it in self._state_machine.incidents.items()
        )
        # The impact and the end of the chart are recorded in the seconds after an incident closes.
        closed_ms = max(self._projection.timelines.closed_ms.values(), default=0)
        valid_ms = LEDGER_ANSWER_VALID_MS // (12 if now_ms - closed_ms < 60_000 else 1)
        return await self._ledger_reads.read((query, stages, now_ms // valid_ms), work)


def _open_history(ledger: Path) -> PastIncidentReader:
    # An engine that nobody asks about the past does not need the postmortem modules in memory.
    from engine.reports.incidents.postmortem.history import IncidentHistory as LedgerHistory

    return LedgerHistory(ledger, for_people=True)


def _unknown_service(name: str) -> QueryFailed:
    return QueryFailed(f"there is no service {name[:80]!r}")
