"""A relay of the actuator's read-only sockets over the bus, for processes on separate hosts.

The engine and each agent serve sockets of the same names in their private directories. Each
connection becomes a stream of numbered frames under a random ID that the client chooses. The
actuator signs its frames, so they cannot be forged or replayed. After a lost frame or a silence the
connection is closed, and its reader reconnects as it does on one machine.

The bus permissions identify the clients. Each client has its own subscription and limits.
"""

import asyncio
import secrets
import time
import zlib
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path

import msgspec
import structlog

from engine.core.codec import Malformed, decode, encode
from engine.core.interfaces import Bus
from engine.core.paths import DataPaths
from engine.core.process.socket_file import call_socket, run_until_disconnect, serve_socket
from engine.core.signing import Domain, Ed25519Verifier, Signer
from engine.server.delivery.check_socket import MAX_CLIENTS
from engine.stream.pace import TokenBucket

ENGINE = "engine"
HEARTBEAT_S, SILENCE_S = 3.0, 10.0
REQUEST_CHUNK_BYTES, REPLY_CHUNK_BYTES = 384, 64 << 10
MAX_REQUEST_FRAME_BYTES = 512
MAX_QUEUED_FRAMES = 128
"""For each connection: two reports of the maximum size."""
FRAMES_PER_SECOND, FRAME_BURST = 50.0, 200.0
"""For each client. The sockets read their input faster than this."""
OPENS_PER_SECOND, OPEN_BURST = 5.0, 20.0
REPLY_BYTES_PER_SECOND = 4 << 20
"""For each client, before compression."""
SIGNATURE_BYTES = 64

log = structlog.get_logger()


class Frame(msgspec.Struct, frozen=True, array_like=True):
    """A part of one direction of a connection. Without data it is a heartbeat."""

    connection: bytes
    socket: str
    number: int
    data: bytes = b""
    is_last: bool = False


class _Connection:
    """One end of a relayed connection."""

    def __init__(self, key: bytes, socket: str, send: Callable[[Frame], Awaitable[None]]) -> None:
        self.socket = socket
        self._key, self._publish = key, send
        self._sent = 0
        self._inbox = asyncio.Queue[Frame](MAX_QUEUED_FRAMES)

    def receive(self, frame: Frame) -> None:
        with suppress(asyncio.QueueFull):  # The gap in the numbers closes the connection.
            self._inbox.put_nowait(frame)

    async def send(self, data: bytes = b"", *, is_last: bool = False) -> None:
        self._sent += 1
        await self._publish(Frame(self._key, self.socket, self._sent - 1, data, is_last))

    async def carry(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, chunk_bytes: int
    ) -> None:
        """Copy data in both directions until either end closes or fails."""
        try:
            await run_until_disconnect(self._deliver(writer), self._forward(reader, chunk_bytes))
        except OSError as error:
            log.info("relay_interrupted", socket=self.socket, why=str(error) or "timed out")
            writer.transport.abort()
        finally:
            writer.close()

    async def _forward(self, reader: asyncio.StreamReader, chunk_bytes: int) -> None:
        while not reader.at_eof():
            data = b""
            with suppress(TimeoutError):
                async with asyncio.timeout(HEARTBEAT_S):
                    data = await reader.read(chunk_bytes)
            await self.send(data)

    async def _deliver(self, writer: asyncio.StreamWriter) -> None:
        expected = 0
        while True:
            async with asyncio.timeout(SILENCE_S):
                frame = await self._inbox.get()
                if frame.is_last:
                    return
                if frame.number != expected:
                    raise ConnectionError(f"frame {frame.number} arrived instead of {expected}")
                expected += 1
                if frame.data:
                    writer.write(frame.data)
                    await writer.drain()


def _sockets_of(paths: DataPaths, client: str) -> dict[str, Path]:
    """Return the sockets that ``client`` may use, by name. Agents need no diagnostics."""
    sockets = [paths.status_socket, paths.checks_socket, paths.changes_socket]
    if client == ENGINE:
        sockets.append(paths.diagnostics_socket)
    return {it.name: it for it in sockets}


