"""The operations that agents, the actuator and the SLO probe submit: observations, votes and results."""

import msgspec

from engine.core.types.evidence import (
    Anomaly,
    Hypothesis,
    HypothesisEvidence,
    InstanceId,
    RecordedFact,
    SignalId,
    SymptomSource,
)
from engine.core.types.kinds import (
    AssessmentVerdict,
    ChangeInitiator,
    IncidentStep,
    OutcomeKind,
    ServiceChangeKind,
)
from engine.core.types.names import (
    AgentId,
    AuthorId,
    CommandId,
    Digest,
    Grown,
    IncidentKey,
    ServiceName,
    Value,
)
from engine.core.types.repairs import RemediationPlan


class IncidentOpened(Value, frozen=True, tag="opened"):
    """An agent's report that it has detected anomalies, which starts a new incident."""

    incident: IncidentKey
    anomalies: tuple[Anomaly, ...]


class IncidentCorroborated(Value, frozen=True, tag="corroborated"):
    """An agent's confirmation that its own telemetry also shows the incident."""

    incident: IncidentKey
    anomalies: tuple[Anomaly, ...]


class IncidentDiagnosed(Value, frozen=True, tag="diagnosed"):
    """An agent's ranked root-cause hypotheses. An empty list means that the diagnosis is inconclusive."""

    incident: IncidentKey
    attempt: int
    hypotheses: tuple[Hypothesis, ...]
    ruled_out: tuple[Hypothesis, ...] = ()


class ForecastWarning(Value, frozen=True, tag="warned"):
    """An agent's forecast that a signal will cross a limit."""

    incident: IncidentKey
    """The warning's key, of the form ``fleet/subject#number``. A warning may turn into an incident."""
    signal: SignalId
    crosses_at_ms: int
    earliest_ms: int
    latest_ms: int


class PlanProposed(Value, frozen=True, tag="proposed"):
    """An agent's proposal of a remediation plan, on which the agents then vote."""

    incident: IncidentKey
    attempt: int
    plan: RemediationPlan


class PlanAssessed(Value, frozen=True, tag="assessed"):
    """One agent's vote on a proposal (accept, reject or abstain), based on its own evidence."""

    incident: IncidentKey
    proposal: Digest
    """The ``digest_of`` the ``PlanProposed`` operation and its author (see ``engine.consensus.state_machine``)."""
    verdict: AssessmentVerdict
    score_permille: int
    evidence: tuple[HypothesisEvidence, ...] = ()


class CertificateSigned(Value, frozen=True, tag="certified"):
    """An agent's signature that authorizes a decided remediation plan.

    A quorum of these signatures forms the plan's certificate. Each agent signs the
    ``CertificateBody`` that its own state machine computed.
    """

    incident: IncidentKey
    proposal: Digest
    body: Digest
    """SHA-256 of the encoded ``CertificateBody``."""
    signature: bytes
    """Ed25519 signature (RFC 8032) over the encoded body, in the signature domain for certificates."""


class SloProbeReported(Value, frozen=True, tag="probed"):
    """The SLO probe's report of whether the SLO is met, and how long that status has lasted."""

    subject: str
    counter: int
    green: bool
    held_ms: int


class StepExecuted(Value, frozen=True, tag="acted"):
    """The actuator's report of the outcome of one step of an authorized remediation plan."""

    certificate: Digest
    """SHA-256 of the encoded ``CertificateBody``."""
    step: int
    outcome: OutcomeKind
    process_instance: InstanceId | None = msgspec.field(name="generation", default=None)
    """The service's process instance after the step, if it is known."""


class StepStarted(Grown, frozen=True, tag="step-started"):
    """The actuator's report that a slow step, such as a rollout, has started and is still running."""

    SINCE = 4
    REVISION = 2
    certificate: Digest
    step: int
    undo: bool = False


class StepCleared(Grown, frozen=True, tag="step-cleared"):
    """An agent's statement that a step of a plan that runs host by host may begin now.

    The agent has verified the previous step. The actuator needs f + 1 such statements.
    """

    SINCE = 5
    REVISION = 3
    incident: IncidentKey
    certificate: Digest
    step: int
    undo: bool
    not_after_ms: int


class UndoStepExecuted(Value, frozen=True, tag="undone"):
    """The actuator's report of the outcome of one step in undoing a remediation plan."""

    certificate: Digest
    step: int
    outcome: OutcomeKind


class IncidentWorsened(Value, frozen=True, tag="worse"):
    """An agent's report that its telemetry is worse after a remediation action than before it."""

    incident: IncidentKey
    attempt: int


