"""One-line descriptions of the ledger operations that were added after ledger format 1.

Examples are the operations for operators, nodes and maintenance windows.
"""

from datetime import UTC, datetime
from typing import assert_never

from engine.consensus.cluster.catalogues import decode_catalogue
from engine.consensus.cluster.fleet_edits import decode_edits
from engine.consensus.cluster.fleet_manifest import decode_fleet
from engine.core.codec import Malformed
from engine.core.types import (
    ActedWhilePartitioned,
    CatalogueUpgraded,
    CommandExpired,
    EntryTimes,
    ExternalNoteAdded,
    FactsRecorded,
    FleetEdited,
    FleetReplaced,
    IncidentAcknowledged,
    IncidentClosedManually,
    InvitationAccepted,
    InvitationExpired,
    JoinTokenCreated,
    KeyRevoked,
    MaintenanceEnded,
    MaintenanceStarted,
    MemberEnrolled,
    MemberMoved,
    NodeJoined,
    OperatorInvited,
    PlanOutdated,
    ProbeSummary,
    RecoveryPrecededAction,
    RoleGranted,
    ServiceChangeObserved,
    ServiceDiscovered,
    StateDigestReported,
    StepFailureExplained,
    SymptomSource,
    SymptomSourcesCited,
    SymptomSourcesCleared,
)

MAX_NAMED = 8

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
)


def describe_later(operation: LaterOperation | NewestOperation) -> str:  # noqa: C901 -- one line an operation
    """Describe a ledger operation in one line, without its author or its type name.

    This handles the operation types that were added after ledger format 1.
    """
    match operation:
        case IncidentAcknowledged():
            return f"{_person_prefix(operation)}looks after it until {format_utc_time(operation.until_ms)} UTC"
        case ExternalNoteAdded():
            return f"{_person_prefix(operation)}{operation.text}"
        case IncidentClosedManually():
            return f"{operation.how}{f': {operation.text}' if operation.text else ''}"
        case MaintenanceStarted():
            why = f": {operation.why}" if operation.why else ""
            until = format_utc_time(operation.until_ms)
            return f"planned work at {', '.join(operation.services)} until {until} UTC{why}"
        case MaintenanceEnded():
            return f"planned work at {', '.join(operation.services)} is over"
        case CommandExpired():
            return f"the time of planned work by {operation.operator} is over"
        case StepFailureExplained():
            return f"step {operation.step + 1}: {operation.why}"
        case ServiceDiscovered():
            return f"sees {operation.service} at its orchestrator, which is new"
        case StateDigestReported():
            return f"the state after entry {operation.number} is {operation.state.hex()[:12]}"
        case FleetReplaced():
            return f"{_fleet_in_words(operation)}, from the next epoch on"
        case RoleGranted():
            duty = f"may {operation.duty}" if operation.duty else "speaks for people"
            return f"{operation.name} {duty}, from the next epoch on"
        case KeyRevoked():
            return f"{operation.name} may sign no more, from the next epoch on"
        case CatalogueUpgraded():
            return f"{_format_in_words(operation)}, from the next epoch on"
        case _:
            return _describe_newest(operation)


def _describe_newest(operation: NewestOperation) -> str:  # noqa: C901 -- one line an operation
    match operation:
        case SymptomSourcesCited():
            return f"what shows it: {_sources_in_words(operation.sources)}"
        case SymptomSourcesCleared():
            return f"well again: {_sources_in_words(operation.sources)}"
        case EntryTimes():
            return f"records the times of {len(operation.times)} entries"
        case ProbeSummary():
            return f"records the results of {sum(it.count for it in operation.runs)} probes"
        case RecoveryPrecededAction():
            return f"the trouble was going before anything was done (attempt {operation.attempt})"
        case PlanOutdated():
            return "the plan is out of date: what it would act on is gone, or no time was left to decide on it"
        case ServiceChangeObserved():
            values = f": {operation.old or '?'} → {operation.new}" if operation.new else ""
            by = f" by {operation.by}" if operation.by != "unknown" else ""
            return f"{operation.service} {operation.what}{by} at {format_utc_time(operation.at_ms)} UTC{values}"
        case ActedWhilePartitioned():
            return (
                f"{operation.repair} {operation.service}, while cut off, at "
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
            at = f" at {operation.place}" if operation.place else ""
            return f"{operation.name} are {operation.post}{at}, from the next epoch on"
        case MemberMoved():
            return f"{operation.name} stands at {operation.place or 'the engine'}, from the next epoch on"
        case OperatorInvited():
            until = format_utc_time(operation.until_ms)
            return f"{operation.name} is invited until {until} UTC, to {operation.duty}"
        case JoinTokenCreated():
            until = format_utc_time(operation.until_ms)
            return f"join token {operation.name} adds nodes until {until} UTC, in mode {operation.mode}"
        case NodeJoined():
            return (
                f"node {operation.name} joins with token {operation.token}, from the next epoch on"
            )
        case InvitationAccepted():
            return f"{operation.name} signs with a key of his own, from the next epoch on"
        case _:
            assert_never(operation)


def _sources_in_words(sources: tuple[SymptomSource, ...]) -> str:
    return ", ".join(dict.fromkeys(f"{it.kind} of {it.service}" for it in sources))


def _edits_in_words(edited: FleetEdited) -> str:
    try:
        edits = decode_edits(edited.edits).edits
    except Malformed as error:
        return f"no change of the fleet ({error})"
    places = dict.fromkeys(" ".join(it.at[1:2]) or it.at[0] for it in edits if it.at)
    return f"another {', '.join(list(places)[:MAX_NAMED])}{' …' if len(places) > MAX_NAMED else ''}"


def _person_prefix(operation: IncidentAcknowledged | ExternalNoteAdded) -> str:
    way = f" ({operation.way})" if operation.way else ""
    return f"{operation.person}{way}: " if operation.person else ""


def _fleet_in_words(arranged: FleetReplaced) -> str:
    try:
        return f"a fleet of {len(decode_fleet(arranged.fleet).service)} services"
    except Malformed as error:
        return f"no fleet ({error})"


def _format_in_words(upgraded: CatalogueUpgraded) -> str:
    try:
        return f"format {decode_catalogue(upgraded.catalogue).fold}"
    except Malformed as error:
        return f"no format ({error})"


def format_utc_time(at_ms: int) -> str:
    """Format Unix milliseconds as a UTC time of day, as in ``14:13:22``."""
    try:
        return f"{datetime.fromtimestamp(at_ms / 1000, UTC):%H:%M:%S}"
    except (OverflowError, ValueError, OSError):
        return "an impossible time"
