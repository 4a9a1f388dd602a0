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
    def place(self) -> MessagePosition:
        """The view, sequence number and digest, for display."""
        return self.view, self.sequence_number, self.digest


class PrePrepare(SlotMessage, frozen=True, tag="pre-prepare"):
    """The primary's assignment of a batch to a sequence number. It also counts as the primary's PREPARE."""


@final
class Prepare(SlotMessage, frozen=True, tag="prepare"):
    """A backup's vote that it accepted this batch for this view and sequence number."""


@final
class Commit(SlotMessage, frozen=True, tag="commit"):
    """A replica's vote that a quorum prepared this batch. A quorum of these is the commit certificate."""


class Checkpoint(ConsensusMessage, frozen=True, tag="checkpoint"):
    """A replica's vote that it executed up to this sequence number and reached this chain digest."""

    sequence_number: Count
    chain: Hash

    @property
    def place(self) -> MessagePosition:
        """The sequence number and chain digest, for display. The view is 0."""
        return 0, self.sequence_number, self.chain


class PreparedCertificate(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """Proof that a batch was prepared: the PRE-PREPARE and q - 1 PREPAREs of distinct backups."""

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
    """The sender has left all views below ``view``, and lists the batches that it prepared in them."""

    view: Count
    stable: StableCheckpoint
    prepared: tuple[PreparedCertificate, ...]
    """For each sequence number above the stable checkpoint, the prepared certificate of the highest view."""

    @property
    def place(self) -> MessagePosition:
        """The view, for display. The sequence number is 0 and the digest is empty."""
        return self.view, 0, b""


class NewView(ConsensusMessage, frozen=True, tag="new-view"):
    """The new primary's proof that a view begins, with the batches that it must propose again."""

    view: Count
    view_changes: tuple[bytes, ...]
    pre_prepares: tuple[bytes, ...]

    @property
    def place(self) -> MessagePosition:
        """The view, for display. The sequence number is 0 and the digest is empty."""
        return self.view, 0, b""


class ReplicaStatusMessage(ConsensusMessage, frozen=True, tag="status"):
    """A replica's report of its progress. A quorum of these for the same head seals a ledger."""

    view: Count
    entered: bool
    """False while the view change to ``view`` is in progress."""
    executed: Count
    chain: Hash
    stable: Count

    @property
    def place(self) -> MessagePosition:
        """The view, last executed sequence number and chain digest, for display."""
        return self.view, self.executed, self.chain


class OrderedReply(ConsensusMessage, frozen=True, tag="ordered"):
    """A reply to clients that their submissions (author, counter) were ordered at a sequence number."""

    sequence_number: Count
    submissions: tuple[tuple[AuthorId, Count], ...]

    @property
    def place(self) -> MessagePosition:
        """The sequence number, for display. The view is 0 and the digest is empty."""
        return 0, self.sequence_number, b""


SlotVote = PrePrepare | Prepare | Commit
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
    """A signed PRE-PREPARE together with its batch."""

    frame: bytes
    batch: Batch


class RelayPacket(BasePacket, frozen=True, tag="relay"):
    """Submissions that the sender forwards because they have been pending too long."""

    submissions: Batch


class Fetch(BasePacket, frozen=True, tag="fetch"):
    """A request for up to ``limit`` entries, starting at ``first``."""

    first: Count
    limit: Count


class Entries(BasePacket, frozen=True, tag="entries"):
    """Ordered entries, each with its commit certificate."""

    entries: tuple[LedgerEntry, ...]


class FetchBatches(BasePacket, frozen=True, tag="fetch-batches"):
    """A request for batches by digest."""

    digests: tuple[Hash, ...]


class Batches(BasePacket, frozen=True, tag="batches"):
    """The response to ``FetchBatches``. The receiver identifies each batch by its digest."""

    batches: tuple[Batch, ...]


class StableCheckpointPacket(BasePacket, frozen=True, tag="stable"):
    """The newest stable checkpoint, for a peer that has an older one."""

    checkpoint: StableCheckpoint


Request = RelayPacket | Fetch | Entries | FetchBatches | Batches | StableCheckpointPacket
"""An unsigned packet: a request, or a response that carries its own proof."""
Packet = Vote | ProposalPacket | Request


class Ballot(msgspec.Struct, frozen=True, gc=False):
    """A stored vote: the digest that was voted for, and the signed frame."""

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
