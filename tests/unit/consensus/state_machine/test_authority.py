"""The state machine's authorisation table: which authors may submit each operation, and what is ignored."""

from collections.abc import Callable
from dataclasses import dataclass

import msgspec
import pytest

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.cluster.genesis import ACTUATOR, PROBE
from engine.consensus.cluster.join_tokens import NodeServices
from engine.consensus.cluster.policy import Rules
from engine.consensus.state_machine.authority import AUTHOR_KIND_OF, AuthorKind
from engine.core.codec import encode
from engine.core.types import (
    ActedWhilePartitioned,
    AgentId,
    AgentKeyReplaced,
    AssessmentExplained,
    AssessmentVerdict,
    AttemptApproved,
    AttributeReported,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    CatalogueUpgraded,
    CauseIdentified,
    CertificateSigned,
    ChangeDeclared,
    ChangeInitiator,
    ChangeJudged,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    ClientAuthorized,
    ClientScope,
    CommandExpired,
    CommandId,
    DeviceEnrolled,
    Digest,
    EnrolledRole,
    EntryTime,
    EntryTimes,
    EquivocationProven,
    EvidenceSaved,
    ExternalNoteAdded,
    FactsRecorded,
    FaultKind,
    Finding,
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
    IncidentKey,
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
    ManualResolution,
    MemberEnrolled,
    MemberMoved,
    MuteEnded,
    MuteOrigin,
    MuteOutlived,
    MuteStarted,
    MuteSuggested,
    NodeJoined,
    NoteAdded,
    ObjectRef,
    Operation,
    OperatorInvited,
    OperatorRole,
    OutcomeKind,
    PlanApproved,
    PlanAssessed,
    PlanOutdated,
    PlanProposed,
    PlanRejected,
    PlanRequested,
    Policy,
    PolicyChanged,
    ProbeSummary,
    RecoveryPrecededAction,
    RemovedWorkload,
    RevertRequested,
    RoleGranted,
    ServiceChangeKind,
    ServiceChangeObserved,
    ServiceDiscovered,
    ServiceName,
    SeverityAssessed,
    SeveritySet,
    SloProbeReported,
    SourceKind,
    StateDigestReported,
    StepCleared,
    StepExecuted,
    StepFailureExplained,
    StepStarted,
    StepTimedOut,
    SymptomSource,
    SymptomSourcesCited,
    SymptomSourcesCleared,
    UndoRequested,
    UndoStepExecuted,
    WorkloadsChanged,
)
from engine.observe.changes.model import change_id
from engine.observe.fleet.finding_refs import finding_digest
from engine.observe.fleet.manifest import Permit
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    OTHER_OPERATOR,
    PREDICTION,
    RESOLUTION,
    UNKNOWN_AUTHOR,
    ClusterHarness,
    plan_of,
    restart,
    roll_back,
)


def nothing(_: ClusterHarness) -> None:
    """Leave the cluster in its initial state."""


def is_open(harness: ClusterHarness) -> None:
    harness.open()


def is_closed(harness: ClusterHarness) -> None:
    harness.open()
    harness.submit_probe_result(green=True, held_ms=60_000)
    harness.recover()


def is_proposed(harness: ClusterHarness) -> None:
    harness.open()
    harness.propose(restart())


def is_decided(harness: ClusterHarness) -> None:
    harness.open()
    harness.decide(restart())


def is_certified(harness: ClusterHarness) -> None:
    is_decided(harness)
    harness.certify()


def is_acted(harness: ClusterHarness) -> None:
    harness.run_to_acted(roll_back())


def is_being_undone(harness: ClusterHarness) -> None:
    is_acted(harness)
    harness.worsen()


PAYMENTS = ServiceName("payments")
SMALLER = msgspec.structs.replace(MANIFEST, call=MANIFEST.call[:-1])
CAREFUL = msgspec.structs.replace(NEWEST, max_actions=1)


MUTED = "service:payments"


def is_muted(harness: ClusterHarness) -> None:
    harness.submit(OPERATOR, MuteStarted(CommandId("mute"), MUTED))


