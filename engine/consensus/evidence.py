"""Proof that a replica is Byzantine: two conflicting signed messages, or one inconsistent message.

Nothing else is evidence. A bad signature, silence or slowness proves nothing against a replica.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

import msgspec

from engine.consensus.clients import submission_in
from engine.consensus.cluster.epoch_history import find_epoch, keys_and_policy_in
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.quorum import NEW_VIEW_BYTES
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.messages import (
    AnyMessage,
    Checkpoint,
    Commit,
    NewView,
    OrderedReply,
    Prepare,
    PrePrepare,
    ReplicaStatusMessage,
    open_message,
)
from engine.consensus.settings import ConsensusSettings, settings_of
from engine.consensus.view_change import verify_new_view
from engine.core.codec import Malformed, encode
from engine.core.signing import Verifier
from engine.core.types import AgentId, EquivocationProven, Submission

Contradiction = Callable[[Submission, Submission], str]
"""Application callback that checks two submissions of one author for a contradiction.

It returns the kind of contradiction, or an empty string for none. An honest agent must never
trigger it, and the result must depend only on the two submissions.
"""


def no_contradiction(_first: Submission, _second: Submission) -> str:
    """Report no contradiction. This is the default for applications that have no such rules."""
    return ""


BAD_NEW_VIEW = "bad-new-view"
MAX_EVIDENCE_BYTES = NEW_VIEW_BYTES
"""Maximum total size of both frames, so that replicas accept the submission that contains them.

