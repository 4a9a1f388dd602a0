"""PBFT normal-case operation: pre-prepare, prepare, commit (Castro and Liskov 1999, section 4.2)."""

from itertools import islice

from engine.consensus.committee import FrameRejected
from engine.consensus.effects import PreparedRecord, PrePrepareRecord
from engine.consensus.execution import Execution
from engine.consensus.log import LogSlot, certificate_of
from engine.consensus.messages import (
    Ballot,
    Batch,
    Batches,
    Commit,
    FetchBatches,
    Prepare,
    PreparedCertificate,
    PrePrepare,
    ProposalPacket,
    RelayPacket,
    Vote,
)
from engine.consensus.state import ReplicaState
from engine.core.types import LedgerEntry

MAX_RESENT = 12
"""Maximum number of batches or submissions that are resent at a time, oldest first."""


class NormalCaseProtocol:
    """Accepts submissions and commits them in batches by PBFT's pre-prepare, prepare and commit."""

    def __init__(self, state: ReplicaState, execution: Execution) -> None:
        """Operate on the replica's ``state``, and pass committed ledger entries to ``execution``."""
        self._state = state
        self._execution = execution
        self._fetch_batches_ms = 0

    # --- submissions -------------------------------------------------------------------------

    def submit(self, frame: bytes) -> None:
        """Queue a submission for consensus. If it is already in the ledger, confirm that again.

        Raises:
            FrameRejected: The submission is malformed or wrongly signed, or the queue is full.
        """
        s = self._state
        if len(frame) > s.settings.submission_bytes:
            raise FrameRejected(f"submission of {len(frame)} bytes is too long")
        key = s.committee.read_submission(frame)
        number = s.clients.number_of(key)
        if number is not None:
            self._execution.acknowledge(number, (key,))
            return
        if key in s.pending.waiting or s.clients.knows(key):
            return
        s.committee.check_submission(frame, key)
        if not s.pending.add(key, frame, s.now_ms):
            raise FrameRejected("too many submissions are waiting")

    def relay(self) -> None:
        """Forward submissions that have waited too long: first to the primary, then to all replicas."""
        s = self._state
        first: list[bytes] = []
        again: list[bytes] = []
        room = s.settings.batch_bytes
        for item in islice(s.pending.waiting.values(), MAX_RESENT):
            delay_ms = item.relay_delay_ms or s.settings.relay_ms
            if s.now_ms - max(item.since_ms, item.relayed_ms) >= delay_ms:
                room -= len(item.frame)
                if room < 0:
                    break  # Leave the rest for the next tick, so that each packet fits in a frame.
                (again if item.relay_delay_ms else first).append(item.frame)
                item.relayed_ms = s.now_ms
                item.relay_delay_ms = min(2 * delay_ms, s.settings.max_resend_ms)
        if first and not s.is_primary:
            s.send(s.primary, RelayPacket(tuple(first)))
        if again:
            s.broadcast(RelayPacket(tuple(again)))

    # --- pre-prepare -------------------------------------------------------------------------

    def propose(self) -> None:
        """If this replica is the primary, propose batches of the pending submissions.

        It stops when the limit on uncommitted proposals is reached.
        """
        s = self._state
        if not (s.entered and s.is_primary) or s.executed < s.plan_stable:
            return
        s.next_number = max(s.next_number, s.executed + 1, s.log.low + 1)
        while s.next_number <= min(s.log.high, s.executed + s.settings.in_flight):
            keys, batch = s.pending.cut(s.settings.batch_submissions, s.settings.batch_bytes)
            # Null batches are proposed only to fill an ending epoch. Also wait while a re-proposed
            # batch is being fetched, since it may contain the same submissions.
            if (not batch and s.log.last is None) or self._missing():
                return
            # Create the slot only now, because its age measures how long the primary has had this
            # work.
            slot = s.slot(s.next_number)
            assert slot is not None, "the next number lies between the watermarks"
            s.next_number += 1
            digest = s.digest_of(batch)
            slot.header = slot.first_header = s.sign_for(PrePrepare, slot, digest)
            s.log.batches[digest] = batch
            s.pending.mark(keys)
            self._vote_to_prepare(slot, slot.header, announce=True)

    def on_proposal(self, proposal: ProposalPacket, header: PrePrepare) -> None:
        """Validate a proposal from the primary and, if it is valid, vote for it.

        Raises:
            FrameRejected: The proposal is invalid or its sequence number is out of range.
        """
        s = self._state
        slot = s.slot(header.sequence_number)
        if slot is None:
            raise FrameRejected("sequence number is outside the window")
        if not self._first_header(slot, header, proposal.frame):
            return
        if slot.header is not None:
            self.on_batches(Batches((proposal.batch,)))
            return
        if header.sequence_number <= s.executed or slot.entry is not None:
            return
        if s.digest_of(proposal.batch) != header.digest:
            raise FrameRejected("batch does not match its digest")
        self._check_batch(header.sequence_number, proposal.batch)
        s.log.batches[header.digest] = proposal.batch
        # Use the first frame, which was verified. This frame may carry a different, invalid
        # signature.
        assert slot.first_header is not None, "set by the check above"
        self.take_header(slot, slot.first_header)

    def on_header(self, header: PrePrepare, frame: bytes) -> None:
        """Compare a proposal (PRE-PREPARE) that a peer forwarded with the one received directly from the primary.

        If the two differ, they are reported as evidence against the primary.

        Raises:
            FrameRejected: The primary did not sign the forwarded proposal.
        """
        slot = self._state.slot(header.sequence_number)
        if slot is not None and slot.first_header is not None:
            self._first_header(slot, header, frame)

    def _first_header(self, slot: LogSlot, header: PrePrepare, frame: bytes) -> bool:
        s = self._state
        if header.replica != s.primary:
            raise FrameRejected("pre-prepare is not from the primary")
        first = slot.first_header
        if first is not None and first.digest == header.digest:
            return True
        if not s.committee.signed(frame, header):
            raise FrameRejected("invalid signature")
        if first is not None:
            s.accuse(first.frame, frame)
            return False
        slot.first_header = Ballot(header.digest, frame)
        return True

    def _check_batch(self, number: int, batch: Batch) -> None:
        s = self._state
        if not batch and s.log.last is not None:
            return
        if not 0 < len(batch) <= s.settings.batch_submissions:
            raise FrameRejected(f"invalid batch size: {len(batch)} submissions")
        if sum(map(len, batch)) > s.settings.batch_bytes:
            raise FrameRejected("batch is too long")
        seen = s.log.keys_in_flight(s.executed, number)
        for frame in batch:
            key = s.committee.open_submission(frame)
            if key in seen or s.clients.knows(key):
                raise FrameRejected("batch repeats a submission")
            seen.add(key)

    # --- prepare and commit ------------------------------------------------------------------

    def take_header(self, slot: LogSlot, header: Ballot) -> None:
        """Accept a proposal (PRE-PREPARE), and vote for it if the proposed submissions are available."""
        s = self._state
        slot.header = header
        if slot.first_header is None:
            slot.first_header = header
        if slot.entry is not None:
            s.log.batches.setdefault(header.digest, slot.entry.batch)
        if header.digest in s.log.batches:
            self._vote_to_prepare(slot, header)

    def _vote_to_prepare(self, slot: LogSlot, header: Ballot, *, announce: bool = False) -> None:
        s = self._state
        batch, leads = s.log.batches[header.digest], s.is_primary
        slot.keys = tuple(map(s.committee.read_submission, batch))
        s.pending.mark(slot.keys)
        slot.accept(header.digest, header.frame)
        for word, votes in (("prepare", slot.prepares), ("commit", slot.commits)):
            for replica, ballot in votes.items():
                if ballot.digest != header.digest:
                    self._forward_vote(slot, word, replica, ballot.frame)
        s.persist(PrePrepareRecord(header.frame, batch))
        if leads:
            slot.own.setdefault("pre-prepare", header)
        if announce:
            s.broadcast(ProposalPacket(header.frame, batch))
        if not leads:
            s.cast(Prepare, slot, header.digest)
        self._prepare(slot)
        self._commit(slot, header.digest)

    def vote_again(self) -> None:
        """After a restart, cast any votes that are missing for proposals accepted before the crash.

        A proposal is written to disk before its PREPARE vote, and a prepared certificate before its
        COMMIT vote.
        """
        s = self._state
        if not s.entered or s.quarantine.is_violated:
            return
        for slot in list(s.log.undecided(s.executed)):
            header = slot.header
            assert header is not None, "an undecided slot has a header"
            if header.digest not in s.log.batches:
                continue
            if not s.is_primary and "prepare" not in slot.own:
                s.cast(Prepare, slot, header.digest)
            proved = (slot.proof_view, slot.proof_digest) == (s.view, header.digest)
            if proved and "commit" not in slot.own:
                s.cast(Commit, slot, header.digest)

    def on_vote(self, vote: Prepare | Commit, frame: bytes) -> bool:
        """Count a PBFT PREPARE or COMMIT vote of the current view.

        Return False if the vote was only stored, so that the caller can skip further processing.

        Raises:
            FrameRejected: The vote is invalid or its sequence number is out of range.
        """
        s = self._state
        slot = s.log.slots.get(vote.sequence_number) or s.slot(vote.sequence_number)
        if slot is None:
            raise FrameRejected("sequence number is outside the window")
        replica, digest, header = vote.replica, vote.digest, slot.header
        is_prepare = type(vote) is Prepare
        if is_prepare and replica == s.primary:
            raise FrameRejected("the primary must not send a prepare")
        votes = slot.prepares if is_prepare else slot.commits
        if header is not None and header.digest == digest and replica not in votes:
            votes[replica] = Ballot(digest, frame, vote)
        elif not self._counts(votes, vote, frame):
            return True
        elif slot.first_header is not None and slot.first_header.digest != digest:
            self._show_header(slot, slot.first_header, vote, frame)
        return self._prepare(slot) if is_prepare else self._commit(slot, digest)

    def _counts(self, votes: dict[int, Ballot], vote: Prepare | Commit, frame: bytes) -> bool:
        """Verify a vote that does not match the proposal, or that is a replica's second vote.

        Return True if it is stored as that replica's vote, which is always its first validly signed one.

        Raises:
            FrameRejected: The signature is invalid.
        """
        s = self._state
        signed, kept = s.committee.signed, votes.get(vote.replica)
        # Signatures are deterministic, so if two different frames hold the same vote, one may be
        # corrupt.
        if kept is not None and (
            kept.frame == frame or (kept.vote is None and kept.digest == vote.digest)
        ):
            return False
        if not signed(frame, vote):
            raise FrameRejected("invalid signature")
        if kept is not None and (kept.vote is None or signed(kept.frame, kept.vote)):
            s.accuse(kept.frame, frame)
            return False
        votes[vote.replica] = Ballot(vote.digest, frame)
        return True

    def _show_header(
        self, slot: LogSlot, first: Ballot, vote: Prepare | Commit, frame: bytes
    ) -> None:
        # A vote for another batch implies another PRE-PREPARE. Two of them prove that the primary
        # equivocated.
        if vote.replica not in slot.shown_to:
            slot.shown_to |= {vote.replica}
            self._state.send(vote.replica, Vote(first.frame))
        self._forward_vote(slot, vote.kind, vote.replica, frame)

    def _forward_vote(self, slot: LogSlot, word: str, replica: int, frame: bytes) -> None:
        # Peers may hold a different vote from that replica. The two would prove that it
        # equivocated.
        if (word, replica) not in slot.forwarded_votes:
            slot.forwarded_votes |= {(word, replica)}
            self._state.broadcast(Vote(frame))

    def on_shown_vote(self, vote: Prepare | Commit, frame: bytes) -> None:
        """Compare a vote that a peer forwarded with the one received directly from its signer.

        If the two differ, they are reported as evidence against the signer. Forwarded votes are not counted.

        Raises:
            FrameRejected: The vote's sequence number is out of range.
        """
        slot = self._state.slot(vote.sequence_number)
        if slot is None:
            raise FrameRejected("sequence number is outside the window")
        votes = slot.prepares if vote.kind == "prepare" else slot.commits
        kept = votes.get(vote.replica)
        if kept is not None and kept.digest != vote.digest:
            self._state.accuse(kept.frame, frame)

    def _prepare(self, slot: LogSlot) -> bool:
        """Send a COMMIT vote if a quorum has accepted the proposal in ``slot``. Return whether a vote was sent.

        The proof of that quorum is written to disk first.
        """
        s = self._state
        wanted = s.committee.quorum - 1  # The PRE-PREPARE counts as the primary's vote.
        if len(slot.prepares) < wanted or "commit" in slot.own:
            return False
        header = slot.header
        if header is None or header.digest not in s.log.batches:
            return False
        prepares = certificate_of(slot.prepares, header.digest, wanted, s.committee.signed)
        if prepares:
            slot.proof = PreparedCertificate(header.frame, prepares)
            slot.proof_view, slot.proof_digest = s.view, header.digest
            s.persist(PreparedRecord(slot.proof))
            s.cast(Commit, slot, header.digest)
            self._commit(slot, header.digest)
        return bool(prepares)

    def _commit(self, slot: LogSlot, digest: bytes) -> bool:
        """Commit the proposal in ``slot`` if a quorum sent COMMIT votes for its hash ``digest``.

        Then execute the entries that are next in sequence. Return whether the proposal was committed.
        """
        s = self._state
        quorum = s.committee.quorum
        if len(slot.commits) < quorum or slot.entry is not None or digest not in s.log.batches:
            return False
        commits = certificate_of(slot.commits, digest, quorum, s.committee.signed)
        if commits:
            slot.entry = LedgerEntry(slot.number, s.view, s.log.batches[digest], commits)
            self._execution.execute_ready()
        return bool(commits)

    # --- retransmission ---------------------------------------------------------------------------

    def _missing(self) -> list[bytes]:
        s = self._state
        return [
            slot.header.digest
            for slot in s.log.undecided(s.executed)
            if slot.header is not None and slot.header.digest not in s.log.batches
        ]

    def resend(self) -> None:
        """Resend this replica's votes on proposals that are slow to commit.

        Also request any proposed batch of submissions that this replica lacks.
        """
        s = self._state
        if not s.entered:
            return
        for slot in list(s.log.undecided(s.executed))[:MAX_RESENT]:
            if slot.resend_delay_ms and s.now_ms >= slot.resend_at_ms:
                self._resend_slot(slot)
            elif slot.resend_delay_ms:
                continue
            delay_ms = 2 * slot.resend_delay_ms or s.settings.resend_ms
            slot.resend_delay_ms = min(delay_ms, s.settings.max_resend_ms)
            slot.resend_at_ms = s.now_ms + slot.resend_delay_ms
        if s.now_ms >= self._fetch_batches_ms and (missing := self._missing()):
            self._fetch_batches_ms = s.now_ms + s.settings.fetch_ms
            s.broadcast(FetchBatches(tuple(missing[:MAX_RESENT])))

    def _resend_slot(self, slot: LogSlot) -> None:
        s = self._state
        header = slot.header
        if s.is_primary and header is not None and header.digest in s.log.batches:
            s.broadcast(ProposalPacket(header.frame, s.log.batches[header.digest]))
        for word in ("prepare", "commit"):
            if word in slot.own:
                s.broadcast(Vote(slot.own[word].frame))

    def on_batches(self, packet: Batches) -> None:
        """Accept batches of submissions that this replica lacked after a view change, and vote on them."""
        s = self._state
        wanted = set(self._missing())
        for batch in packet.batches[:MAX_RESENT]:
            digest = s.digest_of(batch)
            if digest not in wanted:
                continue
            s.log.batches[digest] = batch
            for slot in list(s.log.undecided(s.executed)):
                if slot.header is not None and slot.header.digest == digest:
                    self._vote_to_prepare(slot, slot.header)
