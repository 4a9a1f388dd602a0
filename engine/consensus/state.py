"""The state that all components of a replica share, with helpers that emit effects."""

from engine.consensus.checkpoint import Checkpoints
from engine.consensus.clients import ClientTable, SubmissionQueue
from engine.consensus.committee import Committee
from engine.consensus.effects import (
    AnyRecord,
    Broadcast,
    Effect,
    EpochStartProof,
    Persist,
    ReportEvidence,
    Send,
    VoteRecord,
)
from engine.consensus.epochs import Epochs
from engine.consensus.evidence import ByzantineEvidence, shortest_conflict
from engine.consensus.log import Log, LogSlot
from engine.consensus.messages import (
    Ballot,
    Batch,
    Commit,
    ConsensusMessage,
    Packet,
    Prepare,
    PrePrepare,
    encode_packet,
)
from engine.consensus.pace import PrimaryPaceMonitor
from engine.consensus.quarantine import Quarantine
from engine.consensus.settings import ConsensusSettings
from engine.core.signing import Signer

SlotVoteKind = type[PrePrepare] | type[Prepare] | type[Commit]


class ReplicaState:
    """The state of one replica. The components change it, and ``Replica`` returns its queued effects."""

    def __init__(
        self,
        committee: Committee,
        me: int,
        signer: Signer,
        settings: ConsensusSettings,
        epochs: Epochs,
    ) -> None:
        """Create the state of the replica with the given number, at the start of an epoch.

        The epoch tracker (``epochs``) must have processed all ledger entries so far.
        """
        self.committee = committee
        self.me = me
        self.signer = signer
        self.settings = settings
        self.epochs = epochs
        self.executed, self.chain = epochs.head
        """The last executed sequence number, and the chain digest after it."""
        self.clients = ClientTable()
        self.pending = SubmissionQueue(
            settings.pending_submissions,
            settings.pending_per_author,
            settings.pending_bytes_per_author,
        )
        self.log = Log(settings.window, self.digest_of(()), committee.base[0])
        self.log.end_at(epochs.last_of(committee.epoch))
        self.checkpoints = Checkpoints(committee)
        self.switch_view(0, entered=True)
        self.new_view_frame = b""
        """The NEW-VIEW that started the current view. Empty in view 0."""
        self.view_change_frame = b""
        """This replica's own VIEW-CHANGE while it has not entered ``view``."""
        self.plan_stable = committee.base[0]
        """The stable checkpoint from which the current view started."""
        self.next_number = max(committee.base[0], epochs.head[0]) + 1
        """The sequence number of the primary's next batch."""
        self.began: EpochStartProof | None = None
        """The proof of this epoch's start, or None in the first epoch of this replica's key."""
        self.renounced = 0
        """The replica must not vote in any view below this one, because its votes there may have been lost."""
        self.superseded = False
        """Whether an entry committed by a quorum of the next epoch was seen."""
        self.now_ms = 0
        self.view_ms = 0
        """When the current view was entered."""
        self.progress_ms = 0
        """When the last entry was executed."""
        self.failed_views = 0
        """Number of view changes since the last progress. Each one doubles the timeouts."""
        self.out: list[Effect] = []
        self.quarantine = Quarantine(committee, me)
        self.pace = PrimaryPaceMonitor(settings)

    @property
    def is_at_end(self) -> bool:
        """Whether all entries of this epoch are executed."""
        return self.log.last is not None and self.executed >= self.log.last

    @property
    def is_checkpoint_due(self) -> bool:
        """Whether the last executed entry is a checkpoint of this epoch that is not stable yet."""
        if self.executed % self.settings.checkpoint_period or self.executed <= self.log.low:
            return False
        return self.log.last is None or self.executed <= self.log.last

    @property
    def is_over(self) -> bool:
        """Whether the next epoch may begin: a quorum of this epoch or the next has confirmed this epoch's last entry."""
        last = self.log.last
        if last is None or self.executed < last:
            return False
        return self.superseded or self.checkpoints.stable.sequence_number >= last

    def switch_view(self, view: int, *, entered: bool) -> None:
        """Switch this replica to the given PBFT view. ``entered`` is False while the view change is in progress."""
        self.view = view
        self.entered = entered
        self.primary = self.committee.primary_of(view)
        """The replica number of the view's primary."""
        self.is_primary = self.primary == self.me

    def slot(self, number: int) -> LogSlot | None:
        """Return the voting state for sequence number ``number``, or None if it is out of range."""
        return self.log.slot(number, self.now_ms)

    def digest_of(self, batch: Batch) -> bytes:
        """Return the hash of a batch of submissions, which is the value that replicas vote on."""
        return self.committee.digest_of(batch)

    def timeout_ms(self, base: int) -> int:
        """Return the given base timeout, doubled for each PBFT view in a row that made no progress."""
        return base << min(self.failed_views, self.settings.backoff_doublings)

    def persist(self, *records: AnyRecord) -> None:
        """Queue ``records`` for the write-ahead vote log. They reach the disk before any later effect."""
        self.out.append(Persist(records))

    def broadcast(self, packet: Packet) -> None:
        """Send ``packet`` to all other replicas."""
        self.out.append(Broadcast(encode_packet(packet)))

    def send(self, peer: int, packet: Packet) -> None:
        """Send ``packet`` to one replica."""
        self.out.append(Send(self.committee.ids[peer], encode_packet(packet)))

    def sign(self, message: ConsensusMessage) -> bytes:
        """Sign a consensus message, and return the encoded message with its signature."""
        return self.committee.sign(self.signer, message)

    def sign_for(self, kind: SlotVoteKind, slot: LogSlot, digest: bytes) -> Ballot:
        """Sign and return this replica's vote for the given hash at the slot's sequence number.

        If the replica has already signed a vote of this kind for that slot in this view, that vote
        is returned.
        """
        committee = self.committee
        vote = kind(committee.cluster, committee.epoch, self.me, self.view, slot.number, digest)
        word = vote.kind
        kept = slot.own[word] = slot.own.get(word) or Ballot(digest, self.sign(vote))
        assert kept.digest == digest, f"asked to sign a second {word} for {slot.number}"
        return kept

    def cast(self, kind: type[Prepare] | type[Commit], slot: LogSlot, digest: bytes) -> None:
        """Sign a vote, count it, write it to the vote log and broadcast it."""
        ballot = self.sign_for(kind, slot, digest)
        votes = slot.prepares if kind is Prepare else slot.commits
        votes[self.me] = ballot
        self.out += (Persist((VoteRecord(ballot.frame),)), Broadcast(ballot.frame))

    def accuse(self, first: bytes, second: bytes) -> None:
        """Report two signed messages of one replica as evidence against it, if they conflict.

        Each kind of conflict is reported only once per replica.
        """
        evidence = shortest_conflict(first, second, self.committee)
        if evidence is not None:
            self.report(evidence)

    def report(self, evidence: ByzantineEvidence) -> None:
        """Queue ``evidence`` against a faulty replica for submission to the ledger.

        Each kind of evidence is reported only once per replica.
        """
        if self.quarantine.accuse(evidence):
            self.out.append(ReportEvidence(evidence))

    def oldest_work_ms(self) -> int | None:
        """Return when the oldest pending submission or proposal arrived, or None if there is none."""
        if self.is_at_end:
            return None  # Only CHECKPOINTs are missing, and they do not depend on the primary.
        started = [slot.opened_ms for slot in self.log.undecided(self.executed)]
        if self.log.last is not None:
            # The primary must fill the epoch up to its boundary, so it is late whenever there is no
            # progress.
            started.append(max(self.progress_ms, self.view_ms))
        waiting = next(iter(self.pending.waiting.values()), None)
        if waiting is not None:
            started.append(waiting.since_ms)
        return min(started, default=None)