def in_maintenance(harness: ClusterHarness) -> None:
    harness.submit(OPERATOR, MaintenanceStarted(CommandId("pause"), (PAYMENTS,), 9))


NORTH, ANA = AuthorId("north"), AuthorId("ana")
SOURCES = (SymptomSource(SourceKind.PROBE, PAYMENTS),)
FIXED_LOCALLY = Permit(PAYMENTS, "restart-service", 1, 60_000, 9)
AT_NORTH = msgspec.structs.replace(
    MANIFEST,
    service=tuple(
        msgspec.structs.replace(it, node="north") if it.name == PAYMENTS else it
        for it in MANIFEST.service
    ),
    permit=(FIXED_LOCALLY,),
)


def is_cited(harness: ClusterHarness) -> None:
    harness.open()
    harness.submit_from_all(AGENTS, SymptomSourcesCited(CHECKOUT, SOURCES))


def is_apart(harness: ClusterHarness) -> None:
    """Move payments to another node with its own executor, and invite Ana."""
    harness.submit(
        OPERATOR,
        MemberEnrolled(
            harness.command(), NORTH, EnrolledRole.EXECUTOR, *harness.key_of(NORTH), "north"
        ),
    )
    harness.submit(OPERATOR, harness.edited(AT_NORTH))
    harness.submit(
        OPERATOR,
        OperatorInvited(harness.command(), ANA, *harness.key_of(ANA), OperatorRole.RESPOND, 9),
    )
    harness.begin_epoch()


FINDING = Finding("disk.space", PAYMENTS, ObjectRef("mount", "/data"), 2)


def has_finding(harness: ClusterHarness) -> None:
    harness.submit_from_all(AGENTS, FindingsRaised((FINDING,)))


CHANGE = ChangeObserved(
    PAYMENTS, ChangeKind.CONFIG, ObjectRef("file", "/etc/a"), Digest(b"old"), Digest(b"new"), 7
)


def has_change(harness: ClusterHarness) -> None:
    harness.submit_from_all(AGENTS, CHANGE)


def is_open_and_apart(harness: ClusterHarness) -> None:
    is_apart(harness)
    harness.open()


def evidence_saved(_: ClusterHarness, author: AuthorId) -> Operation:
    return EvidenceSaved(CHECKOUT, "north" if author == NORTH else "", Digest(bytes(32)), 9)


TOKEN = AuthorId("token")


def token_created(harness: ClusterHarness) -> JoinTokenCreated:
    held = harness.key_of(TOKEN)
    return JoinTokenCreated(harness.command(), TOKEN, *held, Policy.ASK, 9, encode(MANIFEST))


def has_token(harness: ClusterHarness) -> None:
    harness.submit(OPERATOR, token_created(harness))
    harness.begin_epoch()


def is_requested(harness: ClusterHarness) -> None:
    harness.open()
    harness.submit(OPERATOR, PlanRequested(harness.command(), CHECKOUT, restart()))


@dataclass(frozen=True)
class Row:
    """A row of the table: in a given state, an operation is accepted only from these authors."""

    state: Callable[[ClusterHarness], None]
    operation: Callable[[ClusterHarness, AuthorId], Operation]
    counts_from: tuple[AuthorId, ...]


def is_rolling(harness: ClusterHarness) -> None:
    is_apart(harness)
    harness.open()
    harness.decide(plan_of(*restart().actions, *restart("catalog").actions, service=PAYMENTS))
    harness.certify()


def certification(harness: ClusterHarness, author: AuthorId) -> Operation:
    return harness.certification(AgentId(author))


