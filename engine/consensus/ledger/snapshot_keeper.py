"""Periodic snapshots of the state machine. The next start resumes from the newest confirmed one.

Every process that applies the log captures its state at the same entries. Agents submit the digest
of that state to the log (``StateDigestReported``). Once a quorum agrees on a digest that matches this process's
own, the state is written to disk with their signatures.
"""

import sqlite3
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple, Protocol

import msgspec
import structlog

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee
from engine.consensus.ledger.compressed import MAX_STATE_BYTES, compress_bytes, decompress_bounded
from engine.consensus.ledger.replay import Replay, SignedStateDigest, snapshot_head_and_epochs
from engine.consensus.ledger.snapshot import (
    SignedSnapshot,
    digest_of_state,
    read_snapshot,
    snapshot_path,
    verify_snapshot,
    write_snapshot,
)
from engine.consensus.ledger.sqlite import LedgerDamaged, SqliteLedger
from engine.consensus.state_machine.state_digests import has_digest_quorum
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Verifier
from engine.core.types import AgentId, StateDigestReported

SNAPSHOT_PERIOD = 1024
"""Number of entries between snapshots.

The digests of five agents add at most five entries, so an idle log becomes idle again. Replaying
one period at startup takes about a second.
"""
MIN_SNAPSHOT_FORMAT = 2
"""The first format with snapshots. Clusters of format 1 do not accept the ``StateDigestReported`` operation."""

log = structlog.get_logger()


class SnapshotExtension(Protocol):
    """Additional state that a process derives from the log and stores with its snapshots."""

    def state(self) -> bytes:
        """Serialize the whole state."""
        ...

    def resume(self, state: bytes) -> None:
        """Restore a serialized state.

        Raises:
            Malformed: The state is from an incompatible release. Nothing was changed.
        """
        ...


class UnconfirmedSnapshot(NamedTuple):
    """A captured state that a quorum has not confirmed yet."""

    summed: StateDigestReported
    state: bytes
    beside: bytes


