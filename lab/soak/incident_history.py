"""Extraction of each incident's diagnoses and actions, with times, from the ledger. No I/O."""

from collections.abc import Iterable

import msgspec

from chaos.drill.measurement import ActionTaken
from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, StateEvent
from engine.core.types import IncidentDiagnosed, IncidentKey, OutcomeKind, Repair, StepExecuted
from engine.reports.incidents.postmortem.wording import describe_past_action


class RecordedAction(msgspec.Struct, frozen=True):
    """An action that the swarm executed or attempted."""

    at_ms: int
    taken: ActionTaken
    words: str

    @property
    def changed(self) -> bool:
        """Whether the action changed, or may have changed, anything."""
        return self.taken.outcome != OutcomeKind.NOT_DONE


class TrackedIncident(msgspec.Struct):
    """The history of one incident that at least two agents confirmed.

    Times are Unix milliseconds, or 0 if the event did not happen.
    """

    key: IncidentKey
    opened_ms: int
    suspects: list[tuple[int, str]] = []
    """The time and top suspect of each diagnosis."""
    actions: list[RecordedAction] = msgspec.field(name="deeds", default=[])
    approval_requested_ms: int = msgspec.field(name="asked_ms", default=0)
    """When a plan first waited for approval."""
    observed_ms: int = 0
    """When the swarm first reported a plan that it may not execute in observe mode."""
    escalated_ms: int = msgspec.field(name="handed_over_ms", default=0)
    closed_ms: int = 0
    status: IncidentStatus = IncidentStatus.OPEN

    def blamed_by(self, until_ms: int) -> str:
        """Return the service that the incident's latest diagnosis blamed, or an empty string.

        Diagnoses after the first repair action, or after ``until_ms``, are ignored.
        """
        last_ms = min([until_ms, *(it.at_ms for it in self.actions if it.changed)])
        suspects = [service for at_ms, service in self.suspects if at_ms <= last_ms]
        return suspects[-1] if suspects else ""

    def is_open(self, at_ms: int) -> bool:
        """Check whether the incident was open at ``at_ms``."""
        return self.opened_ms <= at_ms and not 0 < self.closed_ms <= at_ms


_TIMESTAMP_FIELDS = {
    "awaiting approval": "approval_requested_ms",
    "observed": "observed_ms",
    "handed over": "escalated_ms",
}


class IncidentTracker:
    """A tracker that builds a history of each incident from state machine events."""

    def __init__(self, state_machine: IncidentStateMachine) -> None:
        """Track the incidents of the given state machine."""
        self._state_machine = state_machine
        self.found: dict[IncidentKey, TrackedIncident] = {}

    @property
    def open(self) -> list[TrackedIncident]:
        """The incidents that are still open."""
        return [it for it in self.found.values() if not it.closed_ms]

    def ordered(self, events: Iterable[StateEvent], received_ms: int) -> None:
        """Process the events that resulted from the next ledger entry."""
        for it in events:
            if isinstance(it.operation, StepExecuted) and it.kind == "acted":
                self._act(it.operation, received_ms)
            if it.incident is None or it.kind == "ignored":
                continue
            if it.kind == "open":
                self.found.setdefault(it.incident, TrackedIncident(it.incident, received_ms))
                self._recall(it.incident, received_ms)
            alarm = self.found.get(it.incident)
            if alarm is not None:
                self._apply_event(alarm, it, received_ms)

    def _recall(self, key: IncidentKey, at_ms: int) -> None:
        """Record a diagnosis that was made before a second agent confirmed the incident."""
        incident = self._state_machine.incidents.get(key)
        diagnosis = incident.last_diagnosis if incident is not None else None
        if diagnosis is not None and diagnosis.hypotheses:
            self.found[key].suspects.append((at_ms, diagnosis.hypotheses[0].service))

    def _apply_event(self, alarm: TrackedIncident, it: StateEvent, at_ms: int) -> None:
        incident = self._state_machine.incidents.get(alarm.key)
        if incident is not None:
            alarm.status = incident.status
        if isinstance(it.operation, IncidentDiagnosed) and it.operation.hypotheses:
            alarm.suspects.append((at_ms, it.operation.hypotheses[0].service))
        timestamp_field = _TIMESTAMP_FIELDS.get(it.kind)
        if timestamp_field is not None and not getattr(alarm, timestamp_field):
            setattr(alarm, timestamp_field, at_ms)
        if it.kind == "closed":
            alarm.closed_ms, alarm.status = at_ms, IncidentStatus(it.note)

    def _act(self, acted: StepExecuted, at_ms: int) -> None:
        found = self._certified(acted)
        if found is None or found[0] not in self.found:
            return
        key, action = found
        taken = ActionTaken(tag_of(action), action.service, str(acted.outcome), None)
        self.found[key].actions.append(RecordedAction(at_ms, taken, describe_past_action(action)))

    def _certified(self, acted: StepExecuted) -> tuple[IncidentKey, Repair] | None:
        """Return the incident and the repair action that an execution report is about.

        Return None if the report matches no known plan that the agents authorized.
        """
        for incident in self._state_machine.incidents.values():
            for attempt in incident.attempts:
                allowed = attempt.certificate
                if allowed is not None and certificate_digest(allowed.body) == acted.certificate:
                    return incident.key, allowed.plan.actions[acted.step]
        return None
