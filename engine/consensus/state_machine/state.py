"""The state machine's data types: incidents, attempts, proposals and votes."""

from enum import StrEnum

import msgspec

from engine.core.codec import digest_of, encode
from engine.core.types import (
    AgentId,
    Anomaly,
    AssessmentVerdict,
    AttemptApproved,
    AuthorId,
    CauseIdentified,
    Certificate,
    CertificateBody,
    ChangeDeclared,
    ChangeJudged,
    ChangeObserved,
    ChangeVerdict,
    Digest,
    FaultKind,
    Figure,
    Finding,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentDiagnosed,
    IncidentKey,
    IncidentStep,
    InstanceId,
    MaintenanceStarted,
    MuteOrigin,
    Operation,
    OutcomeKind,
    PlanApproved,
    PlanAssessed,
    PlanProposed,
    PlanRequested,
    RemediationPlan,
    ServiceName,
    SignalKind,
    SymptomSource,
)


class IncidentStatus(StrEnum):
    """The stage of an incident."""

    CLAIMED = "claimed"
    """Reported by one agent and not confirmed yet."""
    OPEN = "open"
    """Confirmed by f+1 agents."""
    DIAGNOSED = "diagnosed"
    PROPOSED = "proposed"
    AWAITING_APPROVAL = "awaiting approval"
    """The agents accepted a plan, and the policy requires an operator's approval."""
    DECIDED = "decided"
    CERTIFIED = "certified"
    ACTED = "acted"
    UNDOING = "undoing"
    ESCALATED = "handed over"
    """Escalated to operators, because the swarm has nothing left to try or is not allowed to act."""
    OBSERVED = "only observed"
    """The swarm has a plan, but the policy allows it only to observe."""
    TAKEN_OVER = "taken over"
    """An operator has taken control."""
    RECOVERED = "recovered"
    SUBSIDED = "subsided"
    """The failure went away before any action ran."""
    UNFOUNDED = "unfounded"
    """A false alarm: too few agents confirmed the report."""
    ENDED = "ended by people"
    UNAIDED = "ended by itself or by people"
    """The failure ended while the swarm was only observing."""

    @property
    def is_closed(self) -> bool:
        """Whether the status is final."""
        return self in _CLOSED

    @property
    def is_automatic(self) -> bool:
        """Whether the swarm is still working on the incident."""
        return not self.is_closed and self not in OPERATOR_OWNED_STATUSES


_CLOSED = frozenset(
    {
        IncidentStatus.RECOVERED,
        IncidentStatus.SUBSIDED,
        IncidentStatus.UNFOUNDED,
        IncidentStatus.ENDED,
        IncidentStatus.UNAIDED,
    }
)
OPERATOR_OWNED_STATUSES = frozenset(
    {IncidentStatus.ESCALATED, IncidentStatus.OBSERVED, IncidentStatus.TAKEN_OVER}
)
"""The open statuses in which only operators can act."""


class ProposalState(msgspec.Struct):
    """A proposed plan with the agents' assessments of it."""

    digest: Digest
    author: AuthorId
    attempt: int
    plan: RemediationPlan
    assessments: dict[AuthorId, PlanAssessed] = {}
    approval: PlanApproved | AttemptApproved | PlanRequested | None = None
    refused: bool = False

    def count(self, verdict: AssessmentVerdict) -> int:
        """Return the number of agents that gave ``verdict``."""
        return sum(given.verdict is verdict for given in self.assessments.values())


