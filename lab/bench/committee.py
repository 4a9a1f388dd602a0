"""Keys and signed test data for the consensus benchmarks. Every signature is counted."""

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.genesis import AgentMember, Genesis
from engine.core.codec import NO_DIGEST, encode
from engine.core.signing import Domain, Ed25519Signer
from engine.core.types import (
    AgentId,
    AgentRole,
    AuthorId,
    AutomationFrozen,
    CommandId,
    Operation,
    Signed,
    Submission,
)
from lab.bench.signature_counting import CountingSigner, SignatureTally

OPERATOR = AuthorId("operator")


class BenchCommittee:
    """Keys and initial configuration for ``n`` replicas, and a factory for signed submissions."""

    def __init__(self, n: int, tally: SignatureTally) -> None:
        """Generate keys for ``n`` replicas, and a configuration that tolerates as many faulty ones as possible.

        The given counter records the signatures that are made with these keys.
        """
        self.tally = tally
        self.ids = tuple(AgentId(AuthorId(f"agent-{index}")) for index in range(n))
        self.signers = {it: CountingSigner(Ed25519Signer.generate(), tally) for it in self.ids}
        self.operator = CountingSigner(Ed25519Signer.generate(), tally)
        members = tuple(
            AgentMember(agent, AgentRole.DETECTION, self.signers[agent].public_key)
            for agent in self.ids
        )
        self.genesis = Genesis(
            name="bench", nonce=bytes(32), epoch=0, n=n, f=(n - 1) // 3, agents=members,
            operators={OPERATOR: self.operator.public_key},
            actuator=Ed25519Signer.generate().public_key, probe=b"",
            policy=NO_DIGEST, catalogue=NEWEST.digest, manifest=NO_DIGEST,
        )  # fmt: skip
        self._cluster = self.genesis.cluster
        self._counter = 0

    def operations(self, count: int) -> tuple[Operation, ...]:
        """Return ``count`` small dummy operations for the replicas to agree on."""
        return tuple(
            AutomationFrozen(CommandId(f"{self._counter}-{number}")) for number in range(count)
        )

    def submission(self, operations: tuple[Operation, ...]) -> bytes:
        """Return a signed, encoded request to add ``operations`` to the replicated log."""
        self._counter += 1
        epoch = self.genesis.epoch
        payload = encode(Submission(self._cluster, epoch, OPERATOR, self._counter, operations))
        return encode(Signed(payload, self.operator.sign(Domain.SUBMISSION, payload)))
