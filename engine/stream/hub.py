"""The stream server, which admits UI clients, greets them and handles their messages.

A client needs an allowed host name, an allowed origin and a valid token before the WebSocket
upgrade. ``engine.stream.fanout`` sends the updates, so each client buffers at most one frame and a
slow client does not affect the others.
"""

import asyncio
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from pathlib import Path

from websockets.http11 import Request, Response
from websockets.server import ServerProtocol

from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file
from engine.core.net.access import AccessScope, Grant, ListenConfig
from engine.core.net.token import load_or_create_token
from engine.core.paths import DataPaths
from engine.core.redacted_fields import FieldRedactor, redact_fields
from engine.core.rejections import Rejection
from engine.stream.admission import UNAUTHORISED, Admission
from engine.stream.client import ConnectedClient
from engine.stream.fanout import FanOut, StreamCounters
from engine.stream.frames import reply_message
from engine.stream.key_auth import no_pending_key
from engine.stream.listening import listen_for_remote_clients, listening
from engine.stream.metrics import EngineMetric
from engine.stream.pace import ClientPace
from engine.stream.peer import Peer
from engine.stream.publication import (
    EVENT_RING_SIZE,
    NO_STATE,
    STATE_RING_SIZE,
    Cursor,
    Publication,
)
from engine.stream.queries import QUERY_KINDS, QuerySource
from engine.stream.query_server import QueryServer
from engine.stream.remote_listener import manage_remote_listener
from engine.stream.replies import Replies
from engine.stream.sections import COLUMNS
from engine.stream.state import ScreenState
from engine.stream.wire import (
    ABOUT_QUERY,
    BINARY,
    LANES,
    MAX_COMMAND_BYTES,
    MAX_QUERY_BYTES,
    MAX_UPSTREAM_BYTES,
    Ack,
    CommandReply,
    Hello,
    LaneEvent,
    QueryAnswer,
    QueryRequest,
    Resync,
    SignedCommand,
    StartStream,
    decode_from_client,
    encode_message,
)

START_TIMEOUT_S = 5.0
"""Time within which a client must send ``StartStream``, or it is disconnected."""
REPLY_TIMEOUT_S = 120.0
"""How long a command-only client may stay connected for its reply, which may involve an LLM call."""
MAX_PENDING_COMMANDS = 20
"""Maximum number of queued commands per client."""
_GOING_AWAY = 1012
_POLICY = 1008
_LIMITS = {
    "message": MAX_UPSTREAM_BYTES,
    "command": MAX_COMMAND_BYTES,
    "query": MAX_QUERY_BYTES,
    "ring": STATE_RING_SIZE,
    "events": EVENT_RING_SIZE,
}

CommandHandler = Callable[[SignedCommand], Awaitable[CommandReply]]
"""Callback that forwards an operator's signed command. It always replies and never raises."""


