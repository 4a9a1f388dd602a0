"""One-line descriptions of the ledger operations that were added after ledger format 1.

Examples are the operations for operators, nodes and maintenance windows.
"""

from datetime import UTC, datetime
from typing import assert_never

from engine.consensus.cluster.catalogues import decode_catalogue
from engine.consensus.cluster.fleet_edits import decode_edits
from engine.consensus.cluster.watched_workloads import describe_report
from engine.core.codec import Malformed
from engine.core.types import (
    ActedWhilePartitioned,
    AssessmentExplained,
    AttributeReported,
    CatalogueUpgraded,
    CauseIdentified,
    ChangeDeclared,
    ChangeJudged,
    ChangeObserved,
    ClientAuthorized,
    CommandExpired,
    DeviceEnrolled,
    Digest,
    EnrolledRole,
    EntryTimes,
    EvidenceSaved,
    ExternalNoteAdded,
    FactsRecorded,
    FaultKind,
    FindingsCleared,
    FindingsRaised,
    FleetEdited,
    FleetReplaced,
    ImpactMeasured,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentDeclared,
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
    OperatorInvited,
    OperatorRole,
    PlanOutdated,
    ProbeSummary,
    RecoveryPrecededAction,
    RevertRequested,
    RoleGranted,
    ServiceChangeObserved,
    ServiceDiscovered,
    SeverityAssessed,
    SeveritySet,
    SourceKind,
    StateDigestReported,
    StepCleared,
    StepFailureExplained,
    StepStarted,
    SymptomSource,
    SymptomSourcesCited,
    SymptomSourcesCleared,
    WorkloadsChanged,
)
from engine.observe.changes.model import SHORT_ID_CHARS, change_id
from engine.observe.fleet.manifest import decode_fleet
from engine.outputs.summary.phrases import resolution_name
from engine.stream.mutes import MAINTENANCE_REASON, is_maintenance, kind_and_name

MAX_NAMED = 8
_ROLE_NAMES = {
    OperatorRole.ANSWER: "observer",
    OperatorRole.RESPOND: "responder",
    OperatorRole.GOVERN: "admin",
}
_POST_NAMES = {EnrolledRole.EXECUTOR: "executor", EnrolledRole.EXTERNAL_MONITOR: "monitor"}

LaterOperation = (
    IncidentAcknowledged
    | RoleGranted
    | FleetReplaced
    | KeyRevoked
    | IncidentClosedManually
    | StepFailureExplained
    | CommandExpired
    | MaintenanceStarted
    | ExternalNoteAdded
    | MaintenanceEnded
    | ServiceDiscovered
    | WorkloadsChanged
    | StateDigestReported
    | CatalogueUpgraded
)
NewestOperation = (
    InvitationAccepted
    | ActedWhilePartitioned
    | ServiceChangeObserved
    | SymptomSourcesCited
    | SymptomSourcesCleared
    | RecoveryPrecededAction
    | FleetEdited
    | MemberEnrolled
    | EntryTimes
    | InvitationExpired
    | OperatorInvited
    | JoinTokenCreated
    | MemberMoved
    | NodeJoined
    | PlanOutdated
    | ProbeSummary
    | FactsRecorded
    | CauseIdentified
    | EvidenceSaved
    | FindingsCleared
    | FindingsRaised
    | ImpactMeasured
    | ChangeObserved
    | ChangeDeclared
    | ChangeJudged
    | RevertRequested
    | StepStarted
    | StepCleared
    | IncidentDeclared
    | SeverityAssessed
    | SeveritySet
    | AssessmentExplained
    | DeviceEnrolled
    | ClientAuthorized
    | AttributeReported
    | MuteStarted
    | MuteEnded
    | MuteSuggested
    | MuteOutlived
)


