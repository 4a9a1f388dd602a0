"""The NATS bus client. It reconnects forever, has small buffers and counts dropped messages."""

import asyncio
import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec
import structlog
from nats import errors
from nats.aio.msg import Msg

from engine.consensus.bus.bundle import PayloadBundler, split_bundle
from engine.consensus.bus.nats_client import NatsClient
from engine.consensus.bus.nkey import BusKey, publish_bus_key
from engine.core.codec import Malformed
from engine.core.interfaces import Handler
from engine.core.io.shared_files import read_secret
from engine.core.net.certificates import pinned_ssl_context
from engine.core.paths import DataPaths

if TYPE_CHECKING:
    import ssl

RECONNECT_WAIT_S = 0.1
"""Wait between connection attempts. A restarting server takes about 50 ms to listen again."""
PENDING_BYTES = 4 << 20
"""Maximum bytes buffered while disconnected. The rest is dropped, and the replicas resend it."""
PENDING_MESSAGES = 1024
"""Maximum messages queued per handler. With one subscription per peer, no peer starves another."""
SUBSCRIPTION_BYTES = 8 << 20
"""Maximum bytes queued per handler."""
REMOTE_PING_INTERVAL_S = 3
"""A dead machine does not close its connections. After two missed pings the client fails over."""
ERROR_LOG_INTERVAL_S = 10.0
"""Minimum interval between two log messages about the same error."""
MAX_TRACKED_ERRORS = 16
"""Maximum number of distinct errors whose last log time is kept."""
_TLS_CONTEXT = re.compile(r" ssl:<[^>]*>")
"""aiohttp puts the ``repr`` of the TLS context into its connection errors."""

log = structlog.get_logger()


