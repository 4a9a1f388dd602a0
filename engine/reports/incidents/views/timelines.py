"""Keeps the timelines of the most recent incidents, and the tail of the ledger. No I/O."""

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, cast

import msgspec
from msgspec.structs import replace

from engine.agents.diagnosis.records import RECORD_KINDS
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.state_machine import IncidentStateMachine, StateEvent, voting
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.entry_times import (
    HORIZON,
    Reports,
    Timestamp,
    agreed_timestamp,
    collect,
)
from engine.consensus.state_machine.packing import Packer, make_unpacker
from engine.consensus.state_machine.recovery_status import RECOVERY, RecoveryStatus
from engine.consensus.state_machine.service_changes import CHANGE_EVENTS
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.codec import Malformed, encode
from engine.core.types import (
    AgentId,
    AssessmentExplained,
    AssessmentVerdict,
    AttemptApproved,
    AttributeReported,
    Digest,
    EntryTimes,
    ExternalNoteAdded,
    FactsRecorded,
    IncidentKey,
    IncidentRecovered,
    IncidentWorsened,
    LedgerEntry,
    Operation,
    StepExecuted,
    StepFailureExplained,
    StepStarted,
    StepTimedOut,
    UndoStepExecuted,
)
from engine.migrations import stored_rows
from engine.migrations.tables import stored_field_name
from engine.outputs.summary.names import labelled_operation
from engine.outputs.summary.outage_times import follow_site_outages, has_failing_visits, shifted
from engine.outputs.summary.traffic_impact import Periods
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.blockers import approval_reason
from engine.reports.incidents.views.commands import NO_BINDINGS, describe_proposed_fix
from engine.reports.incidents.views.later_text import external_author
from engine.reports.incidents.views.operation_text import describe
from engine.reports.incidents.views.timeline_fields import (
    outcome_of,
    quarantined_by,
    subjects_of,
    title_of,
)
from engine.stream.labels import required_votes
from engine.stream.listed_operations import ListedOperation
from engine.stream.state import UNVERIFIED_STATUS, LedgerRow, TimelineEntry
from engine.stream.wire import Lane, LaneEvent

MAX_ENTRIES = 200
MAX_BATCHES = 50
MAX_PENDING_EVENTS = 65_536
"""Maximum number of events waiting to be sent. It equals the stream's own limit."""
MAX_INCIDENTS = 8
"""Maximum number of closed incidents whose timelines are kept, in addition to the open ones."""
MAX_OPERATIONS = 12
"""Maximum number of operations listed for one batch. The rest are only counted."""
_SHOWN_BY_EFFECT = frozenset({"certified", "elapsed", "probed", "acted on", "requested"})
_NOT_SHOWN = frozenset(
    {"entry-times", "probe-summary", "impact-measured", "finding-active", "finding-inactive"}
    | {"severity-assessed", "change-observed", "change-judged", *CHANGE_EVENTS}
)
TOLERANCE_MS = 2_000
"""A time of receipt this close to the agents' time is kept, so that displayed times do not jump."""
QUARANTINE_LEAD_MS = 60_000
"""A quarantine while no incident is open is shown in the next one, if that opens within this time."""
AWAIT_TIMES_MS = 3_000
"""How long to wait for the agents' times before notifying that an incident has closed."""
_ATTRIBUTE_TEXTS = {
    f"{RECOVERY} {RecoveryStatus.AWAITED}": "waiting for a request to succeed where requests failed",
    f"{RECOVERY} {RecoveryStatus.UNVERIFIED}": "no request or check has shown a recovery",
    f"{RECOVERY} {RecoveryStatus.POSTPONED}": "the failure is only postponed until the usage levels off",
    f"{RECOVERY} {RecoveryStatus.UNACCEPTED}": "the symptom has become the baseline, so a person must resolve the incident",
    f"{RECOVERY} {RecoveryStatus.LASTED}": "the fault has not returned, so the fix counts as a success",
}
_NO_PLAN = "nobody has a plan"
"""The reason that the state machine gives for ending an attempt without a proposal."""
_SHORTER = {"awaiting approval": "asks"}
"""Shorter names for event kinds, which are shown in a narrow column."""
_SNAPSHOT_FIELDS = (
    *("_by_certificate", "_timelines", "_proven", "_quarantined", "_batches"),
    *("opened_ms", "closed_ms", "certificates"),
    *("_reports", "_applied"),
)
"""The attributes that are saved in a snapshot."""
_GLOBAL_EVENT_KINDS = frozenset(
    {"frozen", "thawed", "convicted", "replaced", "configured", "epoch", "paused", "resumed"}
    | {"muted", "unmuted"}
)


