"""Builds the rows of the incident list. No I/O."""

from bisect import bisect_right
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.state import IncidentLifecycleState, IncidentStatus
from engine.core.types import ExternalNoteAdded, IncidentClosedManually, ManualResolution, NoteAdded
from engine.outputs.summary.builder import SummaryContext, build_summary
from engine.outputs.summary.formatting import (
    describe_actions,
    describe_problem,
    external_at_fault,
    is_about_unnamed_alert,
    logged_cause_id,
)
from engine.outputs.summary.names import shared_name
from engine.reports.incidents.postmortem.impact import FailurePeriod, periods_during
from engine.reports.incidents.views.operation_text import describe
from engine.stream.findings import ShownFinding
from engine.stream.past_incidents import PastIncident

MAX_WORDS = 32
"""Maximum number of searchable texts (notes and log templates) per incident."""

NOISE = frozenset({IncidentStatus.CLAIMED, IncidentStatus.UNFOUNDED})
"""Statuses of incidents that only one agent has observed."""
FOREVER_MS = 1 << 62


def row_of(
    incident: IncidentLifecycleState,
    opened_ms: int,
    closed_ms: int,
    notes: Iterable[str] = (),
    state_machine: IncidentStateMachine | None = None,
    noted: str = "",
    findings: Sequence[ShownFinding] = (),
) -> PastIncident:
    """Return the summary of ``incident`` that is shown in the incident list.

    It includes the notes that people wrote, and the actions that were taken outside the swarm,
    which come from the state machine. The incident's earlier health check findings are passed in
    too, because the state machine drops them when they clear.
    """
    summary = build_summary(
        incident, state_machine, SummaryContext(opened_ms, closed_ms, findings=findings)
    )
    diagnosis = incident.last_conclusive_diagnosis
    suspects = diagnosis.hypotheses if diagnosis is not None else ()
    best = summary.suspects[0] if summary.suspects else next(iter(suspects), None)
    seen = (*incident.anomalies, *(it for found in incident.witnesses.values() for it in found))
    signals = [it.signal for it in seen]
    services = (
        *(it.service for it in summary.suspects[:1] or suspects[:1]),
        incident.subject,
        *(name for it in signals for name in (it.service, it.caller) if name),
    )
    templates = (it.template for suspect in suspects[:1] for it in suspect.evidence if it.template)
    spec = state_machine.manifest.spec(best.service) if state_machine and best else None
    fixes = [it for it in summary.actions if not it.is_coincident]
    fixed = [it.service for it in fixes]
    fixed += [shared_name(state_machine.manifest, it) for it in fixed] if state_machine else ()
    return PastIncident(
        shared_name=shared_name(state_machine.manifest, spec.name)
        if state_machine and spec
        else "",
        node=spec.node if spec else "",
        key=incident.key,
        title=describe_problem(summary),
        status=incident.status,
        is_unverified=summary.is_unverified,
        opened_ms=opened_ms,
        closed_ms=closed_ms,
        service=best.service if best is not None else "",
        kind=best.kind if best is not None else "",
        services=tuple(dict.fromkeys(services)),
        repair=describe_actions(summary),
        fix_kinds=tuple(dict.fromkeys(it.kind for it in fixes if it.kind)),
        fixed_services=tuple(dict.fromkeys(filter(None, fixed))),
        is_unnamed_alert=is_about_unnamed_alert(summary),
        words=tuple(dict.fromkeys(filter(None, (summary.declared_title, *notes, *templates))))[
            :MAX_WORDS
        ],
        cause_id=logged_cause_id(summary.suspects[0]) if summary.suspects else "",
        external=external_at_fault(summary.suspects[0]) if summary.suspects else "",
        noted=noted,
        is_sure=summary.cause is not None,
        cause_status=summary.cause_status,
        finding=summary.finding,
        severity=summary.severity,
        declared_by=summary.declared_by,
        is_false_alarm=summary.ended_as == ManualResolution.FALSE_ALARM,
        is_for_action=state_machine is not None and _is_only_for_action(incident, state_machine),
        orchestrator_finding=summary.suspects[0].orchestrator_finding if summary.suspects else "",
        orchestrator_cause=summary.suspects[0].finding_kind if summary.suspects else "",
        orchestrator_object=summary.suspects[0].finding_object if summary.suspects else "",
    )


