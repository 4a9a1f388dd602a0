"""The client side of the stream: connects, applies updates, resyncs and reconnects indefinitely."""

import asyncio
import random
import ssl
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidHandshake, InvalidStatus, InvalidURI
from websockets.typing import Subprotocol

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.net.access import is_loopback
from engine.core.net.certificates import pinned_ssl_context
from engine.core.net.tls_client import verifying_context
from engine.stream.connection import (
    MAX_DELAY_S,
    Connected,
    EventsReceived,
    LinkEvent,
    ReconnectPending,
    ReplyReceived,
    StateReceived,
    delay_s,
)
from engine.stream.frames import read_message
from engine.stream.key_auth import KEY_NOT_ACCEPTED, WRONG_CLUSTER
from engine.stream.query_client import LiveQueries
from engine.stream.state_delta import OutOfOrder, apply_delta
from engine.stream.wire import (
    BINARY,
    DEFAULT_HZ,
    MAX_DOWNSTREAM_BYTES,
    Ack,
    CommandReply,
    Delta,
    EventsLost,
    Hello,
    Lane,
    LaneEventBatch,
    QueryAnswer,
    RateStatus,
    ResumePosition,
    Resync,
    SignedCommand,
    StartStream,
    StateSnapshot,
    encode_message,
)

ANOTHER_ENGINE = "the engine at this address is not the one that accepted your key"
OPEN_TIMEOUT_S = 5.0
MAX_LAG_MS = 3_600_000
"""Maximum lag reported to the engine. A larger value indicates clock skew."""
MAX_REASON_BYTES = 200
"""Maximum number of bytes shown from the engine's rejection message."""
REQUIRED_QUERY = "hop"
"""An engine that does not list this query is too old. A node needs the previous release to pass."""
SILENCE_S = 15.0
"""Time without a message after which the connection counts as dead. The engine sends every second."""
ACK_EVERY_S = 1.0
"""Interval between acknowledgements. The engine treats a client as slow after 3 s without one."""


class ConnectionTarget(msgspec.Struct, frozen=True):
    """An engine's URL, the bearer token for it and the TLS trust settings."""

    url: str
    token: str
    authority: Path | None = None
    """PEM file of the CA for the engine's certificate. Defaults to the system's trust store."""
    pinned: str = ""
    """The engine's pinned certificate as PEM. If set, only it is trusted, regardless of the address."""

    def __repr__(self) -> str:
        return f"Target({self.url!r})"


class EngineUnavailable(ValueError):
    """No engine is available to connect to. The message gives the reason."""


class EngineNotUp(EngineUnavailable):
    """The instance's engine has not published its address, as is normal while it starts."""


class StreamSubscription(msgspec.Struct, frozen=True):
    """A UI client's subscription: its update rate, the kinds of event it wants and the encoding."""

    hz: int = DEFAULT_HZ
    lanes: tuple[Lane, ...] = ()
    form: str = BINARY


class NotConnected(ValueError):
    """A command cannot be sent because there is no connection."""