class Attempt(msgspec.Struct):
    """One remediation attempt within an incident, from the diagnosis to the result of the action."""

    number: int
    diagnoses: dict[AuthorId, IncidentDiagnosed] = {}
    proposals: dict[Digest, ProposalState] = {}
    chosen: Digest | None = None
    body: CertificateBody | None = None
    signatures: dict[AgentId, bytes] = {}
    certificate: Certificate | None = None
    outcomes: dict[int, OutcomeKind] = {}
    process_instances: dict[int, InstanceId] = msgspec.field(name="generations", default={})
    why_not: str = ""
    """The actuator's explanation of why a step failed."""
    undo_outcomes: dict[int, OutcomeKind] = {}
    undo_orders: dict[AuthorId, bytes] = {}
    """The signed submissions that authorize the undo: f+1 ``IncidentWorsened`` reports or one operator's request."""
    undo_from: IncidentStatus | None = None
    """The incident's status when the undo was triggered."""
    recovered: set[AuthorId] = set()
    elapsed: dict[IncidentStep, set[AuthorId]] = {}

    @property
    def live(self) -> ProposalState | None:
        """The attempt's current plan proposal: the chosen one, or else the newest that was not rejected."""
        if self.chosen is not None:
            return self.proposals[self.chosen]
        waiting = [proposal for proposal in self.proposals.values() if not proposal.refused]
        return waiting[-1] if waiting else None

    @property
    def may_have_acted(self) -> bool:
        """Whether a step of the attempt's plan has run, or has an unknown outcome."""
        is_refused = set(self.outcomes.values()) == {OutcomeKind.NOT_DONE}
        return self.certificate is not None and not is_refused

    @property
    def is_undone(self) -> bool:
        """Whether the attempt's plan has an undo, and all steps of that undo are done."""
        done = sum(it is OutcomeKind.DONE for it in self.undo_outcomes.values())
        return self.certificate is not None and 0 < done == len(self.certificate.plan.undo)


class IncidentLifecycleState(msgspec.Struct):
    """The state of one incident: a group of correlated anomalies, from first report to close."""

    key: IncidentKey
    subject: str
    status: IncidentStatus
    opened_at: int
    """Sequence number of the first report."""
    version: int = 1
    """A counter that increases with every change that matters to an operator."""
    anomalies: tuple[Anomaly, ...] = ()
    witnesses: dict[AuthorId, tuple[Anomaly, ...]] = {}
    """The agents that reported or confirmed the incident, each with the anomalies that it saw."""
    attempts: list[Attempt] = []
    closed_at: int = 0
    tried: dict[Digest, int] = {}
    """How often each action was certified in this incident, by action digest."""
    acknowledged: "TimedCommand | None" = None
    """The latest acknowledgement, or None if there is none or it has expired."""
    ended: IncidentClosedManually | None = None
    """The operator's command, if the incident was closed manually."""

    @property
    def attempt(self) -> Attempt:
        """The current attempt."""
        return self.attempts[-1]

    @property
    def acting_attempt(self) -> Attempt:
        """The attempt whose plan the actuator works on: the one being undone, or else the current one."""
        if self.status is not IncidentStatus.UNDOING:
            return self.attempt
        return next(it for it in reversed(self.attempts) if it.undo_from is not None)

    def is_copied(self, attempt: Attempt) -> bool:
        """Check whether ``attempt`` ran in an earlier incident, and this incident only undoes it."""
        return attempt.body is not None and attempt.body.incident != self.key

    @property
    def last_diagnosis(self) -> IncidentDiagnosed | None:
        """The newest diagnosis of the newest attempt that has one."""
        for attempt in reversed(self.attempts):
            if attempt.diagnoses:
                return list(attempt.diagnoses.values())[-1]
        return None

    @property
    def last_conclusive_diagnosis(self) -> IncidentDiagnosed | None:
        """The newest diagnosis that names a suspect. A later inconclusive one does not replace it."""
        diagnoses = [it for attempt in self.attempts for it in attempt.diagnoses.values()]
        return next((it for it in reversed(diagnoses) if it.hypotheses), None)

    def move(self, status: IncidentStatus) -> None:
        """Set the incident's status, and increment the version number that operator commands must match."""
        self.status = status
        self.version += 1


class IncidentExtension(msgspec.Struct):
    """Additional state of an incident, such as its failing checks, kept from ledger format 3 on.

    It is separate so that the state of older formats is unchanged.
    """

    sources: dict[SymptomSource, set[AuthorId]] = {}
    """The sources that opened the incident, each with the agents that have not cleared it yet."""
    joined: dict[str, set[AuthorId]] = {}
    """Subjects added to this incident because too many were open, each with the agents that reported it."""
    eased: dict[int, set[AuthorId]] = {}
    """By attempt, the agents that saw the service recovering before any action ran."""
    outdated: dict[Digest, set[AuthorId]] = {}
    """By proposal, the agents that reported it as outdated."""
    renewed: int = 0
    """Number of attempts that ended because their plan was outdated, without running any action."""


