"""Execution of committed ledger entries in order, with replies to clients and checkpoints."""

from engine.consensus.clients import Key
from engine.consensus.committee import FrameRejected
from engine.consensus.effects import Acknowledge, Compact, Execute, VoteRecord
from engine.consensus.messages import Ballot, Checkpoint, OrderedReply, Vote
from engine.consensus.quarantine import Application
from engine.consensus.restore import snapshot
from engine.consensus.state import ReplicaState
from engine.core.types import LedgerEntry


class Execution:
    """Executes, in order, the ledger entries that this replica committed or fetched from peers."""

    def __init__(self, state: ReplicaState, application: Application) -> None:
        """Operate on the replica's ``state``.

        The callback ``application`` applies each ledger entry and returns the quarantined agents.
        """
        self._state = state
        self._application = application

    def execute_ready(self) -> None:
        """Execute all committed entries that are next in sequence."""
        s = self._state
        while not s.quarantine.is_violated:
            slot = s.log.slots.get(s.executed + 1)
            if slot is None or slot.entry is None:
                return
            self.execute(slot.entry)

    def execute(self, entry: LedgerEntry) -> None:
        """Execute the next entry. Its certificate must already be verified."""
        s, number = self._state, entry.sequence_number
        assert number == s.executed + 1, "executed out of order"
        filled = s.log.last is not None
        s.epochs.take(entry)
        s.executed, s.chain = s.epochs.head
        if s.epochs.boundary is not None:
            s.log.end_at(s.epochs.boundary)
        s.progress_ms = s.now_ms
        if s.entered and entry.view == s.view and (entry.batch or filled):
            s.failed_views = 0
            s.pace.executed()
        s.out.append(Execute(entry, s.chain))
        s.quarantine.set_quarantined(self._application(entry))
        keys = s.clients.note(entry, s.committee.known_submission)
        for key in keys:
            s.pending.discard(key)
        for author in {author for author, _ in keys}:
            # A faulty author can get so far ahead that its own pending submission falls below the
            # floor.
            s.pending.discard_up_to(author, s.clients.floor(author))
        if keys:
            self.acknowledge(number, keys)
        if s.is_checkpoint_due:
            self.checkpoint()

    def acknowledge(self, number: int, keys: tuple[Key, ...]) -> None:
        """Confirm to clients that the submissions with the given IDs are in the given ledger entry."""
        s = self._state
        notice = OrderedReply(s.committee.cluster, s.committee.epoch, s.me, number, keys)
        s.out.append(Acknowledge(s.sign(notice)))

    def checkpoint(self) -> None:
        """Sign and broadcast a PBFT CHECKPOINT vote with this replica's current ledger hash."""
        s = self._state
        vote = Checkpoint(s.committee.cluster, s.committee.epoch, s.me, s.executed, s.chain)
        ballot = Ballot(s.chain, s.sign(vote))
        s.checkpoints.record_executed(s.executed, s.chain)
        s.checkpoints.votes.setdefault(s.executed, {})[s.me] = ballot
        s.persist(VoteRecord(ballot.frame))
        s.broadcast(Vote(ballot.frame))
        s.checkpoints.count(s.executed)
        self.settle()

    def on_checkpoint(self, vote: Checkpoint, frame: bytes) -> None:
        """Count a peer's PBFT CHECKPOINT vote.

        Raises:
            FrameRejected: The vote's sequence number is out of range or its signature is invalid.
        """
        s = self._state
        number = vote.sequence_number
        if number % s.settings.checkpoint_period or not s.log.low < number <= s.log.high:
            raise FrameRejected("sequence number is outside the window")
        votes = s.checkpoints.votes.setdefault(number, {})
        kept = votes.get(vote.replica)
        if kept is not None and kept.digest == vote.chain:
            return
        if not s.committee.signed(frame, vote):
            raise FrameRejected("invalid signature")
        if kept is not None:
            s.accuse(kept.frame, frame)
            return
        votes[vote.replica] = Ballot(vote.chain, frame)
        s.checkpoints.count(number)
        self.settle()

    def settle(self) -> None:
        """If a new checkpoint has become stable, discard the votes up to it, in memory and on disk."""
        s = self._state
        if s.checkpoints.advance():
            s.log.collect(s.checkpoints.stable.sequence_number)
            s.out.append(Compact(snapshot(s)))
