"""The contents of the consensus log: operations, signed submissions, entries and certificates."""

from typing import Annotated

import msgspec

from engine.core.types.findings import (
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
from engine.core.types.names import AgentId, AuthorId, Digest, IncidentKey
from engine.core.types.node_joins import JoinTokenCreated, NodeJoined
from engine.core.types.observations import EntryTimes, ProbeSummary
from engine.core.types.operator_commands import (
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
from engine.core.types.repairs import Plan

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
    """Operations that an author submits for consensus ordering. The author signs its encoding."""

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
    """Digest of the ``Approved`` operation, or 32 zero bytes if the policy requires no approval."""
    not_after_ms: int


class Certificate(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A decided plan, with the quorum of signatures that proves the decision."""

    body: CertificateBody
    plan: Plan
    signatures: dict[AgentId, bytes]


class Entry(msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """One entry of the ledger: a batch of submissions and the proof that consensus ordered it."""

    sequence_number: int
    view: int
    batch: tuple[bytes, ...]
    """Encoded ``Signed`` submissions, in order; empty for a null batch."""
    commits: tuple[bytes, ...]
    """A quorum of encoded signed COMMIT messages for this view, sequence number and digest."""