def describe_later(operation: LaterOperation | NewestOperation) -> str:  # noqa: C901 -- one line an operation
    """Describe a ledger operation in one line, without its author or its type name.

    This handles the operation types that were added after ledger format 1.
    """
    match operation:
        case IncidentAcknowledged():
            return (
                f"{_person_prefix(operation)}acknowledged until "
                f"{format_utc_time(operation.until_ms)} UTC"
            )
        case ExternalNoteAdded():
            return f"{_person_prefix(operation)}{operation.text}"
        case IncidentClosedManually():
            return (
                f"{resolution_name(operation.how)}{f': {operation.text}' if operation.text else ''}"
            )
        case MaintenanceStarted():
            why = f": {operation.why}" if operation.why else ""
            until = format_utc_time(operation.until_ms)
            return f"maintenance window for {', '.join(operation.services)} until {until} UTC{why}"
        case MaintenanceEnded():
            return f"maintenance window for {', '.join(operation.services)} ended"
        case CommandExpired():
            return f"the maintenance window started by {operation.operator} has expired"
        case StepFailureExplained():
            return f"step {operation.step + 1}: {operation.why}"
        case ServiceDiscovered():
            return f"discovered the new service {operation.service} in the orchestrator"
        case WorkloadsChanged():
            return describe_report(operation.added, operation.removed)
        case StateDigestReported():
            return (
                f"the state digest after entry {operation.number} is {operation.state.hex()[:12]}"
            )
        case FleetReplaced():
            return f"{_fleet_in_words(operation)}, from the next epoch on"
        case RoleGranted():
            role_text = (
                f"has the role {_ROLE_NAMES[operation.role]}"
                if operation.role
                else "may record acknowledgements and notes"
            )
            return f"{operation.name} {role_text}, from the next epoch on"
        case KeyRevoked():
            return f"the key of {operation.name} is revoked, from the next epoch on"
        case CatalogueUpgraded():
            return f"{_format_in_words(operation)}, from the next epoch on"
        case _:
            return _describe_newest(operation)


def _describe_newest(operation: NewestOperation) -> str:  # noqa: C901 -- one line an operation
    match operation:
        case SymptomSourcesCited():
            return f"signals that show the failure: {_sources_in_words(operation.sources)}"
        case SymptomSourcesCleared():
            return f"healthy again: {_sources_in_words(operation.sources)}"
        case EntryTimes():
            return f"records the times of {len(operation.times)} entries"
        case ProbeSummary():
            return f"records the results of {sum(it.count for it in operation.runs)} probes"
        case FindingsRaised():
            checks = sorted({it.check for it in operation.findings})
            return f"reports findings of {', '.join(checks[:MAX_NAMED])}"
        case FindingsCleared():
            why = ", because the checks cannot run" if operation.unverified else ""
            return f"withdraws {len(operation.findings)} of its findings{why}"
        case CauseIdentified():
            return f"has direct evidence of the cause: {operation.service or 'host'}, {fault_in_words(operation.fault)}"
        case ImpactMeasured():
            return (
                f"the access log of {operation.service} shows a failure for {operation.failed} of "
                f"{operation.requests} requests"
            )
        case EvidenceSaved():
            return f"saved {operation.size_bytes} bytes of evidence ({operation.digest.hex()[:12]})"
        case ChangeObserved() | ChangeDeclared():
            name = f": {operation.name}" if isinstance(operation, ChangeDeclared) else ""
            return (
                f"change {_short_id_of(operation)} of {operation.service} "
                f"({operation.kind}) at {format_utc_time(operation.at_ms)} UTC{name}"
            )
        case ChangeJudged():
            reason = f" ({operation.reason})" if operation.reason else ""
            return f"judges change {short_change_id(operation.change)} {operation.verdict}{reason}"
        case RevertRequested():
            return f"requests a revert of change {short_change_id(operation.change)}"
        case StepCleared():
            return (
                f"step {operation.step + 1} of the {'undo' if operation.undo else 'plan'} may begin"
            )
        case StepStarted():
            step = f"{'the undo of ' if operation.undo else ''}step {operation.step + 1}"
            return f"{step} has started and is still running"
        case RecoveryPrecededAction():
            return f"the recovery began before the fix was applied (attempt {operation.attempt})"
        case PlanOutdated():
            return (
                "the plan is out of date: its target no longer exists, or too little time "
                "was left to vote on it"
            )
        case ServiceChangeObserved():
            values = f": {operation.old or '?'} → {operation.new}" if operation.new else ""
            by = f" by {operation.by}" if operation.by != "unknown" else ""
            return f"{operation.service} {operation.what}{by} at {format_utc_time(operation.at_ms)} UTC{values}"
        case ActedWhilePartitioned():
            return (
                f"{operation.repair} {operation.service} while disconnected, at "
                f"{format_utc_time(operation.at_ms)} UTC: {operation.outcome}"
            )
        case FactsRecorded():
            facts = ", ".join(
                " ".join(filter(None, (it.name, it.text, str(it.number or ""))))
                for it in operation.facts
            )
            return f"{operation.kind}{f': {facts}' if facts else ''}"
        case InvitationExpired():
            return f"the invitation or join token {operation.name} has expired"
        case FleetEdited():
            return f"{_edits_in_words(operation)}, from the next epoch on"
        case MemberEnrolled():
            at = f" on {operation.node}" if operation.node else ""
            return (
                f"{operation.name} is enrolled as "
                f"{_POST_NAMES.get(operation.post, operation.post)}{at}, from the next epoch "
                "on"
            )
        case MemberMoved():
            return (
                f"{operation.name} runs on {operation.node or 'the engine host'}, from the "
                "next epoch on"
            )
        case OperatorInvited():
            until = format_utc_time(operation.until_ms)
            return f"{operation.name} is invited as {_ROLE_NAMES[operation.role]} until {until} UTC"
        case JoinTokenCreated():
            until = format_utc_time(operation.until_ms)
            return f"join token {operation.name} adds nodes until {until} UTC, in mode {operation.mode}"
        case NodeJoined():
            return (
                f"node {operation.name} joins with token {operation.token}, from the next epoch on"
            )
        case InvitationAccepted():
            return (
                f"{operation.name} accepted the invitation; the new key is valid from the "
                "next epoch on"
            )
        case IncidentDeclared():
            return f"declares a SEV{operation.severity} incident for {operation.subject}: {operation.title}"
        case SeverityAssessed():
            return f"rates the impact as SEV{operation.severity}"
        case AttributeReported():
            value = " ".join(operation.value) or "withdrawn"
            return f"{operation.name} of {operation.subject}: {value}"
        case MuteStarted():
            end = (
                f"{format_utc_time(operation.until_ms)} UTC"
                if operation.until_ms
                else "it recovers"
            )
            if is_maintenance(operation):
                why = operation.reason.removeprefix(MAINTENANCE_REASON)
                return f"starts a maintenance window of {kind_and_name(operation.target)[1]} until {end}{why}"
            return f"mutes {operation.target} until {end}: {operation.reason}".removesuffix(": ")
        case MuteEnded():
            return f"unmutes {operation.target}"
        case MuteSuggested():
            return f"{operation.origin.replace('-', ' ')}: {operation.target or 'no further ones'}"
        case MuteOutlived():
            return f"the mute of {operation.target} is over"
        case SeveritySet():
            return f"sets the severity to SEV{operation.severity}"
        case AssessmentExplained():
            return operation.reason
        case DeviceEnrolled():
            return f"enrols the device {operation.name}, from the next epoch on"
        case ClientAuthorized():
            scopes = ", ".join(operation.scopes)
            return f"authorizes the API client {operation.name} ({scopes}), from the next epoch on"
        case _:
            assert_never(operation)


