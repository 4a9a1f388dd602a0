"""Catch-up of lagging replicas through status messages and state transfer.

The bus may drop any message, so replicas broadcast their progress and send a peer what it lacks:
the NEW-VIEW, the stable checkpoint, or entries with their commit certificates. Ledgers keep the
full history, so state transfer consists of entries only.
"""

from engine.consensus.commit_certificate import InvalidProof, check_entry
from engine.consensus.committee import FrameRejected
from engine.consensus.effects import Broadcast, Serve
from engine.consensus.execution import Execution
from engine.consensus.messages import (
    Batches,
    Entries,
    Fetch,
    FetchBatches,
    ReplicaStatusMessage,
    StableCheckpoint,
    StableCheckpointPacket,
    Vote,
)
from engine.consensus.state import ReplicaState
from engine.consensus.view_change import check_stable


class CatchUp:
    """Broadcasts this replica's status, fetches missing entries and helps lagging peers."""

    def __init__(self, state: ReplicaState, execution: Execution) -> None:
        """Operate on the replica's ``state``, and pass fetched ledger entries to ``execution``."""
        self._state = state
        self._execution = execution
        self._peers: dict[int, tuple[ReplicaStatusMessage, bytes]] = {}
        self._proved: dict[int, int] = {}
        """The newest stable checkpoint that each peer has proved."""
        self._further: set[int] = set()
        """Peers that sent messages of a newer epoch, whose signatures cannot be verified yet."""
        self._last_status: tuple[object, ...] = ()
        self._status_sent_ms: int | None = None
        self._gap_ms: int | None = None
        self._fetch_ms = 0
        self._fetch_count = 0
        self._last_seen_ms: dict[int, int] = {}
        self._helped_ms: dict[int, int] = {}
        self._answered: dict[int, int] = {}

    def behind(self) -> bool:
        """Check whether this replica lags: at least f + 1 peers have executed more ledger entries.

        At most f replicas are faulty, so at least one of those peers is honest.
        """
        return len(self._ahead()) >= self._state.committee.weak_quorum

    def shun(self) -> None:
        """Discard the status reports of quarantined replicas."""
        for replica_index in self._state.quarantine.replica_indexes:
            self._peers.pop(replica_index, None)
            self._last_seen_ms.pop(replica_index, None)

    def in_touch(self) -> bool:
        """Check whether this replica has recently received status messages from enough peers for a quorum.

        "Recently" means within twice the interval at which an idle replica sends its status.
        """
        s = self._state
        since = s.now_ms - 2 * s.settings.idle_status_ms
        live_peers = sum(last_seen_ms >= since for last_seen_ms in self._last_seen_ms.values())
        return live_peers + 1 >= s.committee.quorum

    def _ahead(self) -> list[int]:
        executed = self._state.executed
        ahead = {peer for peer, (it, _) in self._peers.items() if it.executed > executed}
        # A peer with a stable checkpoint ahead of this replica can also supply the entries.
        ahead.update(peer for peer, number in self._proved.items() if number > executed)
        # A peer in a newer epoch can most likely supply them too.
        ahead |= self._further
        return sorted(ahead - self._state.quarantine.replica_indexes) if ahead else []

    # --- sending ----------------------------------------------------------------------------------

    def tick(self, *, is_idle: bool = False) -> None:
        """Broadcast this replica's status if it is due, and fetch missing entries."""
        self._answered.clear()
        self._broadcast_status(is_idle=is_idle)
        s = self._state
        ahead = [] if s.quarantine.is_violated else self._ahead()
        if not ahead:
            self._gap_ms = None
            return
        if self._gap_ms is None:
            self._gap_ms = s.now_ms
        deadline_ms = max(self._gap_ms, s.progress_ms) + s.settings.fetch_ms
        if s.now_ms >= max(deadline_ms, self._fetch_ms):
            self._fetch_count += 1
            self._fetch(ahead[self._fetch_count % len(ahead)])

    def _broadcast_status(self, *, is_idle: bool) -> None:
        s = self._state
        silent = None if self._status_sent_ms is None else s.now_ms - self._status_sent_ms
        if silent is not None and silent < min(s.settings.status_ms, s.settings.idle_status_ms):
            return
        stable = s.checkpoints.stable.sequence_number
        news = (s.view, s.entered, s.executed, stable)
        waits = s.is_at_end or s.oldest_work_ms() is not None
        busy = news != self._last_status or not s.entered or waits
        # An idle process ticks only once in the interval, and that tick may be slightly early.
        interval_ms = s.settings.status_ms if busy else s.settings.idle_status_ms // (1 + is_idle)
        if silent is not None and silent < interval_ms:
            return
        self._last_status, self._status_sent_ms = news, s.now_ms
        committee = s.committee
        message = ReplicaStatusMessage(
            committee.cluster,
            committee.epoch,
            s.me,
            s.view,
            s.entered,
            s.executed,
            s.chain,
            stable,
        )
        s.out.append(Broadcast(s.sign(message), status=True))
        for votes in s.checkpoints.votes.values():
            if s.me in votes:
                s.broadcast(Vote(votes[s.me].frame))

    def _fetch(self, peer: int) -> None:
        s = self._state
        self._fetch_ms = s.now_ms + s.settings.fetch_ms
        s.send(peer, Fetch(s.executed + 1, s.settings.fetch_entries))

    # --- receiving --------------------------------------------------------------------------------

    def on_status(self, status: ReplicaStatusMessage, frame: bytes) -> None:
        """Record a peer's status, and send the peer any NEW-VIEW message or stable checkpoint that it lacks.

        Raises:
            FrameRejected: The signature is invalid.
        """
        s = self._state
        if not s.committee.signed(frame, status):
            raise FrameRejected("invalid signature")
        kept = self._peers.get(status.replica)
        if kept is not None and (
            kept[0].executed == status.executed and kept[0].chain != status.chain
        ):
            s.accuse(kept[1], frame)
        self._peers[status.replica] = (status, frame)
        self._last_seen_ms[status.replica] = s.now_ms
        if s.now_ms < self._helped_ms.get(status.replica, 0):
            return
        older_view = status.view < s.view or (status.view == s.view and not status.entered)
        if older_view and s.entered and s.new_view_frame:
            self._help(status.replica, Vote(s.new_view_frame))
        elif status.stable < s.checkpoints.stable.sequence_number:
            self._help(status.replica, StableCheckpointPacket(s.checkpoints.stable))

    def _help(self, peer: int, packet: Vote | StableCheckpointPacket) -> None:
        s = self._state
        self._helped_ms[peer] = s.now_ms + s.settings.status_ms
        s.send(peer, packet)

    def on_stable(self, peer: int, packet: StableCheckpointPacket) -> None:
        """Accept a peer's newer stable checkpoint, to take effect once this replica has caught up to that entry.

        Raises:
            FrameRejected: The checkpoint's proof is invalid.
        """
        s = self._state
        if packet.checkpoint.sequence_number <= s.checkpoints.stable.sequence_number:
            return
        check_stable(packet.checkpoint, s.committee)
        s.checkpoints.offer(packet.checkpoint)
        self._proved[peer] = packet.checkpoint.sequence_number
        self._execution.settle()

    def on_other_epoch(self, peer: int, epoch: int, handover: StableCheckpoint | None) -> None:
        """Handle a message from a peer that is in a different epoch.

        If the peer is behind, send it the final checkpoint of its epoch (``handover``). If the peer
        is ahead, broadcast this replica's status again.
        """
        s = self._state
        if epoch > s.committee.epoch:
            self._further.add(peer)
            self._last_status = ()
        elif handover is not None and s.now_ms >= self._helped_ms.get(peer, 0):
            self._help(peer, StableCheckpointPacket(handover))

    def on_fetch(self, peer: int, packet: Fetch) -> None:
        """Serve ledger entries to a peer, within the rate limit."""
        s = self._state
        if packet.first > s.executed or self._answers_enough(peer):
            return
        limit = min(packet.limit, s.settings.fetch_entries)
        if packet.first >= 1 and limit >= 1:
            s.out.append(Serve(s.committee.ids[peer], packet.first, limit))

    def on_entries(self, peer: int, packet: Entries) -> None:
        """Verify the ledger entries fetched from a peer, and execute those that are next in sequence.

        Raises:
            FrameRejected: An entry's commit certificate is invalid.
        """
        s = self._state
        before = s.executed
        for entry in packet.entries[: s.settings.fetch_entries]:
            if s.quarantine.is_violated:
                return
            if entry.sequence_number != s.executed + 1:
                continue
            try:
                check_entry(entry, s.epochs.committee)
            except InvalidProof as error:
                raise FrameRejected(str(error)) from None
            if s.is_at_end:
                # A quorum of the next epoch committed it, so this epoch is over.
                s.superseded = True
                return
            slot = s.slot(entry.sequence_number)
            if slot is not None:
                slot.entry = entry
            self._execution.execute(entry)
        self._execution.execute_ready()
        kept = self._peers.get(peer)
        if s.executed > before and kept is not None and kept[0].executed > s.executed:
            self._fetch(peer)

    def on_fetch_batches(self, peer: int, packet: FetchBatches) -> None:
        """Send a peer the batches of submissions that it requested by digest, if this replica has them.

        The reply is limited to the maximum size of one batch.
        """
        s = self._state
        if self._answers_enough(peer):
            return
        found, size = [], 0
        for digest in packet.digests[: s.settings.fetch_entries]:
            batch = s.log.batches.get(digest)
            if batch is None or size + sum(map(len, batch)) > s.settings.batch_bytes:
                continue
            size += sum(map(len, batch))
            found.append(batch)
        if found:
            s.send(peer, Batches(tuple(found)))

    def _answers_enough(self, peer: int) -> bool:
        count = self._answered[peer] = self._answered.get(peer, 0) + 1
        return count > self._state.settings.answers_per_tick
