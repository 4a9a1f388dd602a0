"""The actuator's read-only socket for the state of the services on its machine.

A supervisor's socket grants control as well as read access, so only the actuator holds it and
agents use this socket instead. Each client receives one line, a ``FleetStatus`` as JSON. A client
that sends ``FOLLOW_REQUEST`` keeps receiving such lines. Any further input only means that the
client suspects a problem, so that the actuator must not be idle. A client cannot change anything.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Collection
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec

from engine.core.process.scheduler import current_scheduler
from engine.core.process.socket_file import serve_socket
from engine.observe.fleet.manifest import FleetStatus
from engine.observe.platforms.status_protocol import FOLLOW_REQUEST

REQUEST_TIMEOUT_S = 0.25
STATUS_INTERVAL_S = 1.0
FOLLOWER_ACTIVE_FOR_S = 5.0
MAX_UNREAD_BYTES = 1 << 20
"""A follower that is further behind is disconnected."""
CLIENT_TIMEOUT_S = 2.0
"""Time that a client has to read the status line."""
MAX_CONNECTIONS = 64
"""Further concurrent clients are disconnected without a response and retry a second later."""
DISCARD_CHUNK_BYTES = 4_096
"""Read size for discarding input. A client that sends first, as in HTTP, still gets the status."""


@asynccontextmanager
async def serve_status_socket(
    path: Path, status: Callable[[], FleetStatus], changed: asyncio.Event | None = None
) -> AsyncGenerator[None]:
    """Send the result of ``status()`` to the clients of the socket ``path``.

    Followers receive it again when ``changed`` is set, and periodically as a sign of life.
    """
    callers = 0
    followers: set[asyncio.StreamWriter] = set()

    async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal callers
        callers += 1
        try:
            if callers <= MAX_CONNECTIONS:
                async with asyncio.timeout(CLIENT_TIMEOUT_S):
                    writer.write(msgspec.json.encode(status()) + b"\n")
                    await writer.drain()
                    if not await _asks_to_follow(reader):
                        writer.write_eof()
                        # Closing with unread input would reset the connection before the client
                        # reads the status.
                        await _discard_input(reader)
                        return
                followers.add(writer)
                while await reader.read(DISCARD_CHUNK_BYTES):
                    current_scheduler().keep_active(FOLLOWER_ACTIVE_FOR_S)
                    await asyncio.sleep(
                        0.1
                    )  # A client that floods the socket must not take the CPU.
        except OSError, TimeoutError:
            pass  # The client disconnected or is not reading.
        finally:
            callers -= 1
            followers.discard(writer)
            writer.transport.abort()

    publishing = asyncio.create_task(_publish(status, changed or asyncio.Event(), followers))
    try:
        async with serve_socket(path, handle_connection, DISCARD_CHUNK_BYTES, shared=True):
            yield
    finally:
        publishing.cancel()


async def _publish(
    status: Callable[[], FleetStatus],
    changed: asyncio.Event,
    followers: Collection[asyncio.StreamWriter],
) -> None:
    """Send each change at once, but leave it in place for a whole interval.

    Agents count the statuses in which a service is down, so a short state must not be sent twice.
    """
    scheduler, sent = current_scheduler(), b""
    while True:
        changed.clear()
        before, sent = sent, msgspec.json.encode(status()) + b"\n"
        for writer in followers:
            if writer.transport.get_write_buffer_size() > MAX_UNREAD_BYTES:
                writer.transport.abort()
            elif not writer.is_closing():
                writer.write(sent)
        if sent != before:
            await asyncio.sleep(STATUS_INTERVAL_S)
        elif scheduler.is_idle:
            await scheduler.wait(changed, STATUS_INTERVAL_S)
        else:
            with suppress(TimeoutError):
                async with asyncio.timeout(STATUS_INTERVAL_S):
                    await changed.wait()


async def _asks_to_follow(reader: asyncio.StreamReader) -> bool:
    with suppress(TimeoutError):
        async with asyncio.timeout(REQUEST_TIMEOUT_S):
            return (await reader.read(DISCARD_CHUNK_BYTES)).startswith(FOLLOW_REQUEST)
    return False


async def _discard_input(reader: asyncio.StreamReader) -> None:
    while await reader.read(DISCARD_CHUNK_BYTES):
        pass
