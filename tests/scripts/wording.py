"""The short notation of messages in transcripts. Batches are named by their submissions' letters."""

from engine.consensus.committee import Committee
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.messages import (
    AnyMessage,
    Batches,
    Checkpoint,
    Commit,
    Entries,
    Fetch,
    FetchBatches,
    NewView,
    OrderedReply,
    Packet,
    Prepare,
    PrePrepare,
    PreVote,
    ProposalPacket,
    RelayPacket,
    ReplicaStatusMessage,
    StableCheckpointPacket,
    ViewChange,
    Vote,
)
from engine.core.codec import decode
from engine.core.types import Signed, Submission

FIRST = ord("a")


class Wording:
    """A formatter for the messages of one committee."""

    def __init__(self, committee: Committee, null: bytes) -> None:
        """``null`` is the digest of the null batch."""
        self._committee = committee
        self._batches = {null: "[]"}

    def learn(self, digest: bytes, batch: tuple[bytes, ...]) -> str:
        """Return the text for a batch, and remember it for the batch's digest."""
        letters = [
            chr(FIRST + decode(decode(frame, Signed).payload, Submission).counter)
            for frame in batch
        ]
        self._batches[digest] = f"[{' '.join(letters)}]"
        return self._batches[digest]

    def batch(self, digest: bytes) -> str:
        """Return the text for a digest."""
        return self._batches.get(digest, "[?]")

    def packet(self, packet: Packet) -> str:
        """Format a packet."""
        match packet:
            case Vote() | ProposalPacket():
                return self.message(self._committee.read(packet.frame))
            case RelayPacket():
                return f"relay of {len(packet.submissions)}"
            case Fetch():
                return f"fetch from #{packet.first}"
            case Entries():
                numbers = [f"#{entry.sequence_number}" for entry in packet.entries]
                return f"entries {' '.join(numbers) or 'none'}"
            case PreVote():
                return f"pre-vote for v{packet.view}"
            case FetchBatches():
                return f"fetch-batches {' '.join(map(self.batch, packet.digests))}"
            case Batches():
                return f"batches ({len(packet.batches)})"
            case StableCheckpointPacket():
                return f"stable #{packet.checkpoint.sequence_number}"

    def message(self, message: AnyMessage) -> str:
        """Format a signed message."""
        word = message.kind
        match message:
            case PrePrepare() | Prepare() | Commit():
                slot = f"v{message.view} #{message.sequence_number}"
                return f"{word} {slot} {self.batch(message.digest)}"
            case Checkpoint() | OrderedReply():
                return f"{word} #{message.sequence_number}"
            case ViewChange():
                shown = [self._shown(proof.pre_prepare) for proof in message.prepared]
                stable = message.stable.sequence_number
                above = f" above #{stable}" if stable else ""
                return f"{word} to v{message.view}{above}, prepared {', '.join(shown) or 'nothing'}"
            case NewView():
                begins = [self._shown(frame) for frame in message.pre_prepares]
                return f"{word} v{message.view}, begins with {', '.join(begins) or 'nothing'}"
            case ReplicaStatusMessage():
                return f"{word} v{message.view} at #{message.executed}"

    def _shown(self, frame: bytes) -> str:
        header = self._committee.read(frame)
        assert isinstance(header, PrePrepare)
        return f"#{header.sequence_number} {self.batch(header.digest)} of v{header.view}"

    def evidence(self, evidence: ByzantineEvidence) -> str:
        """Format the evidence against a replica."""
        return f"evidence of {evidence.kind} against {evidence.culprit.removeprefix('agent-')}"