class IncidentRecovered(Value, frozen=True, tag="recovered"):
    """An agent's report that its telemetry has returned to normal after a remediation action."""

    incident: IncidentKey
    attempt: int


class StepTimedOut(Value, frozen=True, tag="elapsed"):
    """An agent's report that a stage of handling an incident has timed out, by the agent's clock."""

    incident: IncidentKey
    attempt: int
    step: IncidentStep


class EquivocationProven(Value, frozen=True, tag="convicted"):
    """Proof that an agent is Byzantine: two conflicting messages that it signed."""

    culprit: AgentId
    kind: str
    first: bytes
    second: bytes


# --- since log format 2 ---------------------------------------------------------------------------


class ServiceDiscovered(Grown, frozen=True, tag="sighted"):
    """An agent's report of a service that the orchestrator runs but that is not monitored yet."""

    service: ServiceName
    """The name that the service would have in the fleet."""
    kind: str = "http"
    release: str = ""
    shown: str = ""
    """The service's display name, if it differs from ``service``."""


class CommandExpired(Grown, frozen=True, tag="lapsed"):
    """An agent's report that a maintenance window or an acknowledgement has expired by its own clock."""

    operator: AuthorId
    command: CommandId
    """The command ID of the expired ``MaintenanceStarted`` or ``IncidentAcknowledged`` operation."""


class StateDigestReported(Grown, frozen=True, tag="summed"):
    """An agent's hash of its replicated state after applying a given ledger entry.

    Matching hashes from a quorum of agents prove that state.
    """

    number: int
    state: Digest


class StepFailureExplained(Grown, frozen=True, tag="explained"):
    """The actuator's free-text reason why a step of a remediation plan was not carried out.

    It is submitted before the report of the step's outcome.
    """

    certificate: Digest
    step: int
    why: str
    undo: bool = False


# --- since log format 3 ---------------------------------------------------------------------------


class SymptomSourcesCited(Grown, frozen=True, tag="cited"):
    """An agent's list of the telemetry sources that show an incident's failure.

    The incident stays open until these sources are healthy again.
    """

    SINCE = 3
    incident: IncidentKey
    sources: tuple[SymptomSource, ...]


class SymptomSourcesCleared(Grown, frozen=True, tag="cleared"):
    """An agent's report that telemetry sources that showed an incident's failure are healthy again."""

    SINCE = 3
    incident: IncidentKey
    sources: tuple[SymptomSource, ...]


class RecoveryPrecededAction(Grown, frozen=True, tag="eased"):
    """An agent's report that recovery began before the remediation action and was not caused by it."""

    SINCE = 3
    incident: IncidentKey
    attempt: int


class PlanOutdated(Grown, frozen=True, tag="outdated"):
    """An agent's report that a remediation plan no longer applies.

    Either the plan's target no longer exists, or the plan expired while automation was frozen.
    """

    SINCE = 3
    incident: IncidentKey
    proposal: Digest


class ServiceChangeObserved(Grown, frozen=True, tag="altered"):
    """An agent's report of a change to a service and of its initiator, as read from the orchestrator."""

    SINCE = 3
    service: ServiceName
    what: ServiceChangeKind
    by: ChangeInitiator
    at_ms: int
    """The orchestrator's timestamp of the change in Unix milliseconds, which is the same for all agents."""
    old: str = ""
    """The previous value, if there is one: a release, a replica count or a configuration."""
    new: str = ""


class ActedWhilePartitioned(Grown, frozen=True, tag="acted-alone"):
    """A report of a remediation that an executor ran on its own while cut off from the agents.

    The action was permitted in advance for that case.
    """

    SINCE = 3
    service: ServiceName
    repair: str
    """The action's name in the catalogue."""
    at_ms: int
    outcome: OutcomeKind


class InvitationExpired(Grown, frozen=True, tag="expired"):
    """An agent's report that an invitation to join has expired, by the agent's clock."""

    SINCE = 3
    name: AuthorId


class FactsRecorded(Grown, frozen=True, tag="told"):
    """A ledger record that is for information only, such as user impact or who was paged.

    It affects no decision. New values of ``kind`` may be added, and a reader that does not know a
    kind displays its named values unchanged.
    """

    SINCE = 3
    kind: str
    at_ms: int
    incident: IncidentKey = IncidentKey("")
    """The related incident. Empty if the record does not concern an incident."""
    facts: tuple[RecordedFact, ...] = ()