class StreamLink:
    """A reconnecting stream client. ``run`` never returns, and passes all events to ``on_event``.

    Args:
        find: Returns the engine's address before each attempt. Raises ``EngineUnavailable`` if there is none.
        on_event: Called in the event loop once per event, in order.
        clock: Provides the timestamps from which clients compute the age of the data.
        rng: Provides the jitter of the retry delay.
        subscription: The requested update rate and event lanes.
        max_delay_s: The longest wait between two attempts.
    """

    def __init__(
        self,
        find: Callable[[], ConnectionTarget],
        on_event: Callable[[LinkEvent], None],
        clock: Clock,
        rng: random.Random,
        subscription: StreamSubscription | None = None,
        max_delay_s: float = MAX_DELAY_S,
    ) -> None:
        self._max_delay_s = max_delay_s
        self._subscription = subscription or StreamSubscription()
        self._find = find
        self._on_event = on_event
        self._clock = clock
        self._rng = rng
        self._connection: ClientConnection | None = None
        self._known: StateSnapshot | None = None
        self._epoch = 0
        self._eseq: int | None = None
        """Sequence number of the last event received, or None before the first connection."""
        self._acked_s = 0.0
        self._lag_ms = 0
        self.hz = 0
        """The update rate at which the engine currently serves this client."""
        self._hurry = asyncio.Event()
        self._attempt = 0
        self.resyncs = 0
        self.queries = LiveQueries()
        """The ``QuerySource`` that asks the engine over this connection. It survives reconnects."""

    async def run(self) -> None:
        """Connect and receive updates, reconnecting with backoff, until the task is cancelled."""
        while True:
            is_starting = False
            try:
                await self._follow_once()
                reason = "the engine closed the connection"
            except (EngineUnavailable, Malformed) as error:
                reason, is_starting = str(error), isinstance(error, EngineNotUp)
            except (OSError, InvalidHandshake, InvalidURI, ConnectionClosed, TimeoutError) as error:
                reason = describe_connection_error(error)
            self._attempt += 1
            delay = min(delay_s(self._attempt, self._rng), self._max_delay_s)
            retry_ns = self._clock.monotonic_ns() + int(delay * 1e9)
            self._on_event(ReconnectPending(reason, retry_ns, self._attempt, is_starting))
            self._hurry.clear()
            try:
                async with asyncio.timeout(delay):
                    await self._hurry.wait()
            except TimeoutError:
                pass

    def hurry(self) -> None:
        """Retry the connection now instead of waiting for the backoff."""
        self._hurry.set()

    async def send(self, command: SignedCommand) -> None:
        """Send a command. Its reply arrives as a ``ReplyReceived`` event.

        Raises:
            NotConnected: There is no connection, or it broke while the command was being sent.
        """
        if self._connection is None:
            raise NotConnected("not connected: the command was not sent")
        try:
            await self._connection.send(encode_message(command), text=True)
        except ConnectionClosed:
            raise NotConnected(
                "the connection was lost: the command may or may not have arrived"
            ) from None

    async def _follow_once(self) -> None:
        target = self._find()
        async with connected(target, self._subscription.form) as connection:
            try:
                await self._follow(connection, target.url)
            finally:
                self._connection = None
                self.queries.disconnect()

    async def _follow(self, connection: ClientConnection, url: str) -> None:
        async with asyncio.timeout(OPEN_TIMEOUT_S):
            hello = read_message(await connection.recv(), None)
        if not isinstance(hello, Hello):
            raise Malformed(f"{url}: the engine did not send its hello message")
        if REQUIRED_QUERY not in hello.queries:
            raise EngineUnavailable(
                f"the engine's release is too old for this client. On the engine's host, install "
                f"this release and run: {COMMAND} admin upgrade"
            )
        if hello.epoch != self._epoch:
            self._known = None
        start = StartStream(self._subscription.hz, self._subscription.lanes, self._resume())
        self._epoch, self.hz = hello.epoch, self._subscription.hz
        await connection.send(encode_message(start), text=True)
        self._connection = connection
        self.queries.connect(connection)
        self._on_event(Connected(url))
        while True:
            async with asyncio.timeout(SILENCE_S):
                data = await connection.recv()
            await self._take(connection, data)

    def _resume(self) -> ResumePosition | None:
        """Return the last state and event received, so that the stream can resume after a reconnect.

        Returns None if nothing has been received yet.
        """
        if self._known is None and self._eseq is None:
            return None
        seq = self._known.seq if self._known is not None else 0
        return ResumePosition(self._epoch, seq, self._eseq or 0)

    async def _take(self, connection: ClientConnection, data: bytes | str) -> None:
        try:
            message = read_message(data, self._known)
            if isinstance(message, Delta):
                # Without a base state, drop the delta. A snapshot is already on its way.
                message = self._known and apply_delta(self._known, message)
        except OutOfOrder:
            self._known = None
            self.resyncs += 1
            await connection.send(encode_message(Resync()), text=True)
            return
        match message:
            case StateSnapshot() as snapshot:
                self._attempt = 0
                self._show(snapshot)
                await self._acknowledge(connection)
            case LaneEventBatch() as events:
                self._eseq = events.upto
                self._on_event(EventsReceived(events.events))
            case EventsLost() as lost:
                self._eseq = lost.last
                self._on_event(EventsReceived((), lost.last - lost.first + 1))
            case CommandReply() as reply:
                self._on_event(ReplyReceived(reply))
            case QueryAnswer() as answer:
                self.queries.receive(answer)
            case RateStatus() as status:
                self.hz = status.hz
            case Hello():
                raise Malformed("the engine sent its hello message twice")
            case None:  # A newer version's message, or a delta without a base state.
                pass

    def _show(self, snapshot: StateSnapshot) -> None:
        self._known = snapshot
        self._on_event(StateReceived(snapshot, self._clock.monotonic_ns()))

    async def _acknowledge(self, connection: ClientConnection) -> None:
        """Report to the engine which state this client has processed, at most once a second.

        Without this report, socket buffers would hide a slow client from the engine.
        """
        assert self._known is not None
        now_s = self._clock.monotonic_ns() / 1e9
        if now_s - self._acked_s < ACK_EVERY_S:
            return
        self._acked_s = now_s
        lag_ms = max(0, self._clock.unix_ms() - self._known.state.at_ms)
        ack = Ack(self._known.seq, self._eseq or 0, min(lag_ms, MAX_LAG_MS))
        await connection.send(encode_message(ack), text=True)


