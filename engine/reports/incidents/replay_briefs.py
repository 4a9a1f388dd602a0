"""The briefs of a replay: as the engine stored them, or else rebuilt from the stored details."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from engine.config.loader import services_with_unapplied_bindings, settings_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME, DataPaths
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.log_example_store import FILE_NAME, read_examples
from engine.observe.telemetry.log_examples import LogExample
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import IncidentSummary, OffLedgerDetails
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.recorded_details import read_briefs
from engine.reports.incidents.runbooks.instance_search import data_dir_of_ledger
from engine.reports.incidents.state_history import read_incident_details
from engine.reports.incidents.views.brief_writer import BriefWriter
from engine.reports.incidents.views.commands import NO_BINDINGS
from engine.reports.incidents.views.summaries import recorded_summary
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.stream.briefs import IncidentBrief
from engine.stream.findings import FindingsByIncident
from engine.stream.state import IncidentRow, ScreenState

LATE_MS = 1_500
"""How much later than a ledger entry the engine may have stored the brief that reflects it."""


def recorded_resources(ledger: Path, fleet: Manifest) -> Mapping[str, Binding]:
    """Return the resource bindings in the settings next to ``ledger`` that ``fleet`` has pinned.

    A binding that was edited later would show a command that never ran.
    """
    try:
        settings = settings_of(DataPaths(data_dir_of_ledger(ledger)), fleet)
    except Malformed, OSError:
        return NO_BINDINGS
    if settings is None:
        return NO_BINDINGS
    edited = services_with_unapplied_bindings(fleet, settings)
    pinned = {it.name for it in fleet.service if it.bound and not it.node} - set(edited)
    return {name: it for name, it in settings.resources.items() if name in pinned}


class ReplayBriefs:
    """Adds briefs to the frames of one replay, in time order."""

    def __init__(
        self,
        ledger: Path,
        state_machine: IncidentStateMachine,
        timelines: IncidentTimelines,
        findings: FindingsByIncident,
    ) -> None:
        """Read what is stored next to ``ledger``. The replay advances ``state_machine`` and ``timelines``."""
        history = ledger.with_name(STATE_HISTORY_FILE_NAME)
        self._ledger = ledger
        self._state_machine = state_machine
        self._timelines = timelines
        self._findings = findings
        self._details = read_incident_details(history) if history.is_file() else {}
        self._stored = read_briefs(history)
        self._examples: dict[str, Sequence[LogExample]] = {}
        self._resources: tuple[Manifest | None, Mapping[str, Binding]] = (None, NO_BINDINGS)
        self._impact = ImpactTracker(
            {key: it.user_impact for key, it in self._details.items() if it.user_impact is not None}
        )
        self._impact.findings = findings
        self._writer = BriefWriter(state_machine, timelines, self._summary)
        self._changes = [
            change
            for it in self._details.values()
            if it.what_changed is not None
            for change in (*it.what_changed.blamed, *it.what_changed.others)
        ]
        self._now_ms = 0

    def in_state(self, state: ScreenState) -> ScreenState:
        """Return the replay's next frame with a brief in each incident."""
        self._now_ms = state.at_ms
        self._impact.see(state, [it.key for it in self._state_machine.open_incidents])
        if state.incident is None:
            return state
        if self._resources[0] is not (fleet := self._state_machine.manifest):
            self._resources = (fleet, recorded_resources(self._ledger, fleet))
        state = replace(
            state,
            incident=self._with_log_line(state.incident),
            beside={key: self._with_log_line(it) for key, it in state.beside.items()},
        )
        state = self._writer.in_state(state, self._resources[1], self._changes)
        return replace(
            state,
            incident=state.incident and self._as_stored(state.incident),
            beside={key: self._as_stored(it) for key, it in state.beside.items()},
        )

    def _summary(self, incident: IncidentLifecycleState, _row: IncidentRow) -> IncidentSummary:
        details = self._details.get(incident.key, OffLedgerDetails())
        return recorded_summary(
            incident, self._state_machine, self._timelines, self._impact, details, self._now_ms
        )

    def _with_log_line(self, row: IncidentRow) -> IncidentRow:
        if row.key not in self._examples:
            path = self._ledger.with_name(FILE_NAME)
            self._examples[row.key] = read_examples(path, row.key) if path.is_file() else ()
        known = [it for it in self._examples[row.key] if it.at_ms <= self._now_ms]
        own = [it for it in known if it.service == row.suspect]
        if not known:
            return row
        example = (own or known)[0]
        line = example.line if own else f"{example.line} (log of {example.service})"
        return replace(row, log_line=line, log_trace=example.trace, log_ms=example.at_ms)

    def _as_stored(self, row: IncidentRow) -> IncidentRow:
        """Return ``row`` with the start and the brief that the engine displayed, if they are stored."""
        if row.key in self._details and 0 < self._details[row.key].began_ms < row.opened_ms:
            row = replace(row, began_ms=self._details[row.key].began_ms)
        found: IncidentBrief | None = None
        for it in self._stored.get(row.key, ()):
            is_due = it.at_ms <= self._now_ms + (0 if found else LATE_MS)
            if is_due and (it.status, it.plan_digest) == (row.status, row.plan_digest):
                found = it.brief
        if found is None or row.brief is None:
            return row
        # These parts come from the ledger, and may have changed after the last stored brief.
        own = row.brief
        found = replace(found, votes=own.votes, notes=own.notes, severity=own.severity)
        return replace(row, brief=replace(found, acknowledged_by=own.acknowledged_by))
