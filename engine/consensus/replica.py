"""The PBFT replica: events in, effects out. It uses no clock, randomness, network or disk.

The caller performs the effects strictly in order, so that a vote is on disk before it is sent. The
same events in the same order always produce the same effects.
"""

from collections import deque
from collections.abc import Collection, Sequence

from engine.consensus.catch_up import CatchUp
from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.cluster.epoch_history import RECENT_EPOCHS
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee, FrameRejected, OtherEpoch
from engine.consensus.effects import (
    Compact,
    Effect,
    EpochStartProof,
    Event,
    PacketTrace,
    Receive,
    ReplicaHalted,
    ReplicaRetired,
    Submit,
    Tick,
)
from engine.consensus.epochs import Epochs
from engine.consensus.execution import Execution
from engine.consensus.messages import (
    SIGNED,
    AnyMessage,
    Batches,
    Checkpoint,
    Commit,
    Entries,
    Fetch,
    FetchBatches,
    NewView,
    OrderedReply,
    Prepare,
    PrePrepare,
    PreVote,
    ProposalPacket,
    RelayPacket,
    ReplicaStatusMessage,
    Request,
    StableCheckpoint,
    StableCheckpointPacket,
    ViewChange,
    Vote,
)
from engine.consensus.ordering import NormalCaseProtocol
from engine.consensus.quarantine import Application, no_application
from engine.consensus.restore import restore, snapshot
from engine.consensus.resume import ReplicaStartState, first_committee_with_key, vote_log_committee
from engine.consensus.settings import ConsensusSettings
from engine.consensus.state import ReplicaState
from engine.consensus.view_changer import ViewChanger
from engine.core.codec import Malformed
from engine.core.signing import Signer
from engine.core.types import AgentId, LedgerEntry

InfrequentMessage = (
    PrePrepare | Checkpoint | ViewChange | NewView | ReplicaStatusMessage | OrderedReply
)
"""The messages other than PREPARE and COMMIT, which are handled outside the hot path."""


