"""Operations by which nodes join with a reusable token. ``Dismissed`` revokes a token and ``Expired`` ends one."""

from engine.vocabulary.kinds import Policy
from engine.vocabulary.names import AuthorId, CommandId, Grown


class JoinTokenCreated(Grown, frozen=True, tag="join-token-created"):
    """An operator's order for a key whose holders can add new nodes; takes effect with the next epoch."""

    SINCE = 4
    command: CommandId
    name: AuthorId
    public_key: bytes
    claim: bytes
    """The key's own signature over the name, which proves possession."""
    mode: Policy
    """The most that the swarm may do with the services of these nodes."""
    until_ms: int
    """Unix milliseconds; f+1 agents report when that time has come."""
    founding: bytes = b""
    """The encoded bootstrap fleet, while no other was ordered: a charter holds only its digest."""


class NodeJoined(Grown, frozen=True, tag="node-joined"):
    """A new node with its services, signed with a join token; takes effect with the next epoch."""

    SINCE = 4
    token: AuthorId
    name: AuthorId
    public_key: bytes
    claim: bytes
    """The signature of the node's own key over its name, which proves possession."""
    services: bytes
    """Encoded ``engine.cluster.join_tokens.NodeServices``."""
