"""Authorization rules: which kind of author may sign which operation. No I/O.

``engine.consensus.state_machine.machine`` decides when an authorized operation takes effect and when it is a duplicate.
"""

from enum import Enum, auto

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import ACTUATOR, PROBE, Genesis
from engine.core.types import (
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
    """The kinds of author that can sign submissions."""

    AGENT = auto()
    OPERATOR = auto()
    ACTUATOR = auto()
    PROBE = auto()
    SPEAKER = auto()
    """A notifier, which sends notifications and relays the users' responses."""
    HANDS = auto()
    """A node's executor, which runs certified actions on that node."""
    WATCHER = auto()
    """An external monitor, which probes the service as users see it."""
    GUEST = auto()
    """An invitee, whose one-time key can only register the invitee's own key."""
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
"""The operator operations that a notifier may also sign on behalf of a named user."""
ALSO: dict[Office, frozenset[type[Operation]]] = {
    Office.SPEAKER: SPOKEN | {Told},
    Office.HANDS: frozenset({Acted, Undone, Explained, Altered, Told}),
    Office.WATCHER: frozenset({Probed, Told}),
    Office.OPERATOR: frozenset({Told}),
    Office.ACTUATOR: frozenset({Told}),
    Office.PROBE: frozenset({Told}),
}
"""The operations that each kind of author may sign in addition to its own."""

_OFFICE_AT = {Post.HANDS: Office.HANDS, Post.WATCHER: Office.WATCHER}
_ANSWERS = (Acknowledged, Remarked, Noted, Ended)
_RESPONSES = (Approved, Refused, UndoRequested, TakenOver, Frozen, Thawed, Paused, Resumed)

DUTY_OF: dict[type[Operation], tuple[Role, Step | None]] = {
    Opened: (Role.DETECTION, None),
    Diagnosed: (Role.DIAGNOSIS, Step.DIAGNOSE),
    Warned: (Role.PREDICTION, None),
    Proposed: (Role.RESOLUTION, Step.PROPOSE),
}
"""For operations that belong to an agent role: that role, and the step after which any agent may act.

``Opened`` and ``Warned`` have no preceding step that could time out, so any agent may submit them
at once. A single report is harmless, because an incident needs f+1 agents.
"""


def office_of(author: AuthorId, genesis: Genesis) -> Office | None:
    """Return the kind of ``author``, or None if the author is unknown."""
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
    """Return the role of an agent, or None if ``author`` is not an agent."""
    return next((member.role for member in genesis.agents if member.id == author), None)


def may_sign(operation: Operation, author: AuthorId, genesis: Genesis) -> bool:
    """Check whether ``author`` is authorized to sign ``operation``."""
    office = office_of(author, genesis)
    if office is None:
        return False
    return office is OFFICE_OF[type(operation)] or type(operation) in ALSO.get(office, ())


def duty_of(operation: Operation) -> Duty | None:
    """Return the operator role that ``operation`` requires, or None if it is not an operator command."""
    if OFFICE_OF[type(operation)] is not Office.OPERATOR:
        return None
    if isinstance(operation, _ANSWERS):
        return Duty.ANSWER
    return Duty.RESPOND if isinstance(operation, _RESPONSES) else Duty.GOVERN


def needs_deputy(operation: Operation, author: AuthorId, genesis: Genesis) -> Step | None:
    """Return the step that must time out before ``author`` may sign, or None if it need not wait."""
    duty = DUTY_OF.get(type(operation))
    if duty is None or role_of(author, genesis) is duty[0]:
        return None
    return duty[1]
