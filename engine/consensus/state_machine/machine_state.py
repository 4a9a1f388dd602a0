"""The state of the replicated state machine, with queries and lookups.

Each stage of an incident is a module of plain functions over a ``MachineState``. Such a function first
validates everything, raising ``OperationIgnored`` on failure, and only then changes the state. An ignored
operation therefore leaves no trace, except for the ID of an operator's command.
"""

from collections.abc import Callable, Iterable, Sequence

from engine.consensus.cluster.effective_policy import initial_effective_policy
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.cluster.epoch_config import cluster_checkpoint_period, has_weak_quorum
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.state_machine.earned_trust import has_earned_trust, must_earn_trust
from engine.consensus.state_machine.state import (
    ActionTrackRecord,
    AgreedChange,
    Attempt,
    CauseState,
    Declaration,
    ExecutionState,
    FindingState,
    FollowUp,
    IncidentExtension,
    IncidentHandling,
    IncidentLifecycleState,
    IncidentSignature,
    IncidentStatus,
    Mute,
    PlanRequest,
    ProbeState,
    StateEvent,
    TimedCommand,
    to_canonical_form,
)
from engine.core.codec import digest_of, encode
from engine.core.signing import Verifier
from engine.core.types import (
    SEVERITIES,
    AgentId,
    AuthorId,
    CommandId,
    Digest,
    EquivocationProven,
    ForecastWarning,
    IncidentKey,
    MuteSuggested,
    Operation,
    Policy,
    RemediationPlan,
    ServiceChangeObserved,
    ServiceName,
    StateDigestReported,
)
from engine.observe.fleet.manifest import Manifest

EvidenceChecker = Callable[[EquivocationProven, Sequence[Genesis]], bool]
"""Consensus's check of the evidence in a ``EquivocationProven`` operation, given all epoch configurations."""

LATER_FIELDS = {
    "cases": (3, 0),
    "lives": (3, 0),
    "altering": (3, 0),
    "findings": (4, 1),
    "causes": (4, 1),
    "service_changes": (4, 2),
    "change_reports": (4, 2),
    "executions": (4, 2),
    "handling": (4, 3),
    "attributes": (5, 0),
    "signed_approvals": (5, 0),
    "probation": (5, 0),
    "follow_ups": (5, 0),
    "mutes": (5, 1),
    "mute_suggestions": (5, 1),
    "connected_ms": (5, 1),
    "clearances": (5, 3),
}
"""The format and revision from which each later field is in digests and snapshots. Only append."""


class OperationIgnored(Exception):
    """The operation has no effect, for the reason in the message. Such operations are normal in the log."""


class OperationContradicted(OperationIgnored):
    """The operation is ignored, and proves that its author signed two conflicting votes."""


