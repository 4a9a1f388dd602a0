"""The authority table of the council's law, row by row: who may sign what, and what else is ignored."""

from collections.abc import Callable
from dataclasses import dataclass

import msgspec
import pytest

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.cluster.fleet_manifest import Permit
from engine.consensus.cluster.genesis import ACTUATOR, PROBE
from engine.consensus.cluster.join_tokens import NodeServices
from engine.consensus.cluster.policy import Rules
from engine.consensus.state_machine.authority import OFFICE_OF, Office
from engine.core.codec import encode
from engine.core.types import (
    Accepted,
    Acknowledged,
    Acted,
    ActedAlone,
    AgentId,
    Alteration,
    Altered,
    Appointed,
    Approved,
    Arranged,
    Assessed,
    AuthorId,
    Certified,
    Cited,
    Cleared,
    CommandId,
    Configured,
    Convicted,
    Corroborated,
    Diagnosed,
    Digest,
    Dismissed,
    Doer,
    Duty,
    Eased,
    Edited,
    Elapsed,
    Ended,
    Ending,
    Enrolled,
    EntryTime,
    EntryTimes,
    Expired,
    Explained,
    Frozen,
    IncidentKey,
    Invited,
    JoinTokenCreated,
    Lapsed,
    Moved,
    NodeJoined,
    Noted,
    Opened,
    Operation,
    OutcomeKind,
    Outdated,
    Paused,
    Policy,
    Post,
    Probed,
    ProbeSummary,
    Proposed,
    Recovered,
    Refused,
    Remarked,
    Replaced,
    Resumed,
    ServiceName,
    Sighted,
    Source,
    SourceKind,
    Step,
    Summed,
    TakenOver,
    Thawed,
    Told,
    Undone,
    UndoRequested,
    Upgraded,
    Verdict,
    Warned,
    Worse,
)
from tests.court import (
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
    STRANGER,
    Court,
    restart,
    roll_back,
)


def nothing(_: Court) -> None:
    """The cluster is new."""


def is_open(court: Court) -> None:
    court.open()


def is_closed(court: Court) -> None:
    court.open()
    court.probe_says(green=True, held_ms=60_000)
    court.recover()


def is_proposed(court: Court) -> None:
    court.open()
    court.propose(restart())


def is_decided(court: Court) -> None:
    court.open()
    court.decide(restart())


def is_certified(court: Court) -> None:
    is_decided(court)
    court.certify()


def is_acted(court: Court) -> None:
    court.run_to_acted(roll_back())


def is_being_undone(court: Court) -> None:
    is_acted(court)
    court.worsen()


PAYMENTS = ServiceName("payments")
SMALLER = msgspec.structs.replace(MANIFEST, call=MANIFEST.call[:-1])
CAREFUL = msgspec.structs.replace(NEWEST, most_actions=1)


def is_paused(court: Court) -> None:
    court.say(OPERATOR, Paused(CommandId("pause"), (PAYMENTS,), 9))


NORTH, ANA = AuthorId("north"), AuthorId("ana")
SOURCES = (Source(SourceKind.PROMISE, PAYMENTS),)
MENDED_THERE = Permit(PAYMENTS, "restart-service", 1, 60_000, 9)
AT_NORTH = msgspec.structs.replace(
    MANIFEST,
    service=tuple(
        msgspec.structs.replace(it, place="north") if it.name == PAYMENTS else it
        for it in MANIFEST.service
    ),
    permit=(MENDED_THERE,),
)


def is_cited(court: Court) -> None:
    court.open()
    court.all_say(AGENTS, Cited(CHECKOUT, SOURCES))


def is_apart(court: Court) -> None:
    """Payments runs at another place, which has hands of its own; and Ana is invited."""
    court.say(OPERATOR, Enrolled(court.command(), NORTH, Post.HANDS, *court.key_of(NORTH), "north"))
    court.say(OPERATOR, court.edited(AT_NORTH))
    court.say(OPERATOR, Invited(court.command(), ANA, *court.key_of(ANA), Duty.RESPOND, 9))
    court.begin_epoch()


