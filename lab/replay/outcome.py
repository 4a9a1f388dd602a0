"""What the agents concluded in a recorded run or in a replay. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, StateEvent
from engine.consensus.state_machine.cause_status import CauseStatus, incident_cause
from engine.core.types import IncidentKey, LedgerEntry
from lab.replay.responders import plan_label
from lab.scorecard.recording import IncidentRecord, NotificationRecord, WarningRecord

_PLAN_ACCEPTED = frozenset({"awaiting approval", "decided", IncidentStatus.OBSERVED.value})
"""The events with which a plan passes the agents' vote."""


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """The agents' answer. Times are seconds after the start of the recording."""

    causes: tuple[str, ...] = ()
    """The service and the kind of fault of each incident, sorted and without duplicates."""
    first_plan: str = ""
    """The first plan that the agents accepted."""
    opened_s: float | None = None
    diagnosed_s: float | None = None
    """When an incident first had one of ``causes``."""
    planned_s: float | None = None
    incidents: tuple[IncidentRecord, ...] = ()
    notifications: tuple[NotificationRecord, ...] = ()
    warnings: tuple[WarningRecord, ...] = ()
    divergence: str = ""
    """Why the replay stopped before the end of the recording."""

    @property
    def answer(self) -> tuple[tuple[str, ...], str]:
        """The part that two runs must share to count as the same result."""
        return self.causes, self.first_plan


class OutcomeTracker:
    """Follows a ledger and notes the incidents that open after ``start_ms``."""

    def __init__(self, state_machine: IncidentStateMachine, start_ms: int) -> None:
        self._state_machine = state_machine
        self._start_ms = start_ms
        self.opened_s: dict[IncidentKey, float] = {}
        self._causes: dict[IncidentKey, str] = {}
        self._first_named_s: dict[str, float] = {}
        self._first_plan = ""
        self._planned_s: float | None = None
        self.planned_for: IncidentKey | None = None

    def on_entry(self, _entry: LedgerEntry, events: Sequence[StateEvent], at_ms: int) -> None:
        """Process a ledger entry that the state machine has applied."""
        if at_ms < self._start_ms:
            return
        at_s = round((at_ms - self._start_ms) / 1_000, 1)
        for event in events:
            incident = self._state_machine.incidents.get(event.incident or IncidentKey(""))
            if incident is None:
                continue
            if event.kind == "open":
                self.opened_s.setdefault(incident.key, at_s)
            proposal = incident.attempt.live
            if event.kind in _PLAN_ACCEPTED and proposal is not None and not self._first_plan:
                self._first_plan, self._planned_s = plan_label(proposal.plan), at_s
                self.planned_for = incident.key
            if incident.key in self.opened_s:
                cause = incident_cause(self._state_machine, incident)
                is_known = cause.status is not CauseStatus.UNKNOWN
                label = f"{cause.service or 'host'} {cause.fault}" if is_known else "unknown"
                self._causes[incident.key] = label
                self._first_named_s.setdefault(label, at_s)

    def outcome(self) -> Outcome:
        """Return the answer so far, without notifications."""
        causes = sorted(set(self._causes.values()))
        return Outcome(
            causes=tuple(causes),
            first_plan=self._first_plan,
            opened_s=min(self.opened_s.values(), default=None),
            diagnosed_s=min(
                (self._first_named_s[it] for it in causes if it != "unknown"), default=None
            ),
            planned_s=self._planned_s,
        )