class _ClientSession:
    """The actuator's connections and limits for one client."""

    def __init__(
        self, paths: DataPaths, bus: Bus, signer: Signer, client: str, max_per_socket: int
    ) -> None:
        self._bus, self._signer, self._client = bus, signer, client
        self._sockets, self._max_per_socket = _sockets_of(paths, client), max_per_socket
        self._connections: dict[bytes, _Connection] = {}
        self._inbox = asyncio.Queue[Frame](round(FRAME_BURST))
        self._frames = TokenBucket(FRAMES_PER_SECOND, FRAME_BURST, time.monotonic())
        self._opens = TokenBucket(OPENS_PER_SECOND, OPEN_BURST, time.monotonic())
        self._lock = asyncio.Lock()
        self._rejected = 0

    async def run(self) -> None:
        await self._bus.subscribe(f"relay.{self._client}", self._receive)
        async with asyncio.TaskGroup() as tasks:
            while True:
                frame = await self._inbox.get()
                if (known := self._connections.get(frame.connection)) is not None:
                    known.receive(frame)
                elif not frame.is_last:
                    connection = _Connection(frame.connection, frame.socket, self._send)
                    if frame.number == 0 and self._may_open(frame.socket):
                        self._connections[frame.connection] = connection
                        connection.receive(frame)
                        tasks.create_task(self._serve(frame.connection, connection))
                    else:
                        self._count_rejection()
                        await connection.send(is_last=True)

    def _receive(self, _subject: str, payload: bytes) -> None:
        if len(payload) <= MAX_REQUEST_FRAME_BYTES and self._frames.take(time.monotonic()):
            with suppress(Malformed, asyncio.QueueFull):
                self._inbox.put_nowait(decode(payload, Frame))
                return
        self._count_rejection()

    def _count_rejection(self) -> None:
        self._rejected += 1
        if self._rejected.bit_count() == 1:  # A flood must not fill the log.
            log.info("relay_frames_rejected", client=self._client, total=self._rejected)

    def _may_open(self, socket: str) -> bool:
        opened = sum(it.socket == socket for it in self._connections.values())
        has_room = socket in self._sockets and opened < self._max_per_socket
        return has_room and self._opens.take(time.monotonic())

    async def _serve(self, key: bytes, connection: _Connection) -> None:
        try:
            with suppress(OSError):  # The client's reader reports that it gets no data.
                reader, writer = await call_socket(self._sockets[connection.socket])
                await connection.carry(reader, writer, REPLY_CHUNK_BYTES)
        finally:
            del self._connections[key]
            await connection.send(is_last=True)

    async def _send(self, frame: Frame) -> None:
        if frame.data:
            async with self._lock:
                await asyncio.sleep(len(frame.data) / REPLY_BYTES_PER_SECOND)
        # Reports are repetitive JSON, and traffic between zones is billed.
        body = zlib.compress(encode(frame), 1)
        signature = self._signer.sign(Domain.SOCKET_RELAY, body)
        await self._bus.publish(f"relay.actuator.{self._client}", signature + body)


async def export_sockets(paths: DataPaths, bus: Bus, signer: Signer, agents: Sequence[str]) -> None:
    """Connect the engine and ``agents`` to this actuator's sockets, until cancelled.

    Return at once if all processes share one machine.
    """
    if paths.apart is None:
        return
    clients = (ENGINE, *agents)
    share = max(1, MAX_CLIENTS // len(clients))
    async with asyncio.TaskGroup() as tasks:
        for client in clients:
            tasks.create_task(_ClientSession(paths, bus, signer, client, share).run())


async def mirror_sockets(paths: DataPaths, bus: Bus, client: str, actuator_key: bytes) -> None:
    """Serve the actuator's sockets in the private directory of ``client``, until cancelled.

    Return at once if all processes share one machine.
    """
    if paths.apart is None:
        return
    connections, verifier = dict[tuple[bytes, str], _Connection](), Ed25519Verifier()

    def receive(_subject: str, payload: bytes) -> None:
        signature, body = payload[:SIGNATURE_BYTES], payload[SIGNATURE_BYTES:]
        # Without valid frames the connection times out, which its reader reports.
        if verifier.verify(actuator_key, Domain.SOCKET_RELAY, body, signature):
            with suppress(Malformed, zlib.error):
                frame = decode(zlib.decompressobj().decompress(body, 2 * REPLY_CHUNK_BYTES), Frame)
                if (known := connections.get((frame.connection, frame.socket))) is not None:
                    known.receive(frame)

    async def send(frame: Frame) -> None:
        await bus.publish(f"relay.{client}", encode(frame))

    async def handle_connection(
        name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        if len(connections) >= MAX_CLIENTS:
            return
        key = secrets.token_bytes(16)
        connection = connections[key, name] = _Connection(key, name, send)
        try:
            await connection.send()
            await connection.carry(reader, writer, REQUEST_CHUNK_BYTES)
        finally:
            del connections[key, name]
            await connection.send(is_last=True)

    await bus.subscribe(f"relay.actuator.{client}", receive)
    async with AsyncExitStack() as stack:
        for name, path in _sockets_of(paths, client).items():
            await stack.enter_async_context(serve_socket(path, partial(handle_connection, name)))
        await asyncio.Event().wait()