TOKEN = AuthorId("token")


def token_created(court: Court) -> JoinTokenCreated:
    held = court.key_of(TOKEN)
    return JoinTokenCreated(court.command(), TOKEN, *held, Policy.ASK, 9, encode(MANIFEST))


def has_token(court: Court) -> None:
    court.say(OPERATOR, token_created(court))
    court.begin_epoch()


@dataclass(frozen=True)
class Row:
    """A row of the table: in this state, this operation counts from these authors alone."""

    state: Callable[[Court], None]
    operation: Callable[[Court, AuthorId], Operation]
    counts_from: tuple[AuthorId, ...]


def certification(court: Court, author: AuthorId) -> Operation:
    return court.certification(AgentId(author))


TABLE: dict[type[Operation], Row] = {
    Opened: Row(nothing, lambda c, a: Opened(CHECKOUT, (ANOMALY,)), AGENTS),
    # The two witnesses who opened it have spoken.
    Corroborated: Row(
        is_open,
        lambda c, a: Corroborated(CHECKOUT, (ANOMALY,)),
        (DIAGNOSIS, RESOLUTION, COMMUNICATION),
    ),
    Diagnosed: Row(is_open, lambda c, a: Diagnosed(CHECKOUT, 1, ()), (DIAGNOSIS,)),
    Warned: Row(
        nothing,
        lambda c, a: Warned(IncidentKey("shop/payments#1"), ANOMALY.signal, 3, 2, 4),
        AGENTS,
    ),
    Proposed: Row(is_open, lambda c, a: Proposed(CHECKOUT, 1, restart()), (RESOLUTION,)),
    Assessed: Row(
        is_proposed,
        lambda c, a: Assessed(CHECKOUT, c.proposal.digest, Verdict.ACCEPT, 900),
        AGENTS,
    ),
    Approved: Row(
        is_proposed,
        lambda c, a: Approved(
            c.command(),
            CHECKOUT,
            c.incident.version,
            plan_digest(restart()),
            restart().not_after_ms,
        ),
        (OPERATOR,),
    ),
    Refused: Row(
        is_proposed,
        lambda c, a: Refused(c.command(), CHECKOUT, c.incident.version, plan_digest(restart())),
        (OPERATOR,),
    ),
    Frozen: Row(nothing, lambda c, a: Frozen(c.command()), (OPERATOR,)),
    Thawed: Row(nothing, lambda c, a: Thawed(c.command()), (OPERATOR,)),
    TakenOver: Row(
        is_open,
        lambda c, a: TakenOver(c.command(), CHECKOUT, c.incident.version),
        (OPERATOR,),
    ),
    Noted: Row(is_open, lambda c, a: Noted(c.command(), CHECKOUT, "looking"), (OPERATOR,)),
    UndoRequested: Row(
        is_acted,
        lambda c, a: UndoRequested(
            c.command(), CHECKOUT, c.incident.version, plan_digest(roll_back())
        ),
        (OPERATOR,),
    ),
    Certified: Row(is_decided, certification, AGENTS),
    Probed: Row(nothing, lambda c, a: Probed("checkout", 1, True, 10), (PROBE,)),
    Acted: Row(
        is_certified, lambda c, a: Acted(c.certificate_name, 0, OutcomeKind.DONE), (ACTUATOR,)
    ),
    Undone: Row(
        is_being_undone, lambda c, a: Undone(c.certificate_name, 0, OutcomeKind.DONE), (ACTUATOR,)
    ),
    Explained: Row(
        is_certified,
        lambda c, a: Explained(c.certificate_name, 0, "the rollout is paused"),
        (ACTUATOR,),
    ),
    Worse: Row(is_acted, lambda c, a: Worse(CHECKOUT, 1), AGENTS),
    Recovered: Row(is_acted, lambda c, a: Recovered(CHECKOUT, 1), AGENTS),
    Elapsed: Row(is_open, lambda c, a: Elapsed(CHECKOUT, 1, Step.DIAGNOSE), AGENTS),
    Convicted: Row(
        nothing, lambda c, a: Convicted(COMMUNICATION, "double commit", b"1", b"2"), AGENTS
    ),
    Replaced: Row(nothing, lambda c, a: c.replaced(COMMUNICATION), (OPERATOR,)),
    Configured: Row(nothing, lambda c, a: c.configured(Rules()), (OPERATOR,)),
    Sighted: Row(nothing, lambda c, a: Sighted(ServiceName("mailer")), AGENTS),
    Lapsed: Row(is_paused, lambda c, a: Lapsed(OPERATOR, CommandId("pause")), AGENTS),
    Summed: Row(is_open, lambda c, a: Summed(1, Digest(bytes(32))), AGENTS),
    Acknowledged: Row(is_open, lambda c, a: Acknowledged(c.command(), CHECKOUT, 9), (OPERATOR,)),
    Remarked: Row(
        is_open, lambda c, a: Remarked(c.command(), CHECKOUT, "on it", "ada", "slack"), (OPERATOR,)
    ),
    Ended: Row(
        is_open,
        lambda c, a: Ended(c.command(), CHECKOUT, c.incident.version, Ending.MENDED),
        (OPERATOR,),
    ),
    Paused: Row(nothing, lambda c, a: Paused(c.command(), (PAYMENTS,), 9), (OPERATOR,)),
    Resumed: Row(is_paused, lambda c, a: Resumed(c.command(), (PAYMENTS,)), (OPERATOR,)),
    Arranged: Row(nothing, lambda c, a: Arranged(c.command(), encode(SMALLER)), (OPERATOR,)),
    Appointed: Row(nothing, lambda c, a: c.appointed(AuthorId("grace")), (OPERATOR,)),
    Dismissed: Row(nothing, lambda c, a: Dismissed(c.command(), OTHER_OPERATOR), (OPERATOR,)),
    Upgraded: Row(nothing, lambda c, a: Upgraded(c.command(), encode(CAREFUL)), (OPERATOR,)),
    Cited: Row(is_open, lambda c, a: Cited(CHECKOUT, SOURCES), AGENTS),
    Cleared: Row(is_cited, lambda c, a: Cleared(CHECKOUT, SOURCES), AGENTS),
    EntryTimes: Row(is_open, lambda c, a: EntryTimes((EntryTime(1, 7),)), AGENTS),
    ProbeSummary: Row(is_closed, lambda c, a: ProbeSummary(CHECKOUT, ()), AGENTS),
    Eased: Row(is_open, lambda c, a: Eased(CHECKOUT, 1), AGENTS),
    Outdated: Row(is_proposed, lambda c, a: Outdated(CHECKOUT, c.proposal.digest), AGENTS),
    Altered: Row(
        is_apart,
        lambda c, a: Altered(PAYMENTS, Alteration.RESTARTED, Doer.PERSON, 7),
        (*AGENTS, NORTH),
    ),
    Expired: Row(is_apart, lambda c, a: Expired(ANA), AGENTS),
    Told: Row(
        is_apart, lambda c, a: Told("called", 7), (*AGENTS, OPERATOR, ACTUATOR, PROBE, NORTH)
    ),
    ActedAlone: Row(
        is_apart,
        lambda c, a: ActedAlone(PAYMENTS, "restart-service", 7, OutcomeKind.DONE),
        (NORTH,),
    ),
    Edited: Row(nothing, lambda c, a: c.edited(SMALLER), (OPERATOR,)),
    Enrolled: Row(
        nothing,
        lambda c, a: Enrolled(c.command(), NORTH, Post.WATCHER, *c.key_of(NORTH)),
        (OPERATOR,),
    ),
    Moved: Row(nothing, lambda c, a: Moved(c.command(), COMMUNICATION, "north"), (OPERATOR,)),
    Invited: Row(
        nothing,
        lambda c, a: Invited(c.command(), ANA, *c.key_of(ANA), Duty.ANSWER, 9),
        (OPERATOR,),
    ),
    JoinTokenCreated: Row(nothing, lambda c, a: token_created(c), (OPERATOR,)),
    NodeJoined: Row(
        has_token,
        lambda c, a: NodeJoined(TOKEN, NORTH, *c.key_of(NORTH), encode(NodeServices())),
        (TOKEN,),
    ),
    Accepted: Row(is_apart, lambda c, a: Accepted(ANA, *c.key_of(ANA, "ana herself")), (ANA,)),
}
EVERYONE = (*AGENTS, OPERATOR, ACTUATOR, PROBE, NORTH, ANA, TOKEN, STRANGER)


