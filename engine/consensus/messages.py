"""The PBFT wire protocol: signed messages, and the packets that carry them.

A message is signed over its canonical encoding in the consensus signature domain. It includes the
cluster and epoch, so its signature is valid nowhere else. ``replica`` is the signer's index in
``Genesis.agents``. Packets are unsigned, because everything that matters in them carries its own
proof.
"""

from typing import Annotated, ClassVar, cast, final, get_args

import msgspec

from engine.core.codec import encode, make_decoder, make_signed_decoder
from engine.core.types import AuthorId, LedgerEntry

Count = Annotated[int, msgspec.Meta(ge=0, le=2**62)]
"""A view, sequence number or replica number."""
Hash = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
Batch = tuple[bytes, ...]
"""Encoded ``Signed`` submissions in order. A null batch is empty."""


MessagePosition = tuple[int, int, bytes]
"""A message's view, sequence number and digest, for display. Absent values are 0 or empty."""


class ConsensusMessage(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """Base class of all signed consensus messages."""

    kind: ClassVar[str]
    """The type's name on the wire and in the UI."""
    cluster: Hash
    epoch: Count
    replica: Count


class SlotMessage(ConsensusMessage, frozen=True):
    """Base class of the votes on one sequence number."""

    view: Count
    sequence_number: Count
    digest: Hash

    @property
    def position(self) -> MessagePosition:
        """The view, sequence number and digest, for display."""
        return self.view, self.sequence_number, self.digest


class PrePrepare(SlotMessage, frozen=True, tag="pre-prepare"):
    """PBFT PRE-PREPARE: the primary's proposal of a batch of submissions for a sequence number.

    It also counts as the primary's PREPARE vote.
    """


@final
class Prepare(SlotMessage, frozen=True, tag="prepare"):
    """PBFT PREPARE: a non-primary replica's vote that it accepts the primary's proposal."""


@final
class Commit(SlotMessage, frozen=True, tag="commit"):
    """PBFT COMMIT: a replica's vote that it saw a quorum accept a proposal.

    A quorum of these votes commits the entry and forms its commit certificate.
    """


class Checkpoint(ConsensusMessage, frozen=True, tag="checkpoint"):
    """PBFT CHECKPOINT: a replica's vote on what the ledger's hash is at a sequence number."""

    sequence_number: Count
    chain: Hash

    @property
    def position(self) -> MessagePosition:
        """The sequence number and chain digest, for display. The view is 0."""
        return 0, self.sequence_number, self.chain


class PreparedCertificate(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """Proof that a quorum accepted a proposal: the primary's PRE-PREPARE and the others' PREPAREs."""

    pre_prepare: bytes
    prepares: tuple[bytes, ...]


class StableCheckpoint(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """A checkpoint with a quorum of CHECKPOINT votes as proof. The checkpoint at 0 needs no proof."""

    sequence_number: Count
    chain: Hash
    proof: tuple[bytes, ...]


class ViewChange(ConsensusMessage, frozen=True, tag="view-change"):
    """PBFT VIEW-CHANGE: a replica's vote to replace the primary by moving to ``view``.

    It carries the proposals that the replica saw a quorum accept in earlier views.
    """

    view: Count
    stable: StableCheckpoint
    prepared: tuple[PreparedCertificate, ...]
    """For each sequence number above the stable checkpoint, the prepared certificate of the highest view."""

    @property
    def position(self) -> MessagePosition:
        """The view, for display. The sequence number is 0 and the digest is empty."""
        return self.view, 0, b""


class NewView(ConsensusMessage, frozen=True, tag="new-view"):
    """PBFT NEW-VIEW: a new primary's proof that a quorum voted for its view.

    It also repeats the proposals that must carry over from earlier views.
    """

    view: Count
    view_changes: tuple[bytes, ...]
    pre_prepares: tuple[bytes, ...]

    @property
    def position(self) -> MessagePosition:
        """The view, for display. The sequence number is 0 and the digest is empty."""
        return self.view, 0, b""


class ReplicaStatusMessage(ConsensusMessage, frozen=True, tag="status"):
    """A replica's signed report of its current view and its last executed ledger entry.

    A quorum of matching reports proves where the ledger ends.
    """

    view: Count
    entered: bool
    """False while the view change to ``view`` is in progress."""
    executed: Count
    chain: Hash
    stable: Count

    @property
    def position(self) -> MessagePosition:
        """The view, last executed sequence number and chain digest, for display."""
        return self.view, self.executed, self.chain


class OrderedReply(ConsensusMessage, frozen=True, tag="ordered"):
    """A replica's confirmation to clients that their submissions are in a given ledger entry."""

    sequence_number: Count
    submissions: tuple[tuple[AuthorId, Count], ...]

    @property
    def position(self) -> MessagePosition:
        """The sequence number, for display. The view is 0 and the digest is empty."""
        return 0, self.sequence_number, b""


AnyMessage = (
    PrePrepare
    | Prepare
    | Commit
    | Checkpoint
    | ViewChange
    | NewView
    | ReplicaStatusMessage
    | OrderedReply
)


class BasePacket(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """Base class of all packets."""

    kind: ClassVar[str]
    """The type's name on the wire and in the UI."""


class Vote(BasePacket, frozen=True, tag="vote"):
    """One encoded ``Signed`` message. It is sent as is, without a packet envelope."""

    frame: bytes


class ProposalPacket(BasePacket, frozen=True, tag="proposal"):
    """A packet with the primary's signed proposal (PRE-PREPARE) and the proposed submissions."""

    frame: bytes
    batch: Batch


class RelayPacket(BasePacket, frozen=True, tag="relay"):
    """Submissions that the sender forwards because they have been pending too long."""

    submissions: Batch


class Fetch(BasePacket, frozen=True, tag="fetch"):
    """A request to a peer for up to ``limit`` ledger entries, starting at number ``first``."""

    first: Count
    limit: Count


class Entries(BasePacket, frozen=True, tag="entries"):
    """A reply with ledger entries, each with the quorum's votes that committed it."""

    entries: tuple[LedgerEntry, ...]


class FetchBatches(BasePacket, frozen=True, tag="fetch-batches"):
    """A request to peers for the proposed batches of submissions that have the given hashes."""

    digests: tuple[Hash, ...]


class Batches(BasePacket, frozen=True, tag="batches"):
    """A reply with requested batches of submissions. The receiver identifies each by its hash."""

    batches: tuple[Batch, ...]


class StableCheckpointPacket(BasePacket, frozen=True, tag="stable"):
    """The newest stable checkpoint, for a peer that has an older one."""

    checkpoint: StableCheckpoint


class PreVote(BasePacket, frozen=True, tag="pre-vote"):
    """A replica's request to move to ``view``. Unlike a VIEW-CHANGE, it lets the sender keep voting.

    It needs no signature: it can only cause a view change, which the bus can do by dropping messages.
    """

    epoch: Count
    view: Count


Request = RelayPacket | Fetch | Entries | FetchBatches | Batches | StableCheckpointPacket | PreVote
"""An unsigned packet: a request, or a response that carries its own proof."""
Packet = Vote | ProposalPacket | Request


class Ballot(msgspec.Struct, frozen=True, gc=False):
    """A stored consensus vote: the hash that was voted for, and the signed message."""

    digest: bytes
    frame: bytes
    vote: Prepare | Commit | None = None
    """The decoded vote if its signature is not verified yet. That is deferred until a certificate needs it."""


for _type in (*get_args(AnyMessage), *get_args(Packet)):
    _type.kind = str(_type.__struct_config__.tag)
open_message = make_signed_decoder(cast("type[AnyMessage]", AnyMessage))
"""Decode the message in a frame without verifying its signature. Raises ``Malformed`` if invalid."""
SIGNED = (b"\xc4", b"\xc5", b"\xc6")
"""The possible second bytes of an encoded ``Signed``: MessagePack's bin 8, 16 and 32.

Every other packet starts with its tag instead.
"""
_read_packet = make_decoder(cast("type[ProposalPacket | Request]", ProposalPacket | Request))


def encode_packet(packet: Packet) -> bytes:
    """Return the canonical encoding of ``packet``."""
    return packet.frame if isinstance(packet, Vote) else encode(packet)


def decode_packet(frame: bytes) -> Packet:
    """Decode a packet. The message inside a ``Vote`` is left undecoded.

    Raises:
        engine.core.codec.Malformed: The frame is not a canonically encoded packet.
    """
    return Vote(frame) if frame[1:2] in SIGNED else _read_packet(frame)
