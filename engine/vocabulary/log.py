"""What the log holds: operations in signed submissions, ordered in entries, and certificates."""

from typing import Annotated

import msgspec

from engine.vocabulary.findings import (
    Acted,
    ActedAlone,
    Altered,
    Assessed,
    Certified,
    Cited,
    Cleared,
    Convicted,
    Corroborated,
    Diagnosed,
    Eased,
    Elapsed,
    Expired,
    Explained,
    Lapsed,
    Opened,
    Outdated,
    Probed,
    Proposed,
    Recovered,
    Sighted,
    Summed,
    Told,
    Undone,
    Warned,
    Worse,
)
from engine.vocabulary.names import AgentId, AuthorId, Digest, IncidentKey
from engine.vocabulary.node_joins import JoinTokenCreated, NodeJoined
from engine.vocabulary.observations import EntryTimes, ProbeSummary
from engine.vocabulary.orders import (
    Accepted,
    Acknowledged,
    Appointed,
    Approved,
    Arranged,
    Configured,
    Dismissed,
    Edited,
    Ended,
    Enrolled,
    Frozen,
    Invited,
    Moved,
    Noted,
    Paused,
    Refused,
    Remarked,
    Replaced,
    Resumed,
    TakenOver,
    Thawed,
    UndoRequested,
    Upgraded,
)
from engine.vocabulary.repairs import Plan

Operation = (
    Opened
    | Corroborated
    | Diagnosed
    | Warned
    | Proposed
    | Assessed
    | Approved
    | Refused
    | Frozen
    | Thawed
    | TakenOver
    | Noted
    | UndoRequested
    | Certified
    | Probed
    | Acted
    | Undone
    | Worse
    | Recovered
    | Elapsed
    | Convicted
    | Replaced
    | Configured
    | Sighted
    | Lapsed
    | Summed
    | Explained
    | Acknowledged
    | Remarked
    | Ended
    | Paused
    | Resumed
    | Arranged
    | Appointed
    | Dismissed
    | Upgraded
    | Cited
    | Cleared
    | Eased
    | Outdated
    | Altered
    | ActedAlone
    | Expired
    | Told
    | EntryTimes
    | ProbeSummary
    | Edited
    | Enrolled
    | Moved
    | Invited
    | JoinTokenCreated
    | NodeJoined
    | Accepted
)


class Submission(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """What an author asks to have ordered; its encoding is what the author signs."""

    cluster: Digest
    epoch: int
    author: AuthorId
    counter: int
    """Strictly rising per author; the pair (author, counter) names the submission for ever."""
    operations: tuple[Operation, ...]


class Signed(msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """Encoded bytes and an Ed25519 signature over them; who signed stands inside the bytes."""

    payload: bytes
    signature: Annotated[bytes, msgspec.Meta(min_length=64, max_length=64)]


class CertificateBody(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """What a quorum signs to let the actuator act: the design's certificate, field for field."""

    cluster: Digest
    epoch: int
    sequence_number: int
    """Of the batch whose fold decided."""
    incident: IncidentKey
    attempt: int
    plan: Digest
    undo: Digest
    policy: Digest
    approval: Digest
    """Digest of the ``Approved`` operation, or 32 zero bytes where policy asks for none."""
    not_after_ms: int


class Certificate(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The quorum of signatures that proves a decision, with the plan that it is about."""

    body: CertificateBody
    plan: Plan
    signatures: dict[AgentId, bytes]


class Entry(msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """One ordered batch with the proof that it was ordered: a row of the ledger."""

    sequence_number: int
    view: int
    batch: tuple[bytes, ...]
    """Encoded ``Signed`` submissions, in order; empty for a null batch."""
    commits: tuple[bytes, ...]
    """A quorum of encoded signed COMMIT messages for this view, sequence number and digest."""