TABLE: dict[type[Operation], Row] = {
    IncidentOpened: Row(nothing, lambda c, a: IncidentOpened(CHECKOUT, (ANOMALY,)), AGENTS),
    # The two agents that opened the incident have already reported it.
    IncidentCorroborated: Row(
        is_open,
        lambda c, a: IncidentCorroborated(CHECKOUT, (ANOMALY,)),
        (DIAGNOSIS, RESOLUTION, COMMUNICATION),
    ),
    IncidentDiagnosed: Row(is_open, lambda c, a: IncidentDiagnosed(CHECKOUT, 1, ()), (DIAGNOSIS,)),
    ForecastWarning: Row(
        nothing,
        lambda c, a: ForecastWarning(IncidentKey("shop/payments#1"), ANOMALY.signal, 3, 2, 4),
        AGENTS,
    ),
    PlanProposed: Row(is_open, lambda c, a: PlanProposed(CHECKOUT, 1, restart()), (RESOLUTION,)),
    PlanAssessed: Row(
        is_proposed,
        lambda c, a: PlanAssessed(CHECKOUT, c.proposal.digest, AssessmentVerdict.ACCEPT, 900),
        AGENTS,
    ),
    PlanApproved: Row(
        is_proposed,
        lambda c, a: PlanApproved(
            c.command(),
            CHECKOUT,
            c.incident.version,
            plan_digest(restart()),
            restart().not_after_ms,
        ),
        (OPERATOR,),
    ),
    PlanRejected: Row(
        is_proposed,
        lambda c, a: PlanRejected(
            c.command(), CHECKOUT, c.incident.version, plan_digest(restart())
        ),
        (OPERATOR,),
    ),
    AutomationFrozen: Row(nothing, lambda c, a: AutomationFrozen(c.command()), (OPERATOR,)),
    AutomationUnfrozen: Row(nothing, lambda c, a: AutomationUnfrozen(c.command()), (OPERATOR,)),
    IncidentTakenOver: Row(
        is_open,
        lambda c, a: IncidentTakenOver(c.command(), CHECKOUT, c.incident.version),
        (OPERATOR,),
    ),
    NoteAdded: Row(is_open, lambda c, a: NoteAdded(c.command(), CHECKOUT, "looking"), (OPERATOR,)),
    UndoRequested: Row(
        is_acted,
        lambda c, a: UndoRequested(
            c.command(), CHECKOUT, c.incident.version, plan_digest(roll_back())
        ),
        (OPERATOR,),
    ),
    CertificateSigned: Row(is_decided, certification, AGENTS),
    SloProbeReported: Row(
        nothing, lambda c, a: SloProbeReported("checkout", 1, True, 10), (PROBE,)
    ),
    StepExecuted: Row(
        is_certified,
        lambda c, a: StepExecuted(c.certificate_name, 0, OutcomeKind.DONE),
        (ACTUATOR,),
    ),
    UndoStepExecuted: Row(
        is_being_undone,
        lambda c, a: UndoStepExecuted(c.certificate_name, 0, OutcomeKind.DONE),
        (ACTUATOR,),
    ),
    StepFailureExplained: Row(
        is_certified,
        lambda c, a: StepFailureExplained(c.certificate_name, 0, "the rollout is paused"),
        (ACTUATOR,),
    ),
    IncidentWorsened: Row(is_acted, lambda c, a: IncidentWorsened(CHECKOUT, 1), AGENTS),
    IncidentRecovered: Row(is_acted, lambda c, a: IncidentRecovered(CHECKOUT, 1), AGENTS),
    StepTimedOut: Row(
        is_open, lambda c, a: StepTimedOut(CHECKOUT, 1, IncidentStep.DIAGNOSE), AGENTS
    ),
    EquivocationProven: Row(
        nothing, lambda c, a: EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"), AGENTS
    ),
    AgentKeyReplaced: Row(nothing, lambda c, a: c.replaced(COMMUNICATION), (OPERATOR,)),
    PolicyChanged: Row(nothing, lambda c, a: c.configured(Rules()), (OPERATOR,)),
    ServiceDiscovered: Row(nothing, lambda c, a: ServiceDiscovered(ServiceName("mailer")), AGENTS),
    WorkloadsChanged: Row(
        nothing,
        lambda c, a: WorkloadsChanged(removed=(RemovedWorkload(ServiceName("mailer"), "0" * 32),)),
        (ACTUATOR,),
    ),
    CommandExpired: Row(
        in_maintenance, lambda c, a: CommandExpired(OPERATOR, CommandId("pause")), AGENTS
    ),
    StateDigestReported: Row(
        is_open, lambda c, a: StateDigestReported(1, Digest(bytes(32))), AGENTS
    ),
    IncidentAcknowledged: Row(
        is_open, lambda c, a: IncidentAcknowledged(c.command(), CHECKOUT, 9), (OPERATOR,)
    ),
    ExternalNoteAdded: Row(
        is_open,
        lambda c, a: ExternalNoteAdded(c.command(), CHECKOUT, "on it", "ada", "slack"),
        (OPERATOR,),
    ),
    IncidentClosedManually: Row(
        is_open,
        lambda c, a: IncidentClosedManually(
            c.command(), CHECKOUT, c.incident.version, ManualResolution.FIXED
        ),
        (OPERATOR,),
    ),
    MaintenanceStarted: Row(
        nothing, lambda c, a: MaintenanceStarted(c.command(), (PAYMENTS,), 9), (OPERATOR,)
    ),
    MaintenanceEnded: Row(
        in_maintenance, lambda c, a: MaintenanceEnded(c.command(), (PAYMENTS,)), (OPERATOR,)
    ),
    MuteStarted: Row(nothing, lambda c, a: MuteStarted(c.command(), MUTED), (OPERATOR,)),
    MuteEnded: Row(is_muted, lambda c, a: MuteEnded(c.command(), MUTED), (OPERATOR,)),
    MuteSuggested: Row(
        nothing, lambda c, a: MuteSuggested(MUTED, MuteOrigin.KNOWN_PROBLEM, 9), AGENTS
    ),
    MuteOutlived: Row(
        is_muted, lambda c, a: MuteOutlived(MUTED, c.state_machine.mutes[MUTED].entry), AGENTS
    ),
    FleetReplaced: Row(
        nothing, lambda c, a: FleetReplaced(c.command(), encode(SMALLER)), (OPERATOR,)
    ),
    RoleGranted: Row(nothing, lambda c, a: c.appointed(AuthorId("grace")), (OPERATOR,)),
    KeyRevoked: Row(nothing, lambda c, a: KeyRevoked(c.command(), OTHER_OPERATOR), (OPERATOR,)),
    CatalogueUpgraded: Row(
        nothing, lambda c, a: CatalogueUpgraded(c.command(), encode(CAREFUL)), (OPERATOR,)
    ),
    SymptomSourcesCited: Row(is_open, lambda c, a: SymptomSourcesCited(CHECKOUT, SOURCES), AGENTS),
    SymptomSourcesCleared: Row(
        is_cited, lambda c, a: SymptomSourcesCleared(CHECKOUT, SOURCES), AGENTS
    ),
    EntryTimes: Row(is_open, lambda c, a: EntryTimes((EntryTime(1, 7),)), AGENTS),
    ProbeSummary: Row(is_closed, lambda c, a: ProbeSummary(CHECKOUT, ()), AGENTS),
    FindingsRaised: Row(nothing, lambda c, a: FindingsRaised((FINDING,)), AGENTS),
    FindingsCleared: Row(
        has_finding, lambda c, a: FindingsCleared((finding_digest(FINDING),)), AGENTS
    ),
    CauseIdentified: Row(
        is_open, lambda c, a: CauseIdentified(CHECKOUT, PAYMENTS, FaultKind.CRASH), AGENTS
    ),
    ImpactMeasured: Row(is_closed, lambda c, a: ImpactMeasured(CHECKOUT, PAYMENTS, 9, 0), AGENTS),
    ChangeObserved: Row(is_apart, lambda c, a: CHANGE, (*AGENTS, NORTH)),
    ChangeDeclared: Row(
        nothing,
        lambda c, a: ChangeDeclared(c.command(), PAYMENTS, ChangeKind.FLAG, "beta", 7),
        (OPERATOR,),
    ),
    ChangeJudged: Row(
        has_change, lambda c, a: ChangeJudged(change_id(CHANGE), ChangeVerdict.HEALTHY), AGENTS
    ),
    RevertRequested: Row(
        has_change, lambda c, a: RevertRequested(c.command(), change_id(CHANGE)), (OPERATOR,)
    ),
    AttemptApproved: Row(
        is_proposed,
        lambda c, a: AttemptApproved(c.command(), CHECKOUT, 1, plan_digest(restart()), True),
        (OPERATOR,),
    ),
    StepCleared: Row(
        is_rolling, lambda c, a: StepCleared(CHECKOUT, c.certificate_name, 0, False, 9), AGENTS
    ),
    StepStarted: Row(is_certified, lambda c, a: StepStarted(c.certificate_name, 0), (ACTUATOR,)),
    EvidenceSaved: Row(is_open_and_apart, evidence_saved, (ACTUATOR, NORTH)),
    RecoveryPrecededAction: Row(is_open, lambda c, a: RecoveryPrecededAction(CHECKOUT, 1), AGENTS),
    PlanOutdated: Row(is_proposed, lambda c, a: PlanOutdated(CHECKOUT, c.proposal.digest), AGENTS),
    ServiceChangeObserved: Row(
        is_apart,
        lambda c, a: ServiceChangeObserved(
            PAYMENTS, ServiceChangeKind.RESTARTED, ChangeInitiator.PERSON, 7
        ),
        (*AGENTS, NORTH),
    ),
    InvitationExpired: Row(is_apart, lambda c, a: InvitationExpired(ANA), AGENTS),
    FactsRecorded: Row(
        is_apart,
        lambda c, a: FactsRecorded("called", 7),
        (*AGENTS, OPERATOR, ACTUATOR, PROBE, NORTH),
    ),
    ActedWhilePartitioned: Row(
        is_apart,
        lambda c, a: ActedWhilePartitioned(PAYMENTS, "restart-service", 7, OutcomeKind.DONE),
        (NORTH,),
    ),
    FleetEdited: Row(nothing, lambda c, a: c.edited(SMALLER), (OPERATOR,)),
    MemberEnrolled: Row(
        nothing,
        lambda c, a: MemberEnrolled(
            c.command(), NORTH, EnrolledRole.EXTERNAL_MONITOR, *c.key_of(NORTH)
        ),
        (OPERATOR,),
    ),
    MemberMoved: Row(
        nothing, lambda c, a: MemberMoved(c.command(), COMMUNICATION, "north"), (OPERATOR,)
    ),
    OperatorInvited: Row(
        nothing,
        lambda c, a: OperatorInvited(c.command(), ANA, *c.key_of(ANA), OperatorRole.ANSWER, 9),
        (OPERATOR,),
    ),
    JoinTokenCreated: Row(nothing, lambda c, a: token_created(c), (OPERATOR,)),
    NodeJoined: Row(
        has_token,
        lambda c, a: NodeJoined(TOKEN, NORTH, *c.key_of(NORTH), encode(NodeServices())),
        (TOKEN,),
    ),
    InvitationAccepted: Row(
        is_apart, lambda c, a: InvitationAccepted(ANA, *c.key_of(ANA, "ana herself")), (ANA,)
    ),
    IncidentDeclared: Row(
        nothing, lambda c, a: IncidentDeclared(c.command(), "checkout", 2, "Slow"), (OPERATOR,)
    ),
    SeverityAssessed: Row(is_open, lambda c, a: SeverityAssessed(CHECKOUT, 2), AGENTS),
    AttributeReported: Row(
        is_open, lambda c, a: AttributeReported(CHECKOUT, "colour", ("red",)), AGENTS
    ),
    SeveritySet: Row(is_open, lambda c, a: SeveritySet(c.command(), CHECKOUT, 2), (OPERATOR,)),
    PlanRequested: Row(
        is_open, lambda c, a: PlanRequested(c.command(), CHECKOUT, restart()), (OPERATOR,)
    ),
    AssessmentExplained: Row(
        is_requested, lambda c, a: AssessmentExplained(CHECKOUT, c.proposal.digest, "safe"), AGENTS
    ),
    DeviceEnrolled: Row(
        nothing, lambda c, a: DeviceEnrolled(c.command(), NORTH, *c.key_of(NORTH)), (OPERATOR,)
    ),
    ClientAuthorized: Row(
        nothing,
        lambda c, a: ClientAuthorized(c.command(), NORTH, *c.key_of(NORTH), (ClientScope.PROPOSE,)),
        (OPERATOR,),
    ),
}
EVERYONE = (*AGENTS, OPERATOR, ACTUATOR, PROBE, NORTH, ANA, TOKEN, UNKNOWN_AUTHOR)