_RELEASED_ENTRY_FIELDS = TimelineEntry.__struct_fields__[:7]
"""The fields that a snapshot lists for an entry. Values are stored by name, so later ones are optional."""


def _stored_fields() -> tuple[str, ...]:
    return tuple(stored_field_name(IncidentTimelines, name) for name in _SNAPSHOT_FIELDS)


def _released_fields(fields: tuple[str, ...]) -> tuple[str, ...]:
    """Return the fields of a type as a snapshot lists them."""
    return _RELEASED_ENTRY_FIELDS if fields == TimelineEntry.__struct_fields__ else fields


def _current_fields(listed: Iterable[str]) -> tuple[str, ...]:
    """Return the fields of a type for which a snapshot has ``listed``."""
    fields = tuple(listed)
    return TimelineEntry.__struct_fields__ if fields == _RELEASED_ENTRY_FIELDS else fields


def _migrated(entry: TimelineEntry) -> TimelineEntry:
    """Return a snapshot's entry with the fields that the release which stored it may have lacked."""
    if entry.title or entry.note:
        return entry
    return replace(entry, **stored_rows.missing_timeline_fields(entry.kind, entry.who, entry.text))


class IncidentTimelines:
    """Builds the timeline of each incident from the ledger.

    A ledger entry is first shown with the time when the engine received it. That time is corrected
    once the agents report their own timestamps for the entry.
    """

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        resources: Mapping[str, Binding] = NO_BINDINGS,
        after: Epochs | None = None,
        max_timelines: int = MAX_INCIDENTS,
        *,
        is_dated: bool = False,
    ) -> None:
        """Follow the entries that ``state_machine`` applies.

        Args:
            state_machine: The state machine.
            resources: The services' resource bindings.
            after: The current log position, if ``state_machine`` has already applied entries.
            max_timelines: The maximum number of closed incidents whose timelines are kept.
            is_dated: Whether entries arrive with their final times, which need no correction.
        """
        self._is_dated = is_dated
        self._reports: Reports = {}
        self._applied: dict[int, Timestamp] = {}
        """The time currently assigned to each recent entry."""
        self._state_machine = state_machine
        self._max_timelines = max_timelines
        self.resources = resources
        """The services' current resource bindings."""
        self._epochs = (
            Epochs(Committee(state_machine.genesis, state_machine.verifier))
            if after is None
            else Epochs(after.committees[0], head=after.head, kept=after.kept())
        )
        self._by_certificate: dict[Digest, IncidentKey] = {}
        self._timelines: dict[IncidentKey, deque[TimelineEntry]] = {}
        self._proven: frozenset[AgentId] = frozenset()
        """The agents that were quarantined before the current entry."""
        self._quarantined: tuple[str, ...] = ()
        """The agents that the current entry quarantines implicitly."""
        self._quarantines: deque[TimelineEntry] = deque(maxlen=state_machine.genesis.n)
        """The quarantines that no timeline has yet. A snapshot does not have them."""
        self._batches: deque[LedgerRow] = deque(maxlen=MAX_BATCHES)
        self.opened_ms: dict[IncidentKey, int] = {}
        self.closed_ms: dict[IncidentKey, int] = {}
        self.site_outages: dict[IncidentKey, Periods] = {}
        """When a site of each incident was down. A snapshot does not have these times."""
        self.with_failing_visits: set[IncidentKey] = set()
        """The incidents for which an access log has had a critical finding."""
        self.news: deque[LaneEvent] = deque(maxlen=MAX_PENDING_EVENTS)
        """The timeline entries and batches that the stream has not yet taken, in order of arrival."""
        self.certificates: dict[IncidentKey, Digest] = {}
        """The digest of each incident's newest complete certificate."""

    def ordered(self, entry: LedgerEntry, events: Sequence[StateEvent], received_ms: int) -> None:
        """Process the next ledger entry and the events that the state machine produced for it."""
        self._epochs.take(entry)
        if (
            not self._is_dated
            and self._state_machine.effective_policy.format_version >= EntryTimes.SINCE
        ):
            self._take_times(entry, received_ms)
        batch = LedgerRow(
            entry.sequence_number,
            entry.view,
            received_ms,
            _operations(events),
            self._epochs.head[1].hex()[:12],
        )
        self._batches.append(batch)
        self.news.append(LaneEvent(Lane.LEDGER, ledger=batch))
        proven = self._state_machine.proven
        self._quarantined = quarantined_by(events, self._proven, proven)
        self._proven = proven
        for event in events:
            self._apply_event(event, received_ms)
        for it in (it for it in self._state_machine.open_incidents if it.key in self._timelines):
            before = self.site_outages.get(it.key, ())
            self.site_outages[it.key] = follow_site_outages(
                before, it, self._state_machine, received_ms
            )
            if it.key not in self.with_failing_visits and has_failing_visits(
                it, self._state_machine
            ):
                self.with_failing_visits.add(it.key)

    def timeline(self, key: IncidentKey) -> tuple[TimelineEntry, ...]:
        """Return an incident's timeline, oldest entry first."""
        return tuple(self._timelines.get(key, ()))

    def ledger(self) -> tuple[LedgerRow, ...]:
        """Return the UI rows of the most recent ledger entries."""
        return tuple(self._batches)

    def awaits_times(self, now_ms: int) -> bool:
        """Check whether an incident has just closed and its exact closing time is still pending.

        The agents report their timestamps for a ledger entry shortly after the entry itself.
        """
        closings = (
            it.closed_at for it in self._state_machine.incidents.values() if it.status.is_closed
        )
        times = (self._applied.get(number) for number in closings)
        return any(
            it is not None and not it.is_observed and 0 <= now_ms - it.at_ms < AWAIT_TIMES_MS
            for it in times
        )

    # --- Time correction --------------------------------------------------------------------------

    def _take_times(self, entry: LedgerEntry, received_ms: int) -> None:
        genesis = self._state_machine.genesis
        for number in collect(self._reports, entry, genesis):
            time, old = agreed_timestamp(self._reports[number], genesis), self._applied.get(number)
            if time is None or old is None:
                continue
            # An incident's duration must equal that in the history, which has the agents' times.
            incidents = self._state_machine.incidents.values()
            is_limit = any(number in (it.opened_at, it.closed_at) for it in incidents)
            if abs(time.at_ms - old.at_ms) <= TOLERANCE_MS and not is_limit:
                time = time._replace(at_ms=old.at_ms)
            self._applied[number] = time
            if time.at_ms != old.at_ms:
                self._move_entry(number, time.at_ms - old.at_ms)
            if time.step_ms != old.step_ms:
                self._step_clock(number, time.step_ms - old.step_ms)
        self._applied[entry.sequence_number] = Timestamp(received_ms)
        self._applied.pop(entry.sequence_number - HORIZON, None)
        self._reports.pop(entry.sequence_number - HORIZON, None)

    def _move_entry(self, number: int, by_ms: int) -> None:
        """Shift the displayed time of the ledger entry ``number`` and its timeline rows by ``by_ms``."""
        for key in self._timelines:
            self._move_incident(key, range(number, number + 1), by_ms)
        for index, batch in enumerate(tuple(self._batches)):
            if batch.sequence_number == number:
                self._batches[index] = replace(batch, at_ms=batch.at_ms + by_ms)
        for index in range(-1, -len(self.news) - 1, -1):
            event = self.news[index]
            if _sequence_number_of(event) < number:
                break
            if _sequence_number_of(event) == number:
                self.news[index] = _moved(event, by_ms)

    def _step_clock(self, number: int, step_ms: int) -> None:
        """Correct the timelines after the system clock jumped by ``step_ms``.

        The jump happened just before the ledger entry ``number``. The earlier times of each
        incident that was open then are shifted by the same amount.
        """
        for key, incident in self._state_machine.incidents.items():
            is_open = not incident.status.is_closed or incident.closed_at >= number
            if key in self._timelines and incident.opened_at < number and is_open:
                self._move_incident(key, range(number), step_ms)
                self.site_outages[key] = shifted(self.site_outages.get(key, ()), step_ms)

    def _move_incident(self, key: IncidentKey, numbers: range, by_ms: int) -> None:
        timeline = self._timelines[key]
        for index, row in enumerate(tuple(timeline)):
            if row.sequence_number in numbers:
                timeline[index] = replace(row, at_ms=row.at_ms + by_ms)
        if (incident := self._state_machine.incidents.get(key)) is None:
            return
        if key in self.opened_ms and incident.opened_at in numbers:
            self.opened_ms[key] += by_ms
        if key in self.closed_ms and incident.closed_at in numbers:
            self.closed_ms[key] += by_ms

    # --- Snapshots --------------------------------------------------------------------------------

    def state(self) -> bytes:
        """Return a serialized snapshot of the timelines, which ``resume`` can restore."""
        packer = Packer()
        parts = [
            self._epochs.head,
            self._epochs.kept(),
            *(getattr(self, it) for it in _SNAPSHOT_FIELDS),
        ]
        packed = packer.pack(parts)
        kinds = [(name, _released_fields(it)) for name, it in packer.kinds.items()]
        return encode((_stored_fields(), kinds, packed))

    def resume(self, state: bytes) -> None:
        """Restore the timelines from the snapshot ``state``, and queue their rows to be sent to the UI again.

        Raises:
            Malformed: Another release made the snapshot. Nothing was changed.
        """
        try:
            names, kinds, packed = msgspec.msgpack.decode(state)
            unpack = make_unpacker({name: _current_fields(it) for name, it in kinds})
            head, epochs, *parts = cast("list[Any]", unpack(packed))
        except (msgspec.MsgspecError, TypeError, ValueError, LookupError) as error:
            raise Malformed(f"timelines: {error}") from None
        # Snapshots of format 3 lack the agents' times.
        if tuple(names) not in (_stored_fields(), _stored_fields()[:-2]):
            raise Malformed("the timeline snapshot was made by another release")
        self._epochs = Epochs(self._epochs.committees[0], head=head, kept=epochs)
        self._reports, self._applied = {}, {}
        for name, part in zip(_SNAPSHOT_FIELDS[: len(names)], parts, strict=True):
            setattr(self, name, part)
        for key, timeline in self._timelines.items():
            self._timelines[key] = deque(map(_migrated, timeline), maxlen=timeline.maxlen)
        events_by_row = {
            row: LaneEvent(Lane.TIMELINE, key, timeline=row)
            for key, timeline in self._timelines.items()
            for row in timeline
        }
        events = [
            *(LaneEvent(Lane.LEDGER, ledger=row) for row in self._batches),
            *events_by_row.values(),
        ]
        self.news = deque(sorted(events, key=_sequence_number_of), maxlen=MAX_PENDING_EVENTS)

    # --- Timeline entries -------------------------------------------------------------------------

    def _apply_event(self, event: StateEvent, at_ms: int) -> None:
        if event.kind in _NOT_SHOWN:
            return
        key = self._incident_of(event)
        if key is not None:
            self._note_times(event, key, at_ms)
        description = self._describe_event(event, key)
        if description is None:
            return
        kind, who, text = description
        outcome, concerned = self._meaning(event, key)
        title = title_of(event.operation, self._state_machine)
        note = None
        if isinstance(event.operation, ExternalNoteAdded):
            written = (external_author(event.operation) or who, event.operation.text)
            note = (who, text) if event.kind == "ignored" else written
        row = TimelineEntry(
            at_ms, event.sequence_number, kind, who, text, outcome, concerned, title, note
        )
        everywhere = key is None and event.kind in _GLOBAL_EVENT_KINDS
        timelines = self._where(key, everywhere=everywhere)
        for timeline in timelines:
            if not timeline:
                timeline.extend(
                    it for it in self._quarantines if at_ms - it.at_ms <= QUARANTINE_LEAD_MS
                )
                self._quarantines.clear()
            timeline.append(row)
        if event.kind == "convicted" and not timelines:
            self._quarantines.append(row)
        self.news.append(LaneEvent(Lane.TIMELINE, key or "", timeline=row))

    def _meaning(self, event: StateEvent, key: IncidentKey | None) -> tuple[str, tuple[str, ...]]:
        """Return an event's outcome and the services or agents that it concerns."""
        operation = event.operation
        incident = self._state_machine.incidents.get(key) if key is not None else None
        if isinstance(operation, StepExecuted) and incident is not None:
            certificate = incident.acting_attempt.certificate
            steps = certificate.plan.actions[operation.step :] if certificate else ()
            return outcome_of(operation), tuple(action.service for action in steps[:1])
        if operation is not None:
            return outcome_of(operation), subjects_of(operation)
        if event.kind == "closed" and incident is not None:
            return str(incident.status), ()
        return "", self._quarantined if event.kind == "convicted" else ()

    def _where(self, key: IncidentKey | None, *, everywhere: bool) -> list[deque[TimelineEntry]]:
        if everywhere:
            return [
                self._timelines[incident.key]
                for incident in self._state_machine.open_incidents
                if incident.key in self._timelines
            ]
        if key is None:
            return []
        if key not in self._timelines:
            self._timelines[key] = deque(maxlen=MAX_ENTRIES)
            # An open incident keeps its timeline. The state machine limits how many are open.
            kept = {key, *(it.key for it in self._state_machine.open_incidents)}
            closed = [it for it in self._timelines if it not in kept]
            for old in closed[: max(0, len(closed) + 1 - self._max_timelines)]:
                self._forget(old)
        return [self._timelines[key]]

    def _forget(self, key: IncidentKey) -> None:
        del self._timelines[key]
        for times in (self.opened_ms, self.closed_ms, self.site_outages):
            times.pop(key, None)
        self.with_failing_visits.discard(key)
        self.certificates.pop(key, None)
        for digest in [digest for digest, its in self._by_certificate.items() if its == key]:
            del self._by_certificate[digest]

    def _incident_of(self, event: StateEvent) -> IncidentKey | None:
        if isinstance(
            event.operation,
            StepStarted | StepExecuted | StepFailureExplained | UndoStepExecuted,
        ):
            return self._by_certificate.get(event.operation.certificate)
        if event.kind == "ignored" and event.incident not in self._timelines:
            return None
        return event.incident

    def _note_times(self, event: StateEvent, key: IncidentKey, at_ms: int) -> None:
        if event.kind in ("opened", "open"):  # A declared incident has only the second event.
            self.opened_ms.setdefault(key, at_ms)
        elif event.kind == "closed":
            self.closed_ms[key] = at_ms
        incident = self._state_machine.incidents.get(key)
        if incident is None:
            return
        attempt = incident.attempt
        if event.kind == "decided" and attempt.body is not None:
            self._by_certificate[certificate_digest(attempt.body)] = key
        elif event.kind == "certificate" and attempt.certificate is not None:
            self.certificates[key] = certificate_digest(attempt.certificate.body)
        elif event.kind == "undoing" and attempt.body is not None:
            # The undo of a closed incident's action is recorded in a new incident.
            self._by_certificate[certificate_digest(attempt.body)] = key

    def _describe_event(
        self, event: StateEvent, key: IncidentKey | None
    ) -> tuple[str, str, str] | None:
        """Return the kind, author and text with which an event appears in the timeline.

        Return None if the event is not shown.
        """
        kind, who, operation = event.kind, str(event.author), event.operation
        if kind in _SHOWN_BY_EFFECT or isinstance(operation, AttributeReported):
            return None
        if self._is_only_explained(operation):
            return None
        if kind == "attribute":
            text = _ATTRIBUTE_TEXTS.get(event.note)
            return (RECOVERY, "council", text) if text else None
        if kind == "ignored":
            # Late operations from agents are routine, but an operator must see that a command had
            # no effect.
            if operation is None or event.author not in self._state_machine.genesis.operators:
                return None
            return _kind_of(operation), who, f"had no effect: {event.note}"
        if operation is not None:
            incident = self._state_machine.incidents.get(key) if key is not None else None
            if incident is not None and isinstance(
                operation, IncidentRecovered | IncidentWorsened | AttemptApproved | StepTimedOut
            ):
                operation = replace(operation, attempt=_shown_number(incident, operation.attempt))
            return (
                _kind_of(operation),
                who,
                describe(labelled_operation(self._state_machine, operation)),
            )
        if kind == "attempt" and event.note == _NO_PLAN:
            return None  # Nothing was tried. Only the escalation is worth showing.
        return _SHORTER.get(kind, kind), "council", self._consequence(event, key)

    def _is_only_explained(self, operation: Operation | None) -> bool:
        """Check whether ``operation`` is a detail that only ``incident explain`` shows."""
        if isinstance(operation, AssessmentExplained):
            incident = self._state_machine.incidents.get(operation.incident)
            return incident is None or not any(
                (it := request.proposal_in(incident)) and it.digest == operation.proposal
                for request in self._state_machine.handling_of(incident.key).requests
            )
        return isinstance(operation, FactsRecorded) and operation.kind in RECORD_KINDS

    def _consequence(self, event: StateEvent, key: IncidentKey | None) -> str:  # noqa: C901 -- one case for each event
        incident = self._state_machine.incidents.get(key) if key is not None else None
        if incident is None:
            return event.note
        match event.kind:
            case "open" if (
                declared := self._state_machine.declaration_of(incident.key)
            ) is not None:
                return f"declared by {declared.operator}"
            case "severity":
                return f"the severity is now SEV{event.note}"
            case "open":
                return f"confirmed by {len(incident.witnesses)} agents"
            case "awaiting approval":
                return f"enough agents accept; {approval_reason(incident, self._state_machine)}"
            case "decided":
                return self._counted(incident)
            case "observed":
                return (
                    f"{describe_proposed_fix(incident, self._state_machine, self.resources)}; the "
                    "policy is observe-only"
                )
            case "certificate":
                attempt, genesis = incident.attempt, self._state_machine.genesis
                name = self.certificates.get(incident.key, b"").hex()[:12]
                return f"{name} signed by {len(attempt.signatures)} of {genesis.n}"
            case "joined":
                return (
                    f"{event.note} is also affected, and was added to this incident "
                    "because too many are open"
                )
            case "attempt":
                return f"attempt {_shown_number(incident, incident.attempt.number)}: {event.note}"
            case "closed" if has_recovery_status(
                self._state_machine, incident.key, RecoveryStatus.UNVERIFIED
            ):
                return UNVERIFIED_STATUS
            case "undoing":
                return "the undo has started"
            case "handed over" if event.note == _NO_PLAN:
                return "no known fix applies; a person must take over"
            case _:
                return event.note

    def _counted(self, incident: IncidentLifecycleState) -> str:
        proposal = incident.attempt.live
        genesis = self._state_machine.genesis
        if proposal is None:
            return ""
        needed = voting.threshold_of(proposal.plan.risk, genesis)
        accepts = proposal.count(AssessmentVerdict.ACCEPT)
        return f"accepted by {accepts} of {genesis.n} ({required_votes(needed, genesis.quorum)})"


