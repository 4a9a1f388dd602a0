"""Relay that copies each request at the shared ingest endpoint to every agent, unchanged.

The engine only copies bytes. Each agent parses them independently and marks them as relayed
(``engine.observe.telemetry.provenance``). Each agent has one Unix socket and a bounded queue. When a queue
fills, requests are shed by priority and counted; alerts are shed last.
"""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec

from engine.core.io.shared_files import own_exchange
from engine.core.paths import socket_name
from engine.observe.telemetry.adapters.raw_request import ALERTS, MAX_BODY_BYTES, RawIngestRequest
from engine.observe.telemetry.shedding import has_room

MAX_WAITING_BYTES = 16 << 20
"""Maximum queue size per agent. Queues share their frames, so five slow agents cost as much as one."""
MAX_ALERTS = 1_000
"""Maximum number of queued alert requests per agent. The oldest are dropped and counted."""
RETRY_S = 0.25
LENGTH_BYTES = 4
MAX_FRAME_BYTES = MAX_BODY_BYTES + 1_024

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(RawIngestRequest).decode


class RelayQueue:
    """The queue of telemetry requests to forward to one agent, with priority for alerts. No I/O."""

    def __init__(self) -> None:
        self.dropped: dict[str, int] = {}
        """Number of shed requests, by URL path."""
        self._bytes = 0
        self._alerts: deque[bytes] = deque()
        self._others: deque[bytes] = deque()

    def __len__(self) -> int:
        return len(self._alerts) + len(self._others)

    def put(self, path: str, frame: bytes) -> None:
        """Queue an encoded telemetry request for the agent, or drop the request if the queue is too full.

        The threshold depends on the type of telemetry, which the URL ``path`` shows.
        """
        if path == ALERTS:
            self._alerts.append(frame)
            if len(self._alerts) > MAX_ALERTS:
                self._alerts.popleft()
                self._count(path)
        elif has_room(path, 1 - (self._bytes + len(frame)) / MAX_WAITING_BYTES):
            self._others.append(frame)
            self._bytes += len(frame)
        else:
            self._count(path)

    def take(self) -> bytes:
        """Remove and return the next encoded request, alerts first."""
        if self._alerts:
            return self._alerts.popleft()
        frame = self._others.popleft()
        self._bytes -= len(frame)
        return frame

    def _count(self, path: str) -> None:
        self.dropped[path] = self.dropped.get(path, 0) + 1


class IngestRelay:
    """Forwards a copy of each telemetry request to the agents that listen on ``sockets``."""

    def __init__(self, sockets: Sequence[Path]) -> None:
        self._lines = [(socket, RelayQueue(), asyncio.Event()) for socket in sockets]

    @property
    def dropped(self) -> dict[str, int]:
        """Number of requests that were dropped because an agent's queue was full, by URL path."""
        found: dict[str, int] = {}
        for _, waiting, _ in self._lines:
            for path, count in waiting.dropped.items():
                found[path] = found.get(path, 0) + count
        return found

    def copy(self, sent: RawIngestRequest) -> None:
        """Queue a copy of a telemetry request for every agent."""
        body = _encode(sent)
        frame = len(body).to_bytes(LENGTH_BYTES, "big") + body
        for _, waiting, is_there in self._lines:
            waiting.put(sent.path, frame)
            is_there.set()

    async def run(self) -> None:
        """Send queued requests to the agents, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for line in self._lines:
                tasks.create_task(self._serve(*line))

    async def _serve(self, socket: Path, waiting: RelayQueue, is_there: asyncio.Event) -> None:
        unsent = b""
        while True:
            try:
                with socket_name(socket) as name:
                    _, writer = await asyncio.open_unix_connection(name)
            except OSError:
                await asyncio.sleep(RETRY_S)  # The agent is starting or being replaced.
                continue
            try:
                while True:
                    while waiting or unsent:
                        unsent = unsent or waiting.take()
                        writer.write(unsent)
                        await writer.drain()
                        unsent = b""
                    is_there.clear()
                    await is_there.wait()
            except OSError:
                pass  # The agent exited. Its successor gets the unsent frames.
            finally:
                writer.transport.abort()


@asynccontextmanager
async def receive_relayed(
    socket: Path, take: Callable[[RawIngestRequest], Awaitable[None]]
) -> AsyncGenerator[None]:
    """Listen on ``socket`` for telemetry requests that the engine forwards, and pass them to a callback.

    Nothing is read while the callback is blocked, so the engine's queue fills and the engine sheds load.
    """
    talking: set[asyncio.WriteTransport] = set()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        talking.add(writer.transport)
        with suppress(OSError, asyncio.IncompleteReadError, msgspec.DecodeError):
            while True:
                size = int.from_bytes(await reader.readexactly(LENGTH_BYTES), "big")
                if size > MAX_FRAME_BYTES:
                    break
                await take(_decode(await reader.readexactly(size)))
        writer.transport.abort()
        talking.discard(writer.transport)

    socket.unlink(missing_ok=True)
    with socket_name(socket) as name:
        # ``name`` may refer to a descriptor that is closed before the server is.
        server = await asyncio.start_unix_server(serve, name, limit=1 << 20, cleanup_socket=False)
    socket.chmod(0o600 if own_exchange() is None else 0o660)
    try:
        yield
    finally:
        server.close()
        for transport in talking:
            transport.abort()
