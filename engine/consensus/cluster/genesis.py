"""The genesis: a cluster's initial members and rules. Every ledger starts from it."""

import json
from collections import Counter
from pathlib import Path

import msgspec

from engine.consensus.cluster.quorum import quorum_of
from engine.core.codec import Malformed, digest_of, encode
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import replace_file
from engine.core.types import AgentId, AgentRole, AuthorId, Digest


class AgentMember(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One agent of the cluster. Its replica number is its index in ``Genesis.agents``."""

    id: AgentId
    role: AgentRole
    public_key: bytes


class Genesis(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The initial configuration of a cluster. Its digest is the cluster ID."""

    name: str
    nonce: bytes
    """32 random bytes, so that two clusters with the same members have different IDs."""
    epoch: int
    n: int
    f: int
    agents: tuple[AgentMember, ...]
    operators: dict[AuthorId, bytes]
    actuator: bytes
    probe: bytes
    """Public key of the SLO probe, or empty if the fleet has none."""
    policy: Digest
    catalogue: Digest
    manifest: Digest

    @property
    def cluster(self) -> Digest:
        """The cluster ID: the digest of all fields."""
        return digest_of("genesis", encode(self))

    @property
    def base(self) -> tuple[int, Digest]:
        """Where the first epoch starts in the ledger: the previous entry's number and the initial chain hash."""
        return 0, self.cluster

    @property
    def quorum(self) -> int:
        """The number of agents that must agree: the smallest safe quorum, ``(n + f + 2) // 2``."""
        return quorum_of(self.n, self.f)

    def author_keys(self) -> dict[AuthorId, bytes]:
        """Return the public keys of all authors that may sign a submission."""
        keys = {AuthorId(member.id): member.public_key for member in self.agents}
        keys |= self.operators
        keys[ACTUATOR] = self.actuator
        if self.probe:
            keys[PROBE] = self.probe
        return keys

    def agent_keys(self) -> dict[AgentId, bytes]:
        """Return the public key of each agent."""
        return {member.id: member.public_key for member in self.agents}


ACTUATOR = AuthorId("actuator")
PROBE = AuthorId("probe")
MAX_BYTES = 256 << 10
"""Maximum size of a genesis file. A hundred agents take 20 kB, and a thousand operators 80 kB."""
REMEDY = "restore the file from the cluster"


def write(genesis: Genesis, path: Path) -> None:
    """Atomically write ``genesis`` as indented JSON, with bytes in base64."""
    text = json.dumps(json.loads(msgspec.json.encode(genesis)), indent=2)
    replace_file(path, text + "\n")


def genesis_rejection_reason(genesis: Genesis) -> str:
    """Return why ``genesis`` is invalid, or an empty string if it is valid.

    Keys and names must be unique. Otherwise one key could vote twice, or an operator could
    impersonate the actuator.
    """
    if len(genesis.agents) != genesis.n:
        return f"n is {genesis.n} but {len(genesis.agents)} agents are listed"
    try:
        quorum_of(genesis.n, genesis.f)
    except ValueError as error:
        return str(error)
    agents = [AuthorId(member.id) for member in genesis.agents]
    names = Counter([*agents, *genesis.operators, ACTUATOR, PROBE])
    twice = sorted(name for name, times in names.items() if times > 1)
    if twice:
        return f"the name {twice[0]!r} is used twice"
    if not all(names):
        return "a member has an empty name"
    keys = [member.public_key for member in genesis.agents]
    keys += [*genesis.operators.values(), genesis.actuator]
    keys += [genesis.probe] if genesis.probe else []
    if any(len(key) != 32 for key in keys):
        return "a public key is not 32 bytes long"
    if len(set(keys)) != len(keys):
        return "two members have the same key, so either could sign as the other"
    if any(len(one) != 32 for one in (genesis.policy, genesis.catalogue, genesis.manifest)):
        return "a digest is not 32 bytes long"
    if not 0 <= genesis.epoch < 1 << 62:
        return f"epoch {genesis.epoch} is out of range"
    return ""


def read(path: Path) -> Genesis:
    """Read a genesis from a JSON file.

    Raises:
        Malformed: The file is missing or invalid. The message gives the file, the location and the fix.
    """
    try:
        genesis = msgspec.json.decode(read_bounded_bytes(path, MAX_BYTES, REMEDY), type=Genesis)
    except OSError as error:
        raise Malformed(f"{path}: cannot read the genesis: {error.strerror}") from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(f"{path}: invalid genesis: {error}; {REMEDY}") from None
    objection = genesis_rejection_reason(genesis)
    if objection:
        raise Malformed(f"{path}: {objection}; {REMEDY}")
    return genesis
