"""Adds a brief to each incident of the UI state, and rebuilds one only when its inputs change. No I/O."""

from collections.abc import Callable, Mapping, Sequence

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.types import IncidentKey
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.model import IncidentSummary
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.alarms import escalation_alarms
from engine.reports.incidents.views.briefs import BriefContext, fix_to_show, incident_brief
from engine.reports.incidents.views.check_facts import failed_check_texts
from engine.reports.incidents.views.incident import why_no_plan
from engine.reports.incidents.views.plan_details import ENGINE_HOST, plan_details
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.reports.incidents.views.trends import impact_service
from engine.stream.briefs import IncidentBrief
from engine.stream.changes import ShownChange
from engine.stream.service_status import measures_users
from engine.stream.state import Health, IncidentRow, ScreenState, TrendRow
from engine.stream.uncounted_requests import why_uncounted

RECENT_MS = 60_000
REFRESH_MS = 5_000
"""Interval at which an open incident's brief takes over telemetry that is not in its summary."""

SummarySource = Callable[[IncidentLifecycleState, IncidentRow], IncidentSummary]


class BriefWriter:
    """The briefs of the displayed incidents, for a live engine or a replay."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        timelines: IncidentTimelines,
        summary_of: SummarySource,
        window: SlidingWindow | None = None,
        host: str = ENGINE_HOST,
    ) -> None:
        """Use ``summary_of`` for each incident's current summary. ``host`` names the engine's machine."""
        self._state_machine = state_machine
        self._timelines = timelines
        self._summary_of = summary_of
        self._window = window
        self._host = host
        self._built: dict[str, tuple[object, IncidentRow]] = {}
        """By incident key, the inputs of the newest brief, and the row with that brief."""
        self._closed_ms = 0
        """When the most recently closed incident ended."""
        self.evidence: Mapping[str, str] = {}
        """By incident key, a sentence from a snapshot of evidence."""
        self.proposal_texts: Mapping[bytes, str] = {}

    def in_state(
        self, state: ScreenState, resources: Mapping[str, Binding], changes: Sequence[ShownChange]
    ) -> ScreenState:
        """Return ``state`` with a brief in each incident. ``changes`` is the recent change log."""
        if state.incident is None and not state.beside:
            self._built.clear()
            return state
        earlier, self._built = self._built, {}
        rows = filter(None, (state.incident, *state.beside.values()))
        self._closed_ms = max(self._closed_ms, *(it.closed_ms or 0 for it in rows))

        def completed(row: IncidentRow) -> IncidentRow:
            incident = self._state_machine.incidents.get(IncidentKey(row.key))
            if incident is None:
                return row
            summary = self._summary_of(incident, row)
            inputs = (
                *(row, summary, self._state_machine.severity_of(incident.key)),
                self._timelines.timeline(incident.key)[-1:],
                self.proposal_texts,
                len(state.trends) if summary.is_over else state.at_ms // REFRESH_MS,
            )
            known = earlier.get(row.key)
            if known is None or known[0] != inputs:
                brief = self._brief(incident, summary, row, state, resources, changes)
                began_ms = summary.since_ms if 0 < summary.since_ms < row.opened_ms else None
                known = (
                    inputs,
                    replace(
                        row, brief=brief, began_ms=began_ms, served_ms=summary.served_ms or None
                    ),
                )
            self._built[row.key] = known
            return known[1]

        return replace(
            state,
            incident=state.incident and completed(state.incident),
            beside={key: completed(it) for key, it in state.beside.items()},
        )

    def _brief(
        self,
        incident: IncidentLifecycleState,
        summary: IncidentSummary,
        row: IncidentRow,
        state: ScreenState,
        resources: Mapping[str, Binding],
        changes: Sequence[ShownChange],
    ) -> IncidentBrief:
        state_machine, now_ms = self._state_machine, state.at_ms
        window = None if summary.is_over else self._window
        proposal = fix_to_show(incident, state_machine)
        needs_person = not summary.is_over and not incident.status.is_automatic
        alarms = escalation_alarms(state_machine, window, now_ms, resources) if needs_person else ()
        checks = failed_check_texts(incident, summary, window)
        suspect = state.services.get(row.suspect or "")
        if suspect and suspect.health is Health.BROKEN and suspect.note and not summary.is_over:
            # The note already ends with the failed check, if there is one.
            checks = [
                it for it in checks if it.removeprefix(f"{suspect.label} ") not in suspect.note
            ]
            is_sentence = suspect.note.startswith(f"{suspect.label} ")
            checks.insert(0, f"Status of {suspect.label}: " * (not is_sentence) + suspect.note)
        charted = impact_service(summary, state_machine.manifest, state.trends)
        context = BriefContext(
            now_ms=now_ms,
            plan=plan_details(
                proposal.plan, state_machine, resources, window, now_ms, changes, self._host
            )
            if proposal
            else None,
            alarm=next((it for it in alarms if it.incident == incident.key), None),
            no_plan=why_no_plan(incident, window, now_ms),
            timeline=self._timelines.timeline(incident.key),
            log_line=row.log_line or "",
            observations=tuple(filter(None, (self.evidence.get(row.key), *checks))),
            proposal_texts=self.proposal_texts,
            impact_service=charted,
            recent_errors_permille=_recent_errors_permille(
                state.trends.get(charted), min(self._closed_ms, summary.since_ms or now_ms)
            ),
            why_uncounted=why_uncounted(state),
            measures_users=measures_users(state),
            failing_work=_failing_work(state, summary),
        )
        ended = (it for it in self._timelines.closed_ms.values() if it <= row.opened_ms)
        brief = incident_brief(incident, state_machine, summary, context)
        return replace(brief, previous_ended_ms=max(ended, default=0))


def _recent_errors_permille(trend: TrendRow | None, since_ms: int) -> int:
    """Return the highest share of errors in the last minute's intervals that began after ``since_ms``."""
    if trend is None or trend.is_probe:
        return 0
    steps = min(-(-RECENT_MS // trend.step_ms), (trend.end_ms - since_ms) // trend.step_ms)
    return max(0, *trend.errors_permille[-steps:], 0) if steps > 0 else 0


def _failing_work(state: ScreenState, summary: IncidentSummary) -> tuple[str, ...]:
    """Return the names of the failing workers, queues and jobs of an incident's services."""
    own = {summary.subject, *(it.service for it in summary.suspects[:1])}
    own |= {it.service for it in summary.findings}
    failing = (it for it in state.work.values() if it.health is Health.BROKEN)
    labels = (it.label for it in failing if not own.isdisjoint((it.service, *it.consumers)))
    return tuple(dict.fromkeys(labels))
