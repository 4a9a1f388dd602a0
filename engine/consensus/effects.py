"""The interface of the consensus core: input events, vote log records and output effects."""

import msgspec

from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.messages import (
    AnyMessage,
    MessagePosition,
    PreparedCertificate,
    StableCheckpoint,
)
from engine.core.types import AgentId, LedgerEntry


class Value(msgspec.Struct, frozen=True, gc=False):
    """Base class of the immutable events and effects."""


# --- events ----------------------------------------------------------------------------------


class Receive(Value, frozen=True):
    """Event: a packet arrived from the replica ``peer``, on a bus subject that only it can use."""

    peer: AgentId
    frame: bytes


class Submit(Value, frozen=True):
    """Event: a client sent a signed submission to be committed to the ledger."""

    submission: bytes


class Tick(Value, frozen=True):
    """The current monotonic time. Ticks are a replica's only source of time."""

    now_ms: int
    is_idle: bool = False
    """Whether the process slept on purpose since the last tick, because the replica had no work."""


Event = Receive | Submit | Tick


# --- vote log records, which survive a crash ------------------------------------------------------


class VoteLogRecord(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """Base class of the records in a replica's write-ahead log of its votes."""


class VoteRecord(VoteLogRecord, frozen=True, tag="voted"):
    """A message that this replica signed. It is written to disk before it is sent."""

    frame: bytes


class PrePrepareRecord(VoteLogRecord, frozen=True, tag="accepted"):
    """Write-ahead log record of a PBFT proposal (PRE-PREPARE) that this replica accepted.

    It includes the proposed batch of submissions.
    """

    frame: bytes
    batch: tuple[bytes, ...]


class PreparedRecord(VoteLogRecord, frozen=True, tag="certified"):
    """Write-ahead log record of the proof that a quorum accepted a proposal (PBFT "prepared").

    It is written to disk before the COMMIT vote that depends on it.
    """

    proof: PreparedCertificate


class NewViewRecord(VoteLogRecord, frozen=True, tag="entered"):
    """Write-ahead log record of the PBFT NEW-VIEW message that began this replica's current view."""

    frame: bytes


class StableCheckpointRecord(VoteLogRecord, frozen=True, tag="settled"):
    """Write-ahead log record of the latest checkpoint that a quorum signed.

    Votes on entries up to that checkpoint are no longer needed.
    """

    checkpoint: StableCheckpoint


class EpochStartProof(VoteLogRecord, frozen=True, tag="began"):
    """The configuration of this replica's epoch, with the proof that the epoch began.

    The same message announces the epoch to clients.
    """

    epoch_config: EpochConfig = msgspec.field(name="charter")
    proof: tuple[bytes, ...]
    """A quorum's CHECKPOINTs at the epoch boundary. Empty if the replica inferred the epoch from entries."""


class MinViewRecord(VoteLogRecord, frozen=True, tag="renounced"):
    """Record that this key must not vote below ``view``, in any epoch, because votes may have been lost.

    It is written when an agent is restored from a backup, and is kept as long as the key is in use.
    """

    view: int


AnyRecord = (
    VoteRecord
    | PrePrepareRecord
    | PreparedRecord
    | NewViewRecord
    | StableCheckpointRecord
    | EpochStartProof
    | MinViewRecord
)


# --- effects, to be performed strictly in order ---------------------------------------------------


class Persist(Value, frozen=True):
    """Effect: append records to the write-ahead vote log, durably and before any later effect."""

    records: tuple[AnyRecord, ...]


class Compact(Value, frozen=True):
    """Effect: atomically replace the whole write-ahead vote log with these records."""

    records: tuple[AnyRecord, ...]


class Broadcast(Value, frozen=True):
    """Effect: send a packet to all other replicas.

    If ``status`` is set, the non-voting processes that follow the ledger receive it too.
    """

    frame: bytes
    status: bool = False


class Send(Value, frozen=True):
    """Send a packet to one replica."""

    peer: AgentId
    frame: bytes


class Serve(Value, frozen=True):
    """Read entries from the ledger and send them to one replica."""

    peer: AgentId
    first: int
    limit: int


class Execute(Value, frozen=True):
    """Effect: append the next entry to the ledger and announce it.

    ``chain`` is the ledger's running hash after the entry.
    """

    entry: LedgerEntry
    chain: bytes


class Acknowledge(Value, frozen=True):
    """Effect: send clients a signed confirmation that their submissions are in the ledger."""

    frame: bytes


class ReportEvidence(Value, frozen=True):
    """Report proof of Byzantine behaviour, to be submitted to the log if it is small enough."""

    evidence: ByzantineEvidence


class ReplicaHalted(Value, frozen=True):
    """This replica stopped voting because more than f replicas are proven Byzantine.

    An operator must investigate. The replica still sends its status and serves entries.
    """

    proven: tuple[AgentId, ...]


class ReplicaRetired(Value, frozen=True):
    """This replica stopped voting because its key was replaced."""

    epoch: int


class PacketTrace(Value, frozen=True):
    """A trace record of one received packet and whether it was rejected, for display in the UI."""

    sender: AgentId
    kind: str
    message: AnyMessage | None = None
    """The signed message in the packet, if it could be decoded."""
    refused: str = ""

    @property
    def position(self) -> MessagePosition:
        """The packet's PBFT view, sequence number and digest. Each is 0 or empty if the message has none."""
        return (0, 0, b"") if self.message is None else self.message.position


Effect = (
    Persist
    | Compact
    | Broadcast
    | Send
    | Serve
    | Execute
    | Acknowledge
    | ReportEvidence
    | ReplicaHalted
    | ReplicaRetired
    | PacketTrace
)
