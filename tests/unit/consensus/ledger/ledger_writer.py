"""Writes the log of a ``ClusterHarness`` to disk as a ledger, committed and sealed by its agents."""

import json
import shutil
from collections.abc import Sequence
from pathlib import Path

import msgspec

from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import write_rules
from engine.consensus.commit_certificate import Seal
from engine.consensus.digests import batch_digest
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.messages import Commit, ConsensusMessage, ReplicaStatusMessage
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import LedgerEntry, Signed
from tests.cluster_harness import AGENTS, SHOP, ClusterHarness, signer_of
from tests.ledgers import chain_after, write_export


class Notary:
    """A ledger writer that makes one entry of each submission in a ``ClusterHarness``."""

    def __init__(self, harness: ClusterHarness, directory: Path) -> None:
        self.harness = harness
        self.directory = directory
        self.genesis: Genesis = harness.genesis
        self.entries = [
            self.entry(number, signed) for number, (_, _, signed) in enumerate(harness.log, 1)
        ]
        directory.mkdir(exist_ok=True)
        self.keys = directory / "genesis.json"
        genesis_file.write(self.genesis, self.keys)
        write_rules(harness.rules, directory / "policy.toml")
        shutil.copy(SHOP, directory / "fleet.toml")

    def sign(self, index: int, message: ConsensusMessage) -> bytes:
        """Return a frame signed by a replica."""
        payload = encode(message)
        signer = signer_of(AGENTS[index], self.harness.name)
        return encode(Signed(payload, signer.sign(Domain.CONSENSUS, payload)))

    def entry(self, number: int, *batch: bytes, voters: int = 4) -> LedgerEntry:
        """Return an entry committed by ``voters`` replicas."""
        head = (self.genesis.cluster, self.genesis.epoch)
        digest = batch_digest(*head, batch)
        commits = tuple(
            self.sign(index, Commit(*head, index, 0, number, digest)) for index in range(voters)
        )
        return LedgerEntry(number, 0, batch, commits)

    def chain(self, entries: Sequence[LedgerEntry]) -> bytes:
        """Return the chain digest of ``entries``."""
        chain: bytes = self.genesis.cluster
        for entry in entries:
            chain = chain_after(chain, entry, self.genesis.cluster, self.genesis.epoch)
        return chain

    def seal(self, entries: Sequence[LedgerEntry], voters: int = 4) -> Seal:
        """Return a seal on the last of ``entries``, signed by ``voters`` replicas."""
        head = (self.genesis.cluster, self.genesis.epoch)
        chain = self.chain(entries)
        statuses = tuple(
            self.sign(index, ReplicaStatusMessage(*head, index, 0, True, len(entries), chain, 0))
            for index in range(voters)
        )
        return Seal(len(entries), chain, statuses)

    # --- on disk --------------------------------------------------------------------------------

    def export(
        self, entries: Sequence[LedgerEntry] | None = None, seal: Seal | None = None
    ) -> Path:
        """Write the canonical export. By default it contains all entries and is sealed."""
        path = self.directory / "ledger.jsonl"
        kept = self.entries if entries is None else entries
        write_export(path, self.genesis, kept, seal or self.seal(self.entries))
        return path

    def database(self) -> Path:
        """Write the whole sealed ledger to SQLite."""
        path = self.directory / "ledger.sqlite"
        ledger = SqliteLedger(path, self.genesis)
        ledger.append(self.entries, 0)
        ledger.keep_seal(self.seal(self.entries))
        ledger.close()
        return path

    def keys_beside(self, *others: Genesis) -> Path:
        """Write a list of trusted geneses, with those of ``others`` first."""
        path = self.directory / "keys.json"
        geneses = [*others, self.genesis]
        path.write_text(json.dumps([json.loads(msgspec.json.encode(one)) for one in geneses]))
        return path