class Hub:
    """Server that publishes states and events to clients and accepts their commands. See ``open_hub``."""

    def __init__(
        self,
        *,
        token: str,
        epoch: int,
        on_command: CommandHandler,
        listen: ListenConfig | None = None,
        metrics: Callable[[], Iterable[EngineMetric]] = tuple,
        revoked: Path | None = None,
        epoch_config: Callable[[], Genesis] | None = None,
        awaited: Callable[[str], bytes] = no_pending_key,
        queries: QuerySource | None = None,
    ) -> None:
        self._queries = None if queries is None else QueryServer(queries)
        self._replies = Replies(on_command)
        self._listen = listen or ListenConfig()
        self._epoch_config = epoch_config
        self._redactor = FieldRedactor()
        self._publication = Publication(epoch)
        self.counters = StreamCounters()
        self._fan_out = FanOut(self._publication, self.counters)
        self._admission = Admission(
            token,
            self._listen,
            self.counters,
            lambda: [*self._own_metrics(), *metrics()],
            revoked,
            epoch_config,
            awaited,
        )
        self._obeying: set[asyncio.Task[None]] = set()
        self.address = ""
        """The address for clients on this machine."""
        self.tls_address = ""
        """The address for remote clients, or an empty string without TLS."""
        self._outer: asyncio.Server | None = None
        """The listener for remote clients that ``let_in`` opened."""

    @property
    def clients(self) -> int:
        """Number of clients that are receiving updates."""
        return len(self._fan_out)

    @property
    def screens(self) -> list[ConnectedClient]:
        """The clients that are receiving updates."""
        return self._fan_out.clients

    @property
    def connections(self) -> int:
        """Number of open connections in any state."""
        return self._admission.open

    @property
    def shown(self) -> ScreenState:
        """The newest state that has been sent to clients."""
        return self._publication.current.state

    def publish(self, state: ScreenState) -> None:
        """Publish ``state`` to all clients. Each gets only the newest state, at its own rate."""
        self._admission.published_s = time.monotonic()
        self._publication.offer(self._redactor.redact(state))
        self._fan_out.wake()

    def publish_events(self, events: Iterable[LaneEvent]) -> None:
        """Publish timeline, ledger or trace events to the clients that subscribed to their kind."""
        self._publication.happened(map(redact_fields, events))
        self._fan_out.wake()

    @asynccontextmanager
    async def serving(self, port: int = 0) -> AsyncGenerator[Hub]:
        """Run the server for the duration of the context, and set ``address``.

        Raises:
            Malformed: A non-loopback address has no TLS, or TLS cannot be set up.
        """
        async with listening(self._listen, lambda tls: Peer(self, tls), port) as addresses:
            self.address, self.tls_address = addresses
            async with self._working():
                yield self

    async def let_in(self, listen: ListenConfig) -> None:
        """Listen for remote clients at the given address, replacing any earlier remote listener.

        Raises:
            Malformed: TLS cannot be set up.
            OSError: The address is not local or is already in use.
        """
        self.shut_out()
        server, self.tls_address = await listen_for_remote_clients(
            listen, lambda tls: Peer(self, tls)
        )
        self._outer, self._admission.listen = server, listen

    def shut_out(self) -> None:
        """Stop accepting new remote clients. Existing connections stay open."""
        if self._outer is not None:
            self._outer.close()
            self._outer, self.tls_address = None, ""

    @asynccontextmanager
    async def _working(self) -> AsyncGenerator[None]:
        # If one of these tasks failed, clients would silently freeze, so a failure stops the
        # server.
        async with asyncio.TaskGroup() as group:
            tasks = (
                group.create_task(self._fan_out.run(), name="stream fan-out"),
                group.create_task(self._admission.dismiss_revoked(), name="stream revocations"),
            )
            try:
                yield
            finally:
                for task in tasks:
                    task.cancel()
                self.shut_out()
                self._fan_out.abort_stalled()
                self._admission.close_all(_GOING_AWAY, "the engine is shutting down")
                await self._admission.empty()

    def _own_metrics(self) -> Iterable[EngineMetric]:
        yield EngineMetric("stream_clients", self.clients, "UI clients that receive updates.")
        yield EngineMetric("stream_connections", self.connections, "Open connections of any kind.")
        yield EngineMetric(
            "stream_seq", self._publication.current.seq, "Number of the newest state."
        )
        yield EngineMetric(
            "stream_eseq", self._publication.events.last, "Number of the newest event."
        )
        yield EngineMetric(
            "stream_pass_us",
            self._fan_out.pass_us,
            "Duration of the last fan-out, in microseconds per client.",
        )
        yield EngineMetric(
            "loop_lag_p99_seconds",
            self._fan_out.lag_p99_s,
            "99th percentile of the event loop's lag.",
        )
        yield EngineMetric(
            "stream_io_uring",
            self._fan_out.by_uring,
            "1 if one system call (io_uring) serves many clients.",
        )
        yield EngineMetric(
            "stream_lag_ms", self._fan_out.lag_ms, "Lag of the client that is furthest behind."
        )
        for name in self.counters.__struct_fields__:
            value = getattr(self.counters, name)
            yield EngineMetric(
                f"stream_{name}_total", value, f"{name}, since the start.", "counter"
            )

    # --- connection callbacks ---------------------------------------------------------------------

    def opened(self, peer: Peer) -> None:
        """Register a new connection."""
        self._admission.opened(peer)

    def admit(self, protocol: ServerProtocol, request: Request) -> Grant | Response:
        """Return the permissions of the request's token, or the HTTP response to send instead."""
        return self._admission.admit(protocol, request)

    def greet(self, peer: Peer) -> None:
        """Send the ``Hello`` message to an admitted client, and start the timeout for its subscription request."""
        self._admission.entered(peer)
        peer.client = ConnectedClient(peer, time.monotonic())
        hello = Hello(
            peer.form,
            self._publication.current.epoch,
            lanes=LANES,
            scope=peer.grant.scope.name.lower(),
            limits=_LIMITS,
            columns=COLUMNS if peer.form == BINARY else {},
            cluster_epoch=self._epoch_config().epoch if self._epoch_config is not None else 0,
            queries=QUERY_KINDS,
        )
        peer.send(encode_message(hello), text=True)
        peer.end_after(START_TIMEOUT_S, _POLICY, f"no start within {START_TIMEOUT_S:.0f} s")

    def may_send(self, peer: Peer) -> bool:
        """Check the client's message rate limit, and close the connection if it is exceeded."""
        if _client_of(peer).messages.take(time.monotonic()):
            return True
        self.counters.flooded += 1
        self._reject(peer, "too many messages")
        return False

    def on_message(self, peer: Peer, data: bytes) -> None:
        """Decode and handle one message from a client."""
        client = _client_of(peer)
        try:
            message = decode_from_client(data)
            # A client may send commands without subscribing through Start.
            if isinstance(message, StartStream) is client.started and not isinstance(
                message, SignedCommand
            ):
                raise Malformed(
                    "start may be sent only once"
                    if client.started
                    else "the first message must be start"
                )
        except Malformed as error:
            self._reject(peer, str(error))
            return
        match message:
            case StartStream() if peer.grant.scope is AccessScope.GUEST:
                self._reject(peer, "a one-time key can only be used to register your own key")
            case StartStream():
                self._begin(client, message)
            case Ack():
                client.ack, client.pace.acked = message, time.monotonic()
            case Resync():
                client.cursor, client.quiet = Cursor(NO_STATE, client.cursor.eseq), False
                self._fan_out.wake()
            case SignedCommand():
                self._command(client, message)
            case QueryRequest() if self._queries is not None:
                self._queries.submit(client, message)
            case QueryRequest():
                answer = QueryAnswer(message.id, error="this server has no data for queries")
                peer.send(encode_message(answer), text=True)

    def drained(self, peer: Peer) -> None:
        """Send any missed update to a client whose write buffer has just become empty.

        Waiting for its next scheduled update could take up to a second.
        """
        if peer.client is not None:
            self._fan_out.catch_up(_client_of(peer))

    def closed(self, peer: Peer) -> None:
        """Remove a disconnected client. Its file descriptor may be reused from now on."""
        self._admission.closed(peer)
        if peer.client is not None:
            client = _client_of(peer)
            client.quiet = False
            self._fan_out.leave(client)
            if self._queries is not None:
                self._queries.forget(client)
            # Cancel a read-only query, since nobody awaits it and few can run at once. Other
            # commands still complete.
            if client.obeying is not None and [it.about for it in client.orders] == [ABOUT_QUERY]:
                client.obeying.cancel()

    def _begin(self, client: ConnectedClient, start: StartStream) -> None:
        peer = client.peer
        if peer.grant.expires_ms:
            peer.end_after(_seconds_left(peer.grant), UNAUTHORISED, "the token has expired")
        else:
            peer.stay()
        client.started = True
        client.pace = ClientPace(start.hz, time.monotonic())
        client.lanes = tuple(sorted(set(start.lanes)))
        client.cursor = self._publication.cursor(start.resume)
        self._fan_out.join(client)

    def _reject(self, peer: Peer, why: str) -> None:
        self.counters.malformed += 1
        peer.close(_POLICY, why)

    # --- commands ---------------------------------------------------------------------------------

    def _command(self, client: ConnectedClient, command: SignedCommand) -> None:
        self.counters.commands += 1
        if not client.started:
            self._let_command(client.peer)
        if client.peer.grant.scope is AccessScope.VIEWER:
            self._reply(client, CommandReply(command.id, False, "this token is read-only"))
        elif len(client.orders) >= MAX_PENDING_COMMANDS or not client.may_command(time.monotonic()):
            self.counters.flooded += 1
            reason = f"{Rejection.BUSY} commands; wait a second"
            self._reply(client, CommandReply(command.id, False, reason))
        else:
            client.orders = (*client.orders, command)
            if len(client.orders) == 1:
                client.obeying = task = asyncio.create_task(self._execute_commands(client))
                self._obeying.add(task)
                task.add_done_callback(self._obeying.discard)

    @staticmethod
    def _let_command(peer: Peer) -> None:
        """Keep a client that sends commands without subscribing connected for ``REPLY_TIMEOUT_S``.

        The connection is closed sooner if the client's token expires.
        """
        if peer.grant.expires_ms and (left_s := _seconds_left(peer.grant)) < REPLY_TIMEOUT_S:
            peer.end_after(left_s, UNAUTHORISED, "the token has expired")
        else:
            peer.end_after(REPLY_TIMEOUT_S, _POLICY, f"no start within {REPLY_TIMEOUT_S:.0f} s")

    async def _execute_commands(self, client: ConnectedClient) -> None:
        """Execute one client's queued commands in order, and send the replies."""
        while client.orders:
            self._reply(client, await self._replies.to(client.orders[0]))
            client.orders = client.orders[1:]

    def _reply(self, client: ConnectedClient, reply: CommandReply) -> None:
        message = reply_message(
            client.form, self._publication.current.epoch, reply, time.monotonic_ns()
        )
        client.peer.send(message, text=client.form != BINARY)


