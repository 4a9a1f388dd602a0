"""Authorization rules: which kind of author may sign which operation. No I/O.

``engine.consensus.state_machine.machine`` decides when an authorized operation takes effect and when it is a duplicate.
"""

from enum import Enum, auto

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import ACTUATOR, PROBE, Genesis
from engine.core.types import (
    ActedWhilePartitioned,
    AgentKeyReplaced,
    AgentRole,
    AssessmentExplained,
    AttemptApproved,
    AttributeReported,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    CatalogueUpgraded,
    CauseIdentified,
    CertificateSigned,
    ChangeDeclared,
    ChangeJudged,
    ChangeObserved,
    ClientAuthorized,
    ClientScope,
    CommandExpired,
    DeviceEnrolled,
    EnrolledRole,
    EntryTimes,
    EquivocationProven,
    EvidenceSaved,
    ExternalNoteAdded,
    FactsRecorded,
    FindingsCleared,
    FindingsRaised,
    FleetEdited,
    FleetReplaced,
    ForecastWarning,
    ImpactMeasured,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentCorroborated,
    IncidentDeclared,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    IncidentTakenOver,
    IncidentWorsened,
    InvitationAccepted,
    InvitationExpired,
    JoinTokenCreated,
    KeyRevoked,
    MaintenanceEnded,
    MaintenanceStarted,
    MemberEnrolled,
    MemberMoved,
    MuteEnded,
    MuteOutlived,
    MuteStarted,
    MuteSuggested,
    NodeJoined,
    NoteAdded,
    Operation,
    OperatorInvited,
    OperatorRole,
    PlanApproved,
    PlanAssessed,
    PlanOutdated,
    PlanProposed,
    PlanRejected,
    PlanRequested,
    PolicyChanged,
    ProbeSummary,
    RecoveryPrecededAction,
    RevertRequested,
    RoleGranted,
    ServiceChangeObserved,
    ServiceDiscovered,
    SeverityAssessed,
    SeveritySet,
    SloProbeReported,
    StateDigestReported,
    StepCleared,
    StepExecuted,
    StepFailureExplained,
    StepStarted,
    StepTimedOut,
    SymptomSourcesCited,
    SymptomSourcesCleared,
    UndoRequested,
    UndoStepExecuted,
    WorkloadsChanged,
)


class AuthorKind(Enum):
    """The kinds of author that can sign submissions."""

    AGENT = auto()
    OPERATOR = auto()
    ACTUATOR = auto()
    PROBE = auto()
    SPEAKER = auto()
    """A notifier, which sends notifications and relays the users' responses."""
    EXECUTOR = auto()
    """A node's executor, which runs certified actions on that node."""
    EXTERNAL_MONITOR = auto()
    """An external monitor, which probes the service as users see it."""
    GUEST = auto()
    """An invitee, whose one-time key can only register the invitee's own key."""
    JOIN_TOKEN = auto()
    """A reusable key that can only add new nodes."""
    DEVICE = auto()
    """An operator's phone or browser, whose commands count as that operator's."""
    CLIENT = auto()
    """A program that may request plans or declare changes, depending on its scopes."""


