"""Client and request format for logs that only the actuator has permission to read.

The server is ``engine.server.telemetry.log_socket``.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec

from engine.core.paths import socket_name
from engine.observe.telemetry.log_commands import LogOpener


class LogStreamRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Request to stream one log from the Unix time ``since_s``. 0 means from now on."""

    log: str
    since_s: int = 0


_decoder = msgspec.json.Decoder(LogStreamRequest)


def parse_log_request(line: bytes) -> LogStreamRequest:
    """Parse one line as a log request.

    Raises:
        ValueError: The line is not a valid request.
    """
    return _decoder.decode(line)


def log_of_actuator(socket: Path, log: str) -> LogOpener:
    """Return a function that opens a stream of the log named ``log`` through the actuator's socket."""

    @asynccontextmanager
    async def opened(since_s: int) -> AsyncGenerator[asyncio.StreamReader]:
        try:
            with socket_name(socket) as name:
                reader, writer = await asyncio.open_unix_connection(name)
        except OSError as error:
            raise OSError(f"the actuator is not responding: {error.strerror}") from None
        try:
            writer.write(msgspec.json.encode(LogStreamRequest(log, since_s)) + b"\n")
            yield reader
        finally:
            writer.transport.abort()

    return opened