def court_with_everything() -> ClusterHarness:
    return ClusterHarness(probe=True, evidence_checker=lambda *_: True)


@pytest.mark.parametrize("author", EVERYONE)
@pytest.mark.parametrize("kind", TABLE, ids=lambda kind: kind.__name__)
def test_an_operation_is_accepted_only_from_its_allowed_authors(
    kind: type[Operation], author: AuthorId
) -> None:
    harness, row = court_with_everything(), TABLE[kind]
    row.state(harness)
    operation = row.operation(harness, author)

    events = harness.submit(author, operation)

    tag = str(operation.__struct_config__.tag)
    assert events[0].kind == (tag if author in row.counts_from else "ignored")
    assert events[0].operation == operation


@pytest.mark.parametrize("kind", TABLE, ids=lambda kind: kind.__name__)
def test_operation_without_authority_leaves_no_trace(kind: type[Operation]) -> None:
    harness, row = court_with_everything(), TABLE[kind]
    row.state(harness)

    reason = harness.ignored(UNKNOWN_AUTHOR, row.operation(harness, UNKNOWN_AUTHOR))

    assert reason == "the signer is not authorized for this operation"


AGENT_OPERATIONS = [kind for kind, office in AUTHOR_KIND_OF.items() if office is AuthorKind.AGENT]