class Replica:
    """The consensus core of one agent."""

    def __init__(
        self,
        committee: Committee,
        agent: AgentId,
        signer: Signer,
        settings: ConsensusSettings,
        resume: ReplicaStartState,
        application: Application = no_application,
    ) -> None:
        """Start the replica of ``agent`` from its saved state (``resume``).

        ``committee`` holds the cluster's initial replicas. The callback ``application`` must
        already have applied every ledger entry that the saved state covers.

        Raises:
            ValueError: ``agent`` is not a member, or the settings do not suit the committee.
        """
        replica_index = committee.index_of(agent)
        if replica_index is None:
            raise ValueError(
                f"{agent} is not an agent of this cluster, whose agents are: "
                f"{', '.join(committee.ids)}"
            )
        settings.checked_for(committee.n, committee.f)
        epochs = resume.epochs or Epochs(committee, settings, resume.head)
        self._application = application
        self._handovers: dict[int, StableCheckpoint] = {}
        """The final checkpoint of each recent epoch for which this replica has the proof."""
        began = [record for record in resume.records if isinstance(record, EpochStartProof)]
        voting = vote_log_committee(epochs, began) or first_committee_with_key(
            signer.public_key, agent, epochs
        )
        self._state = state = ReplicaState(voting, replica_index, signer, settings, epochs)
        self._keep_beginning(began[-1] if began else None)
        state.clients = resume.clients or state.clients
        restore(state, resume.records)
        self._quarantined = resume.quarantined
        state.quarantine.set_quarantined(resume.quarantined)
        self._set_to_work(state)
        if resume.records:
            self._succession.resumed_view = state.view
        self._ticked_ms: int | None = None
        self._halted = self._retired = False
        self._farewell: EpochStartProof | None = None
        """Once retired, the proof of the next epoch's start, which peers may still need from this replica."""
        self._farewell_ms = 0
        self.dropped = 0
        """Number of frames dropped because a peer had too many buffered for a future view."""
        if state.is_checkpoint_due and state.executed not in state.checkpoints.votes:
            # The replica crashed between executing and signing the checkpoint.
            self._execution.checkpoint()
        self._leave_renounced()
        self._ordering.vote_again()

    def _set_to_work(self, state: ReplicaState) -> None:
        """Create all components of the replica for ``state``."""
        self._execution = Execution(state, self._apply)
        self._ordering = NormalCaseProtocol(state, self._execution)
        self._catch_up = CatchUp(state, self._execution)
        self._succession = ViewChanger(
            state, self._ordering, self._execution, self._catch_up.behind
        )
        self._succession.restored()
        self._future: dict[AgentId, deque[Receive]] = {it: deque() for it in state.committee.ids}
        self._replayed = state.view if state.entered else -1
        """The view for which the buffered early messages were last replayed."""
        self._shunned: frozenset[int] = frozenset()

    def _leave_renounced(self) -> None:
        """After a restore from backup, skip the PBFT views in which this replica may already have voted.

        The backup may lack those votes, so voting there again could contradict them.
        """
        s = self._state
        if s.view < s.renounced:
            self._succession.start(s.renounced)

    def _apply(self, entry: LedgerEntry) -> Collection[AgentId]:
        self._quarantined = self._application(entry)
        return self._quarantined

    # --- status for the runtime -------------------------------------------------------------------

    @property
    def view(self) -> int:
        """The view that this replica is in or is changing to."""
        return self._state.view

    @property
    def entered(self) -> bool:
        """False while a view change is in progress."""
        return self._state.entered

    @property
    def primary(self) -> AgentId:
        """The primary of the current view."""
        return self._state.committee.ids[self._state.primary]

    @property
    def executed(self) -> int:
        """The last executed sequence number."""
        return self._state.executed

    @property
    def chain(self) -> bytes:
        """The ledger's running hash after the last executed entry."""
        return self._state.chain

    @property
    def epoch(self) -> int:
        """The epoch that this replica votes in."""
        return self._state.committee.epoch

    @property
    def epoch_config(self) -> Genesis:
        """The cluster configuration (members, keys and policy) of the current epoch."""
        return self._state.committee.genesis

    @property
    def retired(self) -> bool:
        """Whether this replica's key has been replaced."""
        return self._retired

    @property
    def handover(self) -> EpochStartProof | None:
        """The newest epoch configuration with the proof of its start, or None if there is no proof."""
        began = self._farewell or self._state.began
        return began if began is not None and began.proof else None

    @property
    def pending(self) -> int:
        """The number of submissions that are waiting to be committed to the ledger."""
        return len(self._state.pending.waiting)

    @property
    def busy(self) -> bool:
        """Whether work is pending or a view change is in progress."""
        s = self._state
        return not s.entered or s.is_at_end or s.oldest_work_ms() is not None

    @property
    def remembers(self) -> bool:
        """Whether this replica knows every vote that it has cast in the current PBFT view.

        It is False after a restore from backup, until the replica enters a new view.
        """
        return not self._state.renounced or self._state.entered

    @property
    def ready(self) -> bool:
        """Whether the replica can vote: no view change is running, a quorum is reachable, it does not lag."""
        if self._state.quarantine.is_violated or self._retired:
            return False
        return self._state.entered and self._catch_up.in_touch() and not self._catch_up.behind()

    @property
    def phase(self) -> str:
        """The PBFT phase of the oldest unexecuted proposal, or the replica's special state.

        Phases: idle, pre-prepared, prepared, committed. Special states: view-change, halted, retired.
        """
        if self._state.quarantine.is_violated:
            return "halted"
        if self._retired:
            return "retired"
        if not self._state.entered:
            return "view-change"
        for slot in self._state.log.undecided(self._state.executed):
            return "prepared" if "commit" in slot.own else "pre-prepared"
        following = self._state.log.slots.get(self._state.executed + 1)
        return "committed" if following is not None and following.entry is not None else "idle"

    @property
    def holdings(self) -> dict[str, int]:
        """The sizes of all collections that a peer or a client could cause to grow."""
        s = self._state
        return {
            "slots": len(s.log.slots),
            "batches": len(s.log.batches),
            "checkpoints": sum(votes.keys() != {s.me} for votes in s.checkpoints.votes.values()),
            "pending": len(s.pending.waiting),
            "future frames": max(map(len, self._future.values())),
        }

    # --- event handling ---------------------------------------------------------------------------

    def step(self, event: Event) -> Sequence[Effect]:
        """Process one event and return the effects to perform, in order.

        Raises:
            engine.consensus.checkpoint.ReplicaDiverged: More than f replicas are Byzantine, or this
                replica's state is corrupt.
        """
        s = self._state
        if not s.quarantine.voting_peers:
            self._step_halted(event)
        elif type(event) is not Receive or self._receive(event):
            if type(event) is Submit:
                self._submit(event.submission)
            elif type(event) is Tick:
                self._tick(event)
            self._follow_up()
        s = self._state  # The state object is replaced when an epoch begins.
        out, s.out = s.out, []
        return out

    def _follow_up(self) -> None:
        """React to the state changes that an event caused.

        Apply new quarantines, replay messages buffered for a new view, and then halt, start the
        next epoch or propose pending submissions.
        """
        s = self._state
        if s.quarantine.replica_indexes is not self._shunned:
            self._shun()
        if s.entered and s.view != self._replayed:
            self._replay_future()
            self._shun()
        if s.quarantine.is_violated:
            self._halt()
        elif s.log.last is not None and s.is_over:
            self._begin_epoch()
        elif s.pending.unproposed or s.log.last is not None:
            self._ordering.propose()

    def _shun(self) -> None:
        """Discard the buffered messages and reports of any newly quarantined replicas."""
        replica_indexes = self._state.quarantine.replica_indexes
        if self._state.quarantine.is_violated:
            return
        known, self._shunned = self._shunned, replica_indexes
        if replica_indexes != known:
            for replica_index in replica_indexes:
                self._future[self._state.committee.ids[replica_index]].clear()
            self._catch_up.shun()
            self._succession.shun()

    # --- epoch changes ----------------------------------------------------------------------------

    def _begin_epoch(self) -> None:
        """Leave the finished epoch. Start the next one with fresh state, or retire if the key was replaced."""
        old = self._state
        following = old.epochs.committee_after(old.committee.epoch)
        epoch_config, stable = following.genesis, old.checkpoints.stable
        assert isinstance(epoch_config, EpochConfig), (
            "every epoch after the first has an EpochConfig"
        )
        me = old.committee.ids[old.me]
        proof = stable.proof if stable.sequence_number == epoch_config.after else ()
        if epoch_config.agent_keys()[me] != old.signer.public_key:
            self._retired = True
            self._farewell = EpochStartProof(epoch_config, proof) if proof else None
            old.quarantine.ignore_all_peers()
            old.out.append(ReplicaRetired(epoch_config.epoch))
            return
        state = ReplicaState(following, old.me, old.signer, old.settings, old.epochs)
        state.clients, state.now_ms, state.out = old.clients, old.now_ms, old.out
        state.view_ms = state.progress_ms = old.now_ms
        state.renounced = old.renounced
        self._state = state
        self._keep_beginning(EpochStartProof(epoch_config, proof))
        state.quarantine.set_quarantined(self._quarantined)
        self._set_to_work(state)
        state.out.append(Compact(snapshot(state)))
        self._leave_renounced()
        self._shun()

    def _keep_beginning(self, began: EpochStartProof | None) -> None:
        self._state.began = began
        if began is not None and began.proof:
            ended = began.epoch_config.epoch - 1
            self._handovers[ended] = StableCheckpoint(*began.epoch_config.base, began.proof)
            self._handovers = dict(list(self._handovers.items())[-RECENT_EPOCHS:])

    def _halt(self) -> None:
        if not self._state.quarantine.is_violated:
            return
        if not self._halted:
            self._halted = True
            self._state.out.append(ReplicaHalted(tuple(sorted(self._state.quarantine.proven))))

    def _step_halted(self, event: Event) -> None:
        """Handle an event after this replica has stopped voting.

        It only sends its status and serves the ledger entries that peers request.
        """
        self._halt()
        if isinstance(event, Tick):
            self._pass_time(event)
            self._catch_up.tick()
            self._broadcast_final_checkpoint()
        elif isinstance(event, Receive):
            self._receive(event)

    def _broadcast_final_checkpoint(self) -> None:
        """After this replica's key was replaced, periodically broadcast its epoch's final checkpoint.

        Peers can then start the next epoch without waiting for this replica's vote.
        """
        s = self._state
        if self._farewell is not None and s.now_ms >= self._farewell_ms:
            self._farewell_ms = s.now_ms + s.settings.idle_status_ms
            s.broadcast(StableCheckpointPacket(s.checkpoints.stable))

    def _pass_time(self, tick: Tick) -> None:
        s, now_ms = self._state, tick.now_ms
        if self._ticked_ms is None:
            self._ticked_ms = now_ms
        passed = max(0, now_ms - self._ticked_ms)
        self._ticked_ms = now_ms
        was_idle = tick.is_idle and not self.busy
        s.now_ms += min(
            passed, s.settings.idle_status_ms if was_idle else s.settings.longest_tick_ms
        )

    def _tick(self, tick: Tick) -> None:
        self._pass_time(tick)
        self._ordering.relay()
        self._ordering.resend()
        self._succession.tick()
        self._catch_up.tick(is_idle=tick.is_idle)

    def _submit(self, submission: bytes) -> None:
        try:
            self._ordering.submit(submission)
        except FrameRejected as error:
            me = self._state.committee.ids[self._state.me]
            self._state.out.append(PacketTrace(me, "submission", refused=str(error)))

    def _receive(self, event: Receive) -> bool:
        """Process a packet from a peer. Return False if it was just a vote that changed nothing else."""
        s = self._state
        peer, frame = s.quarantine.voting_peers.get(event.peer), event.frame
        kind, message, refused = "unknown", None, ""
        proposal, moved = None, True
        try:
            if peer is None:
                peer = s.committee.index_of(event.peer)
                if peer is None or peer == s.me:
                    raise FrameRejected("sender is not a peer")
                kind = s.committee.unpack(frame).kind
                self._check_asks(kind)
            if frame[1:2] not in SIGNED:
                packet = s.committee.unpack(frame)
                kind = packet.kind
                assert not isinstance(packet, Vote), (
                    "a vote starts with the prefix of a signed frame"
                )
                if not isinstance(packet, ProposalPacket):
                    self._serve(peer, packet)
                    return True
                proposal, frame = packet, packet.frame
            message = s.committee.read(frame)
            kind = message.kind
            if message.replica != peer:
                # Label forwarded messages, or the UI would show honest peers as equivocating.
                kind = f"passed-on {kind}"
                self._handle_forwarded(message, frame, proposal, event)
            # Votes are the hot path. ``type() is`` is much faster on structs than ``match`` or
            # ``isinstance``.
            elif type(message) is Commit or type(message) is Prepare:
                if message.view != s.view or not s.entered:
                    self._check_view(message.view, event)
                moved = self._ordering.on_vote(message, frame)
            else:
                self._receive_message(message, frame, proposal, event)
        except OtherEpoch as error:
            refused = str(error)
            assert peer is not None, "unknown senders are rejected before their frames are read"
            self._catch_up.on_other_epoch(peer, error.epoch, self._handovers.get(error.epoch))
        except (Malformed, FrameRejected) as error:
            refused = str(error)
        finally:
            s.out.append(PacketTrace(event.peer, kind, message, refused))
        return moved

    def _check_asks(self, kind: str) -> None:
        """Reject a packet from a quarantined peer, or from any peer once this replica has halted.

        ``Fetch`` is exempt, because any member may read committed entries.
        """
        if kind != Fetch.kind:
            halted = self._state.quarantine.is_violated or self._retired
            raise FrameRejected("this replica has halted" if halted else "sender is quarantined")

    def _serve(self, peer: int, packet: Request) -> None:
        match packet:
            case RelayPacket():
                for submission in packet.submissions[: self._state.settings.batch_submissions]:
                    self._ordering.submit(submission)
            case Fetch():
                self._catch_up.on_fetch(peer, packet)
            case Entries():
                self._catch_up.on_entries(peer, packet)
            case FetchBatches():
                self._catch_up.on_fetch_batches(peer, packet)
            case Batches():
                self._ordering.on_batches(packet)
            case PreVote():
                self._succession.on_pre_vote(peer, packet)
            case stable:
                self._catch_up.on_stable(peer, stable)

    def _receive_message(
        self,
        message: InfrequentMessage,
        frame: bytes,
        proposal: ProposalPacket | None,
        event: Receive,
    ) -> None:
        """Pass a consensus message that a peer signed itself to the handler for its type.

        ``proposal`` holds the batch of submissions, if one came with the message.
        """
        match message:
            case PrePrepare():
                self._check_view(message.view, event)
                if proposal is None:
                    self._ordering.on_header(message, frame)
                else:
                    self._ordering.on_proposal(proposal, message)
            case Checkpoint():
                self._execution.on_checkpoint(message, frame)
            case ViewChange():
                self._succession.on_view_change(message, frame)
            case NewView():
                self._succession.on_new_view(message, frame)
            case OrderedReply():
                raise FrameRejected("message is for clients, not replicas")
            case status:
                self._catch_up.on_status(status, frame)

    def _handle_forwarded(
        self, message: AnyMessage, frame: bytes, proposal: ProposalPacket | None, event: Receive
    ) -> None:
        """Handle a message that a peer forwarded from another replica.

        Messages that carry their own proof are accepted from any peer. Forwarded votes are checked
        for equivocation, but a vote counts only if it arrives on its signer's own channel.

        Raises:
            FrameRejected: Only the signer may send this kind of message.
        """
        s = self._state
        if message.replica in s.quarantine.replica_indexes:
            raise FrameRejected("signer is quarantined")
        match message:
            case Commit() | Prepare() if message.replica != s.me:
                self._check_view(message.view, event)
                self._ordering.on_shown_vote(message, frame)
            case PrePrepare() if proposal is None:
                self._check_view(message.view, event)
                self._ordering.on_header(message, frame)
            case NewView():
                self._succession.on_new_view(message, frame)
            case _:
                raise FrameRejected("sender is not the signer")

    def _check_view(self, view: int, event: Receive) -> None:
        """Reject a message that is not for the current view, and buffer it if it is for a future view."""
        s = self._state
        if view < s.view:
            raise FrameRejected("from an old view")
        if view > s.view or not s.entered:
            self._keep_for_later(event)
            raise FrameRejected("buffered until its view starts")

    # --- messages for future views ----------------------------------------------------------------

    def _keep_for_later(self, event: Receive) -> None:
        kept, settings = self._future[event.peer], self._state.settings
        kept.append(event)
        while (
            len(kept) > settings.future_frames
            or sum(len(it.frame) for it in kept) > settings.future_bytes
        ):
            kept.popleft()
            self.dropped += 1

    def _replay_future(self) -> None:
        self._replayed = self._state.view
        for kept in self._future.values():
            events = list(kept)
            kept.clear()
            for event in events:
                self._receive(event)
