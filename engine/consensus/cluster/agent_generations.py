"""The on-disk record of an agent's replacements: which keys exist and which one is active.

A successor is a new process that replaces an agent under a new key. The original agent is
generation 0, and each successor has a higher number. Each has its own directory, key, votes and
ledger, so nothing that an older key signed can be attributed to a newer one. A successor publishes
a claim: its public key and its signature over the agent ID that it wants to use.
"""

from pathlib import Path

import msgspec

from engine.consensus.cluster.bootstrap import publish_key
from engine.consensus.cluster.epoch_config import KeyClaim
from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed, encode
from engine.core.io.files import replace_file
from engine.core.io.shared_files import read_file
from engine.core.paths import DataPaths
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import AgentId, AuthorId

MAX_KEY_VERSIONS = 64
"""Maximum number of successors of one agent. A swarm that needs more has a different problem."""


class SuccessorClaim(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A replacement process's signed request to act as an existing agent, with a new key."""

    agent: AgentId
    epoch: int
    """The epoch in which the claim is valid. The successor publishes a new claim in each epoch."""
    public_key: bytes
    signature: bytes

    def holds(self, epoch_config: Genesis, verifier: Verifier) -> bool:
        """Check that this request is signed with the key that it names, for this cluster and epoch."""
        claimed = KeyClaim(epoch_config.cluster, epoch_config.epoch, self.agent, self.public_key)
        return self.epoch == epoch_config.epoch and verifier.verify(
            self.public_key, Domain.CLAIM, encode(claimed), self.signature
        )


def publish_claim(
    paths: DataPaths, agent: AgentId, key_version: int, epoch_config: Genesis, signer: Signer
) -> None:
    """Sign a replacement process's request to become ``agent``, and write it to a file.

    The file is written atomically. Operator commands read it.
    """
    claimed = KeyClaim(epoch_config.cluster, epoch_config.epoch, agent, signer.public_key)
    signature = signer.sign(Domain.CLAIM, encode(claimed))
    publish_key(paths, AuthorId(f"{agent}.{key_version}"), signer)
    claim = SuccessorClaim(agent, epoch_config.epoch, signer.public_key, signature)
    replace_file(paths.claim(agent, key_version), msgspec.json.encode(claim))


def read_claim(path: Path) -> SuccessorClaim | None:
    """Read a replacement process's signed request to become an agent. None if there is no file.

    Raises:
        Malformed: The file is invalid. The message gives the file and the fix.
    """
    try:
        return msgspec.json.decode(read_file(path), type=SuccessorClaim)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Malformed(
            f"{path}: invalid key claim: {error}. Remove the file, and its agent will write "
            "it again."
        ) from None


def key_versions(paths: DataPaths, agent: AgentId) -> list[int]:
    """Return the numbers of all processes ever started here to replace ``agent``, oldest first."""
    prefix = f"{agent}."
    found = (it.name.removeprefix(prefix) for it in paths.agents.glob(f"{prefix}*") if it.is_dir())
    return sorted(int(name) for name in found if name.isdecimal())


def claimed_key_versions(paths: DataPaths, agent: AgentId) -> list[int]:
    """Return the numbers of all replacement processes of ``agent``, on this or another machine.

    Those on other machines are known by the signed requests that they sent.
    """
    prefix = f"{agent}."
    claims = (
        it.name.removeprefix(prefix).removesuffix(".claim")
        for it in paths.public_keys.glob(f"{prefix}*.claim")
    )
    return sorted({*key_versions(paths, agent), *(int(it) for it in claims if it.isdecimal())})


def active_key_version(paths: DataPaths, agent: AgentId, epoch_config: Genesis) -> int:
    """Return the number of the replacement process that now acts as ``agent``; 0 for the original.

    That is the process whose key is in the given epoch configuration.
    """
    wanted = epoch_config.agent_keys()[agent]
    for key_version in claimed_key_versions(paths, agent):
        try:
            claimed = read_claim(paths.claim(agent, key_version))
        except Malformed:
            continue
        if claimed is not None and claimed.public_key == wanted:
            return key_version
    return 0