class MachineState:
    """All state that the state machine derives from the log."""

    def __init__(
        self,
        genesis: Genesis,
        rules: Rules,
        manifest: Manifest,
        verifier: Verifier,
        evidence_checker: EvidenceChecker,
        period: int | None = None,
    ) -> None:
        """Create the state for an empty ledger, with the cluster's initial policy rules and fleet manifest.

        ``period`` overrides the default number of ledger entries between checkpoints.
        """
        self.cluster = genesis.cluster
        """The cluster ID, which is the same in all epochs."""
        self.epoch_configs: list[Genesis] = [genesis]
        """The genesis and the later epoch configurations that are not pruned, in order."""
        self.changes = EpochChanges(genesis, verifier, period or cluster_checkpoint_period(genesis))
        self.bootstrap_policy = initial_effective_policy(genesis, rules, manifest)
        self.effective_policy = self.bootstrap_policy
        """The effective policy of the current epoch."""
        self.verifier = verifier
        self.evidence_checker = evidence_checker
        self.sequence_number = 0
        """The sequence number of the batch that is being applied or was applied last."""
        self.frozen = False
        self.incidents: dict[IncidentKey, IncidentLifecycleState] = {}
        self.closed = 0
        """Total number of closed incidents, including evicted ones."""
        self.opened = 0
        """Total number of reported incidents, which is also the number of the newest one."""
        self.probes: dict[str, ProbeState] = {}
        self.warnings: dict[IncidentKey, dict[AuthorId, ForecastWarning]] = {}
        """Forecasts for open incidents and for those that may open next, by incident and agent."""
        self.quarantined: set[AgentId] = set()
        self.excess: set[AgentId] = set()
        """Proven Byzantine agents beyond the first f. If there are any, the replicas halt."""
        self.commands: dict[AuthorId, dict[CommandId, None]] = {}
        """Each operator's most recent command IDs, oldest first."""
        self.sums: dict[AgentId, StateDigestReported] = {}
        """Each agent's newest digest of this state."""
        self.planned: dict[ServiceName, TimedCommand] = {}
        """The active maintenance windows, by service."""
        self.memory: list[IncidentSignature] = []
        """Signatures of closed incidents, oldest first."""
        self.records: dict[str, ActionTrackRecord] = {}
        """Success and failure counts, by service and action."""
        self.cases: dict[IncidentKey, IncidentExtension] = {}
        """Additional state for each incident, in format 3 and later."""
        self.lives: dict[ServiceName, list[ServiceChangeObserved]] = {}
        """Each service's recent lifecycle events, newest last, in format 3 and later."""
        self.altering: dict[ServiceChangeObserved, set[AuthorId]] = {}
        """Lifecycle events that too few agents have reported so far, oldest first."""
        self.findings: dict[Digest, FindingState] = {}
        """The findings that any agent reports, by the digest of their identity."""
        self.causes: dict[IncidentKey, CauseState] = {}
        """The reported and confirmed causes of incidents."""
        self.service_changes: dict[ServiceName, list[AgreedChange]] = {}
        """Each service's recorded changes, oldest first."""
        self.change_reports: dict[Digest, set[AuthorId]] = {}
        """By the id of a change that too few agents have reported so far, those agents."""
        self.executions: dict[IncidentKey, ExecutionState] = {}
        """The slow steps of each incident, and the attempts whose effect cannot be judged."""
        self.handling: dict[IncidentKey, IncidentHandling] = {}
        """The declaration, the severity and the requested plans of each incident."""
        self.attributes: dict[AuthorId, dict[tuple[str, str], tuple[str, ...]]] = {}
        """Each agent's reported values by subject and name, oldest first."""
        self.signed_approvals: dict[Digest, bytes] = {}
        """By the digest of an approval, the signed submission that the actuator needs as proof."""
        self.probation: dict[IncidentKey, IncidentSignature] = {}
        """The closed incidents whose fix has helped, but has not yet lasted long enough to earn trust."""
        self.follow_ups: dict[IncidentKey, FollowUp] = {}
        """The revised diagnoses and the rejected plans of each incident."""
        self.mutes: dict[str, Mute] = {}
        """The mutes, known problems and false alarms, by target."""
        self.mute_suggestions: dict[AuthorId, list[MuteSuggested]] = {}
        """Each agent's suggestions, oldest first."""
        self.connected_ms = 0
        """The time of the newest ``connect`` whose known problems are all recorded."""
        self.clearances: dict[IncidentKey, dict[AuthorId, bytes]] = {}
        """The agents' signed ``StepCleared`` submissions for the pending step of each incident."""
        self.author = AuthorId("")
        """The author of the operation that is being applied. For a device, the device's owner."""
        self.signed = b""
        """The encoded ``Signed`` submission that contains the operation being applied."""
        self._events: list[StateEvent] = []

    # --- queries ----------------------------------------------------------------------------------

    @property
    def rules(self) -> Rules:
        """The policy rules in effect."""
        return self.effective_policy.rules

    @property
    def manifest(self) -> Manifest:
        """The fleet manifest in effect."""
        return self.effective_policy.fleet

    @property
    def genesis(self) -> Genesis:
        """The cluster configuration (members, keys and policy) of the current epoch."""
        return self.epoch_configs[-1]

    @property
    def open_incidents(self) -> list[IncidentLifecycleState]:
        """Incidents that are not closed, oldest first."""
        return [incident for incident in self.incidents.values() if not incident.status.is_closed]

    @property
    def proven(self) -> frozenset[AgentId]:
        """All agents that the log proves to be Byzantine."""
        return frozenset(self.quarantined | self.excess)

    @property
    def pending_requests(self) -> list[PlanRequest]:
        """The requested plans that wait for a vote or an approval, in each incident oldest first."""
        voting = (IncidentStatus.PROPOSED, IncidentStatus.AWAITING_APPROVAL)
        found = []
        for key, handling in self.handling.items():
            for request in handling.requests:
                incident = self.incidents[key]
                is_waiting = not (
                    request.attempt or request.is_dropped or incident.status.is_closed
                )
                is_current = request.attempt == incident.attempt.number
                if is_waiting or (is_current and incident.status in voting):
                    found.append(request)
        return found

    def handling_of(self, key: IncidentKey) -> IncidentHandling:
        """Return the incident's declaration, severities and requests, for reading only."""
        return self.handling.get(key) or IncidentHandling()

    def follow_up_of(self, key: IncidentKey) -> FollowUp:
        """Return the incident's revised diagnoses and rejected plans, for reading only."""
        return self.follow_ups.get(key) or FollowUp()

    def declaration_of(self, key: IncidentKey) -> Declaration | None:
        """Return the operator's declaration of the incident, or None if the agents opened it."""
        return self.handling_of(key).declaration

    def severity_of(self, key: IncidentKey) -> int:
        """Return the incident's severity from 1 (highest) to 4, or 0 if none is known.

        A severity that an operator set comes first. Otherwise the agents can raise the declared one.
        """
        handling = self.handling_of(key)
        declared = handling.declaration.severity if handling.declaration is not None else 0
        known = filter(None, (declared, handling.assessed_severity))
        return handling.set_severity or min(known, default=0)

    def closes_itself(self, key: IncidentKey) -> bool:
        """Check whether the incident only records a manual action, so that no operator has to close it.

        An operator who raises its severity makes it an ordinary declared incident.
        """
        handling = self.handling_of(key)
        declaration = handling.declaration
        if declaration is None or not declaration.is_for_action or not self.has_revision(4):
            return False
        return (handling.set_severity or declaration.severity) == SEVERITIES[-1]

    def current_request(self, incident: IncidentLifecycleState) -> PlanRequest | None:
        """Return the request whose plan the incident's current attempt is about, or None."""
        return self.handling_of(incident.key).request_in(incident.attempt.number)

    def incident_about(self, subject: str) -> IncidentLifecycleState | None:
        """Return the open incident about ``subject``, or else one whose top suspect it is, or None."""
        waiting = self.open_incidents
        suspecting = [
            it
            for it in waiting
            if (diagnosis := it.last_conclusive_diagnosis) is not None
            and diagnosis.hypotheses[0].service == subject
        ]
        return next((it for it in waiting if it.subject == subject), next(iter(suspecting), None))

    def always_asks(self, incident: IncidentLifecycleState) -> bool:
        """Check whether the incident's plan needs approval because people are already involved."""
        is_declared = self.declaration_of(incident.key) is not None
        return (
            is_declared
            or self.current_request(incident) is not None
            or incident.key in self.follow_ups
        )

    def mode(self, plan: RemediationPlan, incident: IncidentLifecycleState | None = None) -> Policy:
        """Return the automation mode that applies to ``plan`` now.

        An action that has never fixed its service needs approval if it has to earn trust first. So
        does a requested plan, and any plan after a declaration, an escalation or a rejection. Pass ``incident`` for a plan that
        is not proposed yet.
        """
        mode = self.effective_policy.mode(plan)
        holders = (
            it
            for it in self.open_incidents
            if any(proposal.plan == plan for proposal in it.attempt.proposals.values())
        )
        if any(map(self.always_asks, holders if incident is None else [incident])):
            return mode.stricter(Policy.ASK)
        if mode is not Policy.AUTO or not must_earn_trust(plan, self.effective_policy):
            return mode
        return mode if has_earned_trust(plan, self.records, self.effective_policy) else Policy.ASK

    def next_key(self, subject: str) -> IncidentKey:
        """Return the key that the next incident would get if it is about the service or SLO ``subject``."""
        return IncidentKey(f"{self.manifest.name}/{subject}#{self.opened + 1}")

    def digest(self) -> Digest:
        """Return a digest of the whole state. It is equal in all agents that applied the same log."""
        version = self.effective_policy.catalogue.version
        later = [getattr(self, name) for name, since in LATER_FIELDS.items() if since <= version]
        return digest_of(
            "council",
            encode((self.sequence_number, self.frozen, self.opened, self.closed)),
            encode((self.genesis.epoch, self.changes.first, self.rules.digest)),
            self.manifest.digest,
            *(
                encode(to_canonical_form(part))
                for part in (
                    self.incidents,
                    self.probes,
                    self.warnings,
                    self.quarantined,
                    self.excess,
                    self.changes.ordered,
                    self.commands,
                    self.sums,
                    self.planned,
                    self.memory,
                    self.records,
                    *later,
                )
            ),
        )

    def worked_on(self, incident: IncidentLifecycleState) -> ServiceName | None:
        """Return the service in a maintenance window that ``incident`` concerns, or None.

        Both the service that the incident is about and its top suspect are checked.
        """
        about = [ServiceName(incident.subject)]
        if incident.last_diagnosis is not None:
            about += [it.service for it in incident.last_diagnosis.hypotheses[:1]]
        return next((name for name in about if name in self.planned), None)

    def includes_honest_agent(self, voters: Iterable[AuthorId]) -> bool:
        """Check whether the given agents are enough to include at least one honest one.

        That takes f+1 agents on different nodes, where f is the number of faulty agents tolerated.
        """
        return has_weak_quorum(voters, self.genesis)

    def keeps(self, name: str) -> bool:
        """Check whether the ledger's format has the attribute ``name`` of ``LATER_FIELDS``."""
        return LATER_FIELDS[name] <= self.effective_policy.catalogue.version

    def has_revision(self, revision: int) -> bool:
        """Check whether the ledger has the given revision of format 4, or a later format or revision."""
        return self.effective_policy.catalogue.version >= (4, revision)

    def note_intervention(self, incident: IncidentLifecycleState) -> None:
        """Record that a recovery in the current attempt may be somebody else's work."""
        if self.keeps("executions") and incident.attempt.certificate is not None:
            execution = self.executions.setdefault(incident.key, ExecutionState())
            execution.overtaken.add(incident.attempt.number)

    def case(self, incident: IncidentLifecycleState) -> IncidentExtension:
        """Return the incident's additional state, such as its failing checks, creating that state if needed.

        This state exists from ledger format 3 on.
        """
        return self.cases.setdefault(incident.key, IncidentExtension())

    def handle(self, incident: IncidentLifecycleState) -> IncidentHandling:
        """Return the incident's declaration, severities and requests, creating that state if needed."""
        return self.handling.setdefault(incident.key, IncidentHandling())

    # --- lookups that raise Ignored on failure ----------------------------------------------------

    def incident(self, key: IncidentKey) -> IncidentLifecycleState:
        """Return the open incident with the given key."""
        incident = self.incidents.get(key)
        if incident is None or incident.status.is_closed:
            raise OperationIgnored("no such open incident")
        return incident

    def seen(self, key: IncidentKey, version: int) -> IncidentLifecycleState:
        """Return the open incident with the given key, if it is still at the version that the operator saw."""
        incident = self.incident(key)
        if incident.version != version:
            raise OperationIgnored(
                f"the incident has changed: it is at version {incident.version}, not {version}"
            )
        return incident

    def current(self, key: IncidentKey, attempt: int) -> tuple[IncidentLifecycleState, Attempt]:
        """Return the open incident ``key`` and its current repair attempt.

        Raises:
            OperationIgnored: The incident is not open, or its current attempt is not number ``attempt``.
        """
        incident = self.incident(key)
        if incident.attempt.number != attempt:
            raise OperationIgnored("the operation is not for the current attempt")
        return incident, incident.attempt

    # --- events -----------------------------------------------------------------------------------

    def emit(
        self,
        kind: str,
        key: IncidentKey | None = None,
        operation: Operation | None = None,
        note: str = "",
    ) -> None:
        """Emit an event for the operation that is being applied or for one of its consequences."""
        self._events.append(
            StateEvent(self.sequence_number, kind, self.author, key, operation, note)
        )

    def drain_events(self) -> list[StateEvent]:
        """Return and clear the events emitted since the last call."""
        events, self._events = self._events, []
        return events