AUTHOR_KIND_OF: dict[type[Operation], AuthorKind] = {
    IncidentOpened: AuthorKind.AGENT,
    IncidentCorroborated: AuthorKind.AGENT,
    IncidentDiagnosed: AuthorKind.AGENT,
    ForecastWarning: AuthorKind.AGENT,
    PlanProposed: AuthorKind.AGENT,
    PlanAssessed: AuthorKind.AGENT,
    CertificateSigned: AuthorKind.AGENT,
    IncidentWorsened: AuthorKind.AGENT,
    IncidentRecovered: AuthorKind.AGENT,
    StepTimedOut: AuthorKind.AGENT,
    EquivocationProven: AuthorKind.AGENT,
    PlanApproved: AuthorKind.OPERATOR,
    PlanRejected: AuthorKind.OPERATOR,
    AutomationFrozen: AuthorKind.OPERATOR,
    AutomationUnfrozen: AuthorKind.OPERATOR,
    IncidentTakenOver: AuthorKind.OPERATOR,
    NoteAdded: AuthorKind.OPERATOR,
    UndoRequested: AuthorKind.OPERATOR,
    AgentKeyReplaced: AuthorKind.OPERATOR,
    PolicyChanged: AuthorKind.OPERATOR,
    SloProbeReported: AuthorKind.PROBE,
    StepExecuted: AuthorKind.ACTUATOR,
    UndoStepExecuted: AuthorKind.ACTUATOR,
    StepFailureExplained: AuthorKind.ACTUATOR,
    ServiceDiscovered: AuthorKind.AGENT,
    CommandExpired: AuthorKind.AGENT,
    StateDigestReported: AuthorKind.AGENT,
    IncidentAcknowledged: AuthorKind.OPERATOR,
    ExternalNoteAdded: AuthorKind.OPERATOR,
    IncidentClosedManually: AuthorKind.OPERATOR,
    MaintenanceStarted: AuthorKind.OPERATOR,
    MaintenanceEnded: AuthorKind.OPERATOR,
    FleetReplaced: AuthorKind.OPERATOR,
    RoleGranted: AuthorKind.OPERATOR,
    KeyRevoked: AuthorKind.OPERATOR,
    CatalogueUpgraded: AuthorKind.OPERATOR,
    SymptomSourcesCited: AuthorKind.AGENT,
    SymptomSourcesCleared: AuthorKind.AGENT,
    RecoveryPrecededAction: AuthorKind.AGENT,
    PlanOutdated: AuthorKind.AGENT,
    ServiceChangeObserved: AuthorKind.AGENT,
    InvitationExpired: AuthorKind.AGENT,
    FactsRecorded: AuthorKind.AGENT,
    EntryTimes: AuthorKind.AGENT,
    ProbeSummary: AuthorKind.AGENT,
    CauseIdentified: AuthorKind.AGENT,
    EvidenceSaved: AuthorKind.ACTUATOR,
    FindingsCleared: AuthorKind.AGENT,
    FindingsRaised: AuthorKind.AGENT,
    ImpactMeasured: AuthorKind.AGENT,
    ChangeObserved: AuthorKind.AGENT,
    ChangeJudged: AuthorKind.AGENT,
    ChangeDeclared: AuthorKind.OPERATOR,
    RevertRequested: AuthorKind.OPERATOR,
    AttemptApproved: AuthorKind.OPERATOR,
    StepStarted: AuthorKind.ACTUATOR,
    StepCleared: AuthorKind.AGENT,
    ActedWhilePartitioned: AuthorKind.EXECUTOR,
    FleetEdited: AuthorKind.OPERATOR,
    MemberEnrolled: AuthorKind.OPERATOR,
    MemberMoved: AuthorKind.OPERATOR,
    OperatorInvited: AuthorKind.OPERATOR,
    JoinTokenCreated: AuthorKind.OPERATOR,
    NodeJoined: AuthorKind.JOIN_TOKEN,
    InvitationAccepted: AuthorKind.GUEST,
    IncidentDeclared: AuthorKind.OPERATOR,
    SeverityAssessed: AuthorKind.AGENT,
    SeveritySet: AuthorKind.OPERATOR,
    PlanRequested: AuthorKind.OPERATOR,
    AssessmentExplained: AuthorKind.AGENT,
    DeviceEnrolled: AuthorKind.OPERATOR,
    ClientAuthorized: AuthorKind.OPERATOR,
    WorkloadsChanged: AuthorKind.ACTUATOR,
    AttributeReported: AuthorKind.AGENT,
    MuteStarted: AuthorKind.OPERATOR,
    MuteEnded: AuthorKind.OPERATOR,
    MuteSuggested: AuthorKind.AGENT,
    MuteOutlived: AuthorKind.AGENT,
}
RELAYED_OPERATIONS: frozenset[type[Operation]] = frozenset(
    {IncidentAcknowledged, ExternalNoteAdded}
)
"""The operator operations that a notifier may also sign on behalf of a named user."""
EXTRA_OPERATIONS: dict[AuthorKind, frozenset[type[Operation]]] = {
    AuthorKind.SPEAKER: RELAYED_OPERATIONS | {FactsRecorded},
    AuthorKind.EXECUTOR: frozenset(
        {
            StepExecuted,
            UndoStepExecuted,
            StepFailureExplained,
            ServiceChangeObserved,
            FactsRecorded,
            EvidenceSaved,
            ChangeObserved,
            StepStarted,
        }
    ),
    AuthorKind.EXTERNAL_MONITOR: frozenset({SloProbeReported, FactsRecorded}),
    AuthorKind.OPERATOR: frozenset({FactsRecorded}),
    AuthorKind.ACTUATOR: frozenset({FactsRecorded}),
    AuthorKind.PROBE: frozenset({FactsRecorded}),
    AuthorKind.DEVICE: frozenset(
        {AttemptApproved, IncidentAcknowledged, AutomationFrozen, MuteStarted, MuteEnded}
    ),
}
"""The operations that each kind of author may sign in addition to its own."""

SCOPE_OF: dict[type[Operation], ClientScope] = {
    PlanRequested: ClientScope.PROPOSE,
    ChangeDeclared: ClientScope.DECLARE_CHANGES,
}
"""The operations that an API client may sign, each with the scope that the client needs."""

