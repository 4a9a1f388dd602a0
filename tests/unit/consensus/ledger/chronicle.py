"""A hand-built log of two epochs, signed with the keys of all members."""

from pathlib import Path

from engine.consensus.cluster.epoch_config import claim
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.commit_certificate import Seal
from engine.consensus.committee import Committee
from engine.consensus.digests import batch_digest
from engine.consensus.effects import EpochStartProof
from engine.consensus.epochs import Epochs
from engine.consensus.messages import Checkpoint, Commit, ConsensusMessage, ReplicaStatusMessage
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import AuthorId, LedgerEntry, Signed
from tests.cluster_harness import (
    AGENTS,
    COMMUNICATION,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
    signer_of,
)
from tests.unit.consensus.ledger.ledger_writer import Notary

SUCCESSOR = AuthorId(f"{COMMUNICATION} successor")


class Chronicle:
    """A log in which the fifth agent is replaced: 49 entries, the last one in epoch 1."""

    def __init__(self, directory: Path, rules: Rules | None = None, changes=()) -> None:
        """Build the log. If ``rules`` is given, that policy takes effect in epoch 1."""
        self.harness = ClusterHarness()
        signer = signer_of(SUCCESSOR)
        change = self.harness.replaced(COMMUNICATION)
        assert claim(COMMUNICATION, self.harness.genesis, signer) == change.claim
        policy = () if rules is None else (self.harness.configured(rules),)
        _, signed = self.harness.sign(OPERATOR, change, *policy, *changes)
        self.notary = Notary(self.harness, directory)
        self.epochs = Epochs(Committee(self.harness.genesis, VERIFIER))
        self.entries: list[LedgerEntry] = []
        self.add(signed)
        while self.epochs.epoch_config.epoch == 0:
            self.add()
        self.last_of_first = len(self.entries)
        self.add(voters=(0, 1, 2, 4))

    @property
    def genesis(self) -> Genesis:
        return self.notary.genesis

    def sign(self, index: int, message: ConsensusMessage, *, old: bool = False) -> bytes:
        """Return a frame signed with the key that the replica has in the message's epoch."""
        new = message.epoch > 0 and index == 4 and not old
        signer = signer_of(SUCCESSOR if new else AGENTS[index])
        payload = encode(message)
        return encode(Signed(payload, signer.sign(Domain.CONSENSUS, payload)))

    def entry(
        self, number: int, epoch: int, *batch: bytes, voters: tuple[int, ...] = (0, 1, 2, 3),
        old: bool = False,
    ) -> LedgerEntry:  # fmt: skip
        head = (self.genesis.cluster, epoch)
        digest = batch_digest(*head, batch)
        votes = (self.sign(it, Commit(*head, it, 0, number, digest), old=old) for it in voters)
        return LedgerEntry(number, 0, batch, tuple(votes))

    def add(self, *batch: bytes, voters: tuple[int, ...] = (0, 1, 2, 3)) -> None:
        """Append the next entry, committed in its own epoch."""
        epoch = self.epochs.epoch_config.epoch
        entry = self.entry(len(self.entries) + 1, epoch, *batch, voters=voters)
        self.epochs.take(entry)
        self.entries.append(entry)

    def seal(self, epoch: int = 1) -> Seal:
        """Return a seal on the ledger's last entry, signed by a quorum of ``epoch``."""
        number, chain = self.epochs.head
        head = (self.genesis.cluster, epoch)
        statements = tuple(
            self.sign(it, ReplicaStatusMessage(*head, it, 0, True, number, chain, 0))
            for it in (0, 1, 2, 4)
        )
        return Seal(number, chain, statements)

    def began(self, voters: int = 4) -> EpochStartProof:
        """Return the proof of the start of epoch 1, signed by ``voters`` replicas of epoch 0."""
        epoch_config = self.epochs.epoch_configs[1]
        votes = (
            Checkpoint(self.genesis.cluster, 0, it, *epoch_config.base) for it in range(voters)
        )
        return EpochStartProof(epoch_config, tuple(self.sign(it.replica, it) for it in votes))  # type: ignore[arg-type]
