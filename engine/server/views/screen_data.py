"""Adds trends, hosts, gaps and briefs to the UI state, and stores what a replay of it needs."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from engine.agents.symptoms.external_faults import blamed_externals
from engine.config.loader import EngineSettings
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.codec import Malformed
from engine.core.types import HypothesisEvidence, IncidentKey
from engine.observe.checks.model import CheckReport
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import ActiveWarning
from engine.outputs.summary.builder import SummaryContext, build_summary, suspects_of
from engine.outputs.summary.exits import with_observed_exits
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import IncidentSummary
from engine.outputs.summary.names import labelled_finding
from engine.reports.incidents.detail_recorder import DetailRecorder
from engine.reports.incidents.state_history import StateHistory, read_between
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.brief_writer import BriefWriter
from engine.reports.incidents.views.gaps import ConfiguredMonitoring, gap_rows
from engine.reports.incidents.views.hosts import host_rows
from engine.reports.incidents.views.log_tail import LogTails
from engine.reports.incidents.views.mutes import MuteView
from engine.reports.incidents.views.service_details import service_details
from engine.reports.incidents.views.summaries import (
    cause_from_log_line,
    closed_incident_summary,
    open_incident_summary,
)
from engine.reports.incidents.views.system_map import MapView
from engine.reports.incidents.views.trends import SPAN_MS, TrendRecorder
from engine.server.telemetry.log_sources import logged_services
from engine.stream.changes import ShownChange
from engine.stream.findings import ShownFinding
from engine.stream.queries import ServiceDetails
from engine.stream.state import GapRow, HostRow, IncidentRow, ScreenState

REFRESH_MS = 5_000
"""Interval for rebuilding the rows of hosts and gaps. The checks measure no more often."""
RESTORED_CHUNK_MS = 60_000
"""The stored states are read in parts, because 15 minutes of a large fleet need much memory."""


class ScreenData:
    """The parts of the UI state that the views for the person on call need."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        projection: Projection,
        window: SlidingWindow,
        history: StateHistory,
        reports: Mapping[str, CheckReport],
        settings: Callable[[], EngineSettings | None],
        host: str,
        started_ms: int,
    ) -> None:
        """Combine the engine's sources. ``reports`` has each machine's newest check report.

        ``host`` names the machine on which the fixes for the engine's own services run.
        """
        self._state_machine = state_machine
        self._projection = projection
        self._window = window
        self._reports = reports
        self._settings = settings
        self._trends = TrendRecorder()
        self._briefs = BriefWriter(state_machine, projection.timelines, self._summary, window, host)
        self._summaries: dict[str, IncidentSummary] = {}
        self._impact = ImpactTracker()
        self._slow_rows: tuple[int, dict[str, HostRow], dict[str, GapRow]] = (0, {}, {})
        self._mutes: MuteView | None = None
        self._map = MapView()
        self.has_checks: Callable[[EngineSettings], bool] = lambda _: False
        """Whether check reports are expected from the engine's own machine."""
        self.host = host
        self.logs = LogTails(first_number=1_000 * started_ms)
        self._recorder = DetailRecorder(history, self.logs, self.service)
        self.add_opinions: Callable[[ScreenState], ScreenState] = lambda state: state
        """Adds models' opinions to the briefs. Opinions have their own store, and are not recorded."""
        self.published = ScreenState()
        """The newest complete state."""

    def restore_trends(self, history: Path, now_ms: int) -> None:
        """Fill the trends from the state history that an earlier engine stored. This reads files."""
        with suppress(Malformed):
            for from_ms in range(now_ms - SPAN_MS, now_ms, RESTORED_CHUNK_MS):
                for state in read_between(history, from_ms, from_ms + RESTORED_CHUNK_MS - 1):
                    self._trends.see(state)

    def take_summaries(self, impact: ImpactTracker) -> None:
        """Take over the summaries from which the notifier's report has just been built."""
        self._summaries, self._impact = dict(impact.last_summaries), impact
        self._briefs.evidence = impact.evidence
        self._briefs.proposal_texts = impact.proposal_texts
        for row in _incident_rows(self.published):
            incident = self._state_machine.incidents.get(IncidentKey(row.key))
            if incident is not None and incident.status.is_closed:
                self._summaries[row.key] = closed_incident_summary(
                    incident, self._state_machine, self._projection.timelines, impact
                )

    def update_mutes(
        self, warnings: Sequence[ActiveWarning], texts: Mapping[str, ShownFinding], now_ms: int
    ) -> MuteView:
        """Rebuild the rows of the mutes and their possible targets, and return what is muted now."""
        settings = self._settings()
        view = self._mutes = MuteView(
            self._state_machine,
            self._window,
            now_ms,
            settings.probe_host if settings else "",
            self._mutes,
        )
        self._projection.mute_targets = view.target_rows(warnings)
        self._projection.mutes = view.rows(self._projection.mute_targets, texts)
        return view

    def with_fleet_rows(self, state: ScreenState) -> ScreenState:
        """Return ``state`` with the map, the trends, the hosts and the gaps."""
        settings = self._settings()
        # The demo's map would show the proxy on each of its links as an external dependency.
        reports = self._reports if settings is not None else {}
        state = self._map.in_state(
            *(state, self._state_machine.manifest, reports, self._projection.findings),
            has_checks=settings is not None and self.has_checks(settings),
            logged=partial(blamed_externals, self._window, state.at_ms),
        )
        self._trends.see(state)
        if not 0 <= state.at_ms - self._slow_rows[0] < REFRESH_MS:
            self._slow_rows = (
                state.at_ms,
                host_rows(state.nodes, self._reports, state.at_ms),
                gap_rows(
                    state, _configured(self._settings()), self._window, self._reports.values()
                ),
            )
        _, hosts, gaps = self._slow_rows
        return replace(state, trends=self._trends.rows, hosts=hosts, gaps=gaps)

    def with_briefs(self, state: ScreenState, changes: Sequence[ShownChange]) -> ScreenState:
        """Return the complete state, and store its details for replays.

        The incidents in ``state`` must already have their log lines.
        """
        self.published = self._briefs.in_state(state, self._projection.resources, changes)
        self._recorder.see(self.published)
        self.published = self.add_opinions(self.published)
        return self.published

    def service(self, name: str) -> ServiceDetails | None:
        """Return the routes, replicas and findings of a service, or None if it is not monitored."""
        row, now_ms = self.published.services.get(name), self.published.at_ms
        if row is None:
            return None
        status = self._window.status(name) if self._window.knows_status(name, now_ms) else None
        found = service_details(row, status, self._reports.values(), now_ms)
        findings = (labelled_finding(self._state_machine.manifest, it) for it in found.findings)
        return replace(found, findings=tuple(findings))

    def is_log_configured(self, service: str) -> bool:
        """Check whether a log of ``service`` is followed. The demo reads all logs."""
        configured = _configured(self._settings())
        return configured is None or service in configured.logs

    def _summary(self, incident: IncidentLifecycleState, row: IncidentRow) -> IncidentSummary:
        """Return the notifications' summary or, until that has caught up, one from the ledger."""
        known = self._summaries.get(incident.key)
        if known is not None and known.is_over == incident.status.is_closed:
            if known.is_over or known.suspects:
                return known
            # A fix must not appear beside "cause unknown" because the summary is a moment older.
            texts = self._projection.findings.get(incident.key, ())
            suspects = suspects_of(incident, self._state_machine, self._logged_cause, texts)
            return replace(known, suspects=with_observed_exits(suspects, self._window))
        is_measured = (
            incident.key in self._impact.served or incident.key in self._impact.last_summaries
        )
        if incident.status.is_closed and is_measured:
            timelines = self._projection.timelines
            return closed_incident_summary(incident, self._state_machine, timelines, self._impact)
        if incident.status.is_closed:
            findings = self._projection.findings.get(incident.key, ())
            since_ms = (known.since_ms if known is not None else 0) or row.opened_ms
            context = SummaryContext(since_ms, row.closed_ms, findings=findings)
            return build_summary(incident, self._state_machine, context)
        opened_ms = self._projection.timelines.opened_ms
        return open_incident_summary(incident, self._state_machine, self._window, opened_ms, None)

    def _logged_cause(self, evidence: HypothesisEvidence) -> str | None:
        return cause_from_log_line(self._window, evidence)


def _configured(settings: EngineSettings | None) -> ConfiguredMonitoring | None:
    if settings is None:
        return None
    logs = logged_services(settings)
    stores = settings.checks.datastore.values()
    return ConfiguredMonitoring(
        settings.probe is not None, settings.resources, settings.health, logs, stores
    )


def _incident_rows(state: ScreenState) -> Iterator[IncidentRow]:
    return (it for it in (state.incident, *state.beside.values()) if it is not None)
