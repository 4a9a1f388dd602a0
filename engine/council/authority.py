"""Who may sign which operation: the first half of the design's authority table (pure).

The other half, when an operation counts and its identity, is in ``engine.council.fold``.
"""

from enum import Enum, auto

from engine.cluster.constitution import amendments_of
from engine.cluster.genesis import ACTUATOR, PROBE, Genesis
from engine.vocabulary import (
    Accepted,
    Acknowledged,
    Acted,
    ActedAlone,
    Altered,
    Appointed,
    Approved,
    Arranged,
    Assessed,
    AuthorId,
    Certified,
    Cited,
    Cleared,
    Configured,
    Convicted,
    Corroborated,
    Diagnosed,
    Dismissed,
    Duty,
    Eased,
    Edited,
    Elapsed,
    Ended,
    Enrolled,
    EntryTimes,
    Expired,
    Explained,
    Frozen,
    Invited,
    JoinTokenCreated,
    Lapsed,
    Moved,
    NodeJoined,
    Noted,
    Opened,
    Operation,
    Outdated,
    Paused,
    Post,
    Probed,
    ProbeSummary,
    Proposed,
    Recovered,
    Refused,
    Remarked,
    Replaced,
    Resumed,
    Role,
    Sighted,
    Step,
    Summed,
    TakenOver,
    Thawed,
    Told,
    Undone,
    UndoRequested,
    Upgraded,
    Warned,
    Worse,
)


class Office(Enum):
    """What kind of author somebody is."""

    AGENT = auto()
    OPERATOR = auto()
    ACTUATOR = auto()
    PROBE = auto()
    SPEAKER = auto()
    """A process that tells people, and speaks for them."""
    HANDS = auto()
    """Carries out at a place of its own what is certified."""
    WATCHER = auto()
    """Sees from outside what users get."""
    GUEST = auto()
    """Holds a one-time key, and may only put his own in its place."""
    JOIN_TOKEN = auto()
    """A reusable key that can only add new nodes."""


OFFICE_OF: dict[type[Operation], Office] = {
    Opened: Office.AGENT,
    Corroborated: Office.AGENT,
    Diagnosed: Office.AGENT,
    Warned: Office.AGENT,
    Proposed: Office.AGENT,
    Assessed: Office.AGENT,
    Certified: Office.AGENT,
    Worse: Office.AGENT,
    Recovered: Office.AGENT,
    Elapsed: Office.AGENT,
    Convicted: Office.AGENT,
    Approved: Office.OPERATOR,
    Refused: Office.OPERATOR,
    Frozen: Office.OPERATOR,
    Thawed: Office.OPERATOR,
    TakenOver: Office.OPERATOR,
    Noted: Office.OPERATOR,
    UndoRequested: Office.OPERATOR,
    Replaced: Office.OPERATOR,
    Configured: Office.OPERATOR,
    Probed: Office.PROBE,
    Acted: Office.ACTUATOR,
    Undone: Office.ACTUATOR,
    Explained: Office.ACTUATOR,
    Sighted: Office.AGENT,
    Lapsed: Office.AGENT,
    Summed: Office.AGENT,
    Acknowledged: Office.OPERATOR,
    Remarked: Office.OPERATOR,
    Ended: Office.OPERATOR,
    Paused: Office.OPERATOR,
    Resumed: Office.OPERATOR,
    Arranged: Office.OPERATOR,
    Appointed: Office.OPERATOR,
    Dismissed: Office.OPERATOR,
    Upgraded: Office.OPERATOR,
    Cited: Office.AGENT,
    Cleared: Office.AGENT,
    Eased: Office.AGENT,
    Outdated: Office.AGENT,
    Altered: Office.AGENT,
    Expired: Office.AGENT,
    Told: Office.AGENT,
    EntryTimes: Office.AGENT,
    ProbeSummary: Office.AGENT,
    ActedAlone: Office.HANDS,
    Edited: Office.OPERATOR,
    Enrolled: Office.OPERATOR,
    Moved: Office.OPERATOR,
    Invited: Office.OPERATOR,
    JoinTokenCreated: Office.OPERATOR,
    NodeJoined: Office.JOIN_TOKEN,
    Accepted: Office.GUEST,
}
SPOKEN: frozenset[type[Operation]] = frozenset({Acknowledged, Remarked})
"""What a speaker may say too, for the person that it names."""
ALSO: dict[Office, frozenset[type[Operation]]] = {
    Office.SPEAKER: SPOKEN | {Told},
    Office.HANDS: frozenset({Acted, Undone, Explained, Altered, Told}),
    Office.WATCHER: frozenset({Probed, Told}),
    Office.OPERATOR: frozenset({Told}),
    Office.ACTUATOR: frozenset({Told}),
    Office.PROBE: frozenset({Told}),
}
"""What an office may say beside its own."""

_OFFICE_AT = {Post.HANDS: Office.HANDS, Post.WATCHER: Office.WATCHER}
_ANSWERS = (Acknowledged, Remarked, Noted, Ended)
_RESPONSES = (Approved, Refused, UndoRequested, TakenOver, Frozen, Thawed, Paused, Resumed)

DUTY_OF: dict[type[Operation], tuple[Role, Step | None]] = {
    Opened: (Role.DETECTION, None),
    Diagnosed: (Role.DIAGNOSIS, Step.DIAGNOSE),
    Warned: (Role.PREDICTION, None),
    Proposed: (Role.RESOLUTION, Step.PROPOSE),
}
"""Operations that belong to a role, and the step after whose end anyone may take it. ``Opened`` and
``Warned`` start something, so there is no step that could elapse: deputies may claim at once, and
the f+1 corroborations keep a lone claim harmless."""


def office_of(author: AuthorId, genesis: Genesis) -> Office | None:
    """What kind of author ``author`` is; None for a stranger."""
    if author == ACTUATOR:
        return Office.ACTUATOR
    if author == PROBE:
        return Office.PROBE if genesis.probe else None
    amendments = amendments_of(genesis)
    if author in amendments.speakers:
        return Office.SPEAKER
    if author in amendments.posts:
        return _OFFICE_AT[amendments.posts[author].post]
    if author in amendments.invitations:
        return Office.GUEST
    if author in amendments.join_tokens:
        return Office.JOIN_TOKEN
    if author in genesis.operators:
        return Office.OPERATOR
    if any(member.id == author for member in genesis.agents):
        return Office.AGENT
    return None


def role_of(author: AuthorId, genesis: Genesis) -> Role | None:
    """The role of an agent; None for anyone else."""
    return next((member.role for member in genesis.agents if member.id == author), None)


def may_sign(operation: Operation, author: AuthorId, genesis: Genesis) -> bool:
    """Whether ``author`` holds the office that ``operation`` asks for."""
    office = office_of(author, genesis)
    if office is None:
        return False
    return office is OFFICE_OF[type(operation)] or type(operation) in ALSO.get(office, ())


def duty_of(operation: Operation) -> Duty | None:
    """What an operator must be trusted with to order it; None for what no operator orders."""
    if OFFICE_OF[type(operation)] is not Office.OPERATOR:
        return None
    if isinstance(operation, _ANSWERS):
        return Duty.ANSWER
    return Duty.RESPOND if isinstance(operation, _RESPONSES) else Duty.GOVERN


def needs_deputy(operation: Operation, author: AuthorId, genesis: Genesis) -> Step | None:
    """The step that must have elapsed before ``author`` may sign; None when it is its own duty."""
    duty = DUTY_OF.get(type(operation))
    if duty is None or role_of(author, genesis) is duty[0]:
        return None
    return duty[1]
