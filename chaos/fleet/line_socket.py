"""A Unix socket server that handles one request line and one reply line per connection."""

import asyncio
import hmac
import os
import secrets
from collections.abc import Awaitable, Callable
from pathlib import Path

from chaos.fleet.repair_client import MAX_LINE_BYTES
from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file

LineHandler = Callable[[bytes], Awaitable[bytes]]
REQUEST_TIMEOUT_S = 5.0
MIN_TOKEN_CHARACTERS = 32
MAX_OPEN_CONNECTIONS = 32
"""Maximum number of concurrent connections. Further ones are closed without a reply."""


class LineServer:
    """A Unix socket server with its own authentication token."""

    def __init__(self, socket: Path, token_file: Path) -> None:
        """Prepare to serve ``socket`` to clients that present the token in ``token_file``.

        If the parent process has not created the token file, it is created here, readable only by its owner.

        Raises:
            Malformed: Other users can read the token file, or the token is too short.
        """
        self._socket = socket
        self._open: set[asyncio.Task[None]] = set()
        self._server: asyncio.Server | None = None
        if not token_file.exists():
            replace_file(token_file, secrets.token_hex(32) + "\n", mode=PRIVATE)
        if token_file.stat().st_mode & 0o077:
            raise Malformed(f"{token_file}: others can read it; run: chmod 600 {token_file}")
        self._token = token_file.read_text().strip()
        if len(self._token) < MIN_TOKEN_CHARACTERS:
            raise Malformed(f"{token_file}: no valid token; delete the file and restart the fleet")

    def admits(self, token: str) -> bool:
        """Check whether ``token`` is this socket's token."""
        return hmac.compare_digest(token.encode(), self._token.encode())

    async def listen(self, answer: LineHandler) -> None:
        """Start listening, and reply to each request line with the result of the given handler."""

        def admit(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            if len(self._open) >= MAX_OPEN_CONNECTIONS:
                writer.close()
                return
            task = asyncio.ensure_future(self._serve(answer, reader, writer))
            self._open.add(task)
            task.add_done_callback(self._open.discard)

        self._socket.unlink(missing_ok=True)
        mask = os.umask(0o177)
        try:
            self._server = await asyncio.start_unix_server(
                admit, str(self._socket), limit=MAX_LINE_BYTES
            )
        finally:
            os.umask(mask)

    async def _serve(
        self, answer: LineHandler, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                line = await reader.readline()
            if line.endswith(b"\n"):
                writer.write(await answer(line) + b"\n")
                await writer.drain()
        except OSError, ValueError:
            # The request was too long or too slow, or the client disconnected. Only this connection
            # ends.
            return
        finally:
            writer.close()

    async def close(self) -> None:
        """Stop listening and cancel the requests in progress."""
        if self._server is not None:
            self._server.close()
        for task in tuple(self._open):
            task.cancel()
        if self._open:
            await asyncio.wait(tuple(self._open))
        self._socket.unlink(missing_ok=True)