def short_change_id(change: Digest) -> str:
    """Return the start of a change's id, which the ``change`` commands accept."""
    return change.hex()[:SHORT_ID_CHARS]


def _short_id_of(record: ChangeObserved | ChangeDeclared) -> str:
    try:
        return short_change_id(change_id(record))
    except OverflowError:  # The id is the digest of the encoding, which has 64 bits for a time.
        return "without an id"


def _sources_in_words(sources: tuple[SymptomSource, ...]) -> str:
    names = {SourceKind.PROBE: "probe", SourceKind.HEALTH: "health check"}
    texts = (" of ".join(filter(None, (names.get(it.kind, it.kind), it.service))) for it in sources)
    return ", ".join(dict.fromkeys(texts))


def _edits_in_words(edited: FleetEdited) -> str:
    try:
        edits = decode_edits(edited.edits).edits
    except Malformed as error:
        return f"invalid fleet change ({error})"
    sections = dict.fromkeys(" ".join(it.at[1:2]) or it.at[0] for it in edits if it.at)
    return f"changed {', '.join(list(sections)[:MAX_NAMED])}{' …' if len(sections) > MAX_NAMED else ''}"


def _person_prefix(operation: IncidentAcknowledged | ExternalNoteAdded) -> str:
    return f"{external_author(operation)}: " if operation.person else ""


def external_author(operation: IncidentAcknowledged | ExternalNoteAdded) -> str:
    """Return the person who acted through a notification channel, with that channel, or ""."""
    via = f" ({operation.channel})" if operation.channel else ""
    return f"{operation.person}{via}" if operation.person else ""


def _fleet_in_words(arranged: FleetReplaced) -> str:
    try:
        return f"a fleet of {len(decode_fleet(arranged.fleet).service)} services"
    except Malformed as error:
        return f"invalid fleet ({error})"


def _format_in_words(upgraded: CatalogueUpgraded) -> str:
    try:
        return f"format {decode_catalogue(upgraded.catalogue).label}"
    except Malformed as error:
        return f"invalid format ({error})"


def fault_in_words(kind: FaultKind) -> str:
    """Return the name of a fault kind, reworded if its stored spelling is not clear alone."""
    return "resource exhaustion" if kind is FaultKind.USED_UP else kind


def format_utc_time(at_ms: int) -> str:
    """Format Unix milliseconds as a UTC time of day, as in ``14:13:22``."""
    try:
        return f"{datetime.fromtimestamp(at_ms / 1000, UTC):%H:%M:%S}"
    except OverflowError, ValueError, OSError:
        return "an invalid time"
