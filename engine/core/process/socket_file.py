"""Server and client helpers for the Unix sockets between an instance's processes."""

import asyncio
import os
from collections.abc import AsyncGenerator, Callable, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path

from engine.core.io.files import PRIVATE, open_to_group
from engine.core.io.shared_files import open_descriptor
from engine.core.paths import socket_name

MAX_LINE_BYTES = 1 << 16
"""Maximum line length, the same as asyncio's default."""
SHUTDOWN_GRACE_S = 5.0
"""Time that connection handlers get to clean up at shutdown. Some must stop a subprocess."""
ACCEPT_TURNS = 3
"""The turns of the event loop between accepting a connection and calling its handler."""

ConnectionHandler = Callable[
    [asyncio.StreamReader, asyncio.StreamWriter], Coroutine[None, None, None]
]


@asynccontextmanager
async def serve_socket(
    path: Path, handler: ConnectionHandler, limit: int = MAX_LINE_BYTES, *, shared: bool = False
) -> AsyncGenerator[None]:
    """Listen on the Unix socket ``path`` within this context, and disconnect all clients on exit.

    The given callback handles each connection. Only the socket's owner can connect. If ``shared``
    is true, the group of the socket's directory can too, provided that the group has write access
    there.
    """
    callers: set[asyncio.Task[None]] = set()

    def admit(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Create the task ourselves, because asyncio logs an error if one of its own is cancelled.
        task = asyncio.create_task(handler(reader, writer))
        callers.add(task)
        task.add_done_callback(callers.discard)
        task.add_done_callback(lambda _: writer.close())

    path.unlink(missing_ok=True)
    with socket_name(path) as name:
        # If asyncio also started to serve here, a cancellation would leave the socket open.
        server = await asyncio.start_unix_server(
            admit, name, limit=limit, start_serving=False, cleanup_socket=False
        )
    try:
        if shared:
            open_to_group(path)
        else:
            path.chmod(PRIVATE)
        await server.start_serving()
        yield
    finally:
        path.unlink(missing_ok=True)
        try:
            await _finish_accepting(server)
        finally:
            server.close()
            for task in callers:
                task.cancel()
        if callers:
            await asyncio.wait(callers, timeout=SHUTDOWN_GRACE_S)


async def _finish_accepting(server: asyncio.Server) -> None:
    """Accept no further client, and let the accepted ones reach their handler.

    asyncio leaves a connection open if its server closes between the two steps.
    """
    for it in server.sockets:
        asyncio.get_running_loop().remove_reader(it.fileno())
    for _ in range(ACCEPT_TURNS):
        await asyncio.sleep(0)


async def call_socket(
    path: Path, limit: int = MAX_LINE_BYTES
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect to the Unix socket ``path``.

    Raises:
        OSError: No server is listening.
    """
    # The descriptor's name fits the limit of 108 bytes, and is no other user's link.
    descriptor = open_descriptor(path, os.O_PATH)
    try:
        return await asyncio.open_unix_connection(f"/proc/self/fd/{descriptor}", limit=limit)
    finally:
        os.close(descriptor)


async def run_until_disconnect(
    work: Coroutine[None, None, object], leaving: Coroutine[None, None, object]
) -> None:
    """Run the coroutine ``work`` until it finishes or the client disconnects.

    The disconnect is detected by a second coroutine, which returns at that moment. An error from
    ``work`` is re-raised.
    """
    tasks = asyncio.create_task(work), asyncio.create_task(leaving)
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        came, _ = await asyncio.gather(*tasks, return_exceptions=True)
    if isinstance(came, Exception):
        raise came