def court_with_everything() -> Court:
    return Court(probe=True, convict=lambda *_: True)


@pytest.mark.parametrize("author", EVERYONE)
@pytest.mark.parametrize("kind", TABLE, ids=lambda kind: kind.__name__)
def test_operation_counts_from_its_authors_and_from_nobody_else(
    kind: type[Operation], author: AuthorId
) -> None:
    court, row = court_with_everything(), TABLE[kind]
    row.state(court)
    operation = row.operation(court, author)

    happenings = court.say(author, operation)

    tag = str(operation.__struct_config__.tag)
    assert happenings[0].kind == (tag if author in row.counts_from else "ignored")
    assert happenings[0].operation == operation


@pytest.mark.parametrize("kind", TABLE, ids=lambda kind: kind.__name__)
def test_operation_without_authority_leaves_no_trace(kind: type[Operation]) -> None:
    court, row = court_with_everything(), TABLE[kind]
    row.state(court)

    reason = court.ignored(STRANGER, row.operation(court, STRANGER))

    assert reason == "its author has no authority for it"


AGENT_OPERATIONS = [kind for kind, office in OFFICE_OF.items() if office is Office.AGENT]


@pytest.mark.parametrize("kind", AGENT_OPERATIONS, ids=lambda kind: kind.__name__)
def test_convicted_agent_is_ignored(kind: type[Operation]) -> None:
    court, row = court_with_everything(), TABLE[kind]
    row.state(court)
    culprit = AgentId([it for it in row.counts_from if it in AGENTS][-1])
    court.say(DETECTION, Convicted(culprit, "double commit", b"1", b"2"))

    reason = court.ignored(culprit, row.operation(court, culprit))

    assert reason == "its author is convicted"


@pytest.mark.parametrize(
    "kind",
    [it for it in TABLE if it not in (Told, EntryTimes, ProbeSummary)],
    ids=lambda kind: kind.__name__,
)
def test_second_identical_operation_is_ignored(kind: type[Operation]) -> None:
    court, row = court_with_everything(), TABLE[kind]
    row.state(court)
    author = row.counts_from[0]
    operation = row.operation(court, author)
    court.say(author, operation)

    assert court.ignored(author, operation)


def test_table_has_every_operation() -> None:
    assert TABLE.keys() == OFFICE_OF.keys()


def test_submission_of_another_cluster_is_ignored() -> None:
    court, other = Court(), Court(name="other")
    submission, signed = other.sign(DETECTION, Opened(CHECKOUT, (ANOMALY,)))

    (happening,) = court.council.apply(1, submission, signed)

    assert happening.note == "of another cluster or epoch"
    assert not court.council.incidents


def test_prediction_may_open_as_a_deputy_of_detection() -> None:
    court = Court()

    court.say(PREDICTION, Opened(CHECKOUT, (ANOMALY,)))

    assert court.incident.witnesses.keys() == {PREDICTION}
