"""Answers the queries of UI clients from the files next to a ledger.

A live engine uses this for changes and past incidents, and a replay for everything. Every method
blocks. The answers quote monitored systems, so an LLM receives them only through the tools in
``engine.reports.assistant.mcp_tools``, which redact them.
"""

import sqlite3
from bisect import bisect_right
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import Protocol

import msgspec
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.reports.incidents.change_history import FILE_NAME as CHANGE_LOG_FILE_NAME
from engine.reports.incidents.change_history import changes_with_prefix, logged_changes
from engine.reports.incidents.change_verification import find_change
from engine.reports.incidents.recorded_details import DetailKind, read_details
from engine.reports.incidents.views.change_facts import change_details, change_row, change_rows
from engine.reports.incidents.views.log_tail import log_page
from engine.reports.incidents.views.service_details import findings_in_state
from engine.stream.changes import ChangeHistory, ShownChange, change_as_of
from engine.stream.queries import (
    ChangeDetails,
    ChangeList,
    ChangeQuery,
    ChangesQuery,
    DiagnosticQuery,
    HistoryQuery,
    IncidentDetails,
    IncidentHistory,
    IncidentQuery,
    LogEntry,
    LogPage,
    LogQuery,
    QueryFailed,
    ServiceDetails,
    ServiceQuery,
)
from engine.stream.state import ExternalRow, GapRow, MapRow, ScreenState, SiteRow

MAX_CHANGES = 500
MAX_LOG_RECORDS = 60
RECORD_VALID_MS = 900_000
"""Age at which a service's recorded log lines and details no longer belong to the replayed time."""
_REPLAY = "this is a replay"


class PastIncidentReader(Protocol):
    """Read access to the incidents of a ledger. Each method may raise ``Malformed``."""

    def overview(self, days: int, now_ms: int) -> IncidentHistory:
        """Return the incidents and the reliability figures of the ``days`` before ``now_ms``."""
        ...

    def details(self, name: str) -> IncidentDetails:
        """Return the incident with the given key or number."""
        ...

    def close(self) -> None:
        """Close the ledger's files."""
        ...


class StoredQueries:
    """The answers that an instance's files can give. Any thread may call the methods."""

    def __init__(self, ledger: Path, open_past: Callable[[], PastIncidentReader]) -> None:
        """Read the files next to ``ledger``. Nothing is opened before the first query."""
        self._ledger = ledger
        self._history = ledger.with_name(STATE_HISTORY_FILE_NAME)
        self._open_past = open_past
        self._has_read: dict[str, IncidentDetails] = {}
        """The last incident that a replay asked for, whose files do not change."""

    def changes(self, query: ChangesQuery, at_ms: int) -> ChangeList:
        """Return the newest changes up to ``at_ms``."""
        limit = max(1, min(query.limit, MAX_CHANGES))
        if not _has_change_log(self._ledger):
            return ChangeList()
        with _explained():
            found = islice(logged_changes(self._ledger, query.service, until_ms=at_ms), limit)
            return ChangeList(tuple(change_row(change_as_of(it, at_ms)) for it in found))

    def change(self, query: ChangeQuery) -> ShownChange:
        """Return the change whose id starts with the queried one."""
        with _explained():
            return find_change(changes_with_prefix(self._ledger, query.id), query.id)

    def history(self, query: HistoryQuery, at_ms: int) -> IncidentHistory:
        """Return the incidents and the reliability figures up to ``at_ms``."""
        with _explained(), closing(self._open_past()) as past:
            return past.overview(query.days, at_ms)

    def incident(self, query: IncidentQuery) -> IncidentDetails:
        """Return an incident as the ledger has it now."""
        with _explained(), closing(self._open_past()) as past:
            return past.details(query.incident)

    def answer(self, query: msgspec.Struct, shown: ScreenState) -> msgspec.Struct:
        """Return the answer to ``query`` at the time of the replayed state ``shown``.

        Raises:
            QueryFailed: The data was not recorded.
        """
        match query:
            case ServiceQuery():
                return self._recorded_service(query, shown)
            case LogQuery():
                return self._recorded_log(query, shown.at_ms)
            case ChangesQuery() | ChangeQuery() if not _has_change_log(self._ledger):
                raise QueryFailed("this recording has no change log")
            case ChangesQuery():
                return self.changes(query, shown.at_ms)
            case ChangeQuery():
                return self._recorded_change(query, shown.at_ms)
            case HistoryQuery():
                return self.history(query, shown.at_ms)
            case IncidentQuery():
                return self._recorded_incident(query, shown)
            case _ if isinstance(query, DiagnosticQuery):
                # Only an investigation needs these modules in memory.
                from engine.reports.incidents.diagnostics.stored import recorded_diagnostics

                return recorded_diagnostics(self._ledger, query, shown)
            case _:
                raise QueryFailed("a recording cannot answer this query")

    def _recorded_change(self, query: ChangeQuery, at_ms: int) -> ChangeDetails:
        return change_details(change_as_of(self.change(query), at_ms), _REPLAY)

    def _recorded_service(self, query: ServiceQuery, shown: ScreenState) -> ServiceDetails:
        if query.service not in shown.services:
            raise QueryFailed(f"there is no service {query.service!r} in this recording")
        period = (shown.at_ms - RECORD_VALID_MS, shown.at_ms)
        found = read_details(
            self._history, DetailKind.SERVICE, ServiceDetails, query.service, period, 1
        )
        findings = findings_in_state(query.service, shown)
        if found:
            age_s = (shown.at_ms - found[0][0]) // 1_000
            if age_s <= 30:
                return replace(found[0][2], no_actions_reason=_REPLAY)
        note = "this recording has no routes or replicas of this service at this time"
        return ServiceDetails(
            query.service, findings=findings, no_actions_reason=_REPLAY, note=note
        )

    def _recorded_log(self, query: LogQuery, at_ms: int) -> LogPage:
        # A record has the lines of the seconds before it was written.
        period = (at_ms - RECORD_VALID_MS, at_ms + 10_000)
        records = read_details(
            self._history, DetailKind.LOG, list[LogEntry], query.service, period, MAX_LOG_RECORDS
        )
        lines = [it for *_, record in records for it in record if it.at_ms <= at_ms]
        if not lines:
            reason = "this recording has no log lines of this service at this time"
            return LogPage(empty_reason=reason)
        # The cursor is a time, so that it stays valid while the replay moves.
        return log_page(((it.at_ms, it) for it in lines), query, lines[-1].at_ms)

    def _recorded_incident(self, query: IncidentQuery, shown: ScreenState) -> IncidentDetails:
        details = self._has_read.get(query.incident) or self.incident(query)
        self._has_read = {query.incident: details}
        past = details.incident
        if past.opened_ms > shown.at_ms:
            raise QueryFailed(f"incident {past.number} has not begun at this time of the replay")
        rows = (it for it in (shown.incident, *shown.beside.values()) if it is not None)
        row = next((it for it in rows if it.key == past.key and not it.closed_ms), None)
        if row is None or row.brief is None:
            return details
        return IncidentDetails(
            replace(past, title=row.title, status=row.status, closed_ms=0, repair=""),
            row.brief,
            tuple(it for it in details.timeline if it.at_ms <= shown.at_ms),
            shown.trends.get(row.brief.impact_service),
        )


