"""Selects the briefs, log lines, service details and gaps that the engine stores for replays."""

from collections.abc import Callable, Sequence

from engine.reports.incidents.recorded_details import DetailKind, RecordedBrief
from engine.reports.incidents.state_history import StateHistory
from engine.reports.incidents.views.log_tail import LogTails
from engine.stream.queries import LogQuery, ServiceDetails
from engine.stream.state import GapRow, Health, IncidentRow, MapRow, ScreenState

INTERVAL_MS = 5_000
SITES_INTERVAL_MS = 30_000
AFTER_CLOSE_MS = 30_000
DETAILED_FOR_MS = 900_000
"""After this time, only an incident's new stages are stored, as it may wait for hours."""
MAX_SERVICES = 8
LINES_PER_RECORD = 100


class DetailRecorder:
    """Stores the details of the displayed incidents and of their services in the state history."""

    def __init__(
        self,
        history: StateHistory,
        logs: LogTails,
        details_of: Callable[[str], ServiceDetails | None],
    ) -> None:
        self._history = history
        self._logs = logs
        self._details_of = details_of
        self._briefs: dict[str, RecordedBrief] = {}
        """The last stored brief of each displayed incident."""
        self._cursors: dict[str, int] = {}
        self._gaps: dict[str, GapRow] | None = None
        self._services_ms = 0
        self._map: MapRow | None = None
        self._externals: object = None
        self._map_states: tuple[object, object] = ({}, set())
        self._sites_ms = 0

    def see(self, state: ScreenState) -> None:
        """Store what is new in the published ``state``."""
        if state.gaps is not self._gaps:
            if state.gaps.keys() != (self._gaps.keys() if self._gaps is not None else None):
                self._history.keep_detail(DetailKind.GAPS, "", state.at_ms, state.gaps)
            self._gaps = state.gaps
        rows = [it for it in (state.incident, *state.beside.values()) if it is not None]
        self._briefs = {it.key: self._briefs[it.key] for it in rows if it.key in self._briefs}
        for row in rows:
            self._keep_brief(row, state.at_ms)
        current = [it for it in rows if _is_current(it, state.at_ms)]
        self._keep_map(state, has_incident=bool(current))
        if current and not 0 <= state.at_ms - self._services_ms < INTERVAL_MS:
            self._services_ms = state.at_ms
            for service in _involved(current, state):
                self._keep_service(service, state.at_ms)

    def _keep_map(self, state: ScreenState, *, has_incident: bool) -> None:
        """Store the map and its states when they change, and the figures during an incident."""
        if state.map != self._map:
            self._map = state.map
            self._history.keep_detail(DetailKind.MAP, "", state.at_ms, state.map)
        states = (
            {name: (it.health, it.incident) for name, it in state.sites.items()},
            # An external dependency is unknown between any two of its connections.
            {(name, it.health is Health.BROKEN) for name, it in state.externals.items()},
        )
        externals = {name: (it.health, it.detail) for name, it in state.externals.items()}
        is_outdated = has_incident or externals != self._externals
        is_due = is_outdated and not 0 <= state.at_ms - self._sites_ms < SITES_INTERVAL_MS
        if states != self._map_states or (is_due and any(states)):
            self._map_states, self._sites_ms, self._externals = states, state.at_ms, externals
            self._history.keep_detail(
                DetailKind.MAP_HEALTH, "", state.at_ms, (state.sites, state.externals)
            )

    def _keep_brief(self, row: IncidentRow, now_ms: int) -> None:
        last = self._briefs.get(row.key)
        if row.brief is None:
            return
        if last is not None and (last.status, last.plan_digest) == (row.status, row.plan_digest):
            is_due = not 0 <= now_ms - last.at_ms < 1_000 and _is_current(row, now_ms)
            if not is_due or last.brief == row.brief:
                return
        self._briefs[row.key] = it = RecordedBrief(now_ms, row.status, row.plan_digest, row.brief)
        self._history.keep_detail(DetailKind.BRIEF, row.key, now_ms, it)

    def _keep_service(self, service: str, now_ms: int) -> None:
        if (details := self._details_of(service)) is not None:
            self._history.keep_detail(DetailKind.SERVICE, service, now_ms, details)
        query = LogQuery(service, self._cursors.get(service, 0), limit=LINES_PER_RECORD)
        page = self._logs.page(query)
        if page is not None and page.lines:
            self._cursors[service] = page.cursor
            self._history.keep_detail(DetailKind.LOG, service, now_ms, page.lines)


def _is_current(row: IncidentRow, now_ms: int) -> bool:
    if row.closed_ms:
        return now_ms - row.closed_ms <= AFTER_CLOSE_MS
    return now_ms - row.opened_ms <= DETAILED_FOR_MS


def _involved(rows: Sequence[IncidentRow], state: ScreenState) -> list[str]:
    """Return the suspects and targets of the incidents, followed by the other unhealthy services."""
    names = [name for it in rows for name in (it.suspect, it.target)]
    names += [it.brief.impact_service for it in rows if it.brief is not None]
    names += [
        it.name for it in state.services.values() if it.health in (Health.WARN, Health.BROKEN)
    ]
    return [it for it in dict.fromkeys(names) if it and it in state.services][:MAX_SERVICES]