@asynccontextmanager
async def open_hub(
    paths: DataPaths,
    *,
    epoch: int,
    on_command: CommandHandler,
    listen: ListenConfig | None = None,
    metrics: Callable[[], Iterable[EngineMetric]] = tuple,
    epoch_config: Callable[[], Genesis] | None = None,
    awaited: Callable[[str], bytes] = no_pending_key,
    queries: QuerySource | None = None,
) -> AsyncGenerator[Hub]:
    """Run the WebSocket server for UI clients, and write its token and address to the data directory.

    A callback (``awaited``) looks up the one-time key of a machine that is expected to join as a node.
    """
    token = load_or_create_token(paths.stream_token)
    hub = Hub(
        token=token,
        epoch=epoch,
        on_command=on_command,
        listen=listen,
        metrics=metrics,
        revoked=paths.revoked_tokens,
        epoch_config=epoch_config,
        awaited=awaited,
        queries=queries,
    )
    async with hub.serving():
        replace_file(paths.stream_address, hub.address + "\n", mode=PRIVATE)
        others = asyncio.create_task(manage_remote_listener(paths, listen or ListenConfig(), hub))
        try:
            yield hub
        finally:
            others.cancel()
            await asyncio.wait({others})
            paths.stream_address.unlink(missing_ok=True)


def _client_of(peer: Peer) -> ConnectedClient:
    assert isinstance(peer.client, ConnectedClient)
    return peer.client


def _seconds_left(grant: Grant) -> float:
    return max(0.0, grant.expires_ms / 1000 - time.time())