def _value_at[Value](
    records: Sequence[tuple[int, str, Value]], at_ms: int, default: Value
) -> Value:
    count = bisect_right(records, at_ms, key=lambda it: it[0])
    return records[count - 1][2] if count else default


class StoredRows:
    """The changes, the gaps and the map of a replay, which its state snapshots leave out."""

    def __init__(self, ledger: Path) -> None:
        """Read the files next to ``ledger``. What is missing or damaged is left out."""
        history = ledger.with_name(STATE_HISTORY_FILE_NAME)
        self._gaps = read_details(history, DetailKind.GAPS, dict[str, GapRow])
        self._maps = read_details(history, DetailKind.MAP, MapRow)
        self._health = read_details(
            history, DetailKind.MAP_HEALTH, tuple[dict[str, SiteRow], dict[str, ExternalRow]]
        )
        self._changes: list[ShownChange] = []
        with suppress(Malformed):
            found = islice(logged_changes(ledger), MAX_CHANGES) if _has_change_log(ledger) else ()
            self._changes = [replace(it, diff="") for it in found]
        self._times = sorted(
            at_ms for it in self._changes for at_ms in (it.at_ms, it.judged_ms, it.reverted_ms)
        )
        self._shown = (-1, change_rows(ChangeHistory(), 0))

    def in_state(self, state: ScreenState) -> ScreenState:
        """Return a frame of the replay with the changes, the gaps and the map of its time."""
        at_ms = state.at_ms
        if (position := bisect_right(self._times, at_ms)) != self._shown[0]:
            known = (change_as_of(it, at_ms) for it in self._changes if it.at_ms <= at_ms)
            self._shown = (position, change_rows(ChangeHistory(changes=tuple(known)), at_ms))
        sites, externals = _value_at(self._health, at_ms, (state.sites, state.externals))
        return replace(
            state,
            changes=self._shown[1],
            gaps=_value_at(self._gaps, at_ms, state.gaps),
            map=_value_at(self._maps, at_ms, state.map),
            sites=sites,
            externals=externals,
        )


def _has_change_log(ledger: Path) -> bool:
    return ledger.with_name(CHANGE_LOG_FILE_NAME).is_file()


@contextmanager
def _explained() -> Generator[None]:
    """Convert an unusable file or an unknown id into ``QueryFailed``."""
    try:
        yield
    except (Malformed, sqlite3.Error, OSError) as error:
        raise QueryFailed(str(error)) from None
