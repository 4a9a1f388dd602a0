"""Collects the data for one incident's postmortem while the ledger is replayed. No I/O."""

from collections.abc import Mapping, Sequence

from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.epochs import Epochs
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.authority import AuthorKind, author_kind_of
from engine.consensus.state_machine.state import (
    IncidentLifecycleState,
    IncidentSignature,
    IncidentStatus,
)
from engine.core.types import (
    AttemptApproved,
    AuthorId,
    Digest,
    FactsRecorded,
    ImpactMeasured,
    IncidentAcknowledged,
    IncidentKey,
    LedgerEntry,
    PlanApproved,
    PlanOutdated,
    PlanRequested,
)
from engine.outputs.summary.builder import is_held_by_freeze, recorded_classifier
from engine.outputs.summary.findings import findings_of
from engine.outputs.summary.model import CALLED, OffLedgerDetails, PagingEvent
from engine.outputs.summary.traffic_impact import MeasuredTraffic
from engine.reports.incidents.postmortem.timeline import phrase_of
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.stream.findings import ShownFinding
from engine.stream.state import TimelineEntry

MAX_RECORD = 2_000
"""Maximum number of timeline entries kept. A typical incident has about 30."""
MAX_PAGES = 64
NO_EXTRA_DETAILS = OffLedgerDetails()
MAX_CONCURRENT_INCIDENTS = 1_024
"""Maximum number of concurrent incidents that are tracked separately."""
_GLOBAL_EVENT_KINDS = frozenset(
    {"frozen", "thawed", "convicted", "replaced", "configured", "epoch", "paused", "resumed"}
    | {"muted", "unmuted"}
)
"""The event kinds that concern every open incident."""


