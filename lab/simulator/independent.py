"""An independent check of commit certificates that shares no code with the consensus core.

It decodes MessagePack without the core's types, finds the quorum size by search and computes
digests itself, so a bug in the core's own check is not repeated here.
"""

import hashlib
from collections.abc import Mapping, Sequence

import msgspec

from engine.consensus.cluster.genesis import Genesis
from engine.core.signing import Domain, Verifier
from engine.core.types import Certificate, LedgerEntry

_CONSENSUS = Domain("incident-commander/1/consensus")
_CERTIFICATE = Domain("incident-commander/1/certificate")


def smallest_quorum(n: int, f: int) -> int:
    """Find the smallest quorum size for which any two quorums share an honest replica."""
    return next(q for q in range(1, n + 1) if 2 * q - n > f)


class IndependentVerifier:
    """A second implementation of the quorum checks on log entries and certificates, for testing."""

    def __init__(self, genesis: Genesis, verifier: Verifier, quorum: int | None = None) -> None:
        """Store the cluster configuration (members and keys) against which signatures are verified."""
        self._cluster = genesis.cluster
        self._epoch = genesis.epoch
        self._keys = tuple(member.public_key for member in genesis.agents)
        self._by_name = {str(member.id): member.public_key for member in genesis.agents}
        self._quorum = quorum or smallest_quorum(genesis.n, genesis.f)
        self._verifier = verifier

    def objection_to_entry(self, entry: LedgerEntry) -> str:
        """Return why ``entry`` lacks a valid commit quorum, or an empty string if it has one."""
        digest = self._digest(entry.batch)
        voters: set[int] = set()
        for frame in entry.commits:
            payload, signature = msgspec.msgpack.decode(frame)
            kind, cluster, epoch, replica, *vote_fields = msgspec.msgpack.decode(payload)
            if (kind, cluster, epoch) != ("commit", self._cluster, self._epoch):
                return f"a vote is a {kind}, or is from another cluster or epoch"
            if vote_fields != [entry.view, entry.sequence_number, digest]:
                return f"the vote of {replica} is for a different entry"
            if not self._verifier.verify(self._keys[replica], _CONSENSUS, payload, signature):
                return f"the vote of {replica} has an invalid signature"
            voters.add(replica)
        return self._too_few(len(voters))

    def objection_to_certificate(self, certificate: Certificate) -> str:
        """Return why ``certificate`` lacks a valid quorum, or an empty string if it has one."""
        payload = msgspec.msgpack.encode(certificate.body)
        signatures: Mapping[str, bytes] = {
            str(agent): signature for agent, signature in certificate.signatures.items()
        }
        for agent, signature in signatures.items():
            if not self._verifier.verify(self._by_name[agent], _CERTIFICATE, payload, signature):
                return f"the signature of {agent} does not verify"
        return self._too_few(len(signatures))

    def _too_few(self, found: int) -> str:
        return (
            "" if found >= self._quorum else f"{found} signatures, but {self._quorum} are required"
        )

    def _digest(self, batch: Sequence[bytes]) -> bytes:
        parts = (b"batch", self._cluster, self._epoch.to_bytes(8, "big"), *batch)
        return hashlib.sha256(b"".join(len(it).to_bytes(8, "big") + it for it in parts)).digest()