class ExecutionState(msgspec.Struct):
    """What happened while the plans of one incident ran, apart from the results of their steps."""

    started: set[tuple[int, int, bool]] = set()
    """The slow steps that were reported as started: the attempt, the step and whether it is an undo."""
    overtaken: set[int] = set()
    """The attempts during which somebody else changed a service of the plan or took the incident over."""


class Declaration(msgspec.Struct, frozen=True):
    """An operator's declaration of an incident."""

    operator: AuthorId
    title: str
    severity: int
    is_for_action: bool = False
    """Whether the operator only requested an action, for a service that had no open incident."""


class PlanRequest(msgspec.Struct):
    """A plan that an operator or an API client requested for an incident."""

    incident: IncidentKey
    author: AuthorId
    operation: PlanRequested
    is_from_operator: bool
    attempt: int = 0
    """The attempt in which the agents vote on the plan, or 0 if the vote has not begun."""
    returns_to: IncidentStatus = IncidentStatus.ESCALATED
    """The incident's status before that attempt."""
    is_dropped: bool = False
    """Whether the plan became invalid while it waited for its vote."""
    reasons: dict[AuthorId, str] = {}
    """Each agent's reason for its vote."""

    @property
    def plan(self) -> RemediationPlan:
        """The requested plan."""
        return self.operation.plan

    def proposal_in(self, incident: IncidentLifecycleState) -> ProposalState | None:
        """Return the requested plan with its votes, or None if the vote has not begun."""
        own = (it for it in incident.attempts if self.attempt and it.number == self.attempt)
        return next((proposal for it in own for proposal in it.proposals.values()), None)


class IncidentHandling(msgspec.Struct):
    """The declaration, the severity and the requested plans of one incident, from format 4.3 on."""

    declaration: Declaration | None = None
    ratings: dict[AuthorId, int] = {}
    """The highest severity that each agent has reported."""
    assessed_severity: int = 0
    """The highest severity that f+1 agents have reported or exceeded, or 0."""
    set_severity: int = 0
    """The severity that an operator set last, or 0."""
    requests: list[PlanRequest] = []
    uncounted_attempts: int = 0
    """Number of attempts that do not count towards the attempt limit."""

    def request_in(self, attempt: int) -> PlanRequest | None:
        """Return the request for which the given attempt was begun, or None."""
        return next((it for it in self.requests if attempt and it.attempt == attempt), None)


class FollowUp(msgspec.Struct):
    """What happened in one incident after people became involved, from format 5 on."""

    revised: dict[int, IncidentStatus] = {}
    """The attempts that hold a revised diagnosis, each with the status that follows if its plan fails."""
    rejected: dict[Digest, int] = {}
    """The proposals that an operator has rejected, each with the sequence number of the rejection."""


class FindingState(msgspec.Struct):
    """The agents' reports of one finding of a direct check."""

    reports: dict[AuthorId, Finding] = {}
    agreed: Finding | None = None
    """The finding as f+1 agents report it. None while it is not active."""
    active_at: int = 0
    """The sequence number at which the finding reached its agreed severity."""


class ConfirmedCause(msgspec.Struct, frozen=True):
    """A cause that f+1 agents have identified."""

    report: CauseIdentified
    finding: Finding | None
    """A copy of the finding, which remains after the finding is cleared."""
    confirmed_at: int
    """The sequence number at which the cause was confirmed."""


class CauseState(msgspec.Struct):
    """The agents' reports of the cause of one incident."""

    reports: dict[AuthorId, CauseIdentified] = {}
    confirmed: ConfirmedCause | None = None


