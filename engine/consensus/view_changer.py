"""Detection of a failed primary, and this replica's part in the view change protocol."""

from collections.abc import Callable

from engine.consensus.checkpoint import ReplicaDiverged
from engine.consensus.cluster.quorum import NEW_VIEW_BYTES, max_view_change_bytes
from engine.consensus.committee import FrameRejected
from engine.consensus.effects import NewViewRecord, VoteRecord
from engine.consensus.evidence import BAD_NEW_VIEW, ByzantineEvidence
from engine.consensus.execution import Execution
from engine.consensus.messages import (
    Ballot,
    NewView,
    PrePrepare,
    PreVote,
    ViewChange,
    Vote,
)
from engine.consensus.ordering import NormalCaseProtocol
from engine.consensus.state import ReplicaState
from engine.consensus.view_change import NewViewPlan, check_view_change, select, verify_new_view


class ViewChanger:
    """One replica's part in PBFT view changes, which replace a failed or slow primary.

    A VIEW-CHANGE is a promise never to vote in the old view again, so a replica that sent one alone
    could not vote until the next view change. A timeout therefore sends only a pre-vote, and the
    replica leaves its view once f + 1 replicas want to.

    A callback (``behind``) reports whether this replica is provably lagging.
    """

    def __init__(
        self,
        state: ReplicaState,
        ordering: NormalCaseProtocol,
        execution: Execution,
        behind: Callable[[], bool],
    ) -> None:
        """Operate on ``state``, and pass the PRE-PREPAREs of a new view to ``ordering``."""
        self._state = state
        self._ordering = ordering
        self._execution = execution
        self._behind = behind
        self._newest: dict[int, tuple[ViewChange, bytes]] = {}
        self._pre_votes: dict[int, int] = {}
        """The highest view for which each replica has sent a pre-vote."""
        self._pre_vote_ms = 0
        self.resumed_view: int | None = None
        """The view in which this replica restarted. It may have forgotten a pre-vote in that view."""
        self._deadline_ms: int | None = None
        self._resend_ms = 0
        self._paced_ms = state.now_ms

    def restored(self) -> None:
        """After a restart, count this replica's own VIEW-CHANGE vote if it had cast one before."""
        frame = self._state.view_change_frame
        if frame:
            message = self._state.committee.read(frame)
            assert isinstance(message, ViewChange), "the vote log holds what was written"
            self._newest[self._state.me] = (message, frame)

    # --- leaving a view ---------------------------------------------------------------------------

    def tick(self) -> None:
        """Send a pre-vote if a timeout has expired, and resend a pending pre-vote or VIEW-CHANGE."""
        s = self._state
        if self._pre_votes.get(s.me, 0) > s.view:
            is_idle = s.entered and s.oldest_work_ms() is None
            interval_ms = s.settings.idle_status_ms if is_idle else s.settings.status_ms
            if s.now_ms >= self._pre_vote_ms + interval_ms:
                self._pre_vote()
        elif s.entered:
            self._judge()
        elif self._deadline_ms is not None and s.now_ms >= self._deadline_ms:
            self._pre_vote()
        if self.resumed_view == s.view:
            self._repeat_forgotten_pre_vote()
        if not s.entered and s.now_ms >= self._resend_ms:
            self._resend_ms = s.now_ms + 2 * s.settings.status_ms
            s.broadcast(Vote(s.view_change_frame))

    def _repeat_forgotten_pre_vote(self) -> None:
        """Ask the others to follow a peer that may have left on this replica's pre-vote.

        This replica does not count that request, or a Byzantine peer could make it leave alone.
        """
        s = self._state
        is_due = s.now_ms >= self._pre_vote_ms + s.settings.idle_status_ms
        if is_due and any(it.view > s.view for it, _ in self._newest.values()):
            self._pre_vote_ms = s.now_ms
            s.broadcast(PreVote(s.committee.epoch, s.view + 1))

    def _judge(self) -> None:
        """Send a pre-vote if the current primary is stalled or too slow."""
        s = self._state
        judged_ms, self._paced_ms = self._paced_ms, s.now_ms
        oldest = s.oldest_work_ms()
        # If this replica is merely lagging, it catches up by fetching. That is not the primary's
        # fault.
        if oldest is None or self._behind():
            return
        if self._overdue(oldest):
            self._pre_vote()
            return
        s.pace.waited(s.now_ms - max(oldest, judged_ms, s.view_ms))
        if s.pace.is_missed:
            s.pace.give_up()
            self._pre_vote()

    def _pre_vote(self) -> None:
        s = self._state
        packet = PreVote(s.committee.epoch, s.view + 1)
        self._pre_vote_ms = s.now_ms
        s.broadcast(packet)
        self.on_pre_vote(s.me, packet)

    def on_pre_vote(self, replica: int, packet: PreVote) -> None:
        """Count a replica's request for a later view.

        Raises:
            FrameRejected: The pre-vote belongs to another epoch.
        """
        if packet.epoch != self._state.committee.epoch:
            raise FrameRejected("from another epoch")
        self._pre_votes[replica] = max(packet.view, self._pre_votes.get(replica, 0))
        self._join()

    def _overdue(self, oldest: int) -> bool:
        s = self._state
        timeout = s.timeout_ms(s.settings.request_timeout_ms)
        since = max(oldest, s.view_ms)
        stalled = s.now_ms - max(since, s.progress_ms) >= timeout
        return stalled or s.now_ms - since >= timeout * s.settings.starvation_factor

    def shun(self) -> None:
        """Discard the VIEW-CHANGE votes of quarantined replicas, and leave the view if its primary is quarantined."""
        s = self._state
        for replica_index in s.quarantine.replica_indexes & self._newest.keys() - {s.me}:
            del self._newest[replica_index]
        if s.primary in s.quarantine.replica_indexes:
            self.start(s.view + 1)

    def start(self, view: int) -> None:
        """Vote to replace the primary: broadcast a PBFT VIEW-CHANGE for ``view``.

        This replica never votes in an earlier view again. Views whose primary is quarantined are skipped.
        """
        s = self._state
        assert view > s.view, "view numbers only increase"
        while s.committee.primary_of(view) in s.quarantine.replica_indexes:
            view += 1
        committee, log = s.committee, s.log
        proofs = tuple(
            slot.proof
            for number, slot in sorted(log.slots.items())
            if slot.proof is not None and number > s.checkpoints.stable.sequence_number
        )
        s.switch_view(view, entered=False)
        s.new_view_frame = b""
        s.failed_views += 1
        log.enter_view(s.now_ms)
        message = ViewChange(
            committee.cluster, committee.epoch, s.me, view, s.checkpoints.stable, proofs
        )
        s.view_change_frame = s.sign(message)
        s.persist(VoteRecord(s.view_change_frame))
        s.broadcast(Vote(s.view_change_frame))
        self._resend_ms = s.now_ms + 2 * s.settings.status_ms
        self._deadline_ms = None
        self._newest[s.me] = (message, s.view_change_frame)
        self._gather()

    def on_view_change(self, message: ViewChange, frame: bytes) -> None:
        """Verify and count a peer's VIEW-CHANGE.

        Raises:
            FrameRejected: The message is too long, is wrongly signed, or has an invalid proof.
        """
        s = self._state
        if len(frame) > max_view_change_bytes(s.committee.n, s.committee.f):
            raise FrameRejected("view-change exceeds the size limit")
        kept = self._newest.get(message.replica)
        if kept is not None and message.view <= kept[0].view:
            if message.view == kept[0].view and message != kept[0]:
                s.accuse(kept[1], frame)
            return
        if message.view < s.view:
            return
        if not s.committee.signed(frame, message):
            raise FrameRejected("invalid signature")
        check_view_change(message, s.committee, s.settings.window)
        self._newest[message.replica] = (message, frame)
        self._join()
        self._gather()

    def _join(self) -> None:
        # f + 1 replicas that request higher views include an honest one (Castro and Liskov 1999,
        # section 4.5.2).
        s = self._state
        wanted = {
            it: view
            for it, view in self._pre_votes.items()
            if it not in s.quarantine.replica_indexes
        }
        for replica, (vote, _) in self._newest.items():
            wanted[replica] = max(vote.view, wanted.get(replica, 0))
        higher = [view for view in wanted.values() if view > s.view]
        if len(higher) >= s.committee.weak_quorum:
            self.start(min(higher))

    def _gather(self) -> None:
        s = self._state
        if s.entered:
            return
        votes = [pair for _, pair in sorted(self._newest.items()) if pair[0].view == s.view]
        if s.is_primary and len(votes) >= s.committee.quorum:
            self._begin(votes[: s.committee.quorum])
            return
        # A replica in a higher view has left this one too, but resends only its newest VIEW-CHANGE.
        # If it were not counted, replicas in two views could wait for each other forever.
        leaving = sum(vote.view >= s.view for vote, _ in self._newest.values())
        if leaving >= s.committee.quorum and self._deadline_ms is None:
            base = s.settings.view_change_timeout_ms
            # Halve it because ``start`` already counted this view as failed. The first attempt gets
            # ``base``.
            self._deadline_ms = s.now_ms + s.timeout_ms(base) // 2

    # --- entering a view --------------------------------------------------------------------------

    def _begin(self, votes: list[tuple[ViewChange, bytes]]) -> None:
        s = self._state
        committee = s.committee
        plan = select([vote for vote, _ in votes], committee)
        headers = tuple(
            s.sign(PrePrepare(committee.cluster, committee.epoch, s.me, s.view, number, digest))
            for number, digest in plan.slots
        )
        frames = tuple(frame for _, frame in votes)
        message = NewView(committee.cluster, committee.epoch, s.me, s.view, frames, headers)
        frame = s.sign(message)
        self._enter(message, frame, plan)
        s.broadcast(Vote(frame))

    def on_new_view(self, message: NewView, frame: bytes) -> None:
        """Verify a NEW-VIEW and enter its view.

        Raises:
            FrameRejected: The message is too long, wrongly signed or inconsistent. An inconsistent one is
                also reported as evidence.
        """
        s = self._state
        if len(frame) > NEW_VIEW_BYTES:
            raise FrameRejected("new-view exceeds the size limit")
        if message.view < s.view or (message.view == s.view and s.entered):
            if frame != s.new_view_frame and message.view == s.view and s.new_view_frame:
                s.accuse(s.new_view_frame, frame)
            return
        if message.replica != s.committee.primary_of(message.view):
            raise FrameRejected("new-view is from the wrong primary")
        if not s.committee.signed(frame, message):
            raise FrameRejected("invalid signature")
        try:
            plan = verify_new_view(message, s.committee, s.settings.window)
        except FrameRejected:
            culprit = s.committee.ids[message.replica]
            s.report(ByzantineEvidence(culprit, BAD_NEW_VIEW, frame, b""))
            raise
        self._enter(message, frame, plan)

    def _enter(self, message: NewView, frame: bytes, plan: NewViewPlan) -> None:
        s = self._state
        s.switch_view(message.view, entered=True)
        s.new_view_frame, s.view_change_frame = frame, b""
        s.persist(NewViewRecord(frame))
        s.view_ms = s.progress_ms = self._paced_ms = s.now_ms
        s.pace.begin()
        s.log.enter_view(s.now_ms)
        s.pending.enter_view()
        self._deadline_ms = None
        s.plan_stable = plan.stable.sequence_number
        s.checkpoints.offer(plan.stable)
        self._execution.settle()
        s.next_number = s.plan_stable + len(plan.slots) + 1
        for (number, digest), header in zip(plan.slots, message.pre_prepares, strict=True):
            slot = s.slot(number)
            if slot is None:
                continue
            if slot.entry is not None and s.digest_of(slot.entry.batch) != digest:
                raise ReplicaDiverged(
                    f"view {s.view} starts with a different batch at entry {number} than "
                    "this replica committed. Stop this replica and compare the ledgers."
                )
            self._ordering.take_header(slot, Ballot(digest, header))
