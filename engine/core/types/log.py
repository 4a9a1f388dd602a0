"""The contents of the consensus log: operations, signed submissions, entries and certificates."""

from typing import Annotated

import msgspec

from engine.core.types.attributes import AttributeReported
from engine.core.types.changes import ChangeDeclared, ChangeJudged, ChangeObserved, RevertRequested
from engine.core.types.check_findings import (
    CauseIdentified,
    EvidenceSaved,
    FindingsCleared,
    FindingsRaised,
    ImpactMeasured,
)
from engine.core.types.delegated_keys import ClientAuthorized, DeviceEnrolled
from engine.core.types.findings import (
    ActedWhilePartitioned,
    CertificateSigned,
    CommandExpired,
    EquivocationProven,
    FactsRecorded,
    ForecastWarning,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentRecovered,
    IncidentWorsened,
    InvitationExpired,
    PlanAssessed,
    PlanOutdated,
    PlanProposed,
    RecoveryPrecededAction,
    ServiceChangeObserved,
    ServiceDiscovered,
    SloProbeReported,
    StateDigestReported,
    StepCleared,
    StepExecuted,
    StepFailureExplained,
    StepStarted,
    StepTimedOut,
    SymptomSourcesCited,
    SymptomSourcesCleared,
    UndoStepExecuted,
)
from engine.core.types.incident_requests import (
    AssessmentExplained,
    IncidentDeclared,
    PlanRequested,
    SeverityAssessed,
    SeveritySet,
)
from engine.core.types.mutes import MuteEnded, MuteOutlived, MuteStarted, MuteSuggested
from engine.core.types.names import AgentId, AuthorId, Digest, IncidentKey
from engine.core.types.node_joins import JoinTokenCreated, NodeJoined
from engine.core.types.observations import EntryTimes, ProbeSummary
from engine.core.types.operator_commands import (
    AgentKeyReplaced,
    AttemptApproved,
    AutomationFrozen,
    AutomationUnfrozen,
    CatalogueUpgraded,
    ExternalNoteAdded,
    FleetEdited,
    FleetReplaced,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentTakenOver,
    InvitationAccepted,
    KeyRevoked,
    MaintenanceEnded,
    MaintenanceStarted,
    MemberEnrolled,
    MemberMoved,
    NoteAdded,
    OperatorInvited,
    PlanApproved,
    PlanRejected,
    PolicyChanged,
    RoleGranted,
    UndoRequested,
)
from engine.core.types.repairs import RemediationPlan
from engine.core.types.workloads import WorkloadsChanged

Operation = (
    IncidentOpened
    | IncidentCorroborated
    | IncidentDiagnosed
    | ForecastWarning
    | PlanProposed
    | PlanAssessed
    | PlanApproved
    | PlanRejected
    | AutomationFrozen
    | AutomationUnfrozen
    | IncidentTakenOver
    | NoteAdded
    | UndoRequested
    | CertificateSigned
    | SloProbeReported
    | StepExecuted
    | UndoStepExecuted
    | IncidentWorsened
    | IncidentRecovered
    | StepTimedOut
    | EquivocationProven
    | AgentKeyReplaced
    | PolicyChanged
    | ServiceDiscovered
    | CommandExpired
    | StateDigestReported
    | StepFailureExplained
    | IncidentAcknowledged
    | ExternalNoteAdded
    | IncidentClosedManually
    | MaintenanceStarted
    | MaintenanceEnded
    | FleetReplaced
    | RoleGranted
    | KeyRevoked
    | CatalogueUpgraded
    | SymptomSourcesCited
    | SymptomSourcesCleared
    | RecoveryPrecededAction
    | PlanOutdated
    | ServiceChangeObserved
    | ActedWhilePartitioned
    | InvitationExpired
    | FactsRecorded
    | EntryTimes
    | ProbeSummary
    | FleetEdited
    | MemberEnrolled
    | MemberMoved
    | OperatorInvited
    | JoinTokenCreated
    | NodeJoined
    | InvitationAccepted
    | CauseIdentified
    | EvidenceSaved
    | FindingsCleared
    | FindingsRaised
    | ImpactMeasured
    | ChangeObserved
    | ChangeDeclared
    | ChangeJudged
    | RevertRequested
    | AttemptApproved
    | StepStarted
    | StepCleared
    | IncidentDeclared
    | SeverityAssessed
    | SeveritySet
    | PlanRequested
    | AssessmentExplained
    | DeviceEnrolled
    | ClientAuthorized
    | WorkloadsChanged
    | AttributeReported
    | MuteStarted
    | MuteEnded
    | MuteSuggested
    | MuteOutlived
)


class Submission(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """A list of operations that an agent or another member signs and submits for the ledger."""

    cluster: Digest
    epoch: int
    author: AuthorId
    counter: int
    """Strictly increasing per author, so the pair (author, counter) uniquely identifies the submission."""
    operations: tuple[Operation, ...]


class Signed(msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """An encoded payload and an Ed25519 signature over it. The payload identifies the signer."""

    payload: bytes
    signature: Annotated[bytes, msgspec.Meta(min_length=64, max_length=64)]


class CertificateBody(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The data that a quorum of agents signs to authorize the actuator to execute a plan."""

    cluster: Digest
    epoch: int
    sequence_number: int
    """Sequence number of the batch in which the state machine reached the decision."""
    incident: IncidentKey
    attempt: int
    plan: Digest
    undo: Digest
    policy: Digest
    approval: Digest
    """Digest of the operator's approval, or 32 zero bytes if the policy requires no approval."""
    not_after_ms: int


class Certificate(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A decided plan, with the quorum of signatures that proves the decision."""

    body: CertificateBody
    plan: RemediationPlan
    signatures: dict[AgentId, bytes]


class LedgerEntry(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """One entry of the ledger: a batch of submissions and the proof that consensus ordered it."""

    sequence_number: int
    view: int
    batch: tuple[bytes, ...]
    """Encoded ``Signed`` submissions, in order; empty for a null batch."""
    commits: tuple[bytes, ...]
    """A quorum of encoded signed COMMIT messages for this view, sequence number and digest."""