class AgreedChange(msgspec.Struct):
    """A recorded change of a service, with the agents' verdicts on it."""

    id: Digest
    record: ChangeObserved | ChangeDeclared
    reporters: set[AuthorId]
    """The f+1 agents or the node that observed the change, or the operator who declared it."""
    recorded_at: int
    """The sequence number at which the change was recorded."""
    judgements: dict[AuthorId, ChangeJudged] = {}
    """Each agent's newest verdict."""
    verdict: ChangeVerdict | None = None
    """The verdict on which f+1 agents last agreed, or None."""
    reason: str = ""
    """The most common reason among the agents that gave the agreed verdict."""
    figures: tuple[Figure, ...] = ()
    """The medians of the figures of the agents that gave the agreed verdict."""
    judged_at: int = 0
    """The sequence number at which the agreed verdict took effect."""
    revert_requested_by: AuthorId | None = None
    revert_requested_at: int = 0
    """The sequence number of the newest request to revert the change, or 0."""
    reverted_by: IncidentKey | None = None
    """The incident whose fix reverted the change, or None while the change is not reverted."""


class TimedCommand(msgspec.Struct):
    """An operator command that expires: a maintenance window or an acknowledgement."""

    operator: AuthorId
    order: MaintenanceStarted | IncidentAcknowledged
    over: set[AuthorId] = set()
    """The agents that reported the command as expired."""


class Mute(msgspec.Struct):
    """The reason why a target causes no pages, and for how long."""

    origin: MuteOrigin
    entry: int
    """The ledger entry that started the mute."""
    operator: str = ""
    until_ms: int = 0
    """End time in Unix milliseconds, or 0 if the mute lasts until the target recovers."""
    reason: str = ""
    over: set[AuthorId] = set()
    """The agents that reported the mute as over."""


class IncidentSignature(msgspec.Struct, frozen=True):
    """A summary of a closed incident: its symptoms, its diagnosis and the results of its actions."""

    incident: IncidentKey
    closed_at: int
    """The sequence number at which the incident was closed."""
    status: IncidentStatus
    signals: tuple[tuple[ServiceName, SignalKind], ...]
    service: ServiceName
    """The suspect in the final diagnosis, or empty if there was none."""
    fault: FaultKind | None
    repairs: tuple[tuple[ServiceName, str, bool], ...]
    """Each executed action: its service, its name and whether it resolved the incident."""


class ActionTrackRecord(msgspec.Struct):
    """How often one action fixed or failed to fix one service. Earned autonomy is based on it."""

    helped: int = 0
    failed: int = 0


def record_key(service: str, repair: str) -> str:
    """Return the dict key for the success counts of the given action on ``service``."""
    return f"{service} {repair}"


class ProbeState(msgspec.Struct):
    """The probe's latest result for one SLO: whether it passes, and for how long that has held."""

    counter: int
    green: bool
    held_ms: int


class StateEvent(msgspec.Struct, frozen=True):
    """An event that the state machine emits for an operation. Agents, the UI and the verifier read it."""

    sequence_number: int
    kind: str
    """The tag of an applied operation, ``ignored``, or the name of a consequence.

    Consequences include ``opened``, ``decided``, ``certificate``, ``attempt`` and ``closed``.
    """
    author: AuthorId
    incident: IncidentKey | None = None
    operation: Operation | None = None
    note: str = ""
    """Why the operation was ignored, or the new status."""


def proposal_digest(author: AuthorId, proposed: PlanProposed | PlanRequested) -> Digest:
    """Return the ID of a proposal, by which assessments refer to it."""
    return digest_of("proposal", author.encode(), encode(proposed))


def to_canonical_form(value: object) -> object:
    """Convert ``value`` to a form whose encoding does not depend on the hash seed.

    Sets are sorted. Dicts become lists of pairs, because their log order is part of the state (the
    newest diagnosis is the last one) and their keys may be invalid in a canonical map.
    """
    match value:
        case dict():
            return [(key, to_canonical_form(part)) for key, part in value.items()]
        case set():
            return sorted(value)
        case list():
            return [to_canonical_form(part) for part in value]
        case msgspec.Struct() if not value.__struct_config__.frozen:
            return [to_canonical_form(getattr(value, name)) for name in value.__struct_fields__]
        case _:
            return value
