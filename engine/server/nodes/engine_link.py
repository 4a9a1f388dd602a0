"""A node's connection to the engine, for the node's process and for the commands that run there."""

import secrets
from collections.abc import Callable

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import read as read_genesis
from engine.consensus.ledger.epoch_file import read_epoch_configs
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Verifier
from engine.core.types import AuthorId, Digest
from engine.server.nodes.membership import NodeCredentials
from engine.server.nodes.query_protocol import NodeMessage, sign_message
from engine.stream.remote import REPLY_TIMEOUT_S, RemoteEngine
from engine.stream.wire import ABOUT_NODE_QUERY, SignedCommand


class EngineLink(RemoteEngine):
    """The engine as a node reaches it, with the node's own key."""

    is_node = True

    def __init__(self, credentials: NodeCredentials) -> None:
        """Load the node's key.

        Raises:
            Malformed: This machine is not a node.
            KeyFileError: The key cannot be used.
        """
        super().__init__(credentials.known, credentials.signer)
        self.paths = credentials.paths

    def node_name(self) -> str:
        """Return the name under which the fleet lists this node's services."""
        genesis = read_genesis(self.paths.genesis)
        newest = read_epoch_configs(self.paths.epoch_configs, genesis, Ed25519Verifier())[-1]
        return amendments_of(newest).nodes.get(self.known.person) or self.known.person

    async def send(
        self,
        make: Callable[[Digest, AuthorId, int], NodeMessage],
        timeout_s: float = REPLY_TIMEOUT_S,
    ) -> str:
        """Sign and send the message that ``make`` builds from its header, and return the reply.

        Raises:
            EngineUnavailable: The engine does not respond, or no longer knows this node.
            Malformed: The engine rejects the message, as one of an older release does.
        """
        message = make(self.known.cluster, self.known.person, SystemClock().unix_ms())
        payload = sign_message(message, self.signer)
        command = SignedCommand(secrets.token_hex(8), payload, about=ABOUT_NODE_QUERY)
        reply = await self.send_command(lambda: command, timeout_s)
        if not reply.accepted:
            raise Malformed(
                f"the engine rejected the request, perhaps because its release is older: {reply.reason}"
            )
        return reply.reason