def _kind_of(operation: Operation) -> str:
    """Return an operation's kind in the timeline, in which all forms of approval look the same."""
    if isinstance(operation, AttemptApproved):
        return "approved" if operation.approved else "refused"
    return str(operation.__struct_config__.tag)


def _shown_number(incident: IncidentLifecycleState, attempt: int) -> int:
    """Return an attempt's number for people, which does not count earlier attempts without a plan."""
    return 1 + sum(bool(it.proposals) for it in incident.attempts if it.number < attempt)


def _moved(event: LaneEvent, by_ms: int) -> LaneEvent:
    if event.ledger is not None:
        return replace(event, ledger=replace(event.ledger, at_ms=event.ledger.at_ms + by_ms))
    assert event.timeline is not None, "an event has a ledger row or a timeline row"
    return replace(event, timeline=replace(event.timeline, at_ms=event.timeline.at_ms + by_ms))


def _sequence_number_of(event: LaneEvent) -> int:
    row = event.ledger or event.timeline
    assert row is not None, "an event has a ledger row or a timeline row"
    return row.sequence_number


def _operations(events: Sequence[StateEvent]) -> tuple[str, ...]:
    named = [
        ListedOperation(
            it.author, str(it.operation.__struct_config__.tag), it.kind == "ignored"
        ).text
        for it in events
        if it.operation is not None
    ]
    if len(named) > MAX_OPERATIONS:
        return (*named[:MAX_OPERATIONS], f"council: {len(named) - MAX_OPERATIONS} more")
    return tuple(named)