def _is_only_for_action(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> bool:
    declaration = state_machine.declaration_of(incident.key)
    is_for_action = declaration is not None and declaration.is_for_action
    return is_for_action and not state_machine.includes_honest_agent(incident.witnesses)


def with_finding_text(row: PastIncident, texts: Iterable[ShownFinding]) -> PastIncident:
    """Return the incident with the original text of its health check finding, if that text is given."""
    if row.finding is None:
        return row
    text = next((it for it in texts if it.id == row.finding.id), row.finding)
    return replace(
        row, title=row.title.replace(row.finding.statement, text.statement), finding=text
    )


def with_impact_start(
    rows: Iterable[PastIncident], failed: Sequence[FailurePeriod], hold_ms: int
) -> list[PastIncident]:
    """Return the given incidents, with each start time moved back to the first failed request.

    The list then shows the same start times as the postmortems.
    """
    found, until_ms, failed = [], 0, sorted(failed)
    for row in sorted(rows, key=lambda it: it.opened_ms):
        # While another incident was open, a failed request cannot be attributed to this one.
        if until_ms < row.opened_ms and (bad := failures_during(row, failed, hold_ms)):
            row = replace(row, opened_ms=min(row.opened_ms, bad[0][0]))
        found.append(row)
        if row.status not in NOISE:
            until_ms = max(until_ms, row.closed_ms or FOREVER_MS)
    return found


def failures_during(
    row: PastIncident, failed: Sequence[FailurePeriod], hold_ms: int
) -> tuple[FailurePeriod, ...]:
    """Return those of the sorted periods in ``failed`` that belong to an incident."""
    # Skip later failures, for speed: a year has thousands of incidents and failures.
    before = failed[: bisect_right(failed, (row.closed_ms or FOREVER_MS, FOREVER_MS))]
    return periods_during(before, row.opened_ms, row.closed_ms, hold_ms)


def overlapping_keys(rows: Iterable[PastIncident]) -> set[str]:
    """Return the keys of the incidents that were open at the same time as another one."""
    found, longest, until_ms = set[str](), "", 0
    for row in sorted((it for it in rows if it.status not in NOISE), key=lambda it: it.opened_ms):
        if row.opened_ms < until_ms:
            found |= {row.key, longest}
        until_ms, longest = max((until_ms, longest), (row.closed_ms or FOREVER_MS, row.key))
    return found


class IncidentListBuilder:
    """Builds the incident list, with one row per incident, while the ledger is replayed."""

    def __init__(
        self, state_machine: IncidentStateMachine, rows: dict[str, PastIncident] | None = None
    ) -> None:
        """Prepare to read incidents from the given state machine and add them to an existing list."""
        self._state_machine = state_machine
        self.rows = rows if rows is not None else {}
        self.changed: set[str] = set()
        """The keys of rows that were added or changed."""

    def step_clock(self, step_ms: int) -> None:
        """Shift the start of each open incident by ``step_ms``, after the system clock jumped that far.

        This keeps the incident's duration correct.
        """
        for key, row in self.rows.items():
            if not row.closed_ms:
                self.rows[key] = replace(row, opened_ms=row.opened_ms + step_ms)
                self.changed.add(key)

    def ordered(self, events: Iterable[StateEvent], received_ms: int) -> None:
        """Update the incident list with the state machine events of the next ledger entry."""
        for it in events:
            incident = self._state_machine.incidents.get(it.incident) if it.incident else None
            if incident is None or it.kind in ("ignored", "probe-summary", "impact-measured"):
                continue
            old = self.rows.get(incident.key)
            opened_ms, closed_ms = (old.opened_ms, old.closed_ms) if old else (received_ms, 0)
            if it.kind == "closed":
                closed_ms = max(opened_ms, received_ms)
            notes, noted = (old.words, old.noted) if old else ((), "")
            if isinstance(it.operation, NoteAdded | ExternalNoteAdded | IncidentClosedManually):
                notes = (*notes, describe(it.operation))
                noted = it.operation.text or noted
            findings = (old.finding,) if old is not None and old.finding is not None else ()
            self.rows[incident.key] = row_of(
                incident, opened_ms, closed_ms, notes, self._state_machine, noted, findings
            )
            self.changed.add(incident.key)
