"""The actuator's read-only socket for the state of the services on its machine.

A supervisor's socket grants control as well as read access, so only the actuator holds it and
agents use this socket instead. Each client receives one line, a ``FleetStatus`` as JSON. Client
input is ignored, so a client cannot change anything.
"""

import asyncio
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import msgspec

from engine.consensus.cluster.fleet_manifest import FleetStatus
from engine.core.process.socket_file import serve_socket

__all__ = ["serve_status_socket"]

CLIENT_TIMEOUT_S = 2.0
"""Time that a client has to read the status line."""
MAX_CONNECTIONS = 64
"""Further concurrent clients are disconnected without a response and retry a second later."""
DISCARD_CHUNK_BYTES = 4_096
"""Read size for discarding input. A client that sends first, as in HTTP, still gets the status."""


def serve_status_socket(
    path: Path, status: Callable[[], FleetStatus]
) -> AbstractAsyncContextManager[None]:
    """Send the result of ``status()`` to every client that connects to the socket ``path``."""
    callers = 0

    async def tell(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal callers
        callers += 1
        try:
            if callers <= MAX_CONNECTIONS:
                async with asyncio.timeout(CLIENT_TIMEOUT_S):
                    writer.write(msgspec.json.encode(status()) + b"\n")
                    await writer.drain()
                    writer.write_eof()
                    # Closing with unread input would reset the connection before the client reads
                    # the status.
                    await _discard_input(reader)
        except (OSError, TimeoutError):
            pass  # The client disconnected or is not reading.
        finally:
            callers -= 1
            writer.transport.abort()

    return serve_socket(path, tell, DISCARD_CHUNK_BYTES, shared=True)


async def _discard_input(reader: asyncio.StreamReader) -> None:
    while await reader.read(DISCARD_CHUNK_BYTES):
        pass
