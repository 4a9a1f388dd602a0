"""The servers that ``lab bench stream`` compares: ``stream_server.py KIND N HZ SIZE``.

Each prints its port, waits for N clients, and sends SIZE bytes to all of them HZ times per second.
Messages start with the ``controlroom.v1.bin`` header, so the load generator can compute their age.
"""

import asyncio
import os
import resource
import signal
import socket
import sys
import time
from pathlib import Path

from aiohttp import web
from websockets.asyncio.server import ServerConnection, broadcast, serve

from engine.core.net.access import ListenConfig
from engine.core.process import event_loop
from engine.stream.binary import HEADER, BinaryFrameKind, pack_header
from engine.stream.frames import BINARY_OPCODE, websocket_frame
from engine.stream.hub import Hub
from engine.stream.state import ScreenState
from engine.stream.wire import CommandReply, SignedCommand

TOKEN = "bench-" * 8


async def _refuse(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, accepted=False)


class _Ticks:
    """A fixed-rate timer that skips missed ticks."""

    def __init__(self, hz: float) -> None:
        self._period = 1 / hz
        self._next = time.monotonic()

    async def next(self) -> None:
        """Wait for the next tick."""
        self._next = max(self._next + self._period, time.monotonic())
        await asyncio.sleep(self._next - time.monotonic())


async def serve_hub(count: int, hz: float, size: int, listen: ListenConfig | None = None) -> None:
    """Serve clients with the engine's real WebSocket server (``Hub``).

    Token checks, limits and state snapshots all work as in production.
    """
    hub = Hub(token=TOKEN, epoch=1, on_command=_refuse, listen=listen)
    async with hub.serving():
        _print_line((hub.tls_address or hub.address).rpartition(":")[2])
        while hub.clients < count:  # noqa: ASYNC110 -- before anything is measured
            await asyncio.sleep(0.01)
        ticks, number = _Ticks(hz), 0
        while True:
            number += 1
            # Use new random text on each tick, sized so that the delta is SIZE bytes long.
            text = os.urandom(size // 2).hex()[: size - HEADER.size - 16]
            hub.publish(ScreenState(at_ms=1_790_000_000_000 + number, notices=(text,)))
            await ticks.next()


class EventLoopLagMonitor:
    """A monitor of event loop lag, using a task that wakes every millisecond.

    Each delay is capped at the CPU time used since the last wake-up, so that other processes on the
    machine do not affect the result.
    """

    PERIOD_S = 0.001

    def __init__(self) -> None:
        self._late_ms: list[float] = []
        self._reported_s = time.monotonic()

    async def watch(self) -> None:
        """Record the lag of every wake-up until cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            due, used_s = loop.time() + self.PERIOD_S, time.thread_time()
            await asyncio.sleep(self.PERIOD_S)
            late_s = min(loop.time() - due, time.thread_time() - used_s)
            self._late_ms.append(late_s * 1000)

    def report(self) -> None:
        """Print the 99th percentile of the lag since the last report, in milliseconds.

        If the task never woke, print the whole time since the last report.
        """
        late, now_s = sorted(self._late_ms), time.monotonic()
        _print_line(late[int(len(late) * 0.99)] if late else (now_s - self._reported_s) * 1000)
        self._late_ms.clear()
        self._reported_s = now_s


async def serve_hub_with_lag_monitor(count: int, hz: float, size: int) -> None:
    """Run the engine's WebSocket server and measure its event loop lag. SIGUSR1 prints the lag."""
    lateness = EventLoopLagMonitor()
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, lateness.report)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(lateness.watch())
        tasks.create_task(serve_hub(count, hz, size))


async def serve_with_broadcast(count: int, hz: float, size: int) -> None:
    """Serve clients with ``websockets.broadcast``."""
    clients: set[ServerConnection] = set()

    async def handle_connection(connection: ServerConnection) -> None:
        clients.add(connection)
        await connection.wait_closed()
        clients.discard(connection)

    async with serve(
        handle_connection, "127.0.0.1", 0, compression=None, ping_interval=None
    ) as server:
        _print_line(server.sockets[0].getsockname()[1])
        while len(clients) < count:  # noqa: ASYNC110 -- before anything is measured
            await asyncio.sleep(0.01)
        ticks = _Ticks(hz)
        while True:
            broadcast(clients, _payload(size))
            await ticks.next()


async def serve_with_aiohttp(count: int, hz: float, size: int) -> None:
    """Serve clients with aiohttp's WebSocket server."""
    clients: set[web.WebSocketResponse] = set()

    async def handle_request(request: web.Request) -> web.WebSocketResponse:
        client = web.WebSocketResponse(compress=False)
        await client.prepare(request)
        clients.add(client)
        async for _ in client:
            pass
        clients.discard(client)
        return client

    app = web.Application()
    app.add_routes([web.get("/", handle_request)])
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0, backlog=4096)
    await site.start()
    _print_line(runner.addresses[0][1])
    while len(clients) < count:  # noqa: ASYNC110 -- before anything is measured
        await asyncio.sleep(0.01)
    ticks = _Ticks(hz)
    while True:
        payload = _payload(size)
        for client in list(clients):
            await client.send_bytes(payload)
        await ticks.next()


def raw(count: int, hz: float, size: int) -> None:
    """Serve clients by writing a prebuilt WebSocket frame to each socket with ``os.write``.

    This shows the lowest cost that a Python server can reach.
    """
    server = socket.create_server(("127.0.0.1", 0), backlog=4096)
    _print_line(server.getsockname()[1])
    clients = []
    for _ in range(count):
        client, _address = server.accept()
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        head = b""
        while b"\r\n\r\n" not in head:
            head += client.recv(8192)
        client.sendall(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n")
        clients.append(client)
    descriptors = [client.fileno() for client in clients]
    due = time.monotonic()
    while True:
        frame = websocket_frame(_payload(size), BINARY_OPCODE)
        for descriptor in descriptors:
            os.write(descriptor, frame)
        due = max(due + 1 / hz, time.monotonic())
        time.sleep(max(0.0, due - time.monotonic()))


def _payload(size: int) -> bytes:
    header = pack_header(BinaryFrameKind.DELTA, 1, 1, 1, time.monotonic_ns())
    return header + bytes(size - len(header))


def _print_line(port: object) -> None:
    sys.stdout.write(f"{port}\n")
    sys.stdout.flush()


def main(kind: str, count: int, hz: float, size: int) -> None:
    """Run the server named ``kind`` until the process is killed."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    match kind.partition(":"):
        case ("ours", "", ""):
            asyncio.run(serve_hub(count, hz, size))
        case ("ours", ":", directory):
            listen = ListenConfig(
                certificate=Path(directory) / "cert.pem", key=Path(directory) / "key.pem"
            )
            asyncio.run(serve_hub(count, hz, size, listen))
        case ("beside", _, _):
            event_loop.run(serve_hub_with_lag_monitor(count, hz, size))
        case ("aiohttp", _, _):
            asyncio.run(serve_with_aiohttp(count, hz, size))
        case ("broadcast", _, _):
            asyncio.run(serve_with_broadcast(count, hz, size))
        case _:
            raw(count, hz, size)


if __name__ == "__main__":
    try:
        main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]), int(sys.argv[4]))
    except KeyboardInterrupt, BrokenPipeError, ConnectionResetError:
        sys.exit(0)