class IncidentCollector:
    """Collects everything that the ledger records about one incident."""

    def __init__(
        self,
        key: str,
        state_machine: IncidentStateMachine,
        after: Epochs,
        beside: OffLedgerDetails = NO_EXTRA_DETAILS,
    ) -> None:
        """Prepare to collect the ledger entries of the incident ``key``.

        Args:
            key: The incident key.
            state_machine: The state machine, in its state from before the incident opened.
            after: The ledger position that the state machine has reached.
            beside: What the engine observed about the incident outside the ledger.
        """
        self.beside = beside
        self.reads = recorded_classifier(beside)
        self.texts: Sequence[ShownFinding] = ()
        """The incident's findings with their own texts. Empty if an LLM may receive the result."""
        self.proposal_texts: Mapping[bytes, str] = {}
        """The texts of proposals by digest. Empty if an LLM may receive the result."""
        self._findings: tuple[ShownFinding, ...] = ()
        self.traffic = MeasuredTraffic()
        self.key = IncidentKey(key)
        self.state_machine = state_machine
        self.incident: IncidentLifecycleState | None = None
        """The incident's state after the newest entry that concerns it."""
        self.record: list[TimelineEntry] = []
        self.left_out = 0
        self.decided_ms: dict[int, int] = {}
        """The time of each decision, by attempt number."""
        self.acted_ms = 0
        """When the last fix was executed."""
        self.frozen_ms = 0
        """How long a freeze kept the swarm from fixing the incident."""
        self._is_frozen = False
        self.opened_ms = 0
        self.closed_ms = 0
        self.newest_ms = 0
        """The time of the last entry processed."""
        self.first, self.last = 0, 0
        self.approvals: dict[Digest, AuthorId] = {}
        """The operator who approved each plan, by plan digest."""
        self.outdated: set[Digest] = set()
        """Proposals that were dropped as out of date rather than rejected."""
        self.before: tuple[str, ...] = ()
        """The other incidents that were open when this one opened."""
        self.meanwhile: dict[str, None] = {}
        """The other incidents that opened while this one was open."""
        self.known: tuple[IncidentSignature, ...] = ()
        """Earlier incidents, the oldest first."""
        self.called: list[PagingEvent] = []
        """The pages that were sent, and their acknowledgements."""
        self.phrases: dict[tuple[int, str, str], str] = {}
        """Better wordings for some timeline entries, by entry number, kind and author."""
        self._timelines = IncidentTimelines(
            state_machine, after=after, max_timelines=MAX_CONCURRENT_INCIDENTS, is_dated=True
        )

    @property
    def had_failing_visits(self) -> bool:
        """Whether an access log has had a critical finding for the incident."""
        return self.key in self._timelines.with_failing_visits

    def ordered(self, entry: LedgerEntry, events: Sequence[StateEvent], received_ms: int) -> None:
        """Process the next ledger entry and the events that the state machine produced for it."""
        if self.incident is not None:
            received_ms = max(received_ms, self.newest_ms)
        # An action that was already running when the freeze began was not delayed by it.
        if self._is_frozen and not any(
            (it.kind, it.incident) == ("acted on", self.key) for it in events
        ):
            self.frozen_ms += max(0, received_ms - self.newest_ms)
        self.newest_ms = received_ms
        self._timelines.ordered(entry, events, received_ms)
        for it in events:
            if it.kind == "open" and it.incident != self.key and self._is_open:
                self.meanwhile[str(it.incident)] = None
            elif isinstance(it.operation, ImpactMeasured):
                if it.operation.incident == self.key and it.kind != "ignored":
                    self.traffic.add(it.author, it.operation)
            elif it.incident == self.key and it.kind not in ("ignored", "probe-summary"):
                self._note(it, entry.sequence_number, received_ms)
            if self.incident is not None and (
                phrase := phrase_of(it, self.incident, self.reads, self.state_machine)
            ):
                who = it.author if it.operation is not None else "council"
                self.phrases[entry.sequence_number, it.kind, who] = phrase
        for event in self._timelines.news:
            if event.timeline is not None:
                self._keep(event.incident, event.timeline)
        self._timelines.news.clear()
        self._is_frozen = self.incident is not None and is_held_by_freeze(
            self.incident, self.state_machine
        )

    def _note(self, it: StateEvent, number: int, at_ms: int) -> None:
        incident = self.state_machine.incidents.get(self.key)
        if incident is None:
            return
        if self.incident is None:
            self._begin(number, at_ms)
        self.incident, self.last = incident, number
        self._findings = findings_of(incident, self.state_machine, self._findings)
        if it.kind == "decided":
            self.decided_ms[incident.attempt.number] = at_ms
        elif it.kind == "acted on":
            self.acted_ms = at_ms
        elif it.kind == "closed":
            self.closed_ms = at_ms
        elif isinstance(it.operation, PlanApproved) or (
            isinstance(it.operation, AttemptApproved) and it.operation.approved
        ):
            self.approvals[it.operation.plan] = it.author
        elif (
            isinstance(it.operation, PlanRequested)
            and it.author in self.state_machine.genesis.operators
        ):
            self.approvals[plan_digest(it.operation.plan)] = it.author
        elif isinstance(it.operation, PlanOutdated):
            named = (one.proposals.get(it.operation.proposal) for one in incident.attempts)
            self.outdated |= {one.digest for one in named if one is not None and one.refused}
        elif isinstance(it.operation, IncidentAcknowledged | FactsRecorded):
            self._call(it.operation, it.author, at_ms)

    def _call(
        self, operation: IncidentAcknowledged | FactsRecorded, author: AuthorId, at_ms: int
    ) -> None:
        if isinstance(operation, IncidentAcknowledged):
            self.called.append(
                PagingEvent(at_ms, operation.channel, operation.person or author, answered=True)
            )
        elif (
            operation.kind == CALLED
            and author_kind_of(author, self.state_machine.genesis) is AuthorKind.SPEAKER
        ):
            channel = next((it.text for it in operation.facts if it.name == "way"), "")
            call = PagingEvent(operation.at_ms, channel)
            # Skip duplicates: the notifier resubmits a report that did not reach the log at once.
            self.called += [call] if call not in self.called else []
        del self.called[:-MAX_PAGES]

    def _begin(self, number: int, at_ms: int) -> None:
        self.first, self.opened_ms = number, at_ms
        self.known = tuple(self.state_machine.memory)
        self.before = tuple(
            it.key
            for it in self.state_machine.open_incidents
            if it.key != self.key and it.status is not IncidentStatus.CLAIMED
        )

    @property
    def findings(self) -> tuple[ShownFinding, ...]:
        """The findings that the incident has had, including those that have cleared."""
        return tuple({it.id: it for it in (*self._findings, *self.texts)}.values())

    @property
    def _is_open(self) -> bool:
        return self.incident is not None and not self.closed_ms

    def _keep(self, key: str, row: TimelineEntry) -> None:
        if key != self.key and not (not key and self._is_open and row.kind in _GLOBAL_EVENT_KINDS):
            return
        if not self.record:  # The timeline may begin with a quarantine from before the incident.
            earlier = (it for it in self._timelines.timeline(self.key) if it.kind == "convicted")
            self.record += (it for it in earlier if it.sequence_number < row.sequence_number)
        if len(self.record) < MAX_RECORD:
            self.record.append(row)
        else:
            self.left_out += 1
