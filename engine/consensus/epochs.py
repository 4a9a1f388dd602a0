"""Tracking of epochs from the log, to determine which keys must sign each entry. No I/O.

Each replica, follower and verifier has its own tracker and passes it every verified entry in order.
The old epoch's keys sign the entry that contains a change and all entries up to the boundary. The
new configuration applies from the next entry on. Only the log can start an epoch.
"""

from collections.abc import Sequence
from typing import get_args

import msgspec

from engine.consensus.clients import submission_in
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.cluster.epoch_history import (
    StoredEpoch,
    append_and_prune,
    expand_epoch,
    shorten_epoch,
)
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.key_holders import KeyIssuer
from engine.consensus.cluster.next_epoch import AgentObservation, Change, OperatorChange
from engine.consensus.committee import Committee
from engine.consensus.digests import chain_link
from engine.consensus.settings import ConsensusSettings, settings_of
from engine.core.codec import Malformed, encode
from engine.core.types import LedgerEntry

_TAGS = tuple(encode(it.__struct_config__.tag) for it in get_args(Change))
"""Wire tags of all configuration changes. A submission that contains none need not be decoded."""


class SavedEpochState(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """Epoch state that is stored with a ledger, so that the ledger need not be read from the start."""

    epoch_configs: tuple[StoredEpoch, ...] = msgspec.field(name="charters", default=())
    pending: tuple[OperatorChange | AgentObservation | KeyIssuer, ...] = ()
    first: int = 0
    used: tuple[bytes, ...] = ()


class Epochs:
    """The sequence of epoch configurations, up to the current position in the log."""

    def __init__(
        self,
        committee: Committee,
        settings: ConsensusSettings | None = None,
        head: tuple[int, bytes] | None = None,
        kept: SavedEpochState | None = None,
        *,
        keeps_all: bool = False,
    ) -> None:
        """Start tracking epochs from the start of the ledger, given the cluster's initial replicas.

        To resume instead, pass the last processed entry's number and hash (``head``) and the saved
        epoch state (``kept``). ``keeps_all`` turns off the pruning of old epochs.
        """
        chosen = settings or settings_of(committee.genesis)
        self.committees: list[Committee] = [committee]
        """The committee of each epoch that is not pruned, in order."""
        self._keeps_all = keeps_all
        self._changes = EpochChanges(
            committee.genesis, committee.verifier, chosen.checkpoint_period
        )
        self.head: tuple[int, bytes] = head or committee.genesis.base
        """The number of the last processed entry, and the chain digest after it."""
        self.boundary: int | None = None
        """The number of the current epoch's last entry, or None while no change is pending."""
        self._stored: list[StoredEpoch] = []
        """The configurations of the committees after the first, in their stored form."""
        for stored in kept.epoch_configs if kept else ():
            self._begin(stored)
        if kept is not None:
            self._changes.resume(kept.pending, kept.first, kept.used)
            self.boundary = self._changes.boundary

    @property
    def committee(self) -> Committee:
        """The set of replicas whose keys must sign the next ledger entry."""
        return self.committees[-1]

    @property
    def epoch_config(self) -> Genesis:
        """The cluster configuration (members, keys and policy) that applies to the next ledger entry."""
        return self.committee.genesis

    @property
    def epoch_configs(self) -> Sequence[Genesis]:
        """The cluster's initial configuration (genesis) and those of the kept later epochs, in order."""
        return [committee.genesis for committee in self.committees]

    def last_of(self, epoch: int) -> int | None:
        """Return the number of the last entry of ``epoch``, or None if it is not known yet.

        The pruned epochs that follow ``epoch`` count as part of it.
        """
        if epoch < self.committee.epoch:
            return self.committee_after(epoch).base[0]
        return self.boundary if epoch == self.committee.epoch else None

    def committee_after(self, epoch: int) -> Committee:
        """Return the committee of the first kept epoch after ``epoch``, which must have ended."""
        return next(it for it in self.committees if it.epoch > epoch)

    @property
    def revision(self) -> tuple[int, int]:
        """A version number of the epoch state. It increases whenever that state needs to be saved again."""
        return self.committee.epoch + 1, len(self._changes.ordered)

    def committee_at(self, number: int) -> Committee:
        """Return the set of replicas whose keys must sign the ledger entry ``number``.

        ``number`` must not be beyond the next entry, or in a pruned epoch.
        """
        for committee in reversed(self.committees):
            if committee.base[0] < number:
                return committee
        return self.committees[0]

    def follows(self, previous: bytes, entry: LedgerEntry, chain: bytes) -> bool:
        """Check whether the given hash is the ledger's correct running hash after ``entry``."""
        number, committee = entry.sequence_number, self.committee_at(entry.sequence_number)
        linked = chain_link(previous, number, committee.digest_of(entry.batch))
        newest = self.epoch_config
        if isinstance(newest, EpochConfig) and newest.after == number:
            return newest.chain == linked and newest.base[1] == chain
        return linked == chain

    def take(self, entry: LedgerEntry) -> bool:
        """Update the epoch tracking with the next ledger entry. Return True if a new epoch begins after that entry.

        The caller must have verified the entry's sequence number and commit certificate.
        """
        digest = self.committee.digest_of(entry.batch)
        linked = chain_link(self.head[1], entry.sequence_number, digest)
        self.head = (entry.sequence_number, linked)
        for (
            frame
        ) in entry.batch:  # ``find`` is faster than ``in``, which first checks for an integer.
            for tag in _TAGS:
                if frame.find(tag) >= 0:
                    self._process_frame(entry.sequence_number, frame)
                    break
        if entry.sequence_number != self.boundary:
            return False
        self._begin(shorten_epoch(self._changes.build_next_config(self.head[1]), self.epoch_config))
        self.head = self.epoch_config.base
        return True

    def kept(self) -> SavedEpochState:
        """Return the epoch configurations and pending changes to save, so that tracking can resume."""
        epoch_configs, changes = tuple(self._stored), self._changes
        ordered = tuple(changes.ordered)
        return SavedEpochState(epoch_configs, ordered, changes.first, tuple(sorted(changes.used)))

    def _begin(self, stored: StoredEpoch) -> None:
        epoch_config = expand_epoch(stored, self.epoch_config)
        self._stored.append(stored)
        if len(self.committees) > 1:
            self.committees[-2].clear_caches()  # Messages of the epoch that ends may still arrive.
        self._changes, self.boundary = self._changes.following(epoch_config), None
        following = self.committee.amended(epoch_config)
        if self._keeps_all:
            self.committees.append(following)
        elif at := append_and_prune(self.committees, following, lambda it: it.genesis):
            # The epoch after a gap cannot be stored as a difference.
            whole = self.committees[at].genesis
            assert isinstance(whole, EpochConfig), "every epoch after the first has an EpochConfig"
            self._stored[at - 1 : at + 1] = [whole]

    def _process_frame(self, number: int, frame: bytes) -> None:
        try:
            submission = submission_in(frame)
        except Malformed:
            return  # A quorum ordered this frame, but it cannot be decoded.
        if submission.cluster != self.committee.cluster:
            return
        for operation in submission.operations:
            if isinstance(operation, Change):
                self._changes.order(number, submission.author, submission.epoch, operation)
        self.boundary = self._changes.boundary
