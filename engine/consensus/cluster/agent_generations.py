"""An agent's generations on disk: which keys exist and which key is active.

A successor is a new process that replaces an agent under a new key. Each successor has its own
directory, key, votes and ledger, so nothing that an older key signed can be attributed to a newer
one. A successor publishes a claim: its public key and its signature over the agent ID that it wants
to take over.
"""

from pathlib import Path

import msgspec

from engine.consensus.cluster.bootstrap import publish_key
from engine.consensus.cluster.epoch_changes import KeyClaim
from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed, encode
from engine.core.io.files import replace_file
from engine.core.paths import DataPaths
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import AgentId, AuthorId

MAX_GENERATIONS = 64
"""Maximum number of successors of one agent. A swarm that needs more has a different problem."""


class SuccessorClaim(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A successor's signed request to take over an agent ID with a new key."""

    agent: AgentId
    epoch: int
    """The epoch in which the claim is valid. The successor publishes a new claim in each epoch."""
    public_key: bytes
    signature: bytes

    def holds(self, constitution: Genesis, verifier: Verifier) -> bool:
        """Check that the claim is signed by its own key, for the current epoch of this cluster."""
        claimed = KeyClaim(constitution.cluster, constitution.epoch, self.agent, self.public_key)
        return self.epoch == constitution.epoch and verifier.verify(
            self.public_key, Domain.CLAIM, encode(claimed), self.signature
        )


def publish_claim(
    paths: DataPaths, agent: AgentId, generation: int, constitution: Genesis, signer: Signer
) -> None:
    """Atomically write a successor's claim to the file that operator commands read."""
    claimed = KeyClaim(constitution.cluster, constitution.epoch, agent, signer.public_key)
    signature = signer.sign(Domain.CLAIM, encode(claimed))
    publish_key(paths, AuthorId(f"{agent}.{generation}"), signer)
    claim = SuccessorClaim(agent, constitution.epoch, signer.public_key, signature)
    replace_file(paths.claim(agent, generation), msgspec.json.encode(claim))


def read_claim(path: Path) -> SuccessorClaim | None:
    """Read the claim at ``path``, or return None if the file does not exist yet.

    Raises:
        Malformed: The file is invalid. The message gives the file and the fix.
    """
    try:
        return msgspec.json.decode(path.read_bytes(), type=SuccessorClaim)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Malformed(f"{path}: no claim: {error}; remove it, its agent writes it anew") from None


def generations(paths: DataPaths, agent: AgentId) -> list[int]:
    """Return the generation numbers of all successors of ``agent`` ever started, oldest first."""
    prefix = f"{agent}."
    found = (it.name.removeprefix(prefix) for it in paths.agents.glob(f"{prefix}*") if it.is_dir())
    return sorted(int(name) for name in found if name.isdecimal())


def claimed_generations(paths: DataPaths, agent: AgentId) -> list[int]:
    """Return the generations of ``agent`` that were started here or sent a claim from another machine."""
    prefix = f"{agent}."
    claims = (
        it.name.removeprefix(prefix).removesuffix(".claim")
        for it in paths.public_keys.glob(f"{prefix}*.claim")
    )
    return sorted({*generations(paths, agent), *(int(it) for it in claims if it.isdecimal())})


def active_generation(paths: DataPaths, agent: AgentId, constitution: Genesis) -> int:
    """Return the generation of ``agent`` whose key is in ``constitution``. The original agent is 0."""
    wanted = constitution.agent_keys()[agent]
    for generation in claimed_generations(paths, agent):
        try:
            claimed = read_claim(paths.claim(agent, generation))
        except Malformed:
            continue
        if claimed is not None and claimed.public_key == wanted:
            return generation
    return 0