@pytest.mark.parametrize("kind", AGENT_OPERATIONS, ids=lambda kind: kind.__name__)
def test_a_quarantined_agent_is_ignored(kind: type[Operation]) -> None:
    harness, row = court_with_everything(), TABLE[kind]
    row.state(harness)
    culprit = AgentId([it for it in row.counts_from if it in AGENTS][-1])
    harness.submit(DETECTION, EquivocationProven(culprit, "double commit", b"1", b"2"))

    reason = harness.ignored(culprit, row.operation(harness, culprit))

    assert reason == "the signer is quarantined"


@pytest.mark.parametrize(
    "kind",
    [
        it
        for it in TABLE
        if it not in (FactsRecorded, EntryTimes, ProbeSummary, ImpactMeasured, EvidenceSaved)
    ],
    ids=lambda kind: kind.__name__,
)
def test_second_identical_operation_is_ignored(kind: type[Operation]) -> None:
    harness, row = court_with_everything(), TABLE[kind]
    row.state(harness)
    author = row.counts_from[0]
    operation = row.operation(harness, author)
    harness.submit(author, operation)

    assert harness.ignored(author, operation)


def test_table_has_every_operation() -> None:
    assert TABLE.keys() == AUTHOR_KIND_OF.keys()


def test_submission_of_another_cluster_is_ignored() -> None:
    harness, other = ClusterHarness(), ClusterHarness(name="other")
    submission, signed = other.sign(DETECTION, IncidentOpened(CHECKOUT, (ANOMALY,)))

    (event,) = harness.state_machine.apply(1, submission, signed)

    assert (
        event.note == "the operation was signed for the configuration of another cluster or epoch"
    )
    assert not harness.state_machine.incidents


def test_prediction_may_open_an_incident_as_a_backup_for_detection() -> None:
    harness = ClusterHarness()

    harness.submit(PREDICTION, IncidentOpened(CHECKOUT, (ANOMALY,)))

    assert harness.incident.witnesses.keys() == {PREDICTION}
