"""The PBFT wire protocol: signed messages, and the packets that carry them.

A message is signed over its canonical encoding in the consensus signature domain. It includes the
cluster and epoch, so its signature is valid nowhere else. ``replica`` is the signer's index in
``Genesis.agents``. Packets are unsigned, because everything that matters in them carries its own
proof.
"""

from typing import Annotated, ClassVar, cast, final, get_args

import msgspec

from engine.core.codec import encode, opener_of, reader_of
from engine.core.types import AuthorId, Entry

Count = Annotated[int, msgspec.Meta(ge=0, le=2**62)]
"""A view, sequence number or replica number."""
Hash = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
Batch = tuple[bytes, ...]
"""Encoded ``Signed`` submissions in order. A null batch is empty."""


Place = tuple[int, int, bytes]
"""A message's view, sequence number and digest, for display. Absent values are 0 or empty."""


class Message(msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """Base class of all signed consensus messages."""

    kind: ClassVar[str]
    """The type's name on the wire and in the UI."""
    cluster: Hash
    epoch: Count
    replica: Count


class OnSlot(Message, frozen=True):
    """Base class of the votes on one sequence number."""

    view: Count
    sequence_number: Count
    digest: Hash

    @property
    def place(self) -> Place:
        """The view, sequence number and digest, for display."""
        return self.view, self.sequence_number, self.digest


class PrePrepare(OnSlot, frozen=True, tag="pre-prepare"):
    """The primary's assignment of a batch to a sequence number. It also counts as the primary's PREPARE."""


@final
class Prepare(OnSlot, frozen=True, tag="prepare"):
    """A backup's vote that it accepted this batch for this view and sequence number."""


@final
class Commit(OnSlot, frozen=True, tag="commit"):
    """A replica's vote that a quorum prepared this batch. A quorum of these is the commit certificate."""


class Checkpoint(Message, frozen=True, tag="checkpoint"):
    """A replica's vote that it executed up to this sequence number and reached this chain digest."""

    sequence_number: Count
    chain: Hash

    @property
    def place(self) -> Place:
        """The sequence number and chain digest, for display. The view is 0."""
        return 0, self.sequence_number, self.chain


class Prepared(msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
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


class ViewChange(Message, frozen=True, tag="view-change"):
    """The sender has left all views below ``view``, and lists the batches that it prepared in them."""

    view: Count
    stable: StableCheckpoint
    prepared: tuple[Prepared, ...]
    """For each sequence number above the stable checkpoint, the prepared certificate of the highest view."""

    @property
    def place(self) -> Place:
        """The view, for display. The sequence number is 0 and the digest is empty."""
        return self.view, 0, b""


class NewView(Message, frozen=True, tag="new-view"):
    """The new primary's proof that a view begins, with the batches that it must propose again."""

    view: Count
    view_changes: tuple[bytes, ...]
    pre_prepares: tuple[bytes, ...]

    @property
    def place(self) -> Place:
        """The view, for display. The sequence number is 0 and the digest is empty."""
        return self.view, 0, b""


class Status(Message, frozen=True, tag="status"):
    """A replica's report of its progress. A quorum of these for the same head seals a ledger."""

    view: Count
    entered: bool
    """False while the view change to ``view`` is in progress."""
    executed: Count
    chain: Hash
    stable: Count

    @property
    def place(self) -> Place:
        """The view, last executed sequence number and chain digest, for display."""
        return self.view, self.executed, self.chain


class Ordered(Message, frozen=True, tag="ordered"):
    """A reply to clients that their submissions (author, counter) were ordered at a sequence number."""

    sequence_number: Count
    submissions: tuple[tuple[AuthorId, Count], ...]

    @property
    def place(self) -> Place:
        """The sequence number, for display. The view is 0 and the digest is empty."""
        return 0, self.sequence_number, b""


SlotVote = PrePrepare | Prepare | Commit
AnyMessage = PrePrepare | Prepare | Commit | Checkpoint | ViewChange | NewView | Status | Ordered


class Parcel(msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """Base class of all packets."""

    kind: ClassVar[str]
    """The type's name on the wire and in the UI."""


class Vote(Parcel, frozen=True, tag="vote"):
    """One encoded ``Signed`` message. It is sent as is, without a packet envelope."""

    frame: bytes


class Proposal(Parcel, frozen=True, tag="proposal"):
    """A signed PRE-PREPARE together with its batch."""

    frame: bytes
    batch: Batch


class Relay(Parcel, frozen=True, tag="relay"):
    """Submissions that the sender forwards because they have been pending too long."""

    submissions: Batch


class Fetch(Parcel, frozen=True, tag="fetch"):
    """A request for up to ``limit`` entries, starting at ``first``."""

    first: Count
    limit: Count


class Entries(Parcel, frozen=True, tag="entries"):
    """Ordered entries, each with its commit certificate."""

    entries: tuple[Entry, ...]


class FetchBatches(Parcel, frozen=True, tag="fetch-batches"):
    """A request for batches by digest."""

    digests: tuple[Hash, ...]


class Batches(Parcel, frozen=True, tag="batches"):
    """The response to ``FetchBatches``. The receiver identifies each batch by its digest."""

    batches: tuple[Batch, ...]


class Stable(Parcel, frozen=True, tag="stable"):
    """The newest stable checkpoint, for a peer that has an older one."""

    checkpoint: StableCheckpoint


Request = Relay | Fetch | Entries | FetchBatches | Batches | Stable
"""An unsigned packet: a request, or a response that carries its own proof."""
Packet = Vote | Proposal | Request


class Ballot(msgspec.Struct, frozen=True, gc=False):
    """A stored vote: the digest that was voted for, and the signed frame."""

    digest: bytes
    frame: bytes
    vote: Prepare | Commit | None = None
    """The decoded vote if its signature is not verified yet. That is deferred until a certificate needs it."""


for _type in (*get_args(AnyMessage), *get_args(Packet)):
    _type.kind = str(_type.__struct_config__.tag)
open_message = opener_of(cast("type[AnyMessage]", AnyMessage))
"""Decode the message in a frame without verifying its signature. Raises ``Malformed`` if invalid."""
SIGNED = (b"\xc4", b"\xc5", b"\xc6")
"""The possible second bytes of an encoded ``Signed``: MessagePack's bin 8, 16 and 32.

Every other packet starts with its tag instead.
"""
_read_packet = reader_of(cast("type[Proposal | Request]", Proposal | Request))


def encode_packet(packet: Packet) -> bytes:
    """Return the canonical encoding of ``packet``."""
    return packet.frame if isinstance(packet, Vote) else encode(packet)


def decode_packet(frame: bytes) -> Packet:
    """Decode a packet. The message inside a ``Vote`` is left undecoded.

    Raises:
        engine.core.codec.Malformed: The frame is not a canonically encoded packet.
    """
    return Vote(frame) if frame[1:2] in SIGNED else _read_packet(frame)