@asynccontextmanager
async def connected(
    target: ConnectionTarget, form: str = BINARY
) -> AsyncGenerator[ClientConnection]:
    """Open a connection to the engine at ``target`` for the duration of the context.

    Raises:
        EngineUnavailable: See ``connecting``. Also raised if the certificate is not the pinned one.
    """
    try:
        async with connecting(target, form) as connection:
            yield connection
    except ssl.SSLCertVerificationError as error:
        if not target.pinned:
            raise
        raise EngineUnavailable(
            "the engine's certificate is not trusted: it differs from the one that you "
            f"accepted ({error.verify_message}). If it was renewed, ask an admin to "
            "revoke your key and invite you again"
        ) from None


def connecting(target: ConnectionTarget, form: str = BINARY) -> connect:
    """Prepare a connection to the engine at ``target`` without opening it.

    Raises:
        EngineUnavailable: The address would expose the token, or the trusted certificate is unusable.
    """
    check_address(target.url)
    return connect(
        target.url,
        ssl=_ssl_context(target),
        additional_headers={"Authorization": f"Bearer {target.token}"},
        subprotocols=[Subprotocol(form)],
        compression=None,
        proxy=None,
        user_agent_header=None,
        open_timeout=OPEN_TIMEOUT_S,
        close_timeout=1,
        max_size=MAX_DOWNSTREAM_BYTES,
    )


def _ssl_context(target: ConnectionTarget) -> ssl.SSLContext | None:
    if not target.url.startswith("wss:"):
        return None
    try:
        if not target.pinned:
            return verifying_context(target.authority)
        return pinned_ssl_context(target.pinned)
    except (OSError, ValueError) as error:  # An ssl.SSLError is an OSError.
        where = target.authority or "the pinned certificate"
        raise EngineUnavailable(f"{where}: cannot load the certificate to trust: {error}") from None


def check_address(url: str) -> None:
    """Reject an address that would send the token unencrypted over a network.

    Raises:
        EngineUnavailable: The address is not a WebSocket URL, or uses ``ws://`` for a remote host.
    """
    try:
        parts = urlsplit(url)
        host = parts.hostname or ""
        port = parts.port
    except ValueError as error:
        raise EngineUnavailable(f"{url}: {error}") from None
    if parts.scheme not in {"ws", "wss"} or not host or port is None:
        raise EngineUnavailable(
            f"{url}: not a valid engine address; write it like ws://127.0.0.1:PORT"
        )
    if parts.scheme == "ws" and not is_loopback(host):
        raise EngineUnavailable(
            f"{url}: the token must not be sent unencrypted over a network; use wss:// or a tunnel"
        )


def _reason(refused: InvalidStatus) -> str:
    """Return the engine's rejection message, or an empty string if it has control characters."""
    reason = (refused.response.body or b"")[:MAX_REASON_BYTES].decode(errors="replace").strip()
    return reason if reason.isprintable() else ""


def is_wrong_cluster(refused: InvalidStatus) -> bool:
    """Check whether the engine rejected a token because it was signed for another cluster."""
    return _reason(refused) == WRONG_CLUSTER


def describe_connection_error(error: Exception) -> str:
    """Return a readable explanation of a connection error."""
    match error:
        case InvalidStatus() if _reason(error) == KEY_NOT_ACCEPTED:
            return "your key is no longer valid"
        case InvalidStatus() if is_wrong_cluster(error):
            return ANOTHER_ENGINE
        case InvalidStatus() if error.response.status_code == 401:
            return "the engine rejected the token"
        case InvalidStatus():
            why = _reason(error)
            return (
                "the engine returned HTTP status "
                f"{error.response.status_code}{f': {why}' if why else ''}"
            )
        case ssl.SSLCertVerificationError():
            return (
                f"the engine's certificate is not trusted: {error.verify_message}; to "
                f"trust it, get an invitation from the engine's host: {COMMAND} access "
                "invite NAME"
            )
        case ssl.SSLEOFError():
            return "the connection was lost"
        case ssl.SSLError():
            return "the server at this address is not an engine"
        case ConnectionRefusedError():
            return "the connection to the engine was refused"
        case TimeoutError():
            return "the engine is not responding"
        case ConnectionClosed():
            reason = error.rcvd.reason if error.rcvd is not None else ""
            return reason or "the connection was lost"
        case OSError():
            return error.strerror or "the engine is unreachable"
        case _:
            return str(error) or type(error).__name__