class SnapshotKeeper:
    """Takes, confirms and stores the snapshots of one process."""

    def __init__(
        self,
        replay: Replay,
        store: SqliteLedger,
        beside: SnapshotExtension | None = None,
        *,
        archives: int | None = None,
        period: int = SNAPSHOT_PERIOD,
    ) -> None:
        """Keep snapshots of ``replay`` next to the ledger ``store``.

        Args:
            replay: The replay whose state is captured.
            store: The ledger that is being replayed.
            beside: Additional state to store with each snapshot.
            archives: The number of ledger archives to keep, or None for all.
            period: The number of entries between snapshots. It must be the same across the cluster,
                or no quorum can agree.
        """
        self._archives = archives
        self._period = period
        self._replay = replay
        self._store = store
        self._beside = beside
        self._path = snapshot_path(store.path)
        self._held: UnconfirmedSnapshot | None = None
        self._proved: SignedSnapshot | None = None
        self._submitted_number = 0
        self._from = store.head[0] - 2 * period
        """No snapshots are taken up to this entry, because they would already be obsolete."""
        self.kept = 0
        """The entry number of the snapshot on disk, or 0 if there is no usable one."""
        self._moves = True
        """Whether there may be entries to archive."""

    def start(self) -> int:
        """Restore the snapshot on disk, and return the number of the next entry to apply.

        Without a usable snapshot, that is entry 1.

        Raises:
            LedgerDamaged: The ledger does not go back far enough.
        """
        try:
            snapshot = read_snapshot(self._path)
            if snapshot is not None:
                self._resume(snapshot)
                self.kept = snapshot.number
                log.info(
                    "begun_from_snapshot", entry=self.kept, then=self._store.head[0] - self.kept
                )
        except Malformed as error:
            log.warning("snapshot_not_used", path=str(self._path), why=str(error), remedy=_REMEDY)
        if self.kept < self._store.begins[0]:
            raise LedgerDamaged(
                f"{self._store.path}: the ledger starts after entry "
                f"{self._store.begins[0]}, and its snapshot cannot be used. Move both "
                f"{self._path.name} and the ledger away, and they will be fetched again."
            )
        return self.kept + 1

    def _resume(self, snapshot: SignedSnapshot) -> None:
        state = verify_snapshot(snapshot, self._store.epochs.committees)
        number, chain = snapshot_head_and_epochs(state)[0]
        if number != snapshot.number or self._store.chain_at(number) != chain:
            raise Malformed(
                f"entry {snapshot.number} of the ledger is missing or does not match the snapshot"
            )
        if self._beside is None:
            self._replay.resume(state)
            return
        before = self._beside.state()
        self._beside.resume(decompress_bounded(snapshot.beside, MAX_STATE_BYTES))
        try:
            self._replay.resume(state)
        except Malformed:
            self._beside.resume(before)
            raise

    # --- at run time ------------------------------------------------------------------------------

    def on_applied(self, number: int) -> None:
        """Advance snapshotting after the ledger entry ``number`` was applied to the state machine.

        Confirm the pending snapshot if a quorum has signed it, and capture a new one if one is due.
        The entry may not be on disk yet.
        """
        if self._held is not None:
            self._prove(self._held)
        if number % self._period or number <= self._from:
            return
        if self._replay.state_machine.effective_policy.format_version >= MIN_SNAPSHOT_FORMAT:
            state = self._replay.state()
            beside = self._beside.state() if self._beside is not None else b""
            if max(len(state), len(beside)) > MAX_STATE_BYTES:
                log.warning(
                    "state_too_long", entry=number, remedy="none needed: all entries are kept"
                )
                return
            self._held = UnconfirmedSnapshot(
                StateDigestReported(number, digest_of_state(state)), state, beside
            )

    def _prove(self, held: UnconfirmedSnapshot) -> None:
        """Mark the given snapshot as confirmed if a quorum has signed the same hash of the state."""
        signed_digests = [
            it for it in self._replay.sums.values() if it.summed.number == held.summed.number
        ]
        for one in signed_digests:
            alike = [
                it for it in signed_digests if (it.epoch, it.summed) == (one.epoch, one.summed)
            ]
            if len(alike) < self._replay.state_machine.genesis.quorum:
                continue
            self._held = None
            if one.summed == held.summed:
                self._proved = _snapshot_of(held, alike)
            else:
                # Another release may serialize the state differently. Any other cause needs
                # investigation.
                log.warning("state_differs_from_quorum", entry=held.summed.number)
            return

    def due(self, agent: AgentId) -> StateDigestReported | None:
        """Return the hash of the pending snapshot for ``agent`` to submit to the ledger.

        Return None if there is no pending snapshot, or if the agent or a quorum has already
        submitted its hash.
        """
        held, state_machine = self._held, self._replay.state_machine
        if held is None or held.summed.number <= self._submitted_number:
            return None
        reported = state_machine.sums.get(agent)
        if reported is not None and reported.number >= held.summed.number:
            return None
        return None if has_digest_quorum(state_machine, held.summed.number) else held.summed

    def mark_submitted(self, summed: StateDigestReported) -> None:
        """Record that the given snapshot hash has been submitted to the ledger."""
        self._submitted_number = summed.number

    def settle(self) -> None:
        """Write a confirmed snapshot once the ledger has its entries, and archive old entries."""
        try:
            if self._proved is not None and self._proved.number <= self._store.head[0]:
                self._keep(self._proved)
            if self._moves:
                self._make_room()
        except (OSError, sqlite3.Error, LedgerDamaged) as error:
            # No data is lost, and a full disk must not stop consensus on a remediation.
            log.warning(
                "snapshot_not_kept", why=str(error), remedy="free disk space; no data is lost"
            )
            self._proved, self._moves = None, False

    def _keep(self, snapshot: SignedSnapshot) -> None:
        # Sync first: a snapshot is useless if a power failure loses the entries that it covers.
        self._store.sync()
        write_snapshot(self._path, snapshot)
        self.kept, self._proved, self._moves = snapshot.number, None, True
        log.info("snapshot_kept", entry=self.kept)

    def _make_room(self) -> None:
        """Move ledger entries from before the snapshot into one archive file, and prune old archives.

        Nothing happens if there are too few entries for an archive.
        """
        # Lagging peers fetch the newest entries, so keep one period of them out of the archives.
        self._moves = self._store.archive(self.kept - self._period)
        if self._moves and self._archives is not None:
            gone = self._store.forget(self._archives)
            if gone:
                log.info(
                    "entries_forgotten",
                    count=gone,
                    remedy="none needed: the engine keeps all entries",
                )


_REMEDY = "none needed: the whole ledger is replayed, and the next snapshot replaces this one"


def _snapshot_of(held: UnconfirmedSnapshot, sums: list[SignedStateDigest]) -> SignedSnapshot:
    beside = compress_bytes(held.beside) if held.beside else b""
    signed = tuple(it.signed for it in sums)
    return SignedSnapshot(held.summed.number, compress_bytes(held.state), signed, beside)


def start_ledger_from_snapshot(
    source: Path, store: SqliteLedger, epoch_configs: Sequence[Genesis]
) -> None:
    """Initialize an empty ledger from another ledger's snapshot, if a quorum signed that snapshot.

    The signatures are checked against the cluster's verified epoch configurations. If the snapshot
    is unusable, the ledger stays empty and all entries are fetched.
    """
    if store.head[0]:
        return
    committees = [Committee(it, Ed25519Verifier()) for it in epoch_configs]
    try:
        snapshot = read_snapshot(snapshot_path(source))
        if snapshot is None:
            return
        head, kept = snapshot_head_and_epochs(verify_snapshot(snapshot, committees))
    except Malformed as error:
        log.warning("snapshot_not_used", path=str(source), why=str(error))
        return
    write_snapshot(snapshot_path(store.path), msgspec.structs.replace(snapshot, beside=b""))
    store.begin_after(head, kept)
    log.info("snapshot_taken_over", entry=snapshot.number)
