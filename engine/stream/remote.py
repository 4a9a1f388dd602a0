"""Client access to an engine on another machine, authenticated with the operator's own key."""

import asyncio
import random
import re
from collections.abc import Callable

import msgspec
from websockets.exceptions import ConnectionClosed, InvalidHandshake, InvalidStatus, InvalidURI

from engine.core.clock import Clock, SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.signing import Domain, KeyFileError, Signer
from engine.stream.commands import Operator
from engine.stream.connection import LinkEvent, StateReceived
from engine.stream.key_auth import signed_token
from engine.stream.link import (
    ConnectionTarget,
    EngineUnavailable,
    StreamLink,
    StreamSubscription,
    connected,
    describe_connection_error,
    is_wrong_cluster,
)
from engine.stream.local_instances import live_instances
from engine.stream.saved_engines import SavedEngine, SavedEngines
from engine.stream.wire import (
    JSON,
    CommandReply,
    Hello,
    SignedCommand,
    decode_from_server,
    encode_message,
)

_TUNNEL = re.compile(r"wss://127\.0\.0\.1:871\d")
"""The local addresses of ``deploy screens``."""
_CONTROL_CHARACTERS = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]|\r(?!\n)")
"""Terminal control characters. They are removed from replies, because a remote engine is untrusted."""
REPLY_TIMEOUT_S = 15.0
"""Timeout for a reply. The engine may first query its actuator, which takes up to five seconds."""


class NotAdmitted(EngineUnavailable):
    """The engine is reachable but does not accept this key."""


class WrongEngine(EngineUnavailable):
    """The engine at the saved address belongs to another cluster."""


class RemoteEngine:
    """An engine on another machine. The local counterpart is ``engine.stream.local_instances.EngineLocator``."""

    is_node = False
    """Whether the key is that of a node instead of an operator."""

    def __init__(
        self,
        known: SavedEngine,
        signer: Signer,
        clock: Clock | None = None,
        reload_credentials: Callable[[], tuple[SavedEngine, Signer]] | None = None,
    ) -> None:
        """Set up access to a saved remote engine, with the operator's key.

        An optional callback reloads the engine's details and the key before each connection. The
        operator may have accepted a new invitation in the meantime.
        """
        self.known = known
        self.signer = signer
        self._reload_credentials = reload_credentials
        self._clock = clock or SystemClock()
        self.epoch: int | None = None
        """The cluster's epoch, as last reported by the engine. Commands signed for another have no effect."""

    def target(self) -> ConnectionTarget:
        """Return the engine's address and a newly signed token.

        Raises:
            EngineUnavailable: The operator's key for this engine is missing or unusable.
        """
        if self._reload_credentials is not None:
            self.known, self.signer = self._reload_credentials()
        known = self.known
        token = signed_token(known.person, known.cluster, self.signer, self._clock.unix_ms())
        return ConnectionTarget(known.url, token, pinned=known.certificate)

    def operator(self) -> Operator:
        """Return the operator identity that signs commands for this engine."""
        return Operator(
            self.known.person, _CurrentKeySigner(self), self.known.cluster, self._epoch_now
        )

    def _epoch_now(self) -> int:
        if self.epoch is None:
            raise EngineUnavailable("the engine has not sent its current epoch yet; try again")
        return self.epoch

    def link(
        self, on_event: Callable[[LinkEvent], None], subscription: StreamSubscription | None = None
    ) -> StreamLink:
        """Create a reconnecting client that passes this engine's events to ``on_event``."""

        def take(event: LinkEvent) -> None:
            if (
                isinstance(event, StateReceived)
                and (swarm := event.snapshot.state.swarm) is not None
            ):
                self.epoch = swarm.epoch
            on_event(event)

        return StreamLink(self.target, take, self._clock, random.Random(), subscription)

    async def send_command(
        self, make: Callable[[], SignedCommand], timeout_s: float = REPLY_TIMEOUT_S
    ) -> CommandReply:
        """Connect to the engine, send the command that the given function builds, and return the reply.

        Raises:
            NotAdmitted: The engine rejected the key. The message gives the reason.
            EngineUnavailable: The engine is unreachable or did not reply.
        """
        try:
            async with asyncio.timeout(timeout_s), connected(self.target(), JSON) as connection:
                hello = decode_from_server(await connection.recv())
                if isinstance(hello, Hello):
                    self.epoch = hello.cluster_epoch
                await connection.send(encode_message(make()), text=True)
                while True:
                    answer = decode_from_server(await connection.recv())
                    if isinstance(answer, CommandReply):
                        return msgspec.structs.replace(
                            answer, reason=_CONTROL_CHARACTERS.sub(" ", answer.reason)
                        )
        except InvalidStatus as error:
            if error.response.status_code != 401:
                raise (WrongEngine if is_wrong_cluster(error) else EngineUnavailable)(
                    f"{self.known.url}: {describe_connection_error(error)}"
                ) from None
            raise NotAdmitted(
                f"{self.known.url}: your key is unknown or was revoked; to list the valid "
                f"keys, run {COMMAND} access list on the engine's host"
            ) from None
        except (OSError, InvalidHandshake, InvalidURI, ConnectionClosed, Malformed) as error:
            is_tunnel = isinstance(error, ConnectionRefusedError) and _TUNNEL.fullmatch(
                self.known.url
            )
            hint = (
                f". For an engine on AWS, run: {COMMAND} deploy screens ENV --do COMMAND"
                if is_tunnel
                else ""
            )
            raise EngineUnavailable(
                f"{self.known.url}: {describe_connection_error(error)}{hint}"
            ) from None


class _CurrentKeySigner:
    """Signer that always uses the operator's current key, even if it changed after the UI started."""

    def __init__(self, remote: RemoteEngine) -> None:
        self._remote = remote

    @property
    def public_key(self) -> bytes:
        return self._remote.signer.public_key

    def sign(self, domain: Domain, payload: bytes) -> bytes:
        return self._remote.signer.sign(domain, payload)


def find_remote_engine(
    connect: str, *, is_here: bool = False, engines: SavedEngines | None = None
) -> RemoteEngine | None:
    """Return the saved remote engine that ``connect`` selects, or None for a local instance.

    Args:
        connect: The engine's name or address, or both (``prod@ws://127.0.0.1:8700``) to override
            the saved address. If empty, the newest saved engine is used, unless a local instance is
            running.
        is_here: Whether the user selected a local instance or supplied a token for an address.
        engines: The saved engines.

    Raises:
        EngineUnavailable: No saved engine has this name, or its key is unusable.
    """
    if is_here:
        return None
    engines = engines or SavedEngines()
    try:
        name, _, url = connect.partition("@")
        if "://" in name:
            found = [it for it in engines.names() if engines.read(it).url == connect.rstrip("/")]
            if not found:
                return None
            name, url = found[0], ""
        elif not name:
            if live_instances() or not engines.names():
                return None
            name = engines.names()[0]
    except Malformed as error:
        raise EngineUnavailable(str(error)) from None

    def load_credentials() -> tuple[SavedEngine, Signer]:
        try:
            known = engines.read(name)
            return msgspec.structs.replace(known, url=url or known.url), engines.signer(name)
        except (Malformed, KeyFileError) as error:
            raise EngineUnavailable(str(error)) from None

    return RemoteEngine(*load_credentials(), reload_credentials=load_credentials)