class BusCredential(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One user's bus address and credentials, stored in a file that only its owner can read."""

    url: str
    """The server's URL, or several URLs separated by commas."""
    user: str
    password: str
    certificate: str = ""
    """PEM certificates of remote servers. They accept the key next to this file instead of a password."""


def read_credential(path: Path) -> BusCredential:
    """Read a bus credential from ``path``.

    Raises:
        Malformed: The file is missing, readable by other users, or invalid.
    """
    try:
        data, is_exposed = read_secret(path)
    except OSError as error:
        raise Malformed(f"{path}: cannot read the bus credential: {error.strerror}") from None
    if is_exposed:
        raise Malformed(f"{path}: other users can read this password. Run: chmod 600 {path}")
    try:
        return msgspec.json.decode(data, type=BusCredential)
    except msgspec.DecodeError as error:
        raise Malformed(f"{path}: invalid bus credential: {error}. Restart the engine.") from None


class NatsBus:
    """One user's connection to the NATS bus. Create it with ``connect``."""

    def __init__(self, client: NatsClient, user: str) -> None:
        """Wrap a NATS client that is not connected yet. ``connect()`` opens the connection."""
        self._client = client
        self._user = user
        self._dropped = 0
        self._bundles = PayloadBundler(PENDING_BYTES)
        self._sending: asyncio.Task[None] | None = None
        self._error_logged_s: dict[str, float] = {}
        self._leaves = False
        self._credential: Path | None = None
        """The credential file that lists the remote servers. The list may change."""
        self._found: BusCredential | None = None
        self._trust: ssl.SSLContext | None = None

    @classmethod
    async def connect(cls, credential: Path) -> NatsBus:
        """Connect to the bus with the given credential file, waiting until a server is available.

        Raises:
            Malformed: The file cannot be used.
        """
        found = read_credential(credential)
        if found.certificate:
            key = BusKey(credential.with_suffix(".key"))
            bus = cls(NatsClient(), found.user)
            bus._credential = credential
            await bus._enter(found.url.split(","), key, found.certificate)
            return bus
        bus = cls(NatsClient(), found.user)
        await bus._open([found.url], {"user": found.user, "password": found.password})
        return bus

    @classmethod
    async def enter(
        cls, servers: Sequence[str], user: str, key: BusKey, certificate: str = ""
    ) -> NatsBus:
        """Connect to one of the given NATS servers with a private key, failing over if that server goes down.

        Waits until a server accepts the key. Uses TLS if a PEM ``certificate`` is given.
        """
        bus = cls(NatsClient(), user)
        await bus._enter(servers, key, certificate)
        return bus

    async def _enter(self, servers: Sequence[str], key: BusKey, certificate: str) -> None:
        self._client.use_public_key(key.public)
        proof: dict[str, Any] = {"signature_cb": key.answer}
        if certificate:
            self._trust = proof["tls"] = pinned_ssl_context(certificate)
            proof["ping_interval"] = REMOTE_PING_INTERVAL_S
        await self._open(servers, proof)

    def _refresh_servers(self) -> None:
        """Reread the credential file and add any new server addresses to the pool."""
        if self._credential is None or self._trust is None or self._client.is_closed:
            return
        try:
            found = read_credential(self._credential)
        except Malformed:
            return  # The process that rewrites the file reports the error.
        if found == self._found:
            return
        self._found = found
        self._trust.load_verify_locations(cadata=found.certificate)
        known = [it.uri.geturl() for it in self._client.server_pool]
        self._client.set_server_pool([*dict.fromkeys([*known, *found.url.split(",")])])

    # Any: the keyword arguments of nats-py.
    async def _open(self, servers: Sequence[str], proof: dict[str, Any]) -> None:
        options: dict[str, Any] = {
            "name": self._user,
            "error_cb": self._failed,
            "disconnected_cb": self._disconnected,
            "reconnected_cb": self._reconnected,
            "max_reconnect_attempts": -1,
            "reconnect_time_wait": RECONNECT_WAIT_S,
            "connect_timeout": 2,
            "pending_size": PENDING_BYTES,
            "ping_interval": 10,
            "max_outstanding_pings": 2,
            **proof,
        }
        connecting = asyncio.create_task(self._client.connect(list(servers), **options))
        try:
            await asyncio.shield(connecting)
        except BaseException:
            # While nats-py is abandoning a server, it mistakes a cancellation for its own and
            # ignores it.
            while not connecting.done():
                connecting.cancel()
                await asyncio.wait({connecting}, timeout=RECONNECT_WAIT_S)
            await self._client.abandon()
            raise

    async def publish(self, subject: str, payload: bytes) -> None:
        """Send ``payload`` to the current subscribers of ``subject``. Without any, it is lost."""
        if not self._bundles.put(subject, payload):
            self._lost(subject, 1, "the send buffer is full")
        if self._sending is None or self._sending.done():
            self._sending = asyncio.create_task(self._send())

    async def _send(self) -> None:
        """Send the queued payloads, including those that are published in the meantime."""
        while self._bundles:
            for subject, payloads, data in self._bundles.take():
                try:
                    await self._client.publish(subject, data)
                except (errors.Error, OSError) as error:
                    self._lost(subject, payloads, str(error))

    def _lost(self, subject: str, payloads: int, why: str) -> None:
        self._dropped += payloads
        log.debug("publish_lost", subject=subject, payloads=payloads, why=why)

    async def flush(self) -> None:
        """Wait until the server has received everything that was published.

        Raises:
            OSError: The server is unreachable.
        """
        try:
            await self._sent()
            await self._client.flush()
        except errors.Error as error:
            raise ConnectionError(f"bus: {error}") from None

    async def subscribe(self, subject: str, handler: Handler) -> None:
        """Call ``handler`` for each message on ``subject``, in order of arrival."""

        async def hand_on(message: Msg) -> None:
            try:
                payloads = split_bundle(message.data)
            except Malformed as error:
                self._dropped += 1
                log.debug("message_refused", subject=message.subject, why=str(error))
                return
            for payload in payloads:
                handler(message.subject, payload)

        await self._client.subscribe(
            subject,
            cb=hand_on,
            pending_msgs_limit=PENDING_MESSAGES,
            pending_bytes_limit=SUBSCRIPTION_BYTES,
        )

    @property
    def dropped(self) -> int:
        """Number of messages dropped because a queue was full or the server was unreachable too long.

        An incoming bundle that is dropped counts as one, however many payloads it has.
        """
        return self._dropped

    @property
    def connected(self) -> bool:
        """Whether the client is connected to a server."""
        return self._client.is_connected

    async def close(self) -> None:
        """Stop all subscriptions and disconnect."""
        self._leaves = True
        await self._sent()
        await self._client.close()

    async def _sent(self) -> None:
        if self._sending is not None:
            # Cancelling this wait must not cancel the send.
            await asyncio.wait({self._sending})

    async def _failed(self, error: Exception) -> None:
        if isinstance(error, errors.SlowConsumerError):
            self._dropped += 1
            return
        self._refresh_servers()
        # A server that rejects the password causes this error on every attempt, ten times a second.
        why, now_s = (
            _TLS_CONTEXT.sub("", str(error)) or type(error).__name__,
            asyncio.get_running_loop().time(),
        )
        if now_s < self._error_logged_s.get(why, -ERROR_LOG_INTERVAL_S) + ERROR_LOG_INTERVAL_S:
            return
        if len(self._error_logged_s) >= MAX_TRACKED_ERRORS:
            self._error_logged_s.clear()
        self._error_logged_s[why] = now_s
        log.warning("bus_error", user=self._user, why=why)

    async def _disconnected(self) -> None:
        if not self._leaves:
            log.info("bus_disconnected", user=self._user)

    async def _reconnected(self) -> None:
        log.info("bus_reconnected", user=self._user)


async def connect_to_bus(paths: DataPaths, user: str, servers: Sequence[str] = ()) -> NatsBus:
    """Connect ``user`` to the bus at ``servers``, or by default to the engine's own bus.

    Raises:
        Malformed: The credential for the engine's bus cannot be used.
        KeyFileError: The key for ``servers`` cannot be used.
    """
    if not servers:
        return await NatsBus.connect(paths.bus_credential(user))
    return await NatsBus.enter(servers, user, BusKey(paths.bus_key))


def create_and_publish_bus_key(paths: DataPaths, user: str) -> None:
    """Create ``user``'s key for an external bus, and publish its public key to the servers.

    Raises:
        KeyFileError: An existing key file cannot be used.
    """
    paths.make_private(paths.bus_key.parent)
    publish_bus_key(paths.bus_member(user), BusKey(paths.bus_key))
