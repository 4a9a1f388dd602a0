"""Operations with which nodes join by using a reusable token.

``KeyRevoked`` revokes such a token, and ``InvitationExpired`` reports its expiry.
"""

import msgspec

from engine.core.types.kinds import Policy
from engine.core.types.names import AuthorId, CommandId, Grown


class JoinTokenCreated(Grown, frozen=True, tag="join-token-created"):
    """An operator's command to register a reusable token with which nodes can join the swarm.

    The token is a key pair. It is valid from the next epoch (version of the cluster configuration).
    """

    SINCE = 4
    command: CommandId
    name: AuthorId
    public_key: bytes
    claim: bytes
    """The key's own signature over the name, which proves possession."""
    mode: Policy
    """The highest level of autonomy that the swarm has over the services of these nodes."""
    until_ms: int
    """Expiry time in Unix milliseconds. The token expires once f+1 agents report that time as passed."""
    bootstrap_fleet: bytes = msgspec.field(name="founding", default=b"")
    """The encoded bootstrap fleet, if it was never replaced. The epoch configuration has only its digest."""


class NodeJoined(Grown, frozen=True, tag="node-joined"):
    """A record that a new node has joined with its services, signed with a join token.

    It takes effect in the next epoch (version of the cluster configuration).
    """

    SINCE = 4
    token: AuthorId
    name: AuthorId
    public_key: bytes
    claim: bytes
    """The signature of the node's own key over its name, which proves possession."""
    services: bytes
    """Encoded ``engine.consensus.cluster.join_tokens.NodeServices``."""
