"""The actuator's socket for signed freeze and unfreeze commands. It needs no quorum or bus.

It is a Unix socket with mode 0600. Each connection carries one request: the encoded ``Signed``
submission in hexadecimal, followed by a newline. The reply is one line of text. Remote clients use
``engine.remediation.actuator.freeze_tcp``.
"""

import asyncio
from collections import Counter
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from pathlib import Path

from engine.core.process.socket_file import ConnectionHandler, call_socket, serve_socket

MAX_LINE_BYTES = 16_384
REQUEST_TIMEOUT_S = 5.0
MAX_CONNECTIONS = 16
"""Maximum concurrent connections per machine. Further clients are asked to retry."""


def make_freeze_handler(
    execute: Callable[[bytes], str],
    encode_reply: Callable[[bytes, str], bytes] = lambda _, answer: answer.encode(),
    max_connections: int = MAX_CONNECTIONS,
) -> ConnectionHandler:
    """Return a connection handler that reads one freeze or unfreeze command and replies to it.

    Args:
        execute: Applies the command and returns the reply text.
        encode_reply: Encodes the reply, given the request and the reply text.
        max_connections: Maximum concurrent connections per client machine, so that one cannot lock out the others.
    """
    callers: Counter[str] = Counter()

    async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Clients of a Unix socket are all local and have no peer name.
        peer = writer.get_extra_info("peername")
        machine = str(peer[0]) if peer else ""
        callers[machine] += 1
        try:
            request = b""
            if callers[machine] > max_connections:
                answer = "refused: too many connections; try again"
            elif (received := await _read_request(reader)) is None:
                answer = "refused: the request is not a line of hexadecimal digits"
            else:
                request, answer = received, execute(received)
            writer.write(encode_reply(request, answer) + b"\n")
        except OSError:
            pass  # The client disconnected. A complete request was still applied.
        finally:
            callers[machine] -= 1
            if not callers[machine]:
                del callers[machine]
            writer.close()

    return handle_connection


def serve_freeze_socket(
    path: Path, execute: Callable[[bytes], str]
) -> AbstractAsyncContextManager[None]:
    """Accept freeze and unfreeze commands on the Unix socket ``path``.

    The given callback applies each command and returns the reply text.
    """
    return serve_socket(path, make_freeze_handler(execute), MAX_LINE_BYTES, shared=True)


async def _read_request(reader: asyncio.StreamReader) -> bytes | None:
    """Read a client's request. Return None on a timeout or if the line is not hexadecimal."""
    try:
        async with asyncio.timeout(REQUEST_TIMEOUT_S):
            line = await reader.readuntil(b"\n")
        return bytes.fromhex(line.decode("ascii").strip())
    except ValueError, TimeoutError, asyncio.IncompleteReadError, asyncio.LimitOverrunError:
        return None


async def send_freeze_command(path: Path, signed: bytes) -> str:
    """Send a signed freeze or unfreeze command to the actuator's Unix socket, and return the reply.

    Raises:
        OSError: Nothing listens on the socket.
    """
    async with asyncio.timeout(REQUEST_TIMEOUT_S):
        reader, writer = await call_socket(path)
        try:
            writer.write(signed.hex().encode() + b"\n")
            await writer.drain()
            return (await reader.readline()).decode().strip()
        finally:
            writer.close()
