"""Test data for the consensus simulator: cheap keys, a genesis, a small fleet and submissions."""

import hashlib
from functools import lru_cache

from engine.consensus.cluster.catalogues import NEWEST, Catalogue
from engine.consensus.cluster.genesis import ACTUATOR, AgentMember, Genesis
from engine.consensus.cluster.policy import DRILL_RULES
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.evidence import make_evidence_checker
from engine.consensus.messages import decode_packet
from engine.consensus.settings import ConsensusSettings
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import (
    AgentId,
    AgentRole,
    AuthorId,
    CommandId,
    IncidentKey,
    NoteAdded,
    Operation,
    ServiceName,
    Signed,
    Submission,
)
from engine.observe.fleet.manifest import (
    CallSpec,
    Manifest,
    ServiceSpec,
    Slo,
)

OPERATOR = AuthorId("operator")
FRONT, BACK = ServiceName("front"), ServiceName("back")
MANIFEST = Manifest(
    name="sim",
    slo=Slo(FRONT, availability_permille=990, latency_ms=1000, hold_ms=1000),
    service=(ServiceSpec(FRONT, "http", "1.0.0"), ServiceSpec(BACK, "http", "1.0.0")),
    call=(CallSpec(FRONT, BACK),),
)
"""A fleet of two services, of which the second can fail and be repaired."""
PACKET_CACHE_SIZE = 8_192
"""Size of the decoded-packet cache that all nodes of a simulation share."""


class HashSigner:
    """A fast fake signer for simulations, which uses a keyed hash in place of Ed25519.

    It is 50 times cheaper. It is not secure, but simulated attackers never forge it.
    """

    def __init__(self, seed: bytes) -> None:
        self.public_key = hashlib.blake2b(seed, digest_size=32).digest()

    def sign(self, domain: Domain, payload: bytes) -> bytes:
        """Return a 64-byte keyed hash of ``payload`` in ``domain``."""
        return hashlib.blake2b(domain.encode() + payload, key=self.public_key).digest()


class HashVerifier:
    """A verifier for ``HashSigner`` signatures."""

    def verify(self, public_key: bytes, domain: Domain, payload: bytes, signature: bytes) -> bool:
        """Check whether ``signature`` is the ``HashSigner`` signature for this key and payload."""
        return hashlib.blake2b(domain.encode() + payload, key=public_key).digest() == signature


class Members:
    """The keys and initial configuration of a simulated cluster of ``n`` agents."""

    def __init__(self, n: int, f: int, name: str = "sim", catalogue: Catalogue = NEWEST) -> None:
        self.ids = tuple(AgentId(AuthorId(f"agent-{index}")) for index in range(n))
        self.signers = {agent: HashSigner(f"{name} {agent}".encode()) for agent in self.ids}
        self.operator = HashSigner(f"{name} operator".encode())
        self.actuator = HashSigner(f"{name} actuator".encode())
        roles = tuple(AgentRole)
        members = tuple(
            AgentMember(agent, roles[index % len(roles)], self.signers[agent].public_key)
            for index, agent in enumerate(self.ids)
        )
        self.genesis = Genesis(
            name=name, nonce=bytes(32), epoch=0, n=n, f=f, agents=members,
            operators={OPERATOR: self.operator.public_key}, actuator=self.actuator.public_key,
            probe=b"", policy=DRILL_RULES.digest, catalogue=catalogue.digest,
            manifest=MANIFEST.digest_in(catalogue.format_version),
        )  # fmt: skip
        self.verifier = HashVerifier()
        self.name = name
        self._committees: dict[int | None, Committee] = {}
        self.persons = {signer.public_key: agent for agent, signer in self.signers.items()}
        """The holder of each public key. An agent's successor is a different holder with its own key."""

    def successor(self, agent: AgentId, key_version: int) -> tuple[AgentId, HashSigner]:
        """Create the identity and key for a replacement of ``agent``.

        ``key_version`` is a serial number that distinguishes the replacements.
        """
        person = AgentId(AuthorId(f"{agent}+{key_version}"))
        signer = HashSigner(f"{self.name} {person}".encode())
        self.persons[signer.public_key] = person
        return person, signer

    def epochs(self, settings: ConsensusSettings, quorum: int | None = None) -> Epochs:
        """Return a new tracker of the cluster's configuration changes, starting at the initial one."""
        return Epochs(self.committee(quorum), settings)

    def committee(self, quorum: int | None = None) -> Committee:
        """Return the initial consensus membership (``Committee``), which all simulated nodes share.

        Sharing its decoding and signature caches is safe, because the results depend only on the
        message and the keys.
        """
        founders = self._committees.get(quorum)
        if founders is None:
            founders = self._committees[quorum] = Committee(
                self.genesis, self.verifier, lru_cache(PACKET_CACHE_SIZE)(decode_packet)
            )
            founders.quorum = quorum or founders.quorum
        return founders

    def state_machine(self, settings: ConsensusSettings) -> IncidentStateMachine:
        """Return a new instance of the agents' state machine, in its initial state."""
        proves = make_evidence_checker(self.verifier, settings)
        return IncidentStateMachine(
            self.genesis, DRILL_RULES, MANIFEST, self.verifier, proves, settings.checkpoint_period
        )

    def signer_of(self, author: AuthorId) -> HashSigner:
        """Return the signer of an agent, the operator or the actuator."""
        non_agent_signers = {OPERATOR: self.operator, ACTUATOR: self.actuator}
        return (
            non_agent_signers[author]
            if author in non_agent_signers
            else self.signers[AgentId(author)]
        )

    def signed(
        self,
        author: AuthorId,
        counter: int,
        *operations: Operation,
        epoch: int = 0,
        signer: HashSigner | None = None,
    ) -> bytes:
        """Return an encoded submission, signed by ``signer`` or else by the author's original key."""
        payload = encode(Submission(self.genesis.cluster, epoch, author, counter, operations))
        key = signer or self.signer_of(author)
        return encode(Signed(payload, key.sign(Domain.SUBMISSION, payload)))

    def note(self, counter: int, author: AuthorId = OPERATOR) -> NoteAdded:
        """Return an operation without effect: a note on a nonexistent incident."""
        return NoteAdded(CommandId(f"{author} {counter}"), IncidentKey("sim/front#0"), "")

    def submission(self, counter: int, author: AuthorId = OPERATOR, epoch: int = 0) -> bytes:
        """Return a signed, encoded dummy submission that has no effect on the state machine."""
        return self.signed(author, counter, self.note(counter, author), epoch=epoch)