_AUTHOR_KIND_BY_POST = {
    EnrolledRole.EXECUTOR: AuthorKind.EXECUTOR,
    EnrolledRole.EXTERNAL_MONITOR: AuthorKind.EXTERNAL_MONITOR,
}
_OBSERVER_OPERATIONS = (
    IncidentAcknowledged,
    ExternalNoteAdded,
    NoteAdded,
    DeviceEnrolled,
)
_RESPONDER_OPERATIONS = (
    MuteStarted,
    MuteEnded,
    IncidentClosedManually,
    PlanApproved,
    PlanRejected,
    UndoRequested,
    IncidentTakenOver,
    AutomationFrozen,
    AutomationUnfrozen,
    MaintenanceStarted,
    MaintenanceEnded,
    ChangeDeclared,
    RevertRequested,
    AttemptApproved,
    IncidentDeclared,
    SeveritySet,
    PlanRequested,
)

AGENT_ROLE_OF: dict[type[Operation], tuple[AgentRole, IncidentStep | None]] = {
    IncidentOpened: (AgentRole.DETECTION, None),
    IncidentDiagnosed: (AgentRole.DIAGNOSIS, IncidentStep.DIAGNOSE),
    ForecastWarning: (AgentRole.PREDICTION, None),
    PlanProposed: (AgentRole.RESOLUTION, IncidentStep.PROPOSE),
}
"""For operations that belong to an agent role: that role, and the step after which any agent may act.

``IncidentOpened`` and ``ForecastWarning`` have no preceding step that could time out, so any agent may submit them
at once. A single report is harmless, because an incident needs f+1 agents.
"""


def author_kind_of(author: AuthorId, genesis: Genesis) -> AuthorKind | None:
    """Return the kind of ``author``, or None if the author is unknown."""
    if author == ACTUATOR:
        return AuthorKind.ACTUATOR
    if author == PROBE:
        return AuthorKind.PROBE if genesis.probe else None
    amendments = amendments_of(genesis)
    if author in amendments.speakers:
        return AuthorKind.SPEAKER
    if author in amendments.posts:
        return _AUTHOR_KIND_BY_POST[amendments.posts[author].post]
    if author in amendments.invitations:
        return AuthorKind.GUEST
    if author in amendments.join_tokens:
        return AuthorKind.JOIN_TOKEN
    if author in amendments.devices:
        return AuthorKind.DEVICE
    if author in amendments.clients:
        return AuthorKind.CLIENT
    if author in genesis.operators:
        return AuthorKind.OPERATOR
    if any(member.id == author for member in genesis.agents):
        return AuthorKind.AGENT
    return None


def role_of(author: AuthorId, genesis: Genesis) -> AgentRole | None:
    """Return the role of an agent, or None if ``author`` is not an agent."""
    return next((member.role for member in genesis.agents if member.id == author), None)


def may_sign(operation: Operation, author: AuthorId, genesis: Genesis) -> bool:
    """Check whether ``author`` is authorized to sign ``operation``."""
    office = author_kind_of(author, genesis)
    if office is None:
        return False
    if office is AuthorKind.CLIENT:
        return SCOPE_OF.get(type(operation)) in amendments_of(genesis).clients[author].scopes
    return office is AUTHOR_KIND_OF[type(operation)] or type(operation) in EXTRA_OPERATIONS.get(
        office, ()
    )


def required_operator_role(
    operation: Operation, ledger_format: int = NEWEST.format_version
) -> OperatorRole | None:
    """Return the operator role that ``operation`` requires, or None if it is not an operator command."""
    if AUTHOR_KIND_OF[type(operation)] is not AuthorKind.OPERATOR:
        return None
    if isinstance(operation, IncidentClosedManually) and ledger_format < 5:
        return OperatorRole.ANSWER
    if isinstance(operation, _OBSERVER_OPERATIONS):
        return OperatorRole.ANSWER
    return (
        OperatorRole.RESPOND
        if isinstance(operation, _RESPONDER_OPERATIONS)
        else OperatorRole.GOVERN
    )


def step_before_takeover(
    operation: Operation, author: AuthorId, genesis: Genesis
) -> IncidentStep | None:
    """Return the incident step that must time out before ``author`` may submit ``operation``.

    An agent may do the work of another role, such as diagnosing, only after that role has timed
    out. Return None if ``author`` need not wait.
    """
    requirement = AGENT_ROLE_OF.get(type(operation))
    if requirement is None or role_of(author, genesis) is requirement[0]:
        return None
    return requirement[1]