Only two NEW-VIEWs that start with the same batches can exceed it.
"""


class ByzantineEvidence(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """Proof that a replica is faulty: two signed messages that no honest replica would both send.

    For the kind ``bad-new-view``, one inconsistent message is the proof, and ``second`` is empty.
    """

    culprit: AgentId
    kind: str
    """``double-`` plus the message kind, ``bad-new-view``, or a kind that the application defines."""
    first: bytes
    second: bytes

    @property
    def is_orderable(self) -> bool:
        """Whether the evidence is small enough to submit to the ledger. If not, it counts only locally."""
        return len(self.first) + len(self.second) <= MAX_EVIDENCE_BYTES


Proof = Callable[[EquivocationProven, Sequence[Genesis]], bool]
"""Function that checks the evidence in a ``EquivocationProven`` operation against the epoch configurations."""


def make_evidence_checker(
    verifier: Verifier,
    settings: ConsensusSettings | None = None,
    contradiction: Contradiction = no_contradiction,
) -> Proof:
    """Return a function that verifies the evidence in an operation that accuses an agent of equivocation.

    Messages from an older epoch count as evidence only if the agent still has the same key.
    """

    def proves(operation: EquivocationProven, epoch_configs: Sequence[Genesis]) -> bool:
        evidence = ByzantineEvidence(
            operation.culprit, operation.kind, operation.first, operation.second
        )
        newest = epoch_configs[-1]
        window = (settings or settings_of(epoch_configs[0])).window
        key = newest.agent_keys().get(operation.culprit)
        known = [
            Committee(it, verifier)
            for it in epochs_for_evidence(evidence, epoch_configs)
            if it.agent_keys().get(operation.culprit) == key
        ]
        return is_evidence(evidence, known, window, contradiction)

    return proves


def epochs_for_evidence(evidence: ByzantineEvidence, history: Sequence[Genesis]) -> list[Genesis]:
    """Return the configurations of the epochs in which the messages of ``evidence`` claim to be signed.

    An inconsistent NEW-VIEW of a pruned epoch cannot be proven. Its check needs the start of the
    epoch, and would fail for an honest message too.
    """
    epochs = set[int]()
    for frame in (evidence.first, evidence.second):
        for read in (open_message, submission_in):
            with suppress(Malformed):
                epochs.add(read(frame).epoch)
    find = find_epoch if evidence.kind == BAD_NEW_VIEW else keys_and_policy_in
    return [found for it in sorted(epochs) if (found := find(history, it)) is not None]


def subject_of(message: AnyMessage) -> tuple[str, int, int] | None:
    """Return what a consensus message votes on, as (message kind, view, sequence number).

    An honest replica signs only one value for each such tuple. Return None for a message without
    that restriction.
    """
    match message:
        case OrderedReply():
            return None
        case PrePrepare() | Prepare() | Commit():
            return message.kind, message.view, message.sequence_number
        case Checkpoint():
            return message.kind, 0, message.sequence_number
        case ReplicaStatusMessage():
            return message.kind, 0, message.executed
        case change:
            return change.kind, change.view, 0


def content_of(message: AnyMessage) -> bytes:
    """Return the value that a consensus message votes for, such as a hash, to detect conflicts."""
    match message:
        case PrePrepare() | Prepare() | Commit():
            return message.digest
        case Checkpoint() | ReplicaStatusMessage():
            return message.chain
        case whole:
            return encode(whole)


def conflict(first: bytes, second: bytes, committee: Committee) -> ByzantineEvidence | None:
    """Return evidence if one replica signed both messages and they conflict, or else None."""
    try:
        one, other = committee.open(first), committee.open(second)
    except FrameRejected:
        return None
    subject = subject_of(one)
    if subject is None or subject != subject_of(other) or one.replica != other.replica:
        return None
    if content_of(one) == content_of(other):
        return None
    low, high = sorted((first, second))
    return ByzantineEvidence(committee.ids[one.replica], f"double-{one.kind}", low, high)


def shortest_conflict(
    first: bytes, second: bytes, committee: Committee
) -> ByzantineEvidence | None:
    """Return evidence, as small as possible, that one replica signed two conflicting messages.

    Two conflicting NEW-VIEW messages are reduced to two conflicting PRE-PREPAREs in them, if
    possible. Return None if the messages do not conflict.
    """
    whole = conflict(first, second, committee)
    if whole is None or whole.kind != f"double-{NewView.kind}":
        return whole
    one, other = committee.read(first), committee.read(second)
    assert isinstance(one, NewView), "the evidence is a double NEW-VIEW"
    assert isinstance(other, NewView), "the evidence is a double NEW-VIEW"
    headers, others = (_headers(it.pre_prepares, committee) for it in (one, other))
    parts = (conflict(headers[it], others[it], committee) for it in headers.keys() & others.keys())
    return min((it for it in parts if it is not None), key=lambda it: it.first, default=whole)


def _headers(frames: Sequence[bytes], committee: Committee) -> dict[int, bytes]:
    """Return the PBFT PRE-PREPARE messages in ``frames`` by sequence number, without verifying them."""
    found: dict[int, bytes] = {}
    for frame in frames:
        with suppress(FrameRejected):
            header = committee.read(frame)
            if isinstance(header, PrePrepare):
                found[header.sequence_number] = frame
    return found


def bad_new_view(frame: bytes, committee: Committee, window: int) -> ByzantineEvidence | None:
    """Return evidence if ``frame`` is a signed NEW-VIEW that is inconsistent, or else None."""
    try:
        message = committee.open(frame)
    except FrameRejected:
        return None
    if not isinstance(message, NewView):
        return None
    try:
        verify_new_view(message, committee, window)
    except FrameRejected:
        return ByzantineEvidence(committee.ids[message.replica], BAD_NEW_VIEW, frame, b"")
    return None


def submission_conflict(
    first: bytes, second: bytes, committees: Sequence[Committee], contradiction: Contradiction
) -> ByzantineEvidence | None:
    """Return evidence if two signed submissions of one agent contradict each other, or else None.

    The submissions may be from different epochs if the agent has the same key in both.
    """
    one, other = _verified_submission(first, committees), _verified_submission(second, committees)
    if one is None or other is None:
        return None
    culprit = AgentId(one.author)
    if one.author != other.author or committees[0].index_of(culprit) is None:
        return None
    kind = contradiction(one, other)
    low, high = sorted((first, second))
    return ByzantineEvidence(culprit, kind, low, high) if kind else None


def verify_evidence(
    evidence: ByzantineEvidence,
    genesis: Genesis,
    verifier: Verifier,
    window: int,
    contradiction: Contradiction = no_contradiction,
) -> bool:
    """Check whether ``evidence`` is valid, using public information only.

    ``genesis`` is the configuration of the epoch in which the messages were signed.
    """
    return is_evidence(evidence, [Committee(genesis, verifier)], window, contradiction)


def is_evidence(
    evidence: ByzantineEvidence,
    committees: Sequence[Committee],
    window: int,
    contradiction: Contradiction,
) -> bool:
    """Check whether ``evidence`` proves that an agent is faulty.

    ``committees`` holds the replica sets of the epochs to check against. The accused agent must
    have the same key in all of them.
    """
    first, second = evidence.first, evidence.second
    if evidence.kind == BAD_NEW_VIEW:
        found = [bad_new_view(first, it, window) for it in committees]
    else:
        found = [conflict(first, second, it) for it in committees]
        found.append(submission_conflict(first, second, committees, contradiction))
    return evidence in found


def _verified_submission(frame: bytes, committees: Sequence[Committee]) -> Submission | None:
    for committee in committees:
        try:
            committee.open_submission(frame)
            return submission_in(frame)
        except FrameRejected, Malformed:
            continue
    return None
